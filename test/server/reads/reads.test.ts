import { beforeEach, expect, test } from "bun:test";
import type { DataContext } from "../../../src/commands/data_context.ts";
import type { RaftCore } from "../../../src/raft/types.ts";
import type { Leadership } from "../../../src/server/cluster/role.ts";
import { makeMetadata } from "../../../src/server/metadata.ts";
import type { ErrorReply } from "../../../src/resp/reply.ts";
import {
  BEHIND_FOR_SPACE,
  NO_LEADER_IN_TIME,
  NOT_APPLIED_IN_TIME,
} from "../../../src/server/errors.ts";
import type { LogClock } from "../../../src/server/cluster/log_clock.ts";
import { NO_SPACE_NOW, UnreadReplies } from "../../../src/server/clients/unread_replies.ts";
import { NOT_A_NOOP } from "../../../src/server/reads/noops.ts";
import { Reads } from "../../../src/server/reads/reads.ts";
import type { Pending } from "../../../src/server/clients/session.ts";
import { type AppliedState, NOTHING_APPLIED } from "../../../src/storage/redis_operations.ts";
import { STATE_VERSION_NEWEST } from "../../../src/state_versions.ts";
import { ModelRedisOperations } from "../../storage/model/redis_operations.ts";
import { FakeClock, FakeLink, fakePrng, FakeSession, fakeTime, pendingOf } from "../fakes.ts";

let link: FakeLink;
let leadership: Leadership;
let applied: AppliedState;
let asked: number[];
let refuses: boolean;
let session: FakeSession;
let reads: Reads;
let clock: FakeClock;
let unread: UnreadReplies;
let time: LogClock;
let logged: Pending[];

/** A write that was tried as a read, and would change something. */
const { command: del } = pendingOf(new FakeSession(), ["DEL", "a"]);
const triedWrite: Pending["command"] = { ...del, path: "read", tries: del, run: () => NOT_A_NOOP };

beforeEach(() => {
  link = new FakeLink();
  leadership = { isLeader: false, term: 1, leader: 2 };
  applied = { ...NOTHING_APPLIED, index: 10, version: STATE_VERSION_NEWEST };
  asked = [];
  logged = [];
  refuses = false;
  session = new FakeSession();
  unread = new UnreadReplies();
  const readIndex: RaftCore["readIndex"] = (id) => {
    if (refuses) return "no_own_term_commit";
    asked.push(id);
    return undefined;
  };
  clock = new FakeClock();
  const ops = new ModelRedisOperations();
  Object.defineProperty(ops, "applied", { value: applied });
  time = fakeTime(clock, ops);
  reads = new Reads({
    admittedAt: 0,
    countForTenant: () => {},
    memoryBytes: () => Infinity,
    raft: { readIndex } as Partial<RaftCore> as RaftCore,
    ops,
    clock,
    time,
    prng: fakePrng(),
    scripting: makeMetadata().scripting,
    metadata: makeMetadata(),
    link,
    incarnation: 0,
    unread,
    leadership: () => leadership,
    completeRead: ({ session }, reply) => session.deliver(reply) !== false,
    giveUpRead: ({ session }, reply) => session.deliver(reply),
    shardRefusal: () => undefined,
    loadData() {},
    readWaiting: () => null,
    toLog: (pending) => {
      if (pending.command !== triedWrite && pending.session.pendingLog === 0) {
        throw new Error("a read here goes to the log only after another command");
      }
      logged.push(pending);
    },
    schedule: () => {},
    undo: () => ({
      replyForReadError: (error) => {
        throw error;
      },
      reloadIfNeeded: () => {},
    }),
  });
});

/** Starts a read that answers its own name, in a round of its own. */
function ask(name: string, deadlineMs = Infinity): Pending {
  const pending: Pending = {
    ...pendingOf(session, ["GET", name], deadlineMs),
    command: { name: "get", path: "read", run: () => name } as Partial<
      Pending["command"]
    > as Pending["command"],
  };
  session.readBegins();
  reads.add(pending);
  reads.start();
  return pending;
}

/** The ids of the requests to the leader. */
const ids = (): number[] => link.readRequests.map(({ id }) => id);

test("reads wait for their read index, and until it is applied", () => {
  ask("a");
  expect(session.replies).toEqual([]);
  reads.onIndexReceived(ids()[0], 12);
  expect(session.replies).toEqual([]);
  applied.index = 12;
  reads.runConfirmed();
  expect(session.replies).toEqual(["a"]);
  expect(session.pendingReads).toBe(0);
});

