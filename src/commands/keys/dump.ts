import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, NOT_INTEGER, OK, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { type KeyRecord, NO_EXPIRY } from "../../storage/redis_operations.ts";
import { ID_MAX, ID_ZERO } from "../../storage/streams/id.ts";
import type { HashOperations } from "../../storage/collections/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { dataType, shiftTimes } from "../data_types.ts";
import { FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import {
  dumpVersionOf,
  FOOTER_BYTES,
  hasRightChecksum,
  isKnownVersion,
  isLaterVersion,
  VALKEY_VERSION_MIN,
  withFooter,
} from "../rdb/footer.ts";
import { expiryTimeMs, PXAT } from "./expiry_time.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { parseInt64 } from "../../base/int64.ts";
import { SINCE } from "../../state_versions.ts";
import { readValue } from "../rdb/read.ts";
import { isAmbiguous } from "../rdb/stream_write.ts";
import { DEFAULT_TARGET, type DumpedField, type DumpedValue } from "../rdb/value.ts";
import { valueParts, versionOf, type WrittenValue } from "../rdb/write.ts";
import { legacyDecodePayload, legacyHasRightFooter } from "./legacy.ts";

const BUSY_KEY = new ErrorReply("BUSYKEY Target key name already exists.");
const NEGATIVE_TTL = err("Invalid TTL value, must be >= 0");
const NEGATIVE_IDLE_TIME = err("Invalid IDLETIME value, must be >= 0");
const NO_FREQUENCY = err("Invalid FREQ value, must be >= 0 and <= 255");
export const WRONG_FOOTER = err("DUMP payload version or checksum are wrong");
export const BAD_DATA: ErrorReply = err("Bad data format");

/** DUMP key */
function dump(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.find(argv[1]);
  if (record === undefined) return null;
  return dumpPayload(context, argv[1], record);
}

/** Returns the value of a key in the format that RESTORE accepts. */
export function dumpPayload(context: DataContext, key: Bytes, record: KeyRecord): Bytes {
  chargeWholeValue(context, key, record);
  const value = lazyValueToWrite(context, key, record) ?? valueOf(context, key, record);
  const { work } = context.ops;
  return withFooter(valueParts(value, work), versionOf(value), work);
}

/**
 * Returns a list or stream that is read lazily while it is written, to avoid holding it in memory.
 */
function lazyValueToWrite(
  { ops, db, wall, version }: DataContext,
  key: Bytes,
  { type }: KeyRecord,
): WrittenValue | undefined {
  if (type === "list") {
    return {
      type,
      values: ops.collection(db, key, type)?.values(0) ?? [],
      packsAll: version < SINCE.exactDumps,
    };
  }
  const stream = type === "stream" ? ops.collection(db, key, type) : undefined;
  if (stream === undefined) return undefined;
  const outline = shiftTimes(stream.outline(), wall.offsetMs);
  const whole = () => ({ ...outline, entries: stream.range(ID_ZERO, ID_MAX) });
  // Servers encode elements of certain sizes differently (rdb/back_length.ts), so a stream that has
  // one is written for a specific server. `whole` is called twice because entries can be read once.
  const target = version >= SINCE.exactDumps && isAmbiguous(whole()) ? DEFAULT_TARGET : undefined;
  return { type: "stream", contents: { ...whole(), target } };
}

/** Reads the value of a key without changing it. */
export function valueOf(context: DataContext, key: Bytes, record: KeyRecord): DumpedValue {
  const { ops, db, wall } = context;
  chargeWholeValue(context, key, record);
  const { type } = record;
  if (type === "string") return { type, value: record.value };
  if (type === "hash" && context.version >= SINCE.expiredAsDeleted) {
    return { type, fields: [...dumpedFields(context, ops.collection(db, key, type)!)] };
  }
  const collection = ops.collection(db, key, type);
  assert(collection !== undefined, "a key that exists has a value");
  return dataType(type).dump(collection, wall);
}

/** The unexpired fields of a hash, with their expiries as Unix times. */
export function* dumpedFields(context: DataContext, hash: HashOperations): Generator<DumpedField> {
  for (const [name, field] of hash.entries()) {
    if (!context.isLiving(field)) continue;
    yield { name, value: field.value, expireAtMs: context.wallTimeOf(field.expireAtMs) };
  }
}

/** RESTORE key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency] */
function restore(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseOptions(argv);
  if (options instanceof ErrorReply) return options;
  const [, key, ttlText, payload] = argv;
  const existed = context.find(key) !== undefined;
  if (existed && !options.replace) return BUSY_KEY;
  const ttl = parseInt64(ttlText);
  if (ttl === undefined) return NOT_INTEGER;
  if (ttl < 0) return NEGATIVE_TTL;
  if (!hasRightFooter(context, payload)) return WRONG_FOOTER;
  const value = decodePayload(context, payload);
  if (value === undefined) return BAD_DATA;
  const unit = { seconds: false, relative: !options.absolute };
  const expireAtMs = ttl === 0 ? NO_EXPIRY : expiryTimeMs(ttl, unit, context) ?? NO_EXPIRY;
  const oldType = context.typeToOverwrite(key);
  context.ops.del(context.db, key);
  if (context.isPast(expireAtMs)) {
    if (existed) context.notify("generic", "del", key);
    context.countExpired();
    return OK;
  }
  store(context, key, value);
  if (expireAtMs !== NO_EXPIRY) context.ops.setExpiry(context.db, key, expireAtMs);
  if (options.use !== undefined) context.ops.usage.set(context.db, key, options.use);
  context.notify("generic", "restore", key);
  context.notifyOverwritten(key, oldType);
  return OK;
}

/**
 * Creates a key, which must not exist, with a value as it is encoded in an RDB file of this
 * version. `expireAtMs`: Unix time. Returns false if the value is damaged.
 */
export function loadValue(
  context: DataContext,
  key: Bytes,
  content: Bytes,
  version: number,
  expireAtMs: number | undefined,
): boolean {
  const maker = version >= VALKEY_VERSION_MIN ? "valkey" : "redis";
  const value = readValue(content, maker, /* work */ undefined, context.version);
  if (value === undefined) return false;
  store(context, key, value);
  if (expireAtMs !== undefined) loadExpiry(context, key, expireAtMs);
  return true;
}

/** Sets the expiry of a loaded key from a Unix time. The key stays even if the time has passed. */
export function loadExpiry(context: DataContext, key: Bytes, expireAtMs: number): void {
  const atMs = expiryTimeMs(expireAtMs, PXAT, context) ?? NO_EXPIRY;
  if (atMs !== NO_EXPIRY) context.ops.setExpiry(context.db, key, atMs);
}

interface RestoreOptions {
  replace: boolean;
  /** Whether the TTL argument is a Unix time. */
  absolute: boolean;
  /** The key's LRU or LFU data, which are not replicated state. */
  use: { readonly idleS?: number; readonly uses?: number } | undefined;
}

/** Parses the options of RESTORE. IDLETIME and FREQ exclude each other. */
function parseOptions(argv: readonly Bytes[]): RestoreOptions | ErrorReply {
  const options: RestoreOptions = { replace: false, absolute: false, use: undefined };
  for (const parser = new OptionParser(argv, 4); !parser.isDone;) {
    if (parser.accept("replace")) options.replace = true;
    else if (parser.accept("absttl")) options.absolute = true;
    else if (options.use?.uses === undefined && parser.accept("idletime", 1)) {
      const idleS = parseOffset(parser.take());
      if (idleS === undefined) return NOT_INTEGER;
      if (idleS < 0) return NEGATIVE_IDLE_TIME;
      options.use = { idleS };
    } else if (options.use?.idleS === undefined && parser.accept("freq", 1)) {
      const uses = parseOffset(parser.take());
      if (uses === undefined) return NOT_INTEGER;
      if (uses < 0 || uses > 255) return NO_FREQUENCY;
      options.use = { uses };
    } else return SYNTAX_ERROR;
  }
  return options;
}

/** Whether a payload's checksum is correct. In a known version, all zeros mean "no checksum". */
export function hasRightFooter(context: DataContext, payload: Bytes): boolean {
  if (payload.length < FOOTER_BYTES) return false;
  const version = dumpVersionOf(payload);
  if (isLaterVersion(version) && context.version >= SINCE.laterDumpVersions) {
    return hasRightChecksum(context, payload);
  }
  if (!isKnownVersion(version)) return false;
  if (context.version < SINCE.uncheckedDumps) return legacyHasRightFooter(context, payload);
  return payload.endsWith("\0".repeat(8)) || hasRightChecksum(context, payload);
}

/** Decodes a payload with a valid footer; undefined when the value is invalid. */
export function decodePayload(context: DataContext, payload: Bytes): DumpedValue | undefined {
  const { version, ops } = context;
  if (version < SINCE.laterDumpFormats) return legacyDecodePayload(payload, version);
  const maker = dumpVersionOf(payload) >= VALKEY_VERSION_MIN ? "valkey" : "redis";
  const value = readValue(payload.slice(0, -FOOTER_BYTES), maker, ops.work, version);
  const isTooLate = ({ expireAtMs }: DumpedField) =>
    expireAtMs !== NO_EXPIRY && expireAtMs > Number.MAX_SAFE_INTEGER;
  return value?.type === "hash" && value.fields.some(isTooLate) ? undefined : value;
}

/** Creates the key, which must not exist. */
function store({ ops, db, wall }: DataContext, key: Bytes, value: DumpedValue): void {
  if (value.type === "string") ops.set(db, key, value.value, NO_EXPIRY);
  else dataType(value.type).fill(ops.edit(db, key, value.type), value, wall);
}

/** The commands DUMP and RESTORE. */
export const dumpCommands: readonly Command[] = [
  readCommand("dump", 2, dump, { keys: FIRST_KEY }),
  // Replicas receive the key's content, as they may be unable to read the payload's format.
  writeCommand("restore", -4, restore, { keys: FIRST_KEY, denyOom: true }),
  // Nodes of Redis Cluster send this command for MIGRATE.
  writeCommand("restore-asking", -4, restore, { keys: FIRST_KEY, denyOom: true }),
];

/** Checks that the command may read the whole value. Throws TooMuchMemory. */
function chargeWholeValue(context: DataContext, key: Bytes, record: KeyRecord): void {
  const bytes = wholeBytes(context, key, record);
  context.ops.work.memory.need(bytes);
  context.ops.work.charge(bytes / 8);
}

/** The memory that is counted when a value is read completely. */
export function wholeBytes({ ops, db }: DataContext, key: Bytes, record: KeyRecord): number {
  const stream = record.type === "stream" ? ops.collection(db, key, "stream") : undefined;
  return stream?.countedBytes ?? record.long?.length ?? record.dataBytes ?? 0;
}
