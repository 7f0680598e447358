import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";

/** A clock that `pass` advances in steps of 10 ms, each of which runs all timers. */
export function steppedClock() {
  const timers: (() => void)[] = [];
  let nowMs = 0;
  const after = (_: number, run: () => void) => (timers.push(run), { cancel() {} });
  const pass = (ms: number, eachStep = () => {}) => {
    for (const endMs = nowMs + ms; nowMs < endMs;) {
      nowMs += 10;
      eachStep();
      for (const run of timers.splice(0)) run();
    }
  };
  return { clock: { ...SYSTEM_CLOCK, monotonicMs: () => nowMs, after }, pass, timers };
}
