import { expect, test } from "bun:test";
import { fromUint8Array } from "../../../../src/base/bytes.ts";
import { type Clock, SYSTEM_CLOCK } from "../../../../src/base/clock.ts";
import type { ClusterView } from "../../../../src/commands/server/cluster_view.ts";
import { encodeConfiguration } from "../../../../src/raft/membership.ts";
import type { RaftStatus } from "../../../../src/raft/types.ts";
import { countKnownHolders } from "../../../../src/server/cluster/log_holders.ts";
import { waitForReplicas } from "../../../../src/server/features/blocked_clients/replica_wait.ts";
import type { RaftGroup } from "../../../../src/server/group.ts";
import { clusterWith, MEMBERS } from "../../fake_cluster.ts";
import { FakeSession } from "../../fakes.ts";

const STATUS = { configuration: MEMBERS, configurationIndex: 0, peers: [] };

function groupOf(id: number, status: Partial<RaftStatus>): RaftGroup {
  const group = {
    raft: { status: () => ({ ...STATUS, id, ...status }) },
    leadership: { isLeader: id === 1, term: 1, leader: 1 },
    ops: { applied: { index: 7, configuration: "" } },
    monotonicMs: () => performance.now(),
  };
  return group as unknown as RaftGroup;
}

test("WAIT times out even if the leader does not answer", async () => {
  const cluster: Partial<ClusterView> = { countHolders: () => new Promise(() => {}) };
  let nowMs = 0;
  const clock: Clock = {
    ...SYSTEM_CLOCK,
    monotonicMs: () => nowMs,
    after: (delayMs, run) => SYSTEM_CLOCK.after(0, () => (nowMs += delayMs, run())),
  };
  const options = {
    group: groupOf(2, {}),
    cluster: cluster as ClusterView,
    clock,
  };
  expect(await waitForReplicas(options, new FakeSession(), 2, 120)).toBe(1);
  expect(nowMs).toBe(120);
});

test("a leader counts only the followers that have acknowledged the entry", () => {
  const peers = [{ id: 2, match: 7, next: 8 }, { id: 3, match: 6, next: 8 }];
  const group = groupOf(1, { peers: peers as unknown as RaftStatus["peers"] });
  expect([6, 7, 8].map((index) => countKnownHolders(group, index))).toEqual([2, 1, 0]);
});

test("WAIT does not count voters that were added after the applied entries", () => {
  const configuration = { ...MEMBERS, voters: [1, 2, 3, 4], votersOutgoing: [1, 2, 3] };
  expect(countKnownHolders(groupOf(2, { configuration, configurationIndex: 8 }), 7)).toBe(1);
  const left = { ...configuration, votersOutgoing: [] };
  expect(countKnownHolders(groupOf(2, { configuration: left, configurationIndex: 8 }), 7)).toBe(0);
  expect(countKnownHolders(groupOf(2, { configuration: left, configurationIndex: 7 }), 7)).toBe(2);
});

test("in joint consensus, WAIT counts on the new voters and not on the old ones", () => {
  const joint = { ...MEMBERS, votersOutgoing: [1, 2, 3, 4] };
  const configuration = fromUint8Array(encodeConfiguration(joint));
  const group = groupOf(5, {}) as unknown as { ops: unknown };
  group.ops = { applied: { index: 7, configuration } };
  expect(countKnownHolders(group as RaftGroup, 7)).toBe(2);
});

test("a leader does not count itself for entries that it has not synced", async () => {
  for (const [persistedIndex, holders] of [[7, 2], [6, 1]]) {
    const peers = [2, 3].map((id) => ({ id, match: 7 })) as unknown as RaftStatus["peers"];
    const cluster = clusterWith(groupOf(1, { peers, persistedIndex }));
    expect(await cluster.request({ kind: "holders", id: 7 })).toEqual({ ok: true, id: holders });
  }
});
