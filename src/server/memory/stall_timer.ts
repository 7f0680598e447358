/**
 * The one rule for a client that holds memory while the node waits for it, whether it sends a
 * request or reads a reply: it is stalled for as long as it takes to move `bytes`.
 */
export const STALL = {
  bytes: 64 * 1024,
  /** After this long it loses its turn in a queue, and nothing else. */
  turnMs: 1000,
  /** After this long it loses its connection, if only that frees memory that is needed. */
  closeMs: 10_000,
} as const;

/** Measures how long one client has been stalled. */
export class StallTimer {
  #movedBytes: number | undefined;
  #sinceMs = 0;

  /**
   * Returns the duration of the stall so far. `movedBytes` changes with each byte that the client
   * moves, and is undefined while the node does not wait for the client.
   */
  read(movedBytes: number | undefined, nowMs: number): number {
    const before = this.#movedBytes;
    const isStalled = movedBytes !== undefined && before !== undefined &&
      Math.abs(movedBytes - before) < STALL.bytes;
    if (isStalled) return nowMs - this.#sinceMs;
    this.#movedBytes = movedBytes;
    this.#sinceMs = nowMs;
    return 0;
  }
}
