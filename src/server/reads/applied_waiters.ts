interface Waiter {
  readonly index: number;
  readonly deadlineMs: number;
  readonly resolve: (isReached: boolean) => void;
}

/**
 * Requests that wait until this node has applied an entry. Each `index` here is a client-visible
 * position, which unlike a Raft index is never reused after a loss of writes.
 */
export class AppliedWaiters {
  #waiters: Waiter[] = [];

  /** Whether no request waits. */
  get isEmpty(): boolean {
    return this.#waiters.length === 0;
  }

  /** Resolves to true once `onApplied` is called for the index, or to false at the deadline. */
  wait(index: number, deadlineMs: number): Promise<boolean> {
    return new Promise((resolve) => this.#waiters.push({ index, deadlineMs, resolve }));
  }

  /** Resolves the waits for all positions up to `index`, which this node has now applied. */
  onApplied(index: number): void {
    this.#settle((waiter) => waiter.index <= index, /* isReached */ true);
  }

  /** Ends the waits whose deadline has come. */
  tick(nowMs: number): void {
    this.#settle((waiter) => waiter.deadlineMs <= nowMs, /* isReached */ false);
  }

  #settle(isDone: (waiter: Waiter) => boolean, isReached: boolean): void {
    if (this.#waiters.length === 0 || !this.#waiters.some(isDone)) return;
    const done = this.#waiters.filter(isDone);
    this.#waiters = this.#waiters.filter((waiter) => !isDone(waiter));
    for (const { resolve } of done) resolve(isReached);
  }
}
