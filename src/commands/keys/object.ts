import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { KeyRecord } from "../../storage/redis_operations.ts";
import type { Command, DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { dataType, type MemoryEstimate } from "../data_types.ts";
import { readCommand, SUBCOMMAND_KEY } from "../define.ts";
import { container, localCommand } from "../define_local.ts";
import { helpReply } from "../help.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { EMBEDDED_BYTES_MAX, encodingOf } from "./encoding.ts";
import { idleSecondsOf } from "./use_elsewhere.ts";

const NO_LFU = err(
  "An LFU maxmemory policy is not selected, access frequency not tracked. Please note that " +
    "when switching between policies at runtime LRU and LFU data will take some time to adjust.",
);

const NO_LRU = err(
  "An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching " +
    "between policies at runtime LRU and LFU data will take some time to adjust.",
);

const NO_FREQUENCY_IN_LOG = err(
  "OBJECT FREQ is unknown in a script that may write, because nodes differ in it: call it with " +
    "EVAL_RO or FCALL_RO, under an LFU maxmemory policy",
);

const HELP = helpReply("OBJECT", [
  "ENCODING <key>",
  "    Return the kind of internal representation used in order to store the value",
  "    associated with a <key>.",
  "FREQ <key>",
  "    Return the access frequency index of the <key>. The returned integer is",
  "    proportional to the logarithm of the recent access frequency of the key.",
  "IDLETIME <key>",
  "    Return the idle time of the <key>, that is the approximated number of",
  "    seconds elapsed since the last access to the key.",
  "REFCOUNT <key>",
  "    Return the number of references of the value associated with the specified",
  "    <key>.",
]);

/** OBJECT ENCODING key */
function encoding(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.findSilently(argv[2]);
  return record === undefined ? null : encodingOf(context, argv[2], record);
}

/**
 * OBJECT FREQ key: the highest counter of the nodes that serve the client. A script in the log gets
 * an error, because nodes may differ.
 */
function freq(context: DataContext, argv: readonly Bytes[]): Reply {
  if (context.findSilently(argv[2]) === undefined) return null;
  const { ops, db } = context;
  const isInLoggedScript = context.isInScript && !context.isLocal;
  if (isInLoggedScript && context.version >= SINCE.unknownKeyUse) return NO_FREQUENCY_IN_LOG;
  if (!context.isLocal || !ops.usage.use.isCountedIn(db)) return NO_LFU;
  const others = context.keyUseElsewhere?.find(db, argv[2]);
  if (others instanceof ErrorReply) return others;
  // All nodes count the writes, so the logarithmic counters cannot be added.
  return Math.max(ops.usage.frequency(db, argv[2]), others?.uses ?? 0);
}

/**
 * OBJECT IDLETIME key: from the nodes that serve the client. In the log, where all nodes must
 * agree, the result is 0, which is replaced before a script receives it (scripting/idle_time.ts).
 */
function idletime(context: DataContext, argv: readonly Bytes[]): Reply {
  if (context.findSilently(argv[2]) === undefined) return null;
  const { ops, db, isLocal, keyUseElsewhere } = context;
  if (!isLocal) return 0;
  if (ops.usage.use.isCountedIn(db)) return NO_LRU;
  return idleSecondsOf(ops, db, argv[2], keyUseElsewhere);
}

/** OBJECT REFCOUNT key */
function refcount(context: DataContext, argv: readonly Bytes[]): Reply {
  return context.findSilently(argv[2]) === undefined ? null : 1;
}

/** MEMORY USAGE key [SAMPLES count] */
function memoryUsageOf(context: DataContext, argv: readonly Bytes[]): Reply {
  let samples = SAMPLES_DEFAULT;
  for (const parser = new OptionParser(argv, 3); !parser.isDone;) {
    if (!parser.accept("samples", 1)) return SYNTAX_ERROR;
    const count = parseOffset(parser.take());
    if (count === undefined) return NOT_INTEGER;
    if (count < 0) return SYNTAX_ERROR;
    samples = count;
  }
  const record = context.findSilently(argv[2]);
  if (record === undefined) return null;
  const keyBytes = keyMemoryBytes(argv[2]);
  // A sparse bitmap takes only its stored parts.
  if (record.long !== undefined) return record.dataBytes ?? 0;
  const { type } = record;
  if (type === "string") return keyBytes + stringMemoryBytes(record.value);
  const collection = context.ops.collection(context.db, argv[2], type);
  assert(collection !== undefined, "a key that exists has a value");
  context.ops.work.charge(Math.min(samples || Infinity, record.size) * 3);
  const estimate = memoryEstimate(context, argv[2], record, samples);
  return keyBytes + dataType(type).memoryBytes(collection, estimate);
}

/** The default of SAMPLES for MEMORY USAGE. */
const SAMPLES_DEFAULT = 5;
/** Redis's approximate memory overhead for a collection. */
const COLLECTION_BYTES = 72;
/** The overhead for each element in a compact encoding. */
const COMPACT_ELEMENT_BYTES = 11;
/** The overhead for each element in a hash table or skip list. */
const ELEMENT_BYTES = 64;
const NUMBER_BYTES = 8;

/** Redis's approximate memory for a collection, from its first `samples` elements; 0: all. */
function memoryEstimate(
  context: DataContext,
  key: Bytes,
  record: KeyRecord,
  samples: number,
): MemoryEstimate {
  return (elements) => {
    let bytes = 0;
    let count = 0;
    for (const element of elements) {
      for (const part of element) bytes += typeof part === "string" ? part.length : NUMBER_BYTES;
      if (++count === samples) break;
    }
    const isTable = ["hashtable", "skiplist"].includes(encodingOf(context, key, record));
    const mean = bytes / Math.max(1, count) + (isTable ? ELEMENT_BYTES : COMPACT_ELEMENT_BYTES);
    return COLLECTION_BYTES + Math.round(mean * record.size);
  };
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

/** The commands that inspect a value. */
export const objectCommands: readonly Command[] = [
  container("object", [
    readCommand("object|encoding", 3, encoding, { keys: SUBCOMMAND_KEY }),
    readCommand("object|freq", 3, freq, { keys: SUBCOMMAND_KEY }),
    readCommand("object|idletime", 3, idletime, { keys: SUBCOMMAND_KEY }),
    readCommand("object|refcount", 3, refcount, { keys: SUBCOMMAND_KEY }),
    localCommand("object|help", 2, () => HELP),
  ]),
];
