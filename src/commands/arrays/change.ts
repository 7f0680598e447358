/** The commands that change arrays. */

import type { Bytes } from "../../base/bytes.ts";
import { addUint64, parseInt64, type Uint64, UINT64_MAX } from "../../base/int64.ts";
import { type Reply, wrongArity } from "../../resp/reply.ts";
import type { PagedArray } from "../../storage/arrays/array.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import {
  arrayAt,
  arrayToEdit,
  ascending,
  INDEX_MAX,
  indexesBackwards,
  indexReply,
  parseIndex,
  previousIndex,
  remainder,
} from "./indexes.ts";

function overflows(start: Uint64, count: number): boolean {
  return typeof start === "bigint" && start + BigInt(count - 1) > INDEX_MAX;
}

/** Sets consecutive elements. Returns how many are new. */
function setFrom(array: PagedArray, start: Uint64, values: readonly Bytes[]): number {
  let added = 0;
  for (let at = 0; at < values.length; at++) {
    if (array.set(addUint64(start, at), values[at])) added++;
  }
  return added;
}

/** ARSET key index value [value ...] */
export function arset(context: DataContext, argv: readonly Bytes[]): Reply {
  const start = parseIndex(argv[2]);
  if (overflows(start, argv.length - 3)) fail("array index overflow");
  const added = setFrom(arrayToEdit(context, argv[1]), start, argv.slice(3));
  context.notify("array", "arset", argv[1]);
  return added;
}

/** ARMSET key index value [index value ...] */
export function armset(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length % 2 !== 0) return wrongArity("armset");
  const indexes = argv.filter((_, at) => at > 1 && at % 2 === 0).map((text) => parseIndex(text));
  const array = arrayToEdit(context, argv[1]);
  let added = 0;
  for (const [at, index] of indexes.entries()) if (array.set(index, argv[3 + 2 * at])) added++;
  context.notify("array", "armset", argv[1]);
  return added;
}

function deleteRanges(
  context: DataContext,
  key: Bytes,
  event: Bytes,
  ranges: readonly (readonly [Uint64, Uint64])[],
): Reply {
  const array = arrayAt(context, key);
  if (array === undefined) return 0;
  const deleted = ranges.reduce((sum, [from, to]) => sum + array.deleteRange(from, to), 0);
  if (deleted > 0) context.notify("array", event, key);
  if (array.size === 0) context.notify("generic", "del", key);
  return deleted;
}

/** ARDEL key index [index ...] */
export function ardel(context: DataContext, argv: readonly Bytes[]): Reply {
  const indexes = argv.slice(2).map((text) => parseIndex(text));
  return deleteRanges(context, argv[1], "ardel", indexes.map((index) => [index, index]));
}

/** ARDELRANGE key start end [start end ...] */
export function ardelrange(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length % 2 !== 0) return wrongArity("ardelrange");
  const ranges: [Uint64, Uint64][] = [];
  for (let at = 2; at < argv.length; at += 2) {
    ranges.push(ascending(parseIndex(argv[at]), parseIndex(argv[at + 1])));
  }
  return deleteRanges(context, argv[1], "ardelrange", ranges);
}

/** The index of the next insertion. It is above INDEX_MAX if there is none. */
export function nextIndex({ insertedAt }: PagedArray): Uint64 {
  return insertedAt === undefined ? 0 : addUint64(insertedAt, 1);
}

/** ARINSERT key value [value ...] */
export function arinsert(context: DataContext, argv: readonly Bytes[]): Reply {
  const array = arrayToEdit(context, argv[1]);
  const start = nextIndex(array);
  if (overflows(start, argv.length - 2)) fail("insert index overflow");
  setFrom(array, start, argv.slice(2));
  const last = addUint64(start, argv.length - 3);
  array.setInsertedAt(last);
  context.notify("array", "arinsert", argv[1]);
  return indexReply(context, last);
}

/** ARSEEK key index */
export function arseek(context: DataContext, argv: readonly Bytes[]): Reply {
  const index = parseIndex(argv[2], UINT64_MAX);
  const array = arrayAt(context, argv[1]);
  if (array === undefined) return 0;
  array.setInsertedAt(index === 0 ? undefined : previousIndex(index));
  context.notify("array", "arseek", argv[1]);
  return 1;
}

/** ARRING key size value [value ...] */
export function arring(context: DataContext, argv: readonly Bytes[]): Reply {
  const size = parseInt64(argv[2]) ?? fail("invalid size");
  if (size <= 0) fail("size must be positive");
  const array = arrayToEdit(context, argv[1]);
  const { length } = array;
  let next = nextIndex(array);
  const isWrapped = next !== 0 && next < length;
  // A ring that shrinks, or grows after it has wrapped, is rewritten in order from index 0.
  const isResized = size < length || (size > length && isWrapped);
  if (isResized) {
    const kept = newestOf(context, array, size);
    setFrom(array, 0, kept);
    next = kept.length;
  }
  let last: Uint64 = 0;
  let writtenEnd = next;
  for (const value of argv.slice(3)) {
    last = remainder(next, size);
    array.set(last, value);
    next = addUint64(last, 1);
    if (next > writtenEnd) writtenEnd = next;
  }
  // Remove the old elements last, because emptying the array would delete the key.
  if (isResized) array.deleteRange(writtenEnd, INDEX_MAX);
  array.setInsertedAt(last);
  context.notify("array", "arring", argv[1]);
  return indexReply(context, last);
}

/** Up to `countMax` of the newest values of a ring, back to the first gap, oldest first. */
function newestOf(context: DataContext, array: PagedArray, countMax: Uint64): Bytes[] {
  const { length, insertedAt } = array;
  const values: Bytes[] = [];
  const newest = insertedAt === undefined ? previousIndex(length) : remainder(insertedAt, length);
  for (const index of indexesBackwards(newest, length)) {
    if (values.length >= countMax || values.length >= length) break;
    const value = array.get(index);
    if (value === undefined) break;
    context.hold(ITEM_BYTES + value.length);
    values.push(value);
  }
  return values.reverse();
}
