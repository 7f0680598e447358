import type { Bytes } from "../../base/bytes.ts";
import type { BlockPart, Walk } from "../blocks/block_reader.ts";
import type { SequenceRows } from "../blocks/sequence_rows.ts";
import { bytesToSql } from "../sqlite/bytes.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";
import {
  GAP,
  type MeasuredRun,
  type RunSlice,
  type SearchedRun,
  type UnreadRun,
} from "./list_chunk.ts";

/** Longer runs are divided before single elements are read. */
const EVEN_LENGTH_MAX = 2048;

const RANGE = "FROM list WHERE owner = ? AND position BETWEEN ? AND ?";

/** Questions about ranges of a list. Its blocks answer them, or else its rows. */
export class ListRows {
  readonly #sequence: SequenceRows;
  /** The elements of a run never change, so LINDEX need not count them again. */
  readonly #evenStarts = new WeakMap<
    UnreadRun,
    { readonly owner: number; readonly start: number }
  >();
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

  /** Positions and values of some elements of a run, in reading order. */
  read(owner: number, run: UnreadRun, slice: RunSlice): [number, Bytes][] {
    const { skip, limit, reverse } = slice;
    const read = (first: number, slice: RunSlice) =>
      this.#sequence.slice(owner, [first], [run.last], slice) as [number, Bytes][];
    const isInside = skip > 0 && skip + limit <= run.length && run.length <= EVEN_LENGTH_MAX;
    const start = isInside ? this.#evenStart(owner, run) : NaN;
    if (Number.isNaN(start)) return read(run.first, slice);
    const before = reverse ? run.length - skip - limit : skip;
    const rows = read(start + before * GAP, { skip: 0, limit });
    return reverse ? rows.reverse() : rows;
  }

  /** The first position of a run in blocks, if each next one is GAP further. Otherwise NaN. */
  #evenStart(owner: number, run: UnreadRun): number {
    const known = this.#evenStarts.get(run);
    if (known?.owner === owner) return known.start;
    let start: number | undefined;
    let passed = 0;
    const walk = walkOf(run, run.length, "keys");
    for (const { block, from, to } of this.#sequence.blocks(owner, walk)) {
      const position = block.keyAt(from)[0] as number;
      start ??= position;
      if (!block.isEven || position !== start + passed * GAP) break;
      passed += to - from;
    }
    if (start === undefined || passed < run.length) start = NaN;
    this.#evenStarts.set(run, { owner, start });
    return start;
  }

  /** The first `limit` elements of a run, if they are in blocks. */
  blocks(owner: number, run: UnreadRun, limit: number): BlockPart[] {
    return [...this.#sequence.blocks(owner, walkOf(run, limit, "values"))];
  }

  /** Looks for a value from one position to another, inclusive. */
  search(owner: number, from: number, to: number, value: Bytes): SearchedRun {
    const walk = walkOf({ first: from, last: to }, Infinity, "values");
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
    const walk = { ...walkOf(run, limit, "sizes"), reverse };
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

function walkOf(
  { first, last }: Pick<UnreadRun, "first" | "last">,
  limit: number,
  needs: Walk["needs"],
): Walk {
  return { from: [first], to: [last], limit, reverse: false, needs };
}
