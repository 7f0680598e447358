import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, mapOf, OK, type Reply, SetReply, Status } from "../../resp/reply.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  type DataRun,
  NOT_IN_SCRIPTS,
  readCommand,
  READING_SCRIPT,
  writeCommand,
} from "../define.ts";
import { localContainer } from "../define_local.ts";
import { hasRightFooter, WRONG_FOOTER } from "../keys/dump.ts";
import { FOOTER_BYTES, withFooter } from "../rdb/footer.ts";
import type { Libraries, Library, LoadCharges } from "./library.ts";
import { globMatches } from "../glob.ts";
import { errQuoting, helpReply, unknownSubcommandOrArity } from "../help.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName } from "../parse.ts";
import { BadDump, Reader } from "../rdb/reader.ts";
import { writeString } from "../rdb/writer.ts";
import {
  keyCountOf,
  NOT_BUSY,
  runLua,
  surroundingsOf,
  WRITE_FLAG_IN_READ,
  writingScript,
} from "./eval.ts";
import type { CommandTable } from "./calls.ts";
import { verbatim } from "../rewrite.ts";
import { chargeLoad, compileMeterOf } from "./metering.ts";
import { slotRuleOf } from "./source.ts";

/** The marker before each library in the payload of FUNCTION DUMP. */
const DUMPED_LIBRARY = 245;

function librariesOf(context: DataContext): Libraries {
  return surroundingsOf(context).librariesOf(context.tenantId);
}

function chargesOf(context: DataContext): LoadCharges {
  return { meter: compileMeterOf(context), onCompiled: (outcome) => chargeLoad(context, outcome) };
}

/** FUNCTION LOAD [REPLACE] function-code */
function load(context: DataContext, argv: readonly Bytes[]): Reply {
  let replaces = false;
  for (const option of argv.slice(2, -1)) {
    if (optionName(option) !== "replace") return errQuoting(`Unknown option given: ${option}`);
    replaces = true;
  }
  const code = argv[argv.length - 1];
  return librariesOf(context).load(code, replaces, context.version, chargesOf(context));
}

/** FUNCTION DELETE library-name */
function remove(context: DataContext, argv: readonly Bytes[]): Reply {
  return librariesOf(context).delete(argv[2]) ? OK : err("Library not found");
}

/** FUNCTION FLUSH [ASYNC|SYNC] */
function flush(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return unknownSubcommandOrArity("function", argv[1]);
  const mode = argv.length === 3 ? optionName(argv[2]) : "sync";
  if (mode !== "sync" && mode !== "async") {
    return err("FUNCTION FLUSH only supports SYNC|ASYNC option");
  }
  librariesOf(context).clear();
  return OK;
}

/** FUNCTION LIST [LIBRARYNAME library-name-pattern] [WITHCODE] */
function list(context: DataContext, argv: readonly Bytes[]): Reply {
  let withCode = false;
  let pattern: Bytes | undefined;
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    if (!withCode && parser.accept("withcode")) withCode = true;
    else if (pattern === undefined && parser.accept("libraryname")) {
      if (parser.isDone) return err("library name argument was not given");
      pattern = parser.take().toLowerCase();
    } else return errQuoting(`Unknown argument ${parser.word}`);
  }
  context.ops.work.charge(librariesOf(context).all.length);
  return librariesOf(context).all
    .filter(({ name }) => pattern === undefined || globMatches(pattern, name.toLowerCase()))
    .map((library) => libraryReply(library, withCode));
}

function libraryReply({ name, code, functions }: Library, withCode: boolean): Reply {
  return mapOf({
    library_name: name,
    engine: "LUA",
    functions: functions.map(({ name, description, flags }) =>
      mapOf({ name, description, flags: new SetReply(flags.map((flag) => new Status(flag))) })
    ),
    library_code: withCode ? code : undefined,
  });
}

/** FUNCTION STATS: `running_script` is always nil, as functions block other commands. */
function stats(context: DataContext): Reply {
  const { all, functionCount } = librariesOf(context);
  const lua = mapOf({ libraries_count: all.length, functions_count: functionCount });
  return mapOf({ running_script: null, engines: mapOf({ LUA: lua }) });
}

/** FUNCTION DUMP */
function dump(context: DataContext): Reply {
  let payload = "";
  for (const { code } of librariesOf(context).all) {
    payload += String.fromCharCode(DUMPED_LIBRARY) + writeString(code);
  }
  return withFooter(payload);
}

