import type { Cache } from "../cache/cache.ts";

/** Heavy writers are throttled when unflushed changes exceed this fraction of the cache. */
const THROTTLE_SHARE = 0.9;
/** This additional fraction of the cache is reserved for the writes of all other clients. */
const RESERVE_SHARE = 0.25;
/**
 * A running flush and the spill file together count for at most this fraction of the cache. Few
 * flushes start with more, and counting all of a large one would leave little space for changes.
 */
const FLUSHING_SHARE_MAX = 0.6;
/** `isPilingUp` becomes true when new changes during a flush exceed this fraction of the cache. */
const BACKLOG_SHARE = 1 / 16;

/**
 * An unflushed change counts in one of three sums:
 * - `dirtyBytes`: it is in memory, and was made after the last flush began.
 * - `frozenBytes`: it is in memory, and the running flush is writing it.
 * - `spilledBytes`: it did not fit in the cache, and waits in the spill file for a flush.
 */
type UnwrittenSums = Pick<
  Cache,
  "generation" | "isFlushing" | "dirtyBytes" | "frozenBytes" | "spilledBytes"
>;

/**
 * Measures the changes that are not in state.db yet, for backpressure. Unflushed changes cannot be
 * evicted, so clients must be throttled when they write faster than flushes complete.
 */
export class UnwrittenData {
  readonly #cache: UnwrittenSums;
  readonly #cacheBytes: number;
  /** The sum of dirty and spilled bytes at the end of the last command. */
  #bytesAtLastCommand = 0;
  /** The bytes of the largest command since the last flush began. */
  #largestCommandBytes = 0;

  constructor(cache: UnwrittenSums, cacheBytes: number) {
    this.#cache = cache;
    this.#cacheBytes = cacheBytes;
  }

  /** The number of flushes that have begun. */
  get generation(): number {
    // The cache's generation advances by 2 at each flush.
    return this.#cache.generation / 2;
  }

  /** Whether a flush is in progress. */
  get isFlushing(): boolean {
    return this.#cache.isFlushing;
  }

  /** Whether changes come faster than they are written, so that heavy writers must wait. */
  get needsThrottling(): boolean {
    return this.#unflushedBytes > this.#cacheBytes * THROTTLE_SHARE;
  }

  /** Whether so much has changed since the running flush began that the flush should speed up. */
  get isPilingUp(): boolean {
    return this.isFlushing && this.#cache.dirtyBytes > this.#cacheBytes * BACKLOG_SHARE;
  }

  /** The bytes that clients may still write without waiting. At most a quarter of the cache. */
  get reserveBytes(): number {
    // Exclude the largest command, so that a single oversized write does not block all clients.
    const used = this.#unflushedBytes - this.#largestCommandBytes -
      this.#cacheBytes * THROTTLE_SHARE;
    return this.#cacheBytes * RESERVE_SHARE - Math.max(0, used);
  }

  /** Notes the end of a command. Returns the bytes that it added. */
  endCommand(): number {
    // Include the spilled bytes, because the command's own changes may have been spilled already.
    const changedBytes = this.#cache.dirtyBytes + this.#cache.spilledBytes;
    const addedBytes = changedBytes - this.#bytesAtLastCommand;
    this.#bytesAtLastCommand = changedBytes;
    if (addedBytes > this.#largestCommandBytes) this.#largestCommandBytes = addedBytes;
    return addedBytes;
  }

  /** Notes that a flush with all present changes has begun. */
  onFlushStarted(): void {
    // The flush has frozen all dirty records, so only the spilled part of the sum remains.
    this.#bytesAtLastCommand = this.#cache.spilledBytes;
    this.#largestCommandBytes = 0;
  }

  get #unflushedBytes(): number {
    const { dirtyBytes, frozenBytes, spilledBytes } = this.#cache;
    const flushingBytesMax = this.#cacheBytes * FLUSHING_SHARE_MAX;
    return dirtyBytes + Math.min(frozenBytes + spilledBytes, flushingBytesMax);
  }
}