test("entries that a majority has lost do not count towards a later leader's read index", () => {
  Object.assign(applied, { index: 15, term: 1 });
  session.consistency = "stale 500ms";
  ask("a");
  reads.onIndexReceived(ids()[0], 12, 2);
  expect(session.replies).toEqual([]);
  expect(reads.isReadableNow(Object.assign(new FakeSession(), { consistency: "stale 500ms" })))
    .toBe(false);
  applied.term = 2;
  reads.runConfirmed();
  expect(session.replies).toEqual(["a"]);
});

test("a read index that a majority has lost does not block later reads", () => {
  applied.term = 1;
  ask("a");
  reads.onIndexReceived(ids()[0], 15, 1);
  ask("b");
  reads.onIndexReceived(ids()[1], 12, 2);
  Object.assign(applied, { index: 12, term: 2 });
  reads.runConfirmed();
  expect(session.replies).toEqual(["a", "b"]);
});

test("a node without disk space answers the reads that it can, and refuses the others", () => {
  for (const [name, index] of [["a", 10], ["b", 12], ["c", 10]] as const) {
    ask(name);
    reads.onIndexReceived(ids().at(-1)!, index);
    reads.refuseUnapplied(0);
  }
  expect(session.replies).toEqual(["a", BEHIND_FOR_SPACE, "c"]);
  expect(session.pendingReads).toBe(0);
});

test("a change of leader keeps the order of a session's reads", () => {
  for (const name of ["a", "b", "c"]) ask(name);
  reads.leaderChanged();
  ask("d");
  reads.onIndexReceived(ids().at(-1)!, 10);
  expect(session.replies).toEqual(["a", "b", "c", "d"]);
});

test("the reads of a refused round are retried before later reads", () => {
  ask("a");
  ask("b");
  reads.onIndexReceived(ids()[0], -1);
  reads.start();
  reads.onIndexReceived(ids()[1], 10);
  expect(session.replies).toEqual(["a", "b"]);
});

test("reads that arrive during a round share the next one", () => {
  for (const name of ["a", "b", "c"]) ask(name);
  expect(ids().length).toBe(1);
  reads.onIndexReceived(ids()[0], 10);
  expect(session.replies).toEqual(["a"]);
  reads.start();
  expect(ids().length).toBe(2);
  reads.onIndexReceived(ids()[0], 10);
  expect(session.replies).toEqual(["a"]);
  reads.onIndexReceived(ids()[1], 10);
  expect(session.replies).toEqual(["a", "b", "c"]);
});

test("deferred reads run before later reads", () => {
  ask("a");
  session.outputBlocked = true;
  reads.onIndexReceived(ids()[0], 10);
  ask("b");
  session.outputBlocked = false;
  reads.onIndexReceived(ids()[1], 10);
  ask("c");
  expect(session.replies).toEqual([]);
  reads.retryDeferred(session, 1000);
  reads.onIndexReceived(ids()[2], 10);
  expect(session.replies).toEqual(["a", "b", "c"]);
});

test("the age of the data counts from the request for the last applied read index", () => {
  session.consistency = "stale 100ms";
  expect(reads.isReadableNow(session)).toBe(false);
  reads.start();
  clock.nowMs += 80;
  reads.onIndexReceived(ids()[0], 11);
  expect(reads.isReadableNow(session)).toBe(false);
  applied.index = 11;
  reads.runConfirmed();
  expect(reads.isReadableNow(session)).toBe(true);
  clock.nowMs += 21;
  expect(reads.isReadableNow(session)).toBe(false);
  session.consistency = "stale 101ms";
  expect(reads.isReadableNow(session)).toBe(true);
  session.consistency = "stale";
  clock.nowMs += 1e9;
  expect(reads.isReadableNow(session)).toBe(true);
});

test("a follower has no lease, so its lease reads wait for a read index", () => {
  session.consistency = "lease";
  expect(reads.isReadableNow(session)).toBe(false);
});

test("a read of data that are too old waits for the leader, then fails", () => {
  session.consistency = "stale 100ms";
  ask("a", 10_000);
  reads.abandonOverdue(999);
  expect(session.replies).toEqual([]);
  reads.abandonOverdue(1000);
  expect((session.replies[0] as ErrorReply).text).toContain(
    "STALE The data of this node are of unknown age",
  );
  // Later reads do not wait for the question that nobody has answered.
  ask("b", 10_000);
  reads.onIndexReceived(ids()[1], 10);
  expect(session.replies[1]).toBe("b");
});

