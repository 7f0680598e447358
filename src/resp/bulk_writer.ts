import { Buffer } from "node:buffer";
import { copyRange } from "../base/byte_ranges.ts";
import { type Bytes, sliceBytes, writeBytes } from "../base/bytes.ts";
import { REPLY_STRING_BYTES } from "../constants.ts";
import { CHUNK_BYTES } from "./bulk_array.ts";
import { writeHead, writeLineEnd } from "./encoder.ts";
import { BulkArray, type BulkChunk, type BulkShape } from "./reply.ts";
import { digitsOf, REFERENCE_BYTES } from "./reply_slices.ts";

const DOLLAR = 36;
const STAR = 42;
const MINUS = 45;
const ZERO = 48;

/** A string of this length or more is not copied into a chunk. */
const LONG_BYTES = 8192;

/**
 * The current chunk of the only active writer. A full chunk still has space for one more element.
 */
const OUT = Buffer.allocUnsafeSlow(CHUNK_BYTES + 2 * LONG_BYTES);

/**
 * A large integer is written as its last eight digits and the rest, so that digits are computed
 * with 32-bit divisions.
 */
const EIGHT_DIGITS = 1e8;

/**
 * Builds a BulkArray: a reply that is encoded as RESP2 item by item, without an object for each
 * item. The writer copies each string immediately, so the source may change afterwards. All writers
 * share one buffer: finish or abandon a writer before you create the next one.
 */
export class BulkWriter {
  readonly #chunks: BulkChunk[] = [];
  /** The size of the current chunk, and that of the finished ones. */
  #at = 0;
  #finishedBytes = 0;
  /** By how much the items are larger in RESP3. */
  #resp3Growth = 0;
  #memoryBytes = REFERENCE_BYTES;
  #itemCount = 0;

  /** The size of all items so far in RESP2. */
  get bytes(): number {
    return this.#finishedBytes + this.#at;
  }

  /** Adds the bytes [start, end) of a buffer as a bulk string. */
  add(source: Buffer, start: number, end: number): void {
    if (end - start >= LONG_BYTES) return this.addText(sliceBytes(source, start, end));
    this.#at = writeLineEnd(
      OUT,
      copyRange(source, start, end, OUT, this.#beginString(end - start)),
    );
  }

  /** Adds the first `count` ranges of a buffer, like `add` for each but faster. */
  addAll(source: Buffer, starts: Int32Array, ends: Int32Array, count: number): void {
    for (let next = 0; next < count;) {
      const first = next;
      let at = this.#at;
      let bytes = 0;
      for (; next < count && at < CHUNK_BYTES; next++) {
        const start = starts[next];
        const length = ends[next] - start;
        if (length >= LONG_BYTES) break;
        at = writeLineEnd(
          OUT,
          copyRange(source, start, start + length, OUT, writeHead(OUT, at, DOLLAR, length)),
        );
        bytes += length;
      }
      this.#at = at;
      this.#itemCount += next - first;
      this.#memoryBytes += bytes + (next - first) * REPLY_STRING_BYTES;
      // The loop stopped at a long string or a full chunk. `add` handles both.
      if (next < count) this.add(source, starts[next], ends[next++]);
    }
  }

  addText(text: Bytes): void {
    const start = this.#beginString(text.length);
    if (text.length < LONG_BYTES) return this.#writeText(start, text);
    this.#endChunk(start, text);
    this.#at = writeLineEnd(OUT, 0);
  }

  /** Adds a number as a bulk string. `format` is called unless the number is a plain integer. */
  addNumber(value: number, format: (value: number) => Bytes): void {
    if (!isPlainInteger(value)) return this.addText(format(value));
    const length = lengthOfInteger(value);
    this.#at = writeLineEnd(OUT, writeInteger(this.#beginString(length), length, value));
  }

