import { fromUint8Array, toBuffer } from "../../base/bytes.ts";
import type { PagedTDigest } from "../../storage/sketches/sketch.ts";
import { type Centroid, compressCentroids, type Distribution, totalWeight } from "./estimates.ts";

export const CENTROID_BYTES = 16;
/** The highest accepted compression. Above it, `redisCapacityOf` overflows a 32-bit integer. */
export const COMPRESSION_MAX: number = Math.floor((2 ** 31 - 11) / 6);
/**
 * The cap on the compression that is actually used, because a query holds all centroids in memory.
 */
export const EFFECTIVE_COMPRESSION_MAX = 100_000;
/** About the memory of a centroid as an object. */
const CENTROID_OBJECT_BYTES = 64;
/** The work units to read and merge one centroid. */
const CENTROID_UNITS = 4;

/** The number of centroids for which Redis allocates space. */
export function redisCapacityOf(compression: number): number {
  return 6 * compression + 10;
}

export function capacityOf(compression: number): number {
  return redisCapacityOf(Math.min(compression, EFFECTIVE_COMPRESSION_MAX));
}

/**
 * A t-digest in storage: the merged centroids in ascending order, followed by the unmerged ones
 * that were added since. When the capacity is reached, `add` merges them all.
 */
export class Digest {
  readonly #sketch: PagedTDigest;
  compression: number;
  min: number;
  max: number;
  mergedCount: number;
  unmergedCount: number;
  mergedWeight: number;
  unmergedWeight: number;
  /** How often the centroids have been merged. */
  compressions: number;

  constructor(sketch: PagedTDigest) {
    this.#sketch = sketch;
    [
      this.compression,
      this.min,
      this.max,
      this.mergedCount,
      this.unmergedCount,
      this.mergedWeight,
      this.unmergedWeight,
      this.compressions,
    ] = sketch.header;
  }

  /** Creates an empty digest at a missing key. */
  static create(sketch: PagedTDigest, compression: number): Digest {
    const header = [compression, Number.MAX_VALUE, -Number.MAX_VALUE, 0, 0, 0, 0, 0];
    sketch.create(header, capacityOf(compression) * CENTROID_BYTES);
    return new Digest(sketch);
  }

  get total(): number {
    return this.mergedWeight + this.unmergedWeight;
  }

  /** Stores the header. Call it after the changes of a command. */
  save(): void {
    const [oldCompression] = this.#sketch.header;
    this.#sketch.save([
      this.compression,
      this.min,
      this.max,
      this.mergedCount,
      this.unmergedCount,
      this.mergedWeight,
      this.unmergedWeight,
      this.compressions,
    ], (capacityOf(this.compression) - capacityOf(oldCompression)) * CENTROID_BYTES);
  }

  /** All observations, merged. It changes nothing. Undefined if there are none. */
  distribution(): Distribution | undefined {
    const { total, min, max } = this;
    return total === 0 ? undefined : { centroids: this.#mergedCentroids(), total, min, max };
  }

  add(centroids: readonly Centroid[]): void {
    for (let at = 0; at < centroids.length;) {
      const freeSlots = () =>
        capacityOf(this.compression) - 1 - this.mergedCount - this.unmergedCount;
      if (freeSlots() <= 0) this.assign(this.#mergedCentroids(), this.compressions + 1);
      const batch = centroids.slice(at, at + Math.max(1, freeSlots()));
      at += batch.length;
      this.#write(this.mergedCount + this.unmergedCount, batch);
      this.unmergedCount += batch.length;
      this.unmergedWeight += totalWeight(batch);
      for (const { mean } of batch) this.widenRange(mean, mean);
    }
  }

  /** Adds ascending centroids as merged ones. Returns false if they do not fit after the others. */
  append(centroids: readonly Centroid[]): boolean {
    const { mergedCount: count } = this;
    const weight = this.mergedWeight + totalWeight(centroids);
    const lastMean = count === 0 ? -Infinity : this.#read(count - 1, 1)[0].mean;
    const fits = this.unmergedCount === 0 && Number.isSafeInteger(weight) &&
      count + centroids.length <= capacityOf(this.compression) &&
      centroids.every(({ mean }) => mean >= lastMean);
    if (!fits) return false;
    this.#write(count, centroids);
    this.mergedCount += centroids.length;
    this.mergedWeight = weight;
    return true;
  }

  /** Widens the range of the observations. */
  widenRange(min: number, max: number): void {
    if (min < this.min) this.min = min;
    if (max > this.max) this.max = max;
  }

  /** Replaces all centroids by merged ones. */
  assign(centroids: readonly Centroid[], compressions: number): void {
    this.#write(0, centroids);
    this.mergedCount = centroids.length;
    this.mergedWeight = totalWeight(centroids);
    this.unmergedCount = 0;
    this.unmergedWeight = 0;
    this.compressions = compressions;
  }

  reset(): void {
    this.assign([], 0);
    this.min = Number.MAX_VALUE;
    this.max = -Number.MAX_VALUE;
  }

  #mergedCentroids(): Centroid[] {
    const { work } = this.#sketch;
    const count = this.mergedCount + this.unmergedCount;
    work.memory.need(count * CENTROID_OBJECT_BYTES);
    work.spend(count * CENTROID_UNITS);
    const all = this.#read(0, count);
    if (this.unmergedCount === 0) return all;
    const compression = Math.min(this.compression, EFFECTIVE_COMPRESSION_MAX);
    return compressCentroids(work.sorted(all, (a, b) => a.mean - b.mean), compression);
  }

  #read(position: number, count: number): Centroid[] {
    const bytes = toBuffer(this.#sketch.read(position * CENTROID_BYTES, count * CENTROID_BYTES));
    return Array.from({ length: count }, (_, at) => ({
      mean: bytes.readDoubleLE(at * CENTROID_BYTES),
      weight: bytes.readDoubleLE(at * CENTROID_BYTES + 8),
    }));
  }

  #write(position: number, centroids: readonly Centroid[]): void {
    const view = new DataView(new ArrayBuffer(centroids.length * CENTROID_BYTES));
    for (const [at, { mean, weight }] of centroids.entries()) {
      view.setFloat64(at * CENTROID_BYTES, mean, /* littleEndian */ true);
      view.setFloat64(at * CENTROID_BYTES + 8, weight, /* littleEndian */ true);
    }
    this.#sketch.write(position * CENTROID_BYTES, fromUint8Array(new Uint8Array(view.buffer)));
  }
}
