import { expect, test } from "bun:test";
import { RequestTimeouts } from "../../src/server/request_timeouts.ts";

test("after a pause of the loop requests have as much time more", () => {
  const timeouts = new RequestTimeouts(20_000);
  expect([0, 10, 20].map((at) => timeouts.overdueMs(at) === at)).toEqual([true, true, true]);
  const ends: number[] = [];
  for (let at = 15_020; ends.length === 0; at += 500) {
    if (timeouts.overdueMs(at) === at) ends.push(at);
  }
  expect(ends).toEqual([30_020]);
});

test("a machine that was paused for an hour does not hold requests for another one", () => {
  const timeouts = new RequestTimeouts(10_000);
  const hour = 3_600_000;
  expect([0, hour, hour + 9990, hour + 10_000].map((at) => timeouts.overdueMs(at) === at))
    .toEqual([true, false, false, true]);
});

test("a loop that is always late gives up what waits too long", () => {
  const timeouts = new RequestTimeouts(20_000);
  const times = Array.from({ length: 10 }, (_, i) => i * 2000);
  expect(times.map((at) => timeouts.overdueMs(at) === at).filter((isOver) => isOver).length).toBe(
    9,
  );
});

test("stalls in turn do not hold a request for ever", () => {
  const timeouts = new RequestTimeouts(5000);
  // Each stall of two seconds comes before the time for the last one is used up.
  const times = [0, 2000, 2010, 4010, 4020, 6020];
  expect(times.map((at) => timeouts.overdueMs(at))).toEqual([0, 0, 0, 2010, 2010, 4020]);
});
