import type { Cache } from "../cache/cache.ts";

/** Heavy writers are throttled when unflushed changes exceed this fraction of the cache. */
const THROTTLE_SHARE = 0.9;
/** This additional fraction of the cache is reserved for the writes of all other clients. */
const RESERVE_SHARE = 0.25;
/**
 * A running flush counts for at most this fraction of the cache. Few flushes start with more, and
 * counting all of a large flush would leave little space for new changes.
 */
const FLUSHING_SHARE_MAX = 0.6;
/** `isPilingUp` becomes true when new changes during a flush exceed this fraction of the cache. */
const BACKLOG_SHARE = 1 / 16;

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
  /** The unflushed bytes at the end of the last command. */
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
    const dirtyBytes = this.#cache.dirtyBytes + this.#cache.spilledBytes;
    const bytes = dirtyBytes - this.#bytesAtLastCommand;
    this.#bytesAtLastCommand = dirtyBytes;
    if (bytes > this.#largestCommandBytes) this.#largestCommandBytes = bytes;
    return bytes;
  }

  /** Notes that a flush with all present changes has begun. */
  onFlushStarted(): void {
    this.#bytesAtLastCommand = this.#cache.spilledBytes;
    this.#largestCommandBytes = 0;
  }

  get #unflushedBytes(): number {
    const { dirtyBytes, frozenBytes, spilledBytes } = this.#cache;
    return dirtyBytes + Math.min(frozenBytes + spilledBytes, this.#cacheBytes * FLUSHING_SHARE_MAX);
  }
}
