import { maxOf, minOf, pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { ListPart } from "../collections/types.ts";
import { assertStored } from "../errors.ts";
import {
  type Chunk,
  GAP,
  type ListSource,
  type MeasuredRun,
  type RunSlice,
  type UnreadRun,
} from "./list_chunk.ts";

/* Passes over many elements of a list. SQL compares them four times as fast as it returns them. */

/** The range of positions that one statement searches: 4,096 elements as they were pushed. */
const SEARCHED_POSITIONS = 4096 * GAP;

/** So many rows are read at a time when all are: few enough to be collected while young. */
const PART_LENGTH = 1024;
/** The same for elements in blocks, which need no objects. */
const BLOCKS_LENGTH = 4096;

/** Consecutive elements that were removed. */
export interface DroppedRun extends MeasuredRun {
  /** Whether they were in memory. */
  readonly wasRead: boolean;
}

/** The values of an unread run in pages of `limit`, but not the first (`reverse`: last) `skip`. */
export function* pagesOfRun(
  run: UnreadRun,
  source: ListSource,
  { skip, limit, reverse }: RunSlice,
): Iterable<readonly Bytes[]> {
  for (let [rest, left] = [run, run.length - skip]; left > 0; skip = 0) {
    const rows = source.read(rest, { skip, limit, reverse });
    assertStored(rows.length > 0, "SQL has the elements that are not in memory");
    yield rows.map((row) => row[1]);
    const [last] = rows[rows.length - 1];
    left -= rows.length;
    rest = reverse ? { ...rest, last: last - 1 } : { ...rest, first: last + 1 };
  }
}

/** The values of all chunks, in parts. */
export function* partsOf(
  chunks: readonly Chunk[],
  source: () => ListSource,
): Iterable<ListPart> {
  for (const { values, unread } of chunks) {
    if (unread === undefined) yield values;
    else yield* partsOfRun(unread, source());
  }
}

function* partsOfRun(run: UnreadRun, source: ListSource): Iterable<ListPart> {
  for (let { first, length } = run; length > 0;) {
    const rest = { first, last: run.last, length };
    const parts = source.blocks(rest, Math.min(length, BLOCKS_LENGTH));
    if (parts.length === 0) return yield* pagesOfRun(rest, source, { skip: 0, limit: PART_LENGTH });
    for (const part of parts) {
      yield part;
      first = part.block.keyAt(part.to - 1)[0] as number + 1;
      length -= part.to - part.from;
    }
  }
}

/** For each element equal to `value`, how many come before it from the head, or the tail. */
export function* offsetsOf(
  chunks: readonly Chunk[],
  source: () => ListSource,
  value: Bytes,
  reverse: boolean,
): Iterable<number> {
  let passed = 0;
  for (let c = 0; c < chunks.length; c++) {
    const { values, unread, length } = chunks[reverse ? chunks.length - 1 - c : c];
    if (unread !== undefined) {
      for (const offset of offsetsInRun(unread, source(), value, reverse)) yield passed + offset;
    } else if (values.includes(value)) {
      for (let at = 0; at < length; at++) {
        if (values[reverse ? length - 1 - at : at] === value) yield passed + at;
      }
    }
    passed += length;
  }
}

/** `offsetsOf` for elements in SQL. Only the parts that have the value are read. */
function* offsetsInRun(
  run: UnreadRun,
  source: ListSource,
  value: Bytes,
  reverse: boolean,
): Iterable<number> {
  let { first, last } = run;
  for (let passed = 0; passed < run.length;) {
    const [row] = source.read({ ...run, first, last }, { skip: 0, limit: 1, reverse });
    assertStored(row !== undefined, "SQL has the elements that are not in memory");
    const from = reverse ? Math.max(first, row[0] - SEARCHED_POSITIONS) : row[0];
    const to = reverse ? row[0] : Math.min(last, row[0] + SEARCHED_POSITIONS);
    const { length, has } = source.search(from, to, value);
    if (has) {
      const rows = source.read({ first: from, last: to, length }, {
        skip: 0,
        limit: length,
        reverse,
      });
      for (let at = 0; at < rows.length; at++) if (rows[at][1] === value) yield passed + at;
    }
    passed += length;
    if (reverse) last = from - 1;
    else first = to + 1;
  }
}

export interface DropOptions {
  readonly limit: number;
  readonly reverse: boolean;
  /** Gets the values, in the order of their removal. Without it, none is read from SQL. */
  readonly taken: Bytes[] | undefined;
}

/**
 * Removes up to `limit` elements from the start of a chunk, or (`reverse`) its end. `epoch` is the
 * list's.
 */
export function dropFrom(
  chunk: Chunk,
  source: () => ListSource,
  epoch: number,
  { limit, reverse, taken }: DropOptions,
): DroppedRun {
  const length = Math.min(limit, chunk.length);
  const { unread } = chunk;
  if (unread !== undefined) {
    const dropped = taken === undefined
      ? source().measure(unread, length, reverse)
      : takeRows(source().read(unread, { skip: 0, limit: length, reverse }), taken);
    assertStored(dropped.length === length, "SQL has the elements that are not in memory");
    const ends = reverse ? { last: dropped.first - 1 } : { first: dropped.last + 1 };
    chunk.unread = { ...unread, ...ends, length: unread.length - length };
    return { ...dropped, wasRead: false };
  }
  chunk.change(epoch);
  const start = reverse ? chunk.length - length : 0;
  const positions = chunk.positions.splice(start, length);
  const values = chunk.values.splice(start, length);
  const valueBytes = values.reduce((sum, value) => sum + value.length, 0);
  if (taken !== undefined) pushAll(taken, reverse ? values.reverse() : values);
  return { first: positions[0], last: positions[length - 1], length, valueBytes, wasRead: true };
}

/** Adds the values of consecutive rows to `taken`, and returns their run. */
function takeRows(rows: readonly (readonly [number, Bytes])[], taken: Bytes[]): MeasuredRun {
  const { length } = rows;
  assertStored(length > 0, "SQL has the elements that are not in memory");
  let valueBytes = 0;
  for (let at = 0; at < length; at++) {
    taken.push(rows[at][1]);
    valueBytes += rows[at][1].length;
  }
  const ends = [rows[0][0], rows[length - 1][0]];
  return { first: minOf(ends), last: maxOf(ends), length, valueBytes };
}
