import { expect, test } from "bun:test";
import { readinessOf } from "../../../src/server/cluster/readiness.ts";

test("a node that is behind its commit index for a moment is ready, but not one without data", () => {
  const at = (applied: number, commit: number) =>
    readinessOf({
      leadership: { isLeader: false, term: 1, leader: 2 },
      raft: { status: () => ({ applied, commit }) as never },
      diskStall: { isStalled: false },
      disk: { isFull: false, takesData: true },
    }, { isStopping: false, hasPendingSettings: false }).ready;
  expect([at(0, 10), at(9, 10), at(10, 10)]).toEqual([false, true, true]);
});
