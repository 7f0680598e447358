import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, KeyedReply, NIL_ARRAY, type Reply } from "../../resp/reply.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import {
  compareIds,
  ID_MAX,
  idOf,
  idText,
  isMaxId,
  type StreamId,
} from "../../storage/streams/id.ts";
import {
  type PendingEntry,
  type StreamEntry,
  type StreamGroup,
  type StreamOperations,
} from "../../storage/streams/types.ts";
import type { DataContext } from "../data_context.ts";
import { noGroup, quoted } from "../help.ts";
import { blockingCommand } from "../waiting.ts";
import { Waiting } from "../waiting_part.ts";
import type { Command } from "../command.ts";
import { advanceReadCount, nextDeliveryCount, signedOf } from "./counters.ts";
import { entryReply, nextIdWrapping, parseId } from "./id.ts";
import { blockMsOf, conditionOf, LEGACY_BLOCKED_COUNT, readMayWait } from "./read.ts";
import { hasBlockOption, parseRead, type ReadRequest } from "./read_arguments.ts";
import type { Commands } from "../rewrite.ts";
import { headerBytes, ReplyBounds } from "./reply_bounds.ts";
import { claimCommands, setIdCommand } from "./rewrites.ts";
import { pushAll } from "../../base/arrays.ts";
import { SINCE } from "../../state_versions.ts";

/**
 * The minimum interval at which empty reads update a consumer's seen time. Updates are rare because
 * each one needs a log entry.
 */
const SEEN_UPDATE_INTERVAL_MS = 1000;

/** A stream and the ID to read from. ID_MAX: the entries that the group has not read yet. */
interface Source {
  readonly key: Bytes;
  readonly id: StreamId;
}

/**
 * XREADGROUP GROUP group consumer [COUNT count] [MAXCOUNT count] [MAXSIZE bytes]
 * [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] STREAMS key [key ...] id [id ...]
 */
function xreadgroup(context: DataContext, argv: readonly Bytes[]): Reply | Waiting {
  const request = parseRead(argv, /* ofGroup */ true);
  if (request instanceof ErrorReply) return request;
  const { keys, blockMs } = request;
  const { wokenBy } = context;
  if (wokenBy !== undefined && context.version < SINCE.wakeOnAllKeys) {
    return legacyServeWoken(context, request, wokenBy) ?? new Waiting(keys, 0);
  }
  const sources: Source[] = [];
  for (let at = 0; at < keys.length; at++) {
    const key = keys[at];
    const id = sourceId(context, request, key, request.ids[at]);
    if (id instanceof ErrorReply) return id;
    sources.push({ key, id });
  }
  const found: [Bytes, Reply][] = [];
  const bounds = new ReplyBounds(request.countMax, request.bytesMax);
  for (const { key, id } of sources) {
    if (!bounds.isReached && wokenBy === undefined) {
      recordAttempt(context, key, request.group, request.consumer);
    }
    const entries = readSource(context, request, key, id, request.count, bounds);
    if (entries !== undefined) found.push([key, entries]);
  }
  if (found.length > 0) return new KeyedReply(found);
  if (blockMs === undefined) return NIL_ARRAY;
  // The client stays blocked with its original timeout.
  if (wokenBy !== undefined) return new Waiting(keys, 0);
  return new Waiting(keys, blockMs, /* argv */ undefined, msUntilClaimable(context, argv));
}

/**
 * With CLAIM: the milliseconds until the oldest pending entry can be claimed. Otherwise undefined.
 */
function msUntilClaimable(context: DataContext, argv: readonly Bytes[]): number | undefined {
  const request = parseRead(argv, /* ofGroup */ true);
  if (request instanceof ErrorReply || request.claimMs === undefined) return undefined;
  const { keys, group, claimMs } = request;
  let deliveredAtMs = context.nowMs;
  for (const key of keys) {
    const stream = context.read(key, "stream");
    if (stream === undefined || stream instanceof ErrorReply) continue;
    for (const entry of stream.group(group)?.byDelivery() ?? []) {
      if (!stream.has(entry)) continue;
      deliveredAtMs = Math.min(deliveredAtMs, entry.deliveredAtMs);
      break;
    }
  }
  return Math.max(0, Number(claimMs) - (context.nowMs - deliveredAtMs));
}

