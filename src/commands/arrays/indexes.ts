import type { Bytes } from "../../base/bytes.ts";
import { INT64_MAX, toUint64, type Uint64, UINT64_MAX } from "../../base/int64.ts";
import { BigNumberReply, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { ARRAY, type PagedArray } from "../../storage/arrays/array.ts";
import { fail, orFail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";

/** The highest index of an array. */
export const INDEX_MAX: bigint = UINT64_MAX - 1n;
const INDEX = /^[ \t-\r]*\+?0*(\d{1,20})$/;

/** Parses an index as C's strtoull does, but without a minus sign. */
export function parseIndex(text: Bytes, max = INDEX_MAX): Uint64 {
  const digits = INDEX.exec(text)?.[1];
  // A number with fewer than 16 digits is a safe integer.
  if (digits !== undefined && digits.length < 16) return Number(digits);
  if (digits === undefined || BigInt(digits) > max) fail("invalid array index");
  return toUint64(BigInt(digits));
}

/** An index as a reply. Beyond 63 bits it cannot be a RESP integer, so it is a big number. */
export function indexReply({ version }: DataContext, index: Uint64): Reply {
  if (typeof index === "number" || index <= INT64_MAX) return index;
  return version < SINCE.bigArrayIndexes ? String(index) : new BigNumberReply(String(index));
}

export function previousIndex(index: Uint64): Uint64 {
  return typeof index === "number" ? index - 1 : toUint64(index - 1n);
}

export function remainder(index: Uint64, size: Uint64): Uint64 {
  if (typeof index === "number" && typeof size === "number") return index % size;
  return toUint64(BigInt(index) % BigInt(size));
}

export function ascending(a: Uint64, b: Uint64): [low: Uint64, high: Uint64] {
  return a <= b ? [a, b] : [b, a];
}

/** The array at a key, if there is one. Refuses another type. */
export function arrayAt(context: DataContext, key: Bytes): PagedArray | undefined {
  return orFail(context.read(key, ARRAY));
}

/** The array at a key, which is empty if the key is missing. Refuses another type. */
export function arrayToEdit(context: DataContext, key: Bytes): PagedArray {
  return orFail(context.edit(key, ARRAY));
}

/** Yields the indexes in descending order from `from`, and wraps from 0 to the last index. */
export function* indexesBackwards(from: Uint64, length: Uint64): Generator<Uint64> {
  for (let index = from;; index = previousIndex(index === 0 ? length : index)) yield index;
}
