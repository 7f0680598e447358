import type { Bytes } from "../../base/bytes.ts";
import { type CachedKey, prefetchRecords } from "./cached_key.ts";
import { HashShard, NameHasher } from "./hash_shard.ts";
import { PREFETCH_MAX } from "../redis_operations.ts";
import { canRest, type CollectionKeeper, RestingRecords } from "./resting_records.ts";

/** The number of entries at which one Map is split into many tables, in a few milliseconds. */
const ENTRIES_MAX = 8_192;
const SHARDS = 256;
/** Fewer records than this share of those at rest may stay awake: writing all anew takes time. */
const AWAKE_SHARE = 1 / 8;

/**
 * A map from names to records. Up to some thousands of entries it is one Map. With more entries,
 * lookups wait for main memory, and a single table would block the event loop when it grows (a Map
 * with a million entries takes 80 ms). So it becomes 256 hash tables, and `prefetch` fetches the
 * memory for many lookups at the same time.
 *
 * `rest` turns records that nobody uses into bytes. Each comes back as an object when it is needed.
 */
export class KeyMap {
  readonly #hasher: NameHasher;
  readonly #collections: CollectionKeeper | undefined;
  #small: Map<Bytes, CachedKey> | undefined = new Map();
  #shards: HashShard<CachedKey>[] = [];
  /** The clock hand's position: a shard and a slot in it, or an iterator over the Map. */
  #handShard = 0;
  #handSlot = 0;
  /** The memory of the records before this slot was fetched. */
  #handFetched = 0;
  #hand: Iterator<CachedKey> | undefined;
  /** A copy of the small Map's records for `draw`, and for how many calls it is good. */
  #drawn: readonly CachedKey[] = [];
  #drawsLeft = 0;
  /** Records at rest: those of each shard, or of the small Map. `#resting` counts them all. */
  #restingOf: (RestingRecords | undefined)[] = [];
  #resting = 0;
  /** The shard whose records rest next, and the one whose records the clock hand wakes next. */
  #restShard = 0;
  #wakeShard = 0;
  /** The hashes of the prefetched names. `#found` has the records that probably belong to them. */
  readonly #hashes = new Int32Array(PREFETCH_MAX);
  readonly #found: (CachedKey | undefined)[] = new Array(PREFETCH_MAX).fill(undefined);

  /**
   * `seed` is any 32 bits that clients don't know, so that they can't choose colliding names.
   * Records with collections need `collections`.
   */
  constructor(seed = 0, collections?: CollectionKeeper) {
    this.#hasher = new NameHasher(seed);
    this.#collections = collections;
  }

