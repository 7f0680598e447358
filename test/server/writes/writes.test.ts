import { beforeEach, expect, test } from "bun:test";
import { PIECE_BYTES, PIECES_IN_PROGRESS_MAX } from "../../../src/constants.ts";
import type { RaftCore } from "../../../src/raft/types.ts";
import type { Leadership } from "../../../src/server/cluster/role.ts";
import { decodeBatch, decodeSegment, encodeSegment } from "../../../src/server/entries/batch.ts";
import { NO_LEADER_IN_TIME, OUTCOME_UNKNOWN, OVERLOADED } from "../../../src/server/errors.ts";
import { ForwardNotices } from "../../../src/server/writes/forward_notices.ts";
import { Writes } from "../../../src/server/writes/writes.ts";
import { STATE_VERSION_NEWEST, STATE_VERSION_PREVIOUS } from "../../../src/state_versions.ts";
import { ModelRedisOperations } from "../../storage/model/redis_operations.ts";
import { FakeClock, FakeLink, fakePrng, FakeSession, fakeTime, pendingOf } from "../fakes.ts";

let link: FakeLink;
let clock: FakeClock;
let leadership: Leadership;
let session: FakeSession;
let proposed: Uint8Array[];
let writes: Writes;
let onPropose: (local: unknown) => void;
let turns: number;
let driver: { isLogSlow: boolean; advance(): void };
let isThrottled: boolean;
let voters: number[];
let raft: Partial<RaftCore>;
let ops: ModelRedisOperations;
let time: ReturnType<typeof fakeTime>;

beforeEach(() => {
  link = new FakeLink();
  clock = new FakeClock();
  leadership = { isLeader: false, term: 5, leader: 2 };
  session = new FakeSession();
  proposed = [];
  onPropose = () => {};
  turns = 0;
  isThrottled = false;
  driver = { isLogSlow: false, advance() {} };
  voters = [1];
  ops = new ModelRedisOperations();
  ops.setApplied({ ...ops.applied, term: leadership.term, version: STATE_VERSION_NEWEST });
  raft = {
    uncommitted: 0,
    holdsCommitNotice: false,
    configuration: { voters, votersOutgoing: [], learners: [], learnersNext: [], addresses: {} },
    get hasOtherVoters() {
      return voters.length > 1;
    },
    propose: (data, local) => {
      onPropose(local);
      proposed.push(data);
      return { ok: true, index: proposed.length, term: leadership.term };
    },
  };
  start(fakeTime(clock, ops));
});

function start(logClock: typeof time): void {
  time = logClock;
  writes = new Writes({
    raft: raft as RaftCore,
    ops,
    clock,
    time,
    prng: fakePrng(),
    memoryDurability: { beforeMemoryEntry() {} },
    link,
    notices: new ForwardNotices({ on() {}, send: () => true }),
    identity: { clusterId: "", nodeId: 1, incarnation: 3, runs: [] },
    leadership: () => leadership,
    driver,
    unloggedWaits: { isIdle: true, logAheadOf: () => false, logAll() {} },
    defersExpiry: () => false,
    isThrottled: () => isThrottled,
    hasSpaceFor: () => true,
    memoryBytes: () => 16 * 2 ** 20,
    schedule: () => turns++,
    mustWithdraw: () => false,
    stillWaits: () => false,
    giveUp: ({ session }, reply) => session.deliver(reply),
  });
}

function write(name: string, deadlineMs = Infinity): void {
  writes.take(pendingOf(session, ["SET", name, "1"], deadlineMs));
  writes.send();
}

/** What was sent to leaders: the leader, its term, the first number and the keys. */
const sent = (): string[] =>
  link.forwarded.map(({ leader, term, segment }) => {
    const { firstSequence, commands } = decodeSegment(Buffer.from(segment, "latin1"));
    const keys = commands.map(({ argv }) => argv[1] ?? "-").join("");
    return `${leader}/${term}: ${firstSequence} ${keys}`;
  });

/** A segment from node 4, as that would send it. */
function foreign(firstSequence: number, keys: string): Uint8Array {
  const commands = [...keys].map((key) => ({ db: 0, argv: ["SET", key, "1"] }));
  const segment = { node: 4, incarnation: 1, firstSequence, commands };
  return Buffer.from(encodeSegment(segment), "latin1");
}

const proposedKeys = (): string[] =>
  proposed.flatMap((data) =>
    decodeBatch(data).segments.map(({ commands }) => commands.map(({ argv }) => argv[1]).join(""))
  );

