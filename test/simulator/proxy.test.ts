import { expect, test } from "bun:test";
import { simulate } from "../../src/simulator/simulation.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { sample } from "../sample.ts";

test("behind a proxy, each command runs once while nodes and connections fail", async () => {
  const real = await loadSqlite();
  for (const seed of sample([3, 5, 6, 9, 11, 14, 21, 26, 36, 44], 4)) {
    const { violation, coverage } = await simulate({
      seed,
      nodes: 3,
      ticks: 100,
      real,
      selection: "acceptance: proxy",
    });
    expect({ seed, violation }).toEqual({ seed, violation: undefined });
    expect(coverage.has("connections moved by a proxy")).toBe(true);
  }
}, 600_000);
