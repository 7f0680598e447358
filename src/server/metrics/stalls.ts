/** A timer of the loop that is late by this much counts as a stall. */
const STALL_MS = 5;

/** The kinds of work that can cause a stall. The first that took half of its time is blamed. */
const WORK = ["log-io", "command", "flush", "expire-cycle", "eviction-cycle", "requests"] as const;

/** Work that may be slow because of the disk or its arguments, so a GC is never blamed for it. */
const UNBOUNDED_WORK: readonly StallCause[] = ["log-io", "command"];

export type StallCause = typeof WORK[number] | "garbage-collection" | "other";

export interface StallsOptions {
  /** How long the loop has spent on each kind of work so far, in milliseconds. */
  readonly workedMs: Readonly<Record<typeof WORK[number], () => number>>;
  /** The number of garbage collections so far. */
  readonly collections: () => number;
  readonly onStall: (cause: StallCause, durationMs: number) => void;
}

/** Attributes each stall of the event loop to the work that ran since the previous timer. */
export class Stalls {
  /** The number and the total duration of the stalls, by their cause. */
  readonly totals: ReadonlyMap<StallCause, { count: number; ms: number }> = new Map(
    [...WORK, "garbage-collection" as const, "other" as const]
      .map((cause) => [cause, { count: 0, ms: 0 }]),
  );
  readonly #options: StallsOptions;
  readonly #totalsAtLastTimerMs = new Float64Array(WORK.length);
  #gcCount = 0;
  /** The last stall. It is counted at the next timer, because a GC is reported only afterwards. */
  #lastStall?: { readonly cause: StallCause; readonly ms: number; readonly gcsBefore: number };

  constructor(options: StallsOptions) {
    this.#options = options;
  }

  /** Call it at each timer, with its delay. */
  onTimer(lateMs: number): void {
    const gcCount = this.#options.collections();
    if (this.#lastStall !== undefined) {
      const { cause, ms, gcsBefore } = this.#lastStall;
      const isGc = gcCount > gcsBefore && !UNBOUNDED_WORK.includes(cause);
      this.#count(isGc ? "garbage-collection" : cause, ms);
    }
    let cause: StallCause = "other";
    // Go backwards, so that the first matching kind of work wins.
    for (let at = WORK.length - 1; at >= 0; at--) {
      const totalMs = this.#options.workedMs[WORK[at]]();
      if (totalMs - this.#totalsAtLastTimerMs[at] >= lateMs / 2) cause = WORK[at];
      this.#totalsAtLastTimerMs[at] = totalMs;
    }
    const gcsBefore = this.#gcCount;
    this.#lastStall = lateMs < STALL_MS ? undefined : { cause, ms: lateMs, gcsBefore };
    this.#gcCount = gcCount;
  }

  #count(cause: StallCause, ms: number): void {
    const total = this.totals.get(cause)!;
    total.count++;
    total.ms += ms;
    this.#options.onStall(cause, ms);
  }
}
