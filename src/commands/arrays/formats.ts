/** The form of an array in the RDB files and dumps of Redis 8.8. */

import type { Bytes } from "../../base/bytes.ts";
import { signedLittleEndian } from "../../base/fixed_integers.ts";
import { parseInt64, type Uint64 } from "../../base/int64.ts";
import type { Element } from "../../storage/arrays/array.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { formatShortDouble } from "../numbers/double.ts";
import { BadDump, type Reader } from "../rdb/reader.ts";
import { writeDouble, writeLength, writeString } from "../rdb/writer.ts";
import { INDEX_MAX } from "./indexes.ts";

// The kinds of elements. Redis keeps all but the first inside a tagged pointer.
const STRING = 0;
const INTEGER = 1;
const DOUBLE = 2;
const SHORT_STRING = 3;
/** The length of the longest string that Redis keeps inside a pointer. */
const SHORT_BYTES_MAX = 7;
const DOUBLE_TEXT_BYTES_MAX = 32;
/** The bound on the magnitude of integers that Redis keeps inside a pointer. */
const INTEGER_LIMIT = 2n ** 61n;

/** An array's contents, detached from its key. */
export interface ArrayContents {
  readonly count: number;
  readonly insertedAt: Uint64 | undefined;
  elements(): Iterable<Element>;
}

function doubleText(value: number): Bytes {
  const text = formatShortDouble(value);
  return /^-?\d+$/.test(text) ? `${text}.0` : text;
}

/**
 * The double that Redis stores inline for a text, if any. The double must print as exactly this
 * text, and its two lowest bits must be zero.
 */
export function inlineDouble(text: Bytes): number | undefined {
  if (text.length > DOUBLE_TEXT_BYTES_MAX || !/^-?\d+\.\d+$/.test(text)) return undefined;
  const value = Number(text);
  const hasFreeTagBits = writeDouble(value).charCodeAt(0) % 4 === 0;
  return hasFreeTagBits && doubleText(value) === text ? value : undefined;
}

function writeElement(text: Bytes): Bytes {
  const integer = parseInt64(text);
  if (integer !== undefined && integer >= -INTEGER_LIMIT && integer < INTEGER_LIMIT) {
    return writeLength(INTEGER) + signedLittleEndian(BigInt(integer), 8);
  }
  const double = inlineDouble(text);
  if (double !== undefined) return writeLength(DOUBLE) + writeDouble(double);
  return writeLength(text.length <= SHORT_BYTES_MAX ? SHORT_STRING : STRING) + writeString(text);
}

export function* writeRdb({ count, insertedAt, elements }: ArrayContents): Generator<Bytes> {
  // The cursor is a flag, and its index if it has one.
  const cursor = insertedAt === undefined ? [0] : [1, insertedAt];
  yield [count, ...cursor].map(writeLength).join("");
  for (const [index, text] of elements()) yield writeLength(index) + writeElement(text);
}

function readElement(reader: Reader): Bytes {
  const kind = reader.length();
  if (kind === INTEGER) return String(reader.signed(8));
  if (kind === DOUBLE) {
    const value = reader.double();
    return Number.isNaN(value) ? "nan" : doubleText(value);
  }
  if (kind > SHORT_STRING) throw new BadDump();
  const text = reader.string();
  if (kind === SHORT_STRING && text.length > SHORT_BYTES_MAX) throw new BadDump();
  return text;
}

/** Throws BadDump. */
export function readRdb(reader: Reader): ArrayContents {
  const count = reader.length();
  const hasCursor = reader.length();
  const insertedAt = hasCursor === 1 ? reader.wideLength() : undefined;
  if (count === 0 || hasCursor > 1 || (insertedAt ?? 0) > INDEX_MAX) throw new BadDump();
  const elements: Element[] = [];
  for (let bytes = 0; elements.length < count;) {
    const index = reader.wideLength();
    const text = readElement(reader);
    if (index > INDEX_MAX) throw new BadDump();
    bytes += ITEM_BYTES + text.length;
    reader.need(bytes);
    elements.push([index, text]);
  }
  return { count, insertedAt, elements: () => elements };
}