/** The no-op check of XREADGROUP without BLOCK. */
function xreadgroupNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const request = parseRead(argv, /* ofGroup */ true);
  if (request instanceof ErrorReply) return request;
  return request.blockMs === undefined ? emptyReply(context, request) : undefined;
}

/** The `idleWait` of XREADGROUP. With CLAIM, it may be served without a change of a key. */
function idleRead(context: DataContext, argv: readonly Bytes[]): Waiting | undefined {
  const request = parseRead(argv, /* ofGroup */ true);
  if (request instanceof ErrorReply || request.claimMs !== undefined) return undefined;
  const { keys, blockMs } = request;
  const blocks = blockMs !== undefined && emptyReply(context, request) === NIL_ARRAY;
  return blocks ? new Waiting(keys, blockMs) : undefined;
}

/** The reply to a request that finds no new, idle or pending entry, and so changes nothing. */
function emptyReply(context: DataContext, request: ReadRequest): Reply | undefined {
  const { keys, ids, consumer, claimMs } = request;
  const histories: [Bytes, Reply][] = [];
  for (const [at, key] of keys.entries()) {
    const id = sourceId(context, request, key, ids[at]);
    if (id instanceof ErrorReply) return id;
    const stream = context.read(key, "stream") as StreamOperations;
    const group = stream.group(request.group)!;
    if (!notePoll(context, key, group, consumer)) return undefined;
    if (isMaxId(id)) {
      const { lastEntryId } = stream;
      if (lastEntryId !== undefined && compareIds(lastEntryId, group.lastId) > 0) return undefined;
      const idle = claimMs === undefined
        ? []
        : idleEntries(context, stream, request.group, claimMs, /* count */ 1);
      if (idle.length > 0) return undefined;
    } else {
      const [pending] = group.pendingFrom(nextIdWrapping(id), consumer);
      if (pending !== undefined) return undefined;
      histories.push([key, []]);
    }
  }
  return histories.length > 0 ? new KeyedReply(histories) : NIL_ARRAY;
}

function meaninglessIdError(id: Bytes): ErrorReply {
  return err(
    `The ${id} ID is meaningless in the context of XREADGROUP: you want to read the history of ` +
      `this consumer by specifying a proper ID, or use the > ID to get new messages. The ${id} ID ` +
      "would just return an empty result set.",
  );
}

/** Checks a stream and its group, and returns the ID to read from. */
function sourceId(
  context: DataContext,
  { group }: ReadRequest,
  key: Bytes,
  text: Bytes,
): StreamId | ErrorReply {
  const stream = context.read(key, "stream");
  if (stream instanceof ErrorReply) return stream;
  if (stream?.group(group) === undefined) {
    return noGroup(
      `No such key '${quoted(key)}' or consumer group '${quoted(group)}' in XREADGROUP with ` +
        "GROUP option",
    );
  }
  if (text === "$" || (text === "+" && context.version >= SINCE.redis88Arguments)) {
    return meaninglessIdError(text);
  }
  return text === ">" ? ID_MAX : parseId(text);
}

/**
 * Returns the entries of one stream for a consumer; undefined, without any change, if there are
 * none or no more may be returned.
 */
