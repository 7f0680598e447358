// What the simulated world owes the product, and what becomes of a run in which it fails.
import { describe, expect, test } from "bun:test";
import type { Configuration } from "../../src/raft/types.ts";
import { ShadowLog } from "../../src/simulator/invariants/shadow_log.ts";
import { abandonedIds } from "../../src/simulator/operator.ts";
import type { SimulationResult } from "../../src/simulator/options.ts";
import { canRecover } from "../../src/simulator/premises.ts";
import { Process } from "../../src/simulator/process.ts";
import { addResult, hasTooManyVoidRuns, noTotals, summary } from "../../src/simulator/report.ts";
import { Scheduler } from "../../src/simulator/scheduler.ts";
import { brokenPremise } from "../../src/simulator/violation.ts";
import type { World } from "../../src/simulator/world.ts";

function membersOf(voters: number[], votersOutgoing: number[] = []): Configuration {
  const addresses = Object.fromEntries(
    [...voters, ...votersOutgoing].map((id) => [id, `n${id}:1`]),
  );
  return { voters, votersOutgoing, learners: [], learnersNext: [], addresses };
}

function logOf(index: number, configuration: Configuration): ShadowLog {
  const log = new ShadowLog();
  log.reset({ index, term: 1, configuration });
  return log;
}

describe("whether a cluster can recover", () => {
  const three = logOf(5, membersOf([1, 2, 3]));
  const joint = logOf(6, membersOf([1, 2, 3, 4], [1, 2, 3]));

  test.each([
    ["two of three voters", { 1: three, 2: three }, true],
    ["one of three voters", { 1: three }, false],
    ["one voter, and a node with a new ID", { 1: three, 1009: new ShadowLog() }, false],
    ["a majority of each half of a change", { 1: joint, 2: three, 4: joint }, true],
    ["a majority of only the old half", { 1: joint, 2: joint }, false],
    ["an old majority, one of which has the change", { 1: joint, 2: three }, false],
  ])("with %s", (_, logs, isPossible) => {
    const byId = new Map(Object.entries(logs).map(([id, log]) => [Number(id), log]));
    expect(canRecover(byId)).toBe(isPossible);
  });
});

test.each([
  ["still has it", { lastId: 3, address: "n3:2" }, []],
  ["joins at the same address", { lastId: 0, address: "n3:1" }, []],
  ["is about to be wiped", { lastId: 1009, address: "n3:1", isRetired: true }, []],
  ["joins at another address", { lastId: 0, address: "n3:2" }, [3]],
  ["was removed under its new ID", { lastId: 1009, address: "n3:1" }, [3]],
])("the operator's removal of an ID whose machine %s", (_, machine, ids) => {
  const nodes = [{ lastId: 1, address: "n1:1" }, { lastId: 2, address: "n2:1" }, machine];
  const world = { nodes, oracle: { configuration: membersOf([1, 2, 3]) } };
  expect(abandonedIds(world as unknown as World)).toEqual(ids);
});

test("the end of a stop does not set back the clock of a process amid slow work", () => {
  const scheduler = new Scheduler();
  const [readings, premises] = [[] as number[], [] as string[]];
  const process = new Process({
    host: "n1",
    scheduler,
    clockRules: { rate: 1, wallOffsetMs: 0 },
    random: () => 0,
    onEnter: () => {},
    onError: () => {},
    voidRun: (premise) => premises.push(premise),
    mix: () => {},
  });
  const read = () => readings.push(process.clock.monotonicMs());
  process.lagMs = 500;
  process.enter(read);
  process.settle();
  process.freeze();
  process.enter(read);
  process.unblock();
  while (readings.length < 2) scheduler.take()!();
  expect([readings[1] - readings[0], scheduler.nowMs, premises]).toEqual([0, 500, []]);
});

test.each([
  [1, 0, false],
  [1, 1, true],
  [20, 1, false],
  [20, 2, true],
  [1000, 10, false],
  [1000, 11, true],
])("of %d runs, %d void ones are too many: %p", (seeds, voidRuns, areTooMany) => {
  const totals = noTotals();
  for (let seed = 0; seed < seeds; seed++) {
    const violation = seed < voidRuns ? brokenPremise("all faults are healed", "n1") : undefined;
    const result = { seed, violation, ticks: 1, counts: {}, coverage: new Map() };
    addResult(totals, result as unknown as SimulationResult);
  }
  expect(hasTooManyVoidRuns(totals)).toBe(areTooMany);
  expect(summary(totals)).toContain(`void runs ${voidRuns}`);
  expect(summary(totals).match(/^seed \d+ is void/gm) ?? []).toHaveLength(voidRuns);
});
