import { crc32 } from "node:zlib";
import type { Bytes } from "../../base/bytes.ts";

const SLOTS_MIN = 64;
/** The slots that `draw` tries. At least one of eight is used, unless the table is small. */
const DRAWS = 32;
/** For longer names the native checksum is faster. */
const LONG_NAME = 128;

/**
 * A hash table with open addressing. A value is in the slot of its hash, or in the next free one
 * after it. Hashes are always odd, so they are never 0, which marks a free slot.
 */
export class HashShard<T> {
  #mask = SLOTS_MIN - 1;
  #size = 0;
  #hashes = new Int32Array(SLOTS_MIN);
  /** The name and the value of each slot, so that the memory of both is fetched at once. */
  #pairs: (Bytes | T | undefined)[] = new Array(2 * SLOTS_MIN).fill(undefined);

  get size(): number {
    return this.#size;
  }

  get slots(): number {
    return this.#mask + 1;
  }

  get(name: Bytes, hash: number): T | undefined {
    const slot = this.#slotOf(name, hash);
    return this.#hashes[slot] === 0 ? undefined : this.at(slot);
  }

  /** The probable value of a name with this hash. Names are not compared. */
  near(hash: number): T | undefined {
    const mask = this.#mask;
    const hashes = this.#hashes;
    let slot = (hash >>> 1) & mask;
    while (hashes[slot] !== hash && hashes[slot] !== 0) slot = (slot + 1) & mask;
    return this.at(slot);
  }

  set(name: Bytes, hash: number, value: T): void {
    const slot = this.#slotOf(name, hash);
    this.#pairs[2 * slot] = name;
    this.#pairs[2 * slot + 1] = value;
    if (this.#hashes[slot] !== 0) return;
    this.#hashes[slot] = hash;
    this.#size += 1;
    if (this.#size * 4 > this.#mask * 3) this.#resize((this.#mask + 1) * 2);
  }

  /** Returns whether the name was there. */
  delete(name: Bytes, hash: number): boolean {
    let free = this.#slotOf(name, hash);
    if (this.#hashes[free] === 0) return false;
    this.#size -= 1;
    const mask = this.#mask;
    const hashes = this.#hashes;
    const pairs = this.#pairs;
    // Moves later values up, unless that would put one before its own slot.
    for (let slot = (free + 1) & mask; hashes[slot] !== 0; slot = (slot + 1) & mask) {
      const distance = (slot - (hashes[slot] >>> 1)) & mask;
      if (distance < ((slot - free) & mask)) continue;
      hashes[free] = hashes[slot];
      pairs[2 * free] = pairs[2 * slot];
      pairs[2 * free + 1] = pairs[2 * slot + 1];
      free = slot;
    }
    hashes[free] = 0;
    pairs[2 * free] = pairs[2 * free + 1] = undefined;
    const slots = mask + 1;
    if (slots > SLOTS_MIN && this.#size * 8 < slots) this.#resize(slots / 2);
    return true;
  }

  /** A random value; undefined if there is none. */
  draw(random: () => number): T | undefined {
    for (let left = this.#size === 0 ? 0 : DRAWS; left > 0; left--) {
      const slot = Math.floor(random() * (this.#mask + 1));
      if (this.#hashes[slot] !== 0) return this.at(slot);
    }
    return undefined;
  }

  values(): T[] {
    return this.#pairs.filter((value, at) => at % 2 === 1 && value !== undefined) as T[];
  }

  /** The first used slot from `slot` on, or -1. */
  nextUsed(slot: number): number {
    for (; slot <= this.#mask; slot++) if (this.#hashes[slot] !== 0) return slot;
    return -1;
  }

  at(slot: number): T | undefined {
    return this.#pairs[2 * slot + 1] as T | undefined;
  }

  /** The slot of the name, or the free slot where it would be. */
  #slotOf(name: Bytes, hash: number): number {
    const mask = this.#mask;
    const hashes = this.#hashes;
    let slot = (hash >>> 1) & mask;
    for (;;) {
      const found = hashes[slot];
      if (found === 0 || (found === hash && this.#pairs[2 * slot] === name)) return slot;
      slot = (slot + 1) & mask;
    }
  }

  #resize(slots: number): void {
    const hashes = this.#hashes;
    const pairs = this.#pairs;
    const mask = slots - 1;
    this.#mask = mask;
    this.#hashes = new Int32Array(slots);
    this.#pairs = new Array(2 * slots).fill(undefined);
    for (let from = 0; from < hashes.length; from++) {
      if (hashes[from] === 0) continue;
      let slot = (hashes[from] >>> 1) & mask;
      while (this.#hashes[slot] !== 0) slot = (slot + 1) & mask;
      this.#hashes[slot] = hashes[from];
      this.#pairs[2 * slot] = pairs[2 * from];
      this.#pairs[2 * slot + 1] = pairs[2 * from + 1];
    }
  }
}

/** Computes hashes with one seed. It remembers the last: a command looks a name up several times. */
export class NameHasher {
  readonly #seed: number;
  #name: Bytes | undefined;
  #hash = 0;

  constructor(seed: number) {
    this.#seed = seed;
  }

  of(name: Bytes): number {
    if (name !== this.#name) {
      this.#hash = hashOf(name, this.#seed);
      this.#name = name.length > LONG_NAME ? undefined : name;
    }
    return this.#hash;
  }
}

/** A 32-bit hash of a name, never 0: FNV-1a, or CRC-32 for a long name, mixed once more. */
export function hashOf(key: Bytes, seed: number): number {
  let hash = seed ^ key.length;
  if (key.length > LONG_NAME) {
    hash = crc32(key, hash >>> 0);
  } else {
    for (let at = 0; at < key.length; at++) {
      hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
    }
  }
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  return (hash ^ (hash >>> 12)) | 1;
}
