import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, Status, wrongArity } from "../../resp/reply.ts";
import {
  heldBytesOf,
  isInteger,
  JsonObject,
  type JsonValue,
  numberOf,
} from "../../storage/json/value.ts";
import { type JsonLayout, layOut, layoutBytes, writeJson } from "../../storage/json/write.ts";
import type { Command } from "../command.ts";
import { fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import { shortDoubleReply } from "../numbers/double.ts";
import { OptionParser } from "../option_parser.ts";
import {
  JSON_TYPE,
  jsonRead,
  NO_PATH,
  parsePathArg,
  readDocument,
  replyForMatches,
  selectIn,
} from "./documents.ts";
import type { JsonPath } from "./paths/path.ts";
import type { Match } from "./paths/select.ts";
import { estimate } from "../../storage/meters/estimates.ts";

const WRONG_FORMAT = err("wrong reply format");
const COMPACT: JsonLayout = { indent: "", newline: "", space: "" };
const TRUE = new Status("true");
const FALSE = new Status("false");

interface GetOptions {
  readonly layout: JsonLayout;
  readonly paths: readonly Bytes[];
}

function parseGet(argv: readonly Bytes[]): GetOptions {
  const layout = { ...COMPACT };
  const paths: Bytes[] = [];
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    const { name } = parser;
    if (name === "indent" || name === "newline" || name === "space") {
      if (!parser.accept(name, 1)) fail(wrongArity("json.get"));
      layout[name] = parser.take();
    } else if (parser.accept("format")) {
      if (!parser.accept("string")) fail(WRONG_FORMAT);
    } else if (!parser.accept("noescape")) paths.push(parser.take());
  }
  return { layout, paths: paths.length === 0 ? ["."] : paths };
}

/** JSON.GET key [INDENT indent] [NEWLINE newline] [SPACE space] [path ...] */
function get(context: DataContext, argv: readonly Bytes[]): Reply {
  const { layout, paths } = parseGet(argv);
  const parsed = paths.map((path) => parsePathArg(context, path));
  const root = readDocument(context, argv[1])?.root;
  if (root === undefined) return null;
  const isLegacy = parsed.every((path) => path.isLegacy);
  let bytes = 0;
  const values = parsed.map((path) => {
    const matches = matchesAt(context, root, path, isLegacy);
    if (paths.length > 1 || matches.length > 1) bytes = checkFit(context, matches, bytes);
    return valueOf(matches, isLegacy);
  });
  if (values.includes(undefined)) return NO_PATH;
  const isCompact = layout.indent + layout.newline + layout.space === "";
  const write = (value: JsonValue) => {
    if (isCompact) return chargeText(context, writeJson(value));
    context.hold(layoutBytes(value, layout) * estimate("jsonLayoutByte", context.version));
    return chargeText(context, layOut(value, layout));
  };
  if (paths.length === 1) return write(values[0] as JsonValue);
  const byPath = new JsonObject();
  for (const [at, path] of paths.entries()) byPath.set(path, values[at] as JsonValue);
  return write(byPath);
}

/** Charges the work of writing a text to the command, and returns the text. */
function chargeText(context: DataContext, text: Bytes): Bytes {
  context.ops.work.charge(text.length / 4);
  return text;
}

/** The matches that a reply shows: for a legacy path only the first one. */
function matchesAt(
  context: DataContext,
  root: JsonValue,
  path: JsonPath,
  isLegacy: boolean,
): Match[] {
  const matches = selectIn(context, root, path);
  return isLegacy ? matches.slice(0, 1) : matches;
}

/** The values of the matches as an array; for a legacy path the first value, or undefined. */
function valueOf(matches: readonly Match[], isLegacy: boolean): JsonValue | undefined {
  return isLegacy ? matches[0]?.value : matches.map(({ value }) => value);
}

/**
 * Checks that the matched values fit in memory in addition to `bytes`, and returns the sum. The
 * values of a path such as `$..*` contain each other, so together they may be far larger than their
 * document.
 */
function checkFit({ ops, version }: DataContext, matches: readonly Match[], bytes = 0): number {
  const memoryFactor = estimate("jsonValueByte", version);
  for (const { value } of matches) {
    bytes += heldBytesOf(value) * memoryFactor;
    ops.work.memory.need(bytes);
  }
  return bytes;
}

/** JSON.MGET key [key ...] path */
function mget(context: DataContext, argv: readonly Bytes[]): Reply {
  const path = parsePathArg(context, argv[argv.length - 1]);
  return argv.slice(1, -1).map((key) => {
    const found = context.read(key, JSON_TYPE);
    if (found === undefined || found instanceof ErrorReply) return null;
    const matches = matchesAt(context, found.root as JsonValue, path, path.isLegacy);
    if (matches.length > 1) checkFit(context, matches);
    const value = valueOf(matches, path.isLegacy);
    if (value === undefined) return null;
    const text = chargeText(context, writeJson(value));
    context.chargeReply(text.length);
    return text;
  });
}

/** JSON.RESP key [path] */
function resp(context: DataContext, argv: readonly Bytes[]): Reply {
  const path = parsePathArg(context, argv[2]);
  const root = readDocument(context, argv[1])?.root;
  if (root === undefined) return null;
  const matches = matchesAt(context, root, path, path.isLegacy);
  if (matches.length > 1) checkFit(context, matches);
  return replyForMatches(matches, path, NO_PATH, respOf);
}

/** A value as a reply: arrays begin with `[`, and objects with `{`. */
function respOf(value: JsonValue): Reply {
  if (value === null || typeof value === "string") return value;
  if (typeof value === "boolean") return value ? TRUE : FALSE;
  if (Array.isArray(value)) return [new Status("["), ...value.map(respOf)];
  if (value instanceof JsonObject) {
    const members = value.names.flatMap((name, at) => [name, respOf(value.values[at])]);
    return [new Status("{"), ...members];
  }
  return isInteger(value) ? value : shortDoubleReply(Number(numberOf(value)));
}

/** The JSON commands that return values. */
export const jsonGetCommands: readonly Command[] = [
  jsonRead("json.get", -2, get),
  jsonRead("json.mget", -3, mget, { keys: { first: 1, last: -2, step: 1 } }),
  jsonRead("json.resp", -2, resp),
];
