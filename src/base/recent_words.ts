import type { Buffer } from "node:buffer";
import { type Bytes, sliceBytes } from "./bytes.ts";

/** The longest string to intern. Comparing a longer one takes about as long as creating it. */
const LENGTH_MAX = 15;
const SLOTS = 512;

/** A direct-mapped cache: for each hash slot, the last short string that was seen. */
const recentStrings: Bytes[] = new Array(SLOTS).fill("");

/**
 * Like `sliceBytes`, but interns short strings that were seen recently: names of commands, options,
 * fields and hot keys. An interned string needs no allocation, and its hash is already computed.
 */
export function sliceWord(buffer: Buffer, start: number, end: number): Bytes {
  const length = end - start;
  if (length > LENGTH_MAX || length === 0) return sliceBytes(buffer, start, end);
  const partialHash = length * 67 + buffer[start] * 13 + buffer[start + (length >> 1)] * 29;
  const slot = (partialHash + buffer[end - 1] * 3) & (SLOTS - 1);
  const cached = recentStrings[slot];
  if (cached.length === length) {
    let at = length - 1;
    while (at >= 0 && buffer[start + at] === cached.charCodeAt(at)) at--;
    if (at < 0) return cached;
  }
  return recentStrings[slot] = sliceBytes(buffer, start, end);
}
