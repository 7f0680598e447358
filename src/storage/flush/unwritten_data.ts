import type { Cache } from "../cache/cache.ts";

/** If unwritten changes exceed this share of the cache, clients with many writes must wait … */
const MUCH_SHARE = 0.9;
/** … and this additional share is left for all other clients. */
const RESERVE_SHARE = 0.25;
/**
 * The most that a running flush counts, as a share of the cache. Few flushes start with more, and
 * otherwise little space would be left for new changes.
 */
const FLUSHING_SHARE_MAX = 0.6;
const PILING_SHARE = 1 / 16;

type UnwrittenSums = Pick<
  Cache,
  "generation" | "isFlushing" | "dirtyBytes" | "frozenBytes" | "spilledBytes"
>;

/** The size of the changes that are not in state.db yet, and whether there is space for more. */
export class UnwrittenData {
  readonly #cache: UnwrittenSums;
  readonly #cacheBytes: number;
  /** The unflushed bytes at the end of the last command. */
  #dirtyBytes = 0;
  /** The bytes of the largest command since the last flush began. */
  #largestBytes = 0;

  constructor(cache: UnwrittenSums, cacheBytes: number) {
    this.#cache = cache;
    this.#cacheBytes = cacheBytes;
  }

  /** The number of flushes that have begun. */
  get generation(): number {
    return this.#cache.generation / 2;
  }

  /** Whether a flush is in progress. */
  get isFlushing(): boolean {
    return this.#cache.isFlushing;
  }

  /** Whether changes come faster than they are written, so that heavy writers must wait. */
  get isMuch(): boolean {
    return this.#bytes > this.#cacheBytes * MUCH_SHARE;
  }

  /** Whether so much has changed since the running flush began that it should hurry. */
  get isPilingUp(): boolean {
    return this.isFlushing && this.#cache.dirtyBytes > this.#cacheBytes * PILING_SHARE;
  }

  /** The bytes that clients may still write without waiting. At first a quarter of the cache. */
  get reserveBytes(): number {
    // A single command that wrote more than there is space for must not block all clients.
    const used = this.#bytes - this.#largestBytes - this.#cacheBytes * MUCH_SHARE;
    return this.#cacheBytes * RESERVE_SHARE - Math.max(0, used);
  }

  /** Notes the end of a command. Returns the bytes that it added. */
  endCommand(): number {
    const dirtyBytes = this.#cache.dirtyBytes + this.#cache.spilledBytes;
    const bytes = dirtyBytes - this.#dirtyBytes;
    this.#dirtyBytes = dirtyBytes;
    if (bytes > this.#largestBytes) this.#largestBytes = bytes;
    return bytes;
  }

  /** Notes that a flush with all present changes has begun. */
  frozen(): void {
    this.#dirtyBytes = this.#cache.spilledBytes;
    this.#largestBytes = 0;
  }

  get #bytes(): number {
    const { dirtyBytes, frozenBytes, spilledBytes } = this.#cache;
    return dirtyBytes + Math.min(frozenBytes + spilledBytes, this.#cacheBytes * FLUSHING_SHARE_MAX);
  }
}
