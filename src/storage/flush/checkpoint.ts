import type { Disk } from "../disk_interface.ts";
import { SyncError } from "../errors.ts";
import { syncFile } from "../files.ts";
import { readRecord } from "../record_file.ts";
import { withoutWaiting } from "../sqlite/open.ts";
import { type SqlDatabase, SqliteError, type SqlRow, type SqlStatement } from "../sqlite/types.ts";
import { type PageSample, readWalSalt, sampleWal } from "../sqlite/wal_damage.ts";
import { WitnessFile } from "../witness_file.ts";

/**
 * The sync record of state.db, which describes its last checkpoint. A checkpoint that is
 * interrupted, or blocked by a reader, copies only some pages. The main file is then inconsistent
 * without the remaining frames of the -wal file.
 */
export interface StateWitness {
  /** The salt of the -wal file, and the number of its frames that may have been copied. */
  readonly salt: string;
  readonly frames: number;
  /** The last applied entry in these frames. */
  readonly index: number;
  /** Whether all frames were copied. */
  readonly isComplete: boolean;
  /** The `index` of the last checkpoint that was complete. */
  readonly completeIndex: number;
  /**
   * Set if a reader blocked the checkpoint: a sample of the pages in the last frames. Only a
   * complete checkpoint copies these pages, such as the one that another program runs when it
   * closes the database.
   */
  readonly uncopied?: PageSample;
}

/** The number of frames in `uncopied`. Their page numbers must fit in the sync record. */
const SAMPLED_FRAMES = 16;

/**
 * - `passive`: copies the frames that no reader blocks.
 * - `closing`: like `passive`, before a close, at which SQLite deletes the -wal file.
 * - `truncate`: also truncates the database and the -wal file, if there is no reader.
 */
export type CheckpointMode = "passive" | "closing" | "truncate";

export function stateWitnessPath(statePath: string): string {
  return `${statePath}-witness`;
}

/** Returns undefined if the sync record is missing or damaged. */
export function readStateWitness(disk: Disk, statePath: string): StateWitness | undefined {
  return readRecord(disk, stateWitnessPath(statePath));
}

/**
 * Runs a checkpoint of state.db. If `disk` is given, also updates the sync record. Returns false if
 * a reader prevented the checkpoint from copying all frames. Throws SqliteError.
 */
export function checkpoint(sql: SqlDatabase, mode: CheckpointMode, disk?: Disk): boolean {
  const isComplete = disk === undefined
    ? isAllCopied(walCheckpoint(sql, "PASSIVE"))
    : checkpointWithSyncRecord(sql, disk, mode);
  if (mode !== "truncate" || !isComplete) return isComplete;
  // Do not wait for a reader, such as a connection that is making a snapshot.
  withoutWaiting(sql, () => walCheckpoint(sql, "TRUNCATE"));
  return true;
}

/** Runs a checkpoint and updates the sync record. Returns whether all frames were copied. */
function checkpointWithSyncRecord(sql: SqlDatabase, disk: Disk, mode: CheckpointMode): boolean {
  const { path } = sql;
  const index = Number(getRow(sql, "SELECT log_index FROM applied").log_index);
  const salt = readWalSalt(disk, path);
  if (salt === undefined) return true;
  const before = walCheckpoint(sql, "NOOP");
  // A new salt means that another connection has restarted the -wal file, after all was copied.
  if (readWalSalt(disk, path) !== salt) return checkpointWithSyncRecord(sql, disk, mode);
  const frames = Number(before.log);
  const completeIndex = readStateWitness(disk, path)?.completeIndex ?? 0;
  const startRecord: StateWitness = { salt, frames, index, isComplete: false, completeIndex };
  const file = new WitnessFile<StateWitness>(disk, stateWitnessPath(path));
  try {
    if (!isAllCopied(before)) {
      syncFile(disk, `${path}-wal`);
      file.writeDurably(startRecord);
    }
    const after = walCheckpoint(sql, "PASSIVE");
    const isRestarted = readWalSalt(disk, path) !== salt;
    const isComplete = isRestarted || isAllCopied(after);
    const copied = Number(after.checkpointed);
    const totalFrames = Number(after.log);
    const sampledRange = [Math.max(copied, totalFrames - SAMPLED_FRAMES), totalFrames] as const;
    const endRecord: StateWitness = {
      ...startRecord,
      uncopied: isComplete ? undefined : sampleWal(disk, path, sampledRange),
      frames: isRestarted ? frames : Math.max(frames, copied),
      isComplete,
      completeIndex: isComplete ? index : completeIndex,
    };
    if (mode === "passive") file.write(endRecord);
    else file.writeDurably(endRecord);
    return isComplete;
  } finally {
    file.close();
  }
}

function isAllCopied({ busy, log, checkpointed }: SqlRow): boolean {
  return busy === 0 && log === checkpointed;
}

/** Returns the number of frames (`log`), and of copied ones (`checkpointed`). NOOP only counts. */
function walCheckpoint(sql: SqlDatabase, mode: "NOOP" | "PASSIVE" | "TRUNCATE"): SqlRow {
  return getRow(sql, `PRAGMA wal_checkpoint(${mode})`);
}

/** A connection keeps its statements until it closes, so each is prepared once. */
const STATEMENTS = new WeakMap<SqlDatabase, Map<string, SqlStatement>>();

function getRow(sql: SqlDatabase, text: string): SqlRow {
  const statements = STATEMENTS.getOrInsertComputed(sql, () => new Map());
  const statement = statements.getOrInsertComputed(text, () => sql.prepare(text));
  return statement.all()[0] ?? {};
}

/** The number of frames of the -wal file that are not in the database yet. */
export function uncopiedFrames(sql: SqlDatabase): number {
  const { log = 0, checkpointed = 0 } = walCheckpoint(sql, "NOOP");
  return Number(log) - Number(checkpointed);
}

/** The size of the pages in the -wal file, including those that are copied already. */
export function walBytes(sql: SqlDatabase): number {
  return Math.max(0, Number(walCheckpoint(sql, "NOOP").log)) *
    Number(getRow(sql, "PRAGMA page_size").page_size);
}

/** Runs the checkpoint before a close, and ignores disk errors: the -wal file then stays. */
export function ignoringDiskErrors(closing: () => void): void {
  try {
    closing();
  } catch (error) {
    if (!(error instanceof SqliteError || error instanceof SyncError)) throw error;
  }
}
