import { pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { parseId } from "../../commands/streams/id.ts";
import { parseDeletion } from "../../commands/streams/references.ts";
import { parseRelease } from "../../commands/streams/release.ts";
import { parseRead } from "../../commands/streams/read_arguments.ts";
import { type AddOrTrim, parseAddOrTrim } from "../../commands/streams/trim.ts";
import { ErrorReply, KeyedReply, type Reply } from "../../resp/reply.ts";
import { compareIds, idText, type StreamId } from "../../storage/streams/id.ts";
import type { StreamGroup } from "../../storage/streams/types.ts";
import type { Changes, Commands } from "./rewrites.ts";

/** XADD with the id that the entry has got, and the trimming that it has caused. */
export function rewrittenAdd(
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
  { isOfGroups, trimmed }: Changes,
): Commands | undefined {
  // An earlier request with the same IDMP has added the entry.
  if (isOfGroups) return [];
  const options = parseAddOrTrim(argv, true, context.version, context.isFromSource);
  if (options instanceof ErrorReply || typeof reply !== "string") return undefined;
  const trim = trimming(context, argv[1], options, trimmed);
  const add = ["XADD", argv[1], reply, ...argv.slice(options.idAt + 1)];
  return trim && [add, ...trim];
}

/** XTRIM to the entries that are left here: nodes of other sizes would trim `~` differently. */
export function rewrittenTrim(
  argv: readonly Bytes[],
  _reply: Reply,
  context: DataContext,
  { trimmed }: Changes,
): Commands | undefined {
  const options = parseAddOrTrim(argv, false, context.version);
  return options instanceof ErrorReply ? undefined : trimming(context, argv[1], options, trimmed);
}

function trimming(
  context: DataContext,
  key: Bytes,
  { trim, references }: AddOrTrim,
  trimmed: readonly StreamId[],
): Commands | undefined {
  if (references !== undefined && context.version < 5) return undefined;
  if (trim === undefined) return [];
  const stream = context.ops.collection(context.db, key, "stream")!;
  const { first } = stream;
  // ACKED leaves the entries that are still needed, and goes on behind them.
  const inner = trimmed.filter((id) => first !== undefined && compareIds(id, first) > 0);
  const groups = references === "delref" ? stream.groups() : [];
  return [
    trimToFirst(context, key),
    ...withIds(["XDEL", key], inner),
    ...groups.flatMap(({ name }) => withIds(["XACK", key, name], trimmed)),
  ];
}

/** The command with the ids behind it; none without ids. */
function withIds(command: readonly Bytes[], ids: readonly StreamId[]): Commands {
  return ids.length === 0 ? [] : [[...command, ...ids.map(idText)]];
}

/** The ids that `words` begins with. */
function leadingIds(words: readonly Bytes[]): StreamId[] {
  const ids: StreamId[] = [];
  for (const word of words) {
    const id = parseId(word);
    if (id instanceof ErrorReply) break;
    ids.push(id);
  }
  return ids;
}

/** XDELEX and XACKDEL: what has become of the named entries, in the groups and in the stream. */
export function rewrittenDeletion(
  argv: readonly Bytes[],
  _reply: Reply,
  { ops, db }: DataContext,
): Commands | undefined {
  const [command, key] = argv;
  const own = command.toLowerCase() === "xackdel" ? argv[2] : undefined;
  const options = parseDeletion(argv, own === undefined ? 2 : 3);
  const stream = ops.collection(db, key, "stream");
  if (options instanceof ErrorReply || stream === undefined) return undefined;
  const ids = leadingIds(options.ids);
  const groups = stream.groups().filter(({ name }) =>
    options.references === "delref" || name === own
  );
  return [
    ...groups.flatMap((group) =>
      withIds(["XACK", key, group.name], ids.filter((id) => group.pending(id) === undefined))
    ),
    ...withIds(["XDEL", key], ids.filter((id) => !stream.has(id))),
  ];
}

/** XSETID, unless newer servers refuse it: they take no id below that of a deleted entry. */
export function rewrittenSetId(
  argv: readonly Bytes[],
  _reply: Reply,
  { ops, db }: DataContext,
): Commands | undefined {
  const { lastId, maxDeletedId } = ops.collection(db, argv[1], "stream")!;
  return compareIds(lastId, maxDeletedId) < 0 ? undefined : [argv];
}

/** XCLAIM: the claimed entries, those that were deleted and are not pending any more, and LASTID. */
export function rewrittenClaim(
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
): Commands {
  const [, key, name] = argv;
  const group = context.ops.collection(context.db, key, "stream")!.group(name)!;
  const ids = leadingIds(argv.slice(5));
  const commands = claimed(context, argv, reply, ids.filter((id) => !group.pending(id)));
  const movesGroup = argv.slice(5 + ids.length).some((word) => word.toLowerCase() === "lastid");
  return movesGroup ? [...commands, position(key, group)] : commands;
}

/** XAUTOCLAIM has answered `[cursor, claimed entries, deleted ids]`. */
export function rewrittenAutoClaim(
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
): Commands {
  const [, entries, deleted] = reply as readonly [Bytes, Reply, readonly Bytes[]];
  return claimed(context, argv, entries, leadingIds(deleted));
}

/** `entries`: the reply's entries, or their ids with JUSTID. */
function claimed(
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
    ...ids.flatMap((id) => claim(context, key, group, id)),
    ...withIds(["XACK", key, name], acknowledged),
  ];
}

