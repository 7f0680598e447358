import type { Bytes } from "./bytes.ts";

/** Encodes an unsigned integer below 2^53 as little-endian. */
export function littleEndian(value: number, size: number): Bytes {
  if (size > 4 || (value | 0) !== value) return signed(BigInt(value), size);
  let text = "";
  for (let at = 0; at < size; at++) text += String.fromCharCode((value >> (8 * at)) & 0xff);
  return text;
}

/** Encodes an integer as little-endian. */
export function signed(value: bigint, size: number): Bytes {
  let text = "";
  let left = BigInt.asUintN(8 * size, value);
  for (let i = 0; i < size; i++) {
    text += String.fromCharCode(Number(left & 0xffn));
    left >>= 8n;
  }
  return text;
}
