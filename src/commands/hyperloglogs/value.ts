import { assert } from "../../base/assert.ts";
import { trailingZeros } from "../../base/bit_counts.ts";
import { asBuffer, type Bytes, fromUint8Array, writeBytes } from "../../base/bytes.ts";
import { murmurHash64 } from "./murmur_hash.ts";

export const REGISTERS = 16384;
const INDEX_BITS = 14;
/** The bits of a hash in which zeros are counted for a register. */
const PATTERN_BITS = 50;
/** Redis's seed. Another seed would map elements to other registers. */
const HASH_SEED = 0xadc83b19;
const MAGIC = "HYLL";
const HEADER_BYTES = 16;
// The offsets of the header's fields. The cached cardinality is little-endian.
const ENCODING_AT = 4;
const CACHE_AT = 8;
/** The flag of a stale cache, in the header's last byte. */
const STALE = 0x80;
// The first two bits of a sparse run. A short run of zeros has neither.
const COUNT_RUN = 0x80;
const LONG_ZERO_RUN = 0x40;
const REGISTER_BITS = 6;
const REGISTER_MASK = 63;
const DENSE = 0;
const SPARSE = 1;
const DENSE_BYTES = HEADER_BYTES + (REGISTERS * REGISTER_BITS) / 8;
/** The default of hll-sparse-max-bytes. */
export const SPARSE_BYTES_DEFAULT = 3000;
/** A sparse value has at most one byte for each register. */
const SPARSE_BYTES_MAX = HEADER_BYTES + REGISTERS;
/** The highest register value that the sparse encoding can hold. */
const SPARSE_COUNT_MAX = 32;
/** The longest sparse run of registers that are not zero. */
const SPARSE_RUN_MAX = 4;
/** The longest run of zeros that is encoded in one byte. */
const ZERO_RUN_MAX = 64;
/**
 * After an update, Redis tries to merge runs in this many steps, from the run before the update.
 */
const MERGE_STEPS = 5;
/** The estimator's constant, 1 / (2 ln 2). */
const ALPHA = 0.721347520444481703680;

/** Thrown for a value with a HyperLogLog header but invalid content. */
export class CorruptHyperLogLog extends Error {}

/** Estimates the number of distinct elements from the 16384 registers, one byte each. */
export function cardinalityOf(registers: Uint8Array): number {
  const histogram = new Uint32Array(64);
  for (let index = 0; index < REGISTERS; index++) histogram[registers[index]]++;
  return estimate(histogram);
}

/** An element's register, and the least `count` (a register's value) once the element is added. */
function registerOf(element: Bytes): { readonly index: number; readonly count: number } {
  const { high, low } = murmurHash64(element, HASH_SEED);
  const rest = low >>> INDEX_BITS;
  let zeros = PATTERN_BITS;
  if (rest !== 0) zeros = trailingZeros(rest);
  else if (high !== 0) zeros = 32 - INDEX_BITS + trailingZeros(high);
  return { index: low & (REGISTERS - 1), count: zeros + 1 };
}

function isHyperLogLog(value: Bytes): boolean {
  if (value.length < HEADER_BYTES || !value.startsWith(MAGIC)) return false;
  const encoding = value.charCodeAt(ENCODING_AT);
  return encoding === SPARSE || (encoding === DENSE && value.length === DENSE_BYTES);
}

/**
 * Whether a value is a HyperLogLog that adding the element would not change, which is the common
 * case. It reads one register in place.
 */
export function isCounted(value: Bytes, element: Bytes): boolean {
  if (!isHyperLogLog(value)) return false;
  const { index, count } = registerOf(element);
  if (value.charCodeAt(ENCODING_AT) === DENSE) {
    const at = HEADER_BYTES + ((index * REGISTER_BITS) >> 3);
    const next = at + 1 < value.length ? value.charCodeAt(at + 1) : 0;
    return denseCount(index, value.charCodeAt(at), next) >= count;
  }
  for (let at = HEADER_BYTES, end = 0; at < value.length;) {
    const run = runOf(value.charCodeAt(at), at + 1 < value.length ? value.charCodeAt(at + 1) : 0);
    end += run.length;
    if (index < end) return run.count >= count;
    at += run.bytes;
  }
  return false;
}

