import { pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, MapReply, NO_SUCH_KEY, NOT_INTEGER, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { ID_MAX, ID_ZERO, idText } from "../../storage/streams/id.ts";
import type { ProducedIds } from "../../storage/streams/produced.ts";
import {
  NEVER_ACTIVE,
  type PendingEntry,
  READ_UNKNOWN,
  type StreamConsumer,
  type StreamGroup,
  type StreamOperations,
} from "../../storage/streams/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { readCommand, SUBCOMMAND_KEY } from "../define.ts";
import { container, localCommand } from "../define_local.ts";
import { helpReply, unknownSubcommandOrArity } from "../help.ts";
import { optionName, parseOffset } from "../parse.ts";
import { lagOf, signedOf } from "./counters.ts";
import { noGroupError } from "./group.ts";
import { entryReply } from "./id.ts";

const HELP_LINES = [
  "CONSUMERS <key> <groupname>",
  "    Show consumers of <groupname>.",
  "GROUPS <key>",
  "    Show the stream consumer groups.",
  "STREAM <key> [FULL [COUNT <count>]",
  "    Show information about the stream.",
];
const FULL_COUNT_DEFAULT = 10;
/** About the number of names and values that describe a group or a consumer. */
const MAP_ITEMS = 12;

/** XINFO STREAM key [FULL [COUNT count]] */
function streamInfo(context: DataContext, argv: readonly Bytes[]): Reply {
  const stream = context.read(argv[2], "stream");
  if (stream === undefined) return NO_SUCH_KEY;
  if (stream instanceof ErrorReply) return stream;
  const count = parseFull(argv);
  if (count instanceof ErrorReply) return count;
  const { first, last } = stream;
  const head: (readonly [Reply, Reply])[] = [
    ["length", stream.length],
    ["radix-tree-keys", stream.nodeCount],
    ["radix-tree-nodes", stream.radixNodeCount],
    ["last-generated-id", idText(stream.lastId)],
    ["max-deleted-entry-id", idText(stream.maxDeletedId)],
    ["entries-added", signedOf(stream.entriesAdded)],
    ["recorded-first-entry-id", idText(first ?? ID_ZERO)],
  ];
  if (context.version >= SINCE.redis88Streams || stream.produced.isUsed) {
    pushAll(head, producedInfo(stream.produced, context.wallMs));
  }
  if (count !== undefined) {
    return new MapReply([...head, ...fullInfo(argv[2], stream, count, context)]);
  }
  return new MapReply([
    ...head,
    ["groups", stream.groups().length],
    ["first-entry", first === undefined ? null : entryReply(first)],
    ["last-entry", last === undefined ? null : entryReply(last)],
  ]);
}

function producedInfo(produced: ProducedIds, wallMs: number): (readonly [Reply, Reply])[] {
  const { producers, ids } = produced.tracked(wallMs);
  return [
    ["idmp-duration", produced.durationS],
    ["idmp-maxsize", produced.sizeMax],
    ["pids-tracked", producers],
    ["iids-tracked", ids],
    ["iids-added", produced.added],
    ["iids-duplicates", produced.duplicates],
  ];
}

/** The value of COUNT for FULL, 0: all; undefined without FULL. */
function parseFull(argv: readonly Bytes[]): number | undefined | ErrorReply {
  if (argv.length === 3) return undefined;
  const isFull = optionName(argv[3]) === "full";
  const hasCount = argv.length === 6 && optionName(argv[4]) === "count";
  if (!isFull || (argv.length !== 4 && !hasCount)) {
    return unknownSubcommandOrArity("xinfo", argv[1]);
  }
  if (!hasCount) return FULL_COUNT_DEFAULT;
  const count = parseOffset(argv[5]);
  if (count === undefined) return NOT_INTEGER;
  return count < 0 ? FULL_COUNT_DEFAULT : count;
}

/** A group's consumers. Outside the log, their seen times include the polls that were not logged. */
function consumersOf(context: DataContext, key: Bytes, group: StreamGroup): StreamConsumer[] {
  const polls = context.isLocal || context.trial !== undefined ? context.polls : undefined;
  return group.consumers().map((consumer) => {
    const polledAtMs = polls?.lastMs([context.db, key, group.name, consumer.name]) ?? 0;
    return polledAtMs > consumer.seenAtMs ? { ...consumer, seenAtMs: polledAtMs } : consumer;
  });
}

function fullInfo(
  key: Bytes,
  stream: StreamOperations,
  count: number,
  context: DataContext,
): readonly (readonly [Reply, Reply])[] {
  const entries = firstReplies(stream.range(ID_ZERO, ID_MAX), count, (entry) => {
    context.chargeRow(/* items */ 2);
    if (context.version >= SINCE.countedCopies) context.collectReply(entry.words);
    return entryReply(entry);
  });
  const groups = stream.groups().map((group) => fullGroup(key, stream, group, count, context));
  return [["entries", entries], ["groups", groups]];
}

function fullGroup(
  key: Bytes,
  stream: StreamOperations,
  group: StreamGroup,
  count: number,
  context: DataContext,
): Reply {
  const { wall: { offsetMs: wallOffsetMs }, version } = context;
  context.chargeRow(MAP_ITEMS);
  const pending = firstReplies(group.pendingFrom(ID_ZERO), count, (each) => {
    context.chargeRow(/* items */ 4);
    const consumer = context.chargeLongText(each.consumer ?? "");
    return [idText(each), consumer, ...deliveryFields(each, wallOffsetMs)];
  });
  return new MapReply([
    ["name", group.name],
    ...positionFields(stream, group, version),
    ["pel-count", group.pendingCount],
    ...releasedCountField(group, version),
    ["pending", pending],
    [
      "consumers",
      consumersOf(context, key, group).map((consumer) =>
        fullConsumer(group, consumer, count, context)
      ),
    ],
  ]);
}

function fullConsumer(
  group: StreamGroup,
  consumer: StreamConsumer,
  count: number,
  context: DataContext,
): Reply {
  const wallOffsetMs = context.wall.offsetMs;
  const { seenAtMs, activeAtMs } = consumer;
  context.chargeRow(MAP_ITEMS);
  const pending = firstReplies(group.pendingFrom(ID_ZERO, consumer.name), count, (each) => {
    context.chargeRow(/* items */ 3);
    return [idText(each), ...deliveryFields(each, wallOffsetMs)];
  });
  return new MapReply([
    ["name", context.chargeLongText(consumer.name)],
    ["seen-time", seenAtMs + wallOffsetMs],
    ["active-time", activeAtMs === NEVER_ACTIVE ? NEVER_ACTIVE : activeAtMs + wallOffsetMs],
    ["pel-count", consumer.pendingCount],
    ["pending", pending],
  ]);
}

function releasedCountField(
  { releasedCount }: StreamGroup,
  version: number,
): readonly (readonly [Reply, Reply])[] {
  return version < SINCE.redis88Streams && releasedCount === 0
    ? []
    : [["nacked-count", releasedCount]];
}

function deliveryFields(entry: PendingEntry, wallOffsetMs: number): Reply[] {
  const atMs = entry.consumer === undefined ? 0 : entry.deliveredAtMs + wallOffsetMs;
  return [atMs, signedOf(entry.deliveries)];
}

function positionFields(
  stream: StreamOperations,
  group: StreamGroup,
  version: number,
): readonly (readonly [Reply, Reply])[] {
  const { lastId, entriesRead } = group;
  return [
    ["last-delivered-id", idText(lastId)],
    ["entries-read", entriesRead === READ_UNKNOWN ? null : entriesRead],
    ["lag", lagOf(stream, group, version) ?? null],
  ];
}

/** XINFO GROUPS key */
function groupsInfo(context: DataContext, argv: readonly Bytes[]): Reply {
  const stream = context.read(argv[2], "stream");
  if (stream === undefined) return NO_SUCH_KEY;
  if (stream instanceof ErrorReply) return stream;
  const groups = stream.groups();
  context.chargeRow(groups.length * MAP_ITEMS);
  return groups.map((group) =>
    new MapReply([
      ["name", group.name],
      ["consumers", group.consumers().length],
      ["pending", group.pendingCount],
      ...positionFields(stream, group, context.version),
    ])
  );
}

/** XINFO CONSUMERS key group */
function consumersInfo(context: DataContext, argv: readonly Bytes[]): Reply {
  const stream = context.read(argv[2], "stream");
  if (stream === undefined) return NO_SUCH_KEY;
  if (stream instanceof ErrorReply) return stream;
  const group = stream.group(argv[3]);
  if (group === undefined) return noGroupError(argv[2], argv[3]);
  const elapsedSince = (atMs: number) => Math.max(0, context.nowMs - atMs);
  const consumers = consumersOf(context, argv[2], group);
  context.chargeRow(consumers.length * MAP_ITEMS);
  return consumers.map(({ name, pendingCount, seenAtMs, activeAtMs }) =>
    new MapReply([
      ["name", name],
      ["pending", pendingCount],
      ["idle", elapsedSince(seenAtMs)],
      ["inactive", activeAtMs === NEVER_ACTIVE ? NEVER_ACTIVE : elapsedSince(activeAtMs)],
    ])
  );
}

/** Returns the replies for the first `count` items, or for all for 0. */
function firstReplies<T>(items: Iterable<T>, count: number, replyOf: (item: T) => Reply): Reply[] {
  const replies: Reply[] = [];
  for (const item of items) {
    replies.push(replyOf(item));
    if (replies.length === count) break;
  }
  return replies;
}

/** The command XINFO. */
export const streamInfoCommands: readonly Command[] = [
  container("xinfo", [
    readCommand("xinfo|stream", -3, streamInfo, { keys: SUBCOMMAND_KEY }),
    readCommand("xinfo|groups", 3, groupsInfo, { keys: SUBCOMMAND_KEY }),
    readCommand("xinfo|consumers", 4, consumersInfo, { keys: SUBCOMMAND_KEY }),
    localCommand("xinfo|help", 2, () => helpReply("XINFO", HELP_LINES)),
  ]),
];
