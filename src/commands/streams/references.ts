import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, SYNTAX_ERROR, WRONG_TYPE } from "../../resp/reply.ts";
import {
  compareIds,
  ID_MAX,
  ID_ZERO,
  idAfter,
  minId,
  type StreamId,
} from "../../storage/streams/id.ts";
import type { StreamNode } from "../../storage/streams/nodes.ts";
import type { StreamGroup, StreamOperations, TrimRequest } from "../../storage/streams/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, writeCommand } from "../define.ts";
import type { EffectsView } from "../effects_view.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { parseIds } from "./id.ts";
import type { Commands } from "../rewrite.ts";
import { leadingIds, withIds } from "./rewrites.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";

/** The work units charged to a tenant for looking up an entry in a group. */
const LOOKUP_UNITS = 12;

const NOT_POSITIVE = err("Number of IDs must be a positive integer");
const TOO_FEW_IDS = err("The `numids` parameter must match the number of arguments");

/** The reply codes of XDELEX and XACKDEL for each id. */
const NOT_FOUND = -1;
const DELETED = 1;
const STILL_NEEDED = 2;

/**
 * How a deletion treats the groups in which the entry is pending. "keepref" leaves it pending,
 * "delref" acknowledges it, and "acked" deletes only entries that every group has read and
 * acknowledged.
 */
export type References = "keepref" | "delref" | "acked";

/** The option of this name in lower case; undefined when there is none. */
export function referencesOf(name: string): References | undefined {
  return name === "keepref" || name === "delref" || name === "acked" ? name : undefined;
}

/** Whether a group has not read the entry yet, or not acknowledged it. */
function isNeeded(groups: readonly StreamGroup[], id: StreamId): boolean {
  return groups.some((group) =>
    compareIds(group.lastId, id) < 0 || group.pending(id) !== undefined
  );
}

function acknowledgeAll(groups: readonly StreamGroup[], id: StreamId): void {
  for (const group of groups) group.acknowledge(id);
}

/** XDELEX key [KEEPREF|DELREF|ACKED] IDS numids id [id ...] */
function xdelex(context: DataContext, argv: readonly Bytes[]): Reply {
  return deleteEach(context, argv, 2, (stream, groups, references) => (id) => {
    if (references === "acked" && isNeeded(groups, id)) return STILL_NEEDED;
    if (references === "delref") acknowledgeAll(groups, id);
    return stream.has(id) ? DELETED : NOT_FOUND;
  });
}

/** XACKDEL key group [KEEPREF|DELREF|ACKED] IDS numids id [id ...] */
function xackdel(context: DataContext, argv: readonly Bytes[]): Reply {
  return deleteEach(context, argv, 3, (stream, groups, references) => {
    const group = stream.group(argv[2]);
    if (group === undefined) return undefined;
    return (id) => {
      if (!group.acknowledge(id)) return NOT_FOUND;
      if (references === "acked" && isNeeded(groups, id)) return STILL_NEEDED;
      if (references === "delref") acknowledgeAll(groups, id);
      return DELETED;
    };
  });
}

/** Updates the groups, and decides whether an entry is deleted. */
type Decide = (id: StreamId) => number;

/**
 * Deletes the entries that the function from `prepare` selects, and returns a code for each id. If
 * `prepare` returns undefined or the stream does not exist, every id gets NOT_FOUND, even an
 * invalid one.
 */
function deleteEach(
  context: DataContext,
  argv: readonly Bytes[],
  optionsAt: number,
  prepare: (
    stream: StreamOperations,
    groups: readonly StreamGroup[],
    references: References,
  ) => Decide | undefined,
): Reply {
  const [, key] = argv;
  const record = context.find(key);
  if (record !== undefined && record.type !== "stream") return WRONG_TYPE;
  const options = parseDeletion(argv, optionsAt);
  if (options instanceof ErrorReply) return options;
  const notFound = options.ids.map(() => NOT_FOUND);
  if (record === undefined) return notFound;
  const stream = context.edit(key, "stream");
  if (stream instanceof ErrorReply) return stream;
  const decide = prepare(stream, stream.groups(), options.references);
  if (decide === undefined) return notFound;
  const ids = parseIds(options.ids, 0);
  if (ids instanceof ErrorReply) return ids;
  let hasDeleted = false;
  const replies = ids.map((id) => {
    const reply = decide(id);
    if (reply === DELETED && stream.remove(id)) hasDeleted = true;
    return reply;
  });
  if (hasDeleted) context.notify("stream", "xdel", key);
  return replies;
}

