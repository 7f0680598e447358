import { expect, test } from "bun:test";
import { ReadPace } from "../../../src/storage/misses/read_pace.ts";

function slowPace() {
  const disk = { blocks: 0 };
  const pace = new ReadPace(() => disk.blocks);
  for (let count = 0; count < 7; count++) pace.blocked(1, 1);
  return { pace, disk };
}

test("a few slow reads in a row make the disk slow", () => {
  expect(slowPace().pace.isSlow).toBe(true);
});

test("pauses among fast reads do not, nor do long ranges", () => {
  const pace = new ReadPace(() => 0);
  for (let at = 0; at < 10_000; at++) pace.blocked(at % 100 < 2 ? 50 : 0.02, 1);
  for (let at = 0; at < 100; at++) pace.blocked(3, 1000);
  expect(pace.isSlow).toBe(false);
});

test("it stays slow until the file cache serves the loads", () => {
  const { pace, disk } = slowPace();
  for (const [blocks, isSlow] of [[4000, true], [8, false]] as const) {
    for (let count = 0; count < 1000; count++) pace.loaded();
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
