/** If a tick comes this late, the loop has stood still. */
const STILL_MS = 1000;

/**
 * Gives requests more time after the loop stood still (a long command, a paused machine), as that
 * is not their clients' fault: they get as much time again, up to what a request has in all.
 */
export class Patience {
  #tickedMs = Infinity;
  #untilMs = -Infinity;
  /** When the last stall began. */
  #stillMs = -Infinity;
  #wasLate = false;
  readonly #mostMs: number;

  /** `mostMs`: how long a request may take. */
  constructor(mostMs: number) {
    this.#mostMs = mostMs;
  }

  /**
   * Requests that were due by the returned time may be given up. Those that were overdue when a
   * stall began get no more time, or stalls in turn would hold them for ever. Call it at each tick.
   */
  overdueMs(nowMs: number): number {
    const lateMs = nowMs - this.#tickedMs;
    const isLate = lateMs >= STILL_MS;
    // A loop that is late again and again does not recover.
    if (isLate && !this.#wasLate) this.#untilMs = nowMs + Math.min(lateMs, this.#mostMs);
    if (isLate) this.#stillMs = this.#tickedMs;
    this.#wasLate = isLate;
    this.#tickedMs = nowMs;
    return nowMs >= this.#untilMs ? nowMs : this.#stillMs;
  }
}
