import { type Bytes, fromUint8Array, toBuffer } from "../../base/bytes.ts";
import { CheckedTable } from "../checksums/checked_table.ts";
import { DEFAULT_TENANT, type TenantId } from "../databases.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";
import type { SideTableName } from "../table_catalog.ts";
import { BYTES_PER_WRITE, ROWS_PER_WRITE, type SideTable } from "./side_table.ts";

export type Row = readonly [position: number, data: Bytes, tenant: TenantId];

/** Opens a table whose rows have the form of `Row`, and creates it in a new state.db. */
export function openRows(sql: SqlDatabase, name: SideTableName): CheckedTable {
  sql.exec(
    `CREATE TABLE IF NOT EXISTS ${name}` +
      "(position INTEGER PRIMARY KEY, data BLOB NOT NULL, " +
      "tenant INTEGER NOT NULL, checksum INTEGER)",
  );
  return new CheckedTable(sql, name);
}

/** A table of numbered byte strings, all in memory too. The smaller side tables extend it. */
export class RowsTable implements SideTable {
  /** Called when another state.db was loaded. */
  onLoaded: () => void = () => {};
  /** How often a row was set or deleted since the start. */
  changeCount = 0;
  /** The size of the data of all rows. */
  dataBytes = 0;
  /** No row has a higher position. */
  #lastPosition = 0;
  readonly #name: SideTableName;
  #rows = new Map<number, Row>();
  /** Positions changed since the last freeze. */
  #changedPositions = new Set<number>();
  #frozen: (readonly [position: number, row: Row | undefined])[] = [];
  #written = 0;
  #sqlTable: CheckedTable | undefined;
  #delete: SqlStatement | undefined;

  /** `name` is the table's name in state.db. */
  constructor(name: SideTableName) {
    this.#name = name;
  }

  /** All rows, ordered by position. */
  get rows(): readonly Row[] {
    return [...this.#rows.values()].sort(([a], [b]) => a - b);
  }

  set(position: number, data: Bytes, tenant: TenantId = DEFAULT_TENANT): void {
    this.delete(position);
    this.#addToMemory([position, data, tenant]);
  }

  /** Adds a row after all others. Returns its position. */
  append(data: Bytes, tenant: TenantId): number {
    this.set(this.#lastPosition + 1, data, tenant);
    return this.#lastPosition;
  }

  delete(position: number): void {
    this.dataBytes -= this.#rows.get(position)?.[1].length ?? 0;
    this.#rows.delete(position);
    this.#changedPositions.add(position);
    this.changeCount++;
  }

  #addToMemory(row: Row): void {
    const [position, data] = row;
    this.#rows.set(position, row);
    this.#lastPosition = Math.max(this.#lastPosition, position);
    this.dataBytes += data.length;
  }

  load(sql: SqlDatabase): void {
    const name = this.#name;
    this.#sqlTable = openRows(sql, name);
    this.#delete = sql.prepare(`DELETE FROM ${name} WHERE position = ?`);
    this.#changedPositions = new Set();
    this.#frozen = [];
    this.#written = this.#lastPosition = this.dataBytes = 0;
    this.#rows = new Map();
    for (const { position, data, tenant } of this.#sqlTable.select()) {
      this.#addToMemory([Number(position), fromUint8Array(data as Uint8Array), Number(tenant)]);
    }
    this.onLoaded();
  }

  freeze(): void {
    for (const [position] of this.#frozen) this.#changedPositions.add(position);
    this.#frozen = [...this.#changedPositions].map((at) => [at, this.#rows.get(at)]);
    this.#changedPositions = new Set();
    this.#written = 0;
  }

  writeSome(): boolean {
    const stop = Math.min(this.#frozen.length, this.#written + ROWS_PER_WRITE);
    for (let bytes = 0; this.#written < stop && bytes < BYTES_PER_WRITE; this.#written++) {
      const [position, row] = this.#frozen[this.#written];
      bytes += row?.[1].length ?? 0;
      if (row === undefined) this.#delete!.run(position);
      else this.#sqlTable!.put(position, toBuffer(row[1]), row[2]);
    }
    return this.#written === this.#frozen.length;
  }

  rewind(): void {
    this.#written = 0;
  }

  onFlushCommitted(): void {
    this.#frozen = [];
    this.#written = 0;
  }
}

/**
 * The blocked commands, by log index. They are part of the state, so a node that starts from a
 * snapshot or a compacted log knows which clients to serve.
 */
export class WaitersTable extends RowsTable {
  constructor() {
    super("waiter");
  }
}
