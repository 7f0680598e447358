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
    const [first, second] = this.#current;
    return Math.max(second.ms, this.#previous[1].ms, Math.min(first.ms, this.#previous[0].ms));
  }

  /** Records a pause of the event loop, and starts a new period if one is due. */
  paused(durationMs: number, nowMs: number): void {
    if (nowMs - this.#periodStartMs >= PERIOD_MS) {
      [this.#periodStartMs, this.#previous, this.#current] = [nowMs, this.#current, noDelays()];
    }
    this.#note(Math.min(durationMs, PAUSE_MS_MAX), nowMs - durationMs, nowMs);
  }

  /** Records how long the disk took for a write of the log, which ran from `startMs` to `endMs`. */
  wrote(durationMs: number, startMs: number, endMs: number): void {
    this.#note(Math.min(durationMs, WRITE_MS_MAX), startMs, endMs);
  }

  #note(ms: number, startMs: number, endMs: number): void {
    if (ms <= this.#current[1].ms) return;
    const overlapping = [...this.#current, ...this.#previous].sort(longestFirst)
      .find((each) => each.endMs > startMs);
    if (overlapping === undefined) this.#current[1] = { ms, endMs };
    else overlapping.ms = Math.max(overlapping.ms, ms);
    this.#current.sort(longestFirst);
    this.#previous.sort(longestFirst);
  }
}
