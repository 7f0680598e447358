/**
 * The numbers of items in consecutive blocks, as a Fenwick tree: the block of a rank is found, and
 * a count changed, in O(log n). A change of the last block takes O(1).
 */
export class BlockCounts {
  /** How many items of the block that `find` has returned come before the rank. */
  rest = 0;
  /** At index i - 1: the sum of the `i & -i` blocks that end with block i - 1. */
  readonly #sums: number[] = [];

  get length(): number {
    return this.#sums.length;
  }

  /** Adds a block at the end. */
  push(count: number): void {
    const end = this.#sums.length + 1;
    this.#sums.push(count + this.#others(end));
  }

  /** Keeps at most the first `length` blocks. */
  truncate(length: number): void {
    if (length < this.#sums.length) this.#sums.length = length;
  }

  at(block: number): number {
    return this.#sums[block] - this.#others(block + 1);
  }

  /** The number of items in the blocks before this one. */
  before(block: number): number {
    let count = 0;
    for (let end = block; end > 0; end -= end & -end) count += this.#sums[end - 1];
    return count;
  }

  add(block: number, by: number): void {
    const sums = this.#sums;
    for (let end = block + 1; end <= sums.length; end += end & -end) sums[end - 1] += by;
  }

  /** The block of the item with this rank, from 0. Sets `rest`. */
  find(rank: number): number {
    const sums = this.#sums;
    let block = 0;
    for (let step = 1 << (31 - Math.clz32(sums.length)); step > 0; step >>= 1) {
      if (block + step > sums.length || sums[block + step - 1] > rank) continue;
      block += step;
      rank -= sums[block - 1];
    }
    this.rest = rank;
    return block;
  }

  /** What the sum that ends with block `end` - 1 has of other blocks. */
  #others(end: number): number {
    let sum = 0;
    for (let step = 1; step < (end & -end); step <<= 1) sum += this.#sums[end - step - 1];
    return sum;
  }
}

/**
 * Draws `count` of `size` elements, each by one random number from those that are left. Returns the
 * ranks that they had before any was taken.
 */
export function drawWithoutReturn(random: () => number, size: number, count: number): number[] {
  const counts = new BlockCounts();
  for (let left = size; left > 0; left -= 32) counts.push(Math.min(32, left));
  /** A bit for each element that was taken. */
  const taken = new Int32Array(counts.length);
  const ranks: number[] = [];
  while (ranks.length < count) {
    const block = counts.find(Math.floor(random() * (size - ranks.length)));
    let free = ~taken[block];
    for (let { rest } = counts; rest > 0; rest--) free &= free - 1;
    const bit = free & -free;
    taken[block] |= bit;
    counts.add(block, -1);
    ranks.push(block * 32 + 31 - Math.clz32(bit));
  }
  return ranks;
}
