import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, NIL_ARRAY, NOT_INTEGER, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { compareIds, idText, type StreamId } from "../../storage/streams/id.ts";
import type { StreamGroup } from "../../storage/streams/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { CHANGES_KEY, FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import { noGroup, quoted } from "../help.ts";
import { optionName, parseOffset } from "../parse.ts";
import { signedOf } from "./counters.ts";
import { parseIds, parseRangeEnd, parseRangeStart } from "./id.ts";

/** Redis's error for a missing key or group. */
export function noKeyOrGroup(key: Bytes, group: Bytes): ErrorReply {
  return noGroup(`No such key '${quoted(key)}' or consumer group '${quoted(group)}'`);
}

/** XACK key group id [id ...] */
function xack(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, key, name] = argv;
  if (context.find(key) === undefined) return 0;
  const stream = context.edit(key, "stream");
  if (stream instanceof ErrorReply) return stream;
  const group = stream.group(name);
  if (group === undefined) return 0;
  const ids = parseIds(argv, 3);
  if (ids instanceof ErrorReply) return ids;
  let count = 0;
  for (const id of ids) if (group.acknowledge(id)) count++;
  return count;
}

/** The no-op check of XACK: none of the entries is pending. */
function xackNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const stream = context.read(argv[1], "stream");
  if (stream instanceof ErrorReply) return stream;
  const group = stream?.group(argv[2]);
  if (group === undefined) return 0;
  const ids = parseIds(argv, 3);
  if (ids instanceof ErrorReply) return ids;
  return ids.some((id) => group.pending(id) !== undefined) ? undefined : 0;
}

/** The filter of XPENDING. */
interface PendingRange {
  readonly idleMs: number;
  readonly start: StreamId;
  readonly end: StreamId;
  readonly count: number;
  readonly consumer: Bytes | undefined;
}

/** XPENDING key group [[IDLE min-idle-time] start end count [consumer]] */
function xpending(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length !== 3 && (argv.length < 6 || argv.length > 9)) return SYNTAX_ERROR;
  const range = argv.length === 3 ? undefined : parsePendingRange(argv);
  if (range instanceof ErrorReply) return range;
  const stream = context.read(argv[1], "stream");
  if (stream instanceof ErrorReply) return stream;
  const group = stream?.group(argv[2]);
  if (group === undefined) return noKeyOrGroup(argv[1], argv[2]);
  return range === undefined ? summaryReply(group) : listPending(context, group, range);
}

function parsePendingRange(argv: readonly Bytes[]): PendingRange | ErrorReply {
  let at = 3;
  let idleMs: number | undefined = 0;
  if (optionName(argv[3]) === "idle") {
    idleMs = parseOffset(argv[4]);
    if (idleMs === undefined) return NOT_INTEGER;
    if (argv.length < 8) return SYNTAX_ERROR;
    at = 5;
  }
  const count = parseOffset(argv[at + 2]);
  if (count === undefined) return NOT_INTEGER;
  const start = parseRangeStart(argv[at]);
  if (start instanceof ErrorReply) return start;
  const end = parseRangeEnd(argv[at + 1]);
  if (end instanceof ErrorReply) return end;
  return { idleMs, start, end, count, consumer: argv.at(at + 3) };
}

/**
 * Returns the number of pending entries, the first and the last ID, and the number for each
 * consumer.
 */
function summaryReply(group: StreamGroup): Reply {
  const { firstPending, lastPending } = group;
  if (firstPending === undefined || lastPending === undefined) return [0, null, null, NIL_ARRAY];
  const consumers = group.consumers()
    .filter(({ pendingCount }) => pendingCount > 0)
    .map(({ name, pendingCount }) => [name, String(pendingCount)]);
  return [group.pendingCount, idText(firstPending), idText(lastPending), consumers];
}

function listPending(context: DataContext, group: StreamGroup, range: PendingRange): Reply {
  const { nowMs, ops } = context;
  const { idleMs, start, end, count, consumer } = range;
  const rows: Reply[] = [];
  if (consumer !== undefined && group.consumer(consumer) === undefined) return rows;
  if (count <= 0) return rows;
  for (const entry of group.pendingFrom(start, consumer)) {
    if (compareIds(entry, end) > 0) break;
    ops.work.spend();
    const elapsedMs = nowMs - entry.deliveredAtMs;
    // An entry that XNACK has released has no idle time, and passes every IDLE filter.
    const isReleased = entry.consumer === undefined;
    if (!isReleased && idleMs !== 0 && elapsedMs < idleMs) continue;
    const idle = isReleased ? -1 : Math.max(0, elapsedMs);
    context.chargeRow(/* items */ 4);
    rows.push([
      idText(entry),
      context.chargeLongText(entry.consumer ?? ""),
      idle,
      signedOf(entry.deliveries),
    ]);
    if (rows.length === count) break;
  }
  return rows;
}

/** The commands on pending entries. */
export const streamPendingCommands: readonly Command[] = [
  writeCommand("xack", -4, xack, { ...CHANGES_KEY, noopReply: xackNoop }),
  readCommand("xpending", -3, xpending, { keys: FIRST_KEY }),
];
