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
  #usedBytes = 0;

  /** `write` receives each full chunk. The chunk's buffer is reused afterwards. */
  constructor(write: (chunk: Uint8Array) => void) {
    this.#write = write;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#chunk[this.#usedBytes++] = value;
  }

  raw(bytes: Bytes | Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      if (this.#usedBytes === CHUNK_BYTES) this.#flush();
      const length = Math.min(bytes.length - at, CHUNK_BYTES - this.#usedBytes);
      const part = length === bytes.length ? bytes : bytes.slice(at, at + length);
      if (typeof part === "string") writeBytes(this.#chunk, part, this.#usedBytes);
      else this.#chunk.set(part, this.#usedBytes);
      this.#usedBytes += length;
      at += length;
    }
  }

  /** A length or a number of elements below 2^53. */
  length(length: number): void {
    this.#reserve(9);
    const chunk = this.#chunk;
    if (length < 0x40) chunk[this.#usedBytes++] = length;
    else if (length < 0x4000) {
      chunk[this.#usedBytes++] = 0x40 | (length >> 8);
      chunk[this.#usedBytes++] = length & 0xff;
    } else if (length < 2 ** 32) {
      chunk[this.#usedBytes++] = 0x80;
      this.#usedBytes = chunk.writeUInt32BE(length, this.#usedBytes);
    } else {
      chunk[this.#usedBytes++] = 0x81;
      this.#usedBytes = chunk.writeBigUInt64BE(BigInt(length), this.#usedBytes);
    }
  }

  /** A string; integers of up to 32 bits are written as such. */
  string(text: Bytes | Uint8Array): void {
    const mayBeInteger = typeof text === "string" && text.length <= INTEGER_DIGITS_MAX;
    if (mayBeInteger && this.#tryWriteInteger(text)) return;
    this.length(text.length);
    this.raw(text);
  }

  double(value: number): void {
    this.#reserve(8);
    this.#usedBytes = this.#chunk.writeDoubleLE(value, this.#usedBytes);
  }

  /** A Unix time in milliseconds. */
  time(timeMs: number): void {
    this.#reserve(8);
    this.#usedBytes = this.#chunk.writeBigInt64LE(BigInt(timeMs), this.#usedBytes);
  }

  /** Ends the file with its checksum. */
  end(): void {
    this.byte(OPCODE.end);
    this.#flush();
    const { digest } = this.#checksum;
    this.raw(digest);
    this.#flush();
  }

  #tryWriteInteger(text: Bytes): boolean {
    const first = text.charCodeAt(0);
    // An integer begins with a minus sign or a digit.
    if (first > 57 || first < 45) return false;
    const value = parseInt64(text);
    if (typeof value !== "number" || value !== (value | 0)) return false;
    this.#reserve(5);
    const chunk = this.#chunk;
    if (value >= -128 && value < 128) {
      chunk[this.#usedBytes++] = 0xc0;
      this.#usedBytes = chunk.writeInt8(value, this.#usedBytes);
    } else if (value >= -32768 && value < 32768) {
      chunk[this.#usedBytes++] = 0xc1;
      this.#usedBytes = chunk.writeInt16LE(value, this.#usedBytes);
    } else {
      chunk[this.#usedBytes++] = 0xc2;
      this.#usedBytes = chunk.writeInt32LE(value, this.#usedBytes);
    }
    return true;
  }

  #reserve(bytes: number): void {
    if (this.#usedBytes + bytes > CHUNK_BYTES) this.#flush();
  }

  #flush(): void {
    const chunk = this.#chunk.subarray(0, this.#usedBytes);
    this.#checksum.addArray(chunk);
    this.#write(chunk);
    this.bytes += this.#usedBytes;
    this.#usedBytes = 0;
  }
}
