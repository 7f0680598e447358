import { expect, test } from "bun:test";
import { SettingsTable } from "../../../src/storage/metadata/settings.ts";
import type { AppliedState } from "../../../src/storage/redis_operations.ts";

function timelinesOf() {
  const { timelines } = new SettingsTable();
  let version = 0;
  const start = (applied: number, index: number, wallMs?: number) =>
    timelines.start(
      {
        applied: { index: applied } as AppliedState,
        skipVersions: (count, upTo) => -version + (version = Math.max(version + count, upTo)),
      },
      index,
      wallMs,
    );
  return { timelines, start, version: () => version };
}

test("positions are indexes until a loss, and those of lost entries are never given again", () => {
  const { timelines, start, version } = timelinesOf();
  expect([timelines.positionOf(57), timelines.indexOf(57)]).toEqual([57, 57]);
  start(40, 41);
  start(50, 51);
  expect([40, 41, 50, 51].map((index) => timelines.positionOf(index)))
    .toEqual([40, 1_000_040, 1_000_049, 2_000_049]);
  expect(
    [40, 41, 57, 1_000_039, 1_000_049, 1_000_050, 2_000_050].map((at) => timelines.indexOf(at)),
  )
    .toEqual([40, undefined, undefined, 40, 50, undefined, 52]);
  expect(timelines.skippedVersions).toBe(version());
});

test("a loss that is reported late ends the positions that both timelines have used", () => {
  const { timelines, start } = timelinesOf();
  start(44, 45);
  const used = timelines.positionOf(50);
  start(60, 41, Date.UTC(2030, 0));
  expect([40, 42, used].map((at) => timelines.indexOf(at))).toEqual([40, undefined, undefined]);
  expect(timelines.indexOf(timelines.positionOf(50))).toBe(50);
});

test("positions and versions stay exact whatever the clock says, and old timelines end", () => {
  const { timelines, start, version } = timelinesOf();
  for (let index = 1; index <= 100; index++) start(index - 1, index, Date.UTC(9999, 0));
  expect(String(timelines.positionOf(100))).toHaveLength(15);
  expect(Number.isSafeInteger(version())).toBe(true);
  expect([timelines.firstIndex, timelines.indexOf(5)]).toEqual([37, 0]);
});
