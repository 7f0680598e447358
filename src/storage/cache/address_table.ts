import { maxOf } from "../../base/arrays.ts";
import { assert } from "../../base/assert.ts";

/** The top bits of a hash select one of the table's shards, which are unrelated to Raft shards. */
const SHARD_BITS = 6;
/** The initial and minimum number of slots in a shard. */
const SLOTS_MIN = 8;

/**
 * An open-addressing hash table (linear probing) from hashes to record addresses, stored in typed
 * arrays. Hashes must be odd, because 0 marks a free slot. A hash may occur several times. The
 * table has 64 shards that resize separately, so that no resize blocks the event loop for long.
 */
export class AddressTable {
  /** The bytes that the table takes beyond its initial size. */
  addedBytes = 0;
  /** Pairs of a hash and an address. A free slot has the hash 0. */
  readonly #shards = Array.from({ length: 1 << SHARD_BITS }, () => new Int32Array(2 * SLOTS_MIN));
  /** The number of used slots in each shard. */
  readonly #sizes = new Int32Array(1 << SHARD_BITS);
  /** The array length of the largest shard. */
  #lengthMax = 2 * SLOTS_MIN;

  /** The shard that holds `hash`. Probing starts at `firstIndex` and continues with `nextIndex`. */
  shardOf(hash: number): Int32Array {
    return this.#shards[hash >>> (32 - SHARD_BITS)];
  }

  add(hash: number, address: number): void {
    const shard = hash >>> (32 - SHARD_BITS);
    const { length } = this.#shards[shard];
    // Double the shard when more than 3/4 of its slots are used. A slot is two array elements.
    if (++this.#sizes[shard] * 8 > length * 3) this.#resize(shard, length * 2);
    insert(this.#shards[shard], hash, address);
  }

  replace(hash: number, address: number, newAddress: number): void {
    const pairs = this.shardOf(hash);
    pairs[indexOf(pairs, hash, address) + 1] = newAddress;
  }

  remove(hash: number, address: number): void {
    const shard = hash >>> (32 - SHARD_BITS);
    const pairs = this.#shards[shard];
    const mask = pairs.length - 1;
    let free = indexOf(pairs, hash, address);
    // Backward-shift deletion: move each later pair into the gap, unless that would put the pair
    // before its home slot.
    for (let at = nextIndex(pairs, free); pairs[at] !== 0; at = nextIndex(pairs, at)) {
      if (((at - firstIndex(pairs, pairs[at])) & mask) < ((at - free) & mask)) continue;
      pairs[free] = pairs[at];
      pairs[free + 1] = pairs[at + 1];
      free = at;
    }
    pairs[free] = 0;
    this.#sizes[shard]--;
    // Halve the shard when fewer than 1/8 of its slots are used.
    const isSparse = this.#sizes[shard] * 16 < pairs.length && pairs.length > 2 * SLOTS_MIN;
    if (isSparse) this.#resize(shard, pairs.length / 2);
  }

  /** The address in a random slot. Undefined if that slot is free. */
  draw(random: () => number): number | undefined {
    const pairs = this.#shards[Math.floor(random() * this.#shards.length)];
    // Draw from the largest shard's range, so that every slot of every shard is equally likely.
    const at = Math.floor(random() * this.#lengthMax) & ~1;
    return at >= pairs.length || pairs[at] === 0 ? undefined : pairs[at + 1];
  }

  #resize(shard: number, length: number): void {
    const old = this.#shards[shard];
    const pairs = this.#shards[shard] = new Int32Array(length);
    this.addedBytes += pairs.byteLength - old.byteLength;
    this.#lengthMax = maxOf(this.#shards.map((each) => each.length));
    for (let at = 0; at < old.length; at += 2) {
      if (old[at] !== 0) insert(pairs, old[at], old[at + 1]);
    }
  }
}

/** The array index of a hash's home slot. The mask keeps it even, because a slot is a pair. */
export function firstIndex(pairs: Int32Array, hash: number): number {
  return hash & (pairs.length - 2);
}

export function nextIndex(pairs: Int32Array, at: number): number {
  return (at + 2) & (pairs.length - 2);
}

function insert(pairs: Int32Array, hash: number, address: number): void {
  let at = firstIndex(pairs, hash);
  while (pairs[at] !== 0) at = nextIndex(pairs, at);
  pairs[at] = hash;
  pairs[at + 1] = address;
}

function indexOf(pairs: Int32Array, hash: number, address: number): number {
  let at = firstIndex(pairs, hash);
  while (pairs[at] !== hash || pairs[at + 1] !== address) {
    assert(pairs[at] !== 0, "a record is in the index");
    at = nextIndex(pairs, at);
  }
  return at;
}
