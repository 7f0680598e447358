import { expect, test } from "bun:test";
import { summaryOf } from "./summary.ts";

const result = (name, pass, skip, fail, ...notes) => ({
  name,
  counts: { pass, skip, fail },
  notes,
});

test("a run ends with its skips, its failures and its counts", () => {
  const skip = "(skip) one (skipped without IPv6)";
  expect(summaryOf([result("a", 2, 1, 0, skip), result("b", 1, 0, 1, "(fail) two")])).toEqual({
    lines: [skip, "FAILED b", "(fail) two", "3 passed, 1 failed, 1 skipped"],
    hasPassed: false,
  });
  expect(summaryOf([result("a", 2, 0, 0)])).toEqual({
    lines: ["2 passed, 0 failed"],
    hasPassed: true,
  });
});

test("a skip without a reason fails the run", () => {
  const { lines, hasPassed } = summaryOf([result("a", 2, 1, 0, "(skip) one")]);
  expect([lines.at(-1), hasPassed]).toEqual(["2 passed, 1 failed, 1 skipped", false]);
});
