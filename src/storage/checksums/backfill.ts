import type { SqlDatabase, SqlRow, SqlStatement } from "../sqlite/types.ts";
import type { TableName } from "../table_catalog.ts";
import { CheckedTable, tablesIn } from "./checked_table.ts";

/** The maximum number of rows in one step. */
const STEP_ROWS = 64;
/** A step reads no further row after this many bytes of blobs. */
const STEP_BYTES = 256 * 1024;
/** The number of steps that `addChecksums` runs immediately, enough to complete a new file. */
const FIRST_STEPS = 2;

/**
 * Adds the column `checksum` to all tables, within the caller's transaction. This takes constant
 * time: the table `backfill` lists the tables whose rows still need their checksums.
 */
export function addChecksums(sql: SqlDatabase): void {
  sql.exec("CREATE TABLE backfill(name TEXT NOT NULL, last_row INTEGER NOT NULL)");
  for (const name of tablesIn(sql)) {
    sql.exec(`ALTER TABLE ${name} ADD COLUMN checksum INTEGER`);
    sql.exec(`INSERT INTO backfill SELECT '${name}', -1 FROM ${name} LIMIT 1`);
  }
  const backfill = new Backfill(sql);
  for (let step = 0; step < FIRST_STEPS && backfill.isPending; step++) backfill.step();
}

/** Computes the checksums of rows that an earlier release has written. It opens no transaction. */
export class Backfill {
  readonly #sql: SqlDatabase;
  readonly #selectNext: SqlStatement;
  #current:
    | { table: CheckedTable; read: SqlStatement; write: SqlStatement; advance: SqlStatement }
    | undefined;

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
    this.#selectNext = sql.prepare("SELECT name, last_row FROM backfill ORDER BY rowid LIMIT 1");
  }

  get isPending(): boolean {
    return this.#selectNext.get() !== undefined;
  }

  /** Gives some rows their checksum. Call it only while `isPending`. */
  step(): void {
    const sql = this.#sql;
    let { name, last_row: last } = this.#selectNext.get() as SqlRow;
    if (this.#current === undefined || this.#current.table.name !== name) {
      const table = new CheckedTable(sql, name as TableName);
      // Earlier releases wrote no row id beyond the safe integers.
      const nextRow = `FROM ${name} WHERE rowid > ? AND rowid < ${2 ** 53} ORDER BY rowid LIMIT 1`;
      this.#current = {
        table,
        read: sql.prepare(`SELECT rowid AS row_id, ${table.columns} ${nextRow}`),
        write: sql.prepare(`UPDATE ${name} SET checksum = ? WHERE rowid = ?`),
        advance: sql.prepare("UPDATE backfill SET last_row = ? WHERE name = ?"),
      };
    }
    const { table, read, write, advance } = this.#current;
    for (let rows = 0, bytes = 0; rows < STEP_ROWS && bytes < STEP_BYTES; rows++) {
      const row = read.get(last);
      if (row === undefined) return sql.exec(`DELETE FROM backfill WHERE name = '${name}'`);
      const values = table.valuesOf(row);
      for (const value of values) if (value instanceof Uint8Array) bytes += value.length;
      last = row.row_id;
      if (row.checksum === null) write.run(table.checksumOf(values), last);
    }
    advance.run(last, name);
  }
}
