import { expect, test } from "bun:test";
import {
  FLUSH_LIMITS,
  FlushSchedule,
  type PendingChanges,
} from "../../../src/storage/flush/schedule.ts";

const MB = 1024 * 1024;
const FEW: PendingChanges = {
  dirtyBytes: 100,
  dirtyCount: 1,
  addedBytes: 10,
  feedBytes: 0,
  isUnfinished: false,
  isDiskLow: false,
};

function make(now: () => number = () => 0): FlushSchedule {
  return new FlushSchedule({ ...FLUSH_LIMITS, cacheBytes: 128 * MB, now }, 0);
}

test("ten writes a second are flushed after 30 s", () => {
  let index = 0;
  const schedule = make(() => index * 100);
  while (schedule.waitMs(FEW, index) > 0) index++;
  expect(index).toBe(300);
});

test("a pause of 2 s starts a flush, and one of 50 ms on a nearly full disk", () => {
  expect(make().waitMs(FEW, 1)).toBe(2000);
  expect(make().waitMs({ ...FEW, isDiskLow: true }, 1)).toBe(50);
});

test.each([[1, 4000], [200_000, 0]])("%d entries that took %d ms start a flush", (entries, ms) => {
  const schedule = make();
  schedule.recordApplied(entries, ms);
  expect(schedule.waitMs(FEW, entries)).toBe(0);
  schedule.onFlushStarted(entries);
  expect(schedule.waitMs(FEW, entries + 1)).toBe(2000);
});

test("new data start no flush that would mostly write old data again", () => {
  const added = { ...FEW, addedBytes: 16 * MB };
  expect(make().waitMs({ ...added, dirtyBytes: 20 * MB }, 1)).toBe(0);
  expect(make().waitMs({ ...added, dirtyBytes: 50 * MB }, 1)).toBe(2000);
});

test("entries that change no data are flushed after ten minutes", () => {
  const schedule = make();
  schedule.onFlushStarted(5);
  expect(schedule.waitMs({ ...FEW, dirtyCount: 0 }, 5)).toBe(600_000);
  expect(schedule.waitMs(FEW, 9)).toBe(2000);
});
