import type { Bytes } from "../../base/bytes.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { PACKED_NODE } from "./read.ts";
import { Reader } from "./reader.ts";
import { elementSkipper } from "./skip.ts";
import { type DumpedValue, RDB_TYPE } from "./value.ts";

/**
 * Formats that consist of a count and that many elements or nodes. Any subsequence is a valid
 * value.
 */
export const DIVISIBLE_TYPES: ReadonlySet<number> = new Set<number>([
  RDB_TYPE.list,
  RDB_TYPE.set,
  RDB_TYPE.zset,
  RDB_TYPE.zset2,
  RDB_TYPE.hash,
  RDB_TYPE.listQuicklist,
  RDB_TYPE.listQuicklist2,
]);

/** Where a listpack and a ziplist have their number of elements. */
const LISTPACK_COUNT_AT = 4;
const ZIPLIST_COUNT_AT = 8;

/** Skips up to `count` elements or nodes, until they take `bytes` of memory. Returns how many. */
export function skipPart(reader: Reader, type: number, count: number, bytes: number): number {
  const skip = elementSkipper(reader, type);
  const hasNodes = type === RDB_TYPE.listQuicklist || type === RDB_TYPE.listQuicklist2;
  let skipped = 0;
  for (; skipped < count && reader.skippedBytes < bytes; skipped++) {
    const start = reader.position;
    skip();
    if (hasNodes) reader.countSkipped(ITEM_BYTES * elementsOfNode(reader.since(start), type));
  }
  return skipped;
}

function elementsOfNode(node: Bytes, type: number): number {
  const reader = new Reader(node);
  const isListpack = type === RDB_TYPE.listQuicklist2;
  if (isListpack && reader.length() !== PACKED_NODE) return 0;
  const packed = reader.string();
  const at = isListpack ? LISTPACK_COUNT_AT : ZIPLIST_COUNT_AT;
  return packed.length < at + 2 ? 0 : new Reader(packed, at).littleEndian(2);
}

/** The command that adds the elements of a part to a key; undefined for other values. */
export function commandToAdd(key: Bytes, part: DumpedValue | undefined): Bytes[] | undefined {
  switch (part?.type) {
    case "list":
      return ["RPUSH", key, ...part.items];
    case "set":
      return ["SADD", key, ...part.items];
    case "hash":
      return ["HSET", key, ...part.fields.flatMap(({ name, value }) => [name, value])];
    case "zset":
      return ["ZADD", key, ...part.members.flatMap(({ name, score }) => [scoreText(score), name])];
    default:
      return undefined;
  }
}

function scoreText(score: number): Bytes {
  return Object.is(score, -0) ? "-0" : String(score).replace("Infinity", "inf");
}
