import { expect, test } from "bun:test";
import { justifiesRollback } from "../../src/simulator/invariants/rollbacks.ts";
import { entry, InHand } from "../raft/in_hand.ts";

// The log has the entries 1 and 2 of term 1, and 3 of term 2. Disks have committed the first.
test.each([
  ["of a later term", { inMemory: 2, index: 9, term: 3 }, true],
  ["that conflicts with the log", { inMemory: 3, index: 3, term: 3 }, true],
  ["of the same term", { inMemory: 3, index: 9, term: 2 }, false],
  ["that the log has", { inMemory: 2, index: 3, term: 2 }, false],
  ["of committed entries", { inMemory: 3, index: 1, term: 1 }, false],
  ["without commits in memory", { inMemory: 1, index: 9, term: 3 }, false],
])("a node rolls back only with a reason: a snapshot %s", (_, { inMemory, ...last }, isNeeded) => {
  const node = new InHand({ terms: [1] });
  const { raft } = node;
  raft.countsUnsynced = true;
  const [entries, memory] = [[entry(2, 1), entry(3, 2)], { commit: inMemory, mayDelay: true }];
  node.append({ term: 2, prevIndex: 1, prevTerm: 1, commit: 1, entries, memory });
  node.drain();
  expect(node.status).toMatchObject({ commit: inMemory, durableCommit: 1 });
  const snapshot = { ...last, configuration: node.status.configuration };
  const message = { type: "install_snapshot", from: 3, to: 1, term: 3, snapshot } as const;
  expect(justifiesRollback(raft, message)).toBe(isNeeded);
  raft.step(message);
  expect(raft.ready()?.forgotten)
    .toEqual(isNeeded ? { from: 2, to: inMemory, isCertain: false } : undefined);
});
