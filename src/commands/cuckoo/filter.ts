/**
 * A cuckoo filter (Fan et al., 2014) with fingerprints of one byte. An item's fingerprint is stored
 * in one of two buckets, and either bucket can be computed from the other and the fingerprint. If
 * both are full, other fingerprints are moved to their alternate buckets. If that fails too, a new
 * sub-filter is added.
 *
 * Nothing is random, and the filter has the same bytes as in RedisBloom after the same commands.
 */

import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import {
  type PagedCuckoo,
  SKETCH_BYTES_MAX,
  SKETCH_PART_BYTES,
} from "../../storage/sketches/sketch.ts";
import { murmurHash64 } from "../hyperloglogs/murmur_hash.ts";
import { legacyUsedParts } from "./legacy.ts";

const TWO_POW_32 = 2 ** 32;
/** The factor that hashes a fingerprint, to find its alternate bucket. */
const MULTIPLIER = 0x5bd1e995;
const EMPTY = "\0";
const FILTERS_MAX = 1024;
/** A deletion compacts only filters of up to this size, so that it stays within the limits. */
const COMPACTED_BYTES_MAX = 2 ** 20;

/** The header of a filter. */
export interface Shape {
  /** The number of sub-filters. */
  filters: number;
  /** The buckets of the first sub-filter: a power of 2. */
  readonly buckets: number;
  items: number;
  /** The number of deletions since the last compaction. */
  deletions: number;
  readonly bucketSize: number;
  /** How many entries an insertion may displace before it gives up (MAXITERATIONS). */
  readonly iterations: number;
  /**
   * How much larger each sub-filter is than the previous one: a power of 2, or 0 if the filter
   * never grows.
   */
  readonly expansion: number;
}

/** A fingerprint, and a hash of 64 bits whose lowest bits are one of its two buckets. */
interface Entry {
  readonly fingerprint: Bytes;
  readonly high: number;
  readonly low: number;
}

/** The numbers of a shape, in the order in which dumps store them. */
export function numbersOf(shape: Shape): number[] {
  const { filters, buckets, items, deletions, bucketSize, iterations, expansion } = shape;
  return [filters, buckets, items, deletions, bucketSize, iterations, expansion];
}

export function shapeOf(numbers: readonly number[]): Shape {
  const [filters, buckets, items, deletions, bucketSize, iterations, expansion] = numbers;
  return { filters, buckets, items, deletions, bucketSize, iterations, expansion };
}

/** Rounds up to a power of two. */
export function ceilPowerOfTwo(value: number): number {
  let power = 1;
  while (power < value) power *= 2;
  return power;
}

/** The offset of each sub-filter, and of the end. */
export function offsetsOf({ filters, buckets, bucketSize, expansion }: Shape): number[] {
  const offsets = [0];
  for (let bytes = buckets * bucketSize; offsets.length <= filters; bytes *= expansion) {
    offsets.push(offsets.at(-1)! + bytes);
  }
  return offsets;
}

export function isValidShape(shape: Shape): boolean {
  const { filters, buckets, bucketSize, iterations, expansion } = shape;
  return numbersOf(shape).every(Number.isSafeInteger) && filters >= 1 && filters <= FILTERS_MAX &&
    buckets === ceilPowerOfTwo(buckets) && bucketSize >= 1 && bucketSize <= 255 &&
    iterations >= 1 && iterations < 2 ** 16 && expansion < 2 ** 16 &&
    (expansion === 0 ? filters === 1 : expansion === ceilPowerOfTwo(expansion)) &&
    offsetsOf(shape)[filters] <= SKETCH_BYTES_MAX;
}

/** The same fingerprint with the hash of its other bucket. */
function alternate({ fingerprint, high, low }: Entry): Entry {
  const product = fingerprint.charCodeAt(0) * MULTIPLIER;
  return {
    fingerprint,
    high: (high ^ Math.floor(product / TWO_POW_32)) >>> 0,
    low: (low ^ product) >>> 0,
  };
}

function entryInBucket(fingerprint: Bytes, bucket: number): Entry {
  return { fingerprint, high: Math.floor(bucket / TWO_POW_32), low: bucket % TWO_POW_32 };
}

/** Reads and changes a stored filter during one command. */
export class CuckooFilter {
  readonly sketch: PagedCuckoo;
  readonly shape: Shape;
  offsets: number[];
  readonly #savedBytes: number;

  constructor(sketch: PagedCuckoo) {
    this.sketch = sketch;
    this.shape = shapeOf(sketch.header);
    this.offsets = offsetsOf(this.shape);
    this.#savedBytes = this.bytes;
  }

  get bytes(): number {
    return this.offsets[this.shape.filters];
  }

