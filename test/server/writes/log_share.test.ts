import { beforeEach, expect, test } from "bun:test";
import { SESSION_LOG_BYTES_MAX } from "../../../src/constants.ts";
import { LogShare } from "../../../src/server/writes/log_share.ts";
import { FakeSession } from "../fakes.ts";

const NOW_MS = 1000;
let share: LogShare;
let [many, few]: FakeSession[] = [];

beforeEach(() => {
  share = new LogShare();
  [many, few] = [new FakeSession(1), new FakeSession(2)];
  share.seen(many, NOW_MS);
});

/** Sends commands of 1000 bytes until one must wait. Returns their number. */
function fill(session: FakeSession, nowMs = NOW_MS): number {
  let count = 0;
  for (; count < 2000 && !share.isTakenBy(session, nowMs); count++) {
    session.loggedBegins(false);
    session.loggedTakes(1000, false);
  }
  return count;
}

test("a client alone has no share", () => {
  share.applied(1_000_000, 200);
  share.seen(many, NOW_MS);
  expect(fill(many)).toBe(2000);
});

test("beside others, a client has as much in the log as is applied in 5 ms", () => {
  share.seen(few, NOW_MS);
  expect(fill(few)).toBe(Math.ceil(SESSION_LOG_BYTES_MAX / 1000));
  share.applied(1_000_000, 100);
  expect(fill(many)).toBe(50);
  // The others were active a moment ago, and then not any more.
  expect(share.isTakenBy(many, NOW_MS + 900)).toBe(true);
  expect(share.isTakenBy(many, NOW_MS + 1100)).toBe(false);
});

test("it goes on when half of that is answered", () => {
  share.seen(few, NOW_MS);
  share.applied(1_000_000, 100);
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

test("the share grows again with quick entries, and has a least size", () => {
  share.seen(few, NOW_MS);
  share.applied(100, 500);
  expect(fill(many)).toBe(17);
  // Small entries tell nothing.
  share.applied(100, 0.1);
  expect(share.isTakenBy(many, NOW_MS)).toBe(true);
  for (let i = 0; i < 10; i++) share.applied(SESSION_LOG_BYTES_MAX, 1);
  expect(fill(many)).toBe(Math.ceil(SESSION_LOG_BYTES_MAX / 1000) - 17);
});
