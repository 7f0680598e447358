import { expect, test } from "bun:test";
import { CatchUps } from "../../../src/node/snapshot_transfer/catch_ups.ts";

/** 100 entries are written each second, also during the 20 s of a transfer. */
function after(seconds: number, receivedPerSecond: number) {
  const log = { firstIndex: 1, lastIndex: 2000 };
  const catchUps = new CatchUps(log);
  catchUps.begin(2, 0, 0, 20_000);
  for (let second = 1; second <= seconds; second++) {
    log.lastIndex += 100;
    catchUps.recordProgress(2, Math.min(log.lastIndex, second * receivedPerSecond), second * 1000);
  }
  return { log, catchUps };
}

test("the log is kept until a peer on a slightly faster link has caught up", () => {
  expect(after(60, 120).catchUps).toMatchObject({ hold: 7200, slowPeers: [] });
  expect(after(110, 120).catchUps.hold).toBe(Infinity);
});

test("a peer on a slower link is named, also after its next snapshot", () => {
  const { catchUps } = after(25, 70);
  expect(catchUps.slowPeers).toEqual([2]);
  catchUps.begin(2, 4000, 45_000, 20_000);
  expect(catchUps.slowPeers).toEqual([2]);
});

test("no log is kept for a silent peer, or one that needs purged entries", () => {
  const { log, catchUps } = after(1, 120);
  log.firstIndex = 500;
  expect(catchUps.hold).toBe(Infinity);
  catchUps.tick(12_000, () => false);
  expect(catchUps.isEmpty).toBe(true);
});
