import type { Bytes } from "../../base/bytes.ts";
import { ByProtocolReply, err, type ErrorReply, type Reply, wrongArity } from "../../resp/reply.ts";
import { heldBytesOf, JsonObject, type JsonValue } from "../../storage/json/value.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun } from "../define.ts";
import { optionName } from "../parse.ts";
import { NO_ARRAY } from "./arrays.ts";
import {
  jsonRead,
  NO_KEY,
  NO_PATH,
  parsePathArg,
  readDocument,
  replyForMatches,
  selectIn,
  typeName,
  wrongType,
} from "./documents.ts";

const NOT_OBJECT = err("Path does not exist or not an object");

/** How a read-only command such as JSON.ARRLEN answers, and its errors, which follow RedisJSON. */
interface Inspection {
  /** The reply to a value; undefined if it has another type. */
  readonly inspect: (value: JsonValue) => Reply | undefined;
  /** The error for a JSONPath when the key does not exist. */
  readonly noKey: ErrorReply;
  /** The reply to a legacy path without a match. */
  readonly noPath: Reply;
  /** The reply to a legacy path whose value has another type. */
  readonly wrongType: (value: JsonValue) => ErrorReply;
}

/** A command that inspects values of one type. */
function inspectCommand({ inspect, noKey, noPath, wrongType }: Inspection): DataRun {
  return (context, argv) => {
    const path = parsePathArg(context, argv[2]);
    const root = readDocument(context, argv[1])?.root;
    if (root === undefined) return path.isLegacy ? null : noKey;
    const replyTo = (value: JsonValue) => {
      const reply = inspect(value);
      if (reply !== undefined) return reply;
      return path.isLegacy ? wrongType(value) : null;
    };
    return replyForMatches(selectIn(context, root, path), path, noPath, replyTo);
  };
}

/** JSON.ARRLEN key [path] */
const arrlen = inspectCommand({
  inspect: (value) => Array.isArray(value) ? value.length : undefined,
  noKey: NO_KEY,
  noPath: NO_PATH,
  wrongType: () => NO_ARRAY,
});

/** JSON.STRLEN key [path] */
const strlen = inspectCommand({
  inspect: (value) => typeof value === "string" ? value.length : undefined,
  noKey: NO_KEY,
  noPath: NO_PATH,
  wrongType: (value) => wrongType("string", value),
});

/** JSON.OBJLEN key [path] */
const objlen = inspectCommand({
  inspect: (value) => value instanceof JsonObject ? value.size : undefined,
  noKey: NO_PATH,
  noPath: null,
  wrongType: (value) => wrongType("object", value),
});

/** JSON.OBJKEYS key [path] */
const objkeys = inspectCommand({
  inspect: (value) => value instanceof JsonObject ? [...value.names] : undefined,
  noKey: NO_KEY,
  noPath: null,
  wrongType: () => NOT_OBJECT,
});

/** JSON.TYPE key [path]. In RESP3 the reply is in an array. */
function type(context: DataContext, argv: readonly Bytes[]): Reply {
  const path = parsePathArg(context, argv[2]);
  const root = readDocument(context, argv[1])?.root;
  const reply = root === undefined
    ? null
    : replyForMatches(selectIn(context, root, path), path, null, typeName);
  return new ByProtocolReply(reply, [reply]);
}

const HELP = [
  "MEMORY <key> [path] - reports the approximate memory of a value in bytes",
  "HELP                - this message",
];

/** JSON.DEBUG MEMORY key [path] | JSON.DEBUG HELP */
function debug(context: DataContext, argv: readonly Bytes[]): Reply {
  const name = optionName(argv[1]);
  if (name === "help") return HELP;
  if (name !== "memory") return err("unknown subcommand - try `JSON.DEBUG HELP`");
  if (argv.length < 3) return wrongArity("json.debug");
  const path = parsePathArg(context, argv[3]);
  const root = readDocument(context, argv[2])?.root;
  if (root === undefined) return path.isLegacy ? 0 : [];
  return replyForMatches(selectIn(context, root, path), path, NO_PATH, (value) => {
    const bytes = heldBytesOf(value);
    context.ops.work.charge(bytes / 256);
    return bytes;
  });
}

/** The JSON commands that inspect values. */
export const jsonInspectCommands: readonly Command[] = [
  jsonRead("json.type", -2, type),
  jsonRead("json.arrlen", -2, arrlen),
  jsonRead("json.strlen", -2, strlen),
  jsonRead("json.objlen", -2, objlen),
  jsonRead("json.objkeys", -2, objkeys),
  jsonRead("json.debug", -2, debug, {
    keys: undefined,
    findKeys: (argv) => optionName(argv[1]) === "memory" ? argv.slice(2, 3) : [],
  }),
];
