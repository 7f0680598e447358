import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { naturalLog, power } from "../../src/commands/numbers/exact_math.ts";

const random = new Prng(1);
const wide = () => random.next() * 10 ** (600 * random.next() - 300);

/** The engine's own result may be wrong in its last bit. */
function expectClose(actual: number, expected: number): void {
  if (!Object.is(actual, expected)) expect(Math.abs(actual / expected - 1)).toBeLessThan(2 ** -51);
}

test("naturalLog agrees with the engine", () => {
  const special = [1, 5e-324, 1e-310, 1 - 2 ** -53, 2, Number.MAX_VALUE];
  for (const value of [...special, ...Array.from({ length: 500 }, wide)]) {
    expectClose(naturalLog(value), Math.log(value));
  }
});

test("power agrees with the engine", () => {
  for (let i = 0; i < 500; i++) {
    const [base, exponent] = [wide(), 2 * random.next() - 1];
    expectClose(power(base, exponent), base ** exponent);
  }
  const special = [0, -0, 1, -1, 2, -2, 3, -3, 0.5, -0.5, 1e300, -1e300];
  for (const base of special) {
    for (const exponent of special) expectClose(power(base, exponent), base ** exponent);
  }
});

test("power is exact where a double has the result", () => {
  expect([power(10, 22), power(9, 0.5), power(2, -1074), power(2, 1023), power(2, 1024)])
    .toEqual([1e22, 3, 5e-324, 8.98846567431158e307, Infinity]);
  expect(power(0.1, 1)).toBe(0.1);
});
