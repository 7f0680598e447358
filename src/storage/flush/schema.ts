import { addChecksums } from "../checksums/backfill.ts";
import { hasTenantColumn, tablesIn } from "../checksums/checked_table.ts";
import { PERMANENT_DATABASES } from "../databases.ts";
import { rollBack } from "../sqlite/read_transaction.ts";
import { type SqlDatabase, SqliteError } from "../sqlite/types.ts";
import { DamagedStateError, StorageFormatError } from "../errors.ts";
import { createViews } from "./views.ts";

/** Increases with each incompatible change of the tables below. */
export const STATE_FORMAT = 7;
/** The format of release 0.2.0: without checksums and tenants. */
export const STATE_FORMAT_UNCHECKED = 6;
/** Files from this format on are converted when they are opened. */
const STATE_FORMAT_OLDEST = 2;
/** The format of a file whose conversion is not complete. */
export const STATE_FORMAT_CONVERTING = 1000 + STATE_FORMAT_UNCHECKED;

/** The page cache for state.db. A larger one makes commits longer, see README.md. */
export const STATE_PAGE_CACHE_BYTES = 4 * 1024 * 1024;
/** "BLSA": distinguishes a state.db from other programs' files. */
const APPLICATION_ID = 0x424c5341;

const HAS_CHECKSUMS =
  "SELECT count(*) FROM sqlite_schema WHERE name = 'applied' AND sql LIKE '%checksum%'";

/**
 * `keys` has a row for each key. Its value is a string, or the root of a tree if it has an `owner`.
 * The other pages of the tree are in `page`: see ../pages/page.ts.
 * `due_at_ms` is the earliest expiry of the key and its elements.
 * `turns` is the `cursorEpoch` of a database or value.
 *
 * A logical database refers to the slot with its keys, so FLUSHDB and SWAPDB change only
 * `database`. Rows of the slots in `purge` and pages of the owners in `purge_owner` are deleted
 * in the background.
 *
 * `addChecksums` gives each table a last column, `checksum`.
 */
export const TABLES = `
CREATE TABLE applied(
  id INTEGER PRIMARY KEY CHECK (id = 1),
  log_index INTEGER NOT NULL,
  log_term INTEGER NOT NULL,
  log_time_ms INTEGER NOT NULL,
  digest INTEGER NOT NULL,
  version INTEGER NOT NULL,
  origins TEXT NOT NULL,
  configuration BLOB NOT NULL,
  state_version INTEGER NOT NULL,
  wall TEXT
);
CREATE TABLE database(
  db INTEGER PRIMARY KEY,
  slot INTEGER NOT NULL,
  keys INTEGER NOT NULL,
  expiring INTEGER NOT NULL,
  due INTEGER NOT NULL,
  last_id INTEGER NOT NULL,
  turns INTEGER NOT NULL,
  data_bytes INTEGER NOT NULL,
  expiring_hashes INTEGER NOT NULL
);
CREATE TABLE purge(slot INTEGER PRIMARY KEY);
CREATE TABLE purge_owner(owner INTEGER PRIMARY KEY);
CREATE TABLE keys(
  id INTEGER PRIMARY KEY,
  slot INTEGER NOT NULL,
  key NOT NULL,
  type TEXT NOT NULL,
  version INTEGER NOT NULL,
  expire_at_ms INTEGER,
  value,
  due_at_ms INTEGER,
  owner INTEGER,
  details TEXT
);
CREATE UNIQUE INDEX keys_by_name ON keys(slot, key);
CREATE INDEX keys_by_due ON keys(slot, due_at_ms) WHERE due_at_ms IS NOT NULL;
CREATE TABLE page(id INTEGER PRIMARY KEY, owner INTEGER NOT NULL, data BLOB NOT NULL);
CREATE INDEX page_by_owner ON page(owner);
`;

/**
 * The format of a state.db, or 0 for an empty file. Throws DamagedStateError if the file belongs
 * to another program, and StorageFormatError if its format is unknown.
 */
