import { setTimeout as sleep } from "node:timers/promises";
import { type Bytes, joinBuffers, toBuffer, utf8Encode } from "../../src/base/bytes.ts";
import { MODULE_TYPES } from "../../src/commands/module_types.ts";
import { decodeRdbCopy } from "../../src/commands/rdb/copy_reply.ts";
import { RdbFileWriter } from "../../src/commands/rdb/file_writer.ts";
import { readModuleFormat } from "../../src/commands/rdb/module.ts";
import { readValue } from "../../src/commands/rdb/read.ts";
import { Reader } from "../../src/commands/rdb/reader.ts";
import { isAmbiguous } from "../../src/commands/rdb/stream_write.ts";
import {
  countKey,
  DEFAULT_TARGET,
  noCounts,
  RDB_TYPE,
  type RdbTarget,
  type WrittenCounts,
} from "../../src/commands/rdb/value.ts";
import { isTenantPassword } from "../../src/commands/tenants/passwords.ts";
import { REDIS_VERSION } from "../../src/constants.ts";
import type { RespClient } from "../client/resp_client.ts";
import { readInfo } from "../client/retry.ts";
import { connectTo, type ServerAddress, serverAddress } from "../client/server_address.ts";
import { readEachShard, throwIfSpread } from "../client/shards/each_shard.ts";
import { dialAs, ShardClients } from "../client/shards/shard_clients.ts";
import { isSharded } from "../client/shards/topology.ts";
import { enterTenant } from "../client/tenant.ts";
import { dumpDatabase, dumpFunctions, keyCountsByDatabase } from "../data/dumper.ts";
import { EXPORT_FLAGS } from "../data/flags.ts";
import type { Progress } from "../data/progress.ts";
import {
  acceptDefect,
  acceptShards,
  awaitWrites,
  copyChunks,
  CopyError,
  copyRefusal,
} from "../data/read_copy.ts";
import { saveToFile } from "../data/save_to_file.ts";
import { keyCount, tenantCount } from "../data/tally.ts";
import type { Output } from "../data/write_whole.ts";
import type { Settings } from "../flags.ts";
import { JoinedRdb } from "../shards/joined_rdb.ts";

type ExportSettings = Settings<typeof EXPORT_FLAGS>;

const PREPARING = "the node writes the file";
const ONE_BY_ONE = "keys can only be read one by one, at different moments";
const POLL_MS = 250;

const HELP = `Usage: balsa export FILE [FLAGS]

Writes the keys of all databases and the functions of a running node or cluster to an RDB file:
a consistent copy with all earlier writes. Prints which Redis and Valkey versions can load it.
A file has one tenant. Two cases need --allow-non-atomic: with only a tenant's password, the keys
are read one by one, and the shards of a spread tenant go into the file one after the other.`;

/** `balsa export FILE`. Returns the exit code. */
export function exportData(args: readonly string[]): Promise<number> {
  return saveToFile({
    name: "export",
    operand: "FILE.rdb",
    helpText: HELP,
    flags: EXPORT_FLAGS,
    noDatabaseReason: "export takes all databases",
    write: writeForTarget,
    report,
  }, args);
}

function report(
  { counts, target, tenantsLeftOut }: Summary,
  path: string,
  seconds: string,
): void {
  console.log(`${keyCount(counts.keys)} exported to ${path} (${seconds} s)`);
  console.log(loadedBy(counts, target));
  for (const line of incompatibilities(counts, target)) console.error(line);
  if (tenantsLeftOut) {
    console.error(
      `The file leaves out ${tenantCount(tenantsLeftOut)}: ` +
        "--tenant NAME exports one, and balsa backup copies all",
    );
  }
}

interface Summary {
  readonly counts: WrittenCounts;
  readonly target: RdbTarget;
  readonly tenantsLeftOut?: number;
}

