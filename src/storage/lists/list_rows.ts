import type { Bytes } from "../../base/bytes.ts";
import type { BlockPart } from "../blocks/block_reader.ts";
import type { SequenceRows } from "../blocks/sequence_rows.ts";
import { bytesToSql } from "../sqlite/bytes.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";
import type { MeasuredRun, SearchedRun, UnreadRun } from "./list_chunk.ts";

const RANGE = "FROM list WHERE owner = ? AND position BETWEEN ? AND ?";

/** Questions about ranges of a list. Its blocks answer them, or else its rows. */
export class ListRows {
  readonly #sequence: SequenceRows;
  readonly #search: SqlStatement;
  readonly #measureUp: SqlStatement;
  readonly #measureDown: SqlStatement;

  constructor(sql: SqlDatabase, sequence: SequenceRows) {
    const measure = (order: string) =>
      sql.prepare(
        "SELECT min(position) AS first, max(position) AS last, count(*) AS length, " +
          "total(bytes) AS bytes " +
          `FROM (SELECT position, length(value) AS bytes ${RANGE} ORDER BY ${order} LIMIT +?)`,
      );
    this.#sequence = sequence;
    this.#search = sql.prepare(
      `SELECT count(*) AS length, count(*) FILTER (WHERE value = ?) AS found ${RANGE}`,
    );
    this.#measureUp = measure("position");
    this.#measureDown = measure("position DESC");
  }

  /** The first `limit` elements of a run, if they are in blocks. */
  blocks(owner: number, { first, last }: UnreadRun, limit: number): BlockPart[] {
    const walk = { from: [first], to: [last], limit, reverse: false, hasValues: true };
    return [...this.#sequence.blocks(owner, walk)];
  }

  /** Looks for a value from one position to another, inclusive. */
  search(owner: number, from: number, to: number, value: Bytes): SearchedRun {
    const walk = { from: [from], to: [to], limit: Infinity, reverse: false, hasValues: true };
    let [passed, has] = [0, false];
    for (const { block, from, to } of this.#sequence.blocks(owner, walk)) {
      passed += to - from;
      has ||= block.includes(value, from, to);
    }
    if (passed > 0) return { length: passed, has };
    const { length, found } = this.#search.get(bytesToSql(value), owner, from, to)!;
    return { length: Number(length), has: Number(found) > 0 };
  }

  /** The first `limit` rows of a run, or (`reverse`) the last ones. */
  measure(owner: number, run: UnreadRun, limit: number, reverse: boolean): MeasuredRun {
    const walk = { from: [run.first], to: [run.last], limit, reverse, hasValues: false };
    const sum = { first: Infinity, last: -Infinity, length: 0, valueBytes: 0 };
    for (const { block, from, to } of this.#sequence.blocks(owner, walk)) {
      sum.first = Math.min(sum.first, block.keyAt(from)[0] as number);
      sum.last = Math.max(sum.last, block.keyAt(to - 1)[0] as number);
      sum.length += to - from;
      sum.valueBytes += block.startOf(to) - block.startOf(from);
    }
    if (sum.length > 0) return sum;
    const statement = reverse ? this.#measureDown : this.#measureUp;
    const { first, last, length, bytes } = statement.get(owner, run.first, run.last, limit)!;
    return {
      first: Number(first),
      last: Number(last),
      length: Number(length),
      valueBytes: Number(bytes),
    };
  }
}
