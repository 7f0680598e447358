import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { partsOf } from "../../src/commands/rdb/file_reader.ts";
import type { Definition } from "../../src/commands/search/index/schema.ts";
import type { NewDirectory } from "../../src/node/restores/new_directory.ts";
import { rawValue } from "../client/raw_arguments.ts";
import type { Pipeline } from "../client/resp_client.ts";
import { connectTo, serverAddress } from "../client/server_address.ts";
import { readInfo } from "../client/retry.ts";
import { enterTenant } from "../client/tenant.ts";
import { Progress } from "../data/progress.ts";
import { Restorer } from "../data/restorer.ts";
import { keyCount, Tally, tenantCount } from "../data/tally.ts";
import { flagHelp, parseCommandLine, type Settings } from "../flags.ts";
import { routed } from "../shards/key_router.ts";
import { UsageError } from "../usage_error.ts";
import { RESTORE_FLAGS } from "./flags.ts";
import { timeText } from "./format.ts";
import { replacementLine, restoredShardsText } from "./next_steps.ts";
import { restoreIndexes } from "./restore_indexes.ts";
import { restoreSource, sourceOf } from "./source.ts";
import { withSqlite } from "../with_sqlite.ts";

type RestoreSettings = Settings<typeof RESTORE_FLAGS>;
type Source = ReturnType<typeof sourceOf>;

/** `balsa restore FROM`. Returns the exit code. */
export async function restore(args: readonly string[]): Promise<number> {
  const { settings, positionals, help } = parseCommandLine(RESTORE_FLAGS, {
    args,
    environment: process.env,
    mixed: true,
  });
  if (help) {
    console.log(restoreHelp());
    return 0;
  }
  const [from] = positionals;
  if (positionals.length !== 1) {
    throw new UsageError("restore takes one backup: balsa restore FROM --data DIR");
  }
  if (settings.db !== undefined && settings.key === undefined) {
    throw new UsageError("--db: only with --key");
  }
  if (settings.tenant !== undefined && namesDirectory(args)) {
    throw new UsageError("--tenant: only into a running cluster; --data restores all tenants");
  }
  const source = sourceOf(from, settings);
  const run = settings.key !== undefined
    ? restoreKeys
    : settings.tenant !== undefined
    ? restoreTenant
    : restoreAll;
  const { "sqlite-driver": driver } = settings;
  return await withSqlite(
    driver,
    ["restore", ...args],
    () => run(source, settings),
    `cannot restore ${from}`,
  );
}

/** Whether the command line itself has --data. */
function namesDirectory(args: readonly string[]): boolean {
  const flags = { ...RESTORE_FLAGS, data: { ...RESTORE_FLAGS.data, default: undefined } };
  return parseCommandLine(flags, { args, mixed: true }).settings.data !== undefined;
}

/** The text of `balsa restore --help`. */
function restoreHelp(): string {
  return [
    "Usage: balsa restore FROM [FLAGS]",
    "",
    "Restores a backup to a new data directory. FROM is a file from balsa backup, or a location of",
    "continuous backups, which allows point-in-time restore (see balsa backups). balsa serve",
    "--data DIR then runs a new cluster of one node; others may join it. The directory must be new",
    "or empty. A sharded cluster gets one directory for each shard below it.",
    "",
    "With --key, only matching keys are restored, into the running cluster at --host and --port.",
    "--key '*' also creates the search indexes that the cluster lacks.",
    "",
    "With --tenant, that tenant of the running cluster is replaced atomically: its keys, indexes and",
    "functions. A tenant that was removed is created again. With --key too, only those keys change.",
    "",
    flagHelp(RESTORE_FLAGS),
  ].join("\n");
}