/** As `writeCluster`, but throws CopyError if the server that --for names cannot load the data. */
async function writeForTarget(
  client: RespClient,
  file: Output,
  progress: Progress,
  settings: ExportSettings,
): Promise<Summary> {
  const summary = await writeCluster(client, file, progress, settings);
  const { counts, target } = summary;
  const server = target.startsWith("valkey") ? "Valkey" : "Redis";
  if (settings.for === undefined || loadedBy(counts, target).includes(server)) return summary;
  const reasons = incompatibilities(counts, target).join("; ");
  throw new CopyError(
    `${server} cannot load these data (${reasons}). Leave out --for to accept that`,
  );
}

/** Writes the data of the cluster, or those of each of its shards. */
async function writeCluster(
  client: RespClient,
  file: Output,
  progress: Progress,
  settings: ExportSettings,
): Promise<Summary> {
  const address = serverAddress(settings);
  const clients = await isSharded(client) && await shardsOfTenant(address, settings.tenant);
  if (!clients) {
    const summary = await writeData({ client, address }, file, progress, settings);
    await throwIfSpread(client);
    return summary;
  }
  acceptShards([clients.shards.map(({ slots }) => slots)], settings);
  const joined = new JoinedRdb(file);
  const parts: Summary[] = [];
  await readEachShard(clients, async (shard, throwIfSlotsMoved) => {
    // Check after each write, because a key-by-key export would miss slots that move away and back.
    const write = (bytes: Uint8Array) => joined.write(bytes).then(throwIfSlotsMoved);
    // `shard` has entered the tenant, which may not run RAFT.BACKUP.
    const { host, port } = clients.nodeOf(shard);
    const node = { ...address, host: host || address.host, port, socket: undefined };
    const source = { client: await dialAs(address)(node), address: node };
    const writing = writeData(source, { write }, progress, settings);
    parts.push(await writing.finally(() => source.client.close()));
    joined.endPart();
  });
  await joined.end();
  if (joined.omitsLibraries) {
    const defect = "the shards have different functions (see balsa shard sync), and the file has " +
      "only those of one";
    acceptDefect(settings, "allow-non-atomic", defect);
  }
  const counts = parts.map(({ counts }) => counts).reduce(addCounts, noCounts());
  return { ...parts[0], counts };
}

/** The shards as the tenant sees them; undefined if one connection reaches all its data. */
async function shardsOfTenant(
  address: ServerAddress,
  tenant: string | undefined,
): Promise<ShardClients | undefined> {
  const dial = dialAs(address, tenant);
  const client = await dial(address);
  // Behind a proxy, an administrator's connection follows the default tenant, not the exported one.
  const isOwnTenant = tenant === undefined || isTenantPassword(address.password);
  return await ShardClients[isOwnTenant ? "ofTenant" : "of"](client, dial)
    .finally(() => client.close());
}

function addCounts(sum: WrittenCounts, { modules, ...numbers }: WrittenCounts): WrittenCounts {
  for (const name of Object.keys(numbers) as (keyof typeof numbers)[]) sum[name] += numbers[name];
  for (const [name, count] of Object.entries(modules)) {
    sum.modules[name] = (sum.modules[name] ?? 0) + count;
  }
  return sum;
}

