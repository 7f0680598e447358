import {
  asBuffer,
  type Buffer,
  type Bytes,
  growBuffer,
  sliceBytes,
  viewOf,
  writeBytes,
} from "../../base/bytes.ts";
import { type Int64, parseInt64 } from "../../base/int64.ts";
import { backLengthBytes } from "../../storage/listpack_size.ts";
import { type BackLengthForm, isAmbiguousSize } from "./back_length.ts";

/** The terminator of a listpack. */
export const LISTPACK_END = 0xff;
/** The count in the header of a listpack that has too many elements for 16 bits. */
export const COUNT_UNKNOWN = 0xffff;
const HEADER_BYTES = 6;
/** An upper bound for the bytes that an element adds besides its string, plus the terminator. */
const FRAME_BYTES = 16;
/** The buffer size that a writer retains between listpacks. */
const KEPT_BYTES = 16 * 1024;
const LITTLE_ENDIAN = true;
const MINUS = 45;
const NINE = 57;
/** The length of "-9223372036854775808". */
const INTEGER_LENGTH_MAX = 20;

/**
 * Writes listpacks, one after the other. Strings that are integers are stored as such. The first
 * byte of each element gives its encoding: see `readListpackElement` in packed.ts.
 */
class ListpackWriter {
  form: BackLengthForm = "long";
  #count = 0;
  #at = HEADER_BYTES;
  #buffer: Buffer = asBuffer(new Uint8Array(KEPT_BYTES));
  #view = viewOf(this.#buffer);

  string(item: Bytes): void {
    const { length } = item;
    const number = mayBeInteger(length, item.charCodeAt(0)) ? parseInt64(item) : undefined;
    if (number !== undefined) return this.integer(number);
    const at = this.#beginString(length);
    writeBytes(this.#buffer, item, at);
    this.#endElement(at + length);
  }

  /** Writes an integer in the shortest encoding that holds it. */
  integer(value: Int64): void {
    this.#reserve(0);
    const number = Number(value);
    const at = this.#at;
    const out = this.#view;
    if (number >= 0 && number < 128) {
      out.setUint8(at, number);
      return this.#endElement(at + 1);
    }
    if (number >= -4096 && number < 4096) {
      out.setUint16(at, 0xc000 | (number & 0x1fff));
      return this.#endElement(at + 2);
    }
    for (let size = 2, limit = 2 ** 15; size <= 4; size++, limit *= 256) {
      if (number < -limit || number >= limit) continue;
      // 0xf1, 0xf2 and 0xf3 stand for 2, 3 and 4 bytes. What follows overwrites the unused bytes.
      out.setUint8(at, 0xef + size);
      out.setInt32(at + 1, number, LITTLE_ENDIAN);
      return this.#endElement(at + 1 + size);
    }
    out.setUint8(at, 0xf4);
    out.setBigInt64(at + 1, BigInt(value), LITTLE_ENDIAN);
    this.#endElement(at + 9);
  }

  /** Returns the listpack, and begins the next one. */
  finish(): Bytes {
    const size = this.#at + 1;
    this.#view.setUint32(0, size, LITTLE_ENDIAN);
    this.#view.setUint16(4, Math.min(this.#count, COUNT_UNKNOWN), LITTLE_ENDIAN);
    this.#buffer[this.#at] = LISTPACK_END;
    const packed = sliceBytes(this.#buffer, 0, size);
    this.clear();
    return packed;
  }

  /** Drops the elements so far. */
  clear(): void {
    this.#count = 0;
    this.#at = HEADER_BYTES;
    if (this.#buffer.length > KEPT_BYTES) this.#setBuffer(asBuffer(new Uint8Array(KEPT_BYTES)));
  }

  /** Writes the header of a string. Returns where the string begins. */
  #beginString(length: number): number {
    this.#reserve(length);
    const at = this.#at;
    if (length < 64) {
      this.#buffer[at] = 0x80 | length;
      return at + 1;
    }
    if (length < 4096) {
      this.#view.setUint16(at, 0xe000 | length);
      return at + 2;
    }
    this.#buffer[at] = 0xf0;
    this.#view.setUint32(at + 1, length, LITTLE_ENDIAN);
    return at + 5;
  }

  /**
   * Writes the size of the element that ends here, with 7 bits a byte. All bytes but the first have
   * the highest bit set.
   */
  #endElement(at: number): void {
    const size = at - this.#at;
    const count = backLengthBytes(size) - (this.form === "short" && isAmbiguousSize(size) ? 1 : 0);
    this.#buffer[at] = (size >>> (7 * (count - 1))) & 127;
    for (let i = 1; i < count; i++) this.#buffer[at + i] = (size >>> (7 * (count - 1 - i))) | 128;
    this.#at = at + count;
    this.#count++;
  }

  #reserve(bytes: number): void {
    const needed = this.#at + bytes + FRAME_BYTES;
    if (needed <= this.#buffer.length) return;
    this.#setBuffer(growBuffer(this.#buffer, this.#at, needed, needed + this.#at));
  }

  #setBuffer(buffer: Buffer): void {
    this.#buffer = buffer;
    this.#view = viewOf(buffer);
  }
}

/** A quick test of a string's length and first byte, which rules out most texts. */
function mayBeInteger(length: number, first: number): boolean {
  return length <= INTEGER_LENGTH_MAX && first >= MINUS && first <= NINE;
}

const sharedWriter = new ListpackWriter();

/** An empty writer. The next call returns the same one. */
export function beginListpack(form: BackLengthForm = "long"): ListpackWriter {
  sharedWriter.clear();
  sharedWriter.form = form;
  return sharedWriter;
}

/** Writes a listpack with these elements. */
export function writeListpack(items: readonly (Bytes | Int64)[]): Bytes {
  const out = beginListpack();
  for (const item of items) {
    if (typeof item === "string") out.string(item);
    else out.integer(item);
  }
  return out.finish();
}
