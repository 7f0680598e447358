import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { patchesIn, ROOT } from "./scratch_copy.ts";

export const MUTANTS_FOLDER = "test/simulator/planting/mutants";
/** The length of a run. With another length, a seed gives another run. */
export const TICKS = 8000;

const PATH = join(ROOT, "test/simulator/planting/seeds.json");
const TESTS_PATH = join(ROOT, "test/simulator/planting/tests.json");

/** Returns the seed that last found each planted bug, by the name of its patch. */
export function readSeeds(): Map<string, number> {
  return new Map(Object.entries(JSON.parse(readFileSync(PATH, "utf8"))));
}

/** Stores the seed of one bug, and drops the seeds of patches that no longer exist. */
export function storeSeed(name: string, seed: number): void {
  const seeds = readSeeds().set(name, seed);
  const names = patchesIn(MUTANTS_FOLDER, []).map(([each]) => each).sort();
  writeFileSync(PATH, `${JSON.stringify(Object.fromEntries(seeds), names, 2)}\n`);
}

/** The number of shards with which a bug is searched; undefined for a bug of one Raft group. */
export function shardsFor(name: string): number | undefined {
  return name.startsWith("shard_") ? 3 : undefined;
}

/** The tests for the bugs that the simulator finds rarely or never: a file and a part of a title. */
export function readTests(): Map<string, readonly [file: string, title: string]> {
  return new Map(Object.entries(JSON.parse(readFileSync(TESTS_PATH, "utf8"))));
}
