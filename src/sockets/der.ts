// Splits and joins ASN.1 values in DER (ITU-T X.690) that are known to be well-formed. The checks of
// certificates need the exact bytes of their parts, and a library would delay each node's start.
import { Buffer } from "node:buffer";

/** The first byte of a value of each type. */
export const TAG = { bits: 0x03, sequence: 0x30 } as const;
/** A length from this on is written as this flag plus its number of bytes, and then those bytes. */
const LONG_LENGTH = 0x80;

/** The values within a value, each with its tag and length. */
export function partsOf(value: Uint8Array): Uint8Array[] {
  const parts: Uint8Array[] = [];
  let at = contentAt(value, 0).start;
  while (at < value.length) {
    const { end } = contentAt(value, at);
    parts.push(value.subarray(at, end));
    at = end;
  }
  return parts;
}

/** What follows the tag and length of a value. */
export function contentOf(value: Uint8Array): Uint8Array {
  return value.subarray(contentAt(value, 0).start);
}

function contentAt(
  bytes: Uint8Array,
  at: number,
): { readonly start: number; readonly end: number } {
  const first = bytes[at + 1];
  if (first < LONG_LENGTH) return { start: at + 2, end: at + 2 + first };
  const lengthBytes = first - LONG_LENGTH;
  let length = 0;
  for (let i = 0; i < lengthBytes; i++) length = length * 256 + bytes[at + 2 + i];
  return { start: at + 2 + lengthBytes, end: at + 2 + lengthBytes + length };
}

/** A SEQUENCE of values. */
export function encodeSequence(parts: readonly Uint8Array[]): Uint8Array {
  return encodeValue(TAG.sequence, Buffer.concat(parts));
}

/** A BIT STRING of whole bytes. Its first byte counts the unused bits. */
export function encodeBitString(bytes: Uint8Array): Uint8Array {
  return encodeValue(TAG.bits, Buffer.concat([Uint8Array.of(0), bytes]));
}

/** A value with less than 64 KiB of content. */
function encodeValue(tag: number, content: Uint8Array): Uint8Array {
  const { length } = content;
  const digits = length > 0xff ? [length >>> 8, length & 0xff] : [length];
  const header = length < LONG_LENGTH
    ? [tag, length]
    : [tag, LONG_LENGTH + digits.length, ...digits];
  return Buffer.concat([Uint8Array.from(header), content]);
}
