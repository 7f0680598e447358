import type { Logger } from "../../base/log.ts";
import { collectGarbage } from "../../runtime/memory.ts";
import type { SqliteDriverName } from "../../storage/sqlite/types.ts";
import type { Snapshot } from "../backups/archive.ts";
import { BackupError } from "../backups/copy_file.ts";
import { wholeMs } from "../backups/layout.ts";
import { installCopy, NewDirectory, resetLogToApplied } from "./new_directory.ts";
import { type BackupObjects, DamagedObject } from "../backups/objects.ts";
import { Replay, type ReplayObserver } from "./replay.ts";
import { abandonedWarning, type Plan, restorePlans, type Selection } from "./selection.ts";

/** The cache size for a key restore. It is small because a node is running on the same machine. */
export const KEYS_CACHE_BYTES = 8 * 1024 * 1024;
/** Garbage is collected after this many bytes of entries. */
const COLLECT_BYTES = 4 * 1024 * 1024;

export interface RestoreOptions extends Selection {
  readonly objects: BackupObjects;
  /** The data directory to make. */
  readonly path: string;
  readonly driver: SqliteDriverName | "auto";
  readonly logger: Logger;
  /** Whether to refuse a shard whose backup ends before the restore point. */
  readonly isExact?: boolean;
  /** Memory for values; has a default. */
  readonly cacheBytes?: number;
  /** Called with the size of the data before they are copied. It may throw. */
  readonly checkSpace?: (bytes: number) => void;
  /** Called with the number of bytes of the snapshot that are copied. */
  readonly onCopied?: (bytes: number, total: number) => void;
  /** Called with the index that is reached, and the last index of the backup. */
  readonly onReplayed?: (index: number, last: number) => void;
  readonly observer?: ReplayObserver;
  /** Inspects the data before the directory is closed. */
  readonly look?: (directory: NewDirectory) => Promise<void>;
}

/** What was restored. */
export interface RestoredMoment {
  /** The cluster that was backed up, and the new one. */
  readonly from: string;
  readonly clusterId: string;
  /** The shard that the directory is a copy of, if its cluster has several. */
  readonly shard?: string;
  /** The number of the chain; a file has none. */
  readonly chain?: number;
  /** The last entry in the data, and its time of day in Unix milliseconds. */
  readonly index: number;
  readonly timeMs: number;
}

/** A snapshot cannot be installed. An older one may work. */
class SnapshotError extends BackupError {
  override name = "SnapshotError";
}

/**
 * Makes a data directory with the data at a restore point: the newest intact snapshot before that
 * point, and the log from there. Throws BackupError, StorageFormatError, or an error of the store
 * or the system.
 */
export async function restoreMoment(options: RestoreOptions): Promise<RestoredMoment> {
  const objects = options.objects.listedTwice();
  const warning = await abandonedWarning(objects.store, options);
  if (warning !== undefined) options.logger.warn(warning, {});
  let failure: SnapshotError | undefined;
  for await (const plan of restorePlans(objects, options)) {
    const problem = failure?.message ?? plan.problem;
    if (problem !== undefined) {
      options.logger.warn(`${problem}: the snapshot at index ${plan.snapshot.index} is used`, {});
    }
    try {
      return await restorePlan(plan, options);
    } catch (error) {
      if (!(error instanceof SnapshotError)) throw error;
      failure = error;
    }
  }
  throw failure;
}

async function restorePlan(plan: Plan, options: RestoreOptions): Promise<RestoredMoment> {
  const { path, driver, look, cacheBytes } = options;
  const { archive, snapshot } = plan;
  let reached: Pick<RestoredMoment, "index" | "timeMs" | "shard"> | undefined;
  const clusterId = await NewDirectory.make(path, driver, async (directory) => {
    const { storage } = directory;
    const { copy } = snapshot.stored;
    directory.origin = archive.chain.cluster;
    options.checkSpace?.(copy.bytes);
    await installCopy(storage, copy, withProgress(archive.parts(snapshot), snapshot, options))
      .catch((error) => {
        throw error instanceof BackupError ? new SnapshotError(error.message) : error;
      });
    await replayLog(directory, plan, options);
    await resetLogToApplied(storage);
    const { index, logTimeMs, wall } = storage.ops.applied;
    reached = { index, timeMs: wholeMs(logTimeMs + wall.offsetMs), shard: directory.shard };
    directory.putBackHeld();
    await look?.(directory);
  }, cacheBytes);
  return { ...reached!, from: archive.chain.cluster, chain: archive.chain.number, clusterId };
}

async function replayLog(
  { storage }: NewDirectory,
  { archive, log, span }: Plan,
  { until, logger, cacheBytes, onReplayed, observer }: RestoreOptions,
): Promise<void> {
  const { ops } = storage;
  const replay = await Replay.start(storage, logger, cacheBytes);
  if (observer !== undefined) replay.observe(observer);
  let uncollectedBytes = 0;
  try {
    for await (const segment of archive.segments(log, span)) {
      if (!replay.apply(segment, until)) break;
      for (const { data } of segment.entries) uncollectedBytes += data.length;
      if (uncollectedBytes >= COLLECT_BYTES) {
        collectGarbage();
        uncollectedBytes = 0;
      }
      onReplayed?.(ops.applied.index, span.last);
    }
  } catch (error) {
    if (!(error instanceof DamagedObject)) throw error;
    throw new BackupError(`${error.message}: --at ${ops.applied.index} restores what is before it`);
  }
  replay.flush();
}

/** Passes the parts of a snapshot through, and reports the progress. */
async function* withProgress(
  parts: AsyncIterable<Uint8Array>,
  { stored }: Snapshot,
  { onCopied }: RestoreOptions,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const part of parts) {
    yield part;
    bytes += part.length;
    onCopied?.(bytes, stored.copy.bytes);
  }
}
