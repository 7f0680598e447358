import { type Int64, parseInt64, UINT64_MAX } from "../../base/int64.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import type { Bytes } from "../../base/bytes.ts";
import {
  err,
  ErrorReply,
  NIL_ARRAY,
  NO_SUCH_KEY,
  NOT_INTEGER,
  OK,
  type Reply,
  SYNTAX_ERROR,
  WRONG_TYPE,
  wrongArity,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import {
  compareIds,
  ID_ZERO,
  idAfter,
  idText,
  isMaxId,
  isZeroId,
  type StreamId,
} from "../../storage/streams/id.ts";
import type { StreamOperations } from "../../storage/streams/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { CHANGES_KEY, FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import {
  type NewId,
  nextIdWrapping,
  parseId,
  parseIds,
  parseRangeEnd,
  parseRangeStart,
} from "./id.ts";
import { EntriesReply } from "./entries_reply.ts";
import { trimWithReferences } from "./references.ts";
import { findAndCountDuplicate, requestIdOf, setInitialLimits } from "./produced.ts";
import { type AddOrTrimOptions, parseAddOrTrim } from "./trim.ts";
import { type Changes, type Commands } from "../rewrite.ts";
import { withIds } from "./rewrites.ts";

const ID_ZERO_ERROR = err("The ID specified in XADD must be greater than 0-0");
const ID_TOO_SMALL = err(
  "The ID specified in XADD is equal or smaller than the target stream top item",
);
const IDS_EXHAUSTED = err(
  "The stream has exhausted the last possible ID, unable to add more items",
);
const ADDED_NEGATIVE = err("entries_added must be positive");
const ID_BELOW_GIVEN_MAX_DELETED = err(
  "The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
);
const ID_BELOW_MAX_DELETED = err(
  "The ID specified in XSETID is smaller than current max_deleted_entry_id",
);
const ID_BELOW_TOP = err("The ID specified in XSETID is smaller than the target stream top item");
const ADDED_BELOW_LENGTH = err(
  "The entries_added specified in XSETID is smaller than the target stream length",
);

/**
 * XADD key [NOMKSTREAM] [KEEPREF|DELREF|ACKED] [IDMPAUTO producer|IDMP producer idempotent-id]
 * [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id field value [field …]
 */
function xadd(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseAddOrTrim(argv, /* isAdd */ true, context.version, context.isFromSource);
  if (options instanceof ErrorReply) return options;
  const words = argv.slice(options.idAt + 1);
  if (words.length < 2 || words.length % 2 === 1) return wrongArity("xadd");
  const { id: requestedId } = options;
  if (requestedId?.ms === 0 && requestedId.seq === 0) return ID_ZERO_ERROR;
  const key = argv[1];
  if (options.noMakeStream && context.find(key) === undefined) return null;
  const stream = context.edit(key, "stream");
  if (stream instanceof ErrorReply) return stream;
  // The idempotency key from IDMP or IDMPAUTO. `stream.produced` has those of earlier requests.
  const idmp = options.produced && requestIdOf(options.produced, words, context.version);
  if (idmp !== undefined && context.isFromSource && context.version >= SINCE.exactReplication) {
    // The replication source has already deduplicated: it sends a new entry with a new ID, and a
    // duplicate request without one.
    const isNew = requestedId?.seq !== undefined &&
      compareIds({ ms: requestedId.ms, seq: requestedId.seq }, stream.lastId) > 0;
    if (!isNew) {
      stream.produced.countDuplicate();
      return null;
    }
  } else {
    const duplicateId = idmp && findAndCountDuplicate(stream, idmp, context.wallMs);
    if (duplicateId !== undefined) return idText(duplicateId);
  }
  const { lastId } = stream;
  if (isMaxId(lastId)) return IDS_EXHAUSTED;
  const id = newId(requestedId, lastId, context.wallMs);
  if (id === undefined || compareIds(id, lastId) <= 0) return ID_TOO_SMALL;
  const isCreated = stream.length === 0 && context.findSilently(key) === undefined;
  stream.append({ ms: id.ms, seq: id.seq, words }, options.limits);
  if (isCreated) setInitialLimits(context, stream);
  if (idmp !== undefined) stream.produced.add(idmp.producer, idmp.iid, id, context.wallMs);
  context.notify("stream", "xadd", key);
  if (applyTrim(context, stream, options) > 0) context.notify("stream", "xtrim", key);
  return idText(id);
}

/** Trims the stream if the options say so. Returns the number of deleted entries. */
function applyTrim(
  { effects, ops }: DataContext,
  stream: StreamOperations,
  { trim, references }: AddOrTrimOptions,
): number {
  if (trim === undefined) return 0;
  return references === "delref" || references === "acked"
    ? trimWithReferences(stream, trim, references, effects, ops.work)
    : stream.trim(trim);
}

