import type { Bytes } from "./bytes.ts";

/** A cache of the encodings of small numbers, filled on first use. */
const SMALL_WORDS: Bytes[] = new Array(4096).fill("");

/** Encodes an unsigned 32-bit number as four bytes, big-endian. */
export function word(value: number): Bytes {
  if (value >= SMALL_WORDS.length) return makeWord(value);
  const cached = SMALL_WORDS[value];
  return cached === "" ? SMALL_WORDS[value] = makeWord(value) : cached;
}

function makeWord(value: number): Bytes {
  return String.fromCharCode(value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255);
}

/** Decodes the number that `word` encoded, from index `at`. */
export function readWord(data: Bytes, at: number): number {
  const high = data.charCodeAt(at) * 2 ** 24 + (data.charCodeAt(at + 1) << 16);
  return high + (data.charCodeAt(at + 2) << 8) + data.charCodeAt(at + 3);
}

/** Encodes an unsigned integer below 2^53 as little-endian. */
export function littleEndian(value: number, size: number): Bytes {
  if (size > 4 || (value | 0) !== value) return signedLittleEndian(BigInt(value), size);
  let text = "";
  for (let at = 0; at < size; at++) text += String.fromCharCode((value >> (8 * at)) & 0xff);
  return text;
}

/** Encodes an integer as little-endian. */
export function signedLittleEndian(value: bigint, size: number): Bytes {
  let text = "";
  let rest = BigInt.asUintN(8 * size, value);
  for (let i = 0; i < size; i++) {
    text += String.fromCharCode(Number(rest & 0xffn));
    rest >>= 8n;
  }
  return text;
}

/** Decodes the little-endian number at an index. Bytes beyond the end count as 0. */
export function uint32At(bytes: Bytes, at: number): number {
  return (bytes.charCodeAt(at) | bytes.charCodeAt(at + 1) << 8 | bytes.charCodeAt(at + 2) << 16 |
    bytes.charCodeAt(at + 3) << 24) >>> 0;
}

/** Encodes an unsigned 32-bit number as four bytes, little-endian. */
export function uint32Bytes(value: number): Bytes {
  return String.fromCharCode(value & 255, value >>> 8 & 255, value >>> 16 & 255, value >>> 24);
}
