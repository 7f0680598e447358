import { suspendAware } from "./suspend.ts";
import { bootTime } from "./uptime.ts";

/** A scheduled callback. */
export interface Timer {
  cancel(): void;
}

/** The node's clocks and timers, passed in so that a test can control them. */
export interface Clock {
  /** Unix time in whole milliseconds. */
  wallMs(): number;
  /** Unix time in whole microseconds. It goes back only when the wall clock was set back. */
  wallUs(): number;
  /**
   * A clock that never goes back, in milliseconds. It keeps running while the machine is suspended.
   */
  monotonicMs(): number;
  /** As `monotonicMs` without the suspended time, where that is cheaper to read. */
  readonly stopwatchMs?: () => number;
  /** Calls back once, after a delay in milliseconds. */
  after(delayMs: number, run: () => void): Timer;
}

/** Date.now() has steps of this many microseconds; the monotonic clock gives the finer digits. */
const DATE_STEP_US = 1000;
/** The offset of the wall clock from `performance.now()`, corrected at each reading. */
let wallAheadUs = 0;
let lastWallUs = 0;

/**
 * Unix time in microseconds: the millisecond comes from `Date.now()`, and the finer digits from
 * `performance.now()`. The result never decreases, unless the wall clock was set back.
 */
function wallUs(): number {
  const coarseUs = Date.now() * DATE_STEP_US;
  const fineUs = Math.floor(performance.now() * 1000 + wallAheadUs);
  const us = Math.max(coarseUs, Math.min(coarseUs + DATE_STEP_US - 1, fineUs));
  wallAheadUs += us - fineUs;
  const isSetBack = lastWallUs - us > 2 * DATE_STEP_US;
  return lastWallUs = isSetBack ? us : Math.max(lastWallUs, us);
}

export const SYSTEM_CLOCK: Clock = suspendAware({
  wallMs: () => Date.now(),
  wallUs,
  monotonicMs: () => performance.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
}, bootTime);

/** Resolves after a delay in milliseconds. */
export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    clock.after(delayMs, resolve);
  });
}

/**
 * Settles as `work` does. If that takes more than `timeoutMs`, it settles as `onTimeout` does
 * instead, which may throw. The work is not cancelled.
 */
export function within<T, Late>(
  clock: Clock,
  timeoutMs: number,
  work: Promise<T>,
  onTimeout: () => Late,
): Promise<T | Late> {
  const expiry = Promise.withResolvers<void>();
  const timer = clock.after(timeoutMs, expiry.resolve);
  return Promise.race([work, expiry.promise.then(onTimeout)]).finally(() => timer.cancel());
}

/** The clock that times commands, in milliseconds. Only its differences have a meaning. */
export function stopwatchOf(clock: Pick<Clock, "monotonicMs" | "stopwatchMs">): () => number {
  return clock.stopwatchMs ?? (() => clock.monotonicMs());
}
