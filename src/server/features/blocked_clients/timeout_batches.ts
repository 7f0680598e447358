import type { Clock, Timer } from "../../../base/clock.ts";

/** The minimum time between two batches. Redis checks its timeouts this often. */
export const TIMEOUT_INTERVAL_MS = 100;

/**
 * Makes the timeouts of many workers fall due together, so that they share one read index or one
 * log entry. A timeout that follows no other within the interval is not delayed.
 */
export class TimeoutBatches {
  readonly #clock: Pick<Clock, "after" | "monotonicMs">;
  /** The timeouts that wait for the next batch. */
  #batch: Set<() => void> | undefined;
  #lastBatchMs = -Infinity;

  constructor(clock: Pick<Clock, "after" | "monotonicMs">) {
    this.#clock = clock;
  }

  /** Calls `expire` now, or with the next batch. Only in the latter case returns a timer. */
  schedule(expire: () => void): Timer | undefined {
    if (this.#batch === undefined) {
      const nowMs = this.#clock.monotonicMs();
      const delayMs = this.#lastBatchMs + TIMEOUT_INTERVAL_MS - nowMs;
      if (delayMs <= 0) {
        this.#lastBatchMs = nowMs;
        expire();
        return undefined;
      }
      this.#batch = new Set();
      this.#clock.after(delayMs, () => this.#runBatch());
    }
    const batch = this.#batch;
    batch.add(expire);
    return { cancel: () => void batch.delete(expire) };
  }

  #runBatch(): void {
    const batch = this.#batch!;
    this.#batch = undefined;
    this.#lastBatchMs = this.#clock.monotonicMs();
    for (const expire of batch) expire();
  }
}
