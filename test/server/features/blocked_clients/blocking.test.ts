import { beforeEach, expect, test } from "bun:test";
import { Waiting } from "../../../../src/commands/waiting_part.ts";
import type { DataCommand } from "../../../../src/commands/command.ts";
import type { DataContext } from "../../../../src/commands/data_context.ts";
import type { Answers } from "../../../../src/server/clients/answers.ts";
import { Blocking } from "../../../../src/server/features/blocked_clients/blocking.ts";
import { DoubleReply, ErrorReply, NIL_ARRAY, type Reply } from "../../../../src/resp/reply.ts";
import { OUTCOME_UNKNOWN } from "../../../../src/server/errors.ts";
import type { Pending } from "../../../../src/server/clients/session.ts";
import { Touches } from "../../../../src/server/clients/touches.ts";
import { Waiters } from "../../../../src/server/features/blocked_clients/waiters.ts";
import { REWAIT_NAME } from "../../../../src/server/features/blocked_clients/waiting_commands.ts";
import { ChangeRecorder } from "../../../../src/storage/metadata/change_recorder.ts";
import { FakeClock, FakeSession, pendingOf } from "../../fakes.ts";

let session: FakeSession;
let waiters: Waiters;
let enqueued: (readonly string[])[];
let blocking: Blocking;
let pops: string[];
let onRelease: (isReleased: boolean | undefined) => void;
let revoked: ErrorReply | undefined;

beforeEach(prepare);

function prepare(): void {
  session = new FakeSession();
  waiters = new Waiters(() => {});
  enqueued = [];
  revoked = undefined;
  pops = [];
  blocking = new Blocking({
    revoked: () => revoked,
    pops: {
      isInDoubt: false,
      verify() {},
      track: (sequence, client) => pops.push(`${client ? "reply" : "put back"} ${sequence}`),
      release(sequence, _client, then) {
        pops.push(`release ${sequence}`);
        onRelease = then;
      },
    },
    answers: {
      complete: ({ session }: Pending, reply) => session.deliver(reply),
    } as Partial<Answers> as Answers,
    clock: new FakeClock(),
    touches: new Touches(new ChangeRecorder()),
    identity: { clusterId: "", nodeId: 1, incarnation: 1, runs: [] },
    waiters: () => waiters,
    requestTimeoutMs: 1000,
    whenDurable: (run) => run(),
    isDurable: () => true,
    catchUp: () => Promise.resolve(true),
    logWait: (pending) => {
      enqueued.push(pending.argv);
      return pending;
    },
    enqueue: ({ argv }) => enqueued.push(argv),
  });
}

/** Puts a blocked command of this node into the log's waiters. */
function wait(sequence: number, argv: readonly string[]): void {
  const position = waiters.nextPosition();
  waiters.add({ position, node: 1, incarnation: 1, sequence, db: 0, argv, keys: ["k"] });
}

/** The log serves a blocked command. */
function serve(sequence: number, reply: Reply, heldAs?: "at-most-once" | "at-least-once"): void {
  const waiter = waiters.find(1, 1, sequence)!;
  waiters.remove(waiter);
  blocking.onServed(waiter, reply, heldAs);
}

/** A client sends a command that may block, and the log has it. */
function begin(argv: readonly string[]): Pending {
  const pending = pendingOf(session, argv);
  blocking.beginBlockable(pending);
  session.loggedBegins(false);
  return pending;
}

test("a command that blocked in entries replaced by a snapshot still times out", async () => {
  const requests = [
    ["BLPOP", "k", "0.01"],
    ["BLMPOP", "0.01", "1", "k", "LEFT"],
    ["BZMPOP", "0.01", "1", "k", "MIN"],
    ["BRPOPLPUSH", "k", "other", "0.01"],
    ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "10", "STREAMS", "k", ">"],
    ["BLPOP", "k", "0"],
  ];
  for (const [i, argv] of requests.entries()) {
    session = new FakeSession();
    wait(i + 1, argv);
    expect(blocking.waitsInSnapshot(i + 1, begin(argv))).toBe(true);
  }
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(enqueued.map(([, sequence]) => sequence)).toEqual(["1", "2", "3", "4", "5"]);
});

