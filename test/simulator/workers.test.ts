import { expect, test } from "bun:test";
import { simulate } from "../../src/simulator/simulation.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";

test("each job reaches one worker once, while its node is killed or frozen", async () => {
  const real = await loadSqlite();
  let faults = 0;
  for (const seed of [3, 14, 23, 24, 35, 56]) {
    const selection = "acceptance: waiting clients";
    const { violation, coverage } = await simulate({ seed, nodes: 3, ticks: 100, real, selection });
    expect({ seed, violation }).toEqual({ seed, violation: undefined });
    faults += coverage.get("jobs through a fault") ?? 0;
  }
  expect(faults).toBeGreaterThan(2);
}, 120_000);
