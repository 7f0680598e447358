import { expect, test } from "bun:test";
import { readinessOf } from "../../../src/server/cluster/readiness.ts";
import { STATE_VERSION_PREVIOUS } from "../../../src/state_versions.ts";
import { NOTHING_APPLIED } from "../../../src/storage/redis_operations.ts";

test("a node that is behind its commit index for a moment is ready, but not one with outdated data", () => {
  const at = (version: number) =>
    readinessOf({
      leadership: { isLeader: false, term: 1, leader: 2 },
      raft: { status: () => ({ applied: 9, commit: 10 }) as never },
      ops: { applied: { ...NOTHING_APPLIED, version } },
      diskStall: { isStalled: false },
      disk: { isFull: false, acceptsData: true },
    }, { isStopping: false, hasPendingSettings: false }).ready;
  expect([at(STATE_VERSION_PREVIOUS - 1), at(STATE_VERSION_PREVIOUS)]).toEqual([false, true]);
});
