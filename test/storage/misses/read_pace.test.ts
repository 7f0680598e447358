import { expect, test } from "bun:test";
import { CacheMisses } from "../../../src/storage/misses/cache_misses.ts";
import { SlowDiskDetector } from "../../../src/storage/misses/file_loader.ts";

function slowPace() {
  const disk = { blocks: 0 };
  const pace = new SlowDiskDetector(() => disk.blocks);
  for (let count = 0; count < 7; count++) pace.recordBlockingRead(1, 1);
  return { pace, disk };
}

test("a few slow reads in a row make the disk slow", () => {
  expect(slowPace().pace.isSlow).toBe(true);
});

test("pauses among fast reads do not, nor do long ranges", () => {
  const pace = new SlowDiskDetector(() => 0);
  for (let at = 0; at < 10_000; at++) pace.recordBlockingRead(at % 100 < 2 ? 50 : 0.02, 1);
  for (let at = 0; at < 100; at++) pace.recordBlockingRead(3, 1000);
  expect(pace.isSlow).toBe(false);
});

test("it stays slow until the file cache serves the loads", () => {
  const { pace, disk } = slowPace();
  for (const [blocks, isSlow] of [[4000, true], [8, false]] as const) {
    for (let count = 0; count < 1000; count++) pace.recordLoad();
    disk.blocks += blocks;
    pace.tick(0);
    expect(pace.isSlow).toBe(isSlow);
  }
});

test("it is fast again after a minute without loads", () => {
  const { pace } = slowPace();
  for (const [nowMs, isSlow] of [[5000, true], [64_000, true], [65_000, false]] as const) {
    pace.tick(nowMs);
    expect(pace.isSlow).toBe(isSlow);
  }
});

test("a long value that takes 2 ms is no sign of a slow disk, and a short one is", () => {
  const pace = new SlowDiskDetector(() => 0);
  const endRead = (_: number, rows: number) => pace.recordBlockingRead(2, rows);
  const misses = new CacheMisses({ beginRead: () => 0, endRead } as never);
  const isSlowAfter = (bytes: number) => {
    for (let at = 0; at < 50; at++) misses.read({ count: 1 } as never, () => bytes, Number);
    return pace.isSlow;
  };
  expect([isSlowAfter(500_000), isSlowAfter(500)]).toEqual([false, true]);
});
