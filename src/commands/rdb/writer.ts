import { asBuffer, type Bytes, sliceBytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import type { Uint64 } from "../../base/uint64.ts";
import { littleEndian, signed } from "./packed.ts";

/** Writes a length or a number of elements. */
export function writeLength(length: Uint64): Bytes {
  if (length >= 2 ** 32) return "\x81" + bigEndian(length, 8);
  const small = Number(length);
  if (small < 0x40) return String.fromCharCode(small);
  if (small < 0x4000) return String.fromCharCode(0x40 | (small >> 8), small & 0xff);
  return "\x80" + bigEndian(small, 4);
}

/** Encodes an unsigned integer as big-endian. */
export function bigEndian(value: Uint64, size: number): Bytes {
  return [...signed(BigInt(value), size)].reverse().join("");
}

/** Writes a string. Integers of up to 32 bits are written as integers. */
export function writeString(text: Bytes): Bytes {
  const number = text.length <= 11 ? parseInt64(text) : undefined;
  if (typeof number === "number") {
    for (const [form, size] of [[0xc0, 1], [0xc1, 2], [0xc2, 4]]) {
      const limit = 2 ** (8 * size - 1);
      if (number >= -limit && number < limit) {
        return String.fromCharCode(form) + littleEndian(number, size);
      }
    }
  }
  return writeLength(text.length) + text;
}

const doubleBytes = asBuffer(new Uint8Array(8));

/** Encodes a little-endian double. */
export function double(value: number): Bytes {
  doubleBytes.writeDoubleLE(value);
  return sliceBytes(doubleBytes, 0, 8);
}
