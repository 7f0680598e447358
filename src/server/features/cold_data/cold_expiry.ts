import { expiredThroughMs } from "../../../storage/expiry_rule.ts";
import { BackgroundReads } from "../../../storage/misses/background_reads.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { Segment } from "../../entries/batch.ts";
import { expiryLimit } from "../../entries/expiry_limit.ts";
import { loadKeys } from "./needed_data.ts";

/** The keys that expire within this time are loaded in advance. */
const AHEAD_MS = 1000;
/** The most keys that are loaded in advance. */
const AHEAD_KEYS = 512;
const CHECK_MS = 50;

/** Loads the keys that expire next from a slow disk, so that no entry waits for them. */
export class ColdExpiry {
  readonly #ops: RedisOperations;
  readonly #reads: BackgroundReads;
  /**
   * How many more keys new entries may delete without another load. A load allows half of
   * AHEAD_KEYS, because entries in flight may delete the other half.
   */
  #loadedKeys = 0;
  #nextCheckMs = 0;

  constructor(ops: RedisOperations) {
    this.#ops = ops;
    this.#reads = new BackgroundReads(ops.misses);
  }

  /** Whether an entry would defer the expiry now. */
  get isLoading(): boolean {
    return this.#reads.isWaiting;
  }

  /** `nowMs` is on the monotonic clock. */
  tick(nowMs: number, logTimeMs: () => number): void {
    if (!this.#ops.misses.isSlow || (nowMs < this.#nextCheckMs && this.#loadedKeys > 0)) return;
    this.#nextCheckMs = nowMs + CHECK_MS;
    this.#load(logTimeMs());
  }

  /** Whether the entry that this leader proposes now must leave expired keys to a later one. */
  defersExpiry(timeMs: number, segments: readonly Segment[]): boolean {
    const ops = this.#ops;
    const { version } = ops.applied;
    if (!ops.misses.isSlow) return false;
    const logTimeMs = Math.floor(timeMs);
    if (ops.nextExpiryMs() > expiredThroughMs(version, logTimeMs)) return false;
    const keys = expiryLimit({ ops, logTimeMs, version }, { segments });
    if (keys > this.#loadedKeys) this.#load(logTimeMs);
    if (keys > this.#loadedKeys) return true;
    this.#loadedKeys -= keys;
    return false;
  }

  #load(logTimeMs: number): void {
    const ops = this.#ops;
    const isLoaded = this.#reads.run((attempt) => {
      const keys = ops.expired(logTimeMs + AHEAD_MS, AHEAD_KEYS);
      if (attempt !== undefined) loadKeys(attempt, ops, keys);
    });
    this.#loadedKeys = isLoaded ? AHEAD_KEYS / 2 : 0;
  }
}
