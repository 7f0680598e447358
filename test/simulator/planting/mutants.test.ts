import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { tierOf } from "../../runner/tiers.ts";
import { patchesIn, problemOf, ROOT } from "./scratch_copy.ts";
import { seedRuns } from "./seed_runs.ts";
import { MUTANTS_FOLDER, readSeeds, readTests } from "./stored_seeds.ts";

test("each patch has either a stored seed or a named test", () => {
  const names = [...readSeeds().keys(), ...readTests().keys()].sort();
  expect(patchesIn(MUTANTS_FOLDER, []).map(([name]) => name).sort()).toEqual(names);
});

test("the gate has the stored seed or the named test of at least 300 bugs", () => {
  const bySeed = seedRuns().gate.flatMap(({ bugs }) => bugs);
  const byTest = [...readTests().values()].filter(([file]) => tierOf(file) !== "long");
  expect(bySeed.length + byTest.length).toBeGreaterThanOrEqual(300);
});

test.each([MUTANTS_FOLDER, "test/fuzz/mutants"])(
  "each patch of %s applies",
  (folder) => {
    const patches = patchesIn(folder, []);
    expect(patches).not.toEqual([]);
    const problems = patches.map(([name, patch]) => [name, problemOf(patch)]);
    expect(problems.filter(([, problem]) => problem !== undefined)).toEqual([]);
  },
);

test("each named test exists", () => {
  for (const [file, title] of readTests().values()) {
    expect(readFileSync(join(ROOT, file), "utf8")).toContain(title);
  }
});