function readSource(
  context: DataContext,
  { group: groupName, consumer, noAck, claimMs }: ReadRequest,
  key: Bytes,
  id: StreamId,
  count: number,
  bounds: ReplyBounds,
): Reply[] | undefined {
  if (bounds.isReached) return undefined;
  const readsNew = isMaxId(id);
  // Open the stream for editing only below, because a read that finds nothing changes nothing.
  const existing = context.read(key, "stream");
  if (existing === undefined || existing instanceof ErrorReply) return undefined;
  const lastDeliveredId = existing.group(groupName)?.lastId;
  if (lastDeliveredId === undefined) return undefined;
  const idle = readsNew && claimMs !== undefined
    ? idleEntries(context, existing, groupName, claimMs, count)
    : [];
  const { lastEntryId } = existing;
  const hasNew = lastEntryId !== undefined && compareIds(lastEntryId, lastDeliveredId) > 0;
  if (readsNew && !hasNew && idle.length === 0) return undefined;
  bounds.beginStream(key);
  if (bounds.isReached) return undefined;
  const stream = context.edit(key, "stream");
  const group = stream instanceof ErrorReply ? undefined : stream.group(groupName);
  if (stream instanceof ErrorReply || group === undefined) return undefined;
  // A consumer counts as active when entries become pending for it.
  const getsPending = context.version < SINCE.redis88Streams || !noAck || idle.length > 0;
  touchConsumer(context, key, group, consumer, readsNew && getsPending);
  if (!readsNew) {
    return readHistory(context, stream, group, consumer, nextIdWrapping(id), count, bounds);
  }
  const claimed: Reply[] = [];
  for (const pending of idle) {
    if (bounds.isReached) break;
    claimed.push(claim(context, stream, group, consumer, pending, bounds));
  }
  const isCountReached = claimed.length > 0 && claimed.length === count;
  // With CLAIM, each new entry is followed by an idle time and a delivery count, both 0.
  const claimFieldBytes = claimMs === undefined ? 0 : 2 * headerBytes(0);
  const newCountMax = count === 0 ? 0 : count - claimed.length;
  const entries = isCountReached || !hasNew
    ? []
    : takeNewEntries(context, stream, group, newCountMax, (entry) => {
      if (bounds.isReached) return false;
      bounds.add(entry, claimFieldBytes);
      for (const word of entry.words) context.hold(ITEM_BYTES + word.length);
      return true;
    });
  bounds.endStream(claimed.length + entries.length);
  if (!noAck && entries.length > 0) {
    const legacyCount = context.version < SINCE.chargedForWhatItHolds ? group.pendingCount : 0;
    context.ops.work.memory.need((legacyCount + entries.length) * ITEM_BYTES);
    for (const { ms, seq } of entries) {
      group.setPending({ ms, seq, consumer, deliveredAtMs: context.nowMs, deliveries: 1 });
    }
  }
  if (claimMs === undefined) return entries.map(entryReply);
  return [...claimed, ...entries.map((entry) => [idText(entry), entry.words, 0, 0])];
}

/**
 * Returns up to `count` (0: all) pending entries that have been idle for long enough, longest
 * first. As in Redis, entries that XNACK released count as delivered at Unix time 0.
 */
function idleEntries(
  { nowMs, wallMs }: DataContext,
  stream: StreamOperations,
  groupName: Bytes,
  idleMs: number,
  count: number,
): PendingEntry[] {
  const idle: PendingEntry[] = [];
  const group = stream.group(groupName);
  if (group === undefined) return idle;
  /**
   * Collects an entry unless it was deleted, in which case it stays pending. Returns false once
   * `count` entries are collected.
   */
  const add = (entry: PendingEntry) => {
    // Drop the consumer's name, because each entry has its own copy, which may be long, and a claim
    // does not need it.
    if (stream.has(entry)) idle.push({ ...entry, consumer: entry.consumer && "" });
    return count === 0 || idle.length !== count;
  };
  if (wallMs >= idleMs) {
    for (const entry of group.released()) if (!add(entry)) return idle;
  }
  for (const entry of group.byDelivery()) {
    if (nowMs - entry.deliveredAtMs < idleMs || !add(entry)) break;
  }
  return idle;
}

/**
 * Delivers a pending entry to another consumer. The reply includes its idle time and deliveries.
 */
