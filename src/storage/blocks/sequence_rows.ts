import type { Bytes } from "../../base/bytes.ts";
import type { ElementRow, ElementTables, RowSlice } from "../collections/element_tables.ts";
import type { Write } from "../flush/element_writes.ts";
import { bytesFor, isRecording } from "../flush/recorded_database.ts";
import { bytesFromSql } from "../sqlite/bytes.ts";
import type { SqlDatabase, SqlRow } from "../sqlite/types.ts";
import { Block, compareKeys, encodeBlocks } from "./block.ts";
import { type BlockPart, type Walk, walkBlocks } from "./block_reader.ts";
import { BlockTable, type SequenceTableName } from "./block_table.ts";
import { BlockWriter } from "./block_writer.ts";

/** The most changed rows that are sorted together, and the most bytes of their values. */
const BATCH_ROWS = 2048;
const BATCH_BYTES = 256 * 1024;
/** The rows that one step of a trim deletes. */
const TRIMMED_AT_ONCE = 64;

/** A change of many elements. Its parameters are a block, or the keys that limit a range. */
type SequenceChange = "put" | "remove" | "removeRange" | "trim";

/** The name by which a change is recorded for another thread. */
const CALL = /^(put|remove|removeRange|trim) (list|stream_entry)$/;

/**
 * What runs a recorded change, and calls `stepped` after each of its steps. Undefined if this is not
 * the name of one.
 */
export function sequenceWriteOf(
  elements: ElementTables,
  name: string,
  stepped: () => void,
): Write | undefined {
  const [, change, table] = CALL.exec(name) ?? [];
  if (change === undefined) return undefined;
  const rows = elements.sequence(table as SequenceTableName);
  return {
    run(owner, ...params) {
      for (const _ of rows.run(change as SequenceChange, owner as number, params)) stepped();
      return 1;
    },
  };
}

/**
 * The elements of lists, or the entries of streams, in SQL. Those of one owner are either in blocks
 * or have a row each: see README.md.
 */
export class SequenceRows {
  readonly #sql: SqlDatabase;
  readonly #elements: ElementTables;
  readonly #name: SequenceTableName;
  readonly #table: BlockTable;
  readonly #writer: BlockWriter;
  /** False for a file of an earlier release that is only read. */
  readonly #hasTable: boolean;

  constructor(sql: SqlDatabase, elements: ElementTables, name: SequenceTableName) {
    this.#sql = sql;
    this.#elements = elements;
    this.#name = name;
    this.#table = new BlockTable(sql, name);
    this.#writer = new BlockWriter(this.#table);
    const known = sql.prepare("SELECT 1 FROM sqlite_schema WHERE name = ?");
    this.#hasTable = known.get(this.#table.name) !== undefined;
  }

  /** The blocks with some elements. There are none if the elements have rows. */
  blocks(owner: number, walk: Walk): Iterable<BlockPart> {
    return this.#hasTable ? walkBlocks(this.#table, owner, walk) : [];
  }

  /** All elements, sorted, with one row in memory. Read one collection of a type at a time. */
  *each(owner: number): Generator<ElementRow> {
    const { name, width } = this.#table;
    for (const row of this.#hasTable ? this.#elements.each(name, owner) : []) {
      yield* new Block(Object.values(row), width).rows();
    }
    for (const row of this.#elements.each(this.#name, owner)) yield rowOf(row);
  }

  /** Like `ElementTables.slice`, for elements in either form. */
  slice(owner: number, from: ElementRow, to: ElementRow, slice: RowSlice): ElementRow[] {
    const { skip, limit, reverse = false, roundsUp } = slice;
    const walk = { from, to, limit, reverse, roundsUp, needs: "values" } as const;
    const rest = skip === 0 ? walk : this.#skipped(owner, walk, skip);
    const rows: ElementRow[] = [];
    for (const { block, from, to } of rest === undefined ? [] : this.blocks(owner, rest)) {
      for (let at = from; at < to; at++) rows.push(block.rowAt(reverse ? to - 1 - at + from : at));
    }
    if (rows.length > 0) return rows;
    return this.#elements.slice(this.#name, owner, from, to, slice).map(rowOf);
  }

  /** The walk without its first `skip` elements. Undefined if the blocks have no more. */
  #skipped(owner: number, walk: Walk, skip: number): Walk | undefined {
    let left = skip + 1;
    const passing = { ...walk, limit: left, roundsUp: false, needs: "keys" } as const;
    for (const { block, from, to } of this.blocks(owner, passing)) {
      left -= to - from;
      if (left > 0) continue;
      return walk.reverse
        ? { ...walk, to: block.keyAt(from) }
        : { ...walk, from: block.keyAt(to - 1) };
    }
    return undefined;
  }

