import type { Bytes } from "../../base/bytes.ts";
import { CheckedTable } from "../checksums/checked_table.ts";
import type { SideTable } from "./side_table.ts";
import { bytesFromSql, bytesToSql } from "../sqlite/bytes.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";
import { type SideTableName, TABLES } from "../table_catalog.ts";
import { jsonLength } from "../../base/json_size.ts";

/** A table of a few small named values, stored as JSON in state.db. All are in memory too. */
export class NamedTable<T> implements SideTable {
  /** Called when a value was changed or deleted, or without a name when all were replaced. */
  onChange: (name?: Bytes, oldValue?: T) => void = () => {};
  /** The size of all names, and of their values as JSON. */
  bytes = 0;
  readonly #table: SideTableName;
  readonly #valueColumn: string;
  #values = new Map<Bytes, T>();
  /** Names changed since the last freeze. */
  #changedNames = new Set<Bytes>();
  #frozen: (readonly [name: Bytes, value: T | undefined])[] = [];
  #sqlTable: CheckedTable | undefined;
  #delete: SqlStatement | undefined;

  /** `table` is the table's name in state.db. Its second column has the values. */
  constructor(table: SideTableName) {
    this.#table = table;
    this.#valueColumn = TABLES[table].columns.split(" ")[1];
  }

  get size(): number {
    return this.#values.size;
  }

  get names(): Iterable<Bytes> {
    return this.#values.keys();
  }

  find(name: Bytes): T | undefined {
    return this.#values.get(name);
  }

  /** By how much `bytes` would grow with this value; undefined: by deleting the name. */
  growth(name: Bytes, value: T | undefined): number {
    return rowBytes(name, value) - rowBytes(name, this.#values.get(name));
  }

  set(name: Bytes, value: T): void {
    const oldValue = this.#values.get(name);
    this.bytes += this.growth(name, value);
    this.#values.set(name, value);
    this.#changedNames.add(name);
    this.onChange(name, oldValue);
  }

  /** Returns false when there is no value with this name. */
  delete(name: Bytes): boolean {
    const oldValue = this.#values.get(name);
    if (oldValue === undefined) return false;
    this.bytes += this.growth(name, undefined);
    this.#values.delete(name);
    this.#changedNames.add(name);
    this.onChange(name, oldValue);
    return true;
  }

  // --- state.db --------------------------------------------------------------------------------

  load(sql: SqlDatabase): void {
    const table = this.#table;
    const column = this.#valueColumn;
    sql.exec(
      `CREATE TABLE IF NOT EXISTS ${table}` +
        `(name NOT NULL PRIMARY KEY, ${column} TEXT NOT NULL, checksum INTEGER)`,
    );
    this.#sqlTable = new CheckedTable(sql, table);
    this.#delete = sql.prepare(`DELETE FROM ${table} WHERE name = ?`);
    this.#changedNames = new Set();
    this.#frozen = [];
    this.#values = new Map(
      this.#sqlTable.select().map((row) =>
        // Earlier releases may have stored a long value as a BLOB.
        [bytesFromSql(row.name), JSON.parse(bytesFromSql(row[column])) as T] as const
      ),
    );
    this.bytes = 0;
    for (const [name, value] of this.#values) this.bytes += rowBytes(name, value);
    this.onChange();
  }

  freeze(): void {
    for (const [name] of this.#frozen) this.#changedNames.add(name);
    this.#frozen = [...this.#changedNames].map((name) => [name, this.#values.get(name)]);
    this.#changedNames = new Set();
  }

  /** Writes all frozen values in one step, because they are few and small. */
  writeSome(): boolean {
    for (const [name, value] of this.#frozen) {
      if (value === undefined) this.#delete!.run(bytesToSql(name));
      else this.#sqlTable!.put(bytesToSql(name), JSON.stringify(value));
    }
    return true;
  }

  rewind(): void {}

  onFlushCommitted(): void {
    this.#frozen = [];
  }
}

function rowBytes(name: Bytes, value: unknown): number {
  return value === undefined ? 0 : name.length + jsonLength(value);
}
