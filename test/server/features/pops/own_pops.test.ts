import { expect, test } from "bun:test";
import { HeldPops } from "../../../../src/server/features/pops/held_pops.ts";
import { OwnPops } from "../../../../src/server/features/pops/own_pops.ts";
import { PUT_BACK_NAME } from "../../../../src/server/features/pops/pop_commands.ts";
import { STATE_VERSION_NEWEST } from "../../../../src/state_versions.ts";

test("a pop that a snapshot has hidden is put back, as its reply was never sent", () => {
  const [timers, sent]: [(() => void)[], unknown[]] = [[], []];
  const held = new HeldPops();
  const pops = new OwnPops({
    clock: { after: (_, run) => (timers.push(run), { cancel() {} }), monotonicMs: () => 0 },
    loopTime: { recordRunning() {} },
    notices: { announce() {} },
    isAway: () => false,
    scheduleOutput() {},
    identity: { clusterId: "", nodeId: 1, incarnation: 3, runs: [] },
    held,
    ops: { applied: { version: STATE_VERSION_NEWEST } as never },
    memoryBytes: () => Infinity,
    send: (argv) => Promise.resolve(sent.push(argv)),
  });
  const hold = { incarnation: 3, db: 0, expireAtMs: 0, putBackArgv: ["LPUSH", "queue", "job"] };
  held.add({ ...hold, node: 1, sequence: 7 });
  held.add({ ...hold, node: 2, sequence: 8 });
  pops.snapshotInstalled();
  for (const run of timers) run();
  expect(sent).toEqual([[PUT_BACK_NAME, "7"]]);
});
