import type { Clock, Timer } from "../base/clock.ts";
import { type BootTime, suspendAware } from "../base/suspend.ts";
import type { Scheduler } from "./scheduler.ts";
import type { SimSocket } from "./nodes/net.ts";

/** Thrown when a process dies, to end whatever it is doing. */
export class ProcessDied extends Error {
  override name = "ProcessDied";
}

/** The largest error in the rate of a monotonic clock, in runs that do not rely on leases. */
export const DRIFT_MAX = 0.3;
const FROZEN_MS_MAX = 60_000;

/** How a machine's clocks run. */
export interface ClockRules {
  /** The rate of the monotonic clock, against true time. */
  rate: number;
  /** Added to the wall clock, milliseconds. */
  wallOffsetMs: number;
}

export interface ProcessOptions {
  readonly host: string;
  readonly scheduler: Scheduler;
  readonly clockRules: ClockRules;
  /** A number in [0, 1). */
  readonly random: () => number;
  /**
   * Called before each event runs in the process, so that the world checks the process afterwards.
   */
  readonly onEnter: (process: Process) => void;
  readonly onError: (process: Process, error: unknown) => void;
  /** Reports that a premise of the simulator does not hold. */
  readonly voidRun: (premise: string, detail: string) => void;
  /** Adds a value to the hash of the run's trace, which shows whether a run is deterministic. */
  readonly mix: (value: number) => void;
}

/** 2026, in Unix milliseconds. */
const EPOCH_MS = 1_767_225_600_000;
const TIMER_JITTER_MS = 0.5;

/**
 * One run of a node's process, from its start to its death. Every event (a message, a timer, a
 * request) goes through `enter`, which queues the event while the process is blocked.
 *
 * _True time_ is the scheduler's virtual time. The process's own clocks derive from it by
 * `ClockRules`. True time stands still while an event runs, so slow work adds to `lagMs` instead,
 * and `settle` then blocks the process for that long.
 */
export class Process {
  isAlive = true;
  /** When it last handled an event, by true time. */
  lastActiveMs = 0;
  readonly host: string;
  readonly sockets = new Set<SimSocket>();
  /** The simulated duration of the running event so far. The process's clocks include it. */
  lagMs = 0;
  /**
   * The amount added to `lagMs` at each call of the work meter's listener, to make commands slow.
   */
  workMs = 0;
  readonly clock: Clock;
  readonly #options: ProcessOptions;
  readonly #startMs: number;
  /** Until then the process does nothing: it is stopped, or waits for its disk. */
  #blockedUntilMs = 0;
  /** When its last work ends, by true time. Its clocks have shown that time already. */
  #workEndMs = 0;
  /** The length of all suspensions of the machine, and the end of the last one. */
  #totalSuspendMs = 0;
  #wakesAtMs = 0;
  readonly #queuedEvents: (() => void)[] = [];
  /**
   * The timers that fired while the process was blocked. In half of the processes they run after
   * all other queued events; in the others this is the same array as `#queuedEvents`.
   */
  readonly #queuedTimers: (() => void)[];

