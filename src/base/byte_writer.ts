import { Buffer } from "node:buffer";
import { type Bytes, freeMemory, type LatinBuffer, writeBytes } from "./bytes.ts";

/**
 * Writes numbers (big-endian) and strings sequentially into a growing buffer. This takes a third of
 * the time of joining strings, and leaves no garbage.
 */
export class ByteWriter {
  /** The number of written bytes. */
  length = 0;
  readonly #initialBytes: number;
  #buffer: Buffer;

  constructor(initialBytes: number) {
    this.#initialBytes = initialBytes;
    this.#buffer = Buffer.allocUnsafeSlow(initialBytes);
  }

  uint8(value: number): void {
    const at = this.#advance(1);
    this.#buffer[at] = value;
  }

  uint32(value: number): void {
    const at = this.#advance(4);
    const buffer = this.#buffer;
    buffer[at] = value >>> 24;
    buffer[at + 1] = value >>> 16;
    buffer[at + 2] = value >>> 8;
    buffer[at + 3] = value;
  }

  /** Writes an integer from 0 to 2^53-1 in LEB128: 7 bits in each byte, the lowest first. */
  varint(value: number): void {
    for (; value >= 128; value = Math.floor(value / 128)) this.uint8(value % 128 + 128);
    this.uint8(value);
  }

  double(value: number): void {
    const at = this.#advance(8);
    this.#buffer.writeDoubleBE(value, at);
  }

  bytes(bytes: Bytes): void {
    const at = this.#advance(bytes.length);
    writeBytes(this.#buffer, bytes, at);
  }

  /** Writes a string after its length in 32 bits. */
  lengthPrefixed(bytes: Bytes): void {
    this.uint32(bytes.length);
    this.bytes(bytes);
  }

  array(array: Uint8Array): void {
    const at = this.#advance(array.length);
    this.#buffer.set(array, at);
  }

  /** The written bytes, without a copy: they are valid until the next write or `clear`. */
  get written(): Buffer {
    const buffer = this.#buffer;
    return this.length === buffer.length ? buffer : buffer.subarray(0, this.length);
  }

  /** The written bytes as a string. */
  get text(): Bytes {
    return (this.#buffer as LatinBuffer).latin1Slice(0, this.length);
  }

  /** A copy of the written bytes. */
  copy(): Uint8Array {
    return new Uint8Array(this.#buffer.buffer, this.#buffer.byteOffset, this.length).slice();
  }

  /** Resets the writer. Memory beyond the initial size is released. */
  clear(): void {
    this.length = 0;
    if (this.#buffer.length === this.#initialBytes) return;
    freeMemory(this.#buffer);
    this.#buffer = Buffer.allocUnsafeSlow(this.#initialBytes);
  }

  /**
   * Returns `written`, and resets the writer. A buffer that has grown then belongs to the caller.
   */
  detach(): Buffer {
    const { written } = this;
    this.length = 0;
    if (this.#buffer.length > this.#initialBytes) {
      this.#buffer = Buffer.allocUnsafeSlow(this.#initialBytes);
    }
    return written;
  }

  /** Grows in one step for this many more bytes. */
  reserve(count: number): void {
    this.length = this.#advance(count); // Restores the length.
  }

  /** Makes space for more bytes. Returns where they begin. */
  #advance(count: number): number {
    const at = this.length;
    this.length = at + count;
    if (this.length > this.#buffer.length) this.#grow(at);
    return at;
  }

  #grow(used: number): void {
    const grown = Buffer.allocUnsafeSlow(this.length + this.#buffer.length);
    this.#buffer.copy(grown, 0, 0, used);
    freeMemory(this.#buffer);
    this.#buffer = grown;
  }
}
