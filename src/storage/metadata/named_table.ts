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
  changed: (name?: Bytes, before?: T) => void = () => {};
  /** The size of all names, and of their values as JSON. */
  bytes = 0;
  readonly #table: SideTableName;
  readonly #column: string;
  #values = new Map<Bytes, T>();
  /** Names changed since the last freeze. */
  #touched = new Set<Bytes>();
  #frozen: (readonly [name: Bytes, value: T | undefined])[] = [];
  #stored: CheckedTable | undefined;
  #delete: SqlStatement | undefined;

  /** `table` is the table's name in state.db. Its second column has the values. */
  constructor(table: SideTableName) {
    this.#table = table;
    this.#column = TABLES[table].columns.split(" ")[1];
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
    const before = this.#values.get(name);
    this.bytes += this.growth(name, value);
    this.#values.set(name, value);
    this.#touched.add(name);
    this.changed(name, before);
  }

  /** Returns false when there is no value with this name. */
  delete(name: Bytes): boolean {
    const before = this.#values.get(name);
    if (before === undefined) return false;
    this.bytes += this.growth(name, undefined);
    this.#values.delete(name);
    this.#touched.add(name);
    this.changed(name, before);
    return true;
  }

  // --- state.db --------------------------------------------------------------------------------

  load(sql: SqlDatabase): void {
    const table = this.#table;
    const column = this.#column;
    sql.exec(
      `CREATE TABLE IF NOT EXISTS ${table}` +
        `(name NOT NULL PRIMARY KEY, ${column} TEXT NOT NULL, checksum INTEGER)`,
    );
    this.#stored = new CheckedTable(sql, table);
    this.#delete = sql.prepare(`DELETE FROM ${table} WHERE name = ?`);
    this.#touched = new Set();
    this.#frozen = [];
    this.#values = new Map(
      this.#stored.select().map((row) =>
        // Earlier releases may have stored a long value as a BLOB.
        [bytesFromSql(row.name), JSON.parse(bytesFromSql(row[column])) as T] as const
      ),
    );
    this.bytes = 0;
    for (const [name, value] of this.#values) this.bytes += rowBytes(name, value);
    this.changed();
  }

  freeze(): void {
    for (const [name] of this.#frozen) this.#touched.add(name);
    this.#frozen = [...this.#touched].map((name) => [name, this.#values.get(name)]);
    this.#touched = new Set();
  }

  /** Writes all frozen values in one step, because they are few and small. */
  writeSome(): boolean {
    for (const [name, value] of this.#frozen) {
      if (value === undefined) this.#delete!.run(bytesToSql(name));
      else this.#stored!.put(bytesToSql(name), JSON.stringify(value));
    }
    return true;
  }

  rewind(): void {}

  committed(): void {
    this.#frozen = [];
  }
}

function rowBytes(name: Bytes, value: unknown): number {
  return value === undefined ? 0 : name.length + jsonLength(value);
}
