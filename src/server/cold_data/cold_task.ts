import type { Clock, Timer } from "../../base/clock.ts";
import { Attempt, type CacheMisses, STOPS_MAX } from "../../storage/misses/cache_misses.ts";

/** Lets the slices of one long read stop for a slow disk. */
export class ColdTask {
  readonly #misses: CacheMisses;
  readonly #clock: Clock;
  readonly #deadlineMs: number;
  readonly #waited: (isLoaded: boolean) => void;
  readonly #attempt: Attempt;
  #stops = 0;
  #wait: { readonly sinceMs: number; readonly timer: Timer } | undefined;

  /** `waited` is called once after each stop: when the pages are loaded, or at the deadline. */
  constructor(
    misses: CacheMisses,
    clock: Clock,
    deadlineMs: number,
    waited: (isLoaded: boolean) => void,
  ) {
    this.#misses = misses;
    this.#clock = clock;
    this.#deadlineMs = deadlineMs;
    this.#waited = waited;
    this.#attempt = new Attempt(misses, true, () => this.#endWait(true));
  }

  /** Returns the result of a slice, which must change no data, or undefined if it has stopped. */
  run<T extends object>(slice: () => T): T | undefined {
    if (this.#stops >= STOPS_MAX) return slice();
    let result: T | undefined;
    if (this.#attempt.run(() => result = slice())) return result;
    this.#stops++;
    const sinceMs = this.#clock.monotonicMs();
    const leftMs = Math.max(0, this.#deadlineMs - sinceMs);
    const timer = this.#clock.after(leftMs, () => this.#endWait(false));
    this.#wait = { sinceMs, timer };
    return undefined;
  }

  #endWait(isLoaded: boolean): void {
    // Pages that are loaded ahead stop no slice.
    if (this.#wait === undefined) return;
    this.#wait.timer.cancel();
    this.#misses.waitMs.observe(this.#clock.monotonicMs() - this.#wait.sinceMs);
    this.#wait = undefined;
    this.#waited(isLoaded);
  }
}
