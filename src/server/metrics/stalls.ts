import { LOGGED_STALL_MS } from "../../constants.ts";
import type { TenantId } from "../../storage/databases.ts";

/** A timer of the loop that is late by this much counts as a stall. */
export const COUNTED_STALL_MS = 5;
/** In a long stall, a process that has used less than this share of a core counts as paused. */
const PAUSED_CPU_SHARE = 0.1;
/** Work that reports progress at shorter intervals is steady: no long GC has interrupted it. */
const STEADY_MS = LOGGED_STALL_MS / 2;

/** The kinds of work that can cause a stall. The first that took half of its time is blamed. */
const WORK = [
  "log-io",
  "disk-read",
  "command",
  "flush",
  "snapshot",
  "expire-cycle",
  "eviction-cycle",
  "requests",
] as const;
const CAUSES = [...WORK, "garbage-collection", "paused", "other"] as const;

export type StallCause = typeof CAUSES[number];

/** Work that may be slow because of the disk or its arguments, so a GC is never blamed for it. */
const UNBOUNDED_WORK: readonly StallCause[] = ["log-io", "disk-read", "command", "snapshot"];
/** Work that explains a stall without processor time. */
const DISK_WORK: readonly StallCause[] = ["log-io", "disk-read", "flush", "snapshot"];

export interface Stall {
  readonly cause: StallCause;
  readonly ms: number;
  /** The processor time of all threads since the previous timer. */
  readonly cpuMs: number;
}

/** A command that is being applied, and whose client does not wait on this node. */
export interface UntimedCommand {
  /** The index of its entry, and its number in that entry. */
  readonly index: number;
  readonly position: number;
  readonly name: string;
  readonly tenant: TenantId;
  /** The node that has received the command. */
  readonly node: number;
}

export interface StallsOptions {
  /** How long the loop has spent on each kind of work so far, in milliseconds. */
  readonly workedMs: Readonly<Record<typeof WORK[number], () => number>>;
  /** The number of garbage collections so far. */
  readonly collections: () => number;
  /** The processor time of the process so far. */
  readonly cpuMs: () => number;
  readonly onStall: (stall: Stall) => void;
}

/** Attributes each stall of the event loop to the work that ran since the previous timer. */
export class Stalls {
  /** The number and the total duration of the stalls, by their cause. */
  readonly totals: ReadonlyMap<StallCause, { count: number; ms: number }> = new Map(
    CAUSES.map((cause) => [cause, { count: 0, ms: 0 }]),
  );
  readonly #options: StallsOptions;
  readonly #totalsAtLastTimerMs = new Float64Array(WORK.length);
  #gcCount = 0;
  #cpuMs = 0;
  /** The length of the iteration at its last progress, and the steady work since the last timer. */
  #progressMs = 0;
  #steadyMs = 0;
  /** A stall that is counted at the next timer, because a GC is reported only afterwards. */
  #undecided?: { readonly stall: Stall; readonly gcsBefore: number };

  constructor(options: StallsOptions) {
    this.#options = options;
  }

  /** Call it regularly during a long iteration, with its length so far. */
  onProgress(iterationMs: number): void {
    const intervalMs = iterationMs - this.#progressMs;
    this.#progressMs = iterationMs;
    if (intervalMs > 0 && intervalMs < STEADY_MS) this.#steadyMs += intervalMs;
  }

  /** Call it at each timer, with its delay. */
  onTimer(lateMs: number): void {
    const isSteady = lateMs >= LOGGED_STALL_MS && this.#steadyMs >= lateMs / 2;
    this.#progressMs = this.#steadyMs = 0;
    const gcsBefore = this.#gcCount;
    this.#gcCount = this.#options.collections();
    if (this.#undecided !== undefined) {
      const { stall, gcsBefore } = this.#undecided;
      this.#undecided = undefined;
      this.#count(this.#gcCount > gcsBefore ? { ...stall, cause: "garbage-collection" } : stall);
    }
    const cause = this.#mainWork(lateMs);
    const cpuBeforeMs = this.#cpuMs;
    this.#cpuMs = this.#options.cpuMs();
    if (lateMs < COUNTED_STALL_MS) return;
    const stall = { cause, ms: lateMs, cpuMs: this.#cpuMs - cpuBeforeMs };
    const isIdle = lateMs >= LOGGED_STALL_MS && stall.cpuMs < PAUSED_CPU_SHARE * lateMs;
    if (isIdle) this.#count(DISK_WORK.includes(cause) ? stall : { ...stall, cause: "paused" });
    else if (UNBOUNDED_WORK.includes(cause)) this.#count(stall);
    // The only work that reports progress without being timed is reading requests from sockets.
    else if (isSteady) this.#count(cause === "other" ? { ...stall, cause: "requests" } : stall);
    else this.#undecided = { stall, gcsBefore };
  }

  /** The kind of work that took half of `lateMs` since the previous call. */
  #mainWork(lateMs: number): StallCause {
    let cause: StallCause = "other";
    // Go backwards, so that the first matching kind of work wins.
    for (let at = WORK.length - 1; at >= 0; at--) {
      const totalMs = this.#options.workedMs[WORK[at]]();
      if (totalMs - this.#totalsAtLastTimerMs[at] >= lateMs / 2) cause = WORK[at];
      this.#totalsAtLastTimerMs[at] = totalMs;
    }
    return cause;
  }

  #count(stall: Stall): void {
    const total = this.totals.get(stall.cause)!;
    total.count++;
    total.ms += stall.ms;
    this.#options.onStall(stall);
  }
}
