import type { Bytes } from "../../base/bytes.ts";
import { BulkWriter } from "../../resp/bulk_writer.ts";
import {
  err,
  ErrorReply,
  NIL_ARRAY,
  NO_SUCH_KEY,
  NOT_INTEGER,
  OK,
  type Reply,
  SYNTAX_ERROR,
  wrongArity,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { ListEnd, ListOperations } from "../../storage/collections/types.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  ADDS_TO_KEY,
  CHANGES_KEY,
  type DataRun,
  FIRST_KEY,
  ifMissing,
  ifNothingToPop,
  readCommand,
  writeCommand,
} from "../define.ts";
import { NOT_NEGATABLE, optionName, parseOffset, parsePositive } from "../parse.ts";
import { putBackElements } from "../put_back.ts";

const INDEX_OUT_OF_RANGE = err("index out of range");
/** The longest range that LRANGE meters in advance. A longer one is metered while it is read. */
const METERED_AHEAD_MAX = 4096;
/**
 * If LTRIM drops more elements than this and keeps few, it stores the rest as a new list, which is
 * faster than removing the others.
 */
const TRIM_REBUILD_MIN = 10_000;

/** LPUSH|RPUSH|LPUSHX|RPUSHX key element [element ...] */
function push(end: ListEnd, onlyExisting: boolean): DataRun {
  return (context, argv) => {
    const list = context.edit(argv[1], "list");
    if (list instanceof ErrorReply) return list;
    if (onlyExisting && list.length === 0) return 0;
    if (end === "tail" && argv.length > 3) list.append(argv.slice(2));
    else for (let i = 2; i < argv.length; i++) list.push(end, argv[i]);
    notifyPush(context, argv[1], end);
    return list.length;
  };
}

/** LPOP|RPOP key [count] */
function pop(end: ListEnd): DataRun {
  return (context, argv) => {
    if (argv.length > 3) return wrongArity(end === "head" ? "lpop" : "rpop");
    const count = argv.length === 3 ? parsePositive(argv[2]) : undefined;
    if (count instanceof ErrorReply) return count;
    const list = context.edit(argv[1], "list");
    if (list instanceof ErrorReply) return list;
    if (list.length === 0) return count === undefined ? null : NIL_ARRAY;
    if (count !== undefined) return popMany(context, argv[1], list, end, count);
    const value = list.pop(end);
    notifyPop(context, argv[1], end, list);
    return value;
  };
}

/** Removes and returns up to `count` elements from one end of the list, in the order of removal. */
export function popMany(
  context: DataContext,
  key: Bytes,
  list: ListOperations,
  end: ListEnd,
  count: number,
): Bytes[] {
  if (count === 0) return [];
  const popped = list.take(end, Math.min(count, list.length));
  notifyPop(context, key, end, list);
  return popped;
}

/** Sends the keyspace event for elements pushed to one end of a list. */
export function notifyPush(context: DataContext, key: Bytes, end: ListEnd): void {
  context.notify("list", end === "head" ? "lpush" : "rpush", key);
}

/** Sends the keyspace events for elements popped from one end of a list. */
export function notifyPop(
  context: DataContext,
  key: Bytes,
  end: ListEnd,
  list: ListOperations,
): void {
  context.notify("list", end === "head" ? "lpop" : "rpop", key);
  if (list.length === 0) context.notify("generic", "del", key);
}

/** LLEN key */
function llen(context: DataContext, argv: readonly Bytes[]): Reply {
  const list = context.read(argv[1], "list");
  if (list instanceof ErrorReply) return list;
  return list === undefined ? 0 : list.length;
}

/** LINDEX key index */
function lindex(context: DataContext, argv: readonly Bytes[]): Reply {
  const list = context.read(argv[1], "list");
  if (list === undefined) return null;
  if (list instanceof ErrorReply) return list;
  const index = parseIndex(list, argv[2]);
  if (index === INDEX_OUT_OF_RANGE) return null;
  return index instanceof ErrorReply ? index : list.at(index);
}

/** LSET key index element */
function lset(context: DataContext, argv: readonly Bytes[]): Reply {
  const list = context.edit(argv[1], "list");
  if (list instanceof ErrorReply) return list;
  if (list.length === 0) return NO_SUCH_KEY;
  const index = parseIndex(list, argv[2]);
  if (index instanceof ErrorReply) return index;
  list.replace(index, argv[3]);
  context.notify("list", "lset", argv[1]);
  return OK;
}

