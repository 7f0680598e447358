import { expect, test } from "bun:test";
import { StateVersions } from "../../../src/server/cluster/state_versions.ts";
import {
  STATE_VERSION_NEWEST as NEWEST,
  STATE_VERSION_PREVIOUS as PREVIOUS,
} from "../../../src/state_versions.ts";
import { NOTHING_APPLIED } from "../../../src/storage/redis_operations.ts";
import { SILENT } from "../fakes.ts";

/** Node 1 as the leader of term 2, with a second voter and a learner. */
function leaderAt(version: number) {
  const configuration = { voters: [1, 2], learners: [3], votersOutgoing: [], learnersNext: [] };
  const raised: number[] = [];
  const applied = { ...NOTHING_APPLIED, version, term: 1 };
  const versions = new StateVersions({
    raft: { status: () => ({ configuration, term: 2 }) } as never,
    ops: { applied } as never,
    writes: { proposeOwn: (words) => raised.push(Number(words[1])) > 0 },
    identity: { clusterId: "", nodeId: 1, incarnation: 1, runs: [] },
    logger: SILENT,
  });
  return { versions, raised, applied };
}

test("the leader raises the version when all members accept it, including learners", () => {
  const { versions, raised, applied } = leaderAt(PREVIOUS);
  const propose = () => {
    expect(versions.propose()).toBe(true);
    return raised.length;
  };
  versions.connected(2, { knows: NEWEST });
  expect(propose()).toBe(0);
  versions.connected(3, { knows: PREVIOUS });
  expect(propose()).toBe(0);
  versions.connected(3, { knows: NEWEST, holdsUpgrade: true });
  expect(propose()).toBe(0);
  versions.connected(3, { knows: NEWEST });
  propose();
  // Proposed once, unless another leader takes over before it is applied.
  propose();
  expect(raised).toEqual([NEWEST]);
  versions.roleChanged();
  expect(propose()).toBe(2);
  applied.version = NEWEST;
  versions.roleChanged();
  expect(propose()).toBe(2);
});

test("outdated data are raised without the other members, and before any other entry", () => {
  const { versions, raised, applied } = leaderAt(PREVIOUS - 1);
  expect([versions.propose(), raised]).toEqual([false, []]);
  applied.term = 2;
  expect([versions.propose(), versions.propose(), raised]).toEqual([false, false, [PREVIOUS]]);
  applied.version = PREVIOUS;
  expect([versions.propose(), raised]).toEqual([true, [PREVIOUS]]);
});
