import type { Bytes } from "../../base/bytes.ts";
import {
  err,
  ErrorReply,
  MapReply,
  type Reply,
  SetReply,
  Status,
  SYNTAX_ERROR,
} from "../../resp/reply.ts";
import { findKeys, mayHaveKeys } from "../command_keys.ts";
import type { Command, RunnableCommand } from "../command.ts";
import { localCommand, localContainer, type LocalRun, type Subcommand } from "../define_local.ts";
import { globMatches } from "../glob.ts";
import { helpReply } from "../help.ts";
import { loadMetadata, statusesOf, toReply } from "../command_docs/metadata.ts";
import type { Metadata } from "../command_docs/types.ts";
import { optionName } from "../parse.ts";

/** All commands by name in lower case. */
type Table = ReadonlyMap<string, Command>;

// Positions in the `info` of a command's metadata.
const INFO_FLAGS = 1;
const INFO_CATEGORIES = 5;

/** Defines the command COMMAND. `table` is called only when a subcommand runs. */
export function introspectionCommands(table: () => Table): readonly Command[] {
  const info: LocalRun = async (_context, argv) =>
    infoReply(table(), await loadMetadata(table()), argv);
  const getKeys = (withFlags: boolean): LocalRun => async (_context, argv) =>
    keysReply(table(), await loadMetadata(table()), argv.slice(2), withFlags);
  const subcommands: readonly Subcommand[] = [
    ["count", 2, () => table().size],
    ["docs", -2, async (_context, argv) => docsReply(table(), await loadMetadata(table()), argv)],
    ["getkeys", -3, getKeys(/* withFlags */ false)],
    ["getkeysandflags", -3, getKeys(/* withFlags */ true)],
    ["help", 2, () => helpReply("COMMAND", HELP_LINES)],
    ["info", -2, info],
    ["list", -2, async (_context, argv) => listReply(table(), await loadMetadata(table()), argv)],
  ];
  return [{
    ...localContainer("command", subcommands),
    arity: -1,
    readOnlyToken: true,
    alone: localCommand("command", -1, info),
  }];
}

const HELP_LINES = [
  "(no subcommand)",
  "    Return details about all Redis commands.",
  "COUNT",
  "    Return the total number of commands in this Redis server.",
  "LIST",
  "    Return a list of all commands in this Redis server.",
  "INFO [<command-name> ...]",
  "    Return details about multiple Redis commands.",
  "    If no command names are given, documentation details for all",
  "    commands are returned.",
  "DOCS [<command-name> ...]",
  "    Return documentation details about multiple Redis commands.",
  "    If no command names are given, documentation details for all",
  "    commands are returned.",
  "GETKEYS <full-command>",
  "    Return the keys from a full Redis command.",
  "GETKEYSANDFLAGS <full-command>",
  "    Return the keys and the access flags from a full Redis command.",
];

/** Finds a command by its full name in any case, as "get" or "Client|List". */
function lookUp(table: Table, name: Bytes): Command | undefined {
  const [first, second, ...rest] = name.toLowerCase().split("|", 3);
  if (rest.length > 0) return undefined;
  const command = table.get(first);
  if (second === undefined) return command;
  return command?.path === "container" ? command.subcommands.get(second) : undefined;
}

/** COMMAND; COMMAND INFO [command-name …] */
function infoReply(table: Table, metadata: Metadata, argv: readonly Bytes[]): Reply {
  if (argv.length <= 2) return [...table.values()].map((command) => infoRow(metadata, command));
  const rowOf = memoized((command) => infoRow(metadata, command));
  return argv.slice(2).map((name) => {
    const command = lookUp(table, name);
    return command === undefined ? null : rowOf(command);
  });
}

/** Memoizes replies, because a request may repeat a name any number of times. */
function memoized(make: (command: Command) => Reply): (command: Command) => Reply {
  const replies = new Map<Command, Reply>();
  return (command) => replies.getOrInsertComputed(command, make);
}

