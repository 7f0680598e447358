import { expect, spyOn, test } from "bun:test";
import { ScanControl } from "../../src/storage/verify/task.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { runSeeds } from "../../src/simulator/many.ts";
import { simulate } from "../../src/simulator/simulation.ts";

/** Virtual time takes long on a busy machine. */
const SLOW_MS = 600_000;
/** The number of clusters that each test simulates. coverage.test.ts has many more. */
const SEEDS = 2;

const real = await loadSqlite();

test("the same seed gives the same trace, byte for byte", async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const runs = [];
    // One call for both runs, as stacks of errors in the trace name their callers' lines.
    while (runs.length < 2) {
      runs.push(await simulate({ seed, ticks: 800, real, isTraced: true }));
    }
    const [first, second] = runs;
    expect(second.trace.lines.join("\n")).toBe(first.trace.lines.join("\n"));
    expect(second.hash).toBe(first.hash);
    expect(first.trace.lines.length).toBeGreaterThan(50);
  }
}, SLOW_MS);

test(
  "the progress of a scan of real files does not depend on the speed of the machine",
  async () => {
    const lastShareAt = async (stepMs: number) => {
      let nowMs = 0;
      using _ = spyOn(performance, "now").mockImplementation(() => nowMs += stepMs);
      using progress = spyOn(ScanControl.prototype, "reportProgress");
      await simulate({ seed: 50, nodes: 3, ticks: 500, real, selection: "verify" });
      return progress.mock.lastCall![0];
    };
    expect(await lastShareAt(1)).toBe(await lastShareAt(0));
  },
  SLOW_MS,
);

// Even the salt of a log changes the size of its rows, and with it the moment at which it is full.
test("a run draws nothing from the system's randomness", async () => {
  const spies = [spyOn(crypto, "getRandomValues"), spyOn(Math, "random")];
  await simulate({ seed: 3, ticks: 800, real });
  const calls = spies.map(({ mock }) => mock.calls.length);
  for (const spy of spies) spy.mockRestore();
  expect(calls).toEqual([0, 0]);
}, SLOW_MS);

test("fixed seeds hold", async () => {
  const { failure, totals } = await runSeeds({
    firstSeed: 1000,
    seeds: SEEDS,
    ticks: 2000,
    nodes: undefined,
    jobs: 1,
    progress: () => {},
  });
  expect(failure).toBeUndefined();
  expect(totals.counts.acknowledged).toBeGreaterThan(10 * SEEDS);
  expect(totals.coverage["slow reads"]).toBeGreaterThan(0);
}, SLOW_MS);

test("slots move between shards under faults, in the same way for the same seed", async () => {
  const runs = [];
  for (const seed of [1, 1]) {
    runs.push(await simulate({ seed, ticks: 4000, shards: 3, real }));
  }
  for (const { violation, coverage } of runs) {
    expect(violation).toBeUndefined();
    expect(coverage.get("slots released")).toBeGreaterThan(0);
  }
  expect(runs[1].hash).toBe(runs[0].hash);
}, SLOW_MS);

test(
  "repaired nodes rejoin a majority that went back, while others have the lost history",
  async () => {
    const { violation, coverage } = await simulate({ seed: 10, ticks: 3000, real });
    expect(violation).toBeUndefined();
    expect(coverage.get("a majority went back")).toBe(1);
  },
  SLOW_MS,
);

test("nodes agree although each is short of memory at other times", async () => {
  const { violation, coverage } = await simulate({ seed: 69, ticks: 2000, real });
  expect(violation).toBeUndefined();
  expect(coverage.get("reads stopped for memory")).toBeGreaterThan(0);
}, SLOW_MS);
