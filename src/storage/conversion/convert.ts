import { type Clock, SYSTEM_CLOCK } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { detachedRecord, DETAILS_BYTES, TREE } from "../cache/record.ts";
import { assertStored } from "../errors.ts";
import { isDiskFull } from "../files.ts";
import { detailsFromSql, detailsToSql, setDetails } from "../flush/details.ts";
import {
  addDatabases,
  formatOf,
  STATE_FORMAT,
  STATE_FORMAT_CONVERTING,
  STATE_FORMAT_UNCHECKED,
  TABLES,
  upgradeTables,
} from "../flush/schema.ts";
import { SLOT_STRIDE } from "../row_ids.ts";
import { bytesFromSql } from "../sqlite/bytes.ts";
import { inTransaction } from "../sqlite/read_transaction.ts";
import type { SqlDatabase, SqlRow } from "../sqlite/types.ts";
import { KEY_BYTES, type KeyType } from "../types.ts";
import { OLD_TABLES, OldRows, type OldTable, packedRows } from "./old_rows.ts";
import { RUN_TABLE, TreeBuilder } from "./tree_builder.ts";
import { noTotals, type Totals, ValueReader } from "./value_reader.ts";

export interface ConversionOptions {
  readonly logger?: Logger;
  readonly clock?: Clock;
  /** The approximate memory for the elements of one transaction. */
  readonly stepBytes?: number;
}

const STEP_BYTES = 4 * 1024 * 1024;
/** What a row counts towards the size of a transaction, in addition to its strings. */
const ROW_BYTES = 100;
const KEYS_PER_READ = 64;
const REPORT_MS = 5000;

/**
 * Converts a state.db of an earlier release in place, or resumes its conversion. Does nothing to a
 * new or current file. After an error or a crash, the next call resumes from the last commit.
 */
export function convertState(sql: SqlDatabase, options: ConversionOptions = {}): void {
  const { logger, clock = SYSTEM_CLOCK } = options;
  const format = formatOf(sql);
  if (format === 0 || format === STATE_FORMAT) return;
  const { path } = sql;
  const startMs = clock.monotonicMs();
  logger?.warn(
    "converting state.db to the format of this release: earlier releases cannot open it " +
      "afterwards, so this node cannot go back. If it is interrupted, the next start continues",
    { path },
  );
  try {
    if (format !== STATE_FORMAT_UNCHECKED) convertToPages(sql, format, options);
    inTransaction(sql, () => upgradeTables(sql));
  } catch (cause) {
    if (!isDiskFull(cause)) throw cause;
    throw new Error(
      `Cannot convert ${path}: the disk is full. No data are lost: delete other files or enlarge ` +
        "the volume, and start this release again to continue",
      { cause },
    );
  }
  logger?.info("state.db is converted", { tookMs: Math.round(clock.monotonicMs() - startMs) });
}

function convertToPages(sql: SqlDatabase, format: number, options: ConversionOptions): void {
  const { logger, clock = SYSTEM_CLOCK, stepBytes = STEP_BYTES } = options;
  if (format !== STATE_FORMAT_CONVERTING) inTransaction(sql, () => beginSchema(sql));
  const conversion = new Conversion(sql, stepBytes);
  for (let reportedAtMs = clock.monotonicMs();;) {
    const isDone = inTransaction(sql, () => conversion.step());
    if (isDone) break;
    if (clock.monotonicMs() - reportedAtMs < REPORT_MS) continue;
    reportedAtMs = clock.monotonicMs();
    logger?.info("converting state.db", { ...conversion.progress });
  }
  inTransaction(sql, () => finishSchema(sql));
}

/** Converts the keys that have an owner, in the order of their ids. */
class Conversion {
  /** The keys that are left, the old rows read since the start, and the pages of the file. */
  readonly progress: { keysLeft: number; rowsRead: number; pagesWritten: number };
  readonly #rows: OldRows;
  readonly #builder: TreeBuilder;
  readonly #stepBytes: number;
  readonly #record = detachedRecord(DETAILS_BYTES);
  /** The id of the last converted key. */
  #lastId: number;
  /** The totals of the next key, if that key is partly converted. */
  #partialTotals: Totals | undefined;
  /** The remaining byte budget of the running transaction. */
  #leftBytes = 0;