test("CLIENT UNBLOCK goes through the log, so the command may be served first", () => {
  for (const kind of ["error", "timeout"] as const) {
    const argv = ["BLPOP", "k", "0"];
    wait(1, argv);
    blocking.onBlocked(1, begin(argv), new Waiting(["k"], 0));
    void session.blocked!.end(kind);
    expect(enqueued.map(([, sequence]) => sequence)).toEqual(["1"]);
    expect(session.replies).toEqual([]);
    prepare();
  }
});

test("an element popped for a disconnected client is put back", () => {
  const score = new DoubleReply("1.5");
  const cases: [string[], Reply, string[] | undefined][] = [
    [["BLPOP", "k", "0"], ["k", "a"], ["LPUSH", "k", "a"]],
    [["BRPOP", "k", "0"], ["k", "a"], ["RPUSH", "k", "a"]],
    [["BLMPOP", "0", "1", "k", "LEFT"], ["k", ["a", "b"]], ["LPUSH", "k", "b", "a"]],
    [["BLMPOP", "0", "2", "j", "k", "right"], ["k", ["b", "a"]], ["RPUSH", "k", "a", "b"]],
    [["BZPOPMIN", "k", "0"], ["k", "a", score], ["ZADD", "k", "NX", "1.5", "a"]],
    [["BZMPOP", "0", "1", "k", "MIN"], ["k", [["a", score]]], ["ZADD", "k", "NX", "1.5", "a"]],
    [["BRPOPLPUSH", "k", "other", "0"], "a", undefined],
    [["BLPOP", "k", "0"], NIL_ARRAY, undefined],
  ];
  for (const [argv, reply, expected] of cases) {
    for (const isGone of [true, false]) {
      prepare();
      wait(1, argv);
      blocking.onBlocked(1, begin(argv), new Waiting(["k"], 0));
      if (isGone) void session.blocked!.end("gone");
      serve(1, reply);
      const cancelled = enqueued.splice(0, isGone ? 1 : 0);
      expect(cancelled.map(([, sequence]) => sequence)).toEqual(isGone ? ["1"] : []);
      expect(enqueued).toEqual(isGone && expected !== undefined ? [expected] : []);
      expect(session.replies).toEqual(isGone ? [] : [reply]);
    }
  }
});

test("an abandoned command that is blocked in a snapshot is cancelled", () => {
  wait(1, ["BLPOP", "k", "0"]);
  const pending = { ...pendingOf(session, ["BLPOP", "k", "0"]), argv: [], isAbandoned: true };
  expect(blocking.waitsInSnapshot(1, pending)).toBe(true);
  expect(enqueued.map(([, sequence]) => sequence)).toEqual(["1"]);
  expect(session.replies).toEqual([]);
});

/** Drops a client's blocked command 1, which then asks to be blocked again as command 2. */
function drop(): Pending {
  const argv = ["BLPOP", "k", "0"];
  wait(1, argv);
  blocking.onBlocked(1, begin(argv), new Waiting(["k"], 0));
  const waiter = waiters.find(1, 1, 1)!;
  waiters.remove(waiter);
  blocking.onDropped(waiter);
  return { ...pendingOf(session, argv), argv: enqueued.pop()!, isAbandoned: true };
}

test("a client that the leader dropped blocks again, at its former position", () => {
  waiters.nextPosition();
  expect(drop().argv).toEqual([REWAIT_NAME, "2", "1", "1", "k", "BLPOP", "k", "0"]);
  expect(session.replies).toEqual([]);
});

