import type { Bytes } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import type { KeySize } from "./key_pages.ts";
import { KeySampler } from "./key_sampler.ts";
import type { KeyUse } from "./key_use.ts";
import type { Keyspace } from "./keyspace.ts";
import type { OpenState } from "./open_state.ts";
import { randomId } from "./random_key.ts";

/** The sizes of the databases and this node's key access statistics, for maxmemory and OBJECT. */
export class KeyUsage {
  readonly #state: () => OpenState;
  readonly #samplers = new WeakMap<Keyspace, KeySampler>();
  readonly #averageTtls = new WeakMap<Keyspace, AverageTtl>();

  constructor(state: () => OpenState) {
    this.#state = state;
  }

  get use(): KeyUse {
    return this.#state().ledger.use;
  }

  /** The size of a database, as maxmemory counts it. */
  bytes(db: number): number {
    return this.#state().keyspaces.find(db)?.dataBytes ?? 0;
  }

  /** Redis's logarithmic counter of a key's uses, for OBJECT FREQ. */
  frequency(db: number, key: Bytes): number {
    const { keyspaces, ledger: { use }, cache: { nowS } } = this.#state();
    const record = keyspaces.get(db).recordOf(key);
    return record === undefined ? 0 : use.decayed(record.uses, nowS - Math.abs(record.usedAtS));
  }

  /**
   * This node's use of a key, without a read of the disk. A key that is not cached counts as used
   * with the latest key that has left the cache, so it never seems idle for longer than it is.
   */
  knownUse(db: number, key: Bytes): { idleS: number; uses: number } {
    const { keyspaces, ledger: { use }, cache: { nowS } } = this.#state();
    const keyspace = keyspaces.find(db);
    const record = keyspace?.peek(key);
    if (record === undefined) {
      const uses = use.recall(key, nowS)?.uses ?? 0;
      const idleS = nowS - (keyspace?.uncachedUseS ?? nowS);
      return { idleS, uses: use.decayed(uses, idleS) };
    }
    const idleS = nowS - Math.abs(record.usedAtS);
    return { idleS, uses: use.decayed(record.uses, idleS) };
  }

  /** The size of all databases that clients see. */
  get totalBytes(): number {
    return this.#state().keyspaces.totals.bytes;
  }

  /** The keys in these databases. */
  get totalKeys(): number {
    const { keyspaces, shards } = this.#state();
    const hidden = shards.state.hidden.flatMap(({ counts }) => Object.values(counts));
    return hidden.reduce((visibleKeys, [keys]) => visibleKeys - keys, keyspaces.totals.keys);
  }

  /** The types and sizes of up to `limit` keys, the newest first. */
  sizes(db: number, limit: number): Iterable<KeySize> {
    return this.#state().keyspaces.get(db).pages.sizes(limit);
  }

  /** Draws keys that may be evicted. Valid until anything changes. */
  sampler(db: number): KeySampler {
    const keyspace = this.#state().keyspaces.get(db);
    return this.#samplers.getOrInsertComputed(keyspace, () => new KeySampler(keyspace));
  }

  /** An estimate of the average TTL of the keys that have one, in milliseconds. */
  averageTtlMs(db: number, nowMs: number): number {
    const keyspace = this.#state().keyspaces.get(db);
    const average = this.#averageTtls.getOrInsertComputed(keyspace, () => new AverageTtl(keyspace));
    return average.estimateMs(nowMs);
  }

  /** Records that clients of other nodes have read the keys with these hashes. */
  recordRemoteReads(hashes: Iterable<number>): void {
    this.use.recordRemoteReads(hashes, this.#state().cache.nowS);
  }

  /** Sets a key's idle time and access counter, for RESTORE. */
  set(db: number, key: Bytes, { idleS, uses }: { idleS?: number; uses?: number }): void {
    const { keyspaces, cache } = this.#state();
    const record = keyspaces.get(db).recordOf(key);
    if (record === undefined) return;
    // Clamp an idle time that reaches back before the start of the clock.
    if (idleS !== undefined) record.usedAtS = Math.max(1, cache.nowS - idleS);
    if (uses !== undefined) record.uses = uses;
  }
}

/**
 * A sample consists of this many runs of adjacent keys, because a run takes only one read of the
 * disk.
 */
const RUNS = 16;
/** The number of keys in a run. */
const RUN_KEYS = 32;
/** A run ends after this many deleted keys. */
const GAPS_MAX = 256;
/** If at most this many keys expire, all of them are read instead of a sample. */
const EARLIEST_MAX = 128;
/** An estimate is kept for a tenth of its value, within these limits. */
const CACHED_MS_MIN = 1000;
const CACHED_MS_MAX = 60_000;

/**
 * Estimates the average TTL of the keys of a keyspace, for `avg_ttl` of INFO. The sample includes
 * keys that are not in the cache, so the estimate does not depend on which keys were used. It is
 * kept for a while, because INFO is called often and a sample may read the disk.
 */
class AverageTtl {
  readonly #keyspace: Keyspace;
  readonly #prng = new Prng(0);
  #ttlMs = 0;
  #sampledAtMs = 0;
  /** The number of keys with an expiry when the sample was taken. */
  #expiringAtSample = 0;

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace;
  }

  /** Returns the estimate in milliseconds, or 0 if no key has an expiry. */
  estimateMs(nowMs: number): number {
    const { expiring } = this.#keyspace;
    const cachedMs = Math.min(Math.max(this.#ttlMs / 10, CACHED_MS_MIN), CACHED_MS_MAX);
    const isCurrent = nowMs < this.#sampledAtMs + cachedMs &&
      Math.abs(expiring - this.#expiringAtSample) <= this.#expiringAtSample / 10;
    if (isCurrent) return this.#ttlMs;
    const times = expiring === 0 ? [] : this.#sampleExpiries();
    const sumMs = times.reduce((sum, timeMs) => sum + Math.max(0, timeMs - nowMs), 0);
    this.#sampledAtMs = nowMs;
    this.#expiringAtSample = expiring;
    return this.#ttlMs = Math.round(sumMs / Math.max(1, times.length));
  }

  /** Returns the expiry times of random keys or, if none of those expires, the earliest times. */
  #sampleExpiries(): number[] {
    const keyspace = this.#keyspace;
    const random = () => this.#prng.nextUint32() / 2 ** 32;
    const times: number[] = [];
    for (let run = 0; run < RUNS && keyspace.expiring > EARLIEST_MAX; run++) {
      const before = randomId(keyspace, random, "listed").id + 1;
      const { found } = keyspace.pages.newestFirst({ before, count: RUN_KEYS, gapsMax: GAPS_MAX });
      for (const { expireAtMs } of found) if (expireAtMs !== NO_EXPIRY) times.push(expireAtMs);
    }
    if (times.length > 0) return times;
    return keyspace.expired(Infinity, EARLIEST_MAX).map(({ dueAtMs }) => dueAtMs);
  }
}
