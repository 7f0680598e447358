/*
 * Each element of a listpack is followed by its size, 7 bits to a byte. For the three sizes that
 * exactly fill these bytes, Redis up to 8.6 and Valkey up to 9.0 put a zero byte in front: the long
 * form. Redis 8.8 and Valkey 9.1 do not: the short form. A server accepts the other form when it
 * loads it, and crashes when it reads the element.
 */

export type BackLengthForm = "long" | "short";

/** The bytes before a string of 4096 bytes or more. */
const HEADER_BYTES = 5;

/** The length of the shortest string whose element has two forms. */
export const AMBIGUOUS_LENGTH_MIN = 2 ** 14 - 1 - HEADER_BYTES;

/** Whether an element of this size, with its header, has two forms. */
export function isAmbiguousSize(size: number): boolean {
  return size === 2 ** 14 - 1 || size === 2 ** 21 - 1 || size === 2 ** 28 - 1;
}

/** Whether the element of a string of this length has two forms. */
export function isAmbiguousLength(length: number): boolean {
  return isAmbiguousSize(length + HEADER_BYTES);
}