test("the time for which a client delays its own reads does not count towards their timeout", () => {
  ask("a", 100);
  session.outputBlocked = true;
  reads.onIndexReceived(ids()[0], 10);
  ask("b", 200);
  session.outputBlocked = false;
  reads.retryDeferred(session, 1000);
  expect(session.deferredReads).toEqual([]);
  reads.abandonOverdue(999);
  expect(session.replies).toEqual([]);
  reads.abandonOverdue(1000);
  expect(session.replies).toEqual([NO_LEADER_IN_TIME, NO_LEADER_IN_TIME]);
});

test("a read waits for memory for its reply, and is refused at its timeout", () => {
  let hasSpace = false;
  session.deliver = (reply) => hasSpace || reply === NO_SPACE_NOW ? session.take(reply) : false;
  unread.bytesMax = 100;
  unread.hold(100);
  ask("a", 100);
  reads.onIndexReceived(ids()[0], 10);
  ask("b", 200);
  reads.onIndexReceived(ids()[1], 10);
  reads.abandonOverdue(50);
  expect([session.replies, session.pendingReads]).toEqual([[], 2]);
  reads.abandonOverdue(100);
  expect(session.replies).toEqual([NO_SPACE_NOW]);
  hasSpace = true;
  reads.start();
  reads.onIndexReceived(ids()[2], 10);
  expect([session.replies, session.pendingReads]).toEqual([[NO_SPACE_NOW, "b"], 0]);
});

test("a read waits beyond its timeout while other clients take their replies", () => {
  session.deliver = (reply) => reply === NO_SPACE_NOW ? session.take(reply) : false;
  unread.hold(unread.bytesMax = 100);
  ask("a", 100);
  reads.onIndexReceived(ids()[0], 10);
  unread.sentSlices++;
  for (const nowMs of [90, 189]) reads.abandonOverdue(nowMs);
  expect(session.replies).toEqual([]);
  reads.abandonOverdue(190);
  expect(session.replies).toEqual([NO_SPACE_NOW]);
});

test("a read that finds memory at its timeout is answered, or refused for lack of memory", () => {
  session.deliver = (reply) => reply === NO_SPACE_NOW ? session.take(reply) : false;
  unread.bytesMax = 100;
  ask("a", 100);
  reads.onIndexReceived(ids()[0], 10);
  // Each time, other clients take the free space first.
  for (const nowMs of [80, 99]) {
    reads.abandonOverdue(nowMs);
    reads.start();
    reads.abandonOverdue(nowMs + 5);
    reads.onIndexReceived(ids().at(-1)!, 10);
  }
  expect(session.replies).toEqual([]);
  unread.hold(100);
  reads.abandonOverdue(120);
  expect(session.replies).toEqual([NO_SPACE_NOW]);
});

test("a resumed read is not refused for an earlier lack of memory", () => {
  let hasSpace = false;
  session.deliver = (reply) => hasSpace ? session.take(reply) : false;
  unread.bytesMax = 100;
  unread.hold(100);
  ask("a", 100);
  reads.onIndexReceived(ids()[0], 10);
  // The client has read its earlier replies, and then reads nothing for long.
  hasSpace = true;
  reads.retryDeferred(session, 150);
  reads.start();
  reads.onIndexReceived(ids()[1], 10);
  session.outputBlocked = true;
  ask("b", 200);
  reads.onIndexReceived(ids()[2], 10);
  reads.abandonOverdue(180);
  expect([session.replies, session.deferredReads.length]).toEqual([["a"], 1]);
});

test("a read that times out is answered, in whichever queue it waits", () => {
  ask("a", 100);
  reads.onIndexReceived(ids()[0], 99);
  ask("b", 200);
  link.isUp = false;
  ask("c", 300);
  reads.abandonOverdue(99);
  expect(session.replies).toEqual([]);
  reads.abandonOverdue(300);
  expect(session.replies).toEqual([NOT_APPLIED_IN_TIME, NO_LEADER_IN_TIME, NO_LEADER_IN_TIME]);
  expect(session.pendingReads).toBe(0);
  applied.index = 99;
  reads.runConfirmed();
  expect(session.replies.length).toBe(3);
});

