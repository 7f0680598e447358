import { beforeEach, expect, test } from "bun:test";
import { Deadlines } from "../../src/base/deadlines.ts";

let nowMs: number;
let timer: { readonly atMs: number; readonly run: () => void } | undefined;
let wakes: number[];
let errors: unknown[];
let deadlines: Deadlines;

beforeEach(() => {
  [nowMs, timer, wakes, errors] = [0, undefined, [], []];
  const after = (delayMs: number, run: () => void) => {
    expect(timer).toBeUndefined();
    timer = { atMs: nowMs + delayMs, run };
    return { cancel: () => timer = undefined };
  };
  deadlines = new Deadlines({
    clock: { monotonicMs: () => nowMs, after },
    fatal: (error) => errors.push(error),
    onWake: () => wakes.push(nowMs),
  });
});

function runUntil(endMs: number): void {
  while (timer !== undefined && timer.atMs <= endMs) {
    const { atMs, run } = timer;
    [nowMs, timer] = [atMs, undefined];
    run();
  }
  nowMs = endMs;
}

/** Adds a task without a deadline of its own. Returns the times at which it runs. */
function addRecorder(afterActivityMs?: number): number[] {
  const times: number[] = [];
  deadlines.add((atMs) => {
    times.push(atMs);
    return Infinity;
  }, afterActivityMs);
  return times;
}

test("an idle node wakes at deadlines, and once a second", () => {
  const times = addRecorder(10);
  deadlines.add((atMs) => atMs < 1234 ? 1234 : Infinity);
  deadlines.start();
  runUntil(2500);
  expect([wakes, times]).toEqual([[0, 1000, 1234, 2000], [0, 1000, 2000]]);
});

test("each task follows the last activity, at its own pace", () => {
  const times = [addRecorder(10), addRecorder(100), addRecorder()];
  deadlines.start();
  for (let atMs = 200; atMs <= 220; atMs++) {
    runUntil(atMs);
    deadlines.noteActivity();
  }
  runUntil(900);
  expect(times).toEqual([[0, 210, 220, 230], [0, 300], [0]]);
});

test("a deadline that each heartbeat postpones causes no wake-up", () => {
  const task = deadlines.add((atMs) => atMs + 120);
  deadlines.start();
  for (let atMs = 80; atMs <= 400; atMs += 80) {
    runUntil(atMs);
    deadlines.reschedule(task, atMs + 120);
  }
  runUntil(600);
  expect(wakes).toEqual([0, 520]);
});

test("frequent reviews do not postpone each other", () => {
  const times = addRecorder();
  deadlines.start();
  for (let atMs = 5; atMs < 7; atMs += 0.25) {
    runUntil(atMs);
    deadlines.runAllSoon();
  }
  expect(times).toEqual([0, 6]);
});

test("activity that a task causes is followed too", () => {
  const times = addRecorder(10);
  deadlines.add(() => {
    deadlines.noteActivity();
    return Infinity;
  });
  deadlines.start();
  runUntil(900);
  expect(times).toEqual([0, 10]);
});

test("no task runs after one has thrown", () => {
  deadlines.add(() => {
    throw new Error("a defect");
  });
  const times = addRecorder();
  deadlines.start();
  deadlines.runAllSoon();
  runUntil(5000);
  expect([errors.length, times]).toEqual([1, []]);
});
