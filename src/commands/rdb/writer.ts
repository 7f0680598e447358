import type { ByteWriter } from "../../base/byte_writer.ts";
import { asBuffer, type Bytes, sliceBytes } from "../../base/bytes.ts";
import { littleEndian } from "../../base/fixed_integers.ts";
import { parseInt64, type Uint64 } from "../../base/int64.ts";

const scratch = asBuffer(new Uint8Array(8));

/** Writes a length or a number of elements. */
export function writeLength(length: Uint64): Bytes {
  if (length >= 2 ** 32) return "\x81" + bigEndian(length, 8);
  const small = Number(length);
  if (small < 0x40) return String.fromCharCode(small);
  if (small < 0x4000) return String.fromCharCode(0x40 | (small >> 8), small & 0xff);
  return "\x80" + bigEndian(small, 4);
}

/** Encodes an unsigned integer as big-endian, in up to 8 bytes. */
export function bigEndian(value: Uint64, size: number): Bytes {
  scratch.writeBigUInt64BE(BigInt.asUintN(64, BigInt(value)));
  return sliceBytes(scratch, 8 - size, 8);
}

/** The longest text of an integer of 32 bits. */
const INTEGER_LENGTH_MAX = 11;

/** Writes a string. Integers of up to 32 bits are written as integers. */
export function writeString(text: Bytes): Bytes {
  const number = text.length <= INTEGER_LENGTH_MAX ? parseInt64(text) : undefined;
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

/** Like `writeString`, into a buffer. */
export function putString(out: ByteWriter, text: Bytes): void {
  const { length } = text;
  if (length <= INTEGER_LENGTH_MAX && parseInt64(text) !== undefined) {
    return out.bytes(writeString(text));
  }
  if (length < 0x40) out.uint8(length);
  else out.bytes(writeLength(length));
  out.bytes(text);
}

/** Writes a little-endian double into a buffer. */
export function putDouble(out: ByteWriter, value: number): void {
  scratch.writeDoubleLE(value);
  for (let at = 0; at < 8; at++) out.uint8(scratch[at]);
}

/** Writes a little-endian double. */
export function writeDouble(value: number): Bytes {
  scratch.writeDoubleLE(value);
  return sliceBytes(scratch, 0, 8);
}
