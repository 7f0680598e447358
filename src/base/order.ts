import type { Bytes } from "./bytes.ts";

/** Fewer texts than this are sorted by comparison. */
const RADIX_SORT_MIN = 32;
/** The radix. Each byte of a prefix becomes a digit: the byte plus 1, or 0 after the text's end. */
const BASE = 257;
const PREFIX_BYTES_MAX = 4;
/**
 * The limit on the depth of recursion. Texts that are still tied there are sorted by comparison.
 */
const LEVELS_MAX = 32;

/** The most texts that are processed between two calls of `step`, which takes about 10 ms. */
const STEPS_PER_REPORT = 32_768;

/** A sort in progress. `order` holds indexes into `texts`, and only `order` is rearranged. */
export interface TextOrder {
  readonly texts: readonly Bytes[];
  readonly order: Uint32Array;
  readonly descending: boolean;
  /** Called regularly with the number of steps since the last call. */
  readonly step: (count: number) => void;
}

/** The indexes 0, 1, 2, … */
export function identityOrder(count: number): Uint32Array {
  return new Uint32Array(count).map((_, at) => at);
}

/** The items at these indexes. */
export function itemsAt<T>(items: readonly T[], order: Uint32Array): T[] {
  const found: T[] = [];
  for (let i = 0; i < order.length; i++) found.push(items[order[i]]);
  return found;
}

/**
 * Sorts the indexes [from, to) of `order` by their texts. The sort is stable.
 *
 * It is a radix sort: by the first bytes of each text, then by the next bytes among equal ones.
 * Sorting numbers is many times as fast as comparing strings, which are scattered in memory. In a
 * recursive call, the texts share their first `depth` bytes, and `level` counts the recursions.
 */
export function orderTexts(
  job: TextOrder,
  from: number,
  to: number,
  depth = 0,
  level = 0,
): void {
  if (to - from < RADIX_SORT_MIN) return orderByInsertion(job, from, to);
  if (level === LEVELS_MAX) return orderBySort(job, from, to);
  const { order, descending, step } = job;
  // A prefix and an index must fit into one number.
  const prefixLimit = Number.MAX_SAFE_INTEGER / (to - from);
  const length = BASE ** PREFIX_BYTES_MAX < prefixLimit ? PREFIX_BYTES_MAX : PREFIX_BYTES_MAX - 1;
  const largest = BASE ** length - 1; // The largest prefix of `length` bytes.
  const start = depth + commonBytes(job, from, to, depth);
  const keys = new Float64Array(to - from);
  for (let i = 0; i < keys.length; i++) {
    if (i % STEPS_PER_REPORT === STEPS_PER_REPORT - 1) step(STEPS_PER_REPORT);
    const prefix = prefixAt(job.texts[order[from + i]], start, length);
    keys[i] = descending ? largest - prefix : prefix;
  }
  step(keys.length % STEPS_PER_REPORT);
  orderNumbers(order, keys, from, (key, begin, end) => {
    // Texts that end within this prefix are equal.
    const endsInPrefix = (descending ? largest - key : key) % BASE === 0;
    if (!endsInPrefix) orderTexts(job, begin, end, start + length, level + 1);
  });
}

/**
 * Sorts the indexes of `order` from `from` on by their keys, and calls `onEqualKeys` for each run
 * of equal keys. Keys are non-negative integers. The largest key times the number of keys must be a
 * safe integer.
 */
export function orderNumbers(
  order: Uint32Array,
  keys: Float64Array,
  from: number,
  onEqualKeys: (key: number, from: number, to: number) => void,
): void {
  const count = keys.length;
  const unsorted = order.slice(from, from + count);
  // Pack each position into its key, so that the native sort of numbers is enough.
  for (let i = 0; i < count; i++) keys[i] = keys[i] * count + i;
  keys.sort();
  let runStart = 0;
  let key = -1;
  for (let i = 0; i <= count; i++) {
    const nextKey = i < count ? quotient(keys[i], count) : -1;
    if (nextKey !== key) {
      if (i - runStart > 1) onEqualKeys(key, from + runStart, from + i);
      runStart = i;
      key = nextKey;
    }
    if (i < count) order[from + i] = unsorted[keys[i] - nextKey * count];
  }
}

function quotient(value: number, divisor: number): number {
  const result = Math.floor(value / divisor);
  // The division may have been rounded up.
  return result * divisor > value ? result - 1 : result;
}

function orderByInsertion({ texts, order, descending }: TextOrder, from: number, to: number): void {
  for (let i = from + 1; i < to; i++) {
    const index = order[i];
    const text = texts[index];
    let at = i;
    for (; at > from; at--) {
      const other = texts[order[at - 1]];
      if (descending ? text <= other : text >= other) break;
      order[at] = order[at - 1];
    }
    order[at] = index;
  }
}

function orderBySort({ texts, order, descending }: TextOrder, from: number, to: number): void {
  const sign = descending ? -1 : 1;
  const compare = (a: number, b: number) =>
    texts[a] === texts[b] ? 0 : texts[a] < texts[b] ? -sign : sign;
  order.set(Array.from(order.subarray(from, to)).sort(compare), from);
}

function prefixAt(text: Bytes, at: number, length: number): number {
  let prefix = 0;
  for (let i = at; i < at + length; i++) {
    prefix = prefix * BASE + (i < text.length ? text.charCodeAt(i) + 1 : 0);
  }
  return prefix;
}

/** The number of bytes after `depth` that are equal in all texts. */
function commonBytes(
  { texts, order }: TextOrder,
  from: number,
  to: number,
  depth: number,
): number {
  const first = texts[order[from]];
  let end = first.length;
  for (let i = from + 1; i < to && end > depth; i++) {
    const text = texts[order[i]];
    let at = depth;
    while (at < end && at < text.length && text.charCodeAt(at) === first.charCodeAt(at)) at++;
    end = at;
  }
  return end - depth;
}