/** Returns the ID of a new entry; undefined when no sequence number is left for that time. */
function newId(given: NewId | undefined, lastId: StreamId, nowMs: number): StreamId | undefined {
  if (given === undefined) return nowMs > lastId.ms ? { ms: nowMs, seq: 0 } : idAfter(lastId);
  const { ms, seq } = given;
  if (seq !== undefined) return { ms, seq };
  if (ms !== lastId.ms) return { ms, seq: 0 };
  return lastId.seq === UINT64_MAX ? undefined : nextIdWrapping(lastId);
}

/** XLEN key */
function xlen(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.find(argv[1]);
  if (record === undefined) return 0;
  return record.type === "stream" ? record.size : WRONG_TYPE;
}

/** XRANGE key start end [COUNT count] */
function xrange(context: DataContext, argv: readonly Bytes[]): Reply {
  return rangeReply(context, argv, argv[2], argv[3], /* reverse */ false);
}

/** XREVRANGE key end start [COUNT count] */
function xrevrange(context: DataContext, argv: readonly Bytes[]): Reply {
  return rangeReply(context, argv, argv[3], argv[2], /* reverse */ true);
}

function rangeReply(
  context: DataContext,
  argv: readonly Bytes[],
  startText: Bytes,
  endText: Bytes,
  reverse: boolean,
): Reply {
  const start = parseRangeStart(startText);
  if (start instanceof ErrorReply) return start;
  const end = parseRangeEnd(endText);
  if (end instanceof ErrorReply) return end;
  let count = Infinity;
  for (const parser = new OptionParser(argv, 4); !parser.isDone;) {
    if (!parser.accept("count", 1)) return SYNTAX_ERROR;
    const parsed = parseOffset(parser.take());
    if (parsed === undefined) return NOT_INTEGER;
    count = parsed;
  }
  const stream = context.read(argv[1], "stream");
  if (stream instanceof ErrorReply) return stream;
  if (stream === undefined) return [];
  if (count <= 0) return NIL_ARRAY;
  if (compareIds(start, end) > 0) return [];
  const entries = new EntriesReply(context);
  stream.visitRange(start, end, reverse, (entry) => {
    entries.add(entry);
    return entries.length < count;
  });
  return entries.finish();
}

/** XDEL key id [id ...] */
function xdel(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, key] = argv;
  if (context.find(key) === undefined) return 0;
  const stream = context.edit(key, "stream");
  if (stream instanceof ErrorReply) return stream;
  const ids = parseIds(argv, 2);
  if (ids instanceof ErrorReply) return ids;
  let count = 0;
  for (const id of ids) if (stream.remove(id)) count++;
  if (count > 0) context.notify("stream", "xdel", key);
  return count;
}

/** The no-op check of XDEL: none of the entries exists. */
function xdelNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const stream = context.read(argv[1], "stream");
  if (stream instanceof ErrorReply) return stream;
  if (stream === undefined) return 0;
  const ids = parseIds(argv, 2);
  if (ids instanceof ErrorReply) return ids;
  return ids.some((id) => stream.has(id)) ? undefined : 0;
}

/** XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count] [KEEPREF|DELREF|ACKED] */
function xtrim(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseAddOrTrim(argv, /* isAdd */ false, context.version, context.isFromSource);
  if (options instanceof ErrorReply) return options;
  const [, key] = argv;
  if (context.find(key) === undefined) return 0;
  const stream = context.edit(key, "stream");
  if (stream instanceof ErrorReply) return stream;
  const count = applyTrim(context, stream, options);
  if (count > 0) context.notify("stream", "xtrim", key);
  return count;
}

/** The no-op check of XTRIM: it would keep the oldest entry, and therefore all entries. */
function xtrimNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const options = parseAddOrTrim(argv, /* isAdd */ false, context.version);
  if (options instanceof ErrorReply) return options;
  const stream = context.read(argv[1], "stream");
  if (stream instanceof ErrorReply) return stream;
  const first = stream?.first;
  const { trim, references = "keepref" } = options;
  if (stream === undefined || first === undefined || trim === undefined) return 0;
  // An approximate trim removes only whole nodes, except with DELREF and ACKED. `live` is the
  // number of a node's entries that are not deleted.
  const node = trim.isApproximate && references === "keepref" ? stream.nodeOf(first) : undefined;
  const removes = "lengthMax" in trim
    ? stream.length - (node?.live ?? 1) >= trim.lengthMax
    : compareIds(node?.lastId ?? first, trim.minId) < 0;
  return removes ? undefined : 0;
}

