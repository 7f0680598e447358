import { assert } from "../../base/assert.ts";
import { assertStored } from "../errors.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { NewRows } from "../collections/element_changes.ts";
import type { ElementRow } from "../collections/element_tables.ts";
import type { ListPart } from "../collections/types.ts";
import {
  Chunk,
  copiedChunks,
  GAP,
  joinedChunks,
  type ListSource,
  type MovedElement,
  type RemovedElements,
  removeFrom,
  rowsOfChunks,
  rowsOfRange,
  standingChunk,
  unreadChunk,
  type UnreadRun,
} from "./list_chunk.ts";
import { dropFrom, type DroppedRun, offsetsOf, pagesOfRun, partsOf } from "./list_scans.ts";

/** The most elements of a chunk: enough for few chunks, but few enough to move them cheaply. */
export const CHUNK_MAX = 256;
/** The most elements that SQL skips to read one of them, in chunks. */
const HOP_CHUNKS = 4;
/** The first number of elements to move around an insertion when there is no room left … */
const SPREAD_MIN = 16;
/** … which doubles until the moved elements are at least this far apart. */
const SPREAD_GAP = 64;

/**
 * A sequence of values. Each has a position: an integer that identifies it while it exists,
 * ascending from head to tail. Access takes O(1) at both ends and O(length / 256) by index.
 *
 * Elements may be in SQL only. Their chunk then has only their number and range. The ends are
 * loaded into memory when they are read, and other elements when they change. All other reads go to
 * SQL, and their values are not kept.
 */
export class ChunkedList {
  /** Increases when changes are taken to be written. */
  epoch = 1;
  /** Whether some elements are only in SQL, or have been. */
  isPartial = false;
  /** Contains no empty chunk. Splitting chunks creates a new array. */
  #chunks: Chunk[] = [];
  #length = 0;
  /** The result of `#seek`: a chunk, and an index in it. */
  #chunk = 0;
  #offset = 0;
  #chunkMax = CHUNK_MAX;
  readonly #source: ListSource | undefined;

  constructor(source?: ListSource) {
    this.#source = source;
  }

  /** Makes an empty list represent the `length` elements of its source without reading them. */
  stand(length: number, chunkMax: number): void {
    const [first, last] = [Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER];
    this.#chunks = [unreadChunk(first, last, length)];
    this.#length = length;
    this.#chunkMax = chunkMax;
    this.isPartial = true;
  }

