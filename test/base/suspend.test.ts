import { beforeEach, expect, test } from "bun:test";
import { type Clock, stopwatchOf, type Timer } from "../../src/base/clock.ts";
import { type BootTime, suspendAware } from "../../src/base/suspend.ts";

const HOUR_MS = 3_600_000;

/** The clocks of a machine. Its monotonic clock and its timers leave out suspended time. */
class Machine implements Clock {
  awakeMs = 1000;
  sleptMs = 0;
  wallSetMs = 1_800_000_000_000;
  resolutionMs = 10;
  bootReads = 0;
  /** For how long the process is preempted when it reads the boot time. */
  preemptedMs = 0;
  readonly #timers = new Set<{ atMs: number; run: () => void }>();

  monotonicMs = () => this.awakeMs;
  wallMs = () => this.awakeMs + this.sleptMs + this.wallSetMs;
  wallUs = () => this.wallMs() * 1000;

  after(delayMs: number, run: () => void): Timer {
    const timer = { atMs: this.awakeMs + delayMs, run };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }

  bootTime(): BootTime {
    const { resolutionMs } = this;
    this.bootReads++;
    this.awakeMs += this.preemptedMs;
    const steps = Math.floor((this.awakeMs + this.sleptMs) / resolutionMs);
    return { ms: steps * resolutionMs, resolutionMs };
  }

  pass(ms: number): void {
    this.awakeMs += ms;
    for (const timer of this.#timers) {
      if (timer.atMs <= this.awakeMs && this.#timers.delete(timer)) timer.run();
    }
  }
}

let machine: Machine;
let clock: Clock;
beforeEach(() => {
  machine = new Machine();
  clock = suspendAware(machine, () => machine.bootTime());
});

/** How far the clock is ahead of the system's monotonic clock. */
const addedMs = () => clock.monotonicMs() - machine.awakeMs;

test.each([10, 1000])(
  "the first reading counts a suspension; boot time in steps of %d ms",
  (ms) => {
    machine.resolutionMs = ms;
    expect(addedMs()).toBe(0);
    for (const sleepMs of [15_123, 9 * HOUR_MS + 7, 2 * ms + 3]) {
      machine.pass(777);
      machine.sleptMs += sleepMs;
      expect(addedMs()).toBe(machine.sleptMs);
    }
  },
);

test("a wall clock that is set is not a suspension, also if the process is preempted", () => {
  expect(addedMs()).toBe(0);
  for (const [byMs, preemptedMs] of [[HOUR_MS, 0], [-HOUR_MS, 0], [500, 500], [20, 0]]) {
    machine.preemptedMs = preemptedMs;
    machine.wallSetMs += byMs;
    machine.pass(7);
    expect(addedMs()).toBe(0);
  }
});

test("a suspension counts when the wall clock is set on waking", () => {
  clock.monotonicMs();
  machine.sleptMs += HOUR_MS;
  machine.wallSetMs -= 5 * HOUR_MS;
  expect(addedMs()).toBe(HOUR_MS);
});

test("without a boot time, no step of the wall clock counts", () => {
  clock = suspendAware(machine, () => undefined);
  clock.monotonicMs();
  machine.wallSetMs += HOUR_MS;
  expect(addedMs()).toBe(0);
});

test("the boot time is not read while the clocks agree", () => {
  for (let i = 0; i < 100; i++) {
    machine.pass(1000);
    clock.monotonicMs();
  }
  expect(machine.bootReads).toBe(1);
});

test("timers count a suspension, fire once, and can be cancelled after it", () => {
  const fired: number[] = [];
  const timers = [5, 1000, 60_000, 61_000].map((ms) => clock.after(ms, () => fired.push(ms)));
  machine.pass(5);
  machine.sleptMs += 50_000;
  clock.monotonicMs();
  machine.pass(0);
  expect(fired).toEqual([5, 1000]);
  timers[3].cancel();
  machine.pass(9994);
  expect(fired).toEqual([5, 1000]);
  machine.pass(1);
  expect(fired).toEqual([5, 1000, 60_000]);
  machine.pass(HOUR_MS);
  expect(fired).toEqual([5, 1000, 60_000]);
});

test("the duration of a command leaves out a suspension", () => {
  const nowMs = stopwatchOf(clock);
  const startMs = nowMs();
  machine.pass(5);
  machine.sleptMs += HOUR_MS;
  expect(nowMs() - startMs).toBe(5);
});