function claim(
  { nowMs, wallMs, version }: DataContext,
  stream: StreamOperations,
  group: StreamGroup,
  consumer: Bytes,
  pending: PendingEntry,
  bounds: ReplyBounds,
): Reply {
  const [entry] = stream.range(pending, pending);
  const deliveries = nextDeliveryCount(pending.deliveries, version);
  group.setPending({ ...pending, consumer, deliveredAtMs: nowMs, deliveries });
  const idleMs = pending.consumer === undefined ? wallMs : nowMs - pending.deliveredAtMs;
  const shownIdleMs = Math.max(0, Math.floor(idleMs));
  const earlierDeliveries = signedOf(pending.deliveries);
  bounds.add(entry, headerBytes(shownIdleMs) + headerBytes(earlierDeliveries));
  return [idText(entry), entry.words, shownIdleMs, earlierDeliveries];
}

/** Whether a read or claim that finds nothing creates the consumer, or updates its seen time. */
function mustRecordAttempt(
  { nowMs, version }: DataContext,
  group: StreamGroup,
  consumer: Bytes,
): boolean {
  if (version < SINCE.idleConsumersSeen) return false;
  const seenAtMs = group.consumer(consumer)?.seenAtMs;
  return seenAtMs === undefined || nowMs - seenAtMs >= SEEN_UPDATE_INTERVAL_MS;
}

/**
 * For the no-op check of a read or claim: notes the attempt outside the log. Returns false if it
 * must be logged. The seen time of a consumer with pending entries stays in the log, because
 * applications delete consumers by that time, and the pending entries with them.
 */
export function notePoll(
  context: DataContext,
  key: Bytes,
  group: StreamGroup,
  consumer: Bytes,
): boolean {
  const isNoted = group.consumer(consumer)?.pendingCount === 0 &&
    context.polls?.record([context.db, key, group.name, consumer], context.nowMs);
  return isNoted || !mustRecordAttempt(context, group, consumer);
}

/**
 * Records that a consumer has tried to read or claim. As in Redis 7.2, this creates the consumer
 * even if the command returns nothing.
 */
export function recordAttempt(
  context: DataContext,
  key: Bytes,
  groupName: Bytes,
  consumer: Bytes,
): void {
  const readStream = context.read(key, "stream");
  const existingGroup = readStream instanceof ErrorReply ? undefined : readStream?.group(groupName);
  if (existingGroup === undefined || !mustRecordAttempt(context, existingGroup, consumer)) return;
  const stream = context.edit(key, "stream");
  const group = stream instanceof ErrorReply ? undefined : stream.group(groupName);
  if (group !== undefined) touchConsumer(context, key, group, consumer, /* isActive */ false);
}

/**
 * Updates the consumer's seen time, and with `isActive` also its active time. Creates the consumer
 * if it does not exist.
 */
export function touchConsumer(
  context: DataContext,
  key: Bytes,
  group: StreamGroup,
  consumer: Bytes,
  isActive: boolean,
): void {
  const isNew = group.touchConsumer(consumer, context.nowMs, isActive ? context.nowMs : undefined);
  if (isNew) context.notify("stream", "xgroup-createconsumer", key);
}

/**
 * Returns up to `count` entries (0: all) that the group has not read yet, while `mayTake` allows
 * it, and moves its position.
 */
function takeNewEntries(
  { version }: DataContext,
  stream: StreamOperations,
  group: StreamGroup,
  count: number,
  mayTake: (entry: StreamEntry) => boolean,
): StreamEntry[] {
  const entries: StreamEntry[] = [];
  let { entriesRead } = group;
  for (const entry of stream.range(nextIdWrapping(group.lastId), ID_MAX)) {
    if (!mayTake(entry)) break;
    const previous = entries.at(-1) ?? group.lastId;
    entriesRead = advanceReadCount(stream, previous, entry, entriesRead, version);
    entries.push(entry);
    if (entries.length === count) break;
  }
  const last = entries[entries.length - 1];
  if (last !== undefined) group.setPosition(idOf(last), entriesRead);
  return entries;
}

