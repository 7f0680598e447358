import {
  type SqlDatabase,
  type SqliteDriver,
  SqliteError,
  type SqliteOpenOptions,
  type SqlValue,
} from "./types.ts";

/** How long a call waits for another process's lock before it fails. */
const BUSY_TIMEOUT_MS = 1000;
const CACHE_BYTES_DEFAULT = 2 * 1024 * 1024;
const WAL_AUTOCHECKPOINT_PAGES_DEFAULT = 1000;
/** SQLite truncates a longer -wal file when it restarts the file, such as after a snapshot. */
const WAL_BYTES_KEPT = 32 * 1024 * 1024;

/** A pragma, the value to set, and the value that it must have afterwards. */
type Pragma = readonly [name: string, value: string, readBack: SqlValue];

/**
 * Sets the pragmas of a connection and reads each back, as SQLite ignores unknown ones and builds
 * have different defaults. Throws SqliteError if a pragma does not have its new value.
 */
export function configure(database: SqlDatabase, options: SqliteOpenOptions): void {
  if (options.memory) return;
  if (options.pageBytes !== undefined) database.exec(`PRAGMA page_size = ${options.pageBytes}`);
  for (const [name, value, readBack] of pragmas(options)) {
    setPragma(database, name, value, readBack);
  }
}

/** Sets a pragma. Throws SqliteError unless its value is `readBack` afterwards. */
export function setPragma(
  database: SqlDatabase,
  name: string,
  value: string,
  readBack: SqlValue,
): void {
  database.exec(`PRAGMA ${name} = ${value}`);
  const found = readPragma(database, name);
  if (found === readBack) return;
  throw new SqliteError(
    `${database.path}: Cannot set ${name} to ${value}: it is ${String(found)}`,
    "SQLITE_ERROR",
  );
}

/** The present value of a pragma. */
export function readPragma(database: SqlDatabase, name: string): SqlValue | undefined {
  const row = database.prepare(`PRAGMA ${name}`).get();
  return row === undefined ? undefined : Object.values(row)[0];
}

/** The size that the database's file has after a checkpoint. */
export function databaseBytes(sql: SqlDatabase): number {
  return Number(readPragma(sql, "page_count")) * Number(readPragma(sql, "page_size"));
}

export function openReadOnly(driver: SqliteDriver, path: string): SqlDatabase {
  return driver.open(path, { synchronous: "normal", readOnly: true });
}

function pragmas(options: SqliteOpenOptions): Pragma[] {
  const full = options.synchronous === "full";
  const cacheKib = Math.ceil((options.cacheBytes ?? CACHE_BYTES_DEFAULT) / 1024);
  const checkpointPages = options.walAutocheckpointPages ?? WAL_AUTOCHECKPOINT_PAGES_DEFAULT;
  const list: Pragma[] = [["busy_timeout", String(BUSY_TIMEOUT_MS), BUSY_TIMEOUT_MS]];
  // This must come before the first access, as WAL mode would otherwise create the shared memory
  // file.
  if (options.exclusive) list.push(["locking_mode", "EXCLUSIVE", "exclusive"]);
  const { unsafe = false } = options;
  if (unsafe) list.push(["journal_mode", "MEMORY", "memory"]);
  else if (!options.readOnly) list.push(["journal_mode", "WAL", "wal"]);
  list.push(
    // FULL syncs each commit. NORMAL syncs only checkpoints in WAL mode.
    unsafe ? ["synchronous", "OFF", 0] : ["synchronous", full ? "FULL" : "NORMAL", full ? 2 : 1],
    // On macOS, fsync alone does not make the drive write its cache. No effect on other systems.
    ["fullfsync", full ? "1" : "0", full ? 1 : 0],
    ["checkpoint_fullfsync", "1", 1],
    ["foreign_keys", "0", 0],
    ["trusted_schema", "0", 0],
    unsafe ? ["temp_store", "FILE", 1] : ["temp_store", "MEMORY", 2],
    ["cache_size", String(-cacheKib), -cacheKib],
    // With a mapped file, an I/O error would be a SIGBUS that kills the process.
    ["mmap_size", "0", 0],
    ["wal_autocheckpoint", String(checkpointPages), checkpointPages],
    ["journal_size_limit", String(WAL_BYTES_KEPT), WAL_BYTES_KEPT],
  );
  return list;
}

/** Runs `access` without a busy timeout, so that it does not wait for other connections' locks. */
export function withoutWaiting(database: SqlDatabase, access: () => void): void {
  database.exec("PRAGMA busy_timeout = 0");
  try {
    access();
  } finally {
    database.exec(`PRAGMA busy_timeout = ${BUSY_TIMEOUT_MS}`);
  }
}
