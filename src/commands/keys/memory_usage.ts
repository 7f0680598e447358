import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { NOT_INTEGER, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { KeyRecord } from "../../storage/redis_operations.ts";
import { ELEMENT_BYTES, KEY_BYTES } from "../../storage/types.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { readCommand, SUBCOMMAND_KEY } from "../define.ts";
import { isModuleType, moduleType } from "../module_types.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { EMBEDDED_BYTES_MAX, encodingOf } from "./encoding.ts";
import { legacyElementBytes } from "./legacy.ts";

const SAMPLES_DEFAULT = 5;
/** Redis's approximate memory overhead for a collection. */
const COLLECTION_BYTES = 72;
/** The overhead for each element in a compact encoding. */
const COMPACT_ELEMENT_BYTES = 11;
/** The overhead for each element in a hash table or skip list. */
const TABLE_ELEMENT_BYTES = 64;
const SCORE_BYTES = 8;

/**
 * MEMORY USAGE key [SAMPLES count]
 * SAMPLES has no effect, because the record of a key has the total size of its elements.
 */
function memoryUsageOf(context: DataContext, argv: readonly Bytes[]): Reply {
  let samples = SAMPLES_DEFAULT;
  for (const parser = new OptionParser(argv, 3); !parser.isDone;) {
    if (!parser.accept("samples", 1)) return SYNTAX_ERROR;
    const count = parseOffset(parser.take());
    if (count === undefined) return NOT_INTEGER;
    if (count < 0) return SYNTAX_ERROR;
    samples = count;
  }
  const key = argv[2];
  const record = context.findSilently(key);
  if (record === undefined) return null;
  const keyBytes = keyMemoryBytes(key);
  // A sparse bitmap takes only its stored parts.
  if (record.long !== undefined) return record.dataBytes ?? 0;
  const { type, size } = record;
  if (type === "string") return keyBytes + stringMemoryBytes(record.value);
  const { ops, db } = context;
  const isSampled = !context.isLocal && context.version < SINCE.unsampledMemoryUsage;
  if (isSampled) ops.work.charge(Math.min(samples || Infinity, size) * 3);
  if (isModuleType(type)) {
    return keyBytes + moduleType(type).memoryBytes(ops.collection(db, key, type)!);
  }
  const sampledBytes = isSampled ? legacyElementBytes(context, key, type, samples) : undefined;
  const isTable = ["hashtable", "skiplist"].includes(encodingOf(context, key, record));
  const overheadBytes = isTable ? TABLE_ELEMENT_BYTES : COMPACT_ELEMENT_BYTES;
  const elementsBytes = sampledBytes === undefined
    ? contentBytes(key, record) + overheadBytes * size
    : Math.round((sampledBytes + overheadBytes) * size);
  return keyBytes + COLLECTION_BYTES + elementsBytes;
}

/** The size of all elements of a collection, and of a stream's groups, without overhead. */
function contentBytes(key: Bytes, { type, size, dataBytes }: KeyRecord): number {
  assert(dataBytes !== undefined, "a stored key has a size");
  const scoreBytes = type === "zset" ? SCORE_BYTES : 0;
  return dataBytes - KEY_BYTES - key.length + size * (scoreBytes - ELEMENT_BYTES);
}

/** The memory in bytes that Redis uses for the name of a key. */
function keyMemoryBytes(key: Bytes): number {
  const dictionaryEntryBytes = 24;
  const header = key.length < 32 ? 1 : headerBytes(key);
  return dictionaryEntryBytes + allocatedBytes(key.length + 1 + header);
}

/**
 * The memory in bytes that Redis uses for a string value. Users compare MEMORY USAGE with Redis.
 */
function stringMemoryBytes(value: Bytes): number {
  const objectBytes = 16;
  if (parseInt64(value) !== undefined) return objectBytes;
  const stringBytes = value.length + 1 + headerBytes(value);
  return value.length <= EMBEDDED_BYTES_MAX
    ? allocatedBytes(objectBytes + stringBytes)
    : objectBytes + allocatedBytes(stringBytes);
}

/** The size of the header of a Redis string in bytes. */
function headerBytes(value: Bytes): number {
  if (value.length < 1 << 8) return 3;
  return value.length < 1 << 16 ? 5 : 9;
}

/**
 * The allocator's size class for a size: four classes for each power of two, at least 16 bytes
 * apart.
 */
function allocatedBytes(bytes: number): number {
  if (bytes <= 8) return 8;
  const step = Math.max(16, 2 ** (Math.ceil(Math.log2(bytes)) - 3));
  return Math.ceil(bytes / step) * step;
}

/** The subcommand USAGE of MEMORY. */
export const memoryUsage: DataCommand = readCommand("memory|usage", -3, memoryUsageOf, {
  keys: SUBCOMMAND_KEY,
});
