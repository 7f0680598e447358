import type { BloomHeader, SubFilter } from "../../storage/bloom/filter.ts";
import { naturalLog } from "../numbers/exact_math.ts";

/** RedisBloom's flags. Without EXACT_SIZE, the size of a bit array is a power of two. */
const EXACT_SIZE = 1;
const HASH_64 = 4;
const NON_SCALING = 8;

/** The bit arrays of one key take at most this much. */
const BYTES_MAX = 16 * 2 ** 30;
/**
 * The maximum number of sub-filters. BF.ADD cannot reach it, because the error rate underflows
 * first.
 */
export const FILTERS_MAX = 1100;
/** The maximum number of hash functions. BF.ADD cannot reach it either. */
const HASHES_MAX = 1100;

/** ln 2 and its square, with the digits that RedisBloom uses. */
const LN_2 = 0.693147180559945;
const LN_2_SQUARED = 0.480453013918201;

/** What a client chooses for a new filter. */
export interface BloomOptions {
  errorRate: number;
  capacity: number;
  expansion: number;
  isNonScaling: boolean;
}

export function isScaling({ flags }: BloomHeader): boolean {
  return (flags & NON_SCALING) === 0;
}

/** The sum of a field over all sub-filters. */
export function totalOf({ filters }: BloomHeader, field: keyof SubFilter): number {
  return filters.reduce((sum, filter) => sum + filter[field], 0);
}

/** The size that RedisBloom reports: the bit arrays, and its structures in memory. */
export function memoryBytesOf(header: BloomHeader): number {
  const structBytes = 32 + 64 * header.filters.length;
  return structBytes + totalOf(header, "bytes");
}

/** The header of a new filter; undefined if the filter would be too large. */
export function newHeader(options: BloomOptions): BloomHeader | undefined {
  const { errorRate, capacity, expansion } = options;
  const isFixed = options.isNonScaling || expansion === 0;
  const flags = EXACT_SIZE | HASH_64 | (isFixed ? NON_SCALING : 0);
  const empty = { flags, expansion, filters: [] };
  return withFilter(empty, capacity, isFixed ? errorRate : errorRate / 2);
}

/** The header with the next sub-filter; undefined if the filter cannot grow further. */
export function withNextFilter(header: BloomHeader): BloomHeader | undefined {
  const { capacity, errorRate } = header.filters[header.filters.length - 1];
  return withFilter(header, capacity * header.expansion, errorRate / 2);
}

/** Appends a sub-filter that is sized as in RedisBloom. Undefined if that exceeds a limit. */
function withFilter(
  header: BloomHeader,
  capacity: number,
  errorRate: number,
): BloomHeader | undefined {
  if (capacity === 0 || errorRate === 0) return undefined;
  const bitsPerItem = -naturalLog(errorRate) / LN_2_SQUARED;
  const neededBits = capacity * bitsPerItem;
  let bits = Math.max(1, Math.floor(neededBits));
  let log2Bits = 0;
  if ((header.flags & EXACT_SIZE) === 0) {
    for (bits = 1; bits <= neededBits; bits *= 2) log2Bits++;
    capacity += Math.floor(Math.floor(bits - neededBits) / bitsPerItem);
  }
  const bytes = Math.ceil(bits / 64) * 8;
  const hashes = Math.ceil(LN_2 * bitsPerItem);
  const filter = { capacity, errorRate, bitsPerItem, hashes, bytes, log2Bits, items: 0 };
  const grown = { ...header, filters: [...header.filters, filter] };
  return isValidHeader(grown) ? grown : undefined;
}

/** Whether a header is consistent, and within the limits. */
export function isValidHeader(header: BloomHeader): boolean {
  const { flags, expansion, filters } = header;
  const hasKnownFlags = flags < 16 && (flags & ~(EXACT_SIZE | NON_SCALING)) === HASH_64;
  if (!hasKnownFlags || !(expansion < 2 ** 32)) return false;
  if (filters.length === 0 || filters.length > FILTERS_MAX) return false;
  return filters.every(isValidFilter) && totalOf(header, "bytes") <= BYTES_MAX &&
    Number.isSafeInteger(totalOf(header, "capacity")) &&
    Number.isSafeInteger(totalOf(header, "items"));
}

function isValidFilter({ errorRate, bitsPerItem, hashes, bytes, log2Bits }: SubFilter): boolean {
  return errorRate > 0 && errorRate < 1 && hashes > 0 && hashes <= HASHES_MAX &&
    hashes === Math.ceil(LN_2 * bitsPerItem) && log2Bits < 64 &&
    1n << BigInt(log2Bits) <= bytes * 8;
}
