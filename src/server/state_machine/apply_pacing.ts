import type { Clock, Timer } from "../../base/clock.ts";
import type { TurnScheduler } from "../turn_scheduler.ts";

/** After applying entries for this long, the rest wait for the next turn of the event loop. */
const SLICE_MS = 50;

/** Yields to the event loop between slow entries, so that peers and local commands are answered. */
export class ApplySlices {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Pick<TurnScheduler, "schedule">;
  readonly replayedIndex: number;
  /** The time spent on applying entries in this turn. */
  #spentMs = 0;
  /** When the current entry began to be applied, on the monotonic clock. */
  #sinceMs = 0;

  /**
   * Entries up to `replayedIndex`, the end of the log at startup, are applied without a pause,
   * because clients may have seen their effects before the restart.
   */
  constructor(
    clock: Pick<Clock, "monotonicMs">,
    scheduler: Pick<TurnScheduler, "schedule">,
    replayedIndex: number,
  ) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.replayedIndex = replayedIndex;
  }

  /** Whether no more entries may be applied in this turn. */
  get isOver(): boolean {
    return this.#spentMs >= SLICE_MS;
  }

  beginTurn(): void {
    this.#spentMs = 0;
  }

  /** Starts the clock. Call before applying a series of entries. */
  begin(): void {
    this.#sinceMs = this.#clock.monotonicMs();
  }

  /** Call after each entry. If the slice is over, schedules the next turn and returns true. */
  endsAfter(index: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (index > this.replayedIndex) this.#spentMs += nowMs - this.#sinceMs;
    this.#sinceMs = nowMs;
    if (this.isOver) this.#scheduler.schedule(SLICE_MS);
    return this.isOver;
  }
}

/** The pause between two batches. */
const BATCH_MS = 20;
/** Batching does not pay off for entries that are further apart than this, on average. */
const INTERVAL_MS_MAX = 5;
/** No pause follows entries of this total size or more. */
const BYTES_MAX = 64 * 1024;

interface ApplyBatchesOptions {
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  /** Whether anything on this node may depend on the next entry. */
  readonly isAwaited: () => boolean;
  /** Whether further entries could be applied now. A pause would then only add to the backlog. */
  readonly hasBacklog: () => boolean;
  /** Requests another turn (iteration) of the event loop. */
  readonly schedule: () => void;
}

/**
 * Lets a follower without clients apply frequent, small entries in batches, which saves CPU time.
 * The follower still persists and acknowledges each entry immediately.
 */
export class ApplyBatches {
  /** Whether committed entries are left unapplied for now, to form the next batch. */
  isPaused = false;
  readonly #options: ApplyBatchesOptions;
  #appliedMs = -Infinity;
  #timer: Timer | undefined;

  constructor(options: ApplyBatchesOptions) {
    this.#options = options;
  }

  /** Call after applying `count` entries of `bytes` in total. May start a pause. */
  onApplied(count: number, bytes: number): void {
    const { clock, isAwaited, hasBacklog, schedule } = this.#options;
    if (this.isPaused || isAwaited() || hasBacklog()) return;
    const nowMs = clock.monotonicMs();
    this.isPaused = nowMs - this.#appliedMs < count * INTERVAL_MS_MAX && bytes < BYTES_MAX;
    this.#appliedMs = nowMs;
    if (!this.isPaused) return;
    this.#timer = clock.after(BATCH_MS, () => {
      this.#timer = undefined;
      schedule();
    });
  }

  /** Ends the pause if it is over or an entry is awaited, and returns whether it did. */
  resumeIfDue(): boolean {
    if (!this.isPaused || (this.#timer !== undefined && !this.#options.isAwaited())) return false;
    this.#timer?.cancel();
    this.isPaused = false;
    return true;
  }
}
