/** A token bucket that holds the requests of one second. */
export class RateLimit {
  #tokens = Infinity;
  #filledMs = 0;

  /** Whether one more request would exceed `perSecond`; 0 is no limit. */
  isExceeded(perSecond: number, nowMs: number): boolean {
    const added = (nowMs - this.#filledMs) * perSecond / 1000;
    this.#tokens = perSecond === 0 ? Infinity : Math.min(perSecond, this.#tokens + added);
    this.#filledMs = nowMs;
    return this.#tokens < 1;
  }

  count(): void {
    this.#tokens--;
  }
}