/** Two clients write and are answered in each round, and write again `pauseMs` later. */
function writeInRounds(pauseMs: number): (client: number, key: string) => void {
  leadership = { isLeader: true, term: 5, leader: 1 };
  voters = [1, 2, 3];
  const clients = [new FakeSession(), new FakeSession()];
  const take = (client: number, key: string) =>
    writes.take({ ...pendingOf(clients[client], ["SET", key, "1"]), startMs: clock.nowMs });
  for (let round = 0; round < 20; round++) {
    clock.nowMs += pauseMs;
    take(0, "x");
    take(1, "y");
    writes.send();
    writes.settle(2 * round + 1);
    writes.settle(2 * round + 2);
    writes.onEntryApplied();
  }
  proposed.length = 0;
  return (client, key) => {
    take(client, key);
    writes.send();
  };
}

test("with other voters a leader waits a moment for the clients that write in a loop", async () => {
  const write = writeInRounds(0.5);
  write(0, "a");
  expect(proposedKeys()).toEqual([]);
  write(1, "b");
  expect(proposedKeys()).toEqual(["ab"]);
  writes.settle(41);
  writes.settle(42);
  writes.onEntryApplied();
  write(0, "c");
  expect(proposedKeys()).toEqual(["ab"]);
  while (proposed.length < 2) {
    await new Promise((resolve) => setTimeout(resolve, 1));
    writes.send();
  }
  expect(turns).toBeGreaterThan(0);
  expect(proposedKeys()).toEqual(["ab", "c"]);
});

test("a leader does not wait for clients that pause between their writes", () => {
  writeInRounds(10)(0, "a");
  expect(proposedKeys()).toEqual(["a"]);
});

test("a commit notice goes with the next entry or a timer, but immediately to a waiting node", async () => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  voters = [1, 2, 3];
  write("a");
  expect(raft.holdsCommitNotice).toBe(true);
  writes.settle(1);
  ops.setApplied({ ...ops.applied, index: 1 });
  writes.onEntryApplied();
  while (raft.holdsCommitNotice) await new Promise((resolve) => setTimeout(resolve, 1));
  expect(turns).toBeGreaterThan(0);
  writes.receive(4, 5, foreign(1, "x"));
  writes.send();
  expect(proposedKeys()).toEqual(["a", "x"]);
  expect(raft.holdsCommitNotice).toBe(false);
  // Until that entry is applied, the entries after it do not delay its commit notice either.
  write("b");
  expect(raft.holdsCommitNotice).toBe(false);
});

test("a leader without other voters does not wait for more commands", () => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  write("a");
  write("b");
  writes.settle(2);
  writes.onEntryApplied();
  write("c");
  expect(proposedKeys()).toEqual(["a", "b", "c"]);
});

test("a follower forwards to the leader, and resends unapplied commands to the next one", () => {
  write("a");
  write("b");
  expect(writes.settle(1)).toBeDefined();
  leadership = { isLeader: false, term: 6, leader: 3 };
  writes.leaderChanged();
  writes.send();
  // The new leader may lack entries that this node has applied, until it has applied one of its.
  expect(sent()).toHaveLength(2);
  ops.setApplied({ ...ops.applied, term: 6 });
  writes.send();
  expect(sent()).toEqual(["2/5: 1 a", "2/5: 2 b", "3/6: 2 b"]);
});

test("commands wait without a connection, and one that was never sent fails as not done", () => {
  link.isUp = false;
  write("a", 2000);
  link.isUp = true;
  writes.abandonOverdue(2000);
  expect(session.replies).toEqual([NO_LEADER_IN_TIME]);
  write("b");
  expect(sent()).toEqual(["2/5: 1 -b"]);
});

test("commands are resent after a time without progress, but idle time does not count", () => {
  clock.nowMs = 100_000;
  write("a");
  clock.nowMs += 1999;
  writes.abandonOverdue(clock.nowMs);
  writes.send();
  expect(sent()).toEqual(["2/5: 1 a"]);
  clock.nowMs++;
  writes.abandonOverdue(clock.nowMs);
  writes.send();
  expect(sent()).toEqual(["2/5: 1 a", "2/5: 1 a"]);
});

test("a sent command times out as unknown, and is not resent", () => {
  write("a", 2000);
  write("b");
  writes.abandonOverdue(2000);
  expect(session.replies).toEqual([OUTCOME_UNKNOWN]);
  ops.setApplied({ ...ops.applied, term: 6 });
  leadership = { isLeader: false, term: 6, leader: 3 };
  writes.leaderChanged();
  writes.send();
  expect(sent().at(-1)).toBe("3/6: 1 -b");
  writes.abandonOverdue(9000);
  expect(session.replies.length).toBe(1);
});

test("without progress a follower sends everything again", () => {
  write("a");
  writes.abandonOverdue(clock.nowMs + 5000);
  writes.send();
  expect(sent()).toEqual(["2/5: 1 a", "2/5: 1 a"]);
});