  constructor(options: ProcessOptions) {
    this.#options = options;
    this.host = options.host;
    this.#startMs = options.scheduler.nowMs;
    this.#queuedTimers = options.random() < 0.5 ? [] : this.#queuedEvents;
    this.clock = suspendAware({
      monotonicMs: () => this.#monotonicMs(),
      wallMs: () => Math.floor(this.#wallMs()),
      wallUs: () => Math.floor(this.#wallMs() * 1000),
      after: (delayMs, run) => this.#after(delayMs, run),
    }, () => this.#bootTime());
  }

  /** The true time at which data that is sent now leaves the process. */
  get sendMs(): number {
    return this.#options.scheduler.nowMs + this.lagMs;
  }

  get isBlocked(): boolean {
    return this.#blockedUntilMs > this.#options.scheduler.nowMs;
  }

  /** Whether the process is blocked, or has queued events. */
  get isBehind(): boolean {
    return this.isBlocked || this.#queuedEvents.length > 0 || this.#queuedTimers.length > 0;
  }

  /** Stops the process until the true time `untilMs`, like SIGSTOP and SIGCONT. */
  block(untilMs: number): void {
    this.#blockedUntilMs = Math.max(this.#blockedUntilMs, untilMs);
    this.#options.scheduler.at(this.#blockedUntilMs, () => this.#runNextQueued());
  }

  /** Blocks the process until `unblock`, for FROZEN_MS_MAX at most. */
  freeze(): void {
    this.block(this.#options.scheduler.nowMs + FROZEN_MS_MAX);
  }

  /** The machine sleeps: the process and the system's monotonic clock stand still. */
  suspend(forMs: number): void {
    const { nowMs } = this.#options.scheduler;
    if (this.isBlocked) return;
    this.#totalSuspendMs += forMs;
    this.#wakesAtMs = nowMs + forMs;
    this.block(this.#wakesAtMs);
  }

  /** Ends a stop or a suspension. Work in progress still takes its time. */
  unblock(): void {
    this.#totalSuspendMs = this.#suspendedSoFarMs;
    this.#wakesAtMs = 0;
    this.#blockedUntilMs = 0;
    if (this.#workEndMs > this.#options.scheduler.nowMs) this.block(this.#workEndMs);
    else this.#runNextQueued();
  }

  /** Runs something in the process: now, or when it runs again. */
  enter(run: () => void, isTimer = false): void {
    if (!this.isAlive) return;
    if (this.isBehind) {
      (isTimer ? this.#queuedTimers : this.#queuedEvents).push(run);
      return;
    }
    this.#run(run);
  }

  mix(value: number): void {
    this.#options.mix(value);
  }

  /** `isSilent`: the machine dies too, so that its peers are not notified. */
  die(isSilent: boolean): void {
    this.isAlive = false;
    this.#queuedEvents.length = this.#queuedTimers.length = 0;
    for (const socket of [...this.sockets]) socket.onProcessDeath(isSilent);
    this.sockets.clear();
  }

  /** Ends the current work, and blocks the process for the time that the work took. */
  settle(): void {
    if (this.lagMs === 0) return;
    this.#workEndMs = Math.max(this.#workEndMs, this.sendMs);
    this.block(this.sendMs);
    this.lagMs = 0;
  }

  #run(run: () => void): void {
    this.lastActiveMs = this.#options.scheduler.nowMs;
    if (this.sendMs < this.#workEndMs) {
      const detail = `${this.host} runs at ${this.sendMs}, after ${this.#workEndMs}`;
      this.#options.voidRun("a monotonic clock never goes back", detail);
    }
    this.#options.onEnter(this);
    try {
      run();
    } catch (error) {
      this.#options.onError(this, error);
    }
  }

  /** Runs one waiting event at a time: the world checks the node after each. */
  #runNextQueued(): void {
    if (!this.isAlive || this.isBlocked) return;
    const next = this.#queuedEvents.shift() ?? this.#queuedTimers.shift();
    if (next === undefined) return;
    this.#run(next);
    this.#options.scheduler.after(0, () => this.#runNextQueued());
  }

  /** Like `#totalSuspendMs`, without the rest of a suspension that is still going on. */
  get #suspendedSoFarMs(): number {
    return this.#totalSuspendMs - Math.max(0, this.#wakesAtMs - this.#options.scheduler.nowMs);
  }

  #bootTime(): BootTime {
    const ms = (this.sendMs - this.#startMs) * this.#options.clockRules.rate;
    return { ms: Math.floor(ms), resolutionMs: 1 };
  }

  #monotonicMs(): number {
    const { scheduler, clockRules } = this.#options;
    const nowMs = scheduler.nowMs + this.lagMs - this.#suspendedSoFarMs;
    return 1000 + (nowMs - this.#startMs) * clockRules.rate;
  }

  #wallMs(): number {
    const { scheduler, clockRules } = this.#options;
    return EPOCH_MS + scheduler.nowMs + this.lagMs + clockRules.wallOffsetMs;
  }

  #after(delayMs: number, run: () => void): Timer {
    const { scheduler, clockRules, random } = this.#options;
    if (!this.isAlive) return { cancel: () => {} };
    let isCancelled = false;
    const trueDelayMs = Math.max(0, delayMs) / clockRules.rate + random() * TIMER_JITTER_MS;
    let countedSuspendMs = this.#suspendedSoFarMs;
    const fire = () => {
      // The system's timers do not count the time of a suspension.
      const lateMs = this.#totalSuspendMs - countedSuspendMs;
      countedSuspendMs = this.#totalSuspendMs;
      if (lateMs > 0) {
        event = scheduler.after(lateMs, fire);
        return;
      }
      this.enter(() => {
        if (!isCancelled) run();
      }, /* isTimer */ true);
    };
    let event = scheduler.at(this.sendMs + trueDelayMs, fire);
    return {
      cancel: () => {
        isCancelled = true;
        event.run = undefined;
      },
    };
  }
}
