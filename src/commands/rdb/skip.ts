import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { DOUBLE_BYTES, readModuleFormat, skipModuleData } from "./module.ts";
import { BadDump, type Reader } from "./reader.ts";
import { RAW_ID_BYTES } from "./stream_read.ts";
import { type DumpMaker, RDB_TYPE, VALKEY_HASH } from "./value.ts";

const TIME_BYTES = 8;
/** A text score of this length or more is a special value without text. */
const SPECIAL_SCORE_MIN = 253;

/** Forms of an element of an array. The others are strings. */
const ARRAY_INTEGER = 1;
const ARRAY_DOUBLE = 2;
const ARRAY_KIND_MAX = 3;

/**
 * Skips a value of this type without decoding it: its length is known only by parsing it. Throws
 * BadDump, and CutOff when the bytes end first.
 */
export function skipValue(reader: Reader, type: number, maker: DumpMaker): void {
  if (maker === "valkey" && type >= VALKEY_HASH) {
    if (type !== VALKEY_HASH) throw unknownType(type);
    return repeat(reader, () => skipPair(reader, TIME_BYTES));
  }
  switch (type) {
    case RDB_TYPE.string:
    case RDB_TYPE.hashZipmap:
    case RDB_TYPE.listZiplist:
    case RDB_TYPE.setIntset:
    case RDB_TYPE.zsetZiplist:
    case RDB_TYPE.hashZiplist:
    case RDB_TYPE.hashListpack:
    case RDB_TYPE.zsetListpack:
    case RDB_TYPE.setListpack:
    case RDB_TYPE.hashListpackWithTimes:
      return reader.skipString();
    case RDB_TYPE.hashListpackWithExpiries:
      reader.skip(TIME_BYTES);
      return reader.skipString();
    case RDB_TYPE.streamListpacks:
    case RDB_TYPE.streamListpacks2:
    case RDB_TYPE.streamListpacks3:
    case RDB_TYPE.streamListpacks4:
    case RDB_TYPE.streamListpacks5:
      return skipStream(reader, type);
    case RDB_TYPE.module:
      readModuleFormat(reader);
      return skipModuleData(reader);
    case RDB_TYPE.array:
      return skipArray(reader);
    case RDB_TYPE.hashWithExpiries:
      // The earliest expiry precedes the elements.
      reader.skip(TIME_BYTES);
  }
  repeat(reader, elementSkipper(reader, type));
}

/** Skips one element of a value that is a count and this many elements. */
export function elementSkipper(reader: Reader, type: number): () => void {
  switch (type) {
    case RDB_TYPE.list:
    case RDB_TYPE.set:
    case RDB_TYPE.listQuicklist:
      return () => reader.skipString();
    case RDB_TYPE.hash:
      return () => skipPair(reader);
    case RDB_TYPE.zset:
      return () => {
        reader.skipString();
        const size = reader.byte();
        if (size < SPECIAL_SCORE_MIN) reader.skip(size);
      };
    case RDB_TYPE.zset2:
      return () => {
        reader.skipString();
        reader.skip(DOUBLE_BYTES);
      };
    case RDB_TYPE.listQuicklist2:
      return () => {
        reader.length();
        reader.skipString();
      };
    case RDB_TYPE.hashWithTimes:
    case RDB_TYPE.hashWithExpiries:
      return () => {
        reader.wideLength();
        skipPair(reader);
      };
    default:
      throw unknownType(type);
  }
}

function unknownType(type: number): BadDump {
  return new BadDump(`${type} is not a known value type`);
}

/** Skips two strings, and the bytes after them. */
function skipPair(reader: Reader, bytesAfter = 0): void {
  reader.skipString();
  reader.skipString();
  reader.skip(bytesAfter);
}

/** Reads a count, and runs `skip` this many times. */
function repeat(reader: Reader, skip: () => void): void {
  for (let left = reader.length(); left > 0; left--) skip();
}

/** Skips what `readStream` reads. An id takes two lengths. */
function skipStream(reader: Reader, type: number): void {
  const isFirstFormat = type === RDB_TYPE.streamListpacks;
  // The nodes, each an id and a listpack; then the number of entries.
  repeat(reader, () => skipPair(reader));
  reader.countSkipped(Number(reader.wideLength()) * ITEM_BYTES);
  // The last id; then the first one, the greatest deleted one, and a counter.
  skipLengths(reader, isFirstFormat ? 2 : 7);
  // Each group: its name, last id and read count; pending entries; consumers; released entries.
  repeat(reader, () => {
    reader.skipString();
    skipLengths(reader, isFirstFormat ? 2 : 3);
    repeat(reader, () => {
      reader.skip(RAW_ID_BYTES + TIME_BYTES);
      reader.wideLength();
    });
    repeat(reader, () => {
      reader.skipString();
      reader.skip(type >= RDB_TYPE.streamListpacks3 ? 2 * TIME_BYTES : TIME_BYTES);
      repeat(reader, () => reader.skip(RAW_ID_BYTES));
    });
    if (type >= RDB_TYPE.streamListpacks5) repeat(reader, () => reader.skip(RAW_ID_BYTES));
  });
  if (type < RDB_TYPE.streamListpacks4) return;
  // Ids by which producers make XADD idempotent: limits, producers, and two counters.
  skipLengths(reader, 2);
  repeat(reader, () => {
    reader.skipString();
    repeat(reader, () => {
      reader.skipString();
      skipLengths(reader, 2);
    });
  });
  skipLengths(reader, 2);
}

/** Elements with their positions: strings, or 8 bytes for a number. */
function skipArray(reader: Reader): void {
  const count = reader.wideLength();
  const hasCursor = reader.length() === 1;
  if (hasCursor) reader.wideLength();
  for (let left = Number(count); left > 0; left--) {
    reader.wideLength();
    const kind = reader.length();
    if (kind > ARRAY_KIND_MAX) throw new BadDump("an element of an array has an unknown form");
    if (kind === ARRAY_INTEGER || kind === ARRAY_DOUBLE) reader.skip(DOUBLE_BYTES);
    else reader.skipString();
  }
}

function skipLengths(reader: Reader, count: number): void {
  for (let left = count; left > 0; left--) reader.wideLength();
}
