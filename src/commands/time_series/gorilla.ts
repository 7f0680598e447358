/**
 * The compressed chunks of RedisTimeSeries in RDB files. They use the coding of "Gorilla: A Fast,
 * Scalable, In-Memory Time Series Database" (Pelkonen et al., 2015), with the lowest bit first.
 */

import { trailingZeros } from "../../base/bit_counts.ts";
import { type Bytes, fromUint8Array } from "../../base/bytes.ts";
import { type Samples, setDouble } from "../../storage/time_series/chunk.ts";
import {
  readStringField,
  readUnsignedField,
  readWideField,
  stringFieldHead,
  unsignedFields,
} from "../rdb/module.ts";
import { BadDump, type Reader } from "../rdb/reader.ts";

/** The width of a delta-of-delta timestamp, by the number of one bits that precede it. */
const TIME_BITS = [0, 5, 8, 11, 15, 32, 64];
/** The longest run of one bits before a delta-of-delta. No zero bit ends this run. */
const RUN_MAX = TIME_BITS.length - 1;
/**
 * A value is stored as its XOR with the previous value, without the zero bits outside a window. A
 * new window is described by its leading zeros, and by its length minus 1, in this many bits.
 */
const LEADING_BITS = 5;
const LENGTH_BITS = 6;
/** The maximum encoded size of a sample. */
const SAMPLE_BYTES_MAX = 19;
const WORD = 2 ** 32;
const DOUBLE = new DataView(new ArrayBuffer(8));

class BitWriter {
  readonly bytes: Uint8Array;
  at = 0;

  constructor(size: number) {
    this.bytes = new Uint8Array(size);
  }

  /** Writes the lowest `count` bits of a word, at most 32. */
  write(word: number, count: number): void {
    while (count > 0) {
      const bitCount = Math.min(count, 8 - (this.at & 7));
      this.bytes[this.at >> 3] |= (word & ((1 << bitCount) - 1)) << (this.at & 7);
      word >>>= bitCount;
      count -= bitCount;
      this.at += bitCount;
    }
  }

  /** Writes the bits [from, to) of two words. */
  writeWide(high: number, low: number, from: number, to: number): void {
    if (from < 32) this.write(low >>> from, Math.min(to, 32) - from);
    if (to > 32) this.write(high >>> Math.max(0, from - 32), to - Math.max(from, 32));
  }
}

class BitReader {
  readonly #bytes: Bytes;
  #at = 0;

  constructor(bytes: Bytes) {
    this.#bytes = bytes;
  }

