import { beforeEach, expect, test } from "bun:test";
import { Lag } from "../../../src/server/cluster/loop_time.ts";

let lag: Lag;
let nowMs: number;
beforeEach(() => {
  lag = new Lag();
  lag.recordPause(0, nowMs = 0);
});

function run(forMs: number): void {
  for (let left = forMs; left > 0; left -= 10) lag.recordPause(10, nowMs += 10);
}

test("one pause does not count, and two do until one of them is old", () => {
  run(29_000);
  lag.recordPause(700, nowMs += 700);
  run(1000);
  expect(lag.ms).toBe(10);
  lag.recordPause(600, nowMs += 600);
  expect(lag.ms).toBe(600);
  run(28_000);
  expect(lag.ms).toBe(600);
  run(2000);
  expect(lag.ms).toBe(10);
});

test("pauses count up to a second, and writes up to ten", () => {
  for (const _ of [1, 2]) lag.recordPause(5000, nowMs += 5000);
  expect(lag.ms).toBe(1000);
  for (const ms of [4000, 3000]) lag.recordWrite(ms, nowMs, nowMs += ms);
  expect(lag.ms).toBe(3000);
  for (const _ of [1, 2]) lag.recordWrite(3_600_000, nowMs, nowMs += 3_600_000);
  expect(lag.ms).toBe(10_000);
});

// In the later cases, a period ends during the hang.
test.each([1000, 25_000])(
  "a hang after %d ms that delays a write and the loop counts once",
  (ms) => {
    run(ms);
    lag.recordWrite(8000, nowMs, nowMs += 8000);
    lag.recordPause(8001, nowMs += 1);
    expect(lag.ms).toBe(10);
    run(1000);
    lag.recordWrite(2000, nowMs, nowMs += 2000);
    expect(lag.ms).toBe(2000);
  },
);

test.each([1000, 21_990, 25_000])(
  "so does a pause within a write of the worker, after %d ms",
  (ms) => {
    run(ms);
    const startMs = nowMs;
    run(3000);
    lag.recordPause(5000, nowMs += 5000);
    run(20);
    lag.recordWrite(3270, startMs, nowMs);
    expect(lag.ms).toBe(10);
  },
);