/** Parses an index; negative ones count from the tail. */
function parseIndex(list: ListOperations, text: Bytes): number | ErrorReply {
  const index = parseOffset(text);
  if (index === undefined) return NOT_INTEGER;
  const fromHead = index < 0 ? list.length + index : index;
  return fromHead < 0 || fromHead >= list.length ? INDEX_OUT_OF_RANGE : fromHead;
}

interface Range {
  readonly start: number;
  readonly stop: number;
}

/** Parses the range in argv[2] and argv[3], without resolving negative indexes. */
function parseRange(argv: readonly Bytes[]): Range | ErrorReply {
  const start = parseOffset(argv[2]);
  const stop = parseOffset(argv[3]);
  return start === undefined || stop === undefined ? NOT_INTEGER : { start, stop };
}

/**
 * Resolves negative indexes and limits the range to the list. The range is empty if start > stop.
 */
function clip({ start, stop }: Range, length: number): Range {
  return {
    start: Math.max(0, start < 0 ? length + start : start),
    stop: Math.min(length - 1, stop < 0 ? length + stop : stop),
  };
}

/** LRANGE key start stop */
function lrange(context: DataContext, argv: readonly Bytes[]): Reply {
  const range = parseRange(argv);
  if (range instanceof ErrorReply) return range;
  const list = context.read(argv[1], "list");
  if (list === undefined) return [];
  if (list instanceof ErrorReply) return list;
  const { start, stop } = clip(range, list.length);
  const isLong = stop - start >= METERED_AHEAD_MAX;
  const writer = new BulkWriter();
  for (const run of isLong ? list.runs(start, stop - start + 1) : list.rangeRuns(start, stop)) {
    if (isLong) context.chargeRun(run, "values");
    writer.addAll(run.bytes, run.valueStarts, run.valueEnds, run.count);
  }
  return writer.finish("array", Math.max(0, stop - start + 1));
}

/** LTRIM key start stop */
function ltrim(context: DataContext, argv: readonly Bytes[]): Reply {
  const range = parseRange(argv);
  if (range instanceof ErrorReply) return range;
  const list = context.edit(argv[1], "list");
  if (list instanceof ErrorReply) return list;
  if (list.length === 0) return OK;
  const { start, stop } = clip(range, list.length);
  const keptCount = Math.max(0, stop - start + 1);
  const droppedCount = list.length - keptCount;
  const keepsFew = keptCount > 0 && droppedCount > TRIM_REBUILD_MIN && droppedCount > keptCount * 2;
  const values = keepsFew ? valuesToRebuild(context, list, start, keptCount) : undefined;
  if (keptCount === 0) context.ops.del(context.db, argv[1]);
  else if (values !== undefined) replaceList(context, argv[1], values);
  else {
    list.drop("tail", list.length - 1 - stop);
    list.drop("head", start);
  }
  context.notify("list", "ltrim", argv[1]);
  if (keptCount === 0) context.notify("generic", "del", argv[1]);
  return OK;
}

/** The no-op check of LTRIM: the key does not exist. */
function ltrimNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  if (context.find(argv[1]) !== undefined) return undefined;
  return parseRange(argv) instanceof ErrorReply ? undefined : OK;
}

/**
 * Replaces the elements of a list but keeps its expiry. The time does not depend on the old length.
 */
function replaceList(context: DataContext, key: Bytes, values: readonly Bytes[]): void {
  const expireAtMs = context.find(key)?.expireAtMs ?? NO_EXPIRY;
  storeList(context, key, values, /* existed */ true);
  if (expireAtMs !== NO_EXPIRY) context.ops.setExpiry(context.db, key, expireAtMs);
}

/** Replaces a key of any type by a list without expiry. Deletes the key if there are no values. */
export function storeList(
  context: DataContext,
  key: Bytes,
  values: readonly Bytes[],
  existed: boolean,
): void {
  context.checkMemoryFor(values.reduce((bytes, value) => bytes + ITEM_BYTES + value.length, 0));
  context.replace(key, existed, () => context.ops.edit(context.db, key, "list").append(values));
}

