import type { Bytes } from "../../base/bytes.ts";
import { littleEndian, signedLittleEndian } from "../../base/fixed_integers.ts";
import { parseInt64 } from "../../base/int64.ts";
import { backLengthBytes } from "../../storage/listpack_size.ts";
import { isAmbiguousSize } from "./back_length.ts";
import { COUNT_UNKNOWN, LISTPACK_END as END } from "./listpack_writer.ts";
import { BadDump, Reader } from "./reader.ts";

/*
 * Redis's compact encodings, which store a small collection in one string. They store a number as
 * an integer if its text has the usual form.
 */

/** In a ziplist or a zipmap, this byte says that a length follows in four bytes. */
const LONG_LENGTH = 0xfe;
/** The size of a ziplist's integer, by the byte before it. */
const ZIPLIST_INTEGER_BYTES: Readonly<Partial<Record<number, number>>> = {
  0xfe: 1,
  0xc0: 2,
  0xf0: 3,
  0xd0: 4,
  0xe0: 8,
};

/** Reads the elements of a listpack. `readsShortForm`: see back_length.ts. */
export function readListpack(packed: Bytes, readsShortForm = true): Bytes[] {
  const reader = new Reader(packed);
  if (reader.littleEndian(4) !== packed.length) throw new BadDump();
  const count = reader.littleEndian(2);
  const items: Bytes[] = [];
  for (let first = reader.byte(); first !== END; first = reader.byte()) {
    const start = reader.position;
    items.push(readListpackElement(reader, first));
    const size = reader.position - start + 1;
    // Skip the size that follows the element. For an ambiguous size, its long form begins with 0.
    const isShort = readsShortForm && isAmbiguousSize(size) && packed[reader.position] !== "\0";
    reader.skip(backLengthBytes(size) - (isShort ? 1 : 0));
  }
  if (count !== COUNT_UNKNOWN && count !== items.length) throw new BadDump();
  return items;
}

/**
 * Reads an element whose first byte has been read. The bits of that byte give the encoding:
 *
 *     0xxxxxxx  an unsigned integer of 7 bits    1110xxxx  a string with a length of 12 bits
 *     10xxxxxx  a string with a length of 6 bits 0xf0      a string with a length of 32 bits
 *     110xxxxx  a signed integer of 13 bits      0xf1-0xf4 a signed integer of 2, 3, 4 or 8 bytes
 */
function readListpackElement(reader: Reader, first: number): Bytes {
  if (first < 0x80) return String(first);
  if (first < 0xc0) return reader.take(first & 0x3f);
  if (first < 0xe0) {
    const value = (first & 0x1f) * 256 + reader.byte();
    return String(value < 0x1000 ? value : value - 0x2000);
  }
  if (first < 0xf0) return reader.take((first & 0x0f) * 256 + reader.byte());
  if (first === 0xf0) return reader.take(reader.littleEndian(4));
  const size = [2, 3, 4, 8][first - 0xf1];
  if (size === undefined) throw new BadDump();
  return String(reader.signed(size));
}

/** Reads the elements of a ziplist, the format before Redis 7.0. */
export function readZiplist(packed: Bytes): Bytes[] {
  const reader = new Reader(packed);
  if (reader.littleEndian(4) !== packed.length) throw new BadDump();
  reader.littleEndian(4); // The offset of the last element.
  const count = reader.littleEndian(2);
  const items: Bytes[] = [];
  // Each element begins with the length of the one before it.
  for (let previousLength = reader.byte(); previousLength !== END; previousLength = reader.byte()) {
    if (previousLength === LONG_LENGTH) reader.littleEndian(4);
    items.push(readZiplistElement(reader, reader.byte()));
  }
  if (count !== COUNT_UNKNOWN && count !== items.length) throw new BadDump();
  return items;
}

/**
 * Reads an element whose first byte has been read. That byte begins with 00, 01 or 10 for a string
 * with a length of 6, 14 or 32 bits. 0xf1 to 0xfd are the integers 0 to 12.
 */
function readZiplistElement(reader: Reader, first: number): Bytes {
  if (first < 0x40) return reader.take(first);
  if (first < 0x80) return reader.take((first & 0x3f) * 256 + reader.byte());
  if (first < 0xc0) return reader.take(reader.bigEndian(4));
  if (first >= 0xf1 && first <= 0xfd) return String(first - 0xf1);
  const size = ZIPLIST_INTEGER_BYTES[first];
  if (size === undefined) throw new BadDump();
  return String(reader.signed(size));
}

/** Reads alternating fields and values of a zipmap, the format before Redis 2.6. */
export function readZipmap(packed: Bytes): Bytes[] {
  const reader = new Reader(packed);
  reader.byte(); // The number of fields.
  const items: Bytes[] = [];
  for (let first = reader.byte(); first !== END; first = reader.byte()) {
    items.push(reader.take(first === LONG_LENGTH ? reader.littleEndian(4) : first));
    const valueFirst = reader.byte();
    const length = valueFirst === LONG_LENGTH ? reader.littleEndian(4) : valueFirst;
    const unused = reader.byte();
    items.push(reader.take(length));
    reader.take(unused);
  }
  return items;
}

/** Reads the members of an intset. */
export function readIntset(packed: Bytes): Bytes[] {
  const reader = new Reader(packed);
  const size = reader.littleEndian(4);
  const count = reader.littleEndian(4);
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
  const fits = (bits: number) => numbers.every((n) => BigInt.asIntN(bits, n) === n);
  const size = [2, 4].find((bytes) => fits(8 * bytes)) ?? 8;
  const parts = numbers.map((number) => signedLittleEndian(number, size));
  return littleEndian(size, 4) + littleEndian(numbers.length, 4) + parts.join("");
}
