import { Attempt, type CacheMisses } from "./cache_misses.ts";

/** After this many rounds, the reads block instead. Random reads might otherwise never finish. */
const ROUNDS_MAX = 64;

/**
 * Runs the reads of one kind of background work, without blocking on a slow disk: see `Attempt` in
 * cache_misses.ts. These reads have a lower priority than those of clients.
 */
export class BackgroundReads {
  readonly #misses: CacheMisses;
  readonly #onLoaded: (() => void) | undefined;
  #attempt: Attempt | undefined;

  /** `onLoaded` is called when the loads have finished and `run` should be called again. */
  constructor(misses: CacheMisses, onLoaded?: () => void) {
    this.#misses = misses;
    this.#onLoaded = onLoaded;
  }

  get isWaiting(): boolean {
    return this.#attempt?.isWaiting === true;
  }

  /**
   * Runs `reads`, on a slow disk as an attempt. Returns false if they are not complete: then call
   * it again later.
   */
  run(reads: (attempt: Attempt | undefined) => void): boolean {
    if (this.isWaiting) return false;
    if (!this.#misses.isSlow || (this.#attempt?.rounds ?? 0) >= ROUNDS_MAX) {
      this.#attempt = undefined;
      reads(undefined);
      return true;
    }
    const attempt = this.#attempt ??= new Attempt(
      this.#misses,
      /* isUrgent */ false,
      this.#onLoaded,
    );
    attempt.run(() => reads(attempt));
    if (!attempt.isWaiting) this.#attempt = undefined;
    return !attempt.isWaiting;
  }
}
