import type { Bytes } from "../../base/bytes.ts";
import { type Int64, parseInt64 } from "../../base/int64.ts";
import { err, ErrorReply, NOT_INTEGER, OK, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import {
  READ_UNKNOWN,
  type StreamGroup,
  type StreamOperations,
} from "../../storage/streams/types.ts";
import { ID_ZERO, type StreamId } from "../../storage/streams/id.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataTraits, SUBCOMMAND_KEY, writeCommand } from "../define.ts";
import { container, localCommand } from "../define_local.ts";
import { helpReply, noGroup, quoted, unknownSubcommandOrArity } from "../help.ts";
import { OptionParser } from "../option_parser.ts";
import { parseId, parseIdOrEnd } from "./id.ts";
import { verbatim } from "../rewrite.ts";
import { signedOf } from "./counters.ts";
import { setInitialLimits } from "./produced.ts";

const NEEDS_KEY = err(
  "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the " +
    "MKSTREAM option to create an empty stream automatically.",
);
const READ_NEGATIVE = err("value for ENTRIESREAD must be positive or -1");
const BUSY_GROUP = new ErrorReply("BUSYGROUP Consumer Group name already exists");

const HELP_LINES = [
  "CREATE <key> <groupname> <id|$> [option]",
  "    Create a new consumer group. Options are:",
  "    * MKSTREAM",
  "      Create the empty stream if it does not exist.",
  "    * ENTRIESREAD entries_read",
  "      Set the group's entries_read counter (internal use).",
  "CREATECONSUMER <key> <groupname> <consumer>",
  "    Create a new consumer in the specified group.",
  "DELCONSUMER <key> <groupname> <consumer>",
  "    Remove the specified consumer.",
  "DESTROY <key> <groupname>",
  "    Remove the specified group.",
  "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
  "    Set the current group ID and entries_read counter.",
];

interface PositionOptions {
  makeStream: boolean;
  entriesRead: Int64;
}

/** Parses the options after the ID. */
function parseOptions(argv: readonly Bytes[], isCreate: boolean): PositionOptions | ErrorReply {
  const options: PositionOptions = { makeStream: false, entriesRead: READ_UNKNOWN };
  for (const parser = new OptionParser(argv, 5); !parser.isDone;) {
    if (isCreate && parser.accept("mkstream")) options.makeStream = true;
    else if (parser.accept("entriesread", 1)) {
      const parsed = parseInt64(parser.take());
      if (parsed === undefined) return NOT_INTEGER;
      if (parsed < READ_UNKNOWN) return READ_NEGATIVE;
      options.entriesRead = parsed;
    } else return unknownSubcommandOrArity("xgroup", argv[1]);
  }
  return options;
}

/** A group cannot have read more entries than were added. */
function clampedEntriesRead(
  { version }: DataContext,
  { entriesAdded }: StreamOperations,
  { entriesRead }: PositionOptions,
): Int64 {
  return version >= SINCE.redis88Streams && entriesRead > entriesAdded
    ? signedOf(entriesAdded)
    : entriesRead;
}

/** XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD entries-read] */
function create(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseOptions(argv, /* isCreate */ true);
  if (options instanceof ErrorReply) return options;
  const [, , key, name, idText] = argv;
  const existingStream = context.read(key, "stream");
  if (existingStream instanceof ErrorReply) return existingStream;
  if (existingStream === undefined && !options.makeStream) return NEEDS_KEY;
  if (argv.length > 8) return unknownSubcommandOrArity("xgroup", argv[1]);
  const id = idText === "$" ? existingStream?.lastId ?? ID_ZERO : parseId(idText);
  if (id instanceof ErrorReply) return id;
  if (existingStream?.group(name) !== undefined) return BUSY_GROUP;
  const stream = context.edit(key, "stream");
  if (stream instanceof ErrorReply) return stream;
  if (existingStream === undefined) {
    // Setting no counter creates the empty stream.
    stream.setCounters({});
    setInitialLimits(context, stream);
  }
  stream.addGroup(name, id, clampedEntriesRead(context, stream, options));
  context.notify("stream", "xgroup-create", key);
  return OK;
}

/** XGROUP SETID key group id|$ [ENTRIESREAD entries-read] */
function setId(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseOptions(argv, /* isCreate */ false);
  if (options instanceof ErrorReply) return options;
  const found = editGroup(context, argv);
  if (found instanceof ErrorReply) return found;
  const { stream, group } = found;
  if (argv.length !== 5 && argv.length !== 7) return unknownSubcommandOrArity("xgroup", argv[1]);
  const id: StreamId | ErrorReply = argv[4] === "$" ? stream.lastId : parseIdOrEnd(argv[4]);
  if (id instanceof ErrorReply) return id;
  group.setPosition(id, clampedEntriesRead(context, stream, options));
  context.notify("stream", "xgroup-setid", argv[2]);
  return OK;
}

/** XGROUP DESTROY key group */
function destroy(context: DataContext, argv: readonly Bytes[]): Reply {
  const stream = editStream(context, argv[2]);
  if (stream instanceof ErrorReply) return stream;
  if (!stream.removeGroup(argv[3])) return 0;
  context.notify("stream", "xgroup-destroy", argv[2]);
  return 1;
}

/** XGROUP CREATECONSUMER key group consumer */
function createConsumer(context: DataContext, argv: readonly Bytes[]): Reply {
  const found = editGroup(context, argv);
  if (found instanceof ErrorReply) return found;
  if (found.group.consumer(argv[4]) !== undefined) return 0;
  found.group.touchConsumer(argv[4], context.nowMs);
  context.notify("stream", "xgroup-createconsumer", argv[2]);
  return 1;
}

/** XGROUP DELCONSUMER key group consumer */
function deleteConsumer(context: DataContext, argv: readonly Bytes[]): Reply {
  const found = editGroup(context, argv);
  if (found instanceof ErrorReply) return found;
  if (found.group.consumer(argv[4]) === undefined) return 0;
  const pendingCount = found.group.removeConsumer(argv[4]);
  context.notify("stream", "xgroup-delconsumer", argv[2]);
  return pendingCount;
}

/** The no-op check of XGROUP CREATE: the group exists. Some consumers send it before each read. */
function createNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  // For an existing group, `create` only chooses the error.
  return existingGroup(context, argv) === undefined ? undefined : create(context, argv);
}

