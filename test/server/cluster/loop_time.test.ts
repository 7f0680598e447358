import { beforeEach, expect, test } from "bun:test";
import { LoopTime } from "../../../src/server/cluster/loop_time.ts";

let deadlines: { plannedMs: number };
let usage: { cpuMs: number; diskMs: number };
let loop: LoopTime;
let nowMs: number;
let pauses: number[];

beforeEach(() => {
  [deadlines, usage, pauses] = [{ plannedMs: 0 }, { cpuMs: 0, diskMs: 0 }, []];
  loop = new LoopTime(deadlines, () => usage);
  loop.onPause = (fromMs, toMs) => pauses.push(toMs - fromMs);
  loop.recordRunning(nowMs = 0);
});

function run(forMs: number): void {
  for (let left = forMs; left > 0; left -= 10) loop.recordRunning(nowMs += 10);
}

/** Works in one iteration. Returns its length, as the loop sees it. */
function work(forMs: number, cpuShare = 1, diskShare = 0): number {
  for (let left = forMs; left > 0; left -= 10) {
    loop.recordProgress(nowMs);
    nowMs += 10;
    usage = { cpuMs: usage.cpuMs + 10 * cpuShare, diskMs: usage.diskMs + 10 * diskShare };
  }
  return loop.recordProgress(nowMs);
}

test("short iterations are timed each from its start, and all their time counts as listening", () => {
  for (let count = 0; count < 100; count++, loop.endIteration()) expect(work(20)).toBe(20);
  expect([loop.listenedMs(0, nowMs), loop.workedMs]).toEqual([2000, -Infinity]);
});

test("a long iteration and a pause count as one short iteration each", () => {
  run(100);
  work(5000);
  loop.endIteration();
  run(100);
  expect(loop.listenedMs(0, nowMs)).toBe(450);
  expect(loop.listenedMs(3000, nowMs)).toBe(100);
  expect(loop.listenedMs(0, nowMs += 30_000)).toBe(700);
  loop.recordRunning(nowMs);
  expect([loop.listenedMs(0, nowMs), pauses]).toEqual([700, [30_000]]);
});

test("a loop that always runs long iterations still notices a silence", () => {
  for (let count = 0; count < 16; count++, loop.endIteration()) work(2000);
  expect([loop.listenedMs(0, nowMs), loop.lag.ms, pauses]).toEqual([4000, 10, []]);
});

test("sleeping until a timer is no pause", () => {
  for (const _ of [1, 2]) loop.recordRunning(nowMs = deadlines.plannedMs = nowMs + 5000);
  expect([loop.listenedMs(0, nowMs), loop.lag.ms, pauses]).toEqual([10_000, 10, []]);
});

test.each([["computing", 0.9, 0.6], ["disk", 0.05, 0.9], ["starved", 0.1, 0.1]] as const)(
  "the cause is %s with a share of %d on the processor and %d in reads",
  (cause, cpuShare, diskShare) => {
    work(2000, cpuShare, diskShare);
    expect(loop.cause).toBe(cause);
  },
);

test("a stall extends the timeouts by its length, but by one timeout at most", () => {
  run(20);
  loop.recordRunning(nowMs += 15_000);
  expect([30_010, 30_020].map((at) => loop.nowForTimeoutsMs(at, 20_000))).toEqual([20, 30_020]);
  expect([25_010, 25_020].map((at) => loop.nowForTimeoutsMs(at, 10_000))).toEqual([20, 25_020]);
});

test("repeated stalls do not extend a request's timeout forever", () => {
  const expired = [2000, 2010, 4010, 4020, 6020].map((at) => {
    loop.recordRunning(at);
    return loop.nowForTimeoutsMs(at, 5000);
  });
  expect(expired).toEqual([0, 0, 2010, 2010, 4020]);
});
