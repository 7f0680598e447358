import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { WorkMeter } from "../../../src/storage/meters/work_meter.ts";
import { ShortOfMemory } from "../../../src/storage/meters/memory_pressure.ts";

test("sorts many items like a single sort, and reports progress", () => {
  const prng = new Prng(1);
  const compare = (a: readonly number[], b: readonly number[]) => a[0] - b[0];
  for (const length of [0, 1, 32_768, 32_769, 200_000]) {
    const work = new WorkMeter(1000);
    let told = 0;
    work.listener = () => told++;
    // The sort must be stable.
    const items = Array.from({ length }, (_, i) => [prng.below(1000), i]);
    const expected = [...items].sort(compare);
    expect(work.sorted(items, compare).every((item, i) => item === expected[i])).toBe(true);
    expect(told >= Math.floor(length / 40_000)).toBe(true);
  }
});

test("node-local work neither hits nor changes a write's limits, even if it throws", () => {
  const work = new WorkMeter();
  work.pressure.onAllocate = () => false;
  work.calibrate(work.unitsLeft = 100);
  work.memory.begin(1000, true);
  const state = () => JSON.stringify(work);
  const before = state();
  expect(() =>
    work.unmetered(() => {
      work.countListedKeys(0, 1e6, 1e6);
      work.charge(1e6);
      work.memory.hold(1e6);
      work.memory.withSeparateLimit(Infinity, () => work.pressure.reportCopy(1e6));
    })
  ).toThrow(ShortOfMemory);
  expect(state()).toBe(before);
  expect(() => work.pressure.reportCopy(1e6)).not.toThrow();
});