  /** Does what `ElementTables.write` does for each row, a block at a time. Yields in between. */
  *write(owner: number, rows: Iterable<ElementRow>): Generator<void> {
    const { width } = this.#table;
    let batch: ElementRow[] = [];
    let bytes = 0;
    for (const row of rows) {
      const isRange = row.length > width + 1;
      if (!isRange) batch.push(row);
      if (row.length === width + 1) bytes += (row[width] as Bytes).length;
      if (!isRange && batch.length < BATCH_ROWS && bytes < BATCH_BYTES) continue;
      yield* this.#writeBatch(owner, batch);
      [batch, bytes] = [[], 0];
      if (isRange) yield* this.#change("removeRange", owner, row.slice(0, 2 * width));
    }
    yield* this.#writeBatch(owner, batch);
  }

  /** Deletes all elements up to a key, inclusive. Yields in between. */
  trim(owner: number, key: ElementRow): Generator<void> {
    return this.#change("trim", owner, key);
  }

  /** Runs a change on a connection that does not record. Yields between its steps. */
  *run(change: SequenceChange, owner: number, params: ElementRow): Generator<void> {
    const { width } = this.#table;
    const hasRows = this.#elements.has(this.#name, owner);
    if (change === "trim") {
      const table = hasRows ? this.#name : this.#table.name;
      while (this.#elements.trim(table, owner, params, TRIMMED_AT_ONCE)) yield;
      // The last of them may share a block with elements that stay.
      const lowest = params.map(() => Number.MIN_SAFE_INTEGER);
      if (!hasRows) this.#writer.removeRange(owner, lowest, params);
    } else if (change === "removeRange") {
      const [from, to] = [params.slice(0, width), params.slice(width)];
      if (hasRows) this.#elements.removeRange(this.#name, owner, from, to);
      else this.#writer.removeRange(owner, from, to);
    } else if (change === "put" && !hasRows) {
      yield* this.#writer.put(owner, params);
    } else {
      const whole = new Block(params, width).rows();
      const rows = change === "put" ? whole : whole.map((row) => row.slice(0, width));
      if (hasRows) this.#elements.writeAll(this.#name, owner, rows);
      else yield* this.#writer.merge(owner, rows);
    }
  }

  /** Writes the last row of each key. */
  *#writeBatch(owner: number, batch: ElementRow[]): Generator<void> {
    const { width } = this.#table;
    const compare = (a: ElementRow, b: ElementRow) => compareKeys(a, b, width);
    const isSorted = batch.every((row, at) => at === 0 || compare(batch[at - 1], row) < 0);
    const latest = isSorted
      ? batch
      : batch.sort(compare).filter((row, at) =>
        at === batch.length - 1 || compare(row, batch[at + 1]) < 0
      );
    for (const change of ["remove", "put"] as const) {
      const rows = latest.filter(({ length }) => (length > width) === (change === "put"));
      for (const columns of encodeBlocks(rows, width)) yield* this.#change(change, owner, columns);
    }
  }

  *#change(change: SequenceChange, owner: number, params: ElementRow): Generator<void> {
    if (isRecording(this.#sql)) {
      const last = params[params.length - 1];
      const sent = params.with(-1, typeof last === "string" ? bytesFor(this.#sql, last) : last);
      this.#sql.recordCall(`${change} ${this.#name}`, [owner, ...sent]);
    } else yield* this.run(change, owner, params);
    yield;
  }
}

/** The key and the value of an element that has a row of its own. */
function rowOf({ position, value, ms, seq, fields }: SqlRow): ElementRow {
  return position === undefined ? [ms, seq, bytesFromSql(fields)] : [position, bytesFromSql(value)];
}
