import type { Clock, Timer } from "./clock.ts";

/** A reading of a clock that counts suspended time, and that cannot be set. */
export interface BootTime {
  readonly ms: number;
  /** The size of the clock's steps. */
  readonly resolutionMs: number;
}

/** A jump of the wall clock up to this size is ignored, because leases tolerate that much error. */
const IGNORED_STEP_MS_MAX = 15;

interface PendingTimer {
  readonly dueMs: number;
  readonly run: () => void;
  timer: Timer;
}

/**
 * Returns a clock whose monotonic time and timers include the time in which the machine was
 * suspended. The system's monotonic clock omits that time, which would extend leases and TTLs.
 */
export function suspendAware(system: Clock, bootTime: () => BootTime | undefined): Clock {
  return new SuspendAwareClock(system, bootTime);
}

/**
 * Adds suspended time to the system's monotonic clock. A suspension appears as a jump ("step") of
 * the wall clock against the monotonic clock, which is cheap to check at each reading. Only after a
 * step is the boot time read, to distinguish a suspension from a wall clock that was set.
 */
class SuspendAwareClock implements Clock {
  readonly wallMs: Clock["wallMs"];
  readonly wallUs: Clock["wallUs"];
  readonly stopwatchMs: Clock["monotonicMs"];
  readonly #system: Clock;
  readonly #bootTime: () => BootTime | undefined;
  readonly #timers = new Set<PendingTimer>();
  #suspendedMs = 0;
  /** The wall clock's offset from the system's monotonic clock. NaN before the first reading. */
  #wallAheadMs = NaN;
  /**
   * The offset of the boot time from the system's monotonic clock. It grows with each suspension.
   */
  #bootAheadMs = NaN;
  /** How long the last reading of the boot time took, which bounds the error of `#bootAheadMs`. */
  #lastReadDurationMs = 0;

  constructor(system: Clock, bootTime: () => BootTime | undefined) {
    this.#system = system;
    this.#bootTime = bootTime;
    this.wallMs = () => system.wallMs();
    this.wallUs = () => system.wallUs();
    this.stopwatchMs = () => system.monotonicMs();
  }

  readonly monotonicMs = (): number => {
    const systemMs = this.#system.monotonicMs();
    const stepMs = this.#system.wallMs() - systemMs - this.#wallAheadMs;
    const isIgnored = Math.abs(stepMs) <= IGNORED_STEP_MS_MAX;
    return isIgnored ? systemMs + this.#suspendedMs : this.#handleStep();
  };

  readonly after = (delayMs: number, run: () => void): Timer => {
    const fire = () => {
      this.#timers.delete(pending);
      run();
    };
    const dueMs = this.monotonicMs() + delayMs;
    const pending: PendingTimer = { dueMs, run: fire, timer: this.#system.after(delayMs, fire) };
    this.#timers.add(pending);
    return {
      cancel: () => {
        this.#timers.delete(pending);
        pending.timer.cancel();
      },
    };
  };

  /** Adds the time of a suspension, if there was one. Returns the monotonic time. */
  #handleStep(): number {
    const system = this.#system;
    const startMs = system.monotonicMs();
    const wallMs = system.wallMs();
    const boot = this.#bootTime();
    const systemMs = system.monotonicMs();
    const wallAheadMs = wallMs - startMs;
    const bootAheadMs = (boot?.ms ?? NaN) - startMs;
    const wallStepMs = wallAheadMs - this.#wallAheadMs;
    const bootStepMs = bootAheadMs - this.#bootAheadMs;
    // The process may be preempted between two readings.
    const errorMs = (boot?.resolutionMs ?? 0) + this.#lastReadDurationMs + systemMs - startMs + 1;
    this.#wallAheadMs = wallAheadMs;
    if (boot !== undefined) {
      this.#bootAheadMs = bootAheadMs;
      this.#lastReadDurationMs = systemMs - startMs;
    }
    // The step is NaN without two readings of the boot time. That counts as no suspension too.
    if (!(bootStepMs > errorMs)) return systemMs + this.#suspendedMs;
    // Prefer the wall clock's step, which is more precise, unless the wall clock was also set.
    this.#suspendedMs += Math.abs(wallStepMs - bootStepMs) <= errorMs
      ? Math.max(0, wallStepMs)
      : bootStepMs;
    const nowMs = systemMs + this.#suspendedMs;
    for (const pending of this.#timers) {
      pending.timer.cancel();
      pending.timer = system.after(Math.max(0, pending.dueMs - nowMs), pending.run);
    }
    return nowMs;
  }
}
