/** A tick that is this late means that the event loop has stalled. */
const STALL_MS = 1000;

/**
 * Extends the timeouts of requests after a stall of the event loop (a long command, a paused
 * machine) by the length of the stall, up to one request timeout.
 */
export class RequestTimeouts {
  #tickedMs = Infinity;
  #extendedUntilMs = -Infinity;
  #stallStartMs = -Infinity;
  #wasLate = false;
  readonly #timeoutMs: number;

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Returns the time up to which deadlines count as expired. Requests that were overdue when a
   * stall began get no extension, or repeated stalls would hold them forever. Call it at each tick.
   * Time before `sleptUntilMs` is no stall, as the node had nothing to do.
   */
  overdueMs(nowMs: number, sleptUntilMs: number = -Infinity): number {
    this.#tickedMs = Math.max(this.#tickedMs, sleptUntilMs);
    const lateMs = nowMs - this.#tickedMs;
    const isLate = lateMs >= STALL_MS;
    // Consecutive late ticks extend the timeouts only once.
    if (isLate && !this.#wasLate) this.#extendedUntilMs = nowMs + Math.min(lateMs, this.#timeoutMs);
    if (isLate) this.#stallStartMs = this.#tickedMs;
    this.#wasLate = isLate;
    this.#tickedMs = nowMs;
    return nowMs >= this.#extendedUntilMs ? nowMs : this.#stallStartMs;
  }
}
