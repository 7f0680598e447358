import { STORED_DATABASE_COUNT } from "../../constants.ts";
import {
  createElementIndexes,
  createElementTables,
  ELEMENT_TABLES,
} from "../collections/element_tables.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { createViews } from "./views.ts";

/** Increases with each incompatible change of the tables below. */
export const STATE_FORMAT_VERSION = 2;
/** Formats of the same tables, with data that earlier releases would misread. */
const STATE_FORMAT_NEWEST = 5;
/** The page cache for state.db. A larger one makes commits longer, see README.md. */
export const STATE_PAGE_CACHE_BYTES = 4 * 1024 * 1024;
/** "BLSA": distinguishes a state.db from other programs' files. */
const APPLICATION_ID = 0x424c5341;

/**
 * Row ids in a slot are `slot * SLOT_STRIDE + n`, where n counts the keys created in the slot. So a
 * slot's rows are stored together in the order of their creation, which SCAN follows, and every id
 * is a safe integer.
 */
export const SLOT_STRIDE = 2 ** 44;
/** The most slots at a time, including those being purged. */
export const SLOT_COUNT = 2 ** 53 / SLOT_STRIDE;

/**
 * `keys` has a row for each key. It contains the value of a string, or all elements of a small
 * collection: see ../collections/packing.ts. The elements of other collections are in the table of
 * their type, under the `owner`, and so are the parts of a long string.
 * `due_at_ms` is the earliest expiry of the key and its elements.
 *
 * A logical database refers to the slot with its keys, so FLUSHDB and SWAPDB change only
 * `database`. Rows of the slots in `purge` and elements of the owners in `purge_owner` are deleted
 * in the background.
 */
const TABLES = `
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
  wall TEXT,
  counted_at INTEGER NOT NULL
);
CREATE TABLE database(
  db INTEGER PRIMARY KEY,
  slot INTEGER NOT NULL,
  keys INTEGER NOT NULL,
  expiring INTEGER NOT NULL,
  due INTEGER NOT NULL,
  last_id INTEGER NOT NULL,
  turns INTEGER NOT NULL,
  data_bytes INTEGER NOT NULL
);
CREATE TABLE purge(slot INTEGER PRIMARY KEY);
CREATE TABLE purge_owner(owner INTEGER PRIMARY KEY, type TEXT NOT NULL);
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
CREATE VIEW owned AS
  SELECT d.db, k.key, k.owner FROM database AS d JOIN keys AS k ON k.slot = d.slot
  WHERE k.owner IS NOT NULL;
`;

/** The format of a file whose data have this version. */
export function formatOf(version: number): number {
  return Math.min(STATE_FORMAT_VERSION + version - 1, STATE_FORMAT_NEWEST);
}

/**
 * Creates the tables of a new state.db, or checks those of an existing one. Throws an Error with
 * the reason if the file belongs to another program or has another format. With `isReadOnly`,
 * missing newer tables are not added.
 */
export function prepareSchema(sql: SqlDatabase, isReadOnly = false): void {
  const tables = pragma(sql, "SELECT count(*) FROM sqlite_schema");
  const applicationId = pragma(sql, "PRAGMA application_id");
  const version = pragma(sql, "PRAGMA user_version");
  if (tables === 0 && applicationId === 0) return create(sql);
  if (applicationId !== APPLICATION_ID) {
    throw new Error(`Cannot open ${sql.path}: it is a database of another program`);
  }
  if (version < STATE_FORMAT_VERSION || version > STATE_FORMAT_NEWEST) {
    throw new Error(
      `Cannot open ${sql.path}: its format is ${version}, this program reads ` +
        `${STATE_FORMAT_VERSION} to ${STATE_FORMAT_NEWEST}`,
    );
  }
  if (isReadOnly) return;
  const names = Object.keys(ELEMENT_TABLES).map((name) => `'${name}'`);
  if (pragma(sql, `SELECT count(*) FROM sqlite_schema WHERE name IN (${names})`) < names.length) {
    sql.exec("BEGIN IMMEDIATE");
    sql.exec(createElementTables());
    sql.exec("COMMIT");
  }
  addColumn(sql, "stream_consumer", "active_at_ms INTEGER");
  addColumn(sql, "applied", "state_version INTEGER NOT NULL DEFAULT 1");
  addColumn(sql, "database", "turns INTEGER NOT NULL DEFAULT 0");
  addColumn(sql, "database", "data_bytes INTEGER NOT NULL DEFAULT 0");
  addColumn(sql, "applied", "counted_at INTEGER NOT NULL DEFAULT -1");
  addColumn(sql, "applied", "wall TEXT");
  sql.exec(createElementIndexes());
  createViews(sql);
  addDatabases(sql);
}

/** Adds a column if an old state.db lacks it. */
function addColumn(sql: SqlDatabase, table: string, column: string): void {
  const [name] = column.split(" ");
  if (!hasColumn(sql, table, name)) sql.exec(`ALTER TABLE ${table} ADD COLUMN ${column}`);
}

/** Adds the rows of databases that are missing, each with a slot that nothing uses. */
function addDatabases(sql: SqlDatabase): void {
  const add = sql.prepare(
    "INSERT INTO database SELECT ?, max(?, coalesce(max(slot), -1) + 1), 0, 0, 0, 0, 0, 0 " +
      "FROM (SELECT slot FROM database UNION ALL SELECT slot FROM purge)",
  );
  const count = pragma(sql, "SELECT count(*) FROM database");
  for (let db = count; db < STORED_DATABASE_COUNT; db++) add.run(db, db);
}

function hasColumn(sql: SqlDatabase, table: string, name: string): boolean {
  const known = `SELECT count(*) FROM pragma_table_info('${table}') WHERE name = '${name}'`;
  return pragma(sql, known) > 0;
}

function create(sql: SqlDatabase): void {
  // Lets the file shrink in steps. It takes effect only with VACUUM, as WAL mode has created the
  // file.
  sql.exec("PRAGMA auto_vacuum = INCREMENTAL");
  sql.exec("VACUUM");
  sql.exec("BEGIN IMMEDIATE");
  sql.exec(TABLES);
  sql.exec(createElementTables());
  sql.exec(createElementIndexes());
  createViews(sql);
  sql.exec("INSERT INTO applied VALUES (1, 0, 0, 0, 0, 0, '[]', x'', 1, NULL, 0)");
  addDatabases(sql);
  sql.exec(`PRAGMA application_id = ${APPLICATION_ID}`);
  sql.exec(`PRAGMA user_version = ${STATE_FORMAT_VERSION}`);
  sql.exec("COMMIT");
}

function pragma(sql: SqlDatabase, query: string): number {
  const row = sql.prepare(query).get();
  return Number(row === undefined ? 0 : Object.values(row)[0]);
}
