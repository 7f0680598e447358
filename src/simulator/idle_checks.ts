import { SINCE } from "../state_versions.ts";
import type { RedisOperations } from "../storage/redis_operations.ts";
import { dueMs } from "../storage/wall_offsets.ts";
import { MemoryMachine } from "./nodes/machine.ts";
import type { SimNode } from "./nodes/node.ts";
import { isFree } from "./oracle/free_databases.ts";

/** For a slow follower, the log may grow to this multiple of its compaction threshold. */
const LOG_SHARE_MAX = 4;
const GARBAGE_QUERY =
  "SELECT (SELECT count(*) FROM purge) + (SELECT count(*) FROM purge_owner) AS rows";

/** Expired keys must be deleted within this time. */
const LATE_MS = 1000;

/** Finds a key that should have expired, also by time of day. */
function lateKey(ops: RedisOperations): string | undefined {
  const { wall, logTimeMs } = ops.applied;
  for (const db of ops.databases().filter(isFree)) {
    for (const key of ops.keys(db)) {
      const { expireAtMs } = ops.findWithoutUse(db, key)!;
      if (dueMs(wall, expireAtMs) < logTimeMs - LATE_MS) return `${db}/${key}`;
    }
  }
  return undefined;
}

/** How far the log's time of day may be from its leader's clock, which drifts a little. */
const CLOCK_ERROR_MS_MAX = 750;

/** Reports if times of day in the log are far from the leader's wall clock. */
function clockError({ group, process }: SimNode): string | undefined {
  if (!group!.leadership.isLeader || group!.ops.applied.version < SINCE.elapsedLogTime) {
    return undefined;
  }
  const aheadMs = process!.clock.wallMs() - group!.time.wallUs() / 1000;
  const isWrong = Math.abs(aheadMs) > CLOCK_ERROR_MS_MAX;
  return isWrong ? `its clock is ${aheadMs} ms ahead of the log's` : undefined;
}

/** Counts the purged entries that are still there. */
const PURGED_ROWS_QUERY = "SELECT count(*) AS rows FROM log WHERE last < ?1";

/** Leaves out purged entries, which stay until their database is used again. */
const LOG_BYTES_QUERY =
  "SELECT coalesce(sum(length(data)), 0) AS bytes FROM log WHERE last BETWEEN ? AND ?";

/** Describes work that a node has left undone after an idle period; undefined if there is none. */
export function unfinishedWork(node: SimNode): string | undefined {
  const { storage, machine, rules } = node;
  if (node.group === undefined || storage === undefined) return "it does not run";
  const { ops, log, snapshots, disk } = storage;
  const { applied, durable, memory } = ops;
  if (!storage.metadata.held.isEmpty) return "popped elements are still held";
  if (durable.index < ops.lastChangeIndex) return `${durable.index} of ${applied.index} is written`;
  if (memory.dirtyBytes !== 0) return `${memory.dirtyBytes} bytes wait to be written`;
  if (ops.unwritten.needsThrottling) return "it takes no more changes";
  const late = lateKey(ops);
  if (late !== undefined) return `${late} should have expired`;
  const error = clockError(node);
  if (error !== undefined) return error;
  const state = machine instanceof MemoryMachine ? machine.state : undefined;
  const garbage = Number(state?.prepare(GARBAGE_QUERY).get()?.rows ?? 0);
  if (garbage > 0) return `${garbage} databases and collections wait to be deleted`;
  if (log.bytes > rules.logBytesMax * LOG_SHARE_MAX) return `its log has ${log.bytes} bytes`;
  if (machine instanceof MemoryMachine) {
    const bytes = machine.logsInUse.reduce(
      (sum, { raw, last }) =>
        sum + Number(raw.prepare(LOG_BYTES_QUERY).get(log.firstIndex, last)?.bytes),
      0,
    );
    if (bytes !== log.bytes) return `its log has ${bytes} bytes, and counts ${log.bytes}`;
  }
  const logNeededAfter = node.core?.cluster.snapshots.hold() ?? Infinity;
  if (logNeededAfter !== Infinity) return `its log is held back after ${logNeededAfter}`;
  // The next start removes what an error has left behind.
  if (machine instanceof MemoryMachine && machine.hasFailed) return undefined;
  const current = snapshots.current?.sha256.slice(0, 16) ?? "none";
  const leftoverFile = disk.list(snapshots.directory)
    .find((name) => !name.startsWith("receive-") && !name.includes(current));
  return leftoverFile && `${leftoverFile} is there`;
}

/** Makes a node reclaim the space of its log. Returns the number of purged rows that are left. */
export function reclaimAndCountPurgedRows({ storage, machine }: SimNode): number {
  if (storage === undefined || !(machine instanceof MemoryMachine)) return 0;
  const { log } = storage;
  for (let hasMore = true; hasMore;) hasMore = log.reclaim();
  const rows = machine.logs.map((raw) => raw.prepare(PURGED_ROWS_QUERY).get(log.firstIndex));
  return rows.reduce((sum, row) => sum + Number(row?.rows), 0);
}
