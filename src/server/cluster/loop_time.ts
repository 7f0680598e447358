import type { Deadlines } from "../../base/deadlines.ts";
import { STALL_MS, UNREACHABLE_MS } from "../../base/failure_detectors.ts";
import { PROMPT_CHECK_MS, RAFT_DEFAULTS } from "../../constants.ts";

/**
 * The first part of a long iteration or pause that still counts as listening. A delay this short is
 * harmless, because the sockets are read right after it.
 */
const HARMLESS_MS = 2 * RAFT_DEFAULTS.heartbeatMs;
/** The number of recent delays that are kept. */
const DELAYS_MAX = 32;

/** What the event loop mostly does in a long iteration. */
export type SlowCause = "computing" | "disk" | "starved";

/** The processor time of the process so far, and the time that its loop was blocked on the disk. */
export type Usage = Readonly<Record<"cpuMs" | "diskMs", number>>;

/**
 * Measures the delays of the event loop, so that this node does not blame a peer, a disk or a
 * request for time in which the node itself was not running (README.md, "Slow nodes").
 *
 * The loop reports its progress through `recordRunning`, `recordProgress` and `endIteration`. A
 * _delay_ is an iteration, or a late wake-up, that lasts longer than HARMLESS_MS. A _stall_ is a
 * delay of STALL_MS or more.
 *
 * Invariants:
 * - All times are on the monotonic clock. `ranMs`, `workedMs` and `servedMs` are instants, and not
 *   durations. `ranMs` never decreases.
 * - Sleeping until the next planned timer is not a delay.
 * - A long iteration is one delay, however often it reports progress.
 * - `listenedMs` never exceeds the elapsed time. Only the last DELAYS_MAX delays are kept, which
 *   bounds its cost; older ones count as listening.
 */
export class LoopTime {
  readonly lag: Lag = new Lag();
  /** The number of the current iteration. Only those with a turn or a timer count. */
  iteration = 0;
  /** When the loop was last seen running. */
  ranMs = -Infinity;
  /** When the loop last reported progress in a long iteration. */
  workedMs = -Infinity;
  /** When the loop last finished a group of requests. */
  servedMs = -Infinity;
  /** The latest iteration or pause that has lasted `STALL_MS`. */
  stall = { fromMs: -Infinity, toMs: -Infinity };
  /** Called when the process resumes after a pause of `UNREACHABLE_MS` or more. */
  onPause: (fromMs: number, nowMs: number) => void = () => {};
  readonly #deadlines: Pick<Deadlines, "plannedMs">;
  readonly #usage: () => Usage | undefined;
  /** The recent delays, oldest first. */
  readonly #delays: { fromMs: number; toMs: number }[] = [];
  /** When the work of this iteration began. */
  #iterationStartMs: number | undefined;
  /** The usage at the moment when this iteration became long. `cause` compares with it. */
  #baselineUsage: (Usage & { readonly atMs: number }) | undefined;

  constructor(deadlines: Pick<Deadlines, "plannedMs">, usage: () => Usage | undefined) {
    this.#deadlines = deadlines;
    this.#usage = usage;
  }

  /** Notes that the loop is running. Call it at each timer and turn, and before each admission. */
  recordRunning(nowMs: number): void {
    const { ranMs } = this;
    if (nowMs <= ranMs) return;
    const dueMs = this.#dueMs;
    this.ranMs = nowMs;
    this.lag.recordPause(Math.max(PROMPT_CHECK_MS, nowMs - dueMs), nowMs);
    if (nowMs - dueMs > HARMLESS_MS) this.#recordDelay(this.#iterationStartMs ?? dueMs, nowMs);
    if (nowMs - dueMs >= UNREACHABLE_MS) this.onPause(ranMs, nowMs);
  }

  /** Notes progress within an iteration. Returns how long that iteration has lasted. */
  recordProgress(nowMs: number): number {
    const startMs = this.#iterationStartMs ??= Math.min(nowMs, this.#dueMs);
    this.recordRunning(nowMs);
    if (nowMs - startMs <= HARMLESS_MS) return nowMs - startMs;
    this.workedMs = nowMs;
    this.#recordDelay(startMs, nowMs);
    if (this.#baselineUsage === undefined) {
      const usage = this.#usage();
      if (usage) this.#baselineUsage = { ...usage, atMs: nowMs };
    }
    return nowMs - startMs;
  }

  /** The iteration is over. Call it after each turn, and at each timer. */
  endIteration(): void {
    this.iteration++;
    this.#iterationStartMs = this.#baselineUsage = undefined;
  }

