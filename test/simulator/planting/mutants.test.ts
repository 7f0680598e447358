import { expect, test } from "bun:test";
import { patchesIn, problemOf } from "./scratch_copy.ts";
import { MUTANTS_FOLDER, readSeeds } from "./stored_seeds.ts";

test("each stored seed belongs to a patch", () => {
  const names = [...readSeeds().keys()].sort();
  expect(patchesIn(MUTANTS_FOLDER, names).map(([name]) => name).sort()).toEqual(names);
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
