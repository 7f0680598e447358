/**
 * HeavyKeeper (Gong et al., 2018): rows of buckets, each with a fingerprint and a count that other
 * items decay, and a min-heap of the k most frequent items.
 */

import type { Bytes } from "../../base/bytes.ts";
import { uint32At, uint32Bytes } from "../../base/fixed_integers.ts";
import type { Prng } from "../../base/prng.ts";
import type { PagedTopK, RankedItem } from "../../storage/sketches/top_k.ts";
import { murmurHash32, UINT32_MAX } from "../sketches.ts";

/** A bucket is a fingerprint and a count, of 32 bits each. */
export const BUCKET_BYTES = 8;
const FINGERPRINT_SEED = 1919;

export function fingerprintOf(item: Bytes): number {
  return murmurHash32(item, FINGERPRINT_SEED);
}

/** Computes a power by multiplications only, which all processors round identically. */
function powerOf(base: number, exponent: number): number {
  let result = 1;
  for (; exponent > 0; exponent >>>= 1, base *= base) if (exponent & 1) result *= base;
  return result;
}

/** The algorithm, on the stored sketch of one key. */
export class HeavyKeeper {
  readonly sketch: PagedTopK;
  readonly k: number;
  readonly width: number;
  readonly depth: number;
  readonly decay: number;
  /** The growth of the heap's items. Each is stored twice: by position and by name. */
  #addedBytes = 0;

  constructor(sketch: PagedTopK) {
    this.sketch = sketch;
    [this.k, this.width, this.depth, this.decay] = sketch.header;
  }

  /** The bucket of an item in each row. */
  *#buckets(item: Bytes): Generator<[offset: number, fingerprint: number, count: number]> {
    for (let row = 0; row < this.depth; row++) {
      this.sketch.work.visitBytes(item.length);
      const offset = (row * this.width + murmurHash32(item, row) % this.width) * BUCKET_BYTES;
      const bucket = this.sketch.read(offset, BUCKET_BYTES);
      yield [offset, uint32At(bucket, 0), uint32At(bucket, 4)];
    }
  }

  /** The estimated count of an item. */
  count(item: Bytes): number {
    const expected = fingerprintOf(item);
    const isRanked = this.sketch.positionOf(item) !== undefined;
    const countMin = isRanked ? this.#countAt(0) : 0;
    let estimate = 0;
    for (const [, fingerprint, count] of this.#buckets(item)) {
      if (fingerprint === expected && count >= countMin) estimate = Math.max(estimate, count);
    }
    return estimate;
  }

  /** Counts an item. Returns the item that it expels from the top k. `save` must follow. */
  add(item: Bytes, amount: number, prng: Prng): Bytes | undefined {
    const { sketch } = this;
    const itemFingerprint = fingerprintOf(item);
    let estimate = 0;
    for (let [offset, fingerprint, count] of this.#buckets(item)) {
      let amountLeft = amount;
      if (fingerprint !== itemFingerprint && count > 0) {
        // Each unit of the amount may decay the count of the bucket's other item by one.
        for (let chance = powerOf(this.decay, count); amountLeft > 0; amountLeft--) {
          if (prng.next() >= chance) continue;
          if (--count === 0) break;
          chance = powerOf(this.decay, count);
        }
        // Eight random draws count as one unit of work.
        sketch.work.spend((amount - amountLeft) / 8);
      }
      if (fingerprint === itemFingerprint || count === 0) {
        fingerprint = itemFingerprint;
        count = Math.min(UINT32_MAX, count + amountLeft);
        estimate = Math.max(estimate, count);
      }
      sketch.write(offset, uint32Bytes(fingerprint) + uint32Bytes(count));
    }
    // Position 0 is the heap's root, which has the lowest count of the top k.
    if (estimate < this.#countAt(0)) return undefined;
    const position = sketch.positionOf(item);
    const expelled = position === undefined ? sketch.itemAt(0)?.item : undefined;
    if (expelled !== undefined) sketch.removeItem(expelled);
    if (position === undefined) this.#addedBytes += 2 * (item.length - (expelled?.length ?? 0));
    this.#siftDown(position ?? 0, { item, count: estimate });
    return expelled;
  }

  save(): void {
    this.sketch.save([this.k, this.width, this.depth, this.decay], this.#addedBytes);
  }

  #countAt(position: number): number {
    return this.sketch.itemAt(position)?.count ?? 0;
  }

  /** Sifts an item down the heap. Only its first step also swaps with a child of equal count. */
  #siftDown(start: number, ranked: RankedItem): void {
    let position = start;
    for (let child = 2 * position + 1; child < this.k; child = 2 * position + 1) {
      if (child + 1 < this.k && this.#countAt(child) > this.#countAt(child + 1)) child++;
      const count = this.#countAt(child);
      if (count > ranked.count || (count === ranked.count && position !== start)) break;
      this.sketch.place(position, this.sketch.itemAt(child));
      position = child;
    }
    this.sketch.place(position, ranked);
  }
}
