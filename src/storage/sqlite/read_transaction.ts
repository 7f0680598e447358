import { type SqlDatabase, SqliteError } from "./types.ts";

/** The first reads run without a transaction, because one costs as much as it saves on a read. */
const UNSHARED_READS = 2;

/**
 * Lets many reads share one transaction. Outside a transaction, each read takes and releases a file
 * lock, which is three quarters of the time of a lookup.
 *
 * The reads see the file as of the start of the transaction. So call `end` before a write, and
 * before anything relies on another connection's commit.
 */
export class ReadTransaction {
  readonly #sql: SqlDatabase;
  /** The number of reads since `allow`. Undefined while reads may not share a transaction. */
  #readCount: number | undefined;

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
  }

  /** Lets the reads until `end` share a transaction. The connection must not have another one. */
  allow(): void {
    this.#readCount ??= 0;
  }

  /** Call this before each read. */
  beforeRead(): void {
    if (this.#readCount === undefined) return;
    if (this.#readCount++ === UNSHARED_READS) this.#sql.exec("BEGIN");
  }

  end(): void {
    const isOpen = this.#readCount !== undefined && this.#readCount > UNSHARED_READS;
    this.#readCount = undefined;
    if (isOpen) rollBack(this.#sql);
  }
}

/** Runs `write` in one transaction, which is rolled back after an error. */
export function inTransaction<T>(sql: SqlDatabase, write: () => T): T {
  sql.exec("BEGIN IMMEDIATE");
  try {
    const result = write();
    sql.exec("COMMIT");
    return result;
  } catch (error) {
    rollBack(sql);
    throw error;
  }
}

/** Rolls back a transaction. */
export function rollBack(sql: SqlDatabase): void {
  try {
    sql.exec("ROLLBACK");
  } catch (error) {
    // After some errors, such as a full disk, SQLite has already rolled back by itself.
    if (!(error instanceof SqliteError)) throw error;
  }
}
