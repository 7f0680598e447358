import { type Bytes, toBuffer } from "../../base/bytes.ts";
import type { CheckedTable } from "../checksums/checked_table.ts";
import { DEFAULT_TENANT } from "../databases.ts";
import { freeSql, takeFromSql } from "../sqlite/bytes.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";
import type { SideTableName } from "../table_catalog.ts";
import { openRows } from "./rows_table.ts";
import { BYTES_PER_WRITE, ROWS_PER_WRITE, type SideTable } from "./side_table.ts";

/** The rows of value number n start at the position n * ROWS_PER_VALUE. */
const ROWS_PER_VALUE = 2 ** 24;

/** Encodes a value as it was at the freeze. It is called again after a rollback. */
export type Encoder = () => Iterable<Bytes>;

/**
 * A table of numbered values of any size. It keeps no copy of them: a flush encodes each value into
 * short rows as it writes.
 */
export abstract class StreamedTable implements SideTable {
  readonly #name: SideTableName;
  /** The changes of the next transaction; undefined deletes a value. */
  readonly #frozen = new Map<number, Encoder | undefined>();
  #deletedNumbers: number[] = [];
  /** The highest number so far. */
  #lastNumber = 0;
  /** The unused numbers up to `#lastNumber`. */
  #unusedNumbers: number[] = [];
  #writes: Iterator<number> | undefined;
  #sqlTable: CheckedTable | undefined;
  #delete: SqlStatement | undefined;

  constructor(name: SideTableName) {
    this.#name = name;
  }

  /** Replaces all values with those of another state.db. */
  protected abstract onLoaded(values: Iterable<readonly [number: number, parts: Bytes[]]>): void;

  /** Returns the values that have changed since the last call. */
  protected abstract takeChanged(): Iterable<readonly [number: number, encode: Encoder]>;

  /** A positive number that no value has. */
  protected newNumber(): number {
    return this.#unusedNumbers.pop() ?? ++this.#lastNumber;
  }

  protected delete(number: number): void {
    this.#deletedNumbers.push(number);
    this.#unusedNumbers.push(number);
  }

  load(sql: SqlDatabase): void {
    this.#sqlTable = openRows(sql, this.#name);
    this.#delete = sql.prepare(`DELETE FROM ${this.#name} WHERE position >= ? AND position < ?`);
    this.#deletedNumbers = [];
    this.#unusedNumbers = [];
    this.#lastNumber = 0;
    this.onFlushCommitted();
    this.onLoaded(this.#readValues());
  }

  *#readValues(): Generator<readonly [number: number, parts: Bytes[]]> {
    let parts: Bytes[] = [];
    for (const { position, data } of this.#sqlTable!.iterate("ORDER BY position")) {
      const number = Math.floor(Number(position) / ROWS_PER_VALUE);
      if (number > this.#lastNumber) {
        if (parts.length > 0) yield [this.#lastNumber, parts];
        parts = [];
        while (++this.#lastNumber < number) this.#unusedNumbers.push(this.#lastNumber);
      }
      parts.push(takeFromSql(data));
    }
    if (parts.length > 0) yield [this.#lastNumber, parts];
  }

  freeze(): void {
    for (const number of this.#deletedNumbers.splice(0)) this.#frozen.set(number, undefined);
    for (const [number, encode] of this.takeChanged()) this.#frozen.set(number, encode);
    this.rewind();
  }

  writeSome(): boolean {
    this.#writes ??= this.#writeFrozen();
    for (let rows = 0, bytes = 0; rows < ROWS_PER_WRITE && bytes < BYTES_PER_WRITE; rows++) {
      const written = this.#writes.next();
      if (written.done) return true;
      bytes += written.value;
    }
    return false;
  }

  /** Yields the bytes of each statement that it has run. */
  *#writeFrozen(): Generator<number> {
    for (const [number, encode] of this.#frozen) {
      let position = number * ROWS_PER_VALUE;
      this.#delete!.run(position, position + ROWS_PER_VALUE);
      yield 0;
      for (const part of encode?.() ?? []) {
        for (let at = 0; at < part.length; at += BYTES_PER_WRITE) {
          const text = part.slice(at, at + BYTES_PER_WRITE);
          const data = toBuffer(text);
          this.#sqlTable!.put(position++, data, DEFAULT_TENANT);
          freeSql(data);
          yield text.length;
        }
      }
    }
  }

  rewind(): void {
    this.#writes = undefined;
  }

  onFlushCommitted(): void {
    this.#frozen.clear();
    this.rewind();
  }
}
