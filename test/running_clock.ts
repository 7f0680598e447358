import { type Clock, SYSTEM_CLOCK } from "../src/base/clock.ts";

const STEP_MS = 5;

/**
 * Returns a clock that runs `speed` times as fast as real time, but stands still while the process
 * is stalled. It advances by at most one step for each iteration of the event loop, so a loaded
 * machine cannot make a timeout overtake the input of a socket.
 */
export function runningClock(speed = 1): Clock & Disposable {
  let nowMs = SYSTEM_CLOCK.monotonicMs();
  const timers = new Set<{ readonly atMs: number; readonly run: () => void }>();
  const steps = setInterval(() => {
    nowMs += STEP_MS * speed;
    const due = [...timers].filter(({ atMs }) => atMs <= nowMs).sort((a, b) => a.atMs - b.atMs);
    for (const timer of due) if (timers.delete(timer)) timer.run();
  }, STEP_MS);
  return {
    ...SYSTEM_CLOCK,
    monotonicMs: () => nowMs,
    after(delayMs, run) {
      const timer = { atMs: nowMs + delayMs, run };
      timers.add(timer);
      return { cancel: () => void timers.delete(timer) };
    },
    [Symbol.dispose]: () => clearInterval(steps),
  };
}
