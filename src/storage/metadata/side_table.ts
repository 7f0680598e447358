import type { SqlDatabase } from "../sqlite/types.ts";

/** `writeSome` writes at most this many rows. */
export const ROWS_PER_WRITE = 64;
/** `writeSome` starts no further row after this many bytes. */
export const BYTES_PER_WRITE = 64 * 1024;

/**
 * A table of state.db besides the keys. Its changes wait in memory. The transaction that writes the
 * keys and the applied index writes them too, so that all belong to the same log entry.
 */
export interface SideTable {
  /** Loads the table from a state.db in place of all present data. Creates it in a new state.db. */
  load(sql: SqlDatabase, appliedIndex: number): void;
  /**
   * Assigns all changes so far to the next transaction, along with earlier frozen changes that were
   * not committed.
   */
  freeze(): void;
  /** The memory of changes that are not frozen yet, in a table that grows with every write. */
  readonly dirtyBytes?: number;
  /** The size of the frozen values in bytes. Only tables with large values have it. */
  readonly frozenBytes?: number;
  /**
   * Whether the table holds chunks of a command whose rest is due soon. If the flush waits for the
   * rest, the chunks need no rows.
   */
  readonly hasPartialCommand?: boolean;
  /** Writes some of the frozen changes in the open transaction. Returns true when all are done. */
  writeSome(): boolean;
  /** Called after a rollback: the frozen changes will be written again from the start. */
  rewind(): void;
  /** Called when the transaction is durable. */
  onFlushCommitted(): void;
}
