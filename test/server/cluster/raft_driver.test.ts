import { beforeEach, expect, test } from "bun:test";
import {
  EMPTY_CONFIGURATION,
  type Entry,
  type HardState,
  type Message,
  type RaftCore,
  type RaftStatus,
  type Ready,
  type Role,
  type SnapshotMeta,
} from "../../../src/raft/types.ts";
import { LoopTime } from "../../../src/server/cluster/loop_time.ts";
import { RaftDriver } from "../../../src/server/cluster/raft_driver.ts";
import type { RaftLog } from "../../../src/storage/log/raft_log.ts";
import type { AppendOutcome } from "../../../src/storage/log/types.ts";
import { entriesOf } from "../../storage/log/fixture.ts";

const NOTHING: Ready = {
  hardState: undefined,
  commit: 0,
  entries: [],
  persistToken: undefined,
  messages: [],
  messagesAfterPersist: [],
  committed: [],
  readStates: [],
  readsFailed: [],
  snapshotsNeeded: [],
  dropped: [],
  installSnapshot: undefined,
  roleChange: undefined,
  mayDelay: false,
  forgotten: undefined,
};

const SNAPSHOT: SnapshotMeta = { index: 9, term: 1, configuration: EMPTY_CONFIGURATION };

/** The events, in order. */
let events: string[];
let readies: Ready[];
let nowMs = 0;
/** Ends the append in progress; undefined if there is none. */
let end: ((outcome: AppendOutcome) => void) | undefined;
let ended: AppendOutcome | undefined;
let driver: RaftDriver;
let loopTime: LoopTime;
let tokens: number;
let role: Role;
/** The term, vote and commit index that the log was last given. */
let stored: HardState;

beforeEach(() => {
  events = [];
  readies = [];
  end = ended = undefined;
  tokens = 0;
  role = "leader";
  const raft: Partial<RaftCore> = {
    tick: () => {},
    nextTickMs: () => Infinity,
    ready: () => readies.shift(),
    persisted: ({ sequence }) => events.push(`persisted ${sequence}`),
    status: () => ({ id: 1, term: 3, role }) as Partial<RaftStatus> as RaftStatus,
    reportSnapshot: () => {},
  };
  stored = { term: 1, votedFor: 0, commit: 0 };
  const log: Partial<RaftLog> = {
    hardState: stored,
    append(entries, hardState, written) {
      const what = entries.map(({ index, term }) => `${index}/${term}`).join(" ");
      const { term, votedFor } = stored;
      stored = hardState ?? stored;
      const isChanged = stored.term !== term || stored.votedFor !== votedFor;
      events.push(`append ${what}${isChanged ? ` term ${stored.term}` : ""}`);
      // As in the real store, a new term or vote is durable at once.
      if (isChanged || written === undefined) return true;
      expect(end).toBeUndefined();
      end = written;
      return false;
    },
    settle: () => void (ended = end && "durable"),
    poll() {
      if (ended === undefined) return;
      const [outcome, written] = [ended, end];
      end = ended = undefined;
      written?.(outcome);
    },
  };
  loopTime = new LoopTime({ plannedMs: 0 }, () => undefined);
  driver = new RaftDriver(
    raft as RaftCore,
    log as RaftLog,
    {
      committed: () => {},
      forgotten: () => {},
      send: (messages) => events.push(`send ${messages.map(({ term }) => term).join()}`),
      readable: () => {},
      unreadable: () => {},
      roleChanged: () => {},
      snapshotsNeeded: () => {},
      install: (snapshot) => events.push(`install ${snapshot.index}`),
    },
    { monotonicMs: () => nowMs },
    loopTime,
  );
});

/** The core hands out a write, with a message of `term` to send when it is durable. */
function hand(term: number, entries: Entry[], hardState?: HardState, commit = 0): void {
  const message: Message = { type: "heartbeat_response", from: 1, to: 2, term, round: 0 };
  const persistToken = { term, sequence: ++tokens };
  const written = { entries, hardState, commit, persistToken };
  readies.push({ ...NOTHING, ...written, messagesAfterPersist: [message] });
  driver.advance();
}

function finish(outcome: AppendOutcome): void {
  ended = outcome;
  driver.poll();
}

test("entries that arrive during an append form the next one, and their messages wait for it", () => {
  hand(1, entriesOf(1, 2));
  hand(1, entriesOf(3, 3));
  hand(1, []);
  hand(1, entriesOf(4, 5));
  driver.poll();
  expect(events).toEqual(["append 1/1 2/1"]);
  finish("durable");
  expect(events).toEqual(["append 1/1 2/1", "persisted 1", "send 1", "append 3/1 4/1 5/1"]);
  events = [];
  finish("durable");
  expect(events).toEqual([
    "persisted 2",
    "send 1",
    "persisted 3",
    "send 1",
    "persisted 4",
    "send 1",
  ]);
});

