import type { Bytes } from "../../base/bytes.ts";
import { type Int64, parseInt64 } from "../../base/int64.ts";
import { err, ErrorReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import {
  compareIds,
  ID_ZERO,
  idAfter,
  idOf,
  idText,
  type StreamId,
} from "../../storage/streams/id.ts";
import type { PendingEntry, StreamGroup, StreamOperations } from "../../storage/streams/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, writeCommand } from "../define.ts";
import { errQuoting, quoted } from "../help.ts";
import { OptionParser } from "../option_parser.ts";
import { parseAtLeast, parseOffset } from "../parse.ts";
import { nextDeliveryCount } from "./counters.ts";
import { meteredEntryReply, parseId, parseRangeStart } from "./id.ts";
import { noKeyOrGroup } from "./pending.ts";
import { notePoll, recordAttempt, touchConsumer } from "./read_group.ts";
import type { Commands } from "../rewrite.ts";
import { claimCommands, leadingIds, setIdCommand, withIds } from "./rewrites.ts";

const COUNT_NOT_POSITIVE = err("COUNT must be > 0");
const CLAIM_COUNT_DEFAULT = 100;
/** The maximum COUNT of XAUTOCLAIM, as in Redis: the number of IDs that memory could hold. */
const CLAIM_COUNT_MAX = 2n ** 63n / 16n - 1n;
/** XAUTOCLAIM checks at most this many pending entries for each requested one. */
const ATTEMPTS_PER_ENTRY = 10;
/**
 * The most pending entries that the no-op check of XAUTOCLAIM examines. A longer search goes to the
 * log, where it runs only once and its work is limited.
 */
const NOOP_ATTEMPTS_MAX = 10_000;

/** The target and the options of a claim. */
interface Claim {
  readonly context: DataContext;
  readonly key: Bytes;
  readonly stream: StreamOperations;
  readonly group: StreamGroup;
  readonly consumer: Bytes;
  readonly minIdleMs: number;
  readonly deliveredAtMs: number;
  readonly justId: boolean;
  /**
   * The delivery count from RETRYCOUNT. If undefined, the count grows by one, or stays with
   * `justId`.
   */
  readonly deliveries: Int64 | undefined;
  /** Whether this claim has already updated or created the consumer. */
  hasSeenConsumer: boolean;
}

/** Returns the stream and the group of a claim. */
function findGroup(
  context: DataContext,
  [, key, name]: readonly Bytes[],
  access: "read" | "edit",
): Pick<Claim, "stream" | "group"> | ErrorReply {
  const keyExists = context.find(key) !== undefined;
  const stream = keyExists ? context[access](key, "stream") : undefined;
  if (stream instanceof ErrorReply) return stream;
  const group = stream?.group(name);
  return stream === undefined || group === undefined ? noKeyOrGroup(key, name) : { stream, group };
}

interface ClaimRequest {
  readonly minIdleMs: number;
  readonly ids: readonly StreamId[];
  readonly options: ClaimOptions;
}

function parseClaim(context: DataContext, argv: readonly Bytes[]): ClaimRequest | ErrorReply {
  const minIdleMs = parseMinIdle(argv[4], "XCLAIM");
  if (minIdleMs instanceof ErrorReply) return minIdleMs;
  const ids = leadingIds(argv.slice(5));
  const options = parseClaimOptions(argv, 5 + ids.length, context);
  return options instanceof ErrorReply ? options : { minIdleMs, ids, options };
}

/**
 * XCLAIM key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds]
 * [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]
 */
function xclaim(context: DataContext, argv: readonly Bytes[]): Reply {
  const found = findGroup(context, argv, "edit");
  if (found instanceof ErrorReply) return found;
  const request = parseClaim(context, argv);
  if (request instanceof ErrorReply) return request;
  const { minIdleMs, ids, options } = request;
  recordAttempt(context, argv[1], argv[2], argv[3]);
  const { stream, group } = found;
  if (compareIds(options.lastId, group.lastId) > 0) {
    group.setPosition(options.lastId, group.entriesRead);
  }
  const [, key, , consumer] = argv;
  const claim = { context, key, ...found, consumer, minIdleMs, ...options, hasSeenConsumer: false };
  const claimed: Reply[] = [];
  for (const id of ids) {
    const pending = group.pending(id);
    if (!stream.has(id)) {
      if (pending !== undefined) group.acknowledge(id);
      continue;
    }
    if (pending === undefined && !options.force) continue;
    const reply = claimEntry(claim, id, pending);
    if (reply !== undefined) claimed.push(reply);
  }
  return claimed;
}

/** The no-op check of XCLAIM: no entry is both pending and idle for long enough. */
function xclaimNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const found = findGroup(context, argv, "read");
  if (found instanceof ErrorReply) return found;
  const request = parseClaim(context, argv);
  if (request instanceof ErrorReply) return request;
  const { stream, group } = found;
  const { minIdleMs, ids, options } = request;
  if (!notePoll(context, argv[1], group, argv[3])) return undefined;
  if (compareIds(options.lastId, group.lastId) > 0) return undefined;
  const wouldChange = (id: StreamId): boolean => {
    const pending = group.pending(id);
    if (pending === undefined) return options.force && stream.has(id);
    return !stream.has(id) || isClaimable(context, pending, minIdleMs);
  };
  return ids.some(wouldChange) ? undefined : [];
}

