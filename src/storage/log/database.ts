import { errnoOf } from "../../base/errors.ts";
import { crashPoint } from "../crash_point.ts";
import { LogCorruptError } from "../errors.ts";
import { isDiskFull } from "../files.ts";
import { readPragma, setPragma, withoutWaiting } from "../sqlite/open.ts";
import { checkStructure } from "../sqlite/structure.ts";
import {
  type SqlDatabase,
  type SqliteDriver,
  SqliteError,
  type SqlStatement,
} from "../sqlite/types.ts";
import { createTables, LogMeta } from "./meta.ts";
import { LogRows } from "./rows.ts";
import type { LogJob } from "./types.ts";

/** If a large batch has grown a -wal file beyond this size, its next restart truncates it. */
const WAL_BYTES_MAX = 24 * 1024 * 1024;
/** Twice SQLite's default. Large rows take fewer system calls, and small ones take no longer. */
export const LOG_PAGE_BYTES = 8192;
/** SQLite's page cache for the database that takes appends. It holds the pages of one row. */
const CACHE_BYTES_WRITING = 2 * 1024 * 1024;
/** SQLite's page cache for each of the other databases, which are only read. */
const CACHE_BYTES_READING = 64 * 1024;
/** The pages of a database without rows: the schema, and the root of each table. */
const EMPTY_PAGES = 3;

export interface LogDatabaseOptions {
  /**
   * "exclusive" locks other connections out, because commits without locking are 10% faster.
   * "shareable" is exclusive until `share` is called. "readOnly" changes no data.
   */
  readonly access: "exclusive" | "shareable" | "shared" | "readOnly";
  /** The salt for the tables of an empty file. Without it, an empty file is an error. */
  readonly newSalt?: number;
}

/** Opens a connection with durable commits and no automatic checkpoints. */
export function openLogConnection(
  driver: SqliteDriver,
  path: string,
  exclusive: boolean,
): SqlDatabase {
  return driver.open(path, {
    synchronous: "full",
    exclusive,
    walAutocheckpointPages: 0,
    cacheBytes: CACHE_BYTES_WRITING,
    pageBytes: LOG_PAGE_BYTES,
  });
}

/** A connection to one of the SQLite databases of a log. */
export class LogDatabase {
  readonly path: string;
  readonly meta: LogMeta;
  readonly rows: LogRows;
  readonly pageBytes: number;
  readonly #sql: SqlDatabase;
  readonly #statements = new Map<string, SqlStatement>();
  /** Whether the database was opened with the access "shareable". */
  readonly #isShareable: boolean;
  /** Whether a shareable database still holds its exclusive lock. */
  #isLocked = false;