test("delayable entries share one fsync within 10 ms, or go with an urgent one", () => {
  const handDelayed = (entries: Entry[]) => {
    const persistToken = { term: 1, sequence: ++tokens };
    readies.push({ ...NOTHING, entries, persistToken, mayDelay: true });
    driver.advance();
  };
  driver.tick(nowMs);
  const startMs = nowMs;
  handDelayed(entriesOf(1, 1));
  driver.tick(nowMs += 5);
  handDelayed(entriesOf(2, 2));
  expect([events, driver.unsyncedMs]).toEqual([[], 5]);
  expect(driver.dueMs - startMs).toBeLessThan(10);
  driver.tick(nowMs = driver.dueMs);
  finish("durable");
  expect(events).toEqual(["append 1/1 2/1", "persisted 1", "persisted 2"]);
  events = [];
  handDelayed(entriesOf(3, 3));
  hand(1, entriesOf(4, 4));
  expect(events).toEqual(["append 3/1 4/1"]);
});

test("a write stores the commit index from when the core returned its entries", () => {
  hand(1, entriesOf(1, 3), undefined, 1);
  expect(stored.commit).toBe(1);
  hand(1, entriesOf(4, 4), undefined, 3);
  hand(1, [], undefined, 3);
  // A write of its own: where entries replace others, less of the log may be committed.
  hand(2, entriesOf(4, 4, 2), { term: 2, votedFor: 0, commit: 3 }, 3);
  finish("durable");
  expect(stored).toEqual({ term: 1, votedFor: 0, commit: 3 });
  finish("durable");
  expect(stored).toEqual({ term: 2, votedFor: 0, commit: 3 });
});

test("entries that replace others get a separate, later write", () => {
  hand(1, entriesOf(1, 3));
  hand(1, entriesOf(4, 4));
  hand(2, entriesOf(2, 2, 2), { term: 2, votedFor: 0, commit: 0 });
  finish("durable");
  finish("durable");
  expect(events.filter((event) => event.startsWith("append"))).toEqual([
    "append 1/1 2/1 3/1",
    "append 4/1",
    "append 2/2 term 2",
  ]);
  expect(events.slice(-2)).toEqual(["persisted 3", "send 2"]);
});

test("a vote waits for the append in progress", () => {
  hand(1, entriesOf(1, 1));
  hand(2, [], { term: 2, votedFor: 2, commit: 0 });
  expect(events).toEqual(["append 1/1"]);
  finish("durable");
  expect(events).toEqual([
    "append 1/1",
    "persisted 1",
    "send 1",
    "append  term 2",
    "persisted 2",
    "send 2",
  ]);
});

test("a vote in a term that is already stored is stored too", () => {
  hand(2, [], { term: 2, votedFor: 0, commit: 0 });
  hand(2, [], { term: 2, votedFor: 3, commit: 0 });
  expect(stored).toEqual({ term: 2, votedFor: 3, commit: 0 });
  expect(events.slice(-3)).toEqual(["append  term 2", "persisted 2", "send 2"]);
});

test("of the votes that wait for one write, the latest is stored", () => {
  hand(1, entriesOf(1, 1));
  hand(2, [], { term: 2, votedFor: 2, commit: 0 });
  hand(3, [], { term: 3, votedFor: 3, commit: 0 });
  finish("durable");
  expect(events).toContain("send 3");
  expect(stored).toMatchObject({ term: 3, votedFor: 3 });
});

test("a snapshot is reported immediately, and installed after all pending writes", () => {
  hand(1, entriesOf(1, 1));
  readies.push({ ...NOTHING, installSnapshot: SNAPSHOT });
  driver.advance();
  expect(events).toEqual(["append 1/1", "install 9"]);
  expect(driver.hasUnwritten).toBe(true);
  finish("full");
  expect(driver.hasUnwritten).toBe(true);
  driver.tick(1e6);
  finish("durable");
  expect(driver.hasUnwritten).toBe(false);
});

test("a deposed leader asks no node to install what it has sent", () => {
  driver.snapshotSent(2, SNAPSHOT);
  role = "follower";
  driver.snapshotSent(2, SNAPSHOT);
  expect(events).toEqual(["send 3"]);
});

test("after a full disk, all writes are retried in order", () => {
  hand(1, entriesOf(1, 1));
  finish("full");
  hand(1, entriesOf(2, 2));
  expect(driver.diskFull).toBe(true);
  expect(events).toEqual(["append 1/1"]);
  driver.tick(1e6);
  expect(driver.diskFull).toBe(true);
  finish("durable");
  expect(driver.diskFull).toBe(false);
  finish("durable");
  expect(events).toEqual([
    "append 1/1",
    "append 1/1",
    "persisted 1",
    "send 1",
    "append 2/1",
    "persisted 2",
    "send 1",
  ]);
});

test("the lag counts writes on the worker thread, without pauses of the event loop", () => {
  for (const index of [1, 2]) {
    loopTime.recordRunning(nowMs);
    hand(1, entriesOf(index, index, 1));
    for (let i = 0; i < 200; i++) loopTime.recordRunning(nowMs += 10);
    nowMs += 5000;
    finish("durable");
  }
  expect(loopTime.lag.ms).toBe(2250);
});

test("the last sync before a stop includes entries that were received in the same turn", () => {
  const entries = [{ index: 1, term: 1, kind: "normal", data: new Uint8Array(1) }] as const;
  readies.push({ ...NOTHING, entries, persistToken: { sequence: 1 } as never, mayDelay: true });
  driver.syncAll(true);
  expect(events).toEqual(["append 1/1", "persisted 1"]);
});
