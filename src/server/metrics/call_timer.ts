/** Times the commands of a series, with one read of the clock for each. */
export class CallTimer {
  readonly #nowMs: () => number;
  #startMs = 0;

  /** `nowMs`: milliseconds of a monotonic clock. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** A series of commands begins. */
  start(): void {
    this.#startMs = this.#nowMs();
  }

  /** A command has ended. Returns the milliseconds since the previous one, or since `start`. */
  lap(): number {
    const startMs = this.#startMs;
    this.start();
    return this.#startMs - startMs;
  }
}
