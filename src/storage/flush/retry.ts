import { isDiskFull } from "../files.ts";
import type { DiskReserve } from "../reserve.ts";
import { SqliteError } from "../sqlite/types.ts";
import type { StateTables } from "./tables.ts";
import type { Checkpointer } from "./checkpointer.ts";

/** The retry delay for each transient flush error. */
const RETRY_MS: ReadonlyMap<string, number> = new Map([
  ["SQLITE_FULL", 1000],
  // Another program has locked the file. Each try waits for the lock, up to a second.
  ["SQLITE_BUSY", 4000],
]);

/** Tracks the transient error that blocks flushes to state.db, and finds disk space for a retry. */
export class FlushRetry {
  /** Frees space on a full disk. */
  reserve: DiskReserve | undefined;
  /** The error code of the last flush, or "" if that flush succeeded. */
  #errorCode = "";
  /** The time of the next try. */
  #nextTryMs = -Infinity;
  /** Whether the reserve has freed space for the next try. */
  #hasReserveSpace = false;

  get isDiskFull(): boolean {
    return this.#errorCode === "SQLITE_FULL";
  }

  /** Whether flushes must wait until something else frees disk space. */
  get isStuck(): boolean {
    return this.isDiskFull && !this.#hasReserveSpace;
  }

  /** Whether another program has locked state.db. */
  get isLocked(): boolean {
    return this.#errorCode === "SQLITE_BUSY";
  }

  /** The time until the next try, in milliseconds. */
  waitMs(nowMs: number): number {
    return this.#nextTryMs - nowMs;
  }

  /**
   * Handles the error of a failed flush of about `bytes`. Rethrows an error that is not transient.
   */
  onFailure(error: unknown, bytes: number, nowMs: number): void {
    const retryMs = error instanceof SqliteError ? RETRY_MS.get(error.code) : undefined;
    if (retryMs === undefined) throw error;
    this.#errorCode = (error as SqliteError).code;
    this.#hasReserveSpace = this.isDiskFull && this.reserve?.release("flush", bytes) === true;
    this.#nextTryMs = nowMs + (this.#hasReserveSpace ? 0 : retryMs);
  }

  /** Whether the disk has space for a checkpoint. */
  mayCheckpoint({ sql, bytes }: StateTables): boolean {
    return this.reserve?.hasSpaceToGrow(sql.path, bytes) !== false;
  }

  /** Before a retry on a full disk, runs a checkpoint so that the -wal file can be reused. */
  prepare(tables: StateTables, checkpointer: Pick<Checkpointer, "run">): void {
    if (!this.isDiskFull || !this.mayCheckpoint(tables)) return;
    try {
      checkpointer.run("passive");
    } catch (error) {
      // Another program may have taken the free space meanwhile.
      if (!isDiskFull(error)) throw error;
    }
  }

  /** Clears the error. Call it when a flush has succeeded. */
  onSuccess(): void {
    this.#errorCode = "";
    this.#nextTryMs = -Infinity;
  }
}
