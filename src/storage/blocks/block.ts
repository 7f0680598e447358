import type { Buffer } from "node:buffer";
import { asBuffer, type Bytes, sliceBytes, toBuffer } from "../../base/bytes.ts";
import type { ElementRow } from "../collections/element_tables.ts";
import { assertStored } from "../errors.ts";
import { GAP } from "../lists/list_chunk.ts";
import type { SqlValue } from "../sqlite/types.ts";

/** The most elements of a block, and the most bytes of their values unless it has only one. */
const BLOCK_LENGTH_MAX = 256;
const BLOCK_BYTES_MAX = 8 * 1024;

/** A column of a key. As in SQLite, texts come after all numbers. */
type KeyPart = number | string;

/** Compares the keys that two rows begin with. `width`: the number of columns of a key. */
export function compareKeys(a: ElementRow, b: ElementRow, width: number): number {
  const order = compareParts(a[0] as KeyPart, b[0] as KeyPart);
  return order !== 0 || width === 1 ? order : compareParts(a[1] as KeyPart, b[1] as KeyPart);
}

function compareParts(a: KeyPart, b: KeyPart): number {
  if (a === b) return 0;
  if (typeof a !== typeof b) return typeof a === "number" ? -1 : 1;
  return a < b ? -1 : 1;
}

/**
 * Cuts sorted rows into blocks, and returns the columns of each: see README.md. A row without a
 * value counts as one with an empty value. `share`: how full the blocks get.
 */
export function* encodeBlocks(
  rows: readonly ElementRow[],
  width: number,
  share = 1,
): Generator<ElementRow> {
  for (let from = 0; from < rows.length;) {
    const values: Bytes[] = [];
    const ends: number[] = [];
    const to = Math.min(rows.length, from + Math.floor(BLOCK_LENGTH_MAX * share));
    for (let at = from, end = 0; at < to; at++) {
      const value = (rows[at][width] ?? "") as Bytes;
      end += value.length;
      if (end > BLOCK_BYTES_MAX * share && at > from) break;
      values.push(value);
      ends.push(end);
    }
    const some = rows.slice(from, from += values.length);
    const [first, last] = [some[0].slice(0, width), some[some.length - 1].slice(0, width)];
    const [keys, data] = [encodeKeys(some, width), values.join("")];
    yield [...last, ...first, some.length, data.length, keys, JSON.stringify(ends), data];
  }
}

/** The distances of all keys from the first one. Null for positions as pushes make them. */
function encodeKeys(rows: readonly ElementRow[], width: number): string | null {
  const [first] = rows;
  if (width === 1 && rows.every((row, at) => row[0] === (first[0] as number) + at * GAP)) {
    return null;
  }
  const distances: SqlValue[] = [];
  for (const row of rows) {
    for (let column = 0; column < width; column++) {
      const part = row[column];
      distances.push(typeof part === "number" ? part - originOf(first[column]) : part);
    }
  }
  return JSON.stringify(distances);
}

function originOf(part: SqlValue): number {
  return typeof part === "number" ? part : 0;
}

/** Consecutive elements of a list or stream, as one row has them. */
export class Block {
  readonly length: number;
  /** The size of all values. */
  readonly bytes: number;
  readonly #width: number;
  /** The last key comes first. The others are decoded when they are needed. */
  readonly #columns: ElementRow;
  #distances: readonly KeyPart[] | undefined;
  #ends: readonly number[] | undefined;
  #data: Buffer | undefined;
  #text: Bytes | undefined;

  /** `columns` are from `encodeBlocks`, or from SQL. */
  constructor(columns: ElementRow, width: number) {
    this.#width = width;
    this.#columns = columns;
    this.length = columns[2 * width] as number;
    this.bytes = columns[2 * width + 1] as number;
  }

  /** All values, one after the other. */
  get data(): Buffer {
    if (this.#data !== undefined) return this.#data;
    const data = this.#columns[2 * this.#width + 4];
    this.#data = data instanceof Uint8Array ? asBuffer(data) : toBuffer(String(data));
    assertStored(this.#data.length === this.bytes, "a block has all bytes of its values");
    return this.#data;
  }

  /** Where each value ends in `data`. */
  get ends(): readonly number[] {
    return this.#ends ??= listOf(this.#columns[2 * this.#width + 3], this.length) as number[];
  }

  /** Whether the keys are positions that are GAP apart. */
  get isEven(): boolean {
    return this.#columns[2 * this.#width + 2] === null;
  }

  keyAt(at: number): ElementRow {
    const width = this.#width;
    if (at === 0) return this.#columns.slice(width, 2 * width);
    if (at === this.length - 1) return this.#columns.slice(0, width);
    return width === 1 ? [this.#part(at, 0)] : [this.#part(at, 0), this.#part(at, 1)];
  }

  /** The key and the value of an element. */
  rowAt(at: number): ElementRow {
    if (this.#width === 1) return [this.#part(at, 0), this.valueAt(at)];
    // The words of entries are parts of a longer string in any case, and few of them are kept.
    const text = this.#text ??= sliceBytes(this.data, 0, this.bytes);
    return [this.#part(at, 0), this.#part(at, 1), text.slice(this.startOf(at), this.ends[at])];
  }

  /** A string of its own: a part of a longer one would keep all of that in memory. */
  valueAt(at: number): Bytes {
    return sliceBytes(this.data, this.startOf(at), this.ends[at]);
  }

  /** Where a value begins in `data`; for `length`, where the last one ends. */
  startOf(at: number): number {
    return at === 0 ? 0 : at === this.length ? this.bytes : this.ends[at - 1];
  }

  rows(): ElementRow[] {
    return this.ends.map((_, at) => this.rowAt(at));
  }

  /** How many elements have a key below this one, or (`orEqual`) up to it. */
  countBelow(key: ElementRow, orEqual: boolean): number {
    const isBelow = (at: number) => compareKeys(this.keyAt(at), key, this.#width) < Number(orEqual);
    if (!isBelow(0)) return 0;
    if (isBelow(this.length - 1)) return this.length;
    let low = 1;
    for (let high = this.length - 1; low < high;) {
      const middle = (low + high) >> 1;
      if (isBelow(middle)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Whether one of the elements [from, to) has this value. */
  includes(value: Bytes, from: number, to: number): boolean {
    const { data, ends } = this;
    for (let at = from, start = this.startOf(from); at < to; start = ends[at++]) {
      if (ends[at] - start !== value.length) continue;
      // Similar values mostly differ at their ends.
      let left = value.length;
      while (left > 0 && data[start + left - 1] === value.charCodeAt(left - 1)) left--;
      if (left === 0) return true;
    }
    return false;
  }

  #part(at: number, column: number): KeyPart {
    const width = this.#width;
    const keys = this.#columns[2 * width + 2];
    const origin = originOf(this.#columns[width + column]);
    if (keys === null) return origin + at * GAP;
    const distance = (this.#distances ??= listOf(keys, this.length * width))[at * width + column];
    return typeof distance === "number" ? origin + distance : distance;
  }
}

/** Reads a JSON array of this length. */
function listOf(json: SqlValue, length: number): KeyPart[] {
  let list: KeyPart[] | undefined;
  try {
    list = JSON.parse(json as string);
  } catch {
    // The next line reports it.
  }
  assertStored(list?.length === length, "a block has a key and a value for each element");
  return list;
}
