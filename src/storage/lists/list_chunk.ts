import { pushAll } from "../../base/arrays.ts";
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { BlockPart } from "../blocks/block_reader.ts";
import type { NewRows } from "../collections/element_changes.ts";
import type { ElementRow } from "../collections/element_tables.ts";

/** The distance between neighbours' positions. LINSERT can insert there without moving others. */
export const GAP = 256;

/** Elements that are only in SQL: all those from position `first` to `last`, inclusive. */
export interface UnreadRun {
  readonly first: number;
  readonly last: number;
  readonly length: number;
}

/** A run with the size of its values. */
export interface MeasuredRun extends UnreadRun {
  readonly valueBytes: number;
}

/** How many elements were searched, and whether one has the value. */
export interface SearchedRun {
  readonly length: number;
  readonly has: boolean;
}

/** The positions of removed elements, and how many elements were compared to find them. */
export interface RemovedElements {
  readonly positions: readonly number[];
  readonly passed: number;
}

/** An element that was moved to another position. */
export interface MovedElement {
  readonly from: number;
  readonly to: number;
  readonly value: Bytes;
}

/** Consecutive elements of a list: their values and positions, in ascending order. */
export class Chunk {
  values: Bytes[];
  positions: number[];
  /** The run of the chunk's elements in SQL, while they are not in memory. */
  unread: UnreadRun | undefined;
  /** The list's epoch when the chunk last changed. 0 when it is the same as in SQL. */
  changedIn = 0;
  /** Whether another list has the same arrays. */
  #isShared = false;

  constructor(values: Bytes[] = [], positions: number[] = [], unread?: UnreadRun) {
    this.values = values;
    this.positions = positions;
    this.unread = unread;
  }

  /** Returns a chunk with the same elements. The arrays are copied when either chunk changes. */
  share(): Chunk {
    const chunk = new Chunk(this.values, this.positions, this.unread);
    chunk.#isShared = this.#isShared = true;
    return chunk;
  }

  /** Call this before the elements change. `epoch` is the list's. */
  change(epoch: number): void {
    this.changedIn = epoch;
    this.own();
  }

