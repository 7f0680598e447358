import { ByteWriter } from "../base/byte_writer.ts";

/**
 * Thrown for bytes that are not a valid message or configuration: from a peer or a damaged store.
 */
export class DecodeError extends Error {
  override name = "DecodeError";
}

/** Output up to this size is written into a reused buffer, and then copied. */
const COPY_BYTES_MAX = 4096;
const UTF8 = new TextEncoder();
const UTF8_STRICT = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Writes messages and configurations. Numbers are varints, and lists begin with their length. */
export class Encoder<T> {
  readonly #reused = new ByteWriter(COPY_BYTES_MAX);
  readonly #write: (writer: ByteWriter, value: T) => void;

  constructor(write: (writer: ByteWriter, value: T) => void) {
    this.#write = write;
  }

  /** Long output is not copied if it stays within `bytesExpected`. */
  encode(value: T, bytesExpected = 0): Uint8Array {
    const writer = bytesExpected > COPY_BYTES_MAX ? new ByteWriter(bytesExpected) : this.#reused;
    writer.clear();
    this.#write(writer, value);
    if (writer.length <= COPY_BYTES_MAX) return writer.copy();
    const { buffer, byteOffset, length } = writer.detach();
    return new Uint8Array(buffer, byteOffset, length);
  }
}

/** Writes the length, then the bytes. */
export function writeBytes(writer: ByteWriter, bytes: Uint8Array): void {
  writer.varint(bytes.length);
  writer.array(bytes);
}

export function writeText(writer: ByteWriter, text: string): void {
  writeBytes(writer, UTF8.encode(text));
}

export function writeUints(writer: ByteWriter, values: readonly number[]): void {
  writer.varint(values.length);
  for (const value of values) writer.varint(value);
}

/** Reads the output of an Encoder. Each method throws DecodeError on anything else. */
export class ByteReader {
  readonly #bytes: Uint8Array;
  readonly #isKept: boolean;
  #at = 0;

  /** `isKept`: the memory of `bytes` stays valid, so long parts of it need no copy. */
  constructor(bytes: Uint8Array, isKept = false) {
    this.#bytes = bytes;
    this.#isKept = isKept;
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  byte(): number {
    if (this.#at >= this.#bytes.length) throw new DecodeError("Cannot decode: ends too early");
    return this.#bytes[this.#at++];
  }

  boolean(): boolean {
    const value = this.byte();
    if (value > 1) throw new DecodeError(`Cannot decode a boolean: byte is ${value}`);
    return value === 1;
  }

  uint(): number {
    let value = 0;
    let scale = 1;
    for (let count = 0; count < 8; count++) {
      const byte = this.byte();
      value += (byte % 128) * scale;
      if (byte < 128) {
        if (byte === 0 && count > 0) throw new DecodeError("Cannot decode a number: padded");
        if (value > Number.MAX_SAFE_INTEGER) break;
        return value;
      }
      scale *= 128;
    }
    throw new DecodeError("Cannot decode a number: above 2^53-1");
  }

  /** Reads a count of items of at least `bytesEachMin` bytes. Throws when they can't all follow. */
  count(bytesEachMin: number): number {
    const count = this.uint();
    if (count * bytesEachMin > this.remaining) {
      throw new DecodeError(`Cannot decode a list: ${count} items in ${this.remaining} bytes`);
    }
    return count;
  }

  /**
   * Reads a length and that many bytes. Returns a copy, so that the received frame can be freed or
   * reused. With `isKept`, bytes that make up more than half of the input are returned as a view.
   */
  bytes(): Uint8Array {
    const length = this.count(/* bytesEachMin */ 1);
    const start = this.#at;
    this.#at += length;
    const isMostOfInput = length * 2 > this.#bytes.length;
    if (this.#isKept && isMostOfInput) return this.#bytes.subarray(start, this.#at);
    // The `slice` of a Buffer would be a view.
    return new Uint8Array(this.#bytes.subarray(start, this.#at));
  }

  text(): string {
    const bytes = this.bytes();
    try {
      return UTF8_STRICT.decode(bytes);
    } catch {
      throw new DecodeError("Cannot decode a text: not UTF-8");
    }
  }

  uints(): number[] {
    const count = this.count(/* bytesEachMin */ 1);
    const values: number[] = [];
    for (let at = 0; at < count; at++) values.push(this.uint());
    return values;
  }

  /** Throws DecodeError when bytes are left over. */
  finish(): void {
    if (this.remaining > 0) {
      throw new DecodeError(`Cannot decode: ${this.remaining} bytes too many`);
    }
  }
}