/** FUNCTION RESTORE serialized-value [FLUSH|APPEND|REPLACE] */
function restore(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 4) return unknownSubcommandOrArity("function", argv[1]);
  const policy = argv.length === 4 ? optionName(argv[3]) : "append";
  if (policy !== "flush" && policy !== "append" && policy !== "replace") {
    return err("Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  }
  if (!hasRightFooter(context, argv[2])) return WRONG_FOOTER;
  const codes = readCodes(new Reader(argv[2].slice(0, -FOOTER_BYTES), 0, compileMeterOf(context)));
  if (codes instanceof ErrorReply) return codes;
  return librariesOf(context).restore(codes, policy, context.version, chargesOf(context)) ?? OK;
}

function readCodes(reader: Reader): Bytes[] | ErrorReply {
  const codes: Bytes[] = [];
  try {
    while (!reader.isAtEnd) {
      if (reader.byte() !== DUMPED_LIBRARY) return err("given type is not a function");
      codes.push(reader.string());
    }
  } catch (error) {
    if (error instanceof BadDump) return err("Failed loading library payload");
    throw error;
  }
  return codes;
}

/** FCALL function numkeys [key …] [arg …] */
function fcallHandler(isRead: boolean, commands: CommandTable): DataRun {
  return (context, argv) => {
    const found = librariesOf(context).find(argv[1]);
    if (found === undefined) return err("Function not found");
    const keyCount = keyCountOf(argv, err("Bad number of keys provided"));
    if (keyCount instanceof ErrorReply) return keyCount;
    const [library, { name, flags }] = found;
    const isReadOnly = flags.includes("no-writes");
    // FCALL runs as a read if the function has the flag no-writes.
    if ((isRead || context.isLocal) && !isReadOnly) return WRITE_FLAG_IN_READ;
    const { source } = library;
    const script = { source, isReadOnly, slots: slotRuleOf(flags), name, isFunction: true };
    return runLua(context, argv, keyCount, script, commands);
  };
}

const HELP_LINES = [
  "LOAD [REPLACE] <FUNCTION CODE>",
  "    Create a new library with the given library name and code.",
  "DELETE <LIBRARY NAME>",
  "    Delete the given library.",
  "LIST [LIBRARYNAME PATTERN] [WITHCODE]",
  "    Return general information on all the libraries:",
  "    * Library name",
  "    * The engine used to run the Library",
  "    * Functions list",
  "    * Library code (if WITHCODE is given)",
  "    It also possible to get only function that matches a pattern using LIBRARYNAME argument.",
  "STATS",
  "    Return information about the current function running:",
  "    * Function name",
  "    * Command used to run the function",
  "    * Duration in MS that the function is running",
  "    If no function is running, return nil",
  "    In addition, returns a list of available engines.",
  "KILL",
  "    Kill the current running function.",
  "FLUSH [ASYNC|SYNC]",
  "    Delete all the libraries.",
  "    When called without the optional mode argument, the behavior is determined by the",
  "    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
  "    * ASYNC: Asynchronously flush the libraries.",
  "    * SYNC: Synchronously flush the libraries.",
  "DUMP",
  "    Return a serialized payload representing the current libraries, can be restored using " +
  "FUNCTION RESTORE command",
  "RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]",
  "    Restore the libraries represented by the given payload, it is possible to give a restore " +
  "policy to",
  "    control how to handle existing libraries (default APPEND):",
  "    * FLUSH: delete all existing libraries.",
  "    * APPEND: appends the restored libraries to the existing libraries. On collision, abort.",
  "    * REPLACE: appends the restored libraries to the existing libraries, On collision, replace " +
  "the old",
  "      libraries with the new libraries (notice that even on this option there is a chance of " +
  "failure",
  "      in case of functions name collision with another library).",
];

/** FUNCTION and FCALL. The libraries of functions are a part of the replicated state. */
export function functionCommands(commands: CommandTable): readonly Command[] {
  const changesLibraries = { ...NOT_IN_SCRIPTS, rewrite: verbatim, changesFunctions: true };
  const writingFunction = writingScript((argv) => argv[1]);
  return [
    writeCommand("fcall", -3, fcallHandler(/* isRead */ false, commands), writingFunction),
    readCommand("fcall_ro", -3, fcallHandler(/* isRead */ true, commands), READING_SCRIPT),
    localContainer("function", [
      ["kill", 2, () => NOT_BUSY],
      ["help", 2, () => helpReply("FUNCTION", HELP_LINES)],
    ], [
      writeCommand("function|load", -3, load, { ...changesLibraries, denyOom: true }),
      writeCommand("function|delete", 3, remove, changesLibraries),
      writeCommand("function|flush", -2, flush, changesLibraries),
      writeCommand("function|restore", -3, restore, { ...changesLibraries, denyOom: true }),
      readCommand("function|list", -2, list, NOT_IN_SCRIPTS),
      readCommand("function|stats", 2, stats, NOT_IN_SCRIPTS),
      readCommand("function|dump", 2, dump, NOT_IN_SCRIPTS),
    ]),
  ];
}