  /** Makes sure that no other list has the same arrays. */
  own(): void {
    if (!this.#isShared) return;
    this.#isShared = false;
    this.values = this.values.slice();
    this.positions = this.positions.slice();
  }

  /** The rows of all elements, which SQL lacks since this epoch. */
  rows(epoch: number): ElementRow[] {
    this.changedIn = epoch;
    return this.positions.map((position, at) => [position, this.values[at]]);
  }

  get length(): number {
    return this.unread === undefined ? this.values.length : this.unread.length;
  }
}

/** A chunk of the `length` elements that SQL has at positions from `first` to `last`. */
export function unreadChunk(first: number, last: number, length: number): Chunk {
  return new Chunk([], [], { first, last, length });
}

/** The rows of all elements in these chunks. Later changes of the chunks do not affect them. */
export function rowsOfChunks(chunks: readonly Chunk[]): NewRows {
  const parts = chunks.map((chunk) => chunk.share());
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  // The part of the last row, and the number of rows before it. Rows are read in order.
  let [part, before] = [0, 0];
  const row = (at: number) => {
    if (at < before) [part, before] = [0, 0];
    while (at >= before + parts[part].length) before += parts[part++].length;
    const { positions, values } = parts[part];
    return [positions[at - before], values[at - before]];
  };
  return { length, row };
}

/** Like `rowsOfChunks`, for `count` elements from an offset of the chunk number `first` on. */
export function rowsOfRange(
  chunks: readonly Chunk[],
  first: number,
  offset: number,
  count: number,
): NewRows {
  const parts: Chunk[] = [];
  for (let c = first, left = count; left > 0; c++, offset = 0) {
    const { values, positions, unread } = chunks[c];
    assert(unread === undefined, "elements without rows are in memory");
    const end = Math.min(values.length, offset + left);
    parts.push(new Chunk(values.slice(offset, end), positions.slice(offset, end)));
    left -= end - offset;
  }
  return rowsOfChunks(parts);
}

/** The chunks without empty ones. Neighbours are merged if they have at most `lengthMax` elements. */
export function joinedChunks(chunks: readonly Chunk[], lengthMax: number, epoch: number): Chunk[] {
  const joined: Chunk[] = [];
  for (const chunk of chunks) {
    const before = joined[joined.length - 1];
    const isInMemory = chunk.unread === undefined && before?.unread === undefined;
    if (isInMemory && before !== undefined && before.length + chunk.length <= lengthMax) {
      before.change(epoch);
      pushAll(before.values, chunk.values);
      pushAll(before.positions, chunk.positions);
    } else if (chunk.length > 0) {
      joined.push(chunk);
    }
  }
  return joined;
}

/** The elements of a run to read: `limit` after the first (`reverse`: before the last) `skip`. */
export interface RunSlice {
  readonly skip: number;
  readonly limit: number;
  readonly reverse?: boolean;
}

/** The source of a list's elements that are not in memory. */
export interface ListSource {
  /** Returns positions and values, in reading order. */
  read(run: UnreadRun, slice: RunSlice): (readonly [number, Bytes])[];
  /** The first `limit` elements of a run, if they are in blocks. */
  blocks(run: UnreadRun, limit: number): readonly BlockPart[];
  /** Looks for a value from one position to another, inclusive. */
  search(from: number, to: number, value: Bytes): SearchedRun;
  /** The first `limit` elements of a run, or (`reverse`) the last ones. */
  measure(run: UnreadRun, limit: number, reverse: boolean): MeasuredRun;
  /** Called with the values that are kept in memory after a read. */
  loaded(values: readonly Bytes[]): void;
}

/**
 * Removes elements equal to `value` from a chunk until `removed` has `limit` positions. Returns how
 * many elements were compared.
 */
export function removeFrom(
  chunk: Chunk,
  value: Bytes,
  limit: number,
  reverse: boolean,
  removed: number[],
): number {
  const { values, positions } = chunk;
  const doomed = new Set<number>();
  let passed = 0;
  for (; passed < values.length && removed.length < limit; passed++) {
    const at = reverse ? values.length - 1 - passed : passed;
    if (values[at] !== value) continue;
    doomed.add(at);
    removed.push(positions[at]);
  }
  let kept = 0;
  for (let at = 0; at < values.length; at++) {
    if (doomed.has(at)) continue;
    values[kept] = values[at];
    positions[kept++] = positions[at];
  }
  values.length = positions.length = kept;
  return passed;
}

/**
 * Chunks with the same elements, all in memory. Unread ones are read in pages of `limit` elements.
 * Also returns the values that were read.
 */
export function copiedChunks(
  chunks: readonly Chunk[],
  source: ListSource | undefined,
  limit: number,
): { chunks: Chunk[]; read: readonly Bytes[] } {
  const copies: Chunk[] = [];
  const read: Bytes[] = [];
  for (const chunk of chunks) {
    if (chunk.unread === undefined) copies.push(chunk.share());
    for (let rest = chunk.unread; rest !== undefined && rest.length > 0;) {
      assert(source !== undefined, "elements that are not in memory have a source");
      const rows = source.read(rest, { skip: 0, limit });
      const values = rows.map(([, value]) => value);
      copies.push(new Chunk(values, rows.map(([position]) => position)));
      for (const value of values) read.push(value);
      const [last] = rows[rows.length - 1];
      rest = { first: last + 1, last: rest.last, length: rest.length - rows.length };
    }
  }
  return { chunks: copies, read };
}

/** A chunk for a list with the same rows: unread, or the same if it changed since `cleanBelow`. */
export function standingChunk(chunk: Chunk, cleanBelow: number, epoch: number): Chunk {
  const { positions, length, unread, changedIn } = chunk;
  if (unread !== undefined) return unreadChunk(unread.first, unread.last, length);
  if (changedIn < cleanBelow) return unreadChunk(positions[0], positions[length - 1], length);
  const copy = chunk.share();
  copy.changedIn = epoch;
  return copy;
}
