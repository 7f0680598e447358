import { beforeEach, expect, test } from "bun:test";
import { tooMuchMemory } from "../../../src/commands/memory_limit.ts";
import { SESSION_LOG_BYTES_MAX } from "../../../src/constants.ts";
import { OK, type Reply } from "../../../src/resp/reply.ts";
import type { Session } from "../../../src/server/clients/session.ts";
import { FairShare } from "../../../src/server/admission/fair_share.ts";
import { FakeSession, FakeWaiting, pendingOf } from "../fakes.ts";

const MANY_WORDS = Array.from({ length: 5000 }, String);

/** After `other` wrote `agoMs` before, a command takes `tookMs`. Returns the pause of its client. */
function pauseMs(
  { tookMs = 40, argv = MANY_WORDS, hasOtherVoters = true, agoMs = 10, reply = OK as Reply },
): number {
  const waiting = new FakeWaiting();
  const { deadlines, resumed } = waiting;
  const writes = new FairShare({
    clock: { monotonicMs: () => deadlines.nowMs },
    raft: { hasOtherVoters },
    deadlines,
    waiting: waiting.queue,
    rulesChanged() {},
  });
  const isHeld = (session: Session) =>
    writes.pauses.isActive && writes.pauses.check(pendingOf(session, ["SET", "k", "v"])) !== "run";
  const [session, other] = [new FakeSession(1), new FakeSession(2)];
  writes.recordActivity(other);
  writes.recordActivity(session);
  waiting.advance(agoMs);
  writes.recordActivity(session);
  writes.recordDuration({ session, argv }, reply, tookMs);
  expect(isHeld(other)).toBe(false);
  while (isHeld(session)) waiting.advance(10);
  expect(resumed).toEqual(deadlines.nowMs > agoMs ? [session] : []);
  return deadlines.nowMs - agoMs;
}

test("a client pauses twice as long as its long write took, within a limit", () => {
  expect([pauseMs({}), pauseMs({ tookMs: 5000 })]).toEqual([80, 250]);
});

test("no client pauses for a short command, when alone, or in a cluster of one node", () => {
  const cases = [
    { tookMs: 5 },
    { argv: ["SET", "key", "value"] },
    { agoMs: 2000 },
    { hasOtherVoters: false },
  ];
  expect(cases.map(pauseMs)).toEqual([0, 0, 0, 0]);
});

test("a client pauses after a command that a limit has refused, also on a single node", () => {
  const refused = { argv: ["EVAL"], hasOtherVoters: false, reply: tooMuchMemory(1), tookMs: 400 };
  expect([pauseMs(refused), pauseMs({ ...refused, agoMs: 2000 })]).toEqual([800, 0]);
});

const NOW_MS = 1000;
let share: FairShare;
const deadlines = { nowMs: 0 };
let clockMs = 0;
let [many, few]: FakeSession[] = [];

beforeEach(() => {
  share = new FairShare({
    clock: { monotonicMs: () => clockMs },
    raft: { hasOtherVoters: false },
    deadlines,
    waiting: new FakeWaiting().queue,
    rulesChanged() {},
  });
  deadlines.nowMs = NOW_MS;
  [many, few] = [new FakeSession(1), new FakeSession(2)];
  share.recordActivity(many);
});

function apply(bytes: number, durationMs: number): void {
  share.beforeEntries();
  clockMs += durationMs;
  share.afterEntries(bytes);
}

function isTakenBy(session: Session): boolean {
  return share.check({ session }) !== "run";
}

/** Sends commands of 1000 bytes until one must wait. Returns their number. */
function fill(session: FakeSession): number {
  let count = 0;
  for (; count < 2000 && !isTakenBy(session); count++) {
    session.loggedBegins(false);
    session.addLoggedBytes(1000, false);
  }
  return count;
}

test("a lone client is not limited", () => {
  apply(1_000_000, 200);
  share.recordActivity(many);
  expect(fill(many)).toBe(2000);
});

test("while others are active, a client may have 5 ms of work in the log", () => {
  share.recordActivity(few);
  expect(fill(few)).toBe(Math.ceil(SESSION_LOG_BYTES_MAX / 1000));
  apply(1_000_000, 100);
  expect(fill(many)).toBe(50);
  // The others were active a moment ago, and then not any more.
  deadlines.nowMs = NOW_MS + 900;
  expect(isTakenBy(many)).toBe(true);
  deadlines.nowMs = NOW_MS + 1100;
  expect(isTakenBy(many)).toBe(false);
});

test("a client resumes when half of its share is answered", () => {
  share.recordActivity(few);
  apply(1_000_000, 100);
  fill(many);
  for (let answered = 0; answered < 25; answered++) {
    expect(many.mayProceed).toBe(false);
    many.loggedEnds();
  }
  expect(many.mayProceed).toBe(false);
  many.loggedEnds();
  expect(many.mayProceed).toBe(true);
  expect(fill(many)).toBe(26);
});

test("the share grows again with fast entries, and has a minimum", () => {
  share.recordActivity(few);
  apply(100, 500);
  expect(fill(many)).toBe(17);
  // Small entries tell nothing.
  apply(100, 0.1);
  expect(isTakenBy(many)).toBe(true);
  for (let i = 0; i < 10; i++) apply(SESSION_LOG_BYTES_MAX, 1);
  expect(fill(many)).toBe(Math.ceil(SESSION_LOG_BYTES_MAX / 1000) - 17);
});
