import { type Bytes, sliceBytes, uninitializedBuffer } from "../../base/bytes.ts";
import { toUint64, type Uint64 } from "../../base/int64.ts";
import { ITEM_BYTES, TooMuchMemory } from "../../storage/meters/memory_meter.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";

/** Thrown for an invalid value. */
export class BadDump extends Error {
  override name = "BadDump";
}

/** Thrown when the bytes end within a value. */
export class CutOff extends BadDump {
  override name = "CutOff";
  /** The least number of bytes, counted from the first, that the value needs. */
  readonly neededBytes: number;

  constructor(neededBytes: number) {
    super("the bytes end within a value");
    this.neededBytes = neededBytes;
  }
}

/** The maximum compression ratio of LZF: three bytes expand to at most 264. */
const LZF_RATIO_MAX = 88;

/** The assumed memory of unpacked items, as a multiple of their packed size. */
const UNPACKED_FACTOR = 4;

/** In the top two bits of a length, this says that the other six are one of the encodings below. */
const SPECIAL = 3;
const INT8 = 0;
const INT16 = 1;
const INT32 = 2;
const COMPRESSED = 3;

/** Reads numbers and strings from a byte string. Throws CutOff at the end. */
export class Reader {
  /** Whether listpacks in the bytes may have the short form of back_length.ts. */
  readsShortForm = true;
  /** Whether all formats of module values are accepted. False before SINCE.allModuleForms. */
  readsAllModuleForms = true;
  /** The memory that the skipped strings take once they are decoded, by their announced lengths. */
  skippedBytes = 0;
  /** Beyond this, skipping throws TooMuchMemory, even if the bytes have not arrived yet. */
  skippedBytesMax = Infinity;
  readonly #bytes: Bytes;
  #at: number;
  readonly #work: WorkMeter | undefined;

  /**
   * The strings and packed items that were read. A field and its value are two, so each
   * counts as half of ITEM_BYTES.
   */
  #itemCount = 0;

  /** `work` counts each string. */
  constructor(bytes: Bytes, at = 0, work?: WorkMeter) {
    this.#bytes = bytes;
    this.#at = at;
    this.#work = work;
  }

  /** Checks that the running command may take this much memory. Throws TooMuchMemory. */
  need(bytes: number): void {
    this.#work?.memory.need(bytes);
  }

