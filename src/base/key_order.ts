/** Up to this many indexes are sorted by insertion. */
const INSERTION_SORT_MAX = 16;
/** The maximum depth of splitting into buckets. A bucket that is still large is merge-sorted. */
const DISTRIBUTIONS_MAX = 3;
/** The number of steps between two progress reports. It is a power of two. */
const REPORT_STEPS = 4096;

export interface KeyOrderOptions {
  /** Only the indexes from this one on are sorted. */
  readonly from?: number;
  /** Compares two indexes that have equal keys. By default, the lower index comes first. */
  readonly tie?: (a: number, b: number) => number;
  /** Called regularly with the number of steps since the last call. */
  readonly step?: (count: number) => void;
}

/**
 * Returns the indexes below `to`, in ascending order of their keys. No key may be NaN.
 *
 * This is a bucket sort. It takes linear time if the keys are spread evenly, as hashes, insertion
 * numbers and most scores are. Crowded buckets are merge-sorted, which bounds the worst case.
 */
export function orderByKeys(
  keys: Float64Array,
  to: number,
  options: KeyOrderOptions = {},
): Int32Array {
  const { from = 0 } = options;
  const order = new Int32Array(to - from);
  for (let i = 0; i < order.length; i++) order[i] = from + i;
  new KeySorter(keys, order, options).sort(0, order.length, DISTRIBUTIONS_MAX);
  return order;
}

class KeySorter {
  readonly #keys: Float64Array;
  readonly #order: Int32Array;
  readonly #tie: KeyOrderOptions["tie"];
  readonly #step: KeyOrderOptions["step"];
  /** Temporary space for the part of `#order` that is being rearranged. */
  #scratch: Int32Array | undefined;

  constructor(keys: Float64Array, order: Int32Array, { tie, step }: KeyOrderOptions) {
    this.#keys = keys;
    this.#order = order;
    this.#tie = tie;
    this.#step = step;
  }

  /** Sorts the positions [from, to) of the order. */
  sort(from: number, to: number, distributionsLeft: number): void {
    if (to - from <= INSERTION_SORT_MAX) return this.#sortByInsertion(from, to);
    const ends = distributionsLeft > 0 ? this.#distribute(from, to) : undefined;
    if (ends === undefined) return this.#sortByMerging(from, to);
    for (let bucket = 0, start = from; start < to; bucket++) {
      const end = from + ends[bucket];
      if (end - start > 1) this.sort(start, end, distributionsLeft - 1);
      start = end;
    }
  }

  /**
   * Groups the indexes into buckets of equal width, and returns the end of each bucket. Returns
   * undefined if the finite keys are all equal, or if their range overflows.
   */
  #distribute(from: number, to: number): Int32Array | undefined {
    const keys = this.#keys;
    const order = this.#order;
    let low = Infinity;
    let high = -Infinity;
    for (let i = from; i < to; i++) {
      const key = keys[order[i]];
      if (key < low && key !== -Infinity) low = key;
      if (key > high && key !== Infinity) high = key;
    }
    const lastBucket = to - from - 1;
    const scale = lastBucket / (high - low);
    if (!(scale > 0 && scale < Infinity)) return undefined;
    const scratch = this.#copyToScratch(from, to);
    // A counting sort. The three loops turn `offsets` into the buckets' sizes (shifted by one),
    // their starts, and their ends, counted from `from`.
    const offsets = new Int32Array(lastBucket + 2);
    for (let i = from; i < to; i++) {
      offsets[bucketOf((keys[scratch[i]] - low) * scale, lastBucket) + 1]++;
      this.#reportProgress(i);
    }
    for (let bucket = 1; bucket <= lastBucket; bucket++) offsets[bucket] += offsets[bucket - 1];
    for (let i = from; i < to; i++) {
      order[from + offsets[bucketOf((keys[scratch[i]] - low) * scale, lastBucket)]++] = scratch[i];
      this.#reportProgress(i);
    }
    return offsets;
  }

  #sortByInsertion(from: number, to: number): void {
    const order = this.#order;
    for (let next = from + 1; next < to; next++) {
      const index = order[next];
      let at = next;
      for (; at > from && this.#isBefore(index, order[at - 1]); at--) order[at] = order[at - 1];
      order[at] = index;
      this.#reportProgress(next);
    }
  }

  #sortByMerging(from: number, to: number): void {
    const order = this.#order;
    const middle = (from + to) >>> 1;
    this.sort(from, middle, /* distributionsLeft */ 0);
    this.sort(middle, to, /* distributionsLeft */ 0);
    if (!this.#isBefore(order[middle], order[middle - 1])) return;
    const scratch = this.#copyToScratch(from, middle);
    for (let at = from, left = from, right = middle; left < middle; at++) {
      const takesRight = right < to && this.#isBefore(order[right], scratch[left]);
      order[at] = takesRight ? order[right++] : scratch[left++];
      this.#reportProgress(at);
    }
  }

  #copyToScratch(from: number, to: number): Int32Array {
    const order = this.#order;
    const scratch = this.#scratch ??= new Int32Array(order.length);
    for (let i = from; i < to; i++) scratch[i] = order[i];
    return scratch;
  }

  #isBefore(a: number, b: number): boolean {
    const keys = this.#keys;
    if (keys[a] !== keys[b]) return keys[a] < keys[b];
    return this.#tie !== undefined && this.#tie(a, b) < 0;
  }

  /** Each pass visits consecutive positions, so it reports once per REPORT_STEPS of them. */
  #reportProgress(position: number): void {
    if ((position & (REPORT_STEPS - 1)) === REPORT_STEPS - 1) this.#step?.(REPORT_STEPS);
  }
}

/** Infinite keys belong to the first and the last bucket. */
function bucketOf(position: number, lastBucket: number): number {
  if (position <= 0) return 0;
  return position >= lastBucket ? lastBucket : position | 0;
}
