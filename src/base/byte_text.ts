/**
 * Transformations of byte strings of any length. `replace` with a global pattern needs up to 100
 * bytes of memory per match, so it suits only short texts.
 */

import { type Bytes, isAscii, sliceBytes, toBuffer } from "./bytes.ts";

const LETTERS = 26;
const SPACE = 32;
const UPPER_A = 65;
const LOWER_A = 97;
const BACKSLASH = 92;

/** Converts ASCII letters to lower case, and keeps all other bytes. */
export function lowerAscii(text: Bytes): Bytes {
  return isAscii(text) ? text.toLowerCase() : convertCase(text, UPPER_A, LOWER_A);
}

/** Converts ASCII letters to upper case, and keeps all other bytes. */
export function upperAscii(text: Bytes): Bytes {
  return convertCase(text, LOWER_A, UPPER_A);
}

function convertCase(text: Bytes, fromA: number, toA: number): Bytes {
  const bytes = toBuffer(text);
  for (let at = 0; at < bytes.length; at++) {
    if (bytes[at] >= fromA && bytes[at] < fromA + LETTERS) bytes[at] += toA - fromA;
  }
  return sliceBytes(bytes, 0, bytes.length);
}

/** Replaces each CR and LF with a space. */
export function withoutLineBreaks(text: Bytes): Bytes {
  if (!/[\r\n]/.test(text)) return text;
  const bytes = toBuffer(text);
  for (let at = 0; at < bytes.length; at++) {
    if (text[at] === "\r" || text[at] === "\n") bytes[at] = SPACE;
  }
  return sliceBytes(bytes, 0, bytes.length);
}

/** Removes the backslashes that escape characters. */
export function withoutEscapes(text: Bytes): Bytes {
  if (!text.includes("\\")) return text;
  const bytes = toBuffer(text);
  let end = 0;
  for (let at = 0; at < bytes.length; at++) {
    if (bytes[at] === BACKSLASH && at + 1 < bytes.length) at++;
    bytes[end++] = bytes[at];
  }
  return sliceBytes(bytes, 0, end);
}