/** A dense register from the byte in which it begins, and the next one. */
function denseCount(index: number, byte: number, next: number): number {
  return ((byte | (next << 8)) >> ((index * REGISTER_BITS) & 7)) & REGISTER_MASK;
}

/** The run that begins with these bytes. The comment of `HyperLogLog` gives the encoding. */
function runOf(byte: number, next: number): Run {
  // Counts and lengths are stored minus one.
  const hasCount = byte >= COUNT_RUN;
  const isLong = !hasCount && byte >= LONG_ZERO_RUN;
  const count = hasCount ? ((byte >> 2) & 0x1f) + 1 : 0;
  let length = hasCount ? byte & 0x03 : byte;
  if (isLong) length = ((byte & 0x3f) << 8) | next;
  return { bytes: isLong ? 2 : 1, count, length: length + 1 };
}

/** A run of equal registers in a sparse value. */
interface Run {
  /** The size of the encoded run. */
  readonly bytes: number;
  /** The value of each register. */
  readonly count: number;
  /** The number of registers. */
  readonly length: number;
}

/**
 * A HyperLogLog in Redis's own string encoding, byte for byte: a header "HYLL", the encoding, a
 * cached cardinality with a flag for a stale one, and 16384 registers of 6 bits, either packed
 * (dense) or as runs (sparse: 00nnnnnn zeros, 01nnnnnn nnnnnnnn zeros, 1cccccnn counts).
 *
 * Source: redis.io/commands/pfadd and the layout that Redis's hyperloglog.c documents.
 */
export class HyperLogLog {
  #bytes: Uint8Array;
  #length: number;
  /** A sparse value that would grow beyond this becomes dense. */
  readonly #sparseBytesMax: number;

