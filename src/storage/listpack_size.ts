import type { Bytes } from "../base/bytes.ts";
import { type Int64, parseInt64 } from "../base/int64.ts";

/** The size of an empty listpack: its header and end byte. */
export const LISTPACK_EMPTY_BYTES = 7;

/** The size of the length field after an element of `size` bytes in a listpack. */
export function backLengthBytes(size: number): number {
  // A byte holds 7 bits. The limits from two bytes on are one too low, as they are in Redis.
  if (size <= 127) return 1;
  if (size < 2 ** 14 - 1) return 2;
  if (size < 2 ** 21 - 1) return 3;
  return size < 2 ** 28 - 1 ? 4 : 5;
}

/** The size of an element in a listpack, in bytes. Integers are not stored as text. */
export function listpackBytes(text: Bytes): number {
  const number = parseInt64(text);
  if (number !== undefined) return listpackIntegerBytes(number);
  const { length } = text;
  const headerBytes = length < 64 ? 1 : length < 4096 ? 2 : 5;
  const size = headerBytes + length;
  return size + backLengthBytes(size);
}

/** The size of an integer in a listpack, in bytes, including its header and its length field. */
export function listpackIntegerBytes(value: Int64): number {
  if (value >= 0 && value < 128) return 2;
  if (value >= -4096 && value < 4096) return 3;
  if (value >= -(2 ** 15) && value < 2 ** 15) return 4;
  if (value >= -(2 ** 23) && value < 2 ** 23) return 5;
  return value >= -(2 ** 31) && value < 2 ** 31 ? 6 : 10;
}
