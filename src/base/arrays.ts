/*
 * Replacements for `push(...items)`, `Math.max(...numbers)` and the like. Spread arguments go on
 * the stack, which overflows at about 100,000 arguments.
 */

/** Appends the items to `array`. */
export function pushAll<T>(array: T[], items: Iterable<T>): void {
  for (const item of items) array.push(item);
}

/** Replaces `count` items from `start` on with `items`. Returns the removed ones. */
export function spliceAll<T>(array: T[], start: number, count: number, items: readonly T[]): T[] {
  if (items.length === 0) return array.splice(start, count);
  if (items.length === 1) return array.splice(start, count, items[0]);
  if (items.length === 2) return array.splice(start, count, items[0], items[1]);
  const rest = array.splice(start + count);
  const removed = array.splice(start);
  pushAll(array, items);
  pushAll(array, rest);
  return removed;
}

/** The greatest of the numbers and `floor`. */
export function maxOf(numbers: Iterable<number>, floor = -Infinity): number {
  for (const number of numbers) floor = Math.max(floor, number);
  return floor;
}

/** The least of the numbers and `ceiling`. */
export function minOf(numbers: Iterable<number>, ceiling = Infinity): number {
  for (const number of numbers) ceiling = Math.min(ceiling, number);
  return ceiling;
}

/** `map` for any iterable, item by item. */
export function* mapped<T, R>(items: Iterable<T>, convert: (item: T) => R): Generator<R> {
  for (const item of items) yield convert(item);
}

/** The index of the first of ascending `numbers` that is at least `value`, or their length. */
export function lowerBound(numbers: readonly number[], value: number): number {
  let low = 0;
  let high = numbers.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (numbers[middle] < value) low = middle + 1;
    else high = middle;
  }
  return low;
}