test("a timeout still unblocks a dropped client that is asking to block again", () => {
  drop();
  void session.blocked!.end("timeout");
  wait(2, ["BLPOP", "k", "0"]);
  blocking.onBlockedAgain(1, 2);
  // The first cancellation names the dropped command, and finds nothing.
  expect(enqueued.map(([, sequence]) => sequence)).toEqual(["1", "2"]);
  blocking.onCancelled(1, false);
  blocking.onCancelled(2, true);
  expect(session.replies).toEqual([NIL_ARRAY]);
});

test("a dropped command that is asking to block again survives a snapshot", () => {
  drop();
  blocking.snapshotInstalled();
  expect(session.replies).toEqual([]);
  wait(2, ["BLPOP", "k", "0"]);
  blocking.onBlockedAgain(1, 2);
  serve(2, ["k", "v"]);
  expect(session.replies).toEqual([["k", "v"]]);
  expect(enqueued).toEqual([]);
});

test("a dropped command that is blocked again in a snapshot stays blocked", () => {
  const pending = drop();
  wait(2, ["BLPOP", "k", "0"]);
  blocking.snapshotInstalled();
  expect(blocking.waitsInSnapshot(2, pending)).toBe(true);
  serve(2, ["k", "v"]);
  expect(session.replies).toEqual([["k", "v"]]);
});

test("a re-blocked command that is missing from a snapshot has an unknown outcome", () => {
  const pending = drop();
  blocking.snapshotInstalled();
  blocking.waitsInSnapshot(2, pending);
  expect(session.replies).toEqual([OUTCOME_UNKNOWN]);
});

test("a large blocking command no longer delays later commands once it is served", () => {
  const argv = ["BLPOP", "k", "0"];
  const pending = begin(argv);
  session.addLoggedBytes(1, true);
  wait(1, argv);
  blocking.onBlocked(1, pending, new Waiting(["k"], 0));
  serve(1, ["k", "v"]);
  expect(session.replies).toEqual([["k", "v"]]);
  expect(session.idle).toBe(true);
  expect(session.largeInProgress).toBe(false);
});

test("a blocked read is retried after a snapshot, which may contain its data", () => {
  const argv = ["XREAD", "BLOCK", "0", "STREAMS", "k", "$"];
  const waiting: Partial<DataCommand["waiting"]> = { tryServe: () => new Waiting(["k"], 0) };
  const command = { name: "xread", waiting } as DataCommand;
  const context = {} as DataContext;
  expect(blocking.read(context, pendingOf(session, argv), command)).toBeUndefined();
  expect(blocking.hasReadyReads).toBe(false);
  blocking.snapshotInstalled();
  expect(blocking.hasReadyReads).toBe(true);
});

test("a read of a key that has expired only by the clock blocks at its log position", () => {
  const argv = ["XREAD", "BLOCK", "0", "STREAMS", "k", "$"];
  const waiting: Partial<DataCommand["waiting"]> = { tryServe: () => new Waiting(["k"], 0) };
  const command = { name: "xread", waiting } as DataCommand;
  const pending = pendingOf(session, argv);
  blocking.beginBlockable(pending);
  expect(blocking.read({ dueSeen: true } as DataContext, pending, command)).toBeUndefined();
  expect(blocking.count).toBe(0);
  expect(session.localRunning).toBe(true);
  session.consistency = "stale";
  expect(blocking.read({ dueSeen: true } as DataContext, pending, command)).toBeUndefined();
  expect(blocking.count).toBe(1);
});

test("a stale read that might have blocked does not delay later commands", () => {
  session.consistency = "stale";
  const command = { name: "xread", waiting: { tryServe: () => "found" } as unknown } as DataCommand;
  const pending = pendingOf(session, ["XREAD", "BLOCK", "0", "STREAMS", "k", "0"]);
  blocking.beginBlockable(pending);
  expect(blocking.read({ dueSeen: true } as DataContext, pending, command)).toBe("found");
  expect(session.idle).toBe(true);
});

