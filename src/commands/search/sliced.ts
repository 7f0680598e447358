/** Operations on long arrays that yield when the slice has ended. */

import { COST, type TaskContext } from "./task.ts";

/** The part of a task's context that tells when its time slice has ended. */
export type TimeSlice = Pick<TaskContext, "shouldYield">;

/** The number of items that are sorted without a pause. */
const RUN_ITEMS = 256;

/** Like `map`, for a function that takes a few microseconds. */
export function* mapInSlices<T, U>(
  items: readonly T[],
  convert: (item: T) => U,
  slice: TimeSlice,
): Generator<undefined, U[]> {
  const results: U[] = [];
  for (const item of items) {
    results.push(convert(item));
    if (slice.shouldYield(COST.small)) yield;
  }
  return results;
}

/** A stable merge sort, in place. */
export function* sortInSlices<T>(
  items: T[],
  compare: (a: T, b: T) => number,
  slice: TimeSlice,
): Generator<undefined, T[]> {
  if (items.length <= RUN_ITEMS) {
    if (slice.shouldYield(items.length)) yield;
    return items.sort(compare);
  }
  const left = yield* sortInSlices(items.slice(0, items.length >> 1), compare, slice);
  const right = yield* sortInSlices(items.slice(items.length >> 1), compare, slice);
  let leftAt = 0;
  let rightAt = 0;
  for (let at = 0; at < items.length; at++) {
    const isLeft = rightAt === right.length ||
      (leftAt < left.length && compare(left[leftAt], right[rightAt]) <= 0);
    items[at] = isLeft ? left[leftAt++] : right[rightAt++];
    if (slice.shouldYield()) yield;
  }
  return items;
}
