import { expect, test } from "bun:test";
import { search, seedsToTry } from "./search.ts";

const FAILURES = new Map([
  [3, "no unexpected error\n  n1: TypeError: x is not a function"],
  [5, "one leader in a term\n  nodes 1 and 2"],
  [90, "one leader in a term\n  nodes 2 and 3"],
]);

test.each(
  [
    [90, 9, "found", [90]],
    [80, 9, "found", [80, 1, 2, 3, 4, 5]],
    [80, 0, "survived", [80]],
    [3, 2, "inconclusive", [3, 1, 2]],
    [undefined, 2, "survived", [1, 2]],
    [undefined, 4, "inconclusive", [1, 2, 3, 4]],
  ] as const,
)("search: stored seed %p and %p more give %s", async (stored, lastSeed, kind, expected) => {
  const tried: number[] = [];
  const simulate = (seeds: readonly number[]) => {
    for (const seed of seeds) {
      tried.push(seed);
      if (!FAILURES.has(seed)) continue;
      const stdout = `seed ${seed}: ${FAILURES.get(seed)}`;
      return Promise.resolve({ stdout, stderr: "", status: 1 });
    }
    return Promise.resolve({ stdout: "no violation", stderr: "", status: 0 });
  };
  const finding = await search(simulate, seedsToTry(stored, [], lastSeed));
  expect([finding.kind, tried]).toEqual([kind, [...expected]]);
  if (kind === "found") expect(finding.seed).toBe(tried.at(-1)!);
});

test("after the stored seed come those that find the most bugs, and each only once", () => {
  expect(seedsToTry(2, [5, 3, 2, 5, 90], 6)).toEqual([2, 5, 3, 1, 4, 6]);
});