  /** Why the current iteration is long, by the shares of CPU time and disk time in it. */
  get cause(): SlowCause {
    const baseline = this.#baselineUsage;
    const current = this.#usage();
    if (baseline === undefined || current === undefined) return "computing";
    const elapsedMs = this.ranMs - baseline.atMs;
    if (current.cpuMs - baseline.cpuMs >= elapsedMs / 3) return "computing";
    return current.diskMs - baseline.diskMs >= elapsedMs / 2 ? "disk" : "starved";
  }

  /**
   * The time since `sinceMs` in which the loop could have received a message from a peer or another
   * thread: the elapsed time, with each delay counted as only HARMLESS_MS.
   */
  listenedMs(sinceMs: number, nowMs: number): number {
    const blockedMs = (fromMs: number, toMs: number) =>
      Math.max(0, toMs - Math.max(sinceMs, fromMs + HARMLESS_MS));
    let listenedMs = nowMs - sinceMs - blockedMs(this.#dueMs, nowMs);
    for (let at = this.#delays.length - 1; this.#delays[at]?.toMs > sinceMs; at--) {
      listenedMs -= blockedMs(this.#delays[at].fromMs, this.#delays[at].toMs);
    }
    return listenedMs;
  }

  /**
   * Returns the time to compare request deadlines with. This is normally `nowMs`. After a stall it
   * stays at the stall's start for as long as the stall lasted, but at most for `timeoutMs`, so
   * that requests do not time out only because the loop was busy.
   */
  nowForTimeoutsMs(nowMs: number, timeoutMs: number): number {
    const { fromMs, toMs } = this.stall;
    return nowMs < toMs + Math.min(toMs - fromMs, timeoutMs) ? fromMs : nowMs;
  }

  /** When the loop should have run next. An idle loop sleeps until its next timer. */
  get #dueMs(): number {
    return Math.max(this.ranMs, this.#deadlines.plannedMs);
  }

  #recordDelay(fromMs: number, toMs: number): void {
    if (this.#delays.at(-1)?.fromMs === fromMs) this.#delays.pop();
    this.#delays.push({ fromMs, toMs });
    if (this.#delays.length > DELAYS_MAX) this.#delays.shift();
    if (toMs - fromMs >= STALL_MS) this.stall = { fromMs, toMs };
  }
}

/** Delays are recorded in periods of this length. A delay counts in its own period and the next. */
const PERIOD_MS = 30_000;
/** The cap on a recorded pause, because a node whose process hangs must still be replaced soon. */
const PAUSE_MS_MAX = 1000;
/** The cap on a recorded log write, because a node whose disk hangs must be replaced too. */
const WRITE_MS_MAX = 10_000;

interface Delay {
  ms: number;
  /** When it ended, on the monotonic clock. */
  readonly endMs: number;
}

const noDelays = (): Delay[] => [{ ms: 0, endMs: -Infinity }, { ms: 0, endMs: -Infinity }];
const longestFirst = (a: Delay, b: Delay): number => b.ms - a.ms;

/**
 * Estimates how long this node may take to answer a peer, as the second-longest recent log write or
 * event loop pause. The longest is ignored, because a single delay, such as the migration of a
 * virtual machine, does not predict the next. Delays that overlap count as one, because a single
 * hang of the disk can delay both a write and the event loop.
 */
export class Lag {
  /** The two longest delays of the current period, longest first. */
  #current = noDelays();
  /** The two longest delays of the previous period, longest first. */
  #previous = noDelays();
  #periodStartMs = -Infinity;

  /** The lag in milliseconds. */
  get ms(): number {
    // The second-longest of the four delays of both periods.
    const [first, second] = this.#current;
    return Math.max(second.ms, this.#previous[1].ms, Math.min(first.ms, this.#previous[0].ms));
  }

  /** Records a pause of the event loop, and starts a new period if one is due. */
  recordPause(durationMs: number, nowMs: number): void {
    if (nowMs - this.#periodStartMs >= PERIOD_MS) {
      this.#periodStartMs = nowMs;
      this.#previous = this.#current;
      this.#current = noDelays();
    }
    this.#recordDelay(Math.min(durationMs, PAUSE_MS_MAX), nowMs - durationMs, nowMs);
  }

  /** Records how long the disk took for a write of the log, which ran from `startMs` to `endMs`. */
  recordWrite(durationMs: number, startMs: number, endMs: number): void {
    this.#recordDelay(Math.min(durationMs, WRITE_MS_MAX), startMs, endMs);
  }

  #recordDelay(ms: number, startMs: number, endMs: number): void {
    if (ms <= this.#current[1].ms) return;
    const overlapping = [...this.#current, ...this.#previous].sort(longestFirst)
      .find((each) => each.endMs > startMs);
    if (overlapping === undefined) this.#current[1] = { ms, endMs };
    else overlapping.ms = Math.max(overlapping.ms, ms);
    this.#current.sort(longestFirst);
    this.#previous.sort(longestFirst);
  }
}
