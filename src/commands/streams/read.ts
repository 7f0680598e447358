import type { Bytes } from "../../base/bytes.ts";
import {
  type BulkArray,
  err,
  ErrorReply,
  KeyedReply,
  NIL_ARRAY,
  type Reply,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { StreamOperations } from "../../storage/streams/types.ts";
import {
  compareIds,
  ID_MAX,
  ID_ZERO,
  idBefore,
  idText,
  type StreamId,
} from "../../storage/streams/id.ts";
import { blockingCommand } from "../waiting.ts";
import { Waiting } from "../waiting_part.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { EntriesReply } from "./entries_reply.ts";
import { nextIdWrapping, parseId } from "./id.ts";
import { hasBlockOption, LEGACY_UNBALANCED, parseRead, UNBALANCED } from "./read_arguments.ts";
import { ReplyBounds } from "./reply_bounds.ts";

const GROUP_ID_IN_XREAD = err(
  "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> " +
    "option.",
);
/** Before version 6: the maximum number of entries for a blocked client that gave no COUNT. */
export const LEGACY_BLOCKED_COUNT = 1000;

/**
 * XREAD [COUNT count] [MAXCOUNT count] [MAXSIZE bytes] [BLOCK milliseconds] STREAMS key [key ...]
 * id [id ...]
 */
function xread(context: DataContext, argv: readonly Bytes[]): Reply | Waiting {
  const request = parseRead(argv, /* ofGroup */ false);
  if (request === UNBALANCED && context.version < SINCE.redis88Arguments) return LEGACY_UNBALANCED;
  if (request instanceof ErrorReply) return request;
  const { keys, keysAt, blockMs } = request;
  const isWoken = context.wokenBy !== undefined;
  const ids: StreamId[] = [];
  const found: [Bytes, Reply][] = [];
  for (const [at, key] of keys.entries()) {
    const stream = context.read(key, "stream");
    // A key that was replaced by another type while the client was blocked may become a stream
    // again.
    const usableStream = isWoken && stream instanceof ErrorReply ? undefined : stream;
    if (usableStream instanceof ErrorReply) return usableStream;
    const id = resolveStartId(request.ids[at], usableStream);
    if (id instanceof ErrorReply) return id;
    ids.push(id);
  }
  const readsOnlyWokenKey = isWoken && context.version < SINCE.wakeOnAllKeys;
  const count = request.count === 0 && readsOnlyWokenKey ? LEGACY_BLOCKED_COUNT : request.count;
  const bounds = new ReplyBounds(request.countMax, request.bytesMax);
  for (const [at, key] of keys.entries()) {
    if (bounds.isReached) break;
    if (readsOnlyWokenKey && key !== context.wokenBy) continue;
    const stream = context.read(key, "stream");
    if (stream === undefined || stream instanceof ErrorReply) continue;
    if (stream.lastEntryId === undefined || compareIds(stream.lastEntryId, ids[at]) <= 0) continue;
    bounds.beginStream(key);
    const entries = entriesAfter(context, stream, ids[at], count, bounds);
    if (entries.length > 0) found.push([key, entries]);
    if (readsOnlyWokenKey) break;
  }
  if (found.length > 0) return new KeyedReply(found);
  if (blockMs === undefined) return NIL_ARRAY;
  // Replace "$" by the last ID at the time of the request.
  const retryArgv = [...argv.slice(0, keysAt + keys.length), ...ids.map(idText)];
  return new Waiting(keys, blockMs, retryArgv);
}

/** Returns the ID after which to read. */
function resolveStartId(text: Bytes, stream: StreamOperations | undefined): StreamId | ErrorReply {
  if (text === "$") return stream?.lastId ?? ID_ZERO;
  // "+" of Redis 7.4: the last existing entry, or the next one if the stream is empty.
  if (text === "+") {
    return (stream?.lastEntryId && idBefore(stream.lastEntryId)) ?? stream?.lastId ?? ID_ZERO;
  }
  return text === ">" ? GROUP_ID_IN_XREAD : parseId(text);
}

function entriesAfter(
  context: DataContext,
  stream: StreamOperations,
  id: StreamId,
  count: number,
  bounds: ReplyBounds,
): BulkArray {
  const entries = new EntriesReply(context);
  stream.visitRange(nextIdWrapping(id), ID_MAX, /* reverse */ false, (entry) => {
    if (bounds.isReached) return false;
    bounds.addEncoded(entries.add(entry));
    return entries.length !== count;
  });
  bounds.endStream(entries.length);
  return entries.finish();
}

/** Whether this XREAD or XREADGROUP has the option BLOCK. */
export function readMayWait(argv: readonly Bytes[], ofGroup: boolean): boolean {
  return blockMsOf(argv, ofGroup) !== undefined;
}

/** The timeout of BLOCK; undefined without BLOCK. */
export function blockMsOf(argv: readonly Bytes[], ofGroup: boolean): number | undefined {
  const request = parseRead(argv, ofGroup);
  return request instanceof ErrorReply ? undefined : request.blockMs;
}

/**
 * The arguments that decide whether a blocked XREAD or XREADGROUP is served. The consumer's name is
 * not among them.
 */
export function conditionOf(argv: readonly Bytes[], ofGroup: boolean): readonly Bytes[] {
  const request = parseRead(argv, ofGroup);
  if (request instanceof ErrorReply) return argv;
  const { group, claimMs, countMax, bytesMax, keysAt } = request;
  return [group, `${claimMs} ${countMax} ${bytesMax}`, ...argv.slice(keysAt)];
}

function findKeys(argv: readonly Bytes[]): readonly Bytes[] {
  const request = parseRead(argv, /* ofGroup */ false);
  return request instanceof ErrorReply ? [] : request.keys;
}

/** The command XREAD. */
export const streamReadCommands: readonly Command[] = [
  blockingCommand("xread", -4, xread, {
    path: "read",
    findKeys,
    type: "stream",
    nil: NIL_ARRAY,
    mayWait: (argv) => readMayWait(argv, /* ofGroup */ false),
    timeoutMs: (argv) => blockMsOf(argv, /* ofGroup */ false) ?? 0,
    condition: (argv) => conditionOf(argv, /* ofGroup */ false),
    noHttp: hasBlockOption,
  }),
];