  constructor(sql: SqlDatabase, stepBytes: number) {
    this.#rows = new OldRows(sql);
    this.#builder = new TreeBuilder(sql);
    this.#stepBytes = stepBytes;
    this.#record.flags = TREE;
    const { last_id, unfinished } = sql.prepare("SELECT * FROM conversion").get() as SqlRow;
    this.#lastId = Number(last_id);
    this.#partialTotals = JSON.parse(String(unfinished)) ?? undefined;
    const left = sql.prepare("SELECT count(owner) AS keys FROM keys WHERE id > ?").get(last_id);
    this.progress = { keysLeft: Number(left?.keys), rowsRead: 0, pagesWritten: 0 };
  }

  /** Does the work of one transaction. Returns true when none is left. */
  step(): boolean {
    const rows = this.#rows;
    const selectKeys = rows.query(
      "SELECT id, type, owner, details, value, slot IN (SELECT slot FROM purge) AS is_purged " +
        `FROM keys WHERE id > ? AND owner IS NOT NULL ORDER BY id LIMIT ${KEYS_PER_READ}`,
    );
    this.#leftBytes = this.#stepBytes;
    // Each round first deletes garbage. The loop ends when the transaction's budget is spent.
    while (this.#purge()) {
      const keys = selectKeys.all(this.#lastId);
      if (keys.length === 0) return true;
      for (const key of keys) {
        if (key.is_purged) this.#deleteKey(key);
        else if (this.#leftBytes <= 0 || !this.#convertKey(key)) break;
        this.#lastId = Number(key.id);
        this.progress.keysLeft--;
      }
    }
    this.progress.pagesWritten = this.#builder.pages;
    rows.query("UPDATE conversion SET last_id = ?, unfinished = ?")
      .run(this.#lastId, JSON.stringify(this.#partialTotals ?? null));
    return false;
  }

  /** Deletes the elements of deleted values. Returns whether the transaction has budget left. */
  #purge(): boolean {
    const rows = this.#rows;
    const isSpent = (): boolean => this.#leftBytes <= 0;
    while (!isSpent()) {
      const row = rows.query("SELECT * FROM old_purge_owner LIMIT 1").get();
      if (row === undefined) return true;
      const value = typeAndOwner(row);
      if (!rows.consumeRows(value, (_table, _row, bytes) => this.#spend(bytes), isSpent)) break;
      rows.query("DELETE FROM old_purge_owner WHERE owner = ?").run(row.owner);
      this.#spend(0);
    }
    return false;
  }

  #spend(bytes: number): void {
    this.#leftBytes -= ROW_BYTES + bytes;
    this.progress.rowsRead++;
  }

  /** Deletes a key of a flushed database. */
  #deleteKey({ id, owner, type, value }: SqlRow): void {
    this.#rows.query("INSERT OR IGNORE INTO old_purge_owner VALUES (?, ?)").run(owner, type);
    this.#rows.query("DELETE FROM keys WHERE id = ?").run(id);
    this.#spend(bytesFromSql(value).length);
  }

  /** Converts a key, or a part of it. Returns false if it needs another transaction. */
  #convertKey(key: SqlRow): boolean {
    const { type, owner } = typeAndOwner(key);
    const old = detailsFromSql(key);
    const totals = this.#partialTotals ??= noTotals();
    const reader = new ValueReader(this.#rows, owner, totals);
    // A small collection has its elements in the key's row, and any other has rows of its own.
    const inlineElements = bytesFromSql(key.value);
    let readBytes = 0;
    const read = (table: OldTable, row: SqlRow, bytes: number): void => {
      reader.read(table, row);
      readBytes += ROW_BYTES + bytes;
      this.progress.rowsRead++;
    };
    const isEnough = (): boolean => Math.max(readBytes, reader.bytes) >= this.#stepBytes;
    const isFullyRead = inlineElements !== "" ||
      this.#rows.consumeRows({ type, owner }, read, isEnough);
    if (inlineElements !== "") {
      packedRows(type, old.size, inlineElements).forEach((row) => read(type as OldTable, row, 0));
    }
    if (isFullyRead) reader.finish();
    this.#leftBytes -= ROW_BYTES + Math.max(readBytes, reader.bytes);
    // A value that fits in one transaction is built directly. A larger one is stored as sorted
    // runs, which later transactions merge once no old row is left.
    let root: Uint8Array | undefined;
    if (isFullyRead && !this.#builder.hasRuns) root = this.#builder.build(owner, reader.entries);
    else {
      if (readBytes > 0) this.#builder.addRun(reader.entries);
      else root = this.#builder.merge(owner, this.#stepBytes);
      this.#leftBytes = 0;
    }
    if (root === undefined) return false;
    // In the old formats, the size of a long string is the number of its rows.
    assertStored(type === "string" || totals.size === old.size, "a value has all its elements");
    const { size, lastInsertion } = totals;
    // Keep a JSON document's old size, because recomputing it would need parsing.
    const { elementBytes } = type === "ReJSON-RL" ? old : totals;
    this.#record.encoding = old.encoding;
    setDetails(this.#record, { ...old, size, lastInsertion, elementBytes });
    this.#rows.query("UPDATE keys SET value = ?, details = ? WHERE id = ?")
      .run(root, detailsToSql(this.#record), key.id);
    this.#partialTotals = undefined;
    return true;
  }
}

function typeAndOwner(row: SqlRow): { readonly type: KeyType; readonly owner: number } {
  return { type: row.type as KeyType, owner: Number(row.owner) };
}

/** The tables whose columns have changed, with defaults for those missing in the first release. */
const CHANGED_TABLES = {
  applied: { state_version: 1, wall: null },
  database: { turns: 0, data_bytes: 0, expiring_hashes: 0 },
} as const satisfies Record<string, Record<string, number | null>>;

/** The first transaction: earlier releases refuse the file afterwards. */
function beginSchema(sql: SqlDatabase): void {
  const names = (query: string): string[] => sql.prepare(query).all().map(({ name }) => `${name}`);
  const columnsOf = (table: string) => names(`SELECT name FROM pragma_table_info('${table}')`);
  const schemaNames = (where: string) => names(`SELECT name FROM sqlite_schema WHERE ${where}`);
  for (const view of schemaNames("type = 'view'")) sql.exec(`DROP VIEW "${view}"`);
  // Deleting elements would change these indexes in a random order.
  const onElements = "type = 'index' AND sql NOT NULL AND tbl_name IN ('hash', 'set', 'zset')";
  for (const index of schemaNames(onElements)) sql.exec(`DROP INDEX "${index}"`);
  for (const table of [...Object.keys(CHANGED_TABLES), "purge_owner"]) {
    sql.exec(`ALTER TABLE ${table} RENAME TO old_${table}`);
  }
  const present = schemaNames("TRUE");
  for (const [statement, name] of TABLES.matchAll(/CREATE (?:TABLE|[A-Z ]*INDEX) (\w+)[^;]*/g)) {
    if (!present.includes(name)) sql.exec(statement);
  }
  for (const [table, missing] of Object.entries<Record<string, number | null>>(CHANGED_TABLES)) {
    const old = columnsOf(`old_${table}`);
    const values = columnsOf(table).map((name) => old.includes(name) ? name : `${missing[name]}`);
    sql.exec(`INSERT INTO ${table} SELECT ${values} FROM old_${table}`);
    sql.exec(`DROP TABLE old_${table}`);
  }
  addDatabases(sql);
  for (const table of ["stream_group", "stream_consumer"]) {
    if (present.includes(table)) sql.exec(`ALTER TABLE ${table} ADD COLUMN number INTEGER`);
  }
  sql.exec(RUN_TABLE);
  sql.exec("CREATE TABLE conversion(last_id INTEGER NOT NULL, unfinished TEXT)");
  sql.exec("INSERT INTO conversion VALUES (0, NULL)");
  sql.exec(`PRAGMA user_version = ${STATE_FORMAT_CONVERTING}`);
}

/** The last transaction: the file has the schema of release 0.2.0 afterwards. */
function finishSchema(sql: SqlDatabase): void {
  const tables = [...Object.keys(OLD_TABLES), "old_purge_owner", "conversion", "conversion_run"];
  for (const table of tables) sql.exec(`DROP TABLE IF EXISTS "${table}"`);
  sql.exec(`UPDATE database SET (data_bytes, expiring_hashes) = (
    SELECT ifnull(sum(${KEY_BYTES} + length(key) + CASE WHEN owner IS NULL
      THEN ifnull(length(value), 0) ELSE json_extract(details, '$.data_bytes') END), 0),
      count(json_extract(details, '$.elements_due_ms'))
    FROM keys
    WHERE id > database.slot * ${SLOT_STRIDE} AND id < (database.slot + 1) * ${SLOT_STRIDE}
  )`);
  sql.exec(`PRAGMA user_version = ${STATE_FORMAT_UNCHECKED}`);
}
