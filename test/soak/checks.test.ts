import { describe, expect, test } from "bun:test";
import { heapGrowth, PERIODS_MAX } from "./checks/leaks.ts";
import { Journal } from "./journal.ts";
import { Counter } from "./loads/counters.ts";

describe("the verdict", () => {
  /** A journal at 100 s, whose host stalled until 95 s. */
  function afterStall(stallMs: number): Journal {
    let nowMs = 95_000;
    const journal = new Journal(() => {}, () => nowMs);
    journal.stalled(nowMs - stallMs, "a test");
    nowMs = 100_000;
    return journal;
  }

  test.each(
    [
      ["fail", 90_000, 4000, "failed", "failed"],
      ["failUnlessStalled", 96_000, 4000, "failed", "passed"],
      ["failUnlessStalled", 90_000, 500, "void", "passed"],
      ["failLasting", 90_000, 500, "failed", "passed"],
      ["failLasting", 90_000, 4000, "void", "passed"],
    ] as const,
  )("%s since %d ms, beside a stall of %d ms: %s", (method, fromMs, stallMs, timed, short) => {
    const journal = afterStall(stallMs);
    journal[method]("errors", "an error", fromMs);
    expect(journal.conclude(true).verdict).toBe(timed);
    expect(journal.conclude(false).verdict).toBe(short);
  });

  test("a run without findings is void if the host stalled for long", () => {
    expect(afterStall(500).conclude(true).verdict).toBe("passed");
    expect(afterStall(10_000).conclude(true).verdict).toBe("void");
  });
});

describe("a leak is steady growth of the live heap", () => {
  test.each<[string, (period: number) => number, boolean]>([
    ["10 bytes for each request", (i) => 200 * i, true],
    ["the same beside noise", (i) => 200 * i + 400 * (i % 2), true],
    ["the same beside a cache that fills", (i) => 200 * i + 2000 * Math.min(i, 4), true],
    ["the same beside one drop", (i) => 200 * i - (i < 3 ? 0 : 4000), true],
    ["no growth", () => 0, false],
    ["noise", (i) => 400 * (i % 2), false],
    ["a cache that fills", (i) => 2000 * Math.min(i, 8), false],
    ["one step", (i) => i < 2 ? 0 : 30_000, false],
    ["growth that fades", (i) => 3000 * (1 - 0.7 ** i), false],
  ])("%s", (_, kbAfter, isLeak) => {
    const growth = heapGrowth();
    for (let period = 0; period < PERIODS_MAX; period++) growth.add(4e7 + 1000 * kbAfter(period));
    expect(growth.isLevel).toBe(!isLeak);
  });
});

test("a counter may skip only as many values as increments have failed", () => {
  const problemsOf = (replies: readonly unknown[]): string[] => {
    const counter = new Counter();
    return replies.flatMap((reply) => counter.check(reply) ?? []);
  };
  expect(problemsOf([1, undefined, 2, 4])).toEqual([]);
  expect(problemsOf([1, undefined, 3, 5])).toEqual(["went from 3 to 5"]);
  expect(problemsOf([1, 2, 2])).toEqual(["went from 2 to 2"]);
});
