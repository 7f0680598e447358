/** Counts values in buckets by size, for percentiles. The counts of several nodes can be summed. */
export class Histogram {
  /** Upper bounds of the buckets, ascending. One more bucket takes all larger values. */
  readonly bounds: readonly number[];
  /** The number of values in each bucket (not cumulative), including the overflow bucket. */
  readonly counts: Float64Array;
  sum = 0;
  count = 0;
  /**
   * The bucket of the last value. The search starts there, because the next value is usually near.
   */
  #lastBucket = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Float64Array(bounds.length + 1);
  }

  observe(value: number): void {
    const { bounds } = this;
    let bucket = this.#lastBucket;
    while (bucket > 0 && value <= bounds[bucket - 1]) bucket--;
    while (bucket < bounds.length && value > bounds[bucket]) bucket++;
    this.#lastBucket = bucket;
    this.counts[bucket]++;
    this.sum += value;
    this.count++;
  }

  /**
   * The upper bound of the bucket that holds the value at a percentile (0 to 100). The last bucket
   * has only a lower bound, which is returned.
   */
  percentile(percent: number): number {
    const rank = Math.max(1, Math.ceil(this.count * percent / 100));
    let cumulativeCount = 0;
    for (let bucket = 0; bucket < this.bounds.length; bucket++) {
      cumulativeCount += this.counts[bucket];
      if (cumulativeCount >= rank) return this.bounds[bucket];
    }
    return this.bounds[this.bounds.length - 1];
  }
}

/** Bounds for the times of requests and writes to disk, milliseconds. */
// deno-fmt-ignore
export const TIME_BOUNDS_MS: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000,
];

/** The largest recent value: of the current period and the previous one. */
export class RecentMax {
  readonly #periodMs: number;
  #currentMax = 0;
  #previousMax = 0;
  #periodStartMs = 0;

  constructor(periodMs: number) {
    this.#periodMs = periodMs;
  }

  get value(): number {
    return Math.max(this.#currentMax, this.#previousMax);
  }

  add(value: number): void {
    if (value > this.#currentMax) this.#currentMax = value;
  }

  tick(nowMs: number): void {
    if (nowMs - this.#periodStartMs < this.#periodMs) return;
    this.#periodStartMs = nowMs;
    this.#previousMax = this.#currentMax;
    this.#currentMax = 0;
  }

  reset(): void {
    this.#currentMax = this.#previousMax = 0;
  }
}
