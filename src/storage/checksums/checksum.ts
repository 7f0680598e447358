import { crc32 } from "node:zlib";
import type { SqlValue } from "../sqlite/types.ts";

// These checksums are stored, so their results must never change.

/** Longer values use `crc32`. For shorter ones, calling it takes longer than the loop. */
const LOOPED_LENGTH_MAX = 32;
/** The bits of a key's checksum that do not depend on its value. 20 + 32 bits fit in a number. */
const HEAD_BITS = 20;
const WORD = 2 ** 32;
const scratch = new DataView(new ArrayBuffer(8));

/**
 * Continues a checksum (signed 32 bits) with the type and content of a value. The first word is
 * 4 * length + type, where the type is 1 for NULL, 2 for text, 3 for a blob and 4 for a number.
 */
export function mix(sum: number, value: SqlValue): number {
  if (value === null) return step(sum, 1);
  if (typeof value === "string") {
    sum = step(sum, 4 * value.length + 2);
    if (value.length > LOOPED_LENGTH_MAX) return step(sum, crc32(value));
    for (let at = 0; at < value.length; at++) sum = step(sum, value.charCodeAt(at));
    return sum;
  }
  if (typeof value === "object") {
    return step(step(sum, 4 * value.length + 3), value.length === 0 ? 0 : crc32(value));
  }
  // Adding 0 turns -0 into 0, as SQLite does when it stores the value.
  scratch.setFloat64(0, Number(value) + 0);
  return step(step(step(sum, 4), scratch.getInt32(0)), scratch.getInt32(4));
}

/** A bijection in each argument, so changing one 32-bit word always changes the checksum. */
function step(sum: number, word: number): number {
  const product = Math.imul(sum ^ word, 0x9e3779b1);
  return product ^ (product >>> 15);
}

/** The checksum of the columns of a key that scans and indexes read without its value. */
export function keyHead(
  slot: SqlValue,
  id: SqlValue,
  key: SqlValue,
  type: SqlValue,
  expireAtMs: SqlValue,
  dueAtMs: SqlValue,
): number {
  return mix(mix(mix(mix(mix(Number(slot), id), key), type), expireAtMs), dueAtMs);
}

/** The checksum of a row of `keys`: 20 bits of `head`, and 32 bits for the whole row. */
export function keyChecksum(
  head: number,
  version: SqlValue,
  value: SqlValue,
  owner: SqlValue,
  details: SqlValue,
): number {
  const whole = mix(mix(mix(mix(head, version), value), owner), details);
  return (head >>> (32 - HEAD_BITS)) * WORD + (whole >>> 0);
}

/** Whether a key's checksum was made from this head. */
export function hasHead(checksum: SqlValue, head: number): boolean {
  return typeof checksum === "number" && Math.floor(checksum / WORD) === head >>> (32 - HEAD_BITS);
}
