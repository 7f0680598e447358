import { ByteWriter } from "../../base/byte_writer.ts";
import type { Bytes } from "../../base/bytes.ts";
import { type Int64, parseInt64 } from "../../base/int64.ts";
import { backLengthBytes } from "../../storage/collections/listpack_size.ts";
import { BadDump, Reader } from "./reader.ts";

/*
 * Redis's compact encodings, which store a small collection in one string. They store a number as
 * an integer if its text has the usual form.
 */

const END = 0xff;
/** The header size of a listpack in bytes. */
const LISTPACK_HEADER = 6;
const COUNT_UNKNOWN = 0xffff;

/** Reads the elements of a listpack. */
export function readListpack(packed: Bytes): Bytes[] {
  const reader = new Reader(packed);
  if (reader.little(4) !== packed.length) throw new BadDump();
  const count = reader.little(2);
  const items: Bytes[] = [];
  for (let first = reader.byte(); first !== END; first = reader.byte()) {
    const before = reader.position;
    items.push(readListpackElement(reader, first));
    reader.take(backLengthBytes(reader.position - before + 1));
  }
  if (count !== COUNT_UNKNOWN && count !== items.length) throw new BadDump();
  return items;
}

function readListpackElement(reader: Reader, first: number): Bytes {
  if (first < 0x80) return String(first);
  if (first < 0xc0) return reader.take(first & 0x3f);
  if (first < 0xe0) {
    const value = (first & 0x1f) * 256 + reader.byte();
    return String(value < 0x1000 ? value : value - 0x2000);
  }
  if (first < 0xf0) return reader.take((first & 0x0f) * 256 + reader.byte());
  if (first === 0xf0) return reader.take(reader.little(4));
  const size = [2, 3, 4, 8][first - 0xf1];
  if (size === undefined) throw new BadDump();
  return String(reader.signed(size));
}

/** Each call of `writeListpack` uses it, and keeps this much memory. */
const listpack = new ByteWriter(16 * 1024);

/** Writes a listpack with these elements. */
export function writeListpack(items: readonly (Bytes | Int64)[]): Bytes {
  const out = listpack;
  for (let at = 0; at < items.length; at++) {
    const item = items[at];
    const start = out.length;
    const number = typeof item === "string" ? parseInt64(item) : item;
    if (number === undefined) writeListpackString(out, item as Bytes);
    else writeListpackInteger(out, number);
    writeBackLength(out, out.length - start);
  }
  out.uint8(END);
  const { text } = out;
  out.clear();
  const count = Math.min(items.length, COUNT_UNKNOWN);
  return littleEndian(LISTPACK_HEADER + text.length, 4) + littleEndian(count, 2) + text;
}

function writeListpackString(out: ByteWriter, item: Bytes): void {
  const { length } = item;
  if (length < 64) out.uint8(0x80 | length);
  else if (length < 4096) {
    out.uint8(0xe0 | (length >> 8));
    out.uint8(length);
  } else out.bytes("\xf0" + littleEndian(length, 4));
  out.bytes(item);
}

function writeListpackInteger(out: ByteWriter, value: Int64): void {
  const number = Number(value);
  if (number >= 0 && number < 128) return out.uint8(number);
  if (number >= -4096 && number < 4096) {
    const bits = number & 0x1fff;
    out.uint8(0xc0 | (bits >> 8));
    return out.uint8(bits);
  }
  for (let size = 2, limit = 2 ** 15; size <= 4; size++, limit *= 256) {
    if (number < -limit || number >= limit) continue;
    // 0xf1 stands for two bytes.
    out.uint8(0xef + size);
    for (let at = 0; at < size; at++) out.uint8(number >> (8 * at));
    return;
  }
  out.bytes("\xf4" + signed(BigInt(value), 8));
}

/**
 * The length that follows an element, with 7 bits a byte. All bytes but the first have the highest
 * bit set.
 */
