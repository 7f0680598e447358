// Whole runs in which a check once failed without a bug. A change to the product may lead a seed
// away from its case, so prefer a direct test of the check, as in oracle.test.ts.
import { expect, test } from "bun:test";
import { simulate } from "../../src/simulator/simulation.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";

const SLOW_MS = 600_000;

const real = await loadSqlite();

test.each([
  ["an expired key is read before its deferred deletion", 2017],
  ["a write times out while it waits for the disk", 900000018],
  ["a list has the same element twice", 2006],
  ["a node writes its clock record to a hung disk", 292],
  ["a proposal's index is committed in memory with another entry", 339],
  ["a wiped voter joins again at another address", 93000824],
])("the checks raise no false alarm when %s", async (_, seed) => {
  const { violation } = await simulate({ seed, ticks: 20_000, real });
  expect(violation).toBeUndefined();
}, SLOW_MS);