test("a read that has not timed out keeps its position", () => {
  ask("a", 100);
  ask("b", 200);
  reads.abandonOverdue(100);
  reads.start();
  reads.onIndexReceived(ids()[1], 10);
  expect(session.replies).toEqual([NO_LEADER_IN_TIME, "b"]);
});

test("the leader answers other nodes' requests with its core's read index", () => {
  leadership = { isLeader: true, term: 1, leader: 1 };
  reads.onIndexRequested(3, 77);
  reads.onIndexRequested(4, 78);
  reads.onIndexConfirmed(asked[0], 15);
  reads.onIndexFailed(asked[1]);
  expect(link.readAnswers).toEqual([[3, 77, 15, 1], [4, 78, -1, 0]]);
  refuses = true;
  reads.onIndexRequested(3, 79);
  leadership = { isLeader: false, term: 2, leader: 2 };
  reads.onIndexRequested(3, 80);
  expect(link.readAnswers.slice(2)).toEqual([[3, 79, -1, 0], [3, 80, -1, 0]]);
});

test("a closed session's reads are dropped", () => {
  ask("a");
  session.closed = true;
  reads.onIndexReceived(ids()[0], 10);
  expect(session.replies).toEqual([]);
  expect(session.pendingReads).toBe(0);
});

test("waiting reads go to the log with the write after them, but not before a deferred one", () => {
  const tries = [1, 2].map(() => ({ ...pendingOf(session, ["DEL", "a"]), command: triedWrite }));
  const add = (pending: Pending) => {
    session.readBegins();
    reads.add(pending);
  };
  tries.forEach(add);
  expect(reads.moveWaitingToLog(session)).toBe(true);
  expect([logged, session.pendingReads]).toEqual([tries, 0]);
  tries.forEach(add);
  session.readBegins();
  session.defer(pendingOf(session, ["GET", "a"]));
  expect(reads.moveWaitingToLog(session)).toBe(false);
  expect([logged.length, session.pendingReads]).toEqual([2, 3]);
});

test("a read index from the leader's lease serves no linearizable read, even of a failed round", () => {
  const strict = session;
  ask("a");
  session = new FakeSession();
  session.consistency = "lease";
  expect(reads.mayFollow(session)).toBe(true);
  clock.nowMs += 20;
  ask("b");
  session.consistency = "linearizable";
  expect(reads.mayFollow(session)).toBe(false);
  reads.onIndexReceived(ids()[0], -1);
  reads.onIndexReceived(ids()[1], 10);
  expect([strict.replies, session.replies]).toEqual([[], ["b"]]);
  reads.start();
  reads.onIndexReceived(ids()[2], 10);
  expect(strict.replies).toEqual(["a"]);
});

test("a tried write still runs if its session is closed", () => {
  const pending = { ...pendingOf(session, ["DEL", "a"]), command: triedWrite };
  session.readBegins();
  reads.add(pending);
  reads.start();
  session.closed = true;
  reads.onIndexReceived(ids()[0], 10);
  expect(logged).toEqual([pending]);
});

test("a read does not overtake an earlier command of its session that went to the log", () => {
  const pending = ask("a");
  // As a tried write does that turns out to change something.
  session.loggedBegins(true);
  reads.onIndexReceived(ids()[0], 10);
  expect(session.replies).toEqual([]);
  expect(logged).toEqual([pending]);
});

test("a read does not time out before an earlier logged read of its session", () => {
  ask("late", 100);
  session.loggedBegins(true);
  reads.abandonOverdue(100);
  expect(session.replies).toEqual([]);
  session.loggedEnds();
  reads.abandonOverdue(110);
  expect(session.replies).toEqual([NO_LEADER_IN_TIME]);
});

test("a stale read of a key that has expired only by the clock is answered immediately", () => {
  session.consistency = "stale";
  const command = {
    name: "get",
    path: "read",
    run: (context: { dueSeen: boolean }) => {
      context.dueSeen = true;
      return "value";
    },
  };
  reads.runNow({
    ...pendingOf(session, ["GET", "key"]),
    command: command as Partial<Pending["command"]> as Pending["command"],
  });
  expect(session.replies).toEqual(["value"]);
  expect(session.pendingReads).toBe(0);
});

test("TIME in a read equals TIME alone, even before the log has followed a clock change", () => {
  time.wallUs = () => 7_000_000;
  const pending = ask("time");
  const run = (context: DataContext) => String(context.wallUs);
  Object.assign(pending.command, { run });
  reads.onIndexReceived(ids()[0], 10);
  expect(session.replies).toEqual(["7000000"]);
});
