import type { Bytes } from "../../base/bytes.ts";
import { err, OK, type Reply } from "../../resp/reply.ts";
import { localContainer, type LocalRun } from "../define_local.ts";
import { helpReply, unknownSubcommandOrArity } from "../help.ts";
import { type CommandLogView, type LocalContext, type SlowLogEntry } from "../local_context.ts";
import { optionName, parseOffset } from "../parse.ts";

const COUNT_DEFAULT = "10";
const BAD_COUNT = err("count should be greater than or equal to -1");
const BAD_TYPE = err("type should be one of the following: slow, large-request, large-reply");

/** SLOWLOG GET [count] */
function get({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return unknownSubcommandOrArity("slowlog", argv[1]);
  return latestEntriesReply(node.slowLog, argv[2] ?? COUNT_DEFAULT);
}

/** Returns this many of the latest entries; -1: all. */
function latestEntriesReply(log: CommandLogView, countText: Bytes): Reply {
  const count = parseOffset(countText);
  if (count === undefined || count < -1) return BAD_COUNT;
  const entries = count === -1 ? log.entries : log.entries.slice(0, count);
  return entries.map(entryReply);
}

function reset(log: CommandLogView): Reply {
  log.reset();
  return OK;
}

/** A subcommand of COMMANDLOG, whose last argument names the log. */
function withNamedLog(run: (log: CommandLogView, argv: readonly Bytes[]) => Reply): LocalRun {
  return ({ node }, argv) => {
    const type = optionName(argv[argv.length - 1]);
    if (type === "slow") return run(node.slowLog, argv);
    if (type === "large-request") return run(node.largeCommands.requests, argv);
    return type === "large-reply" ? run(node.largeCommands.replies, argv) : BAD_TYPE;
  };
}

function entryReply(entry: SlowLogEntry): readonly Reply[] {
  return [
    entry.id,
    Math.floor(entry.atMs / 1000),
    entry.amount,
    entry.argv,
    entry.remoteAddress,
    entry.clientName,
  ];
}

const HELP_LINES = [
  "GET [<count>]",
  "    Return top <count> entries from the slowlog (default: 10, -1 mean all).",
  "    Entries are made of:",
  "    id, timestamp, time in microseconds, arguments array, client IP and port,",
  "    client name",
  "LEN",
  "    Return the length of the slowlog.",
  "RESET",
  "    Reset the slowlog.",
];

/** The command SLOWLOG. */
export const slowLogCommand = localContainer("slowlog", [
  ["get", -2, get],
  ["len", 2, ({ node }) => node.slowLog.entries.length],
  ["reset", 2, ({ node }) => reset(node.slowLog)],
  ["help", 2, () => helpReply("SLOWLOG", HELP_LINES)],
]);

const COMMAND_LOG_HELP_LINES = [
  "GET <count> <type>",
  "    Return the latest <count> entries (-1: all). <type> is SLOW, LARGE-REQUEST or LARGE-REPLY.",
  "    An entry has: id, timestamp, microseconds or bytes, arguments, client address, client name.",
  "LEN <type>",
  "    Return the number of entries of that log.",
  "RESET <type>",
  "    Remove all entries of that log.",
];

/** The command COMMANDLOG of Valkey. */
export const commandLogCommand = localContainer("commandlog", [
  ["get", 4, withNamedLog((log, argv) => latestEntriesReply(log, argv[2]))],
  ["len", 3, withNamedLog((log) => log.entries.length)],
  ["reset", 3, withNamedLog(reset)],
  ["help", 2, () => helpReply("COMMANDLOG", COMMAND_LOG_HELP_LINES)],
]);
