import { Buffer } from "node:buffer";
import * as fc from "fast-check";
import { testSeed } from "../seeds.ts";

/** BALSA_FUZZ_RUNS: the number of cases for each property. A failure prints its seed. */
const RUNS = Number(process.env.BALSA_FUZZ_RUNS ?? 400);

/** Checks a property for random values. Rejects with the smallest value that fails. */
export function holds<T>(
  arbitrary: fc.Arbitrary<T>,
  check: (value: T) => void | Promise<void>,
  runs = RUNS,
): Promise<void> {
  return fc.assert(fc.property(arbitrary, async (value) => void await check(value)), seeded(runs));
}

/** The parameters of a run with the tests' seed. */
export function seeded(numRuns: number) {
  // Bun does not print the cause of fast-check's error, so the message must include it.
  const plugins = [fc.defaultReporter({ includeErrorInReport: true })];
  return { numRuns, seed: testSeed(), noDefaultPlugins: true, plugins };
}

export const anyBytes = (maxLength = 300): fc.Arbitrary<Buffer> =>
  fc.uint8Array({ maxLength }).map((bytes) => Buffer.from(bytes));

/** Returns the bytes with some of them changed, removed, repeated or inserted. */
export function damaged(whole: Uint8Array): fc.Arbitrary<Buffer> {
  const at = fc.nat({ max: Math.max(0, whole.length - 1) });
  const change = fc.record({
    kind: fc.constantFrom("set", "cut", "insert", "double"),
    at,
    bytes: fc.uint8Array({ minLength: 1, maxLength: 9 }),
  });
  return fc.array(change, { minLength: 1, maxLength: 4 }).map((changes) => {
    let bytes = Buffer.from(whole);
    for (const { kind, at, bytes: put } of changes) {
      const [before, after] = [bytes.subarray(0, at), bytes.subarray(at)];
      if (kind === "cut") bytes = Buffer.from(before);
      else if (kind === "insert") bytes = Buffer.concat([before, put, after]);
      else if (kind === "double") bytes = Buffer.concat([before, after, after]);
      else {
        bytes = Buffer.from(bytes);
        bytes.set(put.subarray(0, Math.max(0, bytes.length - at)), Math.min(at, bytes.length));
      }
    }
    return bytes;
  });
}

/** Splits random bytes into chunks at random positions. */
export function chunked(bytes: fc.Arbitrary<Buffer>): fc.Arbitrary<Buffer[]> {
  return fc.tuple(bytes, fc.array(fc.nat({ max: 400 }), { maxLength: 6 })).map(([whole, cuts]) => {
    const places = [0, ...cuts.filter((at) => at < whole.length).sort((a, b) => a - b)];
    return places.map((from, i) => whole.subarray(from, places[i + 1] ?? whole.length));
  });
}

/** Runs a function, and fails if it throws any other than the expected errors. */
export function throwsOnly(
  expected: readonly (abstract new (...args: never[]) => Error)[],
  run: () => void,
): void {
  try {
    run();
  } catch (error) {
    if (!expected.some((kind) => error instanceof kind)) throw error;
  }
}