/** Asks the server to create the file, or falls back to dumping keys one by one. */
async function writeData(
  { client, address }: { readonly client: RespClient; readonly address: ServerAddress },
  file: Output,
  progress: Progress,
  settings: ExportSettings,
): Promise<Summary> {
  const target = settings.for ?? DEFAULT_TARGET;
  const { tenant } = settings;
  if (isTenantPassword(address.password)) {
    const name = await enterTenant(client, address.password, tenant);
    const requirement = `needs --tenant ${name} with an administrator's password`;
    if (target !== DEFAULT_TARGET) throw new CopyError(`--for ${requirement}`);
    acceptDefect(settings, "allow-non-atomic", `${ONE_BY_ONE}: a consistent copy ${requirement}`);
    return { counts: await writeKeyByKey(client, file, progress), target };
  }
  progress.update(undefined, PREPARING);
  await awaitWrites(client, settings);
  const tenantsLeftOut = tenant === undefined
    ? Number((await readInfo(client, "server")).tenants ?? 0)
    : 0;
  const request = ["RAFT.BACKUP", "RDB"];
  if (tenant !== undefined) request.push(target, utf8Encode(tenant));
  else if (target !== DEFAULT_TARGET) request.push(target);
  const reply = await withProgress(client.call(...request), address, progress);
  progress.beginPhase();
  if (!Array.isArray(reply)) {
    const refusal = copyRefusal(reply);
    // The fallback cannot serve another target, because DUMP encodes for the default target.
    if (target !== DEFAULT_TARGET) throw refusal;
    await enterTenant(client, address.password, tenant);
    acceptDefect(settings, "allow-non-atomic", `${ONE_BY_ONE}: ${refusal.message}`);
    const counts = await writeKeyByKey(client, file, progress);
    return { counts, target, tenantsLeftOut };
  }
  const { id, bytes, counts } = decodeRdbCopy(reply);
  let writtenBytes = 0;
  for await (const chunk of copyChunks(client, id, bytes)) {
    await file.write(toBuffer(chunk));
    writtenBytes += chunk.length;
    const keys = Math.round(counts.keys * writtenBytes / bytes);
    progress.update(writtenBytes / bytes, `${keyCount(keys)} received`);
  }
  return { counts, target, tenantsLeftOut };
}

/** Shows the node's progress until the reply comes, by polling INFO on a second connection. */
async function withProgress<T>(
  pendingReply: Promise<T>,
  address: ServerAddress,
  progress: Progress,
): Promise<T> {
  let keysDone = 0;
  let total = 0;
  let isSettled = false;
  let observer: RespClient | undefined;
  const observe = async () => {
    observer = await connectTo(address);
    while (!isSettled) {
      const info = await observer.call("INFO", "persistence");
      const field = (name: string) =>
        Number(new RegExp(`${name}:(\\d+)`).exec(`${info}`)?.[1] ?? 0);
      keysDone = field("current_save_keys_processed");
      total = field("current_save_keys_total");
      await sleep(POLL_MS);
    }
  };
  let observing: Promise<void> | undefined;
  const timer = setInterval(() => {
    // Without that connection, the elapsed time is all that is shown.
    observing ??= observe().catch(() => {}).finally(() => observer?.close());
    const text = total === 0 ? `${progress.seconds} s` : `${keysDone} of ${keyCount(total)}`;
    progress.update(total === 0 ? undefined : keysDone / total, `${PREPARING}: ${text}`);
  }, POLL_MS);
  try {
    return await pendingReply;
  } finally {
    isSettled = true;
    clearInterval(timer);
    observer?.close();
  }
}

async function writeKeyByKey(
  client: RespClient,
  file: Output,
  progress: Progress,
): Promise<WrittenCounts> {
  const writer = new RdbFileWriter();
  const put = (bytes: Bytes) => file.write(toBuffer(bytes));
  const createdAt = Math.floor(Date.now() / 1000);
  await put(writer.header({
    "redis-ver": REDIS_VERSION,
    "redis-bits": "64",
    ctime: String(createdAt),
  }));
  await put(writer.functions(await dumpFunctions(client)));
  const keyCounts = await keyCountsByDatabase(client);
  const total = [...keyCounts.values()].reduce((sum, size) => sum + size, 0);
  const counts = noCounts();
  for (const db of keyCounts.keys()) {
    for await (const dumped of dumpDatabase(client, db)) {
      const parts = dumped.map(({ key, payload, expireAtMs }) =>
        toBuffer(writer.key(db, key, payload, expireAtMs))
      );
      await file.write(joinBuffers(parts));
      for (const { payload } of dumped) countPayload(counts, payload);
      const { keys } = counts;
      progress.update(total === 0 ? undefined : keys / total, keyCount(keys));
    }
  }
  await put(writer.end());
  return counts;
}