test("a command that waits for time is retried through the log, even after a drop", async () => {
  const argv = ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "CLAIM", "9", "STREAMS", "k", ">"];
  const soon = () => new Promise((resolve) => setTimeout(resolve, 300));
  wait(1, argv);
  blocking.onBlocked(1, begin(argv), new Waiting(["k"], 0, undefined, 10));
  await soon();
  expect(enqueued).toEqual([["\0retry", "1"]]);
  blocking.onRetried(1, 0);
  await soon();
  expect(enqueued).toHaveLength(2);
  blocking.onBlockedAgain(1, 5);
  await soon();
  expect(enqueued[2]).toEqual(["\0retry", "5"]);
  blocking.onRetried(5, 0);
  wait(5, ["BLPOP", "k", "0"]);
  serve(5, "entries");
  await soon();
  expect(enqueued).toHaveLength(3);
  expect(session.replies).toEqual(["entries"]);
});

test("a command that was served after its user lost the permission is not just refused", () => {
  revoked = new ErrorReply("NOPERM No permissions to access a key");
  const argv = ["BLMOVE", "k", "other", "LEFT", "LEFT", "0"];
  wait(1, argv);
  blocking.onBlocked(1, begin(argv), new Waiting([], 0));
  serve(1, "element");
  expect(session.replies).toMatchObject([{ text: expect.stringMatching(/^UNKNOWN .*NOPERM/) }]);
});

/** A client is blocked, and is then served with an element that is held. */
function serveHeld(heldAs: "at-most-once" | "at-least-once", before = () => {}): void {
  const argv = ["BLPOP", "k", "0"];
  wait(1, argv);
  blocking.onBlocked(1, begin(argv), new Waiting(["k"], 0));
  before();
  serve(1, ["k", "v"], heldAs);
}

test("at-most-once replies after the release, also when a snapshot came between", () => {
  serveHeld("at-most-once");
  blocking.snapshotInstalled();
  expect([pops, session.replies]).toEqual([["release 1"], []]);
  onRelease(true);
  expect(session.replies).toEqual([["k", "v"]]);
});

test("a client whose element was put back before the release waits on, in its position", () => {
  serveHeld("at-most-once");
  onRelease(false);
  expect(session.replies).toEqual([]);
  expect(enqueued).toEqual([[REWAIT_NAME, "1", "1", "1", "k", "BLPOP", "k", "0"]]);
});

test("a timeout during the release counts only if the element was put back", () => {
  for (const [isReleased, reply] of [[true, ["k", "v"]], [false, NIL_ARRAY]] as const) {
    prepare();
    serveHeld("at-most-once", () => void session.blocked!.end("timeout"));
    blocking.onCancelled(1, false);
    onRelease(isReleased);
    expect(session.replies).toEqual([reply]);
    expect(enqueued.map(([name]) => name)).not.toContain(REWAIT_NAME);
  }
});

test("a held element of a client that has gone is put back, and not pushed again", () => {
  for (const heldAs of ["at-most-once", "at-least-once"] as const) {
    prepare();
    serveHeld(heldAs, () => void session.blocked!.end("gone"));
    expect([pops, session.replies]).toEqual([["put back 1"], []]);
    expect(enqueued).toEqual([["\0cancel", "1"]]);
  }
});

test("a late copy of an abandoned command does not unblock the session's next wait", () => {
  const argv = ["BLPOP", "k", "0"];
  const abandoned = { ...pendingOf(session, argv), isAbandoned: true };
  const next = pendingOf(session, argv);
  blocking.beginBlockable(next);
  expect(blocking.blockUnlogged(next, new Waiting(["k"], 0), [])).toBe(true);
  blocking.unloggedWaits.logAll();
  blocking.onBlocked(1, abandoned, new Waiting(["k"], 0));
  expect(session.blocked).toBeDefined();
});
