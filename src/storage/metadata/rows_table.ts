import { type Bytes, fromUint8Array, toBuffer } from "../../base/bytes.ts";
import { CheckedTable, type TableName } from "../checksums/checked_table.ts";
import { BYTES_PER_WRITE, ROWS_PER_WRITE, type SideTable } from "./side_table.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";

/** A table of numbered byte strings, all in memory too. The smaller side tables extend it. */
export class RowsTable implements SideTable {
  /** Called when another state.db was loaded. */
  loaded: () => void = () => {};
  readonly #name: TableName;
  #rows = new Map<number, Bytes>();
  /** Positions changed since the last freeze. */
  #changed = new Set<number>();
  #frozen: (readonly [position: number, data: Bytes | undefined])[] = [];
  #written = 0;
  #stored: CheckedTable | undefined;
  #delete: SqlStatement | undefined;

  /** `name` is the table's name in state.db. */
  constructor(name: TableName) {
    this.#name = name;
  }

  /** All rows, ordered by position. */
  get rows(): readonly (readonly [position: number, data: Bytes])[] {
    return [...this.#rows].sort(([a], [b]) => a - b);
  }

  set(position: number, data: Bytes): void {
    this.#rows.set(position, data);
    this.#changed.add(position);
  }

  delete(position: number): void {
    this.#rows.delete(position);
    this.#changed.add(position);
  }

  load(sql: SqlDatabase): void {
    const name = this.#name;
    sql.exec(
      `CREATE TABLE IF NOT EXISTS ${name}` +
        "(position INTEGER PRIMARY KEY, data BLOB NOT NULL, checksum INTEGER)",
    );
    this.#stored = new CheckedTable(sql, name);
    this.#delete = sql.prepare(`DELETE FROM ${name} WHERE position = ?`);
    this.#changed = new Set();
    this.#frozen = [];
    this.#written = 0;
    this.#rows = new Map(
      this.#stored.select().map((row) =>
        [Number(row.position), fromUint8Array(row.data as Uint8Array)] as const
      ),
    );
    this.loaded();
  }

  freeze(): void {
    for (const [position] of this.#frozen) this.#changed.add(position);
    this.#frozen = [...this.#changed].map((position) => [position, this.#rows.get(position)]);
    this.#changed = new Set();
    this.#written = 0;
  }

  writeSome(): boolean {
    const stop = Math.min(this.#frozen.length, this.#written + ROWS_PER_WRITE);
    for (let bytes = 0; this.#written < stop && bytes < BYTES_PER_WRITE; this.#written++) {
      const [position, data] = this.#frozen[this.#written];
      bytes += data?.length ?? 0;
      if (data === undefined) this.#delete!.run(position);
      else this.#stored!.put(position, toBuffer(data));
    }
    return this.#written === this.#frozen.length;
  }

  rewind(): void {
    this.#written = 0;
  }

  committed(): void {
    this.#frozen = [];
    this.#written = 0;
  }
}