function countPayload(counts: WrittenCounts, payload: Bytes): void {
  const type = payload.charCodeAt(0);
  countKey(
    counts,
    type,
    type === RDB_TYPE.module ? readModuleFormat(new Reader(payload, 1)).name : "array",
  );
  const value = type === RDB_TYPE.streamListpacks5 ? readValue(payload) : undefined;
  if (value?.type === "stream" && isAmbiguous(value.contents)) counts.ambiguous++;
}

/**
 * The servers that load a file, as a sentence. `ambiguous` counts the streams with an element that
 * servers encode in two forms, depending on their version: see commands/rdb/back_length.ts.
 */
function loadedBy(counts: WrittenCounts, target: RdbTarget): string {
  const { newer: expiringHashes, modules, streams86, streams88, ambiguous } = counts;
  const servers = ["Balsa"];
  const types = MODULE_TYPES.filter(({ name }) => modules[name] > 0);
  const names = types.filter(({ rdbType }) => rdbType === undefined)
    .map(({ label, exported }) => exported.moduleLabel ?? label);
  const labels = [...new Set(names)].map((name) => `the ${name} module`).join(" and ");
  const note = labels && ` (with ${labels})`;
  const isForValkey = target.startsWith("valkey");
  let coreRedisMin = expiringHashes > 0 ? "7.4" : "7.0";
  if (streams86 > 0) coreRedisMin = "8.6";
  if (streams88 > 0) coreRedisMin = "8.8";
  const redisMin = [coreRedisMin, ...types.map(({ exported }) => exported.redisMin ?? coreRedisMin)]
    .sort().at(-1);
  // These targets get the long form, on which later servers crash.
  const isLongForm = ambiguous > 0 && (target === "redis-7.0" || target === "valkey-9.0");
  if (!isForValkey && !isLongForm) servers.push(`Redis ${redisMin} and newer${note}`);
  else if (!isForValkey && redisMin !== "8.8") servers.push(`Redis ${redisMin} to 8.6${note}`);
  if (streams86 + streams88 === 0 && (isForValkey || expiringHashes === 0)) {
    let valkeyMin = "7.2";
    if (isForValkey) valkeyMin = ambiguous > 0 && !isLongForm ? "9.1" : "9.0";
    let versions = `${valkeyMin} and newer`;
    if (isLongForm) versions = isForValkey ? valkeyMin : `${valkeyMin} to 9.0`;
    servers.push(`Valkey ${versions}${note}`);
  }
  const compatibleServers = servers.filter((server) =>
    server === "Balsa" ||
    types.every(({ exported }) => exported.loadedBy.some((name) => server.startsWith(name)))
  );
  return `The file can be loaded by: ${compatibleServers.join(", ")}`;
}

/** Why other servers do not load a file, a line for each reason. */
function incompatibilities(counts: WrittenCounts, target: RdbTarget): readonly string[] {
  const { newer: expiringHashes, modules, streams86, streams88, ambiguous } = counts;
  const isForRedis88 = target === "redis-8.8";
  const reasons: readonly (readonly [what: string, count: number, text: string])[] = [
    [
      "Hashes whose fields expire",
      target.startsWith("valkey") ? 0 : expiringHashes,
      "Only Balsa and Redis 7.4 or newer load such a file. For Valkey, add --for valkey-9.1",
    ],
    ...MODULE_TYPES.map(({ name, exported }) =>
      [exported.plural, modules[name] ?? 0, exported.note] as const
    ),
    ["Streams with ids of XADD IDMP", streams86, "They need Redis 8.6 or newer"],
    [
      "Streams with entries that XNACK released",
      streams88 - (isForRedis88 ? ambiguous : 0),
      "They need Redis 8.8 or newer",
    ],
    [
      "Streams with a field or value of exactly 16378, 2097146 or 268435450 bytes",
      ambiguous,
      isForRedis88
        ? "Servers store these differently: for a server other than Redis 8.8, name it with --for"
        : "Servers that are not named above may load the file, and crash when these are read",
    ],
  ];
  return reasons.filter(([, count]) => count > 0)
    .map(([what, count, text]) => `${what}: ${count}. ${text}`);
}