  private constructor(value: Bytes, sparseBytesMax: number) {
    this.#sparseBytesMax = Math.min(sparseBytesMax, SPARSE_BYTES_MAX);
    this.#length = value.length;
    this.#bytes = new Uint8Array(Math.max(value.length, this.#sparseBytesMax));
    writeBytes(asBuffer(this.#bytes), value, 0);
  }

  /** Returns an empty HyperLogLog. */
  static empty(sparseBytesMax = SPARSE_BYTES_DEFAULT): HyperLogLog {
    // The sparse encoding, a stale cache of 0, and one run of zeros for all registers.
    return new HyperLogLog(MAGIC + "\x01" + "\0".repeat(10) + "\x80" + "\x7f\xff", sparseBytesMax);
  }

  /** Reads a string value; undefined when it is not a HyperLogLog. */
  static from(value: Bytes, sparseBytesMax = SPARSE_BYTES_DEFAULT): HyperLogLog | undefined {
    return isHyperLogLog(value) ? new HyperLogLog(value, sparseBytesMax) : undefined;
  }

  /** Returns the value as a string. */
  toValue(): Bytes {
    return fromUint8Array(this.#bytes.subarray(0, this.#length));
  }

  get isDense(): boolean {
    return this.#bytes[ENCODING_AT] === DENSE;
  }

  /** Adds an element. Returns whether a register changed. */
  add(element: Bytes): boolean {
    const { index, count } = registerOf(element);
    return this.#raise(index, count);
  }

  /**
   * Raises a register to `count` if it is lower, and marks the cache as stale. Returns whether it
   * rose.
   */
  #raise(index: number, count: number): boolean {
    const raised = this.isDense ? this.#raiseDense(index, count) : this.#raiseSparse(index, count);
    if (raised) this.#bytes[HEADER_BYTES - 1] |= STALE;
    return raised;
  }

  /** Raises each register to its value in `registers`, and marks the cache as stale. */
  raiseAll(registers: Uint8Array): void {
    this.#bytes[HEADER_BYTES - 1] |= STALE;
    let index = 0;
    for (; index < REGISTERS && !this.isDense; index++) {
      if (registers[index] > 0) this.#raiseSparse(index, registers[index]);
    }
    if (index === REGISTERS) return;
    const merged = this.registers();
    for (; index < REGISTERS; index++) merged[index] = Math.max(merged[index], registers[index]);
    this.#packDense(merged);
  }

  /** All registers, a byte each. */
  registers(): Uint8Array {
    const registers = new Uint8Array(REGISTERS);
    if (this.isDense) {
      for (let index = 0, at = HEADER_BYTES; index < REGISTERS; index += 4, at += 3) {
        const bits = this.#bytes[at] | (this.#bytes[at + 1] << 8) | (this.#bytes[at + 2] << 16);
        registers[index] = bits & REGISTER_MASK;
        registers[index + 1] = (bits >> 6) & REGISTER_MASK;
        registers[index + 2] = (bits >> 12) & REGISTER_MASK;
        registers[index + 3] = bits >> 18;
      }
      return registers;
    }
    let start = 0;
    for (let at = HEADER_BYTES; at < this.#length;) {
      const run = this.#runAt(at);
      if (start + run.length > REGISTERS) throw new CorruptHyperLogLog();
      if (run.count > 0) registers.fill(run.count, start, start + run.length);
      start += run.length;
      at += run.bytes;
    }
    if (start !== REGISTERS) throw new CorruptHyperLogLog();
    return registers;
  }

  /** The estimated number of elements. Uses the cached value unless it is stale. */
  cardinality(): number | bigint {
    if ((this.#bytes[HEADER_BYTES - 1] & STALE) === 0) {
      let cached = 0n;
      for (let index = HEADER_BYTES - 1; index >= CACHE_AT; index--) {
        cached = (cached << 8n) | BigInt(this.#bytes[index]);
      }
      return cached;
    }
    return cardinalityOf(this.registers());
  }

  /** The runs of a sparse value in PFDEBUG's notation: "Z:9000 v:2,1 z:64". */
  describeRuns(): string {
    const runs: string[] = [];
    for (let at = HEADER_BYTES; at < this.#length;) {
      const { bytes, count, length } = this.#runAt(at);
      if (count > 0) runs.push(`v:${count},${length}`);
      else runs.push(`${bytes === 2 ? "Z" : "z"}:${length}`);
      at += bytes;
    }
    return runs.join(" ");
  }

  /** Converts a sparse value to a dense one. */
  makeDense(): void {
    if (this.isDense) return;
    const registers = this.registers();
    const bytes = new Uint8Array(DENSE_BYTES);
    bytes.set(this.#bytes.subarray(0, HEADER_BYTES));
    bytes[ENCODING_AT] = DENSE;
    this.#bytes = bytes;
    this.#length = DENSE_BYTES;
    this.#packDense(registers);
  }

  /** Writes all registers in the dense encoding, four in every three bytes. */
  #packDense(registers: Uint8Array): void {
    for (let index = 0, at = HEADER_BYTES; index < REGISTERS; index += 4, at += 3) {
      const low = registers[index] | (registers[index + 1] << 6);
      const bits = low | (registers[index + 2] << 12) | (registers[index + 3] << 18);
      this.#bytes[at] = bits;
      this.#bytes[at + 1] = bits >> 8;
      this.#bytes[at + 2] = bits >> 16;
    }
  }

  #denseRegister(index: number): number {
    const at = HEADER_BYTES + ((index * REGISTER_BITS) >> 3);
    return denseCount(index, this.#bytes[at], at + 1 < this.#length ? this.#bytes[at + 1] : 0);
  }

  #raiseDense(index: number, count: number): boolean {
    if (this.#denseRegister(index) >= count) return false;
    const bit = index * REGISTER_BITS;
    const at = HEADER_BYTES + (bit >> 3);
    const shift = bit & 7;
    this.#bytes[at] = (this.#bytes[at] & ~(REGISTER_MASK << shift)) | (count << shift);
    const spansTwoBytes = shift + REGISTER_BITS > 8;
    if (spansTwoBytes) {
      const next = this.#bytes[at + 1] & ~(REGISTER_MASK >> (8 - shift));
      this.#bytes[at + 1] = next | (count >> (8 - shift));
    }
    return true;
  }

  /** Raises a register by splitting its run into up to three. May make the value dense. */
  #raiseSparse(index: number, count: number): boolean {
    if (count > SPARSE_COUNT_MAX) return this.#raiseAsDense(index, count);
    let previousAt = HEADER_BYTES;
    let at = HEADER_BYTES;
    let start = 0;
    while (at < this.#length) {
      const { bytes, length } = this.#runAt(at);
      if (index < start + length) break;
      previousAt = at;
      at += bytes;
      start += length;
    }
    if (at >= this.#length) throw new CorruptHyperLogLog();
    const run = this.#runAt(at);
    if (run.count >= count) return false;
    const runs = [
      ...encodeRun(run.count, index - start),
      ...encodeRun(count, 1),
      ...encodeRun(run.count, start + run.length - index - 1),
    ];
    const growth = runs.length - run.bytes;
    if (growth > 0 && this.#length + growth > this.#sparseBytesMax) {
      return this.#raiseAsDense(index, count);
    }
    this.#bytes.copyWithin(at + runs.length, at + run.bytes, this.#length);
    this.#bytes.set(runs, at);
    this.#length += growth;
    this.#mergeRuns(previousAt);
    return true;
  }

  #raiseAsDense(index: number, count: number): boolean {
    this.makeDense();
    const raised = this.#raiseDense(index, count);
    assert(raised, "a sparse value becomes dense only when a register grows");
    return raised;
  }

  /** Merges neighbouring runs with the same count, as many as Redis merges. */
  #mergeRuns(from: number): void {
    let at = from;
    for (let step = 0; step < MERGE_STEPS && at < this.#length; step++) {
      const run = this.#runAt(at);
      const nextAt = at + run.bytes;
      if (run.count > 0 && nextAt < this.#length) {
        const next = this.#runAt(nextAt);
        const length = run.length + next.length;
        if (next.count === run.count && length <= SPARSE_RUN_MAX) {
          this.#bytes.copyWithin(at, nextAt, this.#length);
          this.#bytes.set(encodeRun(run.count, length), at);
          this.#length -= 1;
          continue;
        }
      }
      at = nextAt;
    }
  }

  #runAt(at: number): Run {
    return runOf(this.#bytes[at], at + 1 < this.#length ? this.#bytes[at + 1] : 0);
  }
}

/** Encodes a run; returns no bytes for an empty run. */
function encodeRun(count: number, length: number): number[] {
  if (length === 0) return [];
  if (count > 0) return [COUNT_RUN | ((count - 1) << 2) | (length - 1)];
  if (length <= ZERO_RUN_MAX) return [length - 1];
  return [LONG_ZERO_RUN | ((length - 1) >> 8), (length - 1) & 0xff];
}

/**
 * Estimates the number of distinct elements from the histogram of the registers.
 *
 * Source: Otmar Ertl, New cardinality estimation algorithms for HyperLogLog sketches,
 * arXiv:1702.01284, algorithm 6.
 */
function estimate(histogram: Uint32Array): number {
  let z = REGISTERS * tau((REGISTERS - histogram[PATTERN_BITS + 1]) / REGISTERS);
  for (let count = PATTERN_BITS; count >= 1; count--) z = (z + histogram[count]) * 0.5;
  z += REGISTERS * sigma(histogram[0] / REGISTERS);
  return Math.round((ALPHA * REGISTERS * REGISTERS) / z);
}

/** The series σ of Ertl's paper, which corrects for registers that are zero. */
function sigma(share: number): number {
  if (share === 1) return Infinity;
  let x = share;
  let y = 1;
  let z = share;
  let previousZ: number;
  do {
    x *= x;
    previousZ = z;
    z += x * y;
    y += y;
  } while (previousZ !== z);
  return z;
}

/** The series τ of Ertl's paper, which corrects for registers that are saturated. */
function tau(share: number): number {
  if (share === 0 || share === 1) return 0;
  let x = share;
  let y = 1;
  let z = 1 - share;
  let previousZ: number;
  do {
    x = Math.sqrt(x);
    previousZ = z;
    y *= 0.5;
    z -= (1 - x) * (1 - x) * y;
  } while (previousZ !== z);
  return z / 3;
}
