import { type SqlDatabase, SqliteError } from "./types.ts";

/** This many reads run by themselves first: a transaction costs as much as it saves for one. */
const ALONE_READS = 2;

/**
 * Lets many reads share one transaction. By itself, a read takes and releases a lock of the file,
 * which is three quarters of the time of a lookup.
 *
 * The reads see the file as it was at the first of them. So call `end` before a write, and before
 * anything relies on another connection's commit.
 */
export class ReadTransaction {
  readonly #sql: SqlDatabase;
  /** The reads since `allow`. Undefined while each read is by itself. */
  #reads: number | undefined;

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
  }

  /** Lets the reads until `end` share a transaction. The connection must not have another one. */
  allow(): void {
    this.#reads ??= 0;
  }

  /** Call this before each read. */
  read(): void {
    if (this.#reads !== undefined && this.#reads++ === ALONE_READS) this.#sql.exec("BEGIN");
  }

  end(): void {
    const isOpen = this.#reads !== undefined && this.#reads > ALONE_READS;
    this.#reads = undefined;
    if (isOpen) rollBack(this.#sql);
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
