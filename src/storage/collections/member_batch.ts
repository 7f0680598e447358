import { compareRanges, copyRange } from "../../base/byte_ranges.ts";
import {
  type Buffer,
  type Bytes,
  sliceBytes,
  uninitializedBuffer,
  writeBytes,
} from "../../base/bytes.ts";
import { orderByKeys } from "../../base/key_order.ts";
import type { WorkMeter } from "../meters/work_meter.ts";
import type { NameColumn } from "../pages/page.ts";
import { keyOfName } from "./layout.ts";
import type { CombinedElement } from "./types.ts";

/** Name buffers double in size between these limits. A longer name gets a buffer of its own. */
const BUFFER_BYTES_MIN = 256;
const BUFFER_BYTES_MAX = 256 * 1024;
/** The columns begin with space for this many members. */
const CAPACITY_MIN = 16;
/** Up to this capacity the columns grow by a factor of 4, and then by a factor of 2. */
const QUADRUPLED_MAX = 65_536;

/**
 * Distinct members outside of any tree, as columns: the result of a combination, or the contents of
 * a new collection. There is no string and no object for a member. Adding a member may replace the
 * columns by larger ones.
 */
export class MemberBatch implements NameColumn {
  length = 0;
  readonly #buffers: Buffer[] = [];
  /** For each name: the index of its buffer, its start and its end. */
  #nameRanges: Int32Array = new Int32Array(3 * CAPACITY_MIN);
  /** The keys of the names in the section BY_NAME. */
  hashes: Float64Array = new Float64Array(CAPACITY_MIN);
  insertions: Float64Array = new Float64Array(CAPACITY_MIN);
  scores: Float64Array = new Float64Array(CAPACITY_MIN);
  /** The total length of the names. */
  nameBytes = 0;
  /** The length of the longest name. */
  nameBytesMax = 0;
  /** The used bytes of the last buffer. */
  #usedBytes = 0;
  /** The free bytes of the last buffer. -1 at first, so that even an empty name gets a buffer. */
  #freeBytes = -1;

  /** Adds a member whose name is the bytes [start, end) of `source`. The name is copied. */
  add(
    source: Buffer,
    start: number,
    end: number,
    hash: number,
    insertion: number,
    score: number,
  ): void {
    copyRange(source, start, end, this.#reserve(end - start), this.#usedBytes);
    this.#push(end - start, hash, insertion, score);
  }

  addText(name: Bytes, insertion: number, score: number): void {
    writeBytes(this.#reserve(name.length), name, this.#usedBytes);
    this.#push(name.length, keyOfName(name), insertion, score);
  }

  /** Returns a buffer with space for `bytes` from `#usedBytes` on. */
  #reserve(bytes: number): Buffer {
    const buffers = this.#buffers;
    if (bytes > this.#freeBytes) {
      const doubled = Math.max(BUFFER_BYTES_MIN, 2 * (this.#usedBytes + this.#freeBytes));
      this.#freeBytes = Math.max(bytes, Math.min(doubled, BUFFER_BYTES_MAX));
      this.#usedBytes = 0;
      buffers.push(uninitializedBuffer(this.#freeBytes));
    }
    return buffers[buffers.length - 1];
  }

  #push(bytes: number, hash: number, insertion: number, score: number): void {
    const at = this.length++;
    if (at === this.hashes.length) this.#grow();
    this.#nameRanges[3 * at] = this.#buffers.length - 1;
    this.#nameRanges[3 * at + 1] = this.#usedBytes;
    this.#usedBytes += bytes;
    this.#nameRanges[3 * at + 2] = this.#usedBytes;
    this.#freeBytes -= bytes;
    this.hashes[at] = hash;
    this.insertions[at] = insertion;
    this.scores[at] = score;
    this.nameBytes += bytes;
    if (bytes > this.nameBytesMax) this.nameBytesMax = bytes;
  }

  #grow(): void {
    const { length } = this.hashes;
    const capacity = length * (length < QUADRUPLED_MAX ? 4 : 2);
    this.#nameRanges = copiedTo(new Int32Array(3 * capacity), this.#nameRanges);
    this.hashes = copiedTo(new Float64Array(capacity), this.hashes);
    this.insertions = copiedTo(new Float64Array(capacity), this.insertions);
    this.scores = copiedTo(new Float64Array(capacity), this.scores);
  }

  /** The buffer that contains the name of a member, and the range of the name in it. */
  source(at: number): Buffer {
    return this.#buffers[this.#nameRanges[3 * at]];
  }

  start(at: number): number {
    return this.#nameRanges[3 * at + 1];
  }

  end(at: number): number {
    return this.#nameRanges[3 * at + 2];
  }

  nameLength(at: number): number {
    return this.end(at) - this.start(at);
  }

  name(at: number): Bytes {
    return sliceBytes(this.source(at), this.start(at), this.end(at));
  }

  element(at: number): CombinedElement {
    return { name: this.name(at), insertion: this.insertions[at], score: this.scores[at] };
  }

  elements(): CombinedElement[] {
    return Array.from({ length: this.length }, (_, at) => this.element(at));
  }

  /** Compares the name of a member with the bytes [start, end) of a buffer. */
  compareName(at: number, source: Buffer, start: number, end: number): number {
    return compareRanges(this.source(at), this.start(at), this.end(at), source, start, end);
  }

  /** The indexes from `from` on, sorted by one of the columns and then by name. */
  orderBy(column: Float64Array, work: WorkMeter, from = 0): Int32Array {
    return orderByKeys(column, this.length, {
      from,
      tie: (a, b) => this.compareName(a, this.source(b), this.start(b), this.end(b)),
      step: (count) => work.step(count),
    });
  }
}

function copiedTo<T extends Int32Array | Float64Array>(larger: T, column: T): T {
  larger.set(column);
  return larger;
}