  /** Reads a string and unpacks its items, within the memory of the running command. */
  readPacked(unpack: (packed: Bytes) => Bytes[]): Bytes[] {
    const packed = this.string();
    this.need(packed.length * UNPACKED_FACTOR);
    const items = unpack(packed);
    this.#itemCount += items.length;
    this.need(this.#itemCount * ITEM_BYTES / 2);
    return items;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  /** The number of bytes read. */
  get position(): number {
    return this.#at;
  }

  byte(): number {
    if (this.#at >= this.#bytes.length) throw new CutOff(this.#at + 1);
    return this.#bytes.charCodeAt(this.#at++);
  }

  /** Returns the next `count` bytes. */
  take(count: number): Bytes {
    this.skip(count);
    return this.#bytes.slice(this.#at - count, this.#at);
  }

  /** Returns the bytes from `start` to the current position. */
  since(start: number): Bytes {
    return this.#bytes.slice(start, this.#at);
  }

  /** Skips the next `count` bytes. */
  skip(count: number): void {
    if (!(count <= this.#bytes.length - this.#at)) throw new CutOff(this.#at + count);
    this.#at += count;
  }

  /** Reads a little-endian unsigned integer of up to 6 bytes. */
  littleEndian(count: number): number {
    let value = 0;
    for (let i = 0; i < count; i++) value += this.byte() * 2 ** (8 * i);
    return value;
  }

  /** Reads a big-endian unsigned integer of up to 6 bytes. */
  bigEndian(count: number): number {
    let value = 0;
    for (let i = 0; i < count; i++) value = value * 256 + this.byte();
    return value;
  }

  /** Reads a little-endian signed integer. */
  signed(count: number): bigint {
    let value = 0n;
    for (let i = 0; i < count; i++) value |= BigInt(this.byte()) << BigInt(8 * i);
    return BigInt.asIntN(8 * count, value);
  }

  /** Reads a little-endian double. */
  double(): number {
    const view = new DataView(new ArrayBuffer(8));
    for (let i = 0; i < 8; i++) view.setUint8(i, this.byte());
    return view.getFloat64(0, true);
  }

  /** Reads a length or a number of elements. */
  length(): number {
    const first = this.byte();
    if (first >> 6 === SPECIAL) throw new BadDump();
    return this.#lengthFrom(first);
  }

  /** Reads a length that may use all 64 bits. */
  wideLength(): Uint64 {
    if (this.#bytes.charCodeAt(this.#at) !== 0x81) return this.length();
    this.#at++;
    return this.wide();
  }

  /** Reads a big-endian unsigned integer of 8 bytes. */
  wide(): Uint64 {
    return toUint64(BigInt(this.bigEndian(4)) * 2n ** 32n + BigInt(this.bigEndian(4)));
  }

  /** Reads a string in any encoding. */
  string(): Bytes {
    this.need(++this.#itemCount * ITEM_BYTES / 2);
    this.#work?.step();
    const first = this.byte();
    if (first >> 6 !== SPECIAL) return this.take(this.#lengthFrom(first));
    switch (first & 0x3f) {
      case INT8:
        return String(this.littleEndian(1) << 24 >> 24);
      case INT16:
        return String(this.littleEndian(2) << 16 >> 16);
      case INT32:
        return String(this.littleEndian(4) | 0);
      case COMPRESSED: {
        const size = this.length();
        const fullSize = this.length();
        const packed = this.take(size);
        // A damaged payload may name any size.
        this.#work?.memory.hold(Math.min(fullSize, LZF_RATIO_MAX * size));
        return decompress(packed, fullSize);
      }
      default:
        throw new BadDump();
    }
  }

  /** Skips a string in any encoding. */
  skipString(): void {
    const first = this.byte();
    if (first >> 6 !== SPECIAL) return this.#skipStored(this.#lengthFrom(first));
    const form = first & 0x3f;
    if (form > COMPRESSED) throw new BadDump();
    // An integer has 1, 2 or 4 bytes.
    if (form !== COMPRESSED) return this.#skipStored(2 ** form);
    const size = this.length();
    this.#skipStored(size, /* fullSize */ this.length());
  }

  #skipStored(size: number, fullSize = size): void {
    this.countSkipped(ITEM_BYTES + fullSize);
    this.skip(size);
  }

  /** Adds to `skippedBytes`. */
  countSkipped(bytes: number): void {
    this.skippedBytes += bytes;
    if (this.skippedBytes > this.skippedBytesMax) throw new TooMuchMemory("The value is too large");
  }

  /** A length has 6 or 14 bits from its first byte on, or 32 bits after 0x80, or 64 after 0x81. */
  #lengthFrom(first: number): number {
    if (first < 0x40) return first;
    if (first < 0x80) return (first & 0x3f) * 256 + this.byte();
    if (first === 0x80) return this.bigEndian(4);
    if (first !== 0x81) throw new BadDump();
    const high = this.bigEndian(4);
    const low = this.bigEndian(4);
    return high * 2 ** 32 + low;
  }
}

/** Decompresses data of LibLZF. Throws BadDump, also for data that end early. */
function decompress(packed: Bytes, size: number): Bytes {
  // Reject impossible sizes before allocating. This bound is looser than `LZF_RATIO_MAX`.
  if (size > packed.length * 264) throw new BadDump();
  const { length } = packed;
  const out = uninitializedBuffer(size);
  let at = 0;
  for (let i = 0; i < length;) {
    const control = packed.charCodeAt(i++);
    if (control < 32) {
      // A run of literal bytes.
      const end = i + control + 1;
      if (end > length || at + control + 1 > size) throw new BadDump();
      while (i < end) out[at++] = packed.charCodeAt(i++);
      continue;
    }
    // A copy of earlier output. A length of 9 or more continues in the next byte.
    let count = (control >> 5) + 2;
    if (count === 9) count += packed.charCodeAt(i++);
    let from = at - ((control & 0x1f) * 256 + packed.charCodeAt(i++)) - 1;
    if (i > length || from < 0 || at + count > size) throw new BadDump();
    for (; count > 0; count--) out[at++] = out[from++];
  }
  if (at !== size) throw new BadDump();
  return sliceBytes(out, 0, size);
}
