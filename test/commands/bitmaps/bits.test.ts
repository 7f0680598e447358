import { describe, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { bitAt, countBits, firstBit } from "../../../src/commands/bitmaps/bitmap.ts";

const LENGTH_BYTES = 200_000;
const LAST = LENGTH_BYTES * 8 - 1;

test("the bit count of any range equals a bit-by-bit count", () => {
  const prng = new Prng(1);
  for (let round = 0; round < 500; round++) {
    const value = Array.from(
      { length: 1 + prng.below(40) },
      () => String.fromCharCode(prng.below(3) === 0 ? prng.below(256) : 255 * prng.below(2)),
    ).join("");
    const [first, last] = [prng.below(value.length * 8), prng.below(value.length * 8)];
    const bits = Array.from({ length: value.length * 8 }, (_, at) => bitAt(value, at));
    const part = bits.slice(first, last + 1);
    expect(countBits(value, first, last)).toBe(part.filter((bit) => bit === 1).length);
    for (const bit of [0, 1] as const) {
      const at = part.indexOf(bit);
      expect(firstBit(value, bit, first, last)).toBe(at < 0 ? -1 : first + at);
    }
  }
});

describe("strings of several chunks", () => {
  test("countBits counts each bit of the range once", () => {
    const value = "\xf0".repeat(LENGTH_BYTES);
    expect(countBits(value, 0, LAST)).toBe(LENGTH_BYTES * 4);
    expect(countBits(value, 2, LAST - 4)).toBe(LENGTH_BYTES * 4 - 2);
    expect(countBits(value, 65_535 * 8 + 3, 65_536 * 8)).toBe(2);
    expect(countBits(value, 5, 4)).toBe(0);
  });

  test("firstBit finds the bit in whichever chunk it is", () => {
    for (const at of [0, 65_535, 65_536, 131_072, 199_999]) {
      const value = "\0".repeat(at) + "\x10" + "\0".repeat(LENGTH_BYTES - at - 1);
      expect(firstBit(value, 1, 0, LAST)).toBe(at * 8 + 3);
      expect(firstBit(value, 1, at * 8 + 4, LAST)).toBe(-1);
      expect(firstBit(value, 1, 0, at * 8 + 2)).toBe(-1);
    }
  });
});