  /** Stores the header. Call it after the changes of a command. */
  save(): void {
    this.sketch.save(numbersOf(this.shape), this.bytes - this.#savedBytes);
  }

  /** Estimates how often an item was added. */
  count(item: Bytes): number {
    const entry = this.#entryOf(item);
    let count = 0;
    for (let filter = 0; filter < this.shape.filters; filter++) {
      for (const each of [entry, alternate(entry)]) {
        count += this.#readBucket(this.#offsetOf(filter, each)).split(entry.fingerprint).length - 1;
      }
    }
    return count;
  }

  /** Whether the filter has the most sub-filters that Balsa supports. */
  get isAtLimit(): boolean {
    return this.shape.filters === FILTERS_MAX;
  }

  /** Returns false if the filter is full. */
  add(item: Bytes): boolean {
    const { shape } = this;
    const entry = this.#entryOf(item);
    const isStored = this.#replaceNewest(entry, EMPTY, entry.fingerprint) || this.#displace(entry);
    if (!isStored) {
      const grown = { ...shape, filters: shape.filters + 1 };
      if (!isValidShape(grown)) return false;
      this.offsets = offsetsOf(grown);
      this.#replace(shape.filters++, entry, EMPTY, entry.fingerprint);
    }
    shape.items++;
    return true;
  }

  /** Returns false if the item is not there. */
  delete(item: Bytes, version: number): boolean {
    const { shape } = this;
    const entry = this.#entryOf(item);
    if (!this.#replaceNewest(entry, entry.fingerprint, EMPTY)) return false;
    shape.items = Math.max(0, shape.items - 1);
    shape.deletions++;
    const needsCompaction = shape.filters > 1 && shape.deletions > shape.items * 0.1;
    const isSmall = this.bytes <= COMPACTED_BYTES_MAX;
    if (needsCompaction && isSmall) this.compact(/* isThorough */ false, version);
    return true;
  }

  /**
   * Moves entries to earlier sub-filters, and drops the empty sub-filters at the end. Unless
   * `isThorough`, it stops at the first sub-filter that it cannot empty.
   */
  compact(isThorough: boolean, version: number): void {
    const { shape } = this;
    for (let filter = shape.filters - 1; filter > 0; filter--) {
      const isEmpty = this.#moveOut(filter, version);
      if (isEmpty && filter === shape.filters - 1) shape.filters--;
      if (!isEmpty && !isThorough) break;
    }
    shape.deletions = 0;
  }

  /** The parts of the bytes [start, end) that may have entries, with their offsets. */
  *#usedParts(start: number, end: number, version: number): Generator<[number, Bytes]> {
    const { sketch } = this;
    if (version < SINCE.sparseCompaction) return yield* legacyUsedParts(sketch, start, end);
    for (const offset of sketch.usedOffsets(start, end)) {
      const from = Math.max(start, offset);
      yield [from, sketch.read(from, Math.min(end, offset + SKETCH_PART_BYTES) - from)];
    }
  }

  /**
   * Moves a sub-filter's entries to earlier ones where they fit. Returns whether it is now empty.
   */
  #moveOut(filter: number, version: number): boolean {
    const start = this.offsets[filter];
    let isEmpty = true;
    for (const [first, part] of this.#usedParts(start, this.offsets[filter + 1], version)) {
      for (let at = 0; at < part.length; at++) {
        if (part[at] === EMPTY) continue;
        const offset = first + at;
        const entry = entryInBucket(part[at], Math.floor((offset - start) / this.shape.bucketSize));
        let target = 0;
        while (target < filter && !this.#replace(target, entry, EMPTY, part[at])) target++;
        if (target < filter) this.sketch.write(offset, EMPTY);
        else isEmpty = false;
      }
    }
    return isEmpty;
  }

  #entryOf(item: Bytes): Entry {
    this.sketch.work.visitBytes(item.length);
    const { high, low } = murmurHash64(item, 0);
    // The fingerprint is the 64-bit hash modulo 255, plus 1. The halves can be added because 2^32
    // is 1 modulo 255.
    return { fingerprint: String.fromCharCode((high + low) % 255 + 1), high, low };
  }

  #offsetOf(filter: number, { high, low }: Entry): number {
    const { bucketSize } = this.shape;
    const buckets = (this.offsets[filter + 1] - this.offsets[filter]) / bucketSize;
    const bucket = buckets <= TWO_POW_32
      ? low % buckets
      : high % (buckets / TWO_POW_32) * TWO_POW_32 + low;
    return this.offsets[filter] + bucket * bucketSize;
  }

  #readBucket(offset: number): Bytes {
    return this.sketch.read(offset, this.shape.bucketSize);
  }

  /** Replaces one byte in either bucket of an entry. Returns false if neither has it. */
  #replace(filter: number, entry: Entry, from: Bytes, to: Bytes): boolean {
    for (const each of [entry, alternate(entry)]) {
      const offset = this.#offsetOf(filter, each);
      const slot = this.#readBucket(offset).indexOf(from);
      if (slot < 0) continue;
      this.sketch.write(offset + slot, to);
      return true;
    }
    return false;
  }

  /** Tries `#replace` on each sub-filter, from the newest to the oldest, until it succeeds. */
  #replaceNewest(entry: Entry, from: Bytes, to: Bytes): boolean {
    let filter = this.shape.filters - 1;
    while (filter >= 0 && !this.#replace(filter, entry, from, to)) filter--;
    return filter >= 0;
  }

  /** Makes space in the last sub-filter by moving entries. It changes nothing if that fails. */
  #displace(entry: Entry): boolean {
    const { filters, bucketSize, iterations } = this.shape;
    const changed = new Map<number, Bytes>();
    const bucketAt = (offset: number) => changed.get(offset) ?? this.#readBucket(offset);
    let offset = this.#offsetOf(filters - 1, entry);
    for (let step = 0; step < iterations; step++) {
      this.sketch.work.spend(4);
      const bucket = bucketAt(offset);
      const slot = step % bucketSize;
      changed.set(offset, bucket.slice(0, slot) + entry.fingerprint + bucket.slice(slot + 1));
      entry = alternate({ ...entry, fingerprint: bucket[slot] });
      offset = this.#offsetOf(filters - 1, entry);
      const freeSlot = bucketAt(offset).indexOf(EMPTY);
      if (freeSlot < 0) continue;
      for (const [at, bytes] of changed) this.sketch.write(at, bytes);
      this.sketch.write(offset + freeSlot, entry.fingerprint);
      return true;
    }
    return false;
  }
}