async function restoreAll(source: Source, settings: RestoreSettings): Promise<number> {
  const progress = new Progress();
  try {
    const { clusterId, index, timeMs, shard, shards } = await restoreSource(
      source,
      settings.data,
      settings,
      progress,
    );
    progress.clear();
    if (shards !== undefined) {
      console.log(restoredShardsText(shards));
      return 0;
    }
    console.log(`data of ${timeText(timeMs)}, index ${index}, are in ${settings.data}`);
    console.log(`new cluster ${clusterId}; start it:  balsa serve --data ${settings.data}`);
    if (shard !== undefined) console.log(replacementLine(shard));
    return 0;
  } finally {
    progress.clear();
  }
}

async function restoreTenant(source: Source, settings: RestoreSettings): Promise<number> {
  const { TenantRestore } = await import("./restore_tenant.ts");
  await new TenantRestore({
    name: settings.tenant!,
    address: serverAddress({ ...settings, key: settings["cert-key"] }),
    asks: !settings.yes && process.stdin.isTTY,
  }).run(source, settings);
  return 0;
}

/** Restores into a temporary directory, and from there into a running cluster. */
async function restoreKeys(source: Source, settings: RestoreSettings): Promise<number> {
  const progress = new Progress();
  const tally = new Tally((line) => {
    progress.clear();
    console.error(line);
  });
  const address = serverAddress({ ...settings, key: settings["cert-key"] });
  const client = await connectTo(address);
  const directory = mkdtempSync(join(tmpdir(), "balsa-restore-"));
  let pipeline: Pipeline | undefined;
  try {
    const pattern = rawValue("key", settings.key!);
    const { savedKeys } = await import("../../src/node/restores/saved_keys.ts");
    const { savedIndexes, savedTenantId } = await import("../../src/node/restores/saved_tenant.ts");
    const target = (await readInfo(client, "raft")).raft_cluster_id;
    const name = await enterTenant(client, address.password, settings.tenant);
    let tenantsLeftOut = 0;
    pipeline = await routed(client, address, settings.tenant);
    const restorer = await Restorer.open(pipeline, tally, true);
    const isAll = /^\*+$/.test(pattern);
    const definitions: Definition[] = [];
    const look = async ({ storage }: NewDirectory) => {
      const tenant = savedTenantId(storage, name);
      if (name === undefined) tenantsLeftOut = storage.metadata.tenants.size;
      const indexes = savedIndexes(storage, tenant)
        .filter(({ definition }) => (settings.db ?? definition.db) === definition.db);
      const concerned = new Set(isAll ? indexes : []);
      for (const item of savedKeys(storage, pattern, settings.db, tenant)) {
        for (const index of isAll ? [] : indexes) {
          if (index.definition.db === item.db && index.covers(item.key)) concerned.add(index);
        }
        const { expireAtMs = Infinity } = item;
        if (expireAtMs <= Date.now()) tally.expired++;
        else for (const part of partsOf(item, restorer.wholeBytesMax)) await restorer.put(part);
      }
      await restorer.finish();
      for (const { definition } of concerned) definitions.push(definition);
    };
    const path = join(directory, "data");
    const choice = { ...settings, target };
    const { timeMs, from } = await restoreSource(source, path, choice, progress, look);
    const indexes = await restoreIndexes(client, definitions, isAll);
    progress.clear();
    const whose = from === target ? "" : ` from cluster ${from}`;
    const done = `${keyCount(tally.keys)} of ${timeText(timeMs)} restored${whose}`;
    console.log([`${done} (${progress.seconds} s)`, ...tally.lines(), ...indexes.lines].join("\n"));
    if (tenantsLeftOut > 0) {
      console.error(`This leaves out ${tenantCount(tenantsLeftOut)}: --tenant NAME selects one.`);
    }
    if (tally.keys === 0 && tally.isComplete && from === target && settings.cluster === undefined) {
      console.error("This is the backup of the target cluster: --cluster ID selects another one.");
    }
    return tally.keys === 0 || tally.omitted("refused") > 0 || indexes.isRefused ? 1 : 0;
  } finally {
    progress.clear();
    pipeline?.close();
    client.close();
    rmSync(directory, { recursive: true, force: true });
  }
}
