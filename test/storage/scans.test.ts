import { expect, test } from "bun:test";
import { SYSTEM_CLOCK } from "../../src/base/clock.ts";
import { StateScans, YIELDING_LOG_BYTES } from "../../src/storage/verify/scans.ts";
import { ScanControl } from "../../src/storage/verify/task.ts";

test("a scan yields to clients until their writes pile up", () => {
  const log = { endBytes: 5e9 };
  const controls: ScanControl[] = [];
  const scans = new StateScans({
    admitsThread: () => true,
    ops: {} as never,
    log,
    clock: SYSTEM_CLOCK,
    task: { statePath: "", driver: "bun:sqlite" },
    run: ({ control }) => new Promise(() => controls.push(new ScanControl(control))),
  });
  const yieldsWith = (hasClients: boolean) => {
    scans.setPace(hasClients);
    return controls.map(({ yields }) => yields);
  };
  void scans.check();
  expect([yieldsWith(false), yieldsWith(true), yieldsWith(false)]).toEqual([
    [false],
    [true],
    [false],
  ]);
  log.endBytes += YIELDING_LOG_BYTES;
  void scans.check();
  expect(yieldsWith(true)).toEqual([false, true]);
});
