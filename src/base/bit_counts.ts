import { asBuffer, type Bytes, writeBytes } from "./bytes.ts";

/**
 * A shared scratch buffer that `loadWords` fills with a chunk of a string. Reading 32-bit words is
 * four times as fast as reading single bytes.
 */
export const words = new Int32Array(16 * 1024);
const chunk = asBuffer(new Uint8Array(words.buffer));

/**
 * Puts the bytes [start, end) into `words`, as many as fit, and fills the last word with `filler`.
 * Returns the number of words.
 */
export function loadWords(
  bytes: Bytes | Uint8Array,
  start: number,
  end: number,
  filler: number,
): number {
  const length = Math.min(chunk.length, end - start);
  if (typeof bytes === "string") writeBytes(chunk, bytes.slice(start, start + length), 0);
  else chunk.set(bytes.subarray(start, start + length));
  const count = Math.ceil(length / 4);
  chunk.fill(filler, length, 4 * count);
  return count;
}

/** The number of set bits in a string or an array. */
export function countOnes(bytes: Bytes | Uint8Array): number {
  let count = 0;
  for (let start = 0; start < bytes.length; start += chunk.length) {
    count += countOnesInWords(loadWords(bytes, start, bytes.length, /* filler */ 0));
  }
  return count;
}

/**
 * Adds four words at a time with carry-save adders, so that only their carry needs a `population`
 * (the method of Harley and Seal). `ones` and `twos` are the lower digits of 32 parallel counters.
 */
function countOnesInWords(wordCount: number): number {
  let ones = 0;
  let twos = 0;
  let fours = 0;
  let at = 0;
  for (; at + 4 <= wordCount; at += 4) {
    const firstSum = words[at] ^ words[at + 1];
    const firstCarry = (words[at] & words[at + 1]) | (ones & firstSum);
    ones ^= firstSum;
    const secondSum = words[at + 2] ^ words[at + 3];
    const secondCarry = (words[at + 2] & words[at + 3]) | (ones & secondSum);
    ones ^= secondSum;
    const carrySum = firstCarry ^ secondCarry;
    fours += population((firstCarry & secondCarry) | (twos & carrySum));
    twos ^= carrySum;
  }
  let count = 4 * fours + 2 * population(twos) + population(ones);
  for (; at < wordCount; at++) count += population(words[at]);
  return count;
}

/** The number of set bits in a word, summed in parallel over pairs, nibbles and bytes (SWAR). */
export function population(word: number): number {
  const pairs = (word - ((word >>> 1) & 0x55555555)) | 0;
  const nibbles = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333);
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}

/** The number of zero bits below the lowest set bit. */
export function trailingZeros(value: number): number {
  return 31 - Math.clz32(value & -value);
}
