import { setTimeout as sleep } from "node:timers/promises";
import { minOf } from "../src/base/arrays.ts";
import type { Verification } from "../src/commands/server/verification.ts";
import type { ServeConfig } from "../src/server/config.ts";
import {
  AnswerError,
  ClusterClient,
  isNodeError,
  nodeAddress,
  reportFailure,
} from "./admin/cluster_client.ts";
import { CONNECTION_HELP, VERIFY_FLAGS } from "./admin/flags.ts";
import { identifyAsTool } from "./client/shards/topology.ts";
import { Progress } from "./data/progress.ts";
import { dataDirectoryIn } from "./serve/volume.ts";
import { keepOwner } from "./keep_owner.ts";
import { UsageError } from "./usage_error.ts";
import { withSqlite } from "./with_sqlite.ts";
import type { Listener, ServerAddress } from "./client/server_address.ts";
import { ShardAdmin } from "./shards/shard_admin.ts";
import { type VerifyOutcome, verifyShards } from "./shards/verify_shards.ts";
import { parseClientCommandLine } from "./client_command_line.ts";

const POLL_MS = 100;
/** How long the node may report no verification, or be unreachable while it repairs itself. */
const ABSENCE_TIMEOUT_MS = 20_000;
const SUMMARIES = {
  ok: "all members are intact and equal",
  failed: "damage was found: balsa status shows the repair, or the remedy",
  incomplete: "not all members were verified",
  running: "it has not ended",
} as const;

const HELP = `Usage: balsa verify [FLAGS]

Verifies the checksums of all members, and compares their data at one log index, while they
serve. A damaged member then repairs itself. The exit code is 1 for damage, a difference, or a
member that could not be verified. With several shards, it verifies all of them.`;

/** `balsa verify`. Returns the exit code: 0 only if everything was verified and is intact. */
export async function verify(args: readonly string[]): Promise<number> {
  const { settings, positionals } = await parseClientCommandLine(VERIFY_FLAGS, {
    args,
    helpText: HELP,
    helpFooter: CONNECTION_HELP,
  });
  if (positionals.length > 0) throw new UsageError(`verify takes flags only: ${positionals[0]}`);
  const { data, json } = settings;
  if (data !== undefined) {
    keepOwner(data);
    const run = (driver: ServeConfig["sqliteDriver"]) => verifyFiles(data, driver, json);
    return await withSqlite(settings["sqlite-driver"], ["verify", ...args], run, "cannot verify");
  }
  const node = nodeAddress(settings);
  try {
    const verifyAt = ({ host, port, socket }: Listener) =>
      verifyCluster({ ...node, host: host || node.host, port, socket }).then(describe);
    const shardsResult = await ShardAdmin.ifSharded(node, (admin) => verifyShards(admin, verifyAt));
    const { fields, lines } = shardsResult ?? await verifyAt(node);
    const ok = fields.result === "ok";
    console.log(json ? JSON.stringify({ ok, ...fields }) : lines.join("\n"));
    return ok ? 0 : 1;
  } catch (error) {
    if (!isNodeError(error)) throw error;
    return reportFailure(error.message, settings);
  }
}

function describe(verification: Verification): VerifyOutcome {
  const { index, result, members } = verification;
  const lines = members.map(({ id, result, detail }) =>
    `node ${id}: ${result}${detail && `: ${detail}`}`
  );
  lines.push(`index ${index}: ${SUMMARIES[result]}`);
  return { fields: { ...verification }, lines };
}

/** Starts a verification and polls for its result. Reconnects if the node restarts meanwhile. */
async function verifyCluster(address: ServerAddress): Promise<Verification> {
  const progress = new Progress({ isLogged: true });
  let client: ClusterClient | undefined = await connectToShard(address);
  try {
    const index = Number(await client.call("RAFT.CLUSTER", "VERIFY"));
    for (let lastSeenMs = performance.now(); performance.now() - lastSeenMs < ABSENCE_TIMEOUT_MS;) {
      await sleep(POLL_MS);
      try {
        client ??= await connectToShard(address);
        const { verification, verifying } = await client.status();
        if (verification !== undefined && verification.index >= index) return verification;
        if (verifying === undefined) continue;
        lastSeenMs = performance.now();
        const running = verifying.members.filter(({ result }) => result === "running");
        const percent = minOf(running.map(({ percent }) => percent));
        progress.update(percent / 100, `verifying node ${running.map(({ id }) => id).join(", ")}`);
      } catch (error) {
        if (!isNodeError(error)) throw error;
        client?.close();
        client = undefined;
      }
    }
    throw new AnswerError("the verification was interrupted: see balsa status, and run it again");
  } finally {
    progress.clear();
    client?.close();
  }
}

/** Behind a proxy, the connection stays at the shard of its port. */
async function connectToShard(address: ServerAddress): Promise<ClusterClient> {
  const client = await ClusterClient.connect(address);
  await identifyAsTool(client.connection);
  return client;
}

/** Verifies the directory of a stopped node. Returns the exit code. */
async function verifyFiles(
  path: string,
  driver: ServeConfig["sqliteDriver"],
  json: boolean,
): Promise<number> {
  const { verifyDirectory } = await import("../src/node/verify/directory.ts");
  const { remedies } = await import("../src/node/repair/repair.ts");
  const progress = new Progress({ isLogged: true });
  const report = await verifyDirectory(
    driver,
    dataDirectoryIn(path),
    (share) => progress.update(share, "state.db"),
  );
  progress.clear();
  const ok = report.damage.length === 0;
  const lines = ok ? [`${path}: no damage was found`] : [
    ...report.damage,
    "If other members have the data, start this node and run balsa verify: it repairs itself.",
    `Otherwise ${remedies(path)}`,
  ];
  if (report.lacksChecksums) {
    lines.push("Values that an earlier release wrote have no checksums yet.");
  }
  console.log(json ? JSON.stringify({ ok, ...report }) : lines.join("\n"));
  return ok ? 0 : 1;
}