function position(key: Bytes, { name, lastId, entriesRead }: StreamGroup): readonly Bytes[] {
  return ["XGROUP", "SETID", key, name, idText(lastId), "ENTRIESREAD", String(entriesRead)];
}

function trimToFirst({ ops, db }: DataContext, key: Bytes): readonly Bytes[] {
  const first = ops.collection(db, key, "stream")?.first;
  if (first === undefined) return ["XTRIM", key, "MAXLEN", "=", "0"];
  return ["XTRIM", key, "MINID", "=", idText(first)];
}

/** What XREADGROUP has changed: the group's position, and entries that are pending now. */
export function rewrittenReadOfGroup(
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
): Commands | undefined {
  const request = parseRead(argv, true);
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
      pushAll(commands, claim(context, key as Bytes, group, entry[0]));
    }
    commands.push(position(key as Bytes, group));
  }
  return commands;
}

function claim(
  { wall, ops, db, version }: DataContext,
  key: Bytes,
  group: StreamGroup,
  idOfEntry: Bytes,
): Commands {
  const id = parseId(idOfEntry);
  const pending = id instanceof ErrorReply ? undefined : group.pending(id);
  // NOACK
  if (pending === undefined) return [];
  // The claim of a deleted entry would acknowledge it.
  if (version >= 5 && !ops.collection(db, key, "stream")?.has(pending)) return [];
  const { consumer, deliveredAtMs, deliveries } = pending;
  const atMs = consumer === undefined ? 0 : Math.floor(deliveredAtMs + wall.offsetMs);
  const facts = ["TIME", String(atMs), "RETRYCOUNT", String(deliveries), "FORCE", "JUSTID"];
  return [["XCLAIM", key, group.name, consumer ?? "", "0", idOfEntry, ...facts]];
}

/** XNACK: Redis 7.0 knows no entries without a consumer, so one without a name gets them. */
export function rewrittenRelease(
  argv: readonly Bytes[],
  _reply: Reply,
  context: DataContext,
): Commands | undefined {
  const [, key, name] = argv;
  const group = context.ops.collection(context.db, key, "stream")?.group(name);
  const options = parseRelease(argv);
  if (group === undefined || options instanceof ErrorReply) return undefined;
  return options.ids.flatMap((id) =>
    group.pending(id) === undefined ? [] : claim(context, key, group, idText(id))
  );
}