  /** Like `addNumber`, for the score that follows a member in the shape "scored". */
  addScore(value: number, format: (value: number) => Bytes): void {
    const text = isPlainInteger(value) ? undefined : format(value);
    const length = text?.length ?? lengthOfInteger(value);
    const start = writeHead(OUT, this.#at, DOLLAR, length);
    if (text !== undefined) this.#writeText(start, text);
    else this.#at = writeLineEnd(OUT, writeInteger(start, length, value));
    // In RESP3, each member and score form an array of two, and the score is a double (`,`) instead
    // of a bulk string with a length.
    this.#resp3Growth += "*2\r\n,".length - "$\r\n".length - digitsOf(length);
    this.#memoryBytes += REFERENCE_BYTES;
    this.#itemCount++;
  }

  /** Adds two safe integers that are joined by a hyphen, as one bulk string. */
  addHyphenated(first: number, second: number): void {
    const firstLength = lengthOfInteger(first);
    const secondLength = lengthOfInteger(second);
    const middle = writeInteger(
      this.#beginString(firstLength + 1 + secondLength),
      firstLength,
      first,
    );
    OUT[middle] = MINUS;
    this.#at = writeLineEnd(OUT, writeInteger(middle + 1, secondLength, second));
  }

  /** Begins a nested array. The next `count` items belong to it. */
  beginArray(count: number): void {
    this.#at = writeHead(OUT, this.#beginItem(REFERENCE_BYTES), STAR, count);
  }

  /** Returns the reply. `length`: the number of its elements, where a pair counts as one. */
  finish(shape: BulkShape, length: number): BulkArray {
    this.#endChunk(this.#at, "");
    return new BulkArray(shape, length, this.#chunks, {
      resp2Bytes: this.#finishedBytes,
      resp3Bytes: this.#finishedBytes + this.#resp3Growth,
      memoryBytes: this.#memoryBytes,
      items: this.#itemCount,
    });
  }

  /** Returns the position of the next item. */
  #beginItem(memoryBytes: number): number {
    if (this.#at >= CHUNK_BYTES) this.#endChunk(this.#at, "");
    this.#memoryBytes += memoryBytes;
    this.#itemCount++;
    return this.#at;
  }

  /** Writes the header of a bulk string, and returns the position of its bytes. */
  #beginString(length: number): number {
    return writeHead(OUT, this.#beginItem(length + REPLY_STRING_BYTES), DOLLAR, length);
  }

  #writeText(at: number, text: Bytes): void {
    writeBytes(OUT, text, at);
    this.#at = writeLineEnd(OUT, at + text.length);
  }

  #endChunk(end: number, long: Bytes): void {
    this.#chunks.push({ encoded: sliceBytes(OUT, 0, end), long });
    this.#finishedBytes += end + long.length;
    this.#at = 0;
  }
}

/** Whether every number format writes this value as plain digits. False for -0. */
function isPlainInteger(value: number): boolean {
  return Number.isSafeInteger(value) && (value !== 0 || 1 / value > 0);
}

function lengthOfInteger(value: number): number {
  const abs = Math.abs(value);
  let length = (value < 0 ? 2 : 1) + (abs < EIGHT_DIGITS ? 0 : 8);
  for (let limit = abs < EIGHT_DIGITS ? 10 : 10 * EIGHT_DIGITS; abs >= limit; limit *= 10) length++;
  return length;
}

/** Writes a safe integer whose text has this length. Returns the end of the text. */
function writeInteger(at: number, length: number, value: number): number {
  const end = at + length;
  if (value < 0) OUT[at++] = MINUS;
  const abs = Math.abs(value);
  if (abs < EIGHT_DIGITS) return writeDigits(at, end, abs | 0);
  // The quotient of a safe integer and EIGHT_DIGITS is never rounded up to the next integer.
  const high = Math.floor(abs / EIGHT_DIGITS);
  writeDigits(at, end - 8, high | 0);
  return writeDigits(end - 8, end, (abs - high * EIGHT_DIGITS) | 0);
}

/** Fills the bytes [start, end) with the digits of a number, with leading zeros. */
function writeDigits(start: number, end: number, number: number): number {
  for (let at = end - 1; at >= start; at--) {
    const tens = number / 10 | 0;
    OUT[at] = ZERO + number - tens * 10;
    number = tens;
  }
  return end;
}