test("a leader takes other nodes' segments of its term, in order and of their own", () => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  writes.receive(4, 5, foreign(1, "ab"));
  writes.receive(4, 4, foreign(3, "x"));
  writes.receive(4, 5, foreign(5, "y"));
  writes.receive(3, 5, foreign(3, "z"));
  writes.receive(4, 5, Buffer.from("no segment"));
  writes.receive(4, 5, foreign(3, "cd"));
  writes.send();
  expect(proposedKeys()).toEqual(["ab", "cd"]);
});

test("the queued commands of a disconnected node are not logged after its drop", () => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  Object.assign(raft, { uncommitted: 4 });
  writes.receive(4, 5, foreign(1, "ab"));
  writes.send();
  expect(proposed).toEqual([]);
  writes.onPeerGone(4);
  Object.assign(raft, { uncommitted: 0 });
  writes.send();
  expect(proposed).toEqual([]);
  // The node is back, and sends all its commands again.
  writes.receive(4, 5, foreign(1, "abc"));
  writes.send();
  expect(proposedKeys()).toEqual(["abc"]);
});

test("a node that does not lead accepts no forwarded commands", () => {
  writes.receive(4, 5, foreign(1, "a"));
  leadership = { isLeader: true, term: 5, leader: 1 };
  writes.send();
  expect(proposed).toEqual([]);
});

test("a timeout does not change a command in the leader's log", () => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  const locals: unknown[] = [];
  onPropose = (local) => locals.push(local);
  write("a", 2000);
  const before = JSON.stringify(locals, ["segments", "commands", "argv"]);
  writes.abandonOverdue(2000);
  expect(session.replies).toEqual([OUTCOME_UNKNOWN]);
  expect(before).toContain('"a"');
  expect(JSON.stringify(locals, ["segments", "commands", "argv"])).toBe(before);
});

test("a node's sequence continues after a command from an earlier leader's entry", () => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  writes.receive(4, 5, foreign(1, "ab"));
  // An entry from before this term brought the third command, which is not sent again.
  const origins = [{ node: 4, incarnation: 1, sequence: 3 }];
  ops.setApplied({ ...ops.applied, origins });
  writes.receive(4, 5, foreign(4, "d"));
  // A late copy of earlier commands does not reset the expected number.
  writes.receive(4, 5, foreign(1, "ab"));
  writes.receive(4, 5, foreign(5, "e"));
  writes.send();
  const numbers = decodeBatch(proposed[0]).segments.map(({ firstSequence }) => firstSequence);
  expect(numbers).toEqual([1, 4, 1, 5]);
});

test("a snapshot fails the commands that it covers, but only those of this incarnation", () => {
  for (const name of ["a", "b", "c"]) write(name);
  const origins = (incarnation: number) => [{ node: 1, incarnation, sequence: 2 }];
  ops.setApplied({ ...ops.applied, origins: origins(2) });
  writes.onSnapshotInstalled();
  expect(session.replies).toEqual([]);
  ops.setApplied({ ...ops.applied, origins: origins(3) });
  writes.onSnapshotInstalled();
  expect(session.replies).toEqual([OUTCOME_UNKNOWN, OUTCOME_UNKNOWN]);
  expect(writes.outbox.length).toBe(1);
});

test("a connection's later commands stay behind its large command", () => {
  const big = "x".repeat(3 * PIECE_BYTES);
  writes.take(pendingOf(session, ["SET", "a", big], Infinity));
  // Reads that went to the log stay in order, whatever else is in progress.
  writes.take(pendingOf(session, ["GET", "b"], Infinity));
  const other = new FakeSession();
  writes.take(pendingOf(other, ["GET", "c"], Infinity));
  const order: string[] = [];
  for (writes.large.feed(); writes.outbox.hasUnsent; writes.large.feed()) {
    const { firstSequence, commands } = writes.outbox.takeUnsent();
    for (const [i, item] of commands.entries()) {
      writes.outbox.settle(firstSequence + i);
      const whole = item.piece?.whole ?? item;
      if (item.piece?.isLast !== false) order.push(whole.argv[1]);
    }
  }
  expect(order).toEqual(["c", "a", "b"]);
});

test("a large command that times out is answered after earlier commands", () => {
  write("a", 2000);
  writes.take(pendingOf(session, ["SET", "b", "x".repeat(3 * PIECE_BYTES)], 2000));
  writes.abandonOverdue(2000);
  expect(session.replies).toEqual([OUTCOME_UNKNOWN, NO_LEADER_IN_TIME]);
});