/** Returns the pending entries of a consumer from an ID on. */
function readHistory(
  context: DataContext,
  stream: StreamOperations,
  group: StreamGroup,
  consumer: Bytes,
  from: StreamId,
  count: number,
  bounds: ReplyBounds,
): Reply[] {
  const pending = [];
  for (const delivery of group.pendingFrom(from, consumer)) {
    if (bounds.isReached) break;
    const [entry] = stream.range(delivery, delivery);
    bounds.add(entry ?? { ...delivery, words: [] });
    for (const word of entry?.words ?? []) context.hold(ITEM_BYTES + word.length);
    // Count the consumer's name each time, because each pending entry has its own copy.
    context.chargeLongText(consumer);
    pending.push({ delivery, entry });
    if (pending.length === count) break;
  }
  bounds.endStream(pending.length);
  return pending.map(({ delivery, entry }) => {
    if (entry === undefined) return [idText(delivery), NIL_ARRAY];
    const deliveries = nextDeliveryCount(delivery.deliveries, context.version);
    group.setPending({ ...delivery, deliveredAtMs: context.nowMs, deliveries });
    return entryReply(entry);
  });
}

/** Replicates the effects of XREADGROUP: the group's position, and the newly pending entries. */
function rewriteReadGroup(
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
): Commands | undefined {
  const request = parseRead(argv, /* ofGroup */ true);
  if (request instanceof ErrorReply) return undefined;
  const { group: name, consumer, keys } = request;
  const commands: (readonly Bytes[])[] = [];
  for (const key of keys) {
    const group = context.ops.collection(context.db, key, "stream")?.group(name);
    if (group === undefined) return undefined;
    if (group.consumer(consumer) !== undefined) {
      commands.push(["XGROUP", "CREATECONSUMER", key, name, consumer]);
    }
  }
  if (!(reply instanceof KeyedReply)) return commands;
  for (const [key, entries] of reply.entries) {
    const group = context.ops.collection(context.db, key as Bytes, "stream")?.group(name);
    if (group === undefined) return undefined;
    for (const entry of entries as readonly (readonly [Bytes])[]) {
      pushAll(commands, claimCommands(context, key as Bytes, group, entry[0]));
    }
    commands.push(setIdCommand(key as Bytes, group));
  }
  return commands;
}

/** The command XREADGROUP. */
export const streamReadGroupCommands: readonly Command[] = [
  blockingCommand("xreadgroup", -7, xreadgroup, {
    changesOnlyKeys: true,
    type: "stream",
    nil: NIL_ARRAY,
    mayWait: (argv) => readMayWait(argv, /* ofGroup */ true),
    timeoutMs: (argv) => blockMsOf(argv, /* ofGroup */ true) ?? 0,
    retryMs: msUntilClaimable,
    idleWait: idleRead,
    condition: (argv) => conditionOf(argv, /* ofGroup */ true),
    rewrite: rewriteReadGroup,
    noHttp: hasBlockOption,
    noopReply: xreadgroupNoop,
  }),
];

/** The errors for blocked clients before version 6. */
const KEY_GONE = new ErrorReply("UNBLOCKED the stream key no longer exists");

const GROUP_GONE = noGroup("the consumer group this client was blocked on no longer exists");

/** Before version 6: the reply for a blocked client; undefined when there is no entry for it. */
function legacyServeWoken(
  context: DataContext,
  request: ReadRequest,
  key: Bytes,
): Reply | undefined {
  const stream = context.read(key, "stream");
  if (stream === undefined || stream instanceof ErrorReply) return KEY_GONE;
  if (stream.group(request.group) === undefined) return GROUP_GONE;
  const bounds = new ReplyBounds(request.countMax, request.bytesMax);
  const count = request.count || LEGACY_BLOCKED_COUNT;
  const entries = readSource(context, request, key, ID_MAX, count, bounds);
  return entries && new KeyedReply([[key, entries]]);
}
