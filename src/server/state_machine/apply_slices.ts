import type { Clock } from "../../base/clock.ts";
import type { TurnScheduler } from "../turn_scheduler.ts";

/** After entries of this duration, the next ones wait for the next turn of the loop. */
const SLICE_MS = 50;

/** Gives the loop a turn between slow entries, so that it answers its peers and local commands. */
export class ApplySlices {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Pick<TurnScheduler, "schedule">;
  readonly replayedIndex: number;
  #spentMs = 0;
  #sinceMs = 0;

  /** Entries up to `replayedIndex` are applied without a pause: clients may have seen them. */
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

  /** Some entries are about to be applied. */
  begin(): void {
    this.#sinceMs = this.#clock.monotonicMs();
  }

  /** An entry was applied. Returns `isOver`, and then requests the next turn. */
  endsAfter(index: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (index > this.replayedIndex) this.#spentMs += nowMs - this.#sinceMs;
    this.#sinceMs = nowMs;
    if (this.isOver) this.#scheduler.schedule(SLICE_MS);
    return this.isOver;
  }
}
