import type { Bytes } from "../../base/bytes.ts";
import { PART_BYTES, patchedPart, storedPart } from "../collections/long_string.ts";
import { packNumbers, unpackNumbers } from "../pages/numbers.ts";
import { PagedValue } from "../pages/paged_value.ts";
import { ELEMENT_BYTES } from "../types.ts";

/** One Bloom filter of a series. */
export interface SubFilter {
  readonly capacity: number;
  readonly errorRate: number;
  readonly bitsPerItem: number;
  /** The number of bits that an item sets. */
  readonly hashes: number;
  /** The size of the bit array. */
  readonly bytes: number;
  /** If not 0, only the first 2^log2Bits bits are used. */
  readonly log2Bits: number;
  readonly items: number;
}

/** All of a scalable Bloom filter except its bits. */
export interface BloomHeader {
  readonly flags: number;
  /** The factor by which the capacity grows from one sub-filter to the next. */
  readonly expansion: number;
  readonly filters: readonly SubFilter[];
}

/**
 * The operations on the Bloom filter of a key. Offsets and bit positions refer to the concatenated
 * arrays of all sub-filters. The first bit of a byte is its least significant one.
 */
export interface BloomOperations {
  /** Reads the header. The key must exist. */
  header(): BloomHeader;
  /** Creates the key, with no bit set. */
  create(header: BloomHeader): void;
  /** Returns a function that tests a bit, fastest for nearby bits. Valid until the next change. */
  bits(): (position: number) => boolean;
  /** Sets bits, and stores their sub-filter. The index after the last one adds a sub-filter. */
  setBits(positions: readonly number[], index: number, filter: SubFilter): void;
  /** The bytes [start, end), in parts. Do not change the filter during the iteration. */
  read(start: number, end: number): Iterable<Bytes>;
  write(offset: number, bytes: Bytes): void;
}

/** The sections of the tree. BITS has the concatenated bit arrays, in parts of PART_BYTES. */
const SETTINGS = 0;
const SUB_FILTERS = 1;
const BITS = 2;

/** The stored fields of a sub-filter, in order. */
const FIELDS = [
  "capacity",
  "errorRate",
  "bitsPerItem",
  "hashes",
  "bytes",
  "log2Bits",
  "items",
] as const satisfies readonly (keyof SubFilter)[];

const PART_BITS = PART_BYTES * 8;
const ZEROS = "\0".repeat(PART_BYTES);
/** The units of work for reading or changing one entry. */
const ENTRY_UNITS = 16;

/** A scalable Bloom filter. The key counts as one element, with the size of all bit arrays. */
export class PagedBloom extends PagedValue implements BloomOperations {
  get type(): "MBbloom--" {
    return "MBbloom--";
  }

  header(): BloomHeader {
    const [flags, expansion] = numbersOf(this.valueAt(SETTINGS, 0, "") as Bytes, 2);
    const filters: SubFilter[] = [];
    for (const walk = this.walkFrom(SUB_FILTERS); walk.next();) {
      const [capacity, errorRate, bitsPerItem, hashes, bytes, log2Bits, items] = numbersOf(
        walk.value,
        FIELDS.length,
      );
      filters.push({ capacity, errorRate, bitsPerItem, hashes, bytes, log2Bits, items });
      this.work.spend(ENTRY_UNITS);
    }
    return { flags, expansion, filters };
  }

  create({ flags, expansion, filters }: BloomHeader): void {
    this.put(SETTINGS, 0, "", 0, packNumbers([flags, expansion]));
    let bytes = ELEMENT_BYTES;
    for (const [index, filter] of filters.entries()) bytes += this.#putFilter(index, filter);
    this.changed(/* elements */ 1, bytes);
  }

  bits(): (position: number) => boolean {
    let loadedNumber = -1;
    let part = "";
    return (position) => {
      this.work.spend(ENTRY_UNITS);
      const partNumber = Math.floor(position / PART_BITS);
      if (partNumber !== loadedNumber) {
        loadedNumber = partNumber;
        part = this.#part(loadedNumber);
      }
      const bit = position - loadedNumber * PART_BITS;
      const at = bit >> 3;
      return at < part.length && (part.charCodeAt(at) & (1 << (bit & 7))) !== 0;
    };
  }

  setBits(positions: readonly number[], index: number, filter: SubFilter): void {
    for (const position of positions) {
      const number = Math.floor(position / PART_BITS);
      const bit = position % PART_BITS;
      const at = bit >> 3;
      const part = this.#part(number).padEnd(at + 1, "\0");
      const byte = String.fromCharCode(part.charCodeAt(at) | (1 << (bit & 7)));
      if (byte !== part[at]) this.#putPart(number, part.slice(0, at) + byte + part.slice(at + 1));
    }
    this.changed(/* elements */ 0, this.#putFilter(index, filter));
  }

  *read(start: number, end: number): Iterable<Bytes> {
    for (let at = start - start % PART_BYTES; at < end; at += PART_BYTES) {
      const part = this.#part(at / PART_BYTES);
      const whole = part === "" ? ZEROS : part.padEnd(PART_BYTES, "\0");
      this.work.spend(ENTRY_UNITS);
      yield whole.slice(Math.max(0, start - at), end - at);
    }
  }

  write(offset: number, bytes: Bytes): void {
    for (let done = 0; done < bytes.length;) {
      const number = Math.floor((offset + done) / PART_BYTES);
      const from = (offset + done) % PART_BYTES;
      const chunk = bytes.slice(done, done + PART_BYTES - from);
      const oldPart = this.#part(number);
      const part = storedPart(patchedPart(oldPart, from, chunk));
      if (part !== oldPart) this.#putPart(number, part);
      done += chunk.length;
    }
    this.changed(/* elements */ 0, /* bytes */ 0);
  }

  /** A part without the zeros at its end. */
  #part(number: number): Bytes {
    return this.valueAt(BITS, number, "") ?? "";
  }

  #putPart(number: number, part: Bytes): void {
    this.work.spend(ENTRY_UNITS);
    this.work.memory.keepValue(`${this.edit().owner}:${number}`, part.length);
    if (part === "") this.delete(BITS, number, "");
    else this.put(BITS, number, "", 0, part);
  }

  /** Returns the size of the bit array if the sub-filter is new, and 0 otherwise. */
  #putFilter(index: number, filter: SubFilter): number {
    this.work.spend(ENTRY_UNITS);
    const packed = packNumbers(FIELDS.map((field) => filter[field]));
    if (!this.put(SUB_FILTERS, index, "", 0, packed)) return 0;
    this.work.memory.keep(packed.length);
    return filter.bytes;
  }
}

function numbersOf(value: Bytes, count: number): number[] {
  return unpackNumbers(value, count).numbers as number[];
}
