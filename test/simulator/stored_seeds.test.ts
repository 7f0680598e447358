// Runs the seeds that find the planted bugs, so that each of those bugs would fail this file.
import { expect, test } from "bun:test";
import { simulate } from "../../src/simulator/simulation.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { readSeeds, shardsFor, TICKS } from "./planting/stored_seeds.ts";

const real = await loadSqlite();

for (
  const bugs of Map.groupBy(readSeeds(), ([name, seed]) => `${seed} ${shardsFor(name)}`).values()
) {
  const [[name, seed]] = bugs;
  const shards = shardsFor(name);
  test(`seed ${seed} holds${shards === undefined ? "" : " with shards"}`, async () => {
    const { violation } = await simulate({ seed, ticks: TICKS, shards, real });
    expect(violation).toBeUndefined();
  });
}
