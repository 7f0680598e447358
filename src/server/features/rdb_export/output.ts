import { Buffer } from "node:buffer";
import { type Bytes, writeBytes } from "../../../base/bytes.ts";
import { parseInt64 } from "../../../base/int64.ts";
import { Crc64 } from "../../../commands/rdb/crc64.ts";
import { OPCODE } from "../../../commands/rdb/value.ts";

const CHUNK_BYTES = 2 ** 20;
/** The longest text of a number of 32 bits. */
const INTEGER_DIGITS_MAX = 11;

/** Buffers the bytes of an RDB file, and computes its checksum. */
export class RdbOutput {
  /** The number of bytes so far. */
  bytes = 0;
  readonly #write: (chunk: Uint8Array) => void;
  readonly #chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  readonly #checksum = new Crc64();
  #used = 0;

  /** `write` receives each full chunk. The chunk's buffer is reused afterwards. */
  constructor(write: (chunk: Uint8Array) => void) {
    this.#write = write;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#chunk[this.#used++] = value;
  }

  raw(bytes: Bytes | Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      if (this.#used === CHUNK_BYTES) this.#pass();
      const length = Math.min(bytes.length - at, CHUNK_BYTES - this.#used);
      const part = length === bytes.length ? bytes : bytes.slice(at, at + length);
      if (typeof part === "string") writeBytes(this.#chunk, part, this.#used);
      else this.#chunk.set(part, this.#used);
      this.#used += length;
      at += length;
    }
  }

  /** A length or a number of elements below 2^53. */
  length(length: number): void {
    this.#reserve(9);
    const chunk = this.#chunk;
    if (length < 0x40) chunk[this.#used++] = length;
    else if (length < 0x4000) {
      chunk[this.#used++] = 0x40 | (length >> 8);
      chunk[this.#used++] = length & 0xff;
    } else if (length < 2 ** 32) {
      chunk[this.#used++] = 0x80;
      this.#used = chunk.writeUInt32BE(length, this.#used);
    } else {
      chunk[this.#used++] = 0x81;
      this.#used = chunk.writeBigUInt64BE(BigInt(length), this.#used);
    }
  }

  /** A string; integers of up to 32 bits are written as such. */
  string(text: Bytes | Uint8Array): void {
    if (typeof text === "string" && text.length <= INTEGER_DIGITS_MAX && this.#integer(text)) {
      return;
    }
    this.length(text.length);
    this.raw(text);
  }

  double(value: number): void {
    this.#reserve(8);
    this.#used = this.#chunk.writeDoubleLE(value, this.#used);
  }

  /** A Unix time in milliseconds. */
  time(timeMs: number): void {
    this.#reserve(8);
    this.#used = this.#chunk.writeBigInt64LE(BigInt(timeMs), this.#used);
  }

  /** Ends the file with its checksum. */
  end(): void {
    this.byte(OPCODE.end);
    this.#pass();
    const { digest } = this.#checksum;
    this.raw(digest);
    this.#pass();
  }

  #integer(text: Bytes): boolean {
    const first = text.charCodeAt(0);
    if (first > 57 || first < 45) return false;
    const value = parseInt64(text);
    if (typeof value !== "number" || value !== (value | 0)) return false;
    this.#reserve(5);
    const chunk = this.#chunk;
    if (value >= -128 && value < 128) {
      chunk[this.#used++] = 0xc0;
      this.#used = chunk.writeInt8(value, this.#used);
    } else if (value >= -32768 && value < 32768) {
      chunk[this.#used++] = 0xc1;
      this.#used = chunk.writeInt16LE(value, this.#used);
    } else {
      chunk[this.#used++] = 0xc2;
      this.#used = chunk.writeInt32LE(value, this.#used);
    }
    return true;
  }

  #reserve(bytes: number): void {
    if (this.#used + bytes > CHUNK_BYTES) this.#pass();
  }

  #pass(): void {
    const chunk = this.#chunk.subarray(0, this.#used);
    this.#checksum.addArray(chunk);
    this.#write(chunk);
    this.bytes += this.#used;
    this.#used = 0;
  }
}
