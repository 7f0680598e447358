import { expect, test } from "bun:test";
import { simulate } from "../../src/simulator/simulation.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";

// The runs of the gate. Each has a fixed part of the faults and of the acceptance test, so that a change
// to the program does not change what they reach. The remainders of the seed choose the rest: the
// level of durability, tenants, evictions, publishers, slow reads and the last fault.

const SLOW_MS = 600_000;
const PARTS = 5;
const TICKS = 2500;

type Run = readonly [seed: number, part: number, nodes: number];

const WITH_MEMORY: readonly Run[] = [
  [57, 1, 3],
  [302, 4, 3],
  [22, 0, 3],
  [52, 2, 3],
  [127, 3, 3],
  [197, 0, 3],
  [47, 0, 3],
];
const ON_DISKS: readonly Run[] = [
  [30, 0, 5],
  [16, 1, 5],
  [25, 2, 3],
  [44, 3, 4],
  [40, 4, 4],
  [14, 0, 4],
  [469, 1, 4],
  [9, 2, 5],
  [459, 3, 3],
  [35, 2, 4],
];
const SHARD_SEEDS = [2, 4];

/** What must happen besides each kind of fault, and each step of the acceptance test. */
const OUTCOMES = [
  "a majority crashed",
  "a majority went back",
  "older log",
  "loss reported",
  "restart after a rollback",
  "restart after a fork",
  "replies checked after a loss",
  "lost positions refused",
  "positions waited for",
  "feeds read",
  "WAITAOF confirmed",
  "transactions that need disks",
  "connections with default levels",
  "connections of tenants",
  "messages received",
  "subscribers disconnected",
  "keys evicted",
  "snapshot installed",
  "log purged",
  "backup restored",
  "fixed sequences",
  "cluster founded",
  "raising the state machine version",
  "learner has caught up and becomes a voter",
  "repair: state.db is replaced",
  "repair: joining as a new member",
  "slots released",
  "replies from memory",
  "clients that gave up",
  "connections moved by a proxy",
  "stalled disks noticed",
  "slow reads",
];

const real = await loadSqlite();
const kinds = new Set<string>();
const reached = new Set<string>();

async function run(options: Omit<Parameters<typeof simulate>[0], "real" | "ticks">): Promise<void> {
  const result = await simulate({ ...options, ticks: TICKS, real });
  for (const kind of result.kinds ?? []) kinds.add(kind);
  for (const kind of result.coverage.keys()) reached.add(kind);
  expect(result.violation).toBeUndefined();
}

for (
  const [level, runs] of [["with memory durability", WITH_MEMORY], ["on disks", ON_DISKS]] as const
) {
  for (const [seed, part, nodes] of runs) {
    test(
      `every invariant holds ${level}: seed ${seed}`,
      () => run({ seed, nodes, selection: { part, of: PARTS } }),
      SLOW_MS,
    );
  }
}

for (const seed of SHARD_SEEDS) {
  test(`every invariant holds in shards: seed ${seed}`, () => run({ seed, shards: 3 }), SLOW_MS);
}

test("together, these runs reach every kind of fault and scenario", () => {
  expect(kinds.size).toBeGreaterThan(45);
  expect([...kinds, ...OUTCOMES].filter((kind) => !reached.has(kind))).toEqual([]);
});
