// Runs the seeds that find the planted bugs, so that each of those bugs would fail a test.
import { expect, test } from "bun:test";
import { simulate } from "../../../src/simulator/simulation.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { readSeeds, shardsFor, TICKS } from "./stored_seeds.ts";

export interface SeedRun {
  readonly seed: number;
  readonly shards: number | undefined;
  /** The planted bugs that it finds. */
  readonly bugs: readonly string[];
}

/** The gate has time for this many runs. */
const GATE_RUNS = 16;

/** Returns the stored seeds of each tier. The gate has those that find the most bugs. */
export function seedRuns(): { gate: SeedRun[]; long: SeedRun[] } {
  const byRun = Map.groupBy(readSeeds(), ([name, seed]) => `${seed} ${shardsFor(name)}`);
  const runs = [...byRun.values()].map((rows) => {
    const [[name, seed]] = rows;
    return { seed, shards: shardsFor(name), bugs: rows.map(([bug]) => bug) };
  }).sort((a, b) => b.bugs.length - a.bugs.length || a.seed - b.seed);
  return { gate: runs.slice(0, GATE_RUNS), long: runs.slice(GATE_RUNS) };
}

/** Declares a test for each run. */
export function testRuns(runs: readonly SeedRun[]): void {
  for (const { seed, shards } of runs) {
    test(`seed ${seed} holds${shards === undefined ? "" : " with shards"}`, async () => {
      const result = await simulate({ seed, ticks: TICKS, shards, real: await loadSqlite() });
      expect(result.violation).toBeUndefined();
    });
  }
}
