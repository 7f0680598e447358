import { expect, test } from "bun:test";
import type { RaftStatus } from "../../../src/raft/types.ts";
import { missingVoters } from "../../../src/server/cluster/reachable_majority.ts";
import { MEMBERS } from "../fake_cluster.ts";

/** Node 1 leads, and node 9 is a learner. Nodes that are down last answered round 5. */
const CASES: [kind: "remove" | "promote", id: number, voters: number, down: number[], number[]][] =
  [
    ["remove", 2, 3, [], []],
    ["remove", 2, 3, [3], [3]],
    ["remove", 1, 3, [3], [3]],
    ["remove", 3, 3, [3], []],
    ["remove", 9, 3, [2, 3], []],
    ["remove", 2, 2, [2], [2]],
    ["remove", 2, 4, [4], []],
    ["remove", 2, 5, [5], []],
    ["remove", 2, 5, [4, 5], [4, 5]],
    ["remove", 7, 3, [3], []],
    ["promote", 9, 1, [], []],
    ["promote", 9, 1, [9], [9]],
    ["promote", 9, 3, [9], []],
    ["promote", 9, 3, [3], []],
    ["promote", 9, 3, [3, 9], [3, 9]],
  ];

for (const [kind, id, count, down, expected] of CASES) {
  test(`missingVoters: ${kind} ${id} with ${count} voters, [${down}] down`, () => {
    const voters = Array.from({ length: count }, (_, i) => i + 1);
    const peers = [...voters.slice(1), 9].map((id) => ({
      id,
      active: true,
      roundAcked: down.includes(id) ? 5 : 6,
    }));
    const status = { id: 1, configuration: { ...MEMBERS, voters, learners: [9] }, peers };
    expect(missingVoters(status as unknown as RaftStatus, { kind, id }, 5)).toEqual(expected);
  });
}