export function formatOf(sql: SqlDatabase): number {
  const tables = queryNumber(sql, "SELECT count(*) FROM sqlite_schema");
  const applicationId = queryNumber(sql, "PRAGMA application_id");
  const format = queryNumber(sql, "PRAGMA user_version");
  if (tables === 0 && applicationId === 0) return 0;
  if (applicationId !== APPLICATION_ID) {
    throw new DamagedStateError(sql.path, "it is marked as a database of another program");
  }
  if (format < STATE_FORMAT && queryNumber(sql, HAS_CHECKSUMS) > 0) {
    throw new DamagedStateError(
      sql.path,
      "its header names an earlier format than its tables have",
    );
  }
  if (format === STATE_FORMAT_CONVERTING) return format;
  if (format >= STATE_FORMAT_OLDEST && format <= STATE_FORMAT) return format;
  throw new StorageFormatError(
    `Cannot open ${sql.path}: its format is ${format}, this program reads ` +
      `${STATE_FORMAT_OLDEST} to ${STATE_FORMAT}`,
  );
}

/** Creates the tables of a new state.db. Returns its format, and throws as `formatOf` does. */
export function prepareSchema(sql: SqlDatabase): number {
  if (formatOf(sql) === 0) createTables(sql);
  return formatOf(sql);
}

/**
 * Updates the views of an existing state.db to this release. If the file is locked or the disk is
 * full, the update waits for the next start, because the server itself never reads the views.
 */
export function updateViews(sql: SqlDatabase): void {
  if (formatOf(sql) !== STATE_FORMAT) return;
  try {
    createViews(sql);
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    rollBack(sql);
  }
}

/**
 * Adds the missing permanent databases, each with an unused slot. They get consecutive numbers, as
 * in STATE_FORMAT_UNCHECKED, and `upgradeTables` then gives them their ids.
 */
export function addDatabases(sql: SqlDatabase): void {
  const add = sql.prepare(
    "INSERT INTO database " +
      "(db, slot, keys, expiring, due, last_id, turns, data_bytes, expiring_hashes) " +
      "SELECT ?, max(?, coalesce(max(slot), -1) + 1), 0, 0, 0, 0, 0, 0, 0 " +
      "FROM (SELECT slot FROM database UNION ALL SELECT slot FROM purge)",
  );
  const count = queryNumber(sql, "SELECT count(*) FROM database");
  for (let db = count; db < PERMANENT_DATABASES.length; db++) add.run(db, db);
}

/** Changes the tables from STATE_FORMAT_UNCHECKED to STATE_FORMAT, in the caller's transaction. */
export function upgradeTables(sql: SqlDatabase): void {
  // The internal databases had the numbers from 16 on.
  const renumber = sql.prepare("UPDATE database SET db = ? WHERE db = ?");
  for (const [oldDb, db] of PERMANENT_DATABASES.entries()) renumber.run(db, oldDb);
  for (const name of tablesIn(sql).filter(hasTenantColumn)) {
    sql.exec(`ALTER TABLE ${name} ADD COLUMN tenant INTEGER NOT NULL DEFAULT 0`);
  }
  addChecksums(sql);
  createViews(sql);
  sql.exec(`PRAGMA user_version = ${STATE_FORMAT}`);
}

function createTables(sql: SqlDatabase): void {
  // Lets the file shrink in steps. The pragma needs a VACUUM to take effect, because enabling WAL
  // mode has already created the file.
  sql.exec("PRAGMA auto_vacuum = INCREMENTAL");
  sql.exec("VACUUM");
  sql.exec("BEGIN IMMEDIATE");
  sql.exec(TABLES);
  sql.exec("INSERT INTO applied VALUES (1, 0, 0, 0, 0, 0, '[]', x'', 1, NULL)");
  addDatabases(sql);
  upgradeTables(sql);
  sql.exec(`PRAGMA application_id = ${APPLICATION_ID}`);
  sql.exec("COMMIT");
}

function queryNumber(sql: SqlDatabase, query: string): number {
  const row = sql.prepare(query).get();
  return Number(row === undefined ? 0 : Object.values(row)[0]);
}