interface ClaimOptions extends Pick<Claim, "deliveredAtMs" | "justId" | "deliveries"> {
  readonly force: boolean;
  readonly lastId: StreamId;
}

function parseClaimOptions(
  argv: readonly Bytes[],
  start: number,
  { nowMs, wall }: DataContext,
): ClaimOptions | ErrorReply {
  let force = false;
  let justId = false;
  let deliveredAtMs = -1;
  let deliveries: Int64 | undefined;
  let lastId: StreamId | ErrorReply = ID_ZERO;
  for (const parser = new OptionParser(argv, start); !parser.isDone;) {
    const { name } = parser;
    if (parser.accept("force")) force = true;
    else if (parser.accept("justid")) justId = true;
    else if (parser.accept("idle", 1) || parser.accept("time", 1)) {
      const timeMs = parseOffset(parser.take());
      if (timeMs === undefined) return invalidOption(name);
      // Delivery times are in log time. IDLE gives a duration, and TIME a time of day.
      deliveredAtMs = name === "idle" ? nowMs - timeMs : timeMs - wall.offsetMs;
    } else if (parser.accept("retrycount", 1)) {
      const count = parseInt64(parser.take());
      if (count === undefined) return invalidOption(name);
      deliveries = count < 0 ? undefined : count;
    } else if (parser.accept("lastid", 1)) {
      lastId = parseId(parser.take());
      if (lastId instanceof ErrorReply) return lastId;
    } else return errQuoting(`Unrecognized XCLAIM option '${quoted(parser.word)}'`);
  }
  if (deliveredAtMs < 0 || deliveredAtMs > nowMs) deliveredAtMs = nowMs;
  return { force, justId, deliveredAtMs, deliveries, lastId };
}

function invalidOption(name: string): ErrorReply {
  return err(`Invalid ${name.toUpperCase()} option argument for XCLAIM`);
}

function parseMinIdle(text: Bytes, command: string): number | ErrorReply {
  const minIdleMs = parseOffset(text);
  if (minIdleMs === undefined) return err(`Invalid min-idle-time argument for ${command}`);
  return Math.max(0, minIdleMs);
}

/** Whether a pending entry has no consumer, or has been idle for long enough. */
function isClaimable({ nowMs }: DataContext, pending: PendingEntry, minIdleMs: number): boolean {
  return pending.consumer === undefined || minIdleMs === 0 ||
    nowMs - pending.deliveredAtMs >= minIdleMs;
}

/**
 * Assigns an existing entry to the claim's consumer; undefined when the entry was not idle long
 * enough.
 */
function claimEntry(
  claim: Claim,
  id: StreamId,
  pending: PendingEntry | undefined,
): Reply | undefined {
  const { context, key, stream, group, consumer, deliveredAtMs, justId } = claim;
  if (pending !== undefined && !isClaimable(context, pending, claim.minIdleMs)) return undefined;
  if (!claim.hasSeenConsumer) touchConsumer(context, key, group, consumer, /* isActive */ true);
  claim.hasSeenConsumer = true;
  const oldDeliveries = pending?.deliveries ?? 1;
  const deliveries = claim.deliveries ??
    (justId ? oldDeliveries : nextDeliveryCount(oldDeliveries, context.version));
  group.setPending({ ...idOf(id), consumer, deliveredAtMs, deliveries });
  if (justId) return idText(id);
  const [entry] = stream.range(id, id);
  return meteredEntryReply(context, entry);
}

interface AutoClaimRequest {
  readonly minIdleMs: number;
  readonly start: StreamId;
  readonly count: number;
  readonly justId: boolean;
}

function parseAutoClaim(argv: readonly Bytes[]): AutoClaimRequest | ErrorReply {
  const minIdleMs = parseMinIdle(argv[4], "XAUTOCLAIM");
  if (minIdleMs instanceof ErrorReply) return minIdleMs;
  const start = parseRangeStart(argv[5]);
  if (start instanceof ErrorReply) return start;
  let count: number | ErrorReply = CLAIM_COUNT_DEFAULT;
  let justId = false;
  for (const parser = new OptionParser(argv, 6); !parser.isDone;) {
    if (parser.accept("justid")) justId = true;
    else if (parser.accept("count", 1)) {
      count = parseClaimCount(parser.take());
      if (count instanceof ErrorReply) return count;
    } else return SYNTAX_ERROR;
  }
  return { minIdleMs, start, count, justId };
}

/** XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID] */
function xautoclaim(context: DataContext, argv: readonly Bytes[]): Reply {
  const request = parseAutoClaim(argv);
  if (request instanceof ErrorReply) return request;
  const { minIdleMs, start, justId } = request;
  let countLeft = request.count;
  const found = findGroup(context, argv, "edit");
  if (found instanceof ErrorReply) return found;
  recordAttempt(context, argv[1], argv[2], argv[3]);
  const { stream, group } = found;
  const [, key, , consumer] = argv;
  const options = { justId, deliveredAtMs: context.nowMs, deliveries: undefined };
  const claim = { context, key, ...found, consumer, minIdleMs, ...options, hasSeenConsumer: false };
  const claimed: Reply[] = [];
  const deleted: Reply[] = [];
  let attemptsLeft = request.count * ATTEMPTS_PER_ENTRY;
  let next = nextPending(group, start);
  for (; next !== undefined && attemptsLeft > 0 && countLeft > 0; attemptsLeft--) {
    const after = idAfter(next);
    if (stream.has(next)) {
      const reply = claimEntry(claim, /* id */ next, /* pending */ next);
      if (reply !== undefined) {
        claimed.push(reply);
        countLeft--;
      }
    } else {
      group.acknowledge(next);
      deleted.push(idText(next));
      countLeft--;
    }
    next = after && nextPending(group, after);
  }
  return [idText(next ?? ID_ZERO), claimed, deleted];
}

/** The no-op check of XAUTOCLAIM: none of the entries that it would examine is idle or deleted. */
function xautoclaimNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const request = parseAutoClaim(argv);
  if (request instanceof ErrorReply) return request;
  const found = findGroup(context, argv, "read");
  if (found instanceof ErrorReply) return found;
  const { stream, group } = found;
  if (!notePoll(context, argv[1], group, argv[3])) return undefined;
  let attemptsLeft = request.count * ATTEMPTS_PER_ENTRY;
  if (Math.min(attemptsLeft, group.pendingCount) > NOOP_ATTEMPTS_MAX) return undefined;
  for (const pending of group.pendingFrom(request.start)) {
    if (attemptsLeft-- === 0) return [idText(pending), [], []];
    if (isClaimable(context, pending, request.minIdleMs) || !stream.has(pending)) return undefined;
  }
  return [idText(ID_ZERO), [], []];
}

function parseClaimCount(text: Bytes): number | ErrorReply {
  const count = parseInt64(text);
  if (count !== undefined && count > CLAIM_COUNT_MAX) return COUNT_NOT_POSITIVE;
  return parseAtLeast(1, text, COUNT_NOT_POSITIVE);
}

function nextPending(group: StreamGroup, from: StreamId): PendingEntry | undefined {
  const [next] = group.pendingFrom(from);
  return next;
}

/**
 * Replicates XCLAIM as: the claimed entries, XACK for deleted entries, and the effect of LASTID.
 */
function rewriteClaim(
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
): Commands {
  const [, key, name] = argv;
  const group = context.ops.collection(context.db, key, "stream")!.group(name)!;
  const ids = leadingIds(argv.slice(5));
  const commands = rewriteClaimed(context, argv, reply, ids.filter((id) => !group.pending(id)));
  const movesGroup = argv.slice(5 + ids.length).some((arg) => arg.toLowerCase() === "lastid");
  return movesGroup ? [...commands, setIdCommand(key, group)] : commands;
}

/** Replicates XAUTOCLAIM from its reply, `[cursor, claimed entries, deleted ids]`. */
function rewriteAutoClaim(
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
): Commands {
  const [, entries, deleted] = reply as readonly [Bytes, Reply, readonly Bytes[]];
  return rewriteClaimed(context, argv, entries, leadingIds(deleted));
}

/**
 * The commands that replicate a claim. `entries` are the reply's entries, or their ids with JUSTID.
 * `acknowledged` are the ids that must not be pending on the replica.
 */
function rewriteClaimed(
  context: DataContext,
  [, key, name, consumer]: readonly Bytes[],
  entries: Reply,
  acknowledged: readonly StreamId[],
): Commands {
  const group = context.ops.collection(context.db, key, "stream")!.group(name)!;
  const ids = (entries as readonly (Bytes | readonly [Bytes])[])
    .map((entry) => typeof entry === "string" ? entry : entry[0]);
  return [
    ...group.consumer(consumer) ? [["XGROUP", "CREATECONSUMER", key, name, consumer]] : [],
    ...ids.flatMap((id) => claimCommands(context, key, group, id)),
    ...withIds(["XACK", key, name], acknowledged),
  ];
}

/** The commands that assign pending entries to another consumer. */
export const streamClaimCommands: readonly Command[] = [
  writeCommand("xclaim", -6, xclaim, {
    keys: FIRST_KEY,
    rewrite: rewriteClaim,
    noopReply: xclaimNoop,
  }),
  writeCommand("xautoclaim", -6, xautoclaim, {
    keys: FIRST_KEY,
    rewrite: rewriteAutoClaim,
    noopReply: xautoclaimNoop,
  }),
];