/** The no-op check of XGROUP CREATECONSUMER: the consumer exists. */
function createConsumerNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  return existingGroup(context, argv)?.consumer(argv[4]) === undefined ? undefined : 0;
}

/** The no-op check of XGROUP DELCONSUMER: the consumer does not exist. */
function deleteConsumerNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const group = existingGroup(context, argv);
  return group !== undefined && group.consumer(argv[4]) === undefined ? 0 : undefined;
}

/** Returns the group argv[3] of the stream at argv[2], for reading. */
function existingGroup(context: DataContext, argv: readonly Bytes[]): StreamGroup | undefined {
  const stream = context.read(argv[2], "stream");
  return stream instanceof ErrorReply ? undefined : stream?.group(argv[3]);
}

/** Returns an existing stream for changes. */
function editStream(context: DataContext, key: Bytes): StreamOperations | ErrorReply {
  if (context.find(key) === undefined) return NEEDS_KEY;
  return context.edit(key, "stream");
}

/** Returns the stream at argv[2] and its group argv[3], for changes. */
function editGroup(
  context: DataContext,
  argv: readonly Bytes[],
): { readonly stream: StreamOperations; readonly group: StreamGroup } | ErrorReply {
  const [, , key, name] = argv;
  const stream = editStream(context, key);
  if (stream instanceof ErrorReply) return stream;
  const group = stream.group(name);
  if (group === undefined) return noGroupError(key, name);
  return { stream, group };
}

/** Redis's error for a missing group. */
export function noGroupError(key: Bytes, name: Bytes): ErrorReply {
  return noGroup(`No such consumer group '${quoted(name)}' for key name '${quoted(key)}'`);
}

const CHANGES_GROUP: DataTraits = { keys: SUBCOMMAND_KEY, rewrite: verbatim };

/** The command XGROUP. */
export const streamGroupCommands: readonly Command[] = [
  container("xgroup", [
    writeCommand("xgroup|create", -5, create, {
      ...CHANGES_GROUP,
      noopReply: createNoop,
      denyOom: true,
    }),
    writeCommand("xgroup|setid", -5, setId, CHANGES_GROUP),
    writeCommand("xgroup|destroy", 4, destroy, CHANGES_GROUP),
    writeCommand("xgroup|createconsumer", 5, createConsumer, {
      ...CHANGES_GROUP,
      noopReply: createConsumerNoop,
      denyOom: true,
    }),
    writeCommand("xgroup|delconsumer", 5, deleteConsumer, {
      ...CHANGES_GROUP,
      noopReply: deleteConsumerNoop,
    }),
    localCommand("xgroup|help", 2, () => helpReply("XGROUP", HELP_LINES)),
  ]),
];
