import { Buffer } from "node:buffer";
import { type Bytes, sliceBytes, writeBytes } from "../../base/bytes.ts";
import type { Uint64 } from "../../base/int64.ts";

/**
 * Packs numbers into names and values. Each number is a big-endian f64, so non-negative numbers
 * sort in the order of their bytes. A bigint is a NaN followed by a u64.
 */
const SCRATCH = Buffer.alloc(256);
const VIEW = new DataView(SCRATCH.buffer, SCRATCH.byteOffset, SCRATCH.length);

/** A value of numbers followed by bytes. A page packs it in place, without building a string. */
export interface NumberRow {
  readonly numbers: readonly Uint64[];
  readonly rest: Bytes;
}

export function packNumbers(numbers: readonly Uint64[]): Bytes {
  return sliceBytes(SCRATCH, 0, writeNumbers(VIEW, 0, numbers));
}

/** The size of these numbers when they are packed. */
export function packedBytes(numbers: readonly Uint64[]): number {
  let bytes = 0;
  for (let i = 0; i < numbers.length; i++) bytes += typeof numbers[i] === "number" ? 8 : 16;
  return bytes;
}

/** Packs numbers at an offset. Returns their end. */
export function writeNumbers(view: DataView, at: number, numbers: readonly Uint64[]): number {
  for (let i = 0; i < numbers.length; i++, at += 8) {
    const number = numbers[i];
    if (typeof number === "number") view.setFloat64(at, number);
    else {
      view.setBigInt64(at, -1n);
      at += 8;
      view.setBigUint64(at, number);
    }
  }
  return at;
}

/** The first `count` numbers of a value, and the bytes after them. */
export function unpackNumbers(value: Bytes, count: number): { numbers: Uint64[]; rest: Bytes } {
  writeBytes(SCRATCH, value.length > 16 * count ? value.slice(0, 16 * count) : value, 0);
  const numbers: Uint64[] = [];
  let at = 0;
  for (; numbers.length < count; at += 8) {
    const number = VIEW.getFloat64(at);
    if (Number.isNaN(number)) {
      at += 8;
      numbers.push(VIEW.getBigUint64(at));
    } else {
      // Convert to int32 if possible, because the runtime handles those faster than doubles.
      numbers.push((number | 0) === number ? number | 0 : number);
    }
  }
  return { numbers, rest: value.slice(at) };
}
