import { countOnes, loadWords, population, words } from "../../base/bit_counts.ts";
import { asBuffer, type Bytes, fromUint8Array, writeBytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { BULK_BYTES_MAX } from "../../constants.ts";
import {
  err,
  ErrorReply,
  NOT_INTEGER,
  type Reply,
  SYNTAX_ERROR,
  WRONG_TYPE,
} from "../../resp/reply.ts";
import { PART_BYTES } from "../../storage/collections/long_string.ts";
import { type KeyRecord, NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command, KeyPositions } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { ADDS_TO_KEY, FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import { optionName, parseOffset } from "../parse.ts";
import { type Commands } from "../rewrite.ts";
import { lengthOf, readPart, writePart } from "../strings/parts.ts";
import { STRING_BYTES_MAX, TOO_LONG } from "../strings/ranges.ts";

const OFFSET_OUT_OF_RANGE = err("bit offset is not an integer or out of range");
const BIT_OUT_OF_RANGE = err("bit is not an integer or out of range");
const NOT_A_BIT = err("The bit argument must be 1 or 0.");
const NOT_NEEDS_ONE_SOURCE = err("BITOP NOT must be called with a single source key.");
const PART_BITS = 8 * PART_BYTES;
/** The most parts of a long string whose set bits are counted in one step. */
const RANGE_PARTS_MAX = 64;
const BITOP_KEYS: KeyPositions = { first: 2, last: -1, step: 1 };

/**
 * Parses a bit offset. If `bits` is not 0, "#n" means n times `bits`. Returns an error if the
 * offset is beyond the longest possible string.
 */
export function parseBitOffset(text: Bytes, bits: number): number | ErrorReply {
  const isScaled = bits > 0 && text.startsWith("#");
  const value = parseInt64(isScaled ? text.slice(1) : text);
  if (value === undefined) return OFFSET_OUT_OF_RANGE;
  const offset = Number(value) * (isScaled ? bits : 1);
  return offset >= 0 && offset < BULK_BYTES_MAX * 8 ? offset : OFFSET_OUT_OF_RANGE;
}

/** SETBIT key offset value */
function setbit(context: DataContext, argv: readonly Bytes[]): Reply {
  const offset = parseBitOffset(argv[2], /* bits */ 0);
  if (offset instanceof ErrorReply) return offset;
  const bit = parseInt64(argv[3]);
  if (bit !== 0 && bit !== 1) return BIT_OUT_OF_RANGE;
  const record = context.find(argv[1]);
  if (record !== undefined && record.type !== "string") return WRONG_TYPE;
  const index = Math.floor(offset / 8);
  if (index >= STRING_BYTES_MAX) return TOO_LONG;
  const oldByte = record === undefined ? "" : readPart(record, index, index + 1);
  const byte = oldByte === "" ? 0 : oldByte.charCodeAt(0);
  const mask = 0x80 >> (offset % 8);
  const changed = bit === 1 ? byte | mask : byte & ~mask;
  if (changed !== byte || oldByte === "") {
    writePart(context, argv[1], record, index, String.fromCharCode(changed));
    context.notify("string", "setbit", argv[1]);
  }
  return (byte & mask) === 0 ? 0 : 1;
}

/** GETBIT key offset */
function getbit(context: DataContext, argv: readonly Bytes[]): Reply {
  const offset = parseBitOffset(argv[2], /* bits */ 0);
  if (offset instanceof ErrorReply) return offset;
  const record = context.find(argv[1]);
  if (record === undefined) return 0;
  if (record.type !== "string") return WRONG_TYPE;
  const index = Math.floor(offset / 8);
  return bitAt(readPart(record, index, index + 1), offset % 8);
}

/** BITCOUNT key [start end [BYTE|BIT]] */
function bitcount(context: DataContext, argv: readonly Bytes[]): Reply {
  const error = countRangeError(argv);
  if (error !== undefined) return error;
  const record = context.find(argv[1]);
  if (record === undefined) return 0;
  if (record.type !== "string") return WRONG_TYPE;
  const bits = lengthOf(record) * 8;
  if (argv.length === 2) return countBitsOf(context, record, 0, bits - 1);
  const start = parseOffset(argv[2])!;
  const end = parseOffset(argv[3])!;
  if (start < 0 && end < 0 && start > end) return 0;
  const unit = bitsOfUnit(argv[4])!;
  const [first, last] = clampRange(start, end, bits / unit);
  return countBitsOf(context, record, first * unit, last * unit + unit - 1);
}

/** The error for the range of BITCOUNT, whatever the key holds. */
export function countRangeError(argv: readonly Bytes[]): ErrorReply | undefined {
  if (argv.length === 3 || argv.length > 5) return SYNTAX_ERROR;
  if (argv.slice(2, 4).some((arg) => parseOffset(arg) === undefined)) return NOT_INTEGER;
  return bitsOfUnit(argv[4]) === undefined ? SYNTAX_ERROR : undefined;
}

/** The error for the range of BITPOS, whatever the key holds. */
export function positionRangeError(argv: readonly Bytes[]): ErrorReply | undefined {
  if (argv.length > 6) return SYNTAX_ERROR;
  if (parseOffset(argv[3] ?? "0") === undefined) return NOT_INTEGER;
  if (bitsOfUnit(argv[5]) === undefined) return SYNTAX_ERROR;
  return parseOffset(argv[4] ?? "0") === undefined ? NOT_INTEGER : undefined;
}

/** Counts the set bits from first to last. */
function countBitsOf(
  { ops }: DataContext,
  record: KeyRecord,
  first: number,
  last: number,
): number {
  let count = 0;
  ops.work.visitBytes(Math.max(0, last - first) / 8);
  for (const { from, to, ones } of bitRangesOf(record, first, last)) {
    if (ones !== undefined) count += ones;
    else {
      const [part, at] = bytesCovering(record, from, to);
      count += countBits(part, from - at, to - at);
    }
  }
  return count;
}

/** The offset of the first bit from first to last that equals `bit`, or -1. */
function firstBitOf(record: KeyRecord, bit: 0 | 1, first: number, last: number): number {
  for (const { from, to, ones } of bitRangesOf(record, first, last)) {
    // Skip a range that consists only of the other bit.
    if (ones === (bit === 1 ? 0 : to - from + 1)) continue;
    const [part, at] = bytesCovering(record, from, to);
    const found = firstBit(part, bit, from - at, to - at);
    if (found >= 0) return at + found;
  }
  return -1;
}

/** A range of bits. `ones` counts its set bits if it consists of whole parts of a long string. */
interface BitRange {
  readonly from: number;
  readonly to: number;
  readonly ones?: number;
}

/** Splits the bits from first to last into ranges. */
function* bitRangesOf({ long }: KeyRecord, first: number, last: number): Generator<BitRange> {
  const firstPart = Math.ceil(first / PART_BITS);
  const endPart = Math.floor((last + 1) / PART_BITS);
  let from = first;
  if (long !== undefined && firstPart < endPart) {
    from = firstPart * PART_BITS;
    if (first < from) yield { from: first, to: from - 1 };
    for (let part = firstPart; part < endPart; part += RANGE_PARTS_MAX) {
      const end = Math.min(endPart, part + RANGE_PARTS_MAX);
      yield { from, to: end * PART_BITS - 1, ones: long.countOnes(part, end) };
      from = end * PART_BITS;
    }
  }
  if (from <= last) yield { from, to: last };
}

/** The bytes with the bits from first to last, and the offset of their first bit. */
function bytesCovering(
  record: KeyRecord,
  first: number,
  last: number,
): readonly [part: Bytes, at: number] {
  const start = Math.floor(first / 8);
  return [readPart(record, start, Math.floor(last / 8) + 1), start * 8];
}

/** BITPOS key bit [start [end [BYTE|BIT]]] */
function bitpos(context: DataContext, argv: readonly Bytes[]): Reply {
  const bit = parseInt64(argv[2]);
  if (bit === undefined) return NOT_INTEGER;
  if (bit !== 0 && bit !== 1) return NOT_A_BIT;
  const error = positionRangeError(argv);
  if (error !== undefined) return error;
  const record = context.find(argv[1]);
  if (record === undefined) return bit === 1 ? -1 : 0;
  if (record.type !== "string") return WRONG_TYPE;
  const start = parseOffset(argv[3] ?? "0")!;
  const end = parseOffset(argv[4] ?? "-1")!;
  const unit = bitsOfUnit(argv[5])!;
  const bits = lengthOf(record) * 8;
  const [first, last] = clampRange(start, end, bits / unit);
  if (first > last) return -1;
  const position = firstBitOf(record, bit, first * unit, last * unit + unit - 1);
  const scannedBits = (position < 0 ? last * unit : position) - first * unit;
  context.ops.work.visitBytes(Math.max(0, scannedBits) / 8);
  // Without an end argument, the string counts as followed by endless zeros.
  if (position < 0 && bit === 0 && argv.length < 5) return bits;
  return position;
}

/** The number of bits in a unit: 8 for BYTE, 1 for BIT; undefined for another word. */
function bitsOfUnit(arg: Bytes | undefined): number | undefined {
  if (arg === undefined) return 8;
  const name = optionName(arg);
  if (name === "byte") return 8;
  return name === "bit" ? 1 : undefined;
}

/** Resolves negative ends from `length`, and limits the range to the string. */
function clampRange(start: number, end: number, length: number): [first: number, last: number] {
  const first = Math.max(0, start < 0 ? length + start : start);
  const last = Math.max(0, end < 0 ? length + end : end);
  return [first, Math.min(last, length - 1)];
}

/** The operations that Redis 8.2 added. */
export const NEWER_OPERATIONS: readonly string[] = ["diff", "diff1", "andor", "one"];

/** BITOP AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE destkey key [key ...] */
function bitop(context: DataContext, argv: readonly Bytes[]): Reply {
  const operation = optionName(argv[1]);
  const isNewer = NEWER_OPERATIONS.includes(operation);
  if (!isNewer && !["and", "or", "xor", "not"].includes(operation)) return SYNTAX_ERROR;
  if (operation === "not" && argv.length !== 4) return NOT_NEEDS_ONE_SOURCE;
  if (isNewer && operation !== "one" && argv.length < 5) {
    return err(`BITOP ${operation.toUpperCase()} must be called with at least two source keys.`);
  }
  const sources: Bytes[] = [];
  for (let index = 3; index < argv.length; index++) {
    const record = context.find(argv[index]);
    if (record !== undefined && record.type !== "string") return WRONG_TYPE;
    const source = record?.value ?? "";
    context.ops.work.visitBytes(source.length);
    context.hold(source.length / 2);
    sources.push(source);
  }
  const result = combine(sources, operation);
  context.checkMemoryFor(result.length);
  if (result.length > 0) {
    const oldType = context.typeToOverwrite(argv[2]);
    context.ops.set(context.db, argv[2], result, NO_EXPIRY, "raw");
    context.notifyOverwritten(argv[2], oldType);
    context.notify("string", "set", argv[2]);
  } else if (context.find(argv[2]) !== undefined) {
    context.ops.del(context.db, argv[2]);
    context.notify("generic", "del", argv[2]);
  }
  return result.length;
}

/** Combines the sources, 32 bits at a time. Short ones are padded with zero bytes. */
function combine([first, ...others]: readonly Bytes[], operation: string): Bytes {
  const length = others.reduce((most, source) => Math.max(most, source.length), first.length);
  const result = wordsOf(first, length);
  if (operation === "not") invert(result);
  else if (operation === "one") keepSetOnce(result, others);
  else if (operation === "and" || operation === "or" || operation === "xor") {
    forEachChunk(others, (chunk, at, count) => MERGES[operation](result, at, chunk, count));
    const shortest = others.reduce((least, source) => Math.min(least, source.length), length);
    if (operation === "and") result.fill(0, Math.ceil(shortest / 4));
  } else {
    const union = new Int32Array(result.length);
    forEachChunk(others, (chunk, at, count) => MERGES.or(union, at, chunk, count));
    if (operation === "diff") invert(union);
    if (operation === "diff1") invert(result);
    MERGES.and(result, 0, union, union.length);
  }
  return fromUint8Array(new Uint8Array(result.buffer, 0, length));
}

/** A copy of a string as words, padded with zeros to `length` bytes. */
function wordsOf(source: Bytes, length: number): Int32Array {
  const copy = new Int32Array(Math.ceil(length / 4));
  writeBytes(asBuffer(new Uint8Array(copy.buffer)), source, 0);
  return copy;
}

/** Passes each source in chunks of `count` words, from word `at` on. */
function forEachChunk(
  sources: readonly Bytes[],
  visit: (chunk: Int32Array, at: number, count: number) => void,
): void {
  for (const source of sources) {
    for (let start = 0; start < source.length; start += words.byteLength) {
      visit(words, start / 4, loadWords(source, start, source.length, /* filler */ 0));
    }
  }
}

type Merge = (target: Int32Array, at: number, source: Int32Array, count: number) => void;

/** Each has a loop of its own, so that the compiler can inline its operator. */
const MERGES: Readonly<Record<"and" | "or" | "xor", Merge>> = {
  and(target, at, source, count) {
    for (let i = 0; i < count; i++) target[at + i] &= source[i];
  },
  or(target, at, source, count) {
    for (let i = 0; i < count; i++) target[at + i] |= source[i];
  },
  xor(target, at, source, count) {
    for (let i = 0; i < count; i++) target[at + i] ^= source[i];
  },
};

function invert(target: Int32Array): void {
  for (let at = 0; at < target.length; at++) target[at] = ~target[at];
}

/** Leaves in `any` the bits that are set in exactly one of itself and the other sources. */
function keepSetOnce(any: Int32Array, others: readonly Bytes[]): void {
  const several = new Int32Array(any.length);
  forEachChunk(others, (chunk, at, count) => {
    for (let i = 0; i < count; i++) several[at + i] |= any[at + i] & chunk[i];
    MERGES.or(any, at, chunk, count);
  });
  invert(several);
  MERGES.and(any, 0, several, several.length);
}

/** Redis 7.0 has only these four operations. */
function rewriteBitop(argv: readonly Bytes[]): Commands | undefined {
  return /^(and|or|xor|not)$/i.test(argv[1]) ? [argv] : undefined;
}

/** The commands on bitmaps, except BITFIELD. */
export const bitmapCommands: readonly Command[] = [
  writeCommand("setbit", 4, setbit, ADDS_TO_KEY),
  readCommand("getbit", 3, getbit, { keys: FIRST_KEY }),
  readCommand("bitcount", -2, bitcount, { keys: FIRST_KEY }),
  readCommand("bitpos", -3, bitpos, { keys: FIRST_KEY }),
  writeCommand("bitop", -4, bitop, {
    keys: BITOP_KEYS,
    denyOom: true,
    copiesData: "always",
    rewrite: rewriteBitop,
  }),
];

/** The bit at an offset, where offset 0 is the highest bit of the first byte; 0 beyond the end. */
export function bitAt(value: Bytes, offset: number): 0 | 1 {
  const index = Math.floor(offset / 8);
  if (index >= value.length) return 0;
  return (value.charCodeAt(index) & (0x80 >> (offset % 8))) === 0 ? 0 : 1;
}

/** Counts the set bits from first to last, both inside the string; 0 for an empty range. */
export function countBits(value: Bytes, first: number, last: number): number {
  if (first > last) return 0;
  const firstByte = Math.floor(first / 8);
  const lastByte = Math.floor(last / 8);
  let count = countOnes(value.slice(firstByte, lastByte + 1));
  // Subtract the bits of the first and the last byte that are outside the range.
  count -= population(value.charCodeAt(firstByte) & ~(0xff >> (first % 8)));
  return count - population(value.charCodeAt(lastByte) & (0x7f >> (last % 8)));
}

/** The offset of the first bit from first to last that equals `bit`, or -1. */
export function firstBit(value: Bytes, bit: 0 | 1, first: number, last: number): number {
  const byteToSkip = bit === 1 ? 0 : 0xff;
  const lastByte = Math.floor(last / 8);
  // `words` is a shared buffer of signed 32-bit words, so four bytes are skipped per comparison.
  for (let start = Math.floor(first / 8); start <= lastByte; start += words.byteLength) {
    const wordCount = loadWords(value, start, lastByte + 1, byteToSkip);
    for (let at = 0; at < wordCount; at++) {
      if (words[at] === (byteToSkip === 0 ? 0 : -1)) continue;
      for (let byte = start + 4 * at; byte < start + 4 * at + 4; byte++) {
        const found = firstBitOfByte(value, bit, byte, first, last);
        if (found >= 0) return found;
      }
    }
  }
  return -1;
}

function firstBitOfByte(
  value: Bytes,
  bit: 0 | 1,
  byte: number,
  first: number,
  last: number,
): number {
  for (let offset = Math.max(byte * 8, first); offset <= Math.min(byte * 8 + 7, last); offset++) {
    if (bitAt(value, offset) === bit) return offset;
  }
  return -1;
}
