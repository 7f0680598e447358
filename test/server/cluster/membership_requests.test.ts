import { expect, test } from "bun:test";
import { sleep, SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import type { ClusterAnswer } from "../../../src/commands/server/cluster_view.ts";
import type { Configuration, PeerStatus, RaftCore, RaftStatus } from "../../../src/raft/types.ts";
import { clusterWith, MEMBERS } from "../fake_cluster.ts";

const STATUS: Partial<RaftStatus> = {
  applied: 10,
  lastIndex: 10,
  configuration: MEMBERS,
  configurationIndex: 1,
  id: 1,
  round: 1,
  baseTimeoutMs: 400,
  peers: [{ id: 2, roundAcked: 2 } as PeerStatus],
};

test("a change whose position in the log was taken by another entry is not confirmed", async () => {
  let status = STATUS;
  const raft: Partial<RaftCore> = { status: () => status as RaftStatus };
  const group = {
    raft,
    leadership: { isLeader: true, term: 1, leader: 1 },
    monotonicMs: () => performance.now(),
    changeMembership() {
      // Before this node looks again, another leader's entry takes the place of its own.
      status = { ...status, applied: 11, lastIndex: 11 };
      group.leadership = { isLeader: false, term: 2, leader: 2 };
      return { ok: true, index: 11, term: 1 };
    },
  };
  const cluster = clusterWith(group);
  const answer = await cluster.request({ kind: "join", address: "d:1" });
  expect(answer).toEqual({
    ok: false,
    error: "not confirmed in time: it may still take effect",
    isUnknown: true,
  });
});

test("a repeated join gets the same ID, but a new one from the next leader", async () => {
  const { group, status, changes } = leading(MEMBERS);
  const changeMembership = ({ id, address }: { id: number; address: string }) => {
    changes.push(id);
    const index = ++status.lastIndex;
    const { learners, addresses } = status.configuration;
    status.configuration = {
      ...MEMBERS,
      learners: [...learners, id],
      addresses: { ...addresses, [id]: address },
    };
    return { ok: true, index, term: status.term };
  };
  const cluster = clusterWith({
    ...group,
    changeMembership,
    monotonicMs: () => performance.now(),
  });
  const join = async (nonce?: string, address = "d:1") => {
    const answer = await cluster.request({ kind: "join", address, nonce });
    return answer.ok ? answer.id : answer.error;
  };
  expect([await join("n"), await join("n"), await join("m", "e:1"), await join("n")])
    .toEqual([1011, 1011, 1012, 1011]);
  // Without a nonce, nobody knows whether it is the same node.
  expect([await join(), await join()]).toEqual([1013, 1014]);
  status.configuration = MEMBERS;
  expect([await join("n"), await join("n")]).toEqual([1015, 1015]);
  status.term++;
  expect([await join("n"), await join("n")]).toEqual([1016, 1016]);
  expect(changes).toEqual([1011, 1012, 1013, 1014, 1015, 1016]);
});

test("a removal is confirmed when the end of joint consensus is committed", async () => {
  const end: Configuration = { ...MEMBERS, voters: [1, 2], addresses: { 1: "a:1", 2: "b:1" } };
  let status = STATUS;
  const raft: Partial<RaftCore> = { status: () => status as RaftStatus };
  const group = {
    raft,
    leadership: { isLeader: true, term: 1, leader: 1 },
    monotonicMs: () => performance.now(),
    changeMembership() {
      // The joint configuration is committed. Its end is only in this leader's log.
      status = {
        ...status,
        applied: 11,
        lastIndex: 12,
        configuration: end,
        configurationIndex: 12,
      };
      return { ok: true, index: 11, term: 1 };
    },
  };
  const cluster = clusterWith(group);
  let isAnswered = false;
  const answer = cluster.request({ kind: "remove", id: 3 }).finally(() => isAnswered = true);
  await sleep(SYSTEM_CLOCK, 50);
  expect(isAnswered).toBe(false);
  status = { ...status, applied: 12 };
  expect(await answer).toEqual({ ok: true, id: 3 });
});

/** A leader of these members. It keeps the proposed changes in `changes`. */
function leading(configuration: Configuration) {
  const changes: unknown[] = [];
  const status = {
    configuration,
    configurationIndex: 1,
    lastIndex: 10,
    applied: 99,
    term: 1,
    peers: [] as unknown[],
  };
  const group = {
    raft: { status: () => status },
    leadership: { isLeader: true, term: 1, leader: 1 },
    changeMembership(change: unknown) {
      changes.push(change);
      return { ok: true, index: 11, term: 1 };
    },
  };
  return { group, status, changes };
}

test("a leader removes the member that it has itself replaced", () => {
  const { group, changes } = leading({
    ...MEMBERS,
    voters: [1, 2, 1007],
    addresses: { 1: "a:1", 2: "b:1", 1007: "a:1" },
  });
  clusterWith(group, { connected: [2], nodeId: 1007 }).tick(1000);
  expect(changes).toEqual([{ kind: "remove", id: 1 }]);
});

// With four voters of which one is lost, a stop of the new one would leave no majority.
test("a replaced voter is removed when its successor has caught up, before that is promoted", () => {
  const addresses = { ...MEMBERS.addresses, 1007: "b:1" };
  const { group, status, changes } = leading({ ...MEMBERS, learners: [1007], addresses });
  const cluster = clusterWith(group, { connected: [3, 1007] });
  const peer = { id: 1007, state: "snapshot", match: 0, active: true, roundAcked: 2 };
  Object.assign(status, { id: 1, round: 1, peers: [peer, { id: 3, roundAcked: 2 }] });
  cluster.tick(1000);
  expect(changes).toEqual([]);
  Object.assign(peer, { state: "replicate", match: 10 });
  cluster.tick(1100);
  expect(changes).toEqual([{ kind: "remove", id: 2 }]);
});

// Node 2 was wiped and is 1007 now, but the connection to its old process has not ended yet.
test("a new member is not removed while its predecessor's connection is still open", () => {
  const learners = [1007];
  const addresses = { ...MEMBERS.addresses, 1007: "b:1" };
  const { group, status, changes } = leading({ ...MEMBERS, learners, addresses });
  const cluster = clusterWith(group, { connected: [2, 3] });
  const peer = { id: 2, state: "replicate", match: 10, active: true, heardMs: 900 };
  for (let ms = 1000; ms <= 10_000; ms += 500) {
    // The last message of the old process comes late.
    status.peers = [{ ...peer, heardMs: ms < 2000 ? 900 : 1900 }];
    cluster.tick(ms);
  }
  status.peers = [{ ...peer, state: "probe", heardMs: 10_400 }];
  cluster.tick(10_500);
  expect(changes).toEqual([]);
});

test("an unused ID is removed when its node is heard under another ID", () => {
  const { group, status, changes } = leading({
    ...MEMBERS,
    voters: [1, 2, 3, 1005],
    learners: [1007],
    addresses: { ...MEMBERS.addresses, 1005: "d:1", 1007: "d:1" },
  });
  const cluster = clusterWith(group, { connected: [2, 3, 1005] });
  for (let ms = 1000; ms <= 3000; ms += 500) {
    status.peers = [{ id: 1005, state: "replicate", match: 0, active: true, heardMs: ms - 10 }];
    cluster.tick(ms);
  }
  expect(changes).toEqual([]);
  status.peers = [{ id: 1005, state: "replicate", match: 0, active: true, heardMs: 3490 }];
  cluster.tick(3500);
  expect(changes).toEqual([{ kind: "remove", id: 1007 }]);
});

test("an unused ID is also removed for a replica that another node feeds", () => {
  const learners = [1005, 1007];
  const addresses = { ...MEMBERS.addresses, 1005: "d:1", 1007: "d:1" };
  const replicas = learners;
  const { group, status, changes } = leading({ ...MEMBERS, learners, replicas, addresses });
  const cluster = clusterWith(group, { connected: [2, 3, 1005] });
  const peer = { id: 1005, state: "probe", match: 0, active: true, isFed: true };
  for (let ms = 1000; ms <= 3500; ms += 500) {
    status.peers = [{ ...peer, heardMs: ms - 10 }];
    cluster.tick(ms);
  }
  expect(changes).toEqual([{ kind: "remove", id: 1007 }]);
});

test("a leader that is deposed amid a removal asks its successor what became of it", async () => {
  const group = {
    raft: { status: () => STATUS },
    leadership: { isLeader: true, term: 1, leader: 1 },
    monotonicMs: () => performance.now(),
    changeMembership() {
      group.leadership = { isLeader: false, term: 2, leader: 2 };
      return { ok: true, index: 11, term: 1 };
    },
  };
  const asked: number[] = [];
  const ask = (leader: number) => {
    asked.push(leader);
    return Promise.resolve<ClusterAnswer>({ ok: false, error: "node 3 is no member" });
  };
  const answer = await clusterWith(group, { ask }).request({ kind: "remove", id: 3 });
  expect(answer).toEqual({ ok: true, id: 3 });
  expect(asked).toEqual([2]);
});

test("a follower asks for the holders of an entry only once it is committed on disks", async () => {
  const group = {
    leadership: { isLeader: false, term: 2, leader: 2 },
    raft: { status: () => ({ ...STATUS, durableCommit: 9 }) },
    ops: { applied: { index: 10, configuration: "" } },
  };
  const cluster = clusterWith(group, { ask: () => Promise.resolve({ ok: true, id: 2 }) });
  expect([await cluster.countHolders(9), await cluster.countHolders(10)]).toEqual([2, 0]);
});

test.each<[string, number, number, object]>([
  ["lags is aborted", 9, Infinity, { ok: false, error: expect.stringContaining("aborted") }],
  ["campaigns late succeeds", 10, 1500, { ok: true, id: 2 }],
  ["may still campaign is unconfirmed", 10, Infinity, { ok: false, isUnknown: true }],
])("a transfer to a node that %s", async (_, match, electedMs, answer) => {
  let nowMs = 0;
  const status = (): Partial<RaftStatus> => ({
    ...STATUS,
    ...nowMs < electedMs ? { role: "leader", leader: 1 } : { role: "follower", leader: 2 },
    transferTarget: nowMs < 800 ? 2 : 0,
    peers: [{ id: 2, match } as PeerStatus],
  });
  const cluster = clusterWith({
    raft: { status },
    leadership: { isLeader: true, term: 1, leader: 1 },
    monotonicMs: () => nowMs += 100,
    transferLeader: () => undefined,
  });
  expect(await cluster.request({ kind: "transfer", id: 2 })).toMatchObject(answer);
});