  /** Throws LogCorruptError, StorageFormatError or SqliteError. */
  constructor(driver: SqliteDriver, path: string, { access, newSalt }: LogDatabaseOptions) {
    this.path = path;
    this.#isShareable = access === "shareable";
    const sql = this.#sql = withCorruptionErrors(
      path,
      () =>
        access === "readOnly"
          ? driver.open(path, { synchronous: "full", readOnly: true })
          : openLogConnection(driver, path, access === "exclusive"),
    );
    try {
      setPragma(sql, "journal_size_limit", String(WAL_BYTES_MAX), WAL_BYTES_MAX);
      if (newSalt !== undefined) createTables(sql, newSalt);
      this.meta = new LogMeta(sql);
      this.rows = new LogRows(sql, this.meta.format.salt);
      this.pageBytes = Number(readPragma(sql, "page_size"));
      if (access === "shareable") this.#lock();
    } catch (error) {
      sql.close();
      throw asCorruptionError(path, error);
    }
  }

  /** The size of the database file after a checkpoint, in bytes. */
  get fileBytes(): number {
    return Number(this.#statement("PRAGMA page_count").get()?.page_count) * this.pageBytes;
  }

  /** The size of the pages that hold rows, in bytes. */
  get usedBytes(): number {
    const freePages = Number(this.#statement("PRAGMA freelist_count").get()?.freelist_count);
    return Math.max(0, this.fileBytes - (freePages + EMPTY_PAGES) * this.pageBytes);
  }

  /** Whether a shareable database is now open to the LogWriter, and so to other programs. */
  get isShared(): boolean {
    return this.#isShareable && !this.#isLocked;
  }

  /** The size of the pages in the -wal file, and of those that checkpoints have copied. */
  get wal(): { readonly bytes: number; readonly copiedBytes: number } {
    const { log, checkpointed } = this.#statement("PRAGMA wal_checkpoint(NOOP)").get() ?? {};
    return {
      bytes: Number(log) * this.pageBytes,
      copiedBytes: Number(checkpointed) * this.pageBytes,
    };
  }

  /** Throws LogCorruptError for damage that could hide a row, such as the last one or the vote. */
  verifyStructure(): void {
    withCorruptionErrors(this.path, () => {
      checkStructure(this.#sql, "quick_check");
      for (const { key } of this.#statement("SELECT key FROM meta").all()) this.meta.verify(key);
    });
  }

  /** Sizes the page cache for a database that takes appends, or for one that is only read. */
  setWriting(isWriting: boolean): void {
    const bytes = isWriting ? CACHE_BYTES_WRITING : CACHE_BYTES_READING;
    this.#sql.exec(`PRAGMA cache_size = ${-bytes / 1024}`);
  }

  /** Releases the exclusive lock of a shareable database, so that others can connect. */
  share(): void {
    if (!this.#isLocked) return;
    setPragma(this.#sql, "locking_mode", "normal", "normal");
    // The locks change only at the next access.
    this.#statement("SELECT 1 FROM sqlite_schema LIMIT 1").get();
    this.#isLocked = false;
  }

  /** Runs `write` in one transaction, which is rolled back after an error. */
  transaction(write: () => void): void {
    try {
      this.#statement("BEGIN IMMEDIATE").run();
      write();
      this.#statement("COMMIT").run();
    } catch (error) {
      try {
        this.#statement("ROLLBACK").run();
      } catch {
        // SQLite has already rolled back, or no transaction was begun.
      }
      throw error;
    }
  }

  /** Writes the rows of an append. They are durable when this returns. */
  append(rows: LogJob["rows"]): void {
    crashPoint("append_before");
    // A single INSERT is its own transaction, so the usual append takes one statement.
    if (rows.length === 1) this.rows.write(rows[0]);
    else {
      this.transaction(() => {
        for (const row of rows) this.rows.write(row);
        crashPoint("append_in_transaction");
      });
    }
    crashPoint("append_after");
  }

  /**
   * Copies the -wal file to the database file, so that the next commit restarts the -wal file. On a
   * full disk the pages stay where they are, and a later checkpoint copies them.
   */
  checkpoint(mode: "PASSIVE" | "TRUNCATE" = "PASSIVE"): void {
    const run = () =>
      ignoringFullDisk(() => this.#statement(`PRAGMA wal_checkpoint(${mode})`).get());
    // TRUNCATE would stop the event loop while it waits for another program's reader.
    if (mode === "TRUNCATE") withoutWaiting(this.#sql, run);
    else run();
  }

  /** Deletes all rows and restarts the -wal file. */
  empty(): void {
    this.rows.deleteFrom(0);
    crashPoint("switch_emptied");
    this.vacuum();
    this.checkpoint();
  }

  /** Drops the free pages, so that a checkpoint skips them. VACUUM copies all used pages. */
  vacuum(): void {
    this.#sql.exec("VACUUM");
  }

  close(): void {
    this.#sql.close();
  }

  /**
   * Takes the exclusive lock now. SQLite would defer it to the first write, which would fail if a
   * reader had connected meanwhile. If a reader is already connected, the database stays shared.
   */
  #lock(): void {
    setPragma(this.#sql, "locking_mode", "exclusive", "exclusive");
    this.#isLocked = true;
    try {
      this.#statement("BEGIN IMMEDIATE").run();
      this.#statement("ROLLBACK").run();
    } catch (error) {
      if (!(error instanceof SqliteError) || error.code !== "SQLITE_BUSY") throw error;
      this.share();
    }
  }

  #statement(text: string): SqlStatement {
    return this.#statements.getOrInsertComputed(text, () => this.#sql.prepare(text));
  }
}

/** Includes SQLITE_ERROR: the statements are fixed, so they fail only on a damaged schema. */
const DAMAGE_CODES: readonly string[] = ["SQLITE_CORRUPT", "SQLITE_NOTADB", "SQLITE_ERROR"];

/** Runs `read`. Turns SQLite's errors for a damaged file into a LogCorruptError. */
export function withCorruptionErrors<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw asCorruptionError(path, error);
  }
}

function asCorruptionError(path: string, error: unknown): unknown {
  if (!(error instanceof SqliteError) || !DAMAGE_CODES.includes(error.code)) return error;
  return new LogCorruptError(path, "the file", error.message, { cause: error });
}

/** Whether the error means that the process cannot open another file. */
export function isOutOfDescriptors(error: unknown): boolean {
  return ["SQLITE_CANTOPEN", "EMFILE", "ENFILE"].includes(String(errnoOf(error)));
}

/** Runs an optional write, and ignores a full disk. */
export function ignoringFullDisk(write: () => void): void {
  try {
    write();
  } catch (error) {
    if (!isDiskFull(error)) throw error;
  }
}
