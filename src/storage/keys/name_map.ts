import type { Bytes } from "../../base/bytes.ts";
import { HashShard, NameHasher } from "./hash_shard.ts";
import { PREFETCH_MAX } from "../redis_operations.ts";

/** With more names there are several tables: one with a million blocks the event loop as it grows. */
const SINGLE_MAX = 8192;
const SHARD_BITS = 7;

/** New maps take this seed, which clients do not know. Nothing but their speed depends on it. */
export const nameMaps = { seed: 0 };

const hashes = new Int32Array(PREFETCH_MAX);

/** A Map with names as keys. No change takes long, whatever the number of names. */
export class NameMap<T> {
  #small: Map<Bytes, T> | undefined = new Map();
  #shards: HashShard<T>[] = [];
  readonly #hasher = new NameHasher(nameMaps.seed);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(name: Bytes): T | undefined {
    if (this.#small !== undefined) return this.#small.get(name);
    const hash = this.#hasher.of(name);
    return this.#shardOf(hash).get(name, hash);
  }

  /** Adds a name that is not in the map yet. */
  add(name: Bytes, value: T): void {
    this.#size += 1;
    if (this.#small === undefined) return this.#put(name, value);
    this.#small.set(name, value);
    if (this.#size === SINGLE_MAX) this.#split(this.#small);
  }

  delete(name: Bytes): void {
    const hash = this.#small === undefined ? this.#hasher.of(name) : 0;
    if (this.#small?.delete(name) ?? this.#shardOf(hash).delete(name, hash)) this.#size -= 1;
  }

  /**
   * The probable values of the first `count` names, at most PREFETCH_MAX; none while the map is
   * small. See KeyMap.prefetch.
   */
  near(names: readonly Bytes[], count: number): T[] {
    const found: T[] = [];
    if (this.#small !== undefined) return found;
    for (let i = 0; i < count; i++) hashes[i] = this.#hasher.of(names[i]);
    for (let i = 0; i < count; i++) {
      const value = this.#shardOf(hashes[i]).near(hashes[i]);
      if (value !== undefined) found.push(value);
    }
    return found;
  }

  #put(name: Bytes, value: T): void {
    const hash = this.#hasher.of(name);
    this.#shardOf(hash).set(name, hash, value);
  }

  #shardOf(hash: number): HashShard<T> {
    return this.#shards[hash >>> (32 - SHARD_BITS)];
  }

  #split(small: Map<Bytes, T>): void {
    this.#small = undefined;
    this.#shards = Array.from({ length: 1 << SHARD_BITS }, () => new HashShard<T>());
    for (const [name, value] of small) this.#put(name, value);
  }
}
