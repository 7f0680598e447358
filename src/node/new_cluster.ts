import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { SYSTEM_CLOCK } from "../base/clock.ts";
import { newClusterId } from "../base/cluster_id.ts";
import { randomRunId, SYSTEM_ENTROPY } from "../base/entropy.ts";
import { encodeConfiguration } from "../raft/membership.ts";
import { type Configuration, EMPTY_CONFIGURATION, type NodeId } from "../raft/types.ts";
import { uptime } from "../base/uptime.ts";
import { isEmptyDirectory, RESTORING } from "../storage/data_directory.ts";
import { SYSTEM_DISK } from "../storage/disk.ts";
import { StorageFormatError } from "../storage/errors.ts";
import type { RaftLog } from "../storage/log/raft_log.ts";
import type { AppliedState } from "../storage/redis_operations.ts";

/** The exit code of a process that the user interrupted. */
const INTERRUPTED_EXIT_CODE = 130;
/** The only node of the new cluster. Nodes that join later have ids of their own. */
const NODE_ID = 1;

/**
 * Makes a data directory: `open` creates and locks it, and `fill` writes its content. If `fill`
 * fails or the process is interrupted, the directory is restored to its previous state. Throws
 * StorageFormatError unless the directory is new or empty, or its node has never had a cluster.
 */
export async function makeDirectory<T extends { close(): unknown }, R>(
  path: string,
  open: () => Promise<T>,
  fill: (opened: T) => Promise<R>,
): Promise<R> {
  const isNew = !existsSync(path);
  if (!isNew && !isEmptyDirectory(path)) {
    const { clearIfUnused } = await import("./unused_directory.ts");
    if (!await clearIfUnused(path)) {
      throw new StorageFormatError(`${path} is not empty: name a new directory`);
    }
  }
  const existingNames = isNew ? [] : readdirSync(path);
  const removeCreated = () => {
    const createdNames = readdirSync(path).filter((name) => !existingNames.includes(name));
    for (const name of createdNames) rmSync(join(path, name), { recursive: true });
    if (isNew) rmSync(path, { recursive: true });
  };
  const onInterrupt = () => {
    try {
      removeCreated();
    } finally {
      // Exit even if some files cannot be removed, such as an open file on Windows. The marker file
      // RESTORING then stays too.
      process.exit(INTERRUPTED_EXIT_CODE);
    }
  };
  const opened = await open();
  process.once("SIGINT", onInterrupt).once("SIGTERM", onInterrupt);
  try {
    // This marker keeps nodes from starting from the directory until it is complete.
    SYSTEM_DISK.close(SYSTEM_DISK.open(join(path, RESTORING), "w"));
    SYSTEM_DISK.syncDirectory(path);
    const result = await fill(opened);
    await opened.close();
    SYSTEM_DISK.remove(join(path, RESTORING));
    SYSTEM_DISK.syncDirectory(path);
    return result;
  } catch (error) {
    await Promise.resolve().then(() => opened.close()).catch(() => {});
    removeCreated();
    throw error;
  } finally {
    process.off("SIGINT", onInterrupt).off("SIGTERM", onInterrupt);
  }
}

/**
 * Makes `log` the log of a new cluster with one member: writes its identity and its configuration.
 * `applied` is the state from which the log continues, and `origin` is the id of the cluster that
 * this state comes from. Returns the new cluster's id.
 */
export function foundCluster(
  log: RaftLog,
  applied: Pick<AppliedState, "origins" | "logTimeMs" | "wall">,
  origin?: string,
): string {
  const clusterId = newClusterId(origin);
  // A node of the former cluster may have had the same id. Use a higher incarnation (count of
  // starts), so that the state machine treats that node's commands as those of an earlier run.
  const lastIncarnation = applied.origins.find(({ node }) => node === NODE_ID)?.incarnation ?? 0;
  const runs = [randomRunId(SYSTEM_ENTROPY)];
  log.setIdentity({ clusterId, nodeId: NODE_ID, incarnation: lastIncarnation + 1, runs });
  setClock(log, applied);
  const index = log.lastIndex + 1;
  const term = Math.max(log.hardState.term, log.term(log.lastIndex) ?? 0) + 1;
  // The node makes its address known when it starts.
  const data = encodeConfiguration(clusterOfOne(NODE_ID, ""));
  log.append([{ index, term, kind: "configuration", data }], {
    term,
    votedFor: NODE_ID,
    commit: index,
  });
  return clusterId;
}

/** The configuration of a cluster with a single member. */
export function clusterOfOne(nodeId: NodeId, address: string): Configuration {
  return { ...EMPTY_CONFIGURATION, voters: [nodeId], addresses: { [nodeId]: address } };
}

/** Sets the log clock so that all time since the backup, however long, counts for key expiry. */
function setClock(
  log: RaftLog,
  { logTimeMs, wall }: Pick<AppliedState, "logTimeMs" | "wall">,
): void {
  const up = uptime();
  if (up === undefined) return;
  const logNowMs = Math.max(logTimeMs, SYSTEM_CLOCK.wallMs() - wall.offsetMs);
  log.setClockRecord({ boot: up.boot, aheadMs: Math.round(logNowMs - up.ms) });
}