test("later commands are answered after a large one, whatever ran between its chunks", () => {
  // The whole large command is in the outbox, behind earlier commands. The later ones are not.
  const bytes = (PIECES_IN_PROGRESS_MAX - 1.5) * PIECE_BYTES;
  writes.take(pendingOf(session, ["SET", "a", "x".repeat(bytes)], 2000));
  // A read that went to the log.
  writes.take(pendingOf(session, ["GET", "b"], 2000));
  const other = new FakeSession();
  writes.take(pendingOf(other, ["SET", "c", "1"], 3000));
  writes.send();
  writes.abandonOverdue(2000);
  expect(session.replies).toEqual([OUTCOME_UNKNOWN, NO_LEADER_IN_TIME]);
  expect(other.replies).toEqual([]);
});

test("later commands are answered after a large one that has made progress", () => {
  writes.take(pendingOf(session, ["SET", "a", "x".repeat(3 * PIECE_BYTES)], 2000));
  // Reads that went to the log.
  writes.take(pendingOf(session, ["GET", "b"], 2000));
  writes.take(pendingOf(session, ["GET", "c"], 2000));
  writes.send();
  clock.nowMs = 1000;
  // A piece is applied: the rest gets as much time again.
  writes.settle(1);
  writes.send();
  clock.nowMs = 2000;
  writes.abandonOverdue(2000);
  expect(session.replies).toEqual([]);
  writes.abandonOverdue(Infinity);
  expect(session.replies.length).toBe(3);
});

test("an overloaded leader does not report a missing leader", () => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  isThrottled = true;
  write("a", clock.nowMs + 100);
  writes.abandonOverdue(clock.nowMs + 101);
  expect([proposed.length, session.replies]).toEqual([0, [OVERLOADED]]);
});

test("a follower forwards nothing while the data are outdated", () => {
  ops.setApplied({ ...ops.applied, version: STATE_VERSION_PREVIOUS - 1 });
  write("a");
  expect(writes.hasUnsent).toBe(true);
  ops.setApplied({ ...ops.applied, version: STATE_VERSION_PREVIOUS });
  writes.send();
  expect(writes.hasUnsent).toBe(false);
});

test("on a slow disk, a small batch waits for the previous entry, and a large one does not", () => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  driver.isLogSlow = true;
  onPropose = () => Object.assign(raft, { uncommitted: 1 });
  for (const name of "abc") write(name);
  expect(proposed.length).toBe(1);
  // The next fsync begins before the committed entry is applied.
  Object.assign(raft, { uncommitted: 0 });
  writes.send();
  expect(proposed.length).toBe(2);
  for (let i = 0; i < 200; i++) write(`k${i}`);
  expect(proposed.length).toBe(3);
});

test("another node's commands that the log refuses are proposed again, in order", () => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  const { propose } = raft;
  raft.propose = () => ({ ok: false, reason: "transferring" });
  writes.receive(4, 5, foreign(1, "x"));
  writes.send();
  raft.propose = propose;
  writes.receive(4, 5, foreign(2, "y"));
  writes.send();
  expect(proposedKeys()).toEqual(["x", "y"]);
});

test("a new leader timestamps no entry before it knows log time", () => {
  leadership = { isLeader: true, term: 6, leader: 1 };
  start(fakeTime(clock, ops, false));
  write("a");
  expect(proposedKeys()).toEqual([]);
  // No entry of an earlier term, with a later time, can follow now.
  ops.setApplied({ ...ops.applied, term: 6 });
  time.onApplied(leadership);
  writes.send();
  expect(proposedKeys()).toEqual(["a"]);
});

test("a follower forwards an eighth of the command limit at a time", () => {
  for (const key of "abcdefg") {
    writes.take(pendingOf(session, ["SET", key, "v".repeat(500_000)]));
    writes.send();
  }
  expect(sent().length).toBe(5);
  writes.settle(1);
  writes.send();
  expect(sent().at(-1)).toEndWith(": 6 f");
});

test("commands that a full entry has skipped are resent, with a new timeout", () => {
  write("a", 2000);
  write("b", 2000);
  clock.nowMs = 1500;
  writes.settle(1);
  writes.onDeferred(true);
  writes.send();
  writes.abandonOverdue(3000, 2000);
  expect([sent().at(-1), session.replies]).toEqual(["2/5: 2 b", []]);
  writes.abandonOverdue(3500, 2000);
  expect(session.replies).toEqual([OUTCOME_UNKNOWN]);
});

test.each([0, 1])("skipped commands are not done once the leader applied its log: %d", (index) => {
  leadership = { isLeader: true, term: 5, leader: 1 };
  write("a", 2000);
  ops.setApplied({ ...ops.applied, index });
  isThrottled = true;
  writes.onDeferred(true);
  writes.send();
  writes.abandonOverdue(clock.nowMs + 60_000);
  expect(session.replies).toEqual([index === 1 ? OVERLOADED : OUTCOME_UNKNOWN]);
});
