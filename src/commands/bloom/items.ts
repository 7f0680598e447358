import type { Bytes } from "../../base/bytes.ts";
import type { BloomHeader, BloomOperations, SubFilter } from "../../storage/bloom/filter.ts";
import { type Hash64, murmurHash64 } from "../hyperloglogs/murmur_hash.ts";
import { isScaling, totalOf, withNextFilter } from "./sizing.ts";

/** The halves of the seed of an item's first hash. That hash is the seed of the second. */
const SEED_HIGH = 0xc6a4a793;
const SEED_LOW = 0x5bd1e995;

/** Bit i of an item is `first + i * step` in 64 bits, modulo the size of the bit array. */
interface ItemHash {
  readonly first: Hash64;
  readonly step: Hash64;
}

/** "present": the item, or others with the same bits, had been added before. */
export type AddResult = "added" | "present" | "full" | "too large";

/** Looks up and adds the items of one command. */
export class BloomItems {
  readonly #stored: BloomOperations;
  #header: BloomHeader;

  constructor(stored: BloomOperations) {
    this.#stored = stored;
    this.#header = stored.header();
  }

  /** False if the item was certainly never added. */
  has(item: Bytes): boolean {
    return this.#hasHash(hashOf(item));
  }

  add(item: Bytes): AddResult {
    const hash = hashOf(item);
    if (this.#hasHash(hash)) return "present";
    let header: BloomHeader | undefined = this.#header;
    const { items, capacity } = header.filters[header.filters.length - 1];
    if (items >= capacity) {
      if (!isScaling(header)) return "full";
      header = withNextFilter(header);
      if (header === undefined) return "too large";
    }
    const index = header.filters.length - 1;
    const filter = { ...header.filters[index], items: header.filters[index].items + 1 };
    const start = totalOf(header, "bytes") - filter.bytes;
    const positions: number[] = [];
    everyPosition(hash, filter, start, (position) => {
      positions.push(position);
      return true;
    });
    this.#stored.setBits(positions, index, filter);
    this.#header = { ...header, filters: header.filters.with(index, filter) };
    return "added";
  }

  #hasHash(hash: ItemHash): boolean {
    // Search from the last sub-filter backwards, because it has the most items.
    const { filters } = this.#header;
    let start = totalOf(this.#header, "bytes");
    const hasBit = this.#stored.bits();
    for (let at = filters.length - 1; at >= 0; at--) {
      start -= filters[at].bytes;
      if (everyPosition(hash, filters[at], start, hasBit)) return true;
    }
    return false;
  }
}

function hashOf(item: Bytes): ItemHash {
  const first = murmurHash64(item, SEED_LOW, SEED_HIGH);
  return { first, step: murmurHash64(item, first.low, first.high) };
}

/** Whether `test` holds for each bit of an item in a sub-filter whose array begins at byte `start`. */
function everyPosition(
  { first, step }: ItemHash,
  filter: SubFilter,
  start: number,
  test: (position: number) => boolean,
): boolean {
  const bits = filter.log2Bits > 0 ? 2 ** filter.log2Bits : filter.bytes * 8;
  let { high, low } = first;
  for (let i = 0; i < filter.hashes; i++) {
    // Reduce the 64-bit hash modulo `bits` in steps of 16 bits. A filter has at most 2^37 bits, so
    // each step is exact in a double.
    const upper = (high % bits * 0x10000 + (low >>> 16)) % bits;
    if (!test(start * 8 + (upper * 0x10000 + (low & 0xffff)) % bits)) return false;
    const sum = low + step.low;
    low = sum >>> 0;
    const carry = sum === low ? 0 : 1;
    high = (high + step.high + carry) >>> 0;
  }
  return true;
}
