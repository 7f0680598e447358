import type { Bytes } from "../../base/bytes.ts";
import type { BloomHeader, BloomOperations, SubFilter } from "../../storage/bloom/filter.ts";
import { murmurHash64 } from "../hyperloglogs/murmur_hash.ts";
import { expanded, isScaling, totalOf } from "./sizing.ts";

/** The halves of the seed of an item's first hash. That hash is the seed of the second. */
const SEED_HIGH = 0xc6a4a793;
const SEED_LOW = 0x5bd1e995;

/** Bit i of an item is `first + i * step` in 64 bits, modulo the size of the bit array. */
interface ItemHash {
  readonly first: bigint;
  readonly step: bigint;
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
      header = expanded(header);
      if (header === undefined) return "too large";
    }
    const index = header.filters.length - 1;
    const filter = { ...header.filters[index], items: header.filters[index].items + 1 };
    const start = totalOf(header, "bytes") - filter.bytes;
    this.#stored.setBits([...positionsOf(hash, filter, start)], index, filter);
    this.#header = { ...header, filters: header.filters.with(index, filter) };
    return "added";
  }

  #hasHash(hash: ItemHash): boolean {
    // The last sub-filter has the most items.
    let start = totalOf(this.#header, "bytes");
    return this.#header.filters.findLast((filter) => {
      start -= filter.bytes;
      for (const position of positionsOf(hash, filter, start)) {
        if (!this.#stored.hasBit(position)) return false;
      }
      return true;
    }) !== undefined;
  }
}

function hashOf(item: Bytes): ItemHash {
  const first = murmurHash64(item, SEED_LOW, SEED_HIGH);
  const step = murmurHash64(item, first.low, first.high);
  return {
    first: BigInt(first.high) << 32n | BigInt(first.low),
    step: BigInt(step.high) << 32n | BigInt(step.low),
  };
}

/** The bits of an item in a sub-filter whose array begins at byte `start`. */
function* positionsOf(hash: ItemHash, filter: SubFilter, start: number): Generator<number> {
  const bits = filter.log2Bits > 0 ? 1n << BigInt(filter.log2Bits) : BigInt(filter.bytes * 8);
  for (let i = 0, sum = hash.first; i < filter.hashes; i++, sum += hash.step) {
    yield start * 8 + Number(BigInt.asUintN(64, sum) % bits);
  }
}
