import { expect, test } from "bun:test";
import { RecentMax } from "../../src/base/histogram.ts";

test("RecentMax forgets a value after one to two periods", () => {
  const max = new RecentMax(1000);
  max.tick(10_000);
  max.add(7);
  max.add(3);
  expect(max.value).toBe(7);
  max.tick(10_999);
  max.tick(11_000);
  max.add(5);
  expect(max.value).toBe(7);
  max.tick(12_000);
  expect(max.value).toBe(5);
  max.reset();
  expect(max.value).toBe(0);
});