/** LINSERT key BEFORE|AFTER pivot element */
function linsert(context: DataContext, argv: readonly Bytes[]): Reply {
  const where = optionName(argv[2]);
  if (where !== "before" && where !== "after") return SYNTAX_ERROR;
  const list = context.edit(argv[1], "list");
  if (list instanceof ErrorReply) return list;
  if (list.length === 0) return 0;
  const [index] = list.offsetsOf(argv[3], /* reverse */ false);
  if (index === undefined) return -1;
  list.insert(where === "before" ? index : index + 1, argv[4]);
  context.notify("list", "linsert", argv[1]);
  return list.length;
}

/** -2^63, which has no positive counterpart. */
export const COUNT_TOO_LOW = "-9223372036854775808";

/** LREM key count element */
function lrem(context: DataContext, argv: readonly Bytes[]): Reply {
  const count = parseOffset(argv[2]);
  if (count === undefined) return NOT_INTEGER;
  // Redis 7.0 accepts this count, so a replication source may send it.
  if (argv[2] === COUNT_TOO_LOW && !context.isFromSource) return NOT_NEGATABLE;
  const list = context.edit(argv[1], "list");
  if (list instanceof ErrorReply) return list;
  const limit = count === 0 ? list.length : Math.abs(count);
  const removed = list.removeEqual(argv[3], limit, /* reverse */ count < 0);
  if (removed === 0) return 0;
  context.notify("list", "lrem", argv[1]);
  if (list.length === 0) context.notify("generic", "del", argv[1]);
  return removed;
}

/** The no-op check of LREM: the key does not exist. */
function lremNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  if (context.find(argv[1]) !== undefined) return undefined;
  return parseOffset(argv[2]) === undefined || argv[2] === COUNT_TOO_LOW ? undefined : 0;
}

/** The commands on lists, except those of search.ts, move.ts and blocking.ts. */
export const listCommands: readonly Command[] = [
  writeCommand("lpush", -3, push("head", /* onlyExisting */ false), ADDS_TO_KEY),
  writeCommand("rpush", -3, push("tail", /* onlyExisting */ false), ADDS_TO_KEY),
  writeCommand("lpushx", -3, push("head", /* onlyExisting */ true), {
    ...ADDS_TO_KEY,
    noopReply: ifMissing(0),
  }),
  writeCommand("rpushx", -3, push("tail", /* onlyExisting */ true), {
    ...ADDS_TO_KEY,
    noopReply: ifMissing(0),
  }),
  writeCommand("lpop", -2, pop("head"), {
    ...CHANGES_KEY,
    putBack: putBackElements("LPUSH"),
    noopReply: ifNothingToPop(null, NIL_ARRAY),
  }),
  writeCommand("rpop", -2, pop("tail"), {
    ...CHANGES_KEY,
    putBack: putBackElements("RPUSH"),
    noopReply: ifNothingToPop(null, NIL_ARRAY),
  }),
  readCommand("llen", 2, llen, { keys: FIRST_KEY }),
  readCommand("lindex", 3, lindex, { keys: FIRST_KEY }),
  writeCommand("lset", 4, lset, ADDS_TO_KEY),
  readCommand("lrange", 4, lrange, { keys: FIRST_KEY }),
  writeCommand("ltrim", 4, ltrim, { ...CHANGES_KEY, noopReply: ltrimNoop }),
  writeCommand("linsert", 5, linsert, ADDS_TO_KEY),
  writeCommand("lrem", 4, lrem, { ...CHANGES_KEY, noopReply: lremNoop }),
];

/** The elements that LTRIM stores again as a new list; undefined if they need too much memory. */
function valuesToRebuild(
  { version, memoryBytes }: DataContext,
  list: ListOperations,
  start: number,
  count: number,
): Bytes[] | undefined {
  if (version >= SINCE.commandMemoryLimit && count > TRIM_REBUILD_MIN) return undefined;
  if (version < SINCE.countedCopies) return list.range(start, start + count - 1);
  const values: Bytes[] = [];
  let bytesLeft = memoryBytes / 4;
  for (const value of list.values(start)) {
    bytesLeft -= ITEM_BYTES + value.length;
    if (bytesLeft < 0) return undefined;
    values.push(value);
    if (values.length === count) break;
  }
  return values;
}