/** Parses the arguments after the key and the group. If IDS is repeated, the last one applies. */
function parseDeletion(
  argv: readonly Bytes[],
  start: number,
): { readonly references: References; readonly ids: readonly Bytes[] } | ErrorReply {
  let references: References | undefined;
  let ids: readonly Bytes[] | undefined;
  for (const parser = new OptionParser(argv, start); !parser.isDone;) {
    if (parser.accept("ids", 1)) {
      const count = parseOffset(parser.take());
      if (count === undefined || count < 1) return NOT_POSITIVE;
      if (count > parser.remaining) return TOO_FEW_IDS;
      ids = parser.takeMany(count);
    } else {
      if (references !== undefined) return SYNTAX_ERROR;
      references = referencesOf(parser.takeName());
      if (references === undefined) return SYNTAX_ERROR;
    }
  }
  return ids === undefined ? SYNTAX_ERROR : { references: references ?? "keepref", ids };
}

/**
 * Deletes the oldest entries and returns their number, as Redis trims with DELREF and ACKED: entry
 * by entry even with `~`, up to the first node that is not deleted completely.
 */
export function trimWithReferences(
  stream: StreamOperations,
  request: TrimRequest,
  references: "delref" | "acked",
  effects?: EffectsView,
  work?: WorkMeter,
): number {
  const { maxDeletedId } = stream;
  const groups = stream.groups();
  const readByAll = groups.reduce((least, { lastId }) => minId(least, lastId), ID_MAX);
  const isDone = (next: StreamId) =>
    "lengthMax" in request
      ? stream.length <= request.lengthMax
      : compareIds(next, request.minId) >= 0;
  let count = 0;
  // A node has the id of its first entry. `live` counts its entries that are not deleted.
  for (let node = nodeFrom(stream, ID_ZERO); node !== undefined && !isDone(node);) {
    if (request.limit > 0 && count + node.live > request.limit) break;
    const trimsNode = "lengthMax" in request
      ? stream.length - node.live >= request.lengthMax
      : compareIds(node.lastId, request.minId) < 0;
    for (const entry of [...stream.range(node, node.lastId)]) {
      if (isDone(entry)) break;
      work?.charge(groups.length * LOOKUP_UNITS);
      if (references === "delref") acknowledgeAll(groups, entry);
      else if (isNeeded(groups, entry)) continue;
      stream.remove(entry);
      effects?.onEntryTrimmed(entry);
      count++;
    }
    // All entries after one that a group has not read are needed too.
    if (!trimsNode || (references === "acked" && compareIds(node.lastId, readByAll) > 0)) break;
    node = nodeFrom(stream, idAfter(node.lastId));
  }
  // Restore `maxDeletedId`, because trimming does not count as a deletion, unlike XDEL.
  if (count > 0) stream.setCounters({ maxDeletedId });
  return count;
}

/** The node of the first entry from an id on. */
function nodeFrom(stream: StreamOperations, id: StreamId | undefined): StreamNode | undefined {
  if (id === undefined) return undefined;
  for (const entry of stream.range(id, ID_MAX)) return stream.nodeOf(entry);
  return undefined;
}

/** Replicates XDELEX and XACKDEL as XACK and XDEL of the entries that are now gone. */
function rewriteDeletion(
  argv: readonly Bytes[],
  _reply: Reply,
  { ops, db, effects }: DataContext,
): Commands | undefined {
  const [command, key] = argv;
  const ackedGroupName = command.toLowerCase() === "xackdel" ? argv[2] : undefined;
  const options = parseDeletion(argv, ackedGroupName === undefined ? 2 : 3);
  const stream = ops.collection(db, key, "stream");
  if (options instanceof ErrorReply || stream === undefined) return undefined;
  const ids = leadingIds(options.ids);
  const groups = stream.groups().filter(({ name }) =>
    options.references === "delref" || name === ackedGroupName
  );
  // If the commands would be too large, replicas get a full sync instead.
  if (effects?.admits(groups.length * ids.length * ITEM_BYTES) === false) return [];
  return [
    ...groups.flatMap((group) =>
      withIds(["XACK", key, group.name], ids.filter((id) => group.pending(id) === undefined))
    ),
    ...withIds(["XDEL", key], ids.filter((id) => !stream.has(id))),
  ];
}

/** The commands that delete entries and take consumer groups into account. */
export const streamReferenceCommands: readonly Command[] = [
  writeCommand("xdelex", -5, xdelex, {
    keys: FIRST_KEY,
    rewrite: rewriteDeletion,
  }),
  writeCommand("xackdel", -6, xackdel, {
    keys: FIRST_KEY,
    rewrite: rewriteDeletion,
  }),
];
