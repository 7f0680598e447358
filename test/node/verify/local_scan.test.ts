import { expect, test } from "bun:test";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { LocalScan, type LocalScanOptions } from "../../../src/node/verify/local_scan.ts";
import type { ScanControl } from "../../../src/storage/verify/task.ts";

test("a scan is given up before the -wal file fills the disk", () => {
  let grown = 0;
  let control: ScanControl | undefined;
  const storage = {
    ops: { applied: { index: 5 } },
    directory: { path: "" },
    disk: { freeBytes: () => 1000 - grown },
    stateBytes: () => 9000 + grown,
    scans: { digest: (given: ScanControl) => new Promise(() => control = given) },
  } as unknown as LocalScanOptions["storage"];
  const scan = new LocalScan({
    storage,
    clock: SYSTEM_CLOCK,
    index: 5,
    bytesPerSecond: 1,
    onEnd() {},
  });
  scan.begin();
  grown = 200;
  expect([scan.report().result, control?.isStopped]).toEqual(["running", false]);
  grown = 300;
  expect([scan.report().result, control?.isStopped]).toEqual(["unverified", true]);
});