  get(key: Bytes): CachedKey | undefined {
    if (this.#small !== undefined) {
      const record = this.#small.get(key);
      if (record !== undefined || this.#resting === 0) return record;
      return this.#wake(key, this.#hasher.of(key));
    }
    const hash = this.#hasher.of(key);
    const record = this.#shards[hash >>> 24].get(key, hash);
    return record !== undefined || this.#resting === 0 ? record : this.#wake(key, hash);
  }

  /** Adds or replaces a record. Call `get` before, so that no record of this name is at rest. */
  set(key: Bytes, record: CachedKey): void {
    if (this.#small === undefined) {
      const hash = this.#hasher.of(key);
      this.#shards[hash >>> 24].set(key, hash, record);
    } else {
      this.#small.set(key, record);
      if (this.#small.size > ENTRIES_MAX) this.#split(this.#small);
    }
  }

  /** Deletes a record that `get`, `draw` or `advance` has returned. */
  delete(key: Bytes): void {
    if (this.#small !== undefined) {
      this.#small.delete(key);
    } else {
      const hash = this.#hasher.of(key);
      this.#shards[hash >>> 24].delete(key, hash);
    }
  }

  /**
   * Fetches the memory that lookups of the first `count` names will need, at most PREFETCH_MAX.
   * A single lookup waits for each of its loads in turn.
   */
  prefetch(keys: readonly Bytes[], count: number): void {
    if (this.#small !== undefined) return;
    const hashes = this.#hashes;
    const found = this.#found;
    const shards = this.#shards;
    for (let i = 0; i < count; i++) hashes[i] = this.#hasher.of(keys[i]);
    for (let i = 0; i < count; i++) found[i] = shards[hashes[i] >>> 24].near(hashes[i]);
    prefetchRecords(found, 0, count);
    found.fill(undefined, 0, count);
  }

  /** `prefetch` for the names of pairs, from an index on. */
  prefetchFirsts(pairs: readonly (readonly [Bytes, unknown])[], from: number): void {
    const keys = pairs.slice(from, from + PREFETCH_MAX).map((pair) => pair[0]);
    this.prefetch(keys, keys.length);
  }

  /** A random record; undefined if there is none. */
  draw(random: () => number): CachedKey | undefined {
    if (this.#small === undefined) {
      for (let left = SHARDS; left > 0; left--) {
        const at = Math.floor(random() * SHARDS);
        const shard = this.#shards[at];
        const record = this.#drawResting(at, shard.size, random) ?? shard.draw(random);
        if (record !== undefined) return record;
      }
      return undefined;
    }
    const resting = this.#drawResting(0, this.#small.size, random);
    if (resting !== undefined) return resting;
    // A Map has no random access, so its records are copied now and then.
    if (this.#drawsLeft-- <= 0) {
      this.#drawn = [...this.#small.values()];
      this.#drawsLeft = this.#drawn.length;
    }
    const record = this.#drawn[Math.floor(random() * this.#drawn.length)];
    return record && this.#small.get(record.key);
  }

  /** The next record, in an endless loop over all. Undefined once at the end of each round. */
  advance(): CachedKey | undefined {
    if (this.#resting > 0) {
      while (this.#restingOf[this.#wakeShard] === undefined) {
        this.#wakeShard = (this.#wakeShard + 1) % SHARDS;
      }
      return this.#wakeNext(this.#wakeShard);
    }
    if (this.#small !== undefined) return this.#advanceSmall(this.#small);
    for (;;) {
      const shard = this.#shards[this.#handShard];
      const slot = shard.nextUsed(this.#handSlot);
      if (slot >= this.#handFetched) this.#fetchAhead(shard, slot);
      this.#handSlot = slot + 1;
      if (slot >= 0) return shard.at(slot);
      this.#handSlot = this.#handFetched = 0;
      this.#handShard = (this.#handShard + 1) % SHARDS;
      if (this.#handShard === 0) return undefined;
    }
  }

  /** Like `prefetch`, for the records that the clock hand passes next. */
  #fetchAhead(shard: HashShard<CachedKey>, from: number): void {
    const to = this.#handFetched = Math.min(shard.slots, from + PREFETCH_MAX);
    for (let slot = from; slot < to; slot++) this.#found[slot - from] = shard.at(slot);
    prefetchRecords(this.#found, 0, to - from);
    this.#found.fill(undefined);
  }

  /**
   * Puts the records of the next shard at rest. `cleanBelow` is the ledger's. Returns false at the
   * end of a round.
   */
  rest(cleanBelow: number): boolean {
    const at = this.#restShard;
    const awake = this.#small === undefined ? this.#shards[at].values() : this.#small.values();
    const [idle, others]: CachedKey[][] = [[], []];
    for (const record of awake) (canRest(record, cleanBelow) ? idle : others).push(record);
    const before = this.#restingOf[at];
    if (idle.length > (before?.size ?? 0) * AWAKE_SHARE) {
      if (this.#small === undefined) this.#shards[at] = new HashShard<CachedKey>();
      else this.#small = new Map();
      this.#hand = undefined;
      this.#drawn = [];
      this.#drawsLeft = 0;
      this.#resting += idle.length;
      for (const { collection } of idle) if (collection) this.#collections!.disown(collection);
      for (let next = before?.takeNext(); next; next = before?.takeNext()) idle.push(next);
      const hash = (key: Bytes) => this.#hasher.of(key);
      this.#restingOf[at] = new RestingRecords(idle, hash, this.#collections);
      for (const record of others) this.set(record.key, record);
    }
    this.#restShard = this.#small === undefined ? (at + 1) % SHARDS : 0;
    return this.#restShard !== 0;
  }

  /** The record with this name, if it is at rest. */
  #wake(key: Bytes, hash: number): CachedKey | undefined {
    const at = this.#small === undefined ? hash >>> 24 : 0;
    const record = this.#restingOf[at]?.take(key, hash);
    if (record === undefined) return undefined;
    this.#woken(at, record);
    // The memory of all is freed with the last one. So another one comes along each time.
    this.#wakeNext(at);
    return record;
  }

  #wakeNext(at: number): CachedKey | undefined {
    const record = this.#restingOf[at]?.takeNext();
    return record && this.#woken(at, record);
  }

  #woken(at: number, record: CachedKey): CachedKey {
    this.#resting -= 1;
    if (this.#restingOf[at]!.size === 0) this.#restingOf[at] = undefined;
    this.#enter(record);
    return record;
  }

  #enter(record: CachedKey): void {
    this.set(record.key, record);
    if (record.collection !== undefined) this.#collections!.own(record);
  }

  /** As often as it is due when `awake` other records are there, a record at rest. */
  #drawResting(at: number, awake: number, random: () => number): CachedKey | undefined {
    const size = this.#restingOf[at]?.size ?? 0;
    return size > 0 && random() * (size + awake) < size ? this.#wakeNext(at) : undefined;
  }

  #advanceSmall(small: Map<Bytes, CachedKey>): CachedKey | undefined {
    this.#hand ??= small.values();
    const next = this.#hand.next();
    if (!next.done) return next.value;
    this.#hand = undefined;
    return undefined;
  }

  #split(small: Map<Bytes, CachedKey>): void {
    this.#shards = Array.from({ length: SHARDS }, () => new HashShard<CachedKey>());
    this.#small = this.#hand = undefined;
    this.#drawn = [];
    const resting = this.#restingOf[0];
    this.#restingOf = [];
    this.#resting = 0;
    for (const [key, record] of small) this.set(key, record);
    for (let next = resting?.takeNext(); next; next = resting?.takeNext()) this.#enter(next);
  }
}
