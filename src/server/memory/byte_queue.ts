import type { Clock } from "../../base/clock.ts";

/** Waiters are checked this often. Time is counted in checks, so a stall of the loop adds none. */
const CHECK_MS = 10;
/** While others wait, the oldest holder must grow by so many bytes within this time. */
const PROGRESS = { bytes: 64 * 1024, ms: 3000 } as const;

/** What has bytes in a queue, or waits for some. */
export interface Holder {
  /** It may call `hold` again, or else must give up. */
  proceed?(hasSpace: boolean): void;
  /** It is the oldest, and holds up others without growing. */
  stalled?(): void;
  /** How long it waits while the queue makes no progress. */
  readonly timeoutMs?: number;
}

/**
 * A queue for memory. The oldest holder may always grow, so that holders cannot wait for each
 * other. The others share `bytesMax`, so that small ones pass a large one.
 */
export class ByteQueue {
  bytes = 0;
  readonly #clock: Clock;
  readonly #bytesMax: () => number;
  /** The size of each holder, oldest first. */
  readonly #held = new Map<Holder, number>();
  readonly #waiting = new Map<Holder, { moreBytes: number; sinceMs: number }>();
  #first: { holder: Holder; bytes: number; sinceMs: number } | undefined;
  #nowMs = 0;
  #progressMs = 0;
  #isScheduled = false;

  constructor(clock: Clock, bytesMax: () => number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  get hasWaiters(): boolean {
    return this.#waiting.size > 0;
  }

  isWaiting(holder: Holder): boolean {
    return this.#waiting.has(holder);
  }

  bytesOf(holder: Holder): number {
    return this.#held.get(holder) ?? 0;
  }

  /** Notes that a holder has `bytes`, and adds `moreBytes`. Returns false if it must wait for those. */
  hold(holder: Holder, bytes: number, moreBytes = 0): boolean {
    this.#set(holder, bytes);
    if (this.#fits(holder, moreBytes)) {
      this.#waiting.delete(holder);
      this.#set(holder, bytes + moreBytes);
      return true;
    }
    if (!this.isWaiting(holder)) this.#waiting.set(holder, { moreBytes, sinceMs: this.#nowMs });
    this.#schedule();
    return false;
  }

  /** Adds bytes in the holder's turn. Sets its `proceed`, and resolves to false at its timeout. */
  grow(holder: Holder, moreBytes: number): Promise<boolean> {
    return new Promise((resolve) => {
      holder.proceed = (hasSpace) => {
        if (!hasSpace || this.hold(holder, this.bytesOf(holder), moreBytes)) resolve(hasSpace);
      };
      holder.proceed(true);
    });
  }

  release(holder: Holder): void {
    this.bytes -= this.bytesOf(holder);
    this.#held.delete(holder);
    this.#waiting.delete(holder);
    if (this.#first?.holder === holder) this.#first = undefined;
  }

  /** Restarts the timeouts of the waiters. */
  progressed(): void {
    this.#progressMs = this.#nowMs;
  }

  /** Ends the wait of those that have space, or whose time is up. */
  serve(): void {
    for (const [holder, { moreBytes, sinceMs }] of [...this.#waiting]) {
      const fits = this.#fits(holder, moreBytes);
      const endMs = Math.max(sinceMs, this.#progressMs) + (holder.timeoutMs ?? Infinity);
      if ((fits || this.#nowMs >= endMs) && this.#waiting.delete(holder)) holder.proceed?.(fits);
    }
  }

  /** Ends the newest holders, until the others have at most this size. The oldest goes on. */
  shrink(bytesMax: number): void {
    for (const [holder, bytes] of [...this.#held].slice(1).reverse()) {
      if (this.bytes > bytesMax && bytes > 0) holder.proceed?.(false);
    }
  }

  #set(holder: Holder, bytes: number): void {
    this.bytes += bytes - this.bytesOf(holder);
    this.#held.set(holder, bytes);
  }

  #fits(holder: Holder, moreBytes: number): boolean {
    if (this.#held.size === 0) return true;
    this.#first ??= { holder: this.#held.keys().next().value!, bytes: 0, sinceMs: this.#nowMs };
    const first = this.#first.holder;
    return first === holder || this.bytes - this.bytesOf(first) + moreBytes <= this.#bytesMax();
  }

  #schedule(): void {
    if (this.#isScheduled || !this.hasWaiters) return;
    this.#isScheduled = true;
    this.#clock.after(CHECK_MS, () => {
      this.#isScheduled = false;
      this.#nowMs += CHECK_MS;
      this.#checkFirst();
      this.serve();
      this.#schedule();
    });
  }

  #checkFirst(): void {
    const first = this.#first;
    if (first === undefined || this.#nowMs - first.sinceMs < PROGRESS.ms) return;
    const bytes = this.bytesOf(first.holder);
    this.#first = { ...first, bytes, sinceMs: this.#nowMs };
    if (bytes < first.bytes + PROGRESS.bytes) first.holder.stalled?.();
  }
}
