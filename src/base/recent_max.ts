/** The largest recent value: of the current period and the previous one. */
export class RecentMax {
  readonly #periodMs: number;
  #now = 0;
  #before = 0;
  #sinceMs = 0;

  constructor(periodMs: number) {
    this.#periodMs = periodMs;
  }

  get value(): number {
    return Math.max(this.#now, this.#before);
  }

  add(value: number): void {
    if (value > this.#now) this.#now = value;
  }

  tick(nowMs: number): void {
    if (nowMs - this.#sinceMs < this.#periodMs) return;
    this.#sinceMs = nowMs;
    this.#before = this.#now;
    this.#now = 0;
  }

  reset(): void {
    this.#now = this.#before = 0;
  }
}
