import { Buffer } from "node:buffer";
import { type Bytes, sliceBytes, writeBytes } from "../../base/bytes.ts";
import type { Uint64 } from "../../base/uint64.ts";

/*
 * Numbers in names and values. Each is a big-endian f64, so those that are not negative sort as
 * their bytes do. A bigint is a NaN followed by a u64.
 */
const SCRATCH = Buffer.alloc(256);
const VIEW = new DataView(SCRATCH.buffer, SCRATCH.byteOffset, SCRATCH.length);

export function packNumbers(numbers: readonly Uint64[]): Bytes {
  let at = 0;
  for (const number of numbers) {
    if (typeof number === "number") VIEW.setFloat64(at, number);
    else {
      SCRATCH.fill(0xff, at, at + 8);
      VIEW.setBigUint64(at += 8, number);
    }
    at += 8;
  }
  return sliceBytes(SCRATCH, 0, at);
}

/** The first `count` numbers of a value, and the bytes after them. */
export function unpackNumbers(value: Bytes, count: number): { numbers: Uint64[]; rest: Bytes } {
  writeBytes(SCRATCH, value.length > 16 * count ? value.slice(0, 16 * count) : value, 0);
  const numbers: Uint64[] = [];
  let at = 0;
  for (; numbers.length < count; at += 8) {
    const number = VIEW.getFloat64(at);
    if (Number.isNaN(number)) numbers.push(VIEW.getBigUint64(at += 8));
    // Small integers are faster as such than as doubles.
    else numbers.push((number | 0) === number ? number | 0 : number);
  }
  return { numbers, rest: value.slice(at) };
}