  /** Reads up to 32 bits as an unsigned number. Throws BadDump at the end. */
  read(count: number): number {
    if (this.#at + count > this.#bytes.length * 8) throw new BadDump();
    let word = 0;
    for (let done = 0; done < count;) {
      const bitCount = Math.min(count - done, 8 - (this.#at & 7));
      word |= (this.#bytes.charCodeAt(this.#at >>> 3) >> (this.#at & 7) & ((1 << bitCount) - 1)) <<
        done;
      done += bitCount;
      this.#at += bitCount;
    }
    return word >>> 0;
  }
}

/** The bits of a double, which also stay in DOUBLE. */
function bitsOf(value: number): bigint {
  setDouble(DOUBLE, 0, value);
  return DOUBLE.getBigUint64(0);
}

/**
 * Encodes samples as the RDB fields of one compressed chunk. Its buffer has at least `sizeMin`
 * bytes, which leaves space for Redis to append.
 */
export function writeCompressed({ times, values }: Samples, sizeMin: number): Bytes {
  const out = new BitWriter(Math.max(sizeMin, (times.length + 1) * SAMPLE_BYTES_MAX));
  let delta = 0;
  // The zero bits before and after the window. At first it is empty.
  let leading = 32;
  let trailing = 32;
  const firstValueBits = bitsOf(values[0] ?? 0);
  let high = DOUBLE.getInt32(0);
  let low = DOUBLE.getInt32(4);
  for (let at = 1; at < times.length; at++) {
    const deltaOfDelta = times[at] - times[at - 1] - delta;
    delta += deltaOfDelta;
    let ones = deltaOfDelta === 0 ? 0 : 1;
    for (; ones > 0 && ones < RUN_MAX; ones++) {
      const limit = 2 ** (TIME_BITS[ones] - 1);
      if (deltaOfDelta >= -limit && deltaOfDelta < limit) break;
    }
    out.write((1 << ones) - 1, Math.min(ones + 1, RUN_MAX));
    out.writeWide(Math.floor(deltaOfDelta / WORD), deltaOfDelta % WORD, 0, TIME_BITS[ones]);

    setDouble(DOUBLE, 0, values[at]);
    const highXor = high ^ DOUBLE.getInt32(0);
    const lowXor = low ^ DOUBLE.getInt32(4);
    high ^= highXor;
    low ^= lowXor;
    if ((highXor | lowXor) === 0) {
      out.write(0, 1);
      continue;
    }
    const zerosBefore = Math.min(31, Math.clz32(highXor));
    const zerosAfter = lowXor === 0 ? 32 + trailingZeros(highXor) : trailingZeros(lowXor);
    // Keep the old window unless its needless zero bits cost more than describing a new one.
    const waste = zerosBefore - leading + zerosAfter - trailing;
    const fitsWindow = zerosBefore >= leading && zerosAfter >= trailing &&
      waste <= LEADING_BITS + LENGTH_BITS;
    out.write(1, 1); // The value has changed.
    out.write(fitsWindow ? 0 : 1, 1);
    if (!fitsWindow) {
      [leading, trailing] = [zerosBefore, zerosAfter];
      out.write(leading, LEADING_BITS);
      out.write(63 - leading - trailing, LENGTH_BITS);
    }
    out.writeWide(highXor, lowXor, trailing, 64 - leading);
  }
  // `out.at` counts bits. The buffer has whole 64-bit words, with at least one bit to spare.
  const size = Math.max(sizeMin, (Math.floor(out.at / 64) + 1) * 8);
  const lastValueBits = bitsOf(values.at(-1) ?? 0);
  const lastTime = times.at(-1) ?? 0;
  const head = [size, times.length, out.at, firstValueBits, times[0] ?? 0];
  return unsignedFields([...head, lastTime, delta, lastValueBits, leading, trailing]) +
    stringFieldHead(size) + fromUint8Array(out.bytes.subarray(0, size));
}

/** Reads the fields of a chunk, and returns a function that decodes it. Both throw BadDump. */
export function readCompressed(reader: Reader): () => Samples {
  readUnsignedField(reader); // The size of the buffer.
  const count = readUnsignedField(reader);
  readUnsignedField(reader); // The number of used bits.
  const firstValueBits = BigInt(readWideField(reader));
  const start = readUnsignedField(reader);
  // The state for appending follows from the samples.
  for (let field = 0; field < 5; field++) readWideField(reader);
  const bytes = readStringField(reader);
  // Each sample after the first takes at least two bits.
  if (count > 1 + bytes.length * 4) throw new BadDump();
  return () => {
    reader.need(count * 16); // A time and a value of 8 bytes each.
    return decode(new BitReader(bytes), count, start, firstValueBits);
  };
}

/** Decodes `count` samples. The first is not in `bits`: it has `time` and `firstValueBits`. */
function decode(bits: BitReader, count: number, time: number, firstValueBits: bigint): Samples {
  DOUBLE.setBigUint64(0, firstValueBits);
  const samples: Samples = { times: [], values: [] };
  let delta = 0;
  // The zero bits before and after the window. At first it is empty.
  let leading = 32;
  let trailing = 32;
  for (let at = 0; at < count; at++) {
    if (at > 0) {
      let ones = 0;
      while (ones < RUN_MAX && bits.read(1) === 1) ones++;
      const width = TIME_BITS[ones];
      // The number is signed: `| 0` and the two shifts extend its sign.
      if (width === 64) delta += bits.read(32) + (bits.read(32) | 0) * WORD;
      else if (width > 0) delta += bits.read(width) << (32 - width) >> (32 - width);
      time += delta;
    }
    if (at > 0 && bits.read(1) === 1) {
      if (bits.read(1) === 1) {
        leading = bits.read(LEADING_BITS);
        trailing = 63 - leading - bits.read(LENGTH_BITS);
      }
      if (trailing < 0) throw new BadDump();
      const end = 64 - leading;
      const low = trailing < 32 ? bits.read(Math.min(end, 32) - trailing) << trailing : 0;
      const high = bits.read(end - Math.max(trailing, 32)) << Math.max(0, trailing - 32);
      DOUBLE.setInt32(0, DOUBLE.getInt32(0) ^ high);
      DOUBLE.setInt32(4, DOUBLE.getInt32(4) ^ low);
    }
    samples.times.push(time);
    samples.values.push(DOUBLE.getFloat64(0));
  }
  return samples;
}
