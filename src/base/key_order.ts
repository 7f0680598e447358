/** Up to this many indexes are sorted by insertion. */
const FEW = 16;
/** The maximum depth of splitting into buckets. A bucket that is still large is merge-sorted. */
const DISTRIBUTIONS_MAX = 3;
/** The number of steps between two progress reports. It is a power of two. */
const STEPS = 4096;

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
  #spare: Int32Array | undefined;

  constructor(keys: Float64Array, order: Int32Array, { tie, step }: KeyOrderOptions) {
    this.#keys = keys;
    this.#order = order;
    this.#tie = tie;
    this.#step = step;
  }

  /** Sorts the positions [from, to) of the order. */
  sort(from: number, to: number, distributionsLeft: number): void {
    if (to - from <= FEW) return this.#sortByInsertion(from, to);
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
    const last = to - from - 1;
    const scale = last / (high - low);
    if (!(scale > 0 && scale < Infinity)) return undefined;
    const spare = this.#copyToSpare(from, to);
    const places = new Int32Array(last + 2);
    for (let i = from; i < to; i++) {
      places[bucketOf((keys[spare[i]] - low) * scale, last) + 1]++;
      this.#progress(i);
    }
    for (let bucket = 1; bucket <= last; bucket++) places[bucket] += places[bucket - 1];
    for (let i = from; i < to; i++) {
      order[from + places[bucketOf((keys[spare[i]] - low) * scale, last)]++] = spare[i];
      this.#progress(i);
    }
    return places;
  }

  #sortByInsertion(from: number, to: number): void {
    const order = this.#order;
    for (let next = from + 1; next < to; next++) {
      const index = order[next];
      let at = next;
      for (; at > from && this.#isBefore(index, order[at - 1]); at--) order[at] = order[at - 1];
      order[at] = index;
      this.#progress(next);
    }
  }

  #sortByMerging(from: number, to: number): void {
    const order = this.#order;
    const middle = (from + to) >>> 1;
    this.sort(from, middle, 0);
    this.sort(middle, to, 0);
    if (!this.#isBefore(order[middle], order[middle - 1])) return;
    const spare = this.#copyToSpare(from, middle);
    for (let at = from, left = from, right = middle; left < middle; at++) {
      const takesRight = right < to && this.#isBefore(order[right], spare[left]);
      order[at] = takesRight ? order[right++] : spare[left++];
      this.#progress(at);
    }
  }

  #copyToSpare(from: number, to: number): Int32Array {
    const order = this.#order;
    const spare = this.#spare ??= new Int32Array(order.length);
    for (let i = from; i < to; i++) spare[i] = order[i];
    return spare;
  }

  #isBefore(a: number, b: number): boolean {
    const keys = this.#keys;
    if (keys[a] !== keys[b]) return keys[a] < keys[b];
    return this.#tie !== undefined && this.#tie(a, b) < 0;
  }

  /** Each pass visits consecutive positions, so it reports once for every STEPS of them. */
  #progress(position: number): void {
    if ((position & (STEPS - 1)) === STEPS - 1) this.#step?.(STEPS);
  }
}

/** Infinite keys belong to the first and the last bucket. */
function bucketOf(position: number, last: number): number {
  return position <= 0 ? 0 : position >= last ? last : position | 0;
}
