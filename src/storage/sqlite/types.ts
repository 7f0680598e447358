/** A value that SQLite stores. BLOBs are returned as Uint8Array, integers as numbers. */
export type SqlValue = null | number | bigint | string | Uint8Array;
export type SqlRow = Record<string, SqlValue>;

/** A prepared statement. Its parameters are positional (`?`). */
export interface SqlStatement {
  /** Runs the statement. Returns the number of changed rows. */
  run(...params: SqlValue[]): number;
  /** The first row. Undefined when there is none. */
  get(...params: SqlValue[]): SqlRow | undefined;
  all(...params: SqlValue[]): SqlRow[];
  /** Reads row by row. The statement must not be used again before the last row was read. */
  iterate(...params: SqlValue[]): IterableIterator<SqlRow>;
}

/** An open database: one synchronous connection. Every failure throws SqliteError. */
export interface SqlDatabase {
  readonly path: string;
  exec(sql: string): void;
  prepare(sql: string): SqlStatement;
  close(): void;
}

export type SqliteDriverName = "bun:sqlite" | "better-sqlite3" | "node:sqlite";

/** A loaded driver. */
export interface SqliteDriver {
  readonly name: SqliteDriverName;
  /** The version of the SQLite library, such as "3.54.1". */
  readonly version: string;
  /**
   * Opens or creates a database, in WAL mode unless it is `unsafe`, sets `synchronous`, and
   * verifies each pragma. With `full`, a commit is durable. With `normal`, only the order of
   * commits is kept.
   */
  open(path: string, options: SqliteOpenOptions): SqlDatabase;
}

export interface SqliteOpenOptions {
  readonly synchronous: "full" | "normal";
  readonly readOnly?: boolean;
  /** Keeps the database only in memory, until it is closed. All other options are ignored then. */
  readonly memory?: boolean;
  /** The size of the pages of a new file, in bytes. An existing file keeps its own. */
  readonly pageBytes?: number;
  /** The page cache of the connection, in bytes. */
  readonly cacheBytes?: number;
  /**
   * Locks out all other connections while this one is open. Then there is no shared memory file,
   * and no reader can prevent the reuse of the WAL.
   */
  readonly exclusive?: boolean;
  /**
   * Writes a new file with its journal in memory and without waiting for the disk: a failure loses
   * the file. Sorting uses files too.
   */
  readonly unsafe?: boolean;
  /** The WAL pages after which a commit runs a checkpoint. 0 turns this off. Default 1000. */
  readonly walAutocheckpointPages?: number;
}

/** A failure of SQLite. `code` is SQLite's name for it (SQLITE_FULL, SQLITE_IOERR, …). */
export class SqliteError extends Error {
  override name = "SqliteError";
  readonly code: string;
  constructor(message: string, code: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
