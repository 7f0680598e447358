import { expect, test } from "bun:test";
import { snapshotsToKeep } from "../../../src/node/backups/prune.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const WEEK = 7 * DAY;
const RULES = [{ count: 7, periodMs: DAY }, { count: 4, periodMs: WEEK }];

function snapshotAt(logTimeMs: number) {
  return { logTimeMs };
}

test("7d,4w keeps every restore point of a week, and one snapshot a week for four weeks", () => {
  let snapshots: readonly { logTimeMs: number }[] = [];
  let base;
  const endMs = 100 * DAY;
  for (let nowMs = 0; nowMs <= endMs; nowMs += 6 * HOUR) {
    ({ snapshots, base } = snapshotsToKeep([...snapshots, snapshotAt(nowMs)], RULES, nowMs));
  }
  const days = snapshots.map(({ logTimeMs }) => logTimeMs / DAY);
  // The whole last week, from the snapshot before it on.
  expect(days.filter((day) => day >= 93)).toHaveLength(29);
  expect(base).toEqual(snapshotAt(93 * DAY));
  // The first snapshot of each week before that.
  expect(days.filter((day) => day < 93)).toEqual([70, 77, 84, 91]);
});

test("the only snapshot stays, however old it is", () => {
  const only = [snapshotAt(DAY)];
  expect(snapshotsToKeep(only, RULES, 1000 * DAY)).toEqual({ snapshots: only, base: only[0] });
  expect(snapshotsToKeep([], RULES, DAY)).toEqual({ snapshots: [], base: undefined });
});

test("without further rules nothing older is kept", () => {
  const all = [1, 2, 3, 4, 5].map((day) => snapshotAt(day * DAY));
  expect(snapshotsToKeep(all, [{ count: 1, periodMs: DAY }], 5.5 * DAY).snapshots).toEqual(
    all.slice(3),
  );
});
