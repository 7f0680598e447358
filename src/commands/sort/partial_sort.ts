type Part = readonly [start: number, end: number];

/** A shorter part is sorted by insertion. */
const QUICKSORT_SIZE_MIN = 7;
/** The pivot of a longer part is the median of three medians. */
const MEDIAN_OF_THREE_SIZE_MAX = 40;

/** Returns a negative number if a comes first, and 0 if they are equal. */
type Compare<T> = (a: T, b: T) => number;

/**
 * Sorts an array only until its first `count` items are in place. Equal items come in the same
 * order as in Redis's partial sort: Bentley and McIlroy's quicksort ("Engineering a sort function",
 * 1993), which skips the parts beyond `count`.
 */
export function partialSort<T>(items: T[], count: number, compare: Compare<T>): void {
  // Use an explicit stack, because in the worst case recursion would be as deep as the array is
  // long.
  const parts: Part[] = [[0, items.length]];
  for (let part = parts.pop(); part !== undefined; part = parts.pop()) {
    for (const [start, end] of partition(items, part, compare)) {
      if (end - start > 1 && start < count) parts.push([start, end]);
    }
  }
}

/** Sorts a short part, or splits it at a pivot. Returns the unsorted parts, the last one first. */
function partition<T>(items: T[], [start, end]: Part, compare: Compare<T>): readonly Part[] {
  if (end - start < QUICKSORT_SIZE_MIN) {
    for (let i = start + 1; i < end; i++) {
      for (let at = i; at > start && compare(items[at - 1], items[at]) > 0; at--) {
        swap(items, at, at - 1);
      }
    }
    return [];
  }
  swap(items, start, pivotOf(items, start, end, compare));
  // Items equal to the pivot gather at both ends. Between them, smaller items precede larger ones.
  const last = end - 1;
  let equalLeft = start + 1;
  let left = start + 1;
  let right = last;
  let equalRight = last;
  for (;;) {
    for (; left <= right; left++) {
      const order = compare(items[left], items[start]);
      if (!(order <= 0)) break;
      if (order === 0) swap(items, equalLeft++, left);
    }
    for (; left <= right; right--) {
      const order = compare(items[right], items[start]);
      if (!(order >= 0)) break;
      if (order === 0) swap(items, right, equalRight--);
    }
    if (left > right) break;
    swap(items, left++, right--);
  }
  const smallerCount = left - equalLeft;
  const largerCount = equalRight - right;
  swapBlocks(items, start, left, Math.min(equalLeft - start, smallerCount));
  swapBlocks(items, left, end, Math.min(largerCount, last - equalRight));
  return [[end - largerCount, end], [start, start + smallerCount]];
}

/** Returns the index of the pivot for a part. */
function pivotOf<T>(items: T[], start: number, end: number, compare: Compare<T>): number {
  const size = end - start;
  const median = (a: number, b: number, c: number): number => {
    if (compare(items[a], items[b]) < 0) {
      if (compare(items[b], items[c]) < 0) return b;
      return compare(items[a], items[c]) < 0 ? c : a;
    }
    if (compare(items[b], items[c]) > 0) return b;
    return compare(items[a], items[c]) < 0 ? a : c;
  };
  let middle = start + (size >> 1);
  if (size === QUICKSORT_SIZE_MIN) return middle;
  let first = start;
  let last = end - 1;
  if (size > MEDIAN_OF_THREE_SIZE_MAX) {
    const step = size >> 3;
    first = median(first, first + step, first + 2 * step);
    middle = median(middle - step, middle, middle + step);
    last = median(last - 2 * step, last - step, last);
  }
  return median(first, middle, last);
}

function swap<T>(items: T[], a: number, b: number): void {
  [items[a], items[b]] = [items[b], items[a]];
}

/** Swaps the `size` items from `start` on with the `size` items before `end`. */
function swapBlocks<T>(items: T[], start: number, end: number, size: number): void {
  for (let i = 0; i < size; i++) swap(items, start + i, end - size + i);
}
