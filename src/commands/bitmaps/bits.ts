import { countOnes, loadWords, population, words } from "../../base/bit_counts.ts";
import type { Bytes } from "../../base/bytes.ts";

/** The bit at an offset, where offset 0 is the highest bit of the first byte; 0 beyond the end. */
export function bitAt(value: Bytes, offset: number): 0 | 1 {
  const index = Math.floor(offset / 8);
  if (index >= value.length) return 0;
  return (value.charCodeAt(index) & (0x80 >> (offset % 8))) === 0 ? 0 : 1;
}

/** Counts the set bits from first to last, both inside the string; 0 for an empty range. */
export function countBits(value: Bytes, first: number, last: number): number {
  if (first > last) return 0;
  const firstByte = Math.floor(first / 8);
  const lastByte = Math.floor(last / 8);
  let count = countOnes(value.slice(firstByte, lastByte + 1));
  // Subtract the bits of the first and the last byte that are outside the range.
  count -= population(value.charCodeAt(firstByte) & ~(0xff >> (first % 8)));
  return count - population(value.charCodeAt(lastByte) & (0x7f >> (last % 8)));
}

/** The offset of the first bit from first to last that equals `bit`, or -1. */
export function firstBit(value: Bytes, bit: 0 | 1, first: number, last: number): number {
  const none = bit === 1 ? 0 : 0xff;
  const lastByte = Math.floor(last / 8);
  for (let start = Math.floor(first / 8); start <= lastByte; start += words.byteLength) {
    const length = loadWords(value, start, lastByte + 1, none);
    for (let at = 0; at < length; at++) {
      if (words[at] === (none === 0 ? 0 : -1)) continue;
      for (let byte = start + 4 * at; byte < start + 4 * at + 4; byte++) {
        const found = firstBitOfByte(value, bit, byte, first, last);
        if (found >= 0) return found;
      }
    }
  }
  return -1;
}

function firstBitOfByte(
  value: Bytes,
  bit: 0 | 1,
  byte: number,
  first: number,
  last: number,
): number {
  for (let offset = Math.max(byte * 8, first); offset <= Math.min(byte * 8 + 7, last); offset++) {
    if (bitAt(value, offset) === bit) return offset;
  }
  return -1;
}
