import type { Clock, Timer } from "../../../base/clock.ts";
import { Attempt, type CacheMisses, STOPS_MAX } from "../../../storage/misses/cache_misses.ts";

/** Lets a cache miss on a slow disk interrupt the slices of one long read. */
export class ColdTask {
  readonly #misses: CacheMisses;
  readonly #clock: Clock;
  readonly #deadlineMs: number;
  readonly #onWaitEnded: (isLoaded: boolean) => void;
  readonly #attempt: Attempt;
  #interruptions = 0;
  #wait: { readonly sinceMs: number; readonly timer: Timer } | undefined;

  /** `onWaitEnded` is called once per interruption: after the load, or at the deadline. */
  constructor(
    misses: CacheMisses,
    clock: Clock,
    deadlineMs: number,
    onWaitEnded: (isLoaded: boolean) => void,
  ) {
    this.#misses = misses;
    this.#clock = clock;
    this.#deadlineMs = deadlineMs;
    this.#onWaitEnded = onWaitEnded;
    const onLoaded = () => this.#endWait(/* isLoaded */ true);
    this.#attempt = new Attempt(misses, /* isUrgent */ true, onLoaded);
  }

  /** Runs a slice, which must change no data. Returns its result, or undefined if interrupted. */
  run<T extends object>(slice: () => T): T | undefined {
    if (this.#interruptions >= STOPS_MAX) return slice();
    let result: T | undefined;
    if (this.#attempt.run(() => result = slice())) return result;
    this.#interruptions++;
    const sinceMs = this.#clock.monotonicMs();
    const leftMs = Math.max(0, this.#deadlineMs - sinceMs);
    const timer = this.#clock.after(leftMs, () => this.#endWait(/* isLoaded */ false));
    this.#wait = { sinceMs, timer };
    return undefined;
  }

  #endWait(isLoaded: boolean): void {
    // No slice is waiting if the load was only a read-ahead.
    if (this.#wait === undefined) return;
    this.#wait.timer.cancel();
    this.#misses.waitMs.observe(this.#clock.monotonicMs() - this.#wait.sinceMs);
    this.#wait = undefined;
    this.#onWaitEnded(isLoaded);
  }
}