function infoRow(metadata: Metadata, command: Command): Reply {
  const { info } = metadata[command.name];
  const subcommands = command.path === "container"
    ? [...command.subcommands.values()].map((sub) => infoRow(metadata, sub))
    : new SetReply([]);
  return [command.name, ...info.map(toReply), subcommands];
}

/** COMMAND DOCS [command-name …] */
function docsReply(table: Table, metadata: Metadata, argv: readonly Bytes[]): Reply {
  const commands = argv.length === 2
    ? [...table.values()]
    : argv.slice(2).map((name) => lookUp(table, name)).filter((found) => found !== undefined);
  const describe = memoized((command) => docsOf(metadata, command));
  return new MapReply(commands.map((command) => [command.name, describe(command)]));
}

function docsOf(metadata: Metadata, command: Command): Reply {
  const { docs } = metadata[command.name];
  const entries = Object.entries(docs).map(([key, value]): [Reply, Reply] => [key, toReply(value)]);
  if (command.path === "container") {
    const subcommands = [...command.subcommands.values()];
    const described = new MapReply(subcommands.map((sub) => [sub.name, docsOf(metadata, sub)]));
    entries.push(["subcommands", described]);
  }
  return new MapReply(entries);
}

/** COMMAND GETKEYS command [arg …]; COMMAND GETKEYSANDFLAGS command [arg …] */
function keysReply(
  table: Table,
  metadata: Metadata,
  request: readonly Bytes[],
  withFlags: boolean,
): Reply {
  const command = findRunnable(table, request);
  if (command === undefined) return err("Invalid command specified");
  // For `IDEMPOTENT key ttl-ms command …`, return the keys of the wrapped command, because cluster
  // clients ask this to find the node for a command that they do not know.
  if (command.name === "idempotent" && request.length > 3 && !/^idempotent$/i.test(request[3])) {
    return keysReply(table, metadata, request.slice(3), withFlags);
  }
  const described = metadata[command.name];
  if (!mayHaveKeys(described)) return err("The command has no key arguments");
  const { arity } = command;
  if (arity > 0 ? request.length !== arity : request.length < -arity) {
    return err("Invalid number of arguments specified for command");
  }
  const keys = findKeys(command, described, request);
  if (keys.length === 0) {
    const mayHaveNone = statusesOf(described.info[INFO_FLAGS]).includes("no_mandatory_keys");
    return mayHaveNone ? [] : err("Invalid arguments specified for command");
  }
  if (!withFlags) return keys.map(({ key }) => key);
  return keys.map(({ key, flags }) => [key, new SetReply(flags.map((flag) => new Status(flag)))]);
}

function findRunnable(table: Table, request: readonly Bytes[]): RunnableCommand | undefined {
  const command = table.get(request[0].toLowerCase());
  if (command?.path !== "container") return command;
  if (request.length === 1) return command.alone;
  return command.subcommands.get(request[1].toLowerCase());
}

/** COMMAND LIST [FILTERBY <MODULE name | ACLCAT category | PATTERN pattern>] */
function listReply(table: Table, metadata: Metadata, argv: readonly Bytes[]): Reply {
  const accepts = parseFilter(metadata, argv);
  if (accepts instanceof ErrorReply) return accepts;
  const names: Bytes[] = [];
  for (const command of table.values()) {
    if (accepts(command)) names.push(command.name);
    if (command.path !== "container") continue;
    for (const sub of command.subcommands.values()) if (accepts(sub)) names.push(sub.name);
  }
  return argv.length === 2 ? new SetReply(names) : names;
}

function parseFilter(
  metadata: Metadata,
  argv: readonly Bytes[],
): ((command: Command) => boolean) | ErrorReply {
  if (argv.length === 2) return () => true;
  if (argv.length !== 5 || optionName(argv[2]) !== "filterby") return SYNTAX_ERROR;
  const argument = argv[4].toLowerCase();
  switch (optionName(argv[3])) {
    case "module":
      return () => false;
    case "aclcat":
      return (command) =>
        statusesOf(metadata[command.name].info[INFO_CATEGORIES]).includes(`@${argument}`);
    case "pattern":
      return (command) => globMatches(argument, command.name);
    default:
      return SYNTAX_ERROR;
  }
}