/** XSETID key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id] */
function xsetid(context: DataContext, argv: readonly Bytes[]): Reply {
  const lastId = parseId(argv[2]);
  if (lastId instanceof ErrorReply) return lastId;
  let entriesAdded: Int64 | undefined;
  let maxDeletedId = ID_ZERO;
  for (const parser = new OptionParser(argv, 3); !parser.isDone;) {
    if (parser.accept("entriesadded", 1)) {
      entriesAdded = parseInt64(parser.take());
      if (entriesAdded === undefined) return NOT_INTEGER;
      if (entriesAdded < 0) return ADDED_NEGATIVE;
    } else if (parser.accept("maxdeletedid", 1)) {
      const id = parseId(parser.take());
      if (id instanceof ErrorReply) return id;
      if (compareIds(lastId, id) < 0) return ID_BELOW_GIVEN_MAX_DELETED;
      maxDeletedId = id;
    } else return SYNTAX_ERROR;
  }
  if (context.find(argv[1]) === undefined) return NO_SUCH_KEY;
  const stream = context.edit(argv[1], "stream");
  if (stream instanceof ErrorReply) return stream;
  // Redis 7.0 accepts such an ID, so a replication source may send one.
  const isChecked = context.version >= SINCE.redis88Arguments && !context.isFromSource;
  if (isChecked && compareIds(lastId, stream.maxDeletedId) < 0) return ID_BELOW_MAX_DELETED;
  if (stream.lastEntryId !== undefined) {
    if (compareIds(lastId, stream.lastEntryId) < 0) return ID_BELOW_TOP;
    if (entriesAdded !== undefined && stream.length > entriesAdded) return ADDED_BELOW_LENGTH;
  }
  stream.setCounters({
    lastId,
    ...(entriesAdded === undefined ? {} : { entriesAdded }),
    ...(isZeroId(maxDeletedId) ? {} : { maxDeletedId }),
  });
  context.notify("stream", "xsetid", argv[1]);
  return OK;
}

/** XADD with the entry's actual ID, and the trimming that it has caused. */
function rewriteAdd(
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
  { isOfGroups, trimmed }: Changes,
): Commands | undefined {
  // Only metadata has changed, because an earlier request with the same IDMP has added the entry.
  if (isOfGroups) return [];
  const options = parseAddOrTrim(argv, /* isAdd */ true, context.version, context.isFromSource);
  if (options instanceof ErrorReply || typeof reply !== "string") return undefined;
  const trim = trimCommands(context, argv[1], options, trimmed);
  const add = ["XADD", argv[1], reply, ...argv.slice(options.idAt + 1)];
  return trim && [add, ...trim];
}

/**
 * Replicates XTRIM as an exact trim, because a replica with other node sizes would trim `~`
 * differently.
 */
function rewriteTrim(
  argv: readonly Bytes[],
  _reply: Reply,
  context: DataContext,
  { trimmed }: Changes,
): Commands | undefined {
  const options = parseAddOrTrim(argv, /* isAdd */ false, context.version, context.isFromSource);
  return options instanceof ErrorReply
    ? undefined
    : trimCommands(context, argv[1], options, trimmed);
}

function trimCommands(
  context: DataContext,
  key: Bytes,
  { trim, references }: AddOrTrimOptions,
  trimmed: readonly StreamId[],
): Commands | undefined {
  if (trim === undefined) return [];
  const stream = context.ops.collection(context.db, key, "stream")!;
  const { first } = stream;
  // ACKED leaves the entries that are still needed, and continues after them.
  const idsAfterFirst = trimmed.filter((id) => first !== undefined && compareIds(id, first) > 0);
  const groups = references === "delref" ? stream.groups() : [];
  // If the commands would be too large, replicas get a full sync instead.
  if (context.effects?.admits(groups.length * trimmed.length * ITEM_BYTES) === false) return [];
  return [
    trimToFirst(context, key),
    ...withIds(["XDEL", key], idsAfterFirst),
    ...groups.flatMap(({ name }) => withIds(["XACK", key, name], trimmed)),
  ];
}

function trimToFirst({ ops, db }: DataContext, key: Bytes): readonly Bytes[] {
  const first = ops.collection(db, key, "stream")?.first;
  if (first === undefined) return ["XTRIM", key, "MAXLEN", "=", "0"];
  return ["XTRIM", key, "MINID", "=", idText(first)];
}

/**
 * Replicates XSETID verbatim, unless its id is below a deleted entry, which newer servers reject.
 */
function rewriteSetId(
  argv: readonly Bytes[],
  _reply: Reply,
  { ops, db }: DataContext,
): Commands | undefined {
  const { lastId, maxDeletedId } = ops.collection(db, argv[1], "stream")!;
  return compareIds(lastId, maxDeletedId) < 0 ? undefined : [argv];
}

/** The commands on the entries of a stream. */
export const streamCommands: readonly Command[] = [
  writeCommand("xadd", -5, xadd, {
    keys: FIRST_KEY,
    denyOom: true,
    rewrite: rewriteAdd,
    usesNodeLimits: true,
  }),
  readCommand("xlen", 2, xlen, { keys: FIRST_KEY }),
  readCommand("xrange", -4, xrange, { keys: FIRST_KEY }),
  readCommand("xrevrange", -4, xrevrange, { keys: FIRST_KEY }),
  writeCommand("xdel", -3, xdel, { ...CHANGES_KEY, noopReply: xdelNoop }),
  writeCommand("xtrim", -4, xtrim, {
    keys: FIRST_KEY,
    rewrite: rewriteTrim,
    noopReply: xtrimNoop,
    usesNodeLimits: true,
  }),
  writeCommand("xsetid", -3, xsetid, {
    keys: FIRST_KEY,
    denyOom: true,
    rewrite: rewriteSetId,
  }),
];