  /** Copies all elements to an empty list. Returns their rows, and the values read from SQL. */
  copyTo(other: ChunkedList): { rows: NewRows; read: readonly Bytes[] } {
    const { chunks, read } = copiedChunks(this.#chunks, this.#source, CHUNK_MAX);
    for (const chunk of chunks) chunk.changedIn = other.epoch;
    other.#chunks = chunks;
    other.#length = this.#length;
    return { rows: rowsOfChunks(chunks), read };
  }

  /**
   * Makes an empty list represent another one whose rows its source has. Only chunks changed in or
   * after the epoch `cleanBelow` are in memory (Infinity: none has changed). Returns their values.
   */
  standFor(other: ChunkedList, cleanBelow: number): Bytes[] {
    this.stand(other.#length, other.#chunkMax);
    if (cleanBelow === Infinity) return [];
    this.#chunks = other.#chunks.map((chunk) => standingChunk(chunk, cleanBelow, this.epoch));
    return this.#chunks.flatMap(({ values }) => values);
  }

  /**
   * Frees up to `limit` values that the source has too, in whole chunks. Keeps the first and last
   * chunk and all chunks changed in or after the epoch `cleanBelow`. Returns the freed values.
   */
  shed(cleanBelow: number, limit: number): Bytes[] {
    const gone: Bytes[] = [];
    for (let c = 1; c < this.#chunks.length - 1 && gone.length < limit; c++) {
      const chunk = this.#chunks[c];
      if (chunk.unread !== undefined || chunk.changedIn >= cleanBelow) continue;
      const { positions, values, length } = chunk;
      chunk.unread = { first: positions[0], last: positions[length - 1], length };
      chunk.values = [];
      chunk.positions = [];
      for (const value of values) gone.push(value);
    }
    if (gone.length > 0) this.isPartial = true;
    return gone;
  }

  /** The rows of all elements, which are in memory. From now on, SQL is said to lack them. */
  rows(): ElementRow[] {
    return this.#chunks.flatMap((chunk) => chunk.rows(this.epoch));
  }

  /** The rows of `count` elements in memory, from an index on. Later changes do not affect them. */
  rowsFrom(index: number, count: number): NewRows {
    this.#seek(index);
    return rowsOfRange(this.#chunks, this.#chunk, this.#offset, count);
  }

  get length(): number {
    return this.#length;
  }

  /** The position of the first element. The list must not be empty. */
  get firstPosition(): number {
    this.#reach(0);
    return this.#chunks[0].positions[0];
  }

  /** The position of the last element. The list must not be empty. */
  get lastPosition(): number {
    this.#reach(this.#length - 1);
    const { positions } = this.#chunks[this.#chunks.length - 1];
    return positions[positions.length - 1];
  }

  at(index: number): Bytes {
    this.#locate(index);
    const { unread, values } = this.#chunks[this.#chunk];
    return unread === undefined ? values[this.#offset] : this.#read(unread, this.#offset, 1)[0];
  }

  positionAt(index: number): number {
    this.#reach(index);
    return this.#chunks[this.#chunk].positions[this.#offset];
  }

  replace(index: number, value: Bytes): void {
    this.#reach(index);
    const chunk = this.#chunks[this.#chunk];
    chunk.change(this.epoch);
    chunk.values[this.#offset] = value;
  }

  /** Adds a value at the head. Returns its position. */
  unshift(value: Bytes): number {
    const position = this.#length === 0 ? 0 : this.firstPosition - GAP;
    let chunk = this.#chunks[0];
    if (chunk === undefined || chunk.length >= CHUNK_MAX) {
      chunk = new Chunk();
      this.#chunks.unshift(chunk);
    }
    chunk.change(this.epoch);
    chunk.values.unshift(value);
    chunk.positions.unshift(position);
    this.#length += 1;
    return position;
  }

  /** Adds a value at the tail. Returns its position. */
  push(value: Bytes): number {
    const position = this.#length === 0 ? 0 : this.lastPosition + GAP;
    this.append(position, value);
    this.#chunks[this.#chunks.length - 1].changedIn = this.epoch;
    return position;
  }

  /** Calls `push` for one or more values. Returns the position of the first. */
  pushAll(values: readonly Bytes[]): number {
    const first = this.push(values[0]);
    for (let at = 1; at < values.length;) {
      let chunk = this.#chunks[this.#chunks.length - 1];
      if (chunk.length >= CHUNK_MAX) {
        chunk = new Chunk();
        this.#chunks.push(chunk);
      }
      chunk.change(this.epoch);
      const end = Math.min(values.length, at + CHUNK_MAX - chunk.length);
      for (; at < end; at++) {
        chunk.values.push(values[at]);
        chunk.positions.push(first + at * GAP);
      }
    }
    this.#length += values.length - 1;
    return first;
  }

  /** Adds a value at the tail, at a position above all others. The last chunk must be in memory. */
  append(position: number, value: Bytes): void {
    let chunk = this.#chunks[this.#chunks.length - 1];
    if (chunk === undefined || chunk.length >= CHUNK_MAX) {
      chunk = new Chunk();
      this.#chunks.push(chunk);
    }
    chunk.own();
    chunk.values.push(value);
    chunk.positions.push(position);
    this.#length += 1;
  }

  /** Removes and returns the first value. The list must not be empty. */
  shift(): Bytes {
    this.#reach(0);
    const chunk = this.#chunks[0];
    chunk.change(this.epoch);
    const value = chunk.values.shift() as Bytes;
    chunk.positions.shift();
    if (chunk.length === 0) this.#chunks.shift();
    this.#length -= 1;
    return value;
  }

  /** Removes and returns the last value. The list must not be empty. */
  pop(): Bytes {
    this.#reach(this.#length - 1);
    const chunk = this.#chunks[this.#chunks.length - 1];
    chunk.change(this.epoch);
    const value = chunk.values.pop() as Bytes;
    chunk.positions.pop();
    if (chunk.length === 0) this.#chunks.pop();
    this.#length -= 1;
    return value;
  }

  /** A free position between the elements `index` - 1 and `index`. Undefined when there is none. */
  roomBefore(index: number): number | undefined {
    const before = this.positionAt(index - 1);
    const room = this.positionAt(index) - before;
    return room < 2 ? undefined : before + Math.floor(room / 2);
  }

  /** Inserts a value before the element at `index`, at a position from `roomBefore`. */
  insert(index: number, position: number, value: Bytes): void {
    this.#reach(index);
    const chunk = this.#chunks[this.#chunk];
    chunk.change(this.epoch);
    chunk.values.splice(this.#offset, 0, value);
    chunk.positions.splice(this.#offset, 0, position);
    this.#length += 1;
    if (chunk.length <= CHUNK_MAX) return;
    const half = chunk.length >> 1;
    const second = new Chunk(chunk.values.splice(half), chunk.positions.splice(half));
    second.changedIn = this.epoch;
    this.#chunks.splice(this.#chunk + 1, 0, second);
  }

  /** Makes room before `index` by moving elements around it apart. Returns the moved elements. */
  spread(index: number): MovedElement[] {
    for (let width = SPREAD_MIN;; width *= 2) {
      const from = Math.max(0, index - width / 2);
      const to = Math.min(this.#length, index + width / 2);
      const isWhole = from === 0 && to === this.#length;
      // Before the head and after the tail there is unlimited room.
      const low = from > 0
        ? this.positionAt(from - 1)
        : to < this.#length
        ? this.positionAt(to) - GAP * (to - from + 1)
        : 0;
      const high = to < this.#length ? this.positionAt(to) : low + GAP * (to - from + 1);
      const gap = Math.floor((high - low) / (to - from + 1));
      if (gap >= SPREAD_GAP || isWhole) return this.#place(from, to, low + gap, gap);
    }
  }

  /** Moves the elements [from, to) to positions that are `gap` apart. */
  #place(from: number, to: number, first: number, gap: number): MovedElement[] {
    const moved: MovedElement[] = [];
    for (let at = from; at < to; at++) this.#reach(at);
    this.#seek(from);
    let [c, offset] = [this.#chunk, this.#offset];
    for (let at = from; at < to; at++, offset++) {
      if (offset === this.#chunks[c].length) [c, offset] = [c + 1, 0];
      this.#chunks[c].change(this.epoch);
      const { values, positions } = this.#chunks[c];
      const position = first + (at - from) * gap;
      moved.push({ from: positions[offset], to: position, value: values[offset] });
      positions[offset] = position;
    }
    return moved;
  }

  /**
   * Removes up to `limit` values equal to `value`, from the head or (`reverse`) the tail. Returns
   * their positions, and how many elements were compared.
   */
  removeEqual(value: Bytes, limit: number, reverse: boolean): RemovedElements {
    const removed: number[] = [];
    let passed = 0;
    if (this.isPartial) this.#reachEqual(value, limit, reverse);
    const last = this.#chunks.length - 1;
    for (let i = 0; i <= last && removed.length < limit; i++) {
      const chunk = this.#chunks[reverse ? last - i : i];
      const isIn = chunk.values.includes(value);
      if (isIn) chunk.change(this.epoch);
      passed += isIn ? removeFrom(chunk, value, limit, reverse, removed) : chunk.length;
    }
    this.#length -= removed.length;
    if (removed.length > 0) this.#chunks = joinedChunks(this.#chunks, CHUNK_MAX / 2, this.epoch);
    return { positions: removed, passed };
  }

  /** Loads the values into memory that `removeEqual` is going to remove. */
  #reachEqual(value: Bytes, limit: number, reverse: boolean): void {
    const found: number[] = [];
    for (const offset of this.offsetsOf(value, reverse)) {
      if (found.push(reverse ? this.#length - 1 - offset : offset) === limit) break;
    }
    for (const index of found) this.#reach(index);
  }

  /** For each element equal to `value`, how many come before it from the head, or the tail. */
  offsetsOf(value: Bytes, reverse: boolean): Iterable<number> {
    return offsetsOf(this.#chunks, () => this.#sourceOf(), value, reverse);
  }

  /** Removes one to `limit` elements from the head or (`reverse`) the tail: see DropOptions. */
  drop(limit: number, reverse: boolean, taken?: Bytes[]): DroppedRun {
    const at = reverse ? this.#chunks.length - 1 : 0;
    const options = { limit, reverse, taken };
    const dropped = dropFrom(this.#chunks[at], () => this.#sourceOf(), this.epoch, options);
    if (this.#chunks[at].length === 0) this.#chunks.splice(at, 1);
    this.#length -= dropped.length;
    return dropped;
  }

  /** The values from index `start` to `stop`, inclusive. */
  range(start: number, stop: number): Bytes[] {
    if (start > stop) return [];
    this.#locate(start);
    let c = this.#chunk;
    const offset = this.#offset;
    let left = stop - start + 1;
    const values = this.#valuesOf(this.#chunks[c], offset, left);
    left -= values.length;
    while (left > 0) {
      const next = this.#valuesOf(this.#chunks[++c], 0, left);
      for (const value of next) values.push(value);
      left -= next.length;
    }
    return values;
  }

  /** All values, in parts. What is in SQL stays there. */
  parts(): Iterable<ListPart> {
    return partsOf(this.#chunks, () => this.#sourceOf());
  }

  /** Up to `count` values of a chunk, from an offset on. */
  #valuesOf({ values, unread }: Chunk, offset: number, count: number): Bytes[] {
    if (unread === undefined) return values.slice(offset, offset + count);
    return this.#read(unread, offset, Math.min(count, unread.length - offset));
  }

  /** The values from index `start` to the tail, or (`reverse`) back to the head. */
  *values(start: number, reverse = false): Iterable<Bytes> {
    if (start < 0 || start >= this.#length) return;
    this.#locate(start);
    const chunks = this.#chunks;
    let [c, offset] = [this.#chunk, this.#offset];
    const step = reverse ? -1 : 1;
    for (; c >= 0 && c < chunks.length; c += step) {
      const { values, unread } = chunks[c];
      if (unread !== undefined) {
        const skip = offset < 0 ? 0 : reverse ? unread.length - 1 - offset : offset;
        const slice = { skip, limit: this.#chunkMax, reverse };
        for (const page of pagesOfRun(unread, this.#sourceOf(), slice)) yield* page;
        offset = -1;
        continue;
      }
      if (offset < 0) offset = reverse ? values.length - 1 : 0;
      for (; offset >= 0 && offset < values.length; offset += step) yield values[offset];
      offset = -1;
    }
  }

  /** Reads values of a run, from its nearer end. */
  #read(run: UnreadRun, offset: number, count: number): Bytes[] {
    const reverse = offset * 2 > run.length;
    const skip = reverse ? run.length - offset - count : offset;
    const rows = this.#sourceOf().read(run, { skip, limit: count, reverse });
    assertStored(rows.length === count, "SQL has the elements that are not in memory");
    const values = rows.map(([, value]) => value);
    return reverse ? values.reverse() : values;
  }

  #sourceOf(): ListSource {
    assert(this.#source !== undefined, "elements that are not in memory have a source");
    return this.#source;
  }

  /** Finds the element at `index` like `#seek`, and loads it into memory. */
  #reach(index: number): void {
    for (this.#seek(index); this.#chunks[this.#chunk].unread !== undefined; this.#seek(index)) {
      this.#carve(this.#chunk, this.#offset);
    }
  }

  /** Finds an element to read, like `#seek`. Loads it into memory if it is near an end. */
  #locate(index: number): void {
    this.#seek(index);
    const { unread } = this.#chunks[this.#chunk];
    if (unread === undefined) return;
    const isAtEnd = index < this.#chunkMax || this.#length - index <= this.#chunkMax;
    if (isAtEnd) return this.#reach(index);
    if (Math.min(this.#offset, unread.length - this.#offset) <= this.#hop) return;
    this.#divide(this.#chunk, this.#offset);
    this.#seek(index);
  }

  get #hop(): number {
    return this.#chunkMax * HOP_CHUNKS;
  }

  /** Loads the elements around an offset of an unread chunk, or splits the chunk if it is long. */
  #carve(c: number, offset: number): void {
    const { first, last, length } = this.#chunks[c].unread as UnreadRun;
    const limit = Math.min(this.#chunkMax, length);
    const isAtStart = offset < limit;
    const reverse = !isAtStart && length - offset <= limit;
    if (!isAtStart && !reverse && length > this.#hop) return this.#divide(c, offset);
    const start = isAtStart ? 0 : reverse ? length - limit : offset - offset % limit;
    const count = Math.min(limit, length - start);
    const slice = { skip: reverse ? 0 : start, limit: count, reverse };
    const rows = this.#sourceOf().read({ first, last, length }, slice);
    assertStored(rows.length === count, "SQL has the elements that are not in memory");
    if (reverse) rows.reverse();
    const values = rows.map(([, value]) => value);
    const positions = rows.map(([position]) => position);
    const pieces = [new Chunk(values, positions)];
    if (start > 0) pieces.unshift(unreadChunk(first, positions[0] - 1, start));
    const end = start + count;
    if (end < length) pieces.push(unreadChunk(positions[count - 1] + 1, last, length - end));
    this.#cut(c, pieces);
    this.#sourceOf().loaded(values);
  }

  /** Splits a long unread chunk from its nearer end on, until the part with the offset is short. */
  #divide(c: number, offset: number): void {
    const { first, last, length } = this.#chunks[c].unread as UnreadRun;
    const hop = this.#hop;
    const reverse = offset * 2 > length;
    const pieces: Chunk[] = [];
    let run: UnreadRun = { first, last, length };
    for (let left = reverse ? length - 1 - offset : offset; run.length > hop; left -= hop) {
      const [[position]] = this.#sourceOf().read(run, { skip: hop, limit: 1, reverse });
      pieces.push(
        reverse
          ? unreadChunk(position + 1, run.last, hop)
          : unreadChunk(run.first, position - 1, hop),
      );
      const ends = reverse ? { last: position } : { first: position };
      run = { ...run, ...ends, length: run.length - hop };
      if (left < hop) break;
    }
    pieces.push(unreadChunk(run.first, run.last, run.length));
    this.#cut(c, reverse ? pieces.reverse() : pieces);
  }

  #cut(c: number, pieces: readonly Chunk[]): void {
    this.#chunks = [...this.#chunks.slice(0, c), ...pieces, ...this.#chunks.slice(c + 1)];
  }

  /** Finds the element at `index`, starting from the nearer end. */
  #seek(index: number): void {
    assert(index >= 0 && index < this.#length, "an index within the list");
    const chunks = this.#chunks;
    if (index * 2 < this.#length) {
      let c = 0;
      for (let left = index;; c++) {
        const { length } = chunks[c];
        if (left < length) {
          this.#offset = left;
          break;
        }
        left -= length;
      }
      this.#chunk = c;
      return;
    }
    let c = chunks.length - 1;
    for (let left = this.#length - index;; c--) {
      const { length } = chunks[c];
      if (left <= length) {
        this.#offset = length - left;
        break;
      }
      left -= length;
    }
    this.#chunk = c;
  }
}