function writeBackLength(out: ByteWriter, size: number): void {
  if (size < 128) return out.uint8(size);
  const count = backLengthBytes(size);
  for (let left = count - 1; left >= 0; left--) {
    out.uint8((size >>> (7 * left)) % 128 | (left < count - 1 ? 128 : 0));
  }
}

/** Reads the elements of a ziplist, the format before Redis 7.0. */
export function readZiplist(packed: Bytes): Bytes[] {
  const reader = new Reader(packed);
  if (reader.little(4) !== packed.length) throw new BadDump();
  reader.little(4);
  const count = reader.little(2);
  const items: Bytes[] = [];
  for (let before = reader.byte(); before !== END; before = reader.byte()) {
    if (before === 0xfe) reader.little(4);
    items.push(readZiplistElement(reader, reader.byte()));
  }
  if (count !== COUNT_UNKNOWN && count !== items.length) throw new BadDump();
  return items;
}

function readZiplistElement(reader: Reader, first: number): Bytes {
  if (first < 0x40) return reader.take(first);
  if (first < 0x80) return reader.take((first & 0x3f) * 256 + reader.byte());
  if (first < 0xc0) return reader.take(reader.big(4));
  if (first >= 0xf1 && first <= 0xfd) return String(first - 0xf1);
  const sizes: ReadonlyMap<number, number> = new Map([
    [0xc0, 2],
    [0xd0, 4],
    [0xe0, 8],
    [0xf0, 3],
    [0xfe, 1],
  ]);
  const size = sizes.get(first);
  if (size === undefined) throw new BadDump();
  return String(reader.signed(size));
}

/** Reads alternating fields and values of a zipmap, the format before Redis 2.6. */
export function readZipmap(packed: Bytes): Bytes[] {
  const reader = new Reader(packed);
  reader.byte();
  const items: Bytes[] = [];
  for (let first = reader.byte(); first !== END; first = reader.byte()) {
    items.push(reader.take(first === 0xfe ? reader.little(4) : first));
    const valueFirst = reader.byte();
    const length = valueFirst === 0xfe ? reader.little(4) : valueFirst;
    const unused = reader.byte();
    items.push(reader.take(length));
    reader.take(unused);
  }
  return items;
}

/** Reads the members of an intset. */
export function readIntset(packed: Bytes): Bytes[] {
  const reader = new Reader(packed);
  const size = reader.little(4);
  const count = reader.little(4);
  if (![2, 4, 8].includes(size) || packed.length !== 8 + size * count) throw new BadDump();
  return Array.from({ length: count }, () => String(reader.signed(size)));
}

/** Writes an intset with these members; undefined when one is not an integer. */
export function writeIntset(items: readonly Bytes[]): Bytes | undefined {
  const numbers: bigint[] = [];
  for (const item of items) {
    const number = parseInt64(item);
    if (number === undefined) return undefined;
    numbers.push(BigInt(number));
  }
  numbers.sort((a, b) => a < b ? -1 : 1);
  const fits = (bits: bigint) => numbers.every((n) => BigInt.asIntN(Number(bits), n) === n);
  const size = fits(16n) ? 2 : fits(32n) ? 4 : 8;
  const parts = numbers.map((number) => signed(number, size));
  return littleEndian(size, 4) + littleEndian(numbers.length, 4) + parts.join("");
}

/** Encodes an unsigned integer below 2^53 as little-endian. */
export function littleEndian(value: number, size: number): Bytes {
  if (size > 4 || (value | 0) !== value) return signed(BigInt(value), size);
  let text = "";
  for (let at = 0; at < size; at++) text += String.fromCharCode((value >> (8 * at)) & 0xff);
  return text;
}

/** Encodes an integer as little-endian. */
export function signed(value: bigint, size: number): Bytes {
  let text = "";
  let left = BigInt.asUintN(8 * size, value);
  for (let i = 0; i < size; i++) {
    text += String.fromCharCode(Number(left & 0xffn));
    left >>= 8n;
  }
  return text;
}
