import { isDiskFull } from "../files.ts";
import type { DiskReserve } from "../reserve.ts";
import { SqliteError } from "../sqlite/types.ts";
import type { StateTables } from "./tables.ts";
import type { Checkpointer } from "./checkpointer.ts";

/** The time until the next try, for each flush error that can pass by itself. */
const RETRY_MS: ReadonlyMap<string, number> = new Map([
  ["SQLITE_FULL", 1000],
  // Another program has locked the file. Each try waits for the lock, up to a second.
  ["SQLITE_BUSY", 4000],
]);

/** The temporary error that stops flushes to state.db, and the space for what they have written. */
export class FlushRetry {
  /** Frees space on a full disk. */
  reserve: DiskReserve | undefined;
  #code = "";
  #atMs = -Infinity;
  /** Whether the reserve has freed space for the next try. */
  #isHelped = false;

  get isDiskFull(): boolean {
    return this.#code === "SQLITE_FULL";
  }

  /** Whether flushes must wait until space is freed on the disk by others. */
  get isStuck(): boolean {
    return this.isDiskFull && !this.#isHelped;
  }

  /** Whether another program has locked state.db. */
  get isLocked(): boolean {
    return this.#code === "SQLITE_BUSY";
  }

  /** The time until the next try, in milliseconds. */
  waitMs(nowMs: number): number {
    return this.#atMs - nowMs;
  }

  /**
   * Handles the error of a failed flush of about `bytes`. Throws it again if it cannot pass by
   * itself.
   */
  failed(error: unknown, bytes: number, nowMs: number): void {
    const retryMs = error instanceof SqliteError ? RETRY_MS.get(error.code) : undefined;
    if (retryMs === undefined) throw error;
    this.#code = (error as SqliteError).code;
    this.#isHelped = this.isDiskFull && this.reserve?.give("flush", bytes) === true;
    this.#atMs = nowMs + (this.#isHelped ? 0 : retryMs);
  }

  /** Whether the disk has space for a checkpoint. */
  mayCheckpoint({ sql, bytes }: StateTables): boolean {
    return this.reserve?.hasSpaceToGrow(sql.path, bytes) !== false;
  }

  /** Prepares another try on a full disk: it can write over what a checkpoint has copied. */
  prepare(tables: StateTables, checkpointer: Pick<Checkpointer, "run">): void {
    if (!this.isDiskFull || !this.mayCheckpoint(tables)) return;
    try {
      checkpointer.run("passive");
    } catch (error) {
      // Others may have taken the space.
      if (!isDiskFull(error)) throw error;
    }
  }

  passed(): void {
    this.#code = "";
    this.#atMs = -Infinity;
  }
}
