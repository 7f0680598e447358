import { asBuffer, type Bytes, writeBytes } from "../../base/bytes.ts";
import { uint32Bytes } from "../../base/fixed_integers.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";

/** The Jones polynomial with reversed bits, in two words. */
const POLYNOMIAL_HIGH = 0x95ac9329;
const POLYNOMIAL_LOW = 0xac4bc9b5;

/**
 * Slicing-by-8 tables: table n holds the CRC of a byte that is followed by n other bytes, so eight
 * bytes are processed in one step. The first 256 words are the table for the last byte.
 */
const HIGH = new Int32Array(8 * 256);
const LOW = new Int32Array(8 * 256);

/** Fills the tables. This is deferred to their first use, to keep startup fast. */
function fillTables(): void {
  for (let byte = 0; byte < 256; byte++) {
    let high = 0;
    let low = byte;
    for (let bit = 0; bit < 8; bit++) {
      const odd = low & 1;
      low = (low >>> 1) | (high << 31);
      high >>>= 1;
      if (odd === 0) continue;
      high ^= POLYNOMIAL_HIGH;
      low ^= POLYNOMIAL_LOW;
    }
    HIGH[byte] = high;
    LOW[byte] = low;
  }
  for (let at = 256; at < 8 * 256; at++) {
    const high = HIGH[at - 256];
    const low = LOW[at - 256];
    HIGH[at] = (high >>> 8) ^ HIGH[low & 0xff];
    LOW[at] = ((low >>> 8) | (high << 24)) ^ LOW[low & 0xff];
  }
}

/** The CRC-64 that follows a dumped value in Redis, and ends a file. */
export class Crc64 {
  #high = 0;
  #low = 0;

  constructor() {
    if (HIGH[1] === 0) fillTables();
  }

  /** Adds the bytes [start, end). */
  add(bytes: Bytes, start = 0, end = bytes.length): void {
    let high = this.#high;
    let low = this.#low;
    for (let i = start; i < end; i++) {
      const index = (low ^ bytes.charCodeAt(i)) & 0xff;
      low = ((low >>> 8) | (high << 24)) ^ LOW[index];
      high = (high >>> 8) ^ HIGH[index];
    }
    this.#high = high;
    this.#low = low;
  }

  /** Adds all bytes of an array, several at a time. */
  addArray(bytes: Uint8Array): void {
    let high = this.#high | 0;
    let low = this.#low | 0;
    const alignedEnd = bytes.length - bytes.length % 8;
    let at = 0;
    for (; at < alignedEnd; at += 8) {
      // The index of a byte in table n is n * 0x100 plus the byte.
      const a = (low ^ bytes[at]) & 0xff | 0x700;
      const b = ((low >>> 8) ^ bytes[at + 1]) & 0xff | 0x600;
      const c = ((low >>> 16) ^ bytes[at + 2]) & 0xff | 0x500;
      const d = (low >>> 24) ^ bytes[at + 3] | 0x400;
      const e = (high ^ bytes[at + 4]) & 0xff | 0x300;
      const f = ((high >>> 8) ^ bytes[at + 5]) & 0xff | 0x200;
      const g = ((high >>> 16) ^ bytes[at + 6]) & 0xff | 0x100;
      const h = (high >>> 24) ^ bytes[at + 7];
      low = LOW[a] ^ LOW[b] ^ LOW[c] ^ LOW[d] ^ LOW[e] ^ LOW[f] ^ LOW[g] ^ LOW[h];
      high = HIGH[a] ^ HIGH[b] ^ HIGH[c] ^ HIGH[d] ^ HIGH[e] ^ HIGH[f] ^ HIGH[g] ^ HIGH[h];
    }
    for (; at < bytes.length; at++) {
      const index = (low ^ bytes[at]) & 0xff;
      low = ((low >>> 8) | (high << 24)) ^ LOW[index];
      high = (high >>> 8) ^ HIGH[index];
    }
    this.#high = high;
    this.#low = low;
  }

  /** The checksum of all added bytes: 8 bytes, little-endian. */
  get digest(): Bytes {
    return uint32Bytes(this.#low) + uint32Bytes(this.#high);
  }
}

/**
 * The buffer into which `crc64` copies strings, chunk by chunk. With the copy, a checksum takes a
 * quarter of the time that it takes directly on the string.
 */
const chunk = asBuffer(new Uint8Array(16 * 1024));
/** The work steps counted for one chunk. */
const STEPS_PER_CHUNK = 256;

/** The CRC-64 of bytes, or of their parts: 8 bytes, little-endian. `work` counts the steps. */
export function crc64(bytes: Bytes | readonly Bytes[], work?: WorkMeter): Bytes {
  const sum = new Crc64();
  let used = 0;
  for (const part of typeof bytes === "string" ? [bytes] : bytes) {
    for (let at = 0; at < part.length;) {
      const slice = part.slice(at, at + chunk.length - used);
      at += slice.length;
      writeBytes(chunk, slice, used);
      used += slice.length;
      if (used < chunk.length) continue;
      sum.addArray(chunk);
      used = 0;
      work?.step(STEPS_PER_CHUNK);
    }
  }
  sum.addArray(chunk.subarray(0, used));
  return sum.digest;
}
