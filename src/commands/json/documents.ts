import { type Bytes, countChars, isUtf8 } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import { SMALL_VALUE_BYTES } from "../../storage/meters/memory_meter.ts";
import { err, ErrorReply, type Reply } from "../../resp/reply.ts";
import type { JsonLocation } from "../../storage/json/change.ts";
import type { JsonOperations } from "../../storage/json/document.ts";
import {
  estimateParsedBytes,
  JSON_DEPTH_MAX,
  JsonSyntaxError,
  parseJson,
} from "../../storage/json/parse.ts";
import { depthOf, isContainer, isInteger, type JsonValue } from "../../storage/json/value.ts";
import type { DataCommand } from "../command.ts";
import { CommandError, fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import {
  CHANGES_KEY,
  type DataRun,
  type DataTraits,
  FIRST_KEY,
  readCommand,
  writeCommand,
} from "../define.ts";
import { parsePath } from "./paths/parse.ts";
import { type JsonPath, PathError } from "./paths/path.ts";
import { type Match, select } from "./paths/select.ts";
import { estimate } from "../../storage/meters/estimates.ts";

export const JSON_TYPE = "ReJSON-RL";

/*
 * Errors have the texts of RedisJSON, some of them without a code word.
 */
const WRONG_TYPE = new ErrorReply("Existing key has wrong Redis type");
const NOT_UTF8 = new ErrorReply("Couldn't parse as UTF-8 string");
export const NO_KEY = err("could not perform this operation on a key that doesn't exist");
export const NO_PATH = err("Path does not exist");
export const NOT_AT_ROOT = err("new objects must be created at the root");
const TOO_DEEP = err("recursion limit exceeded");

/** The memory limit of a document, so that its text fits in a string on all engines. */
const DOCUMENT_BYTES_MAX = 480 * 1024 * 1024;
const TOO_LARGE = err(`the document would take more than ${DOCUMENT_BYTES_MAX / 2 ** 20} MiB`);

/** Defines a read of the document at the first key. */
export function jsonRead(
  name: string,
  arity: number,
  run: DataRun,
  traits: DataTraits = {},
): DataCommand {
  return readCommand(name, arity, catchErrors(run), { keys: FIRST_KEY, ...traits });
}

/** Defines a write to the document at the first key. */
export function jsonWrite(
  name: string,
  arity: number,
  run: DataRun,
  traits: DataTraits = {},
): DataCommand {
  return writeCommand(name, arity, catchErrors(run), { ...CHANGES_KEY, ...traits });
}

/** Wraps a handler so that a CommandError or PathError becomes an error reply. */
export function catchErrors<Result>(
  run: (context: DataContext, argv: readonly Bytes[]) => Result,
): (context: DataContext, argv: readonly Bytes[]) => Result | ErrorReply {
  return (context, argv) => {
    try {
      return run(context, argv);
    } catch (error) {
      if (error instanceof CommandError) return error.reply;
      // The message of an invalid path has no code word, as in RedisJSON.
      if (error instanceof PathError) return new ErrorReply(error.message);
      throw error;
    }
  };
}

/** Returns the document of a key; undefined when there is none. */
export function readDocument(context: DataContext, key: Bytes): JsonOperations | undefined {
  const found = context.read(key, JSON_TYPE);
  return found instanceof ErrorReply ? fail(WRONG_TYPE) : found;
}

/**
 * Returns the root of a document in which `path` will be removed or replaced; undefined when there
 * is no document. If `path` is the root, the document is not loaded, and the result is null.
 */
export function rootToReplaceIn(
  context: DataContext,
  key: Bytes,
  path: JsonPath,
): JsonValue | undefined {
  const json = readDocument(context, key);
  const isWhole = path.segments.length === 0 && context.version >= SINCE.chargedForWhatItHolds;
  return json !== undefined && isWhole ? null : json?.root;
}

/** Returns the document of a key for changes. */
export function editDocument(context: DataContext, key: Bytes): JsonOperations {
  if (readDocument(context, key) === undefined) fail(NO_KEY);
  return editOrCreateDocument(context, key);
}

/** Like `editDocument`, but the key may be new. */
export function editOrCreateDocument(context: DataContext, key: Bytes): JsonOperations {
  const found = context.edit(key, JSON_TYPE);
  return found instanceof ErrorReply ? fail(WRONG_TYPE) : found;
}

/** Parses a JSON value in an argument. */
export function parseValueArg(context: DataContext, text: Bytes): JsonValue {
  if (text.length > SMALL_VALUE_BYTES) context.ops.work.memory.need(estimateParsedBytes(text));
  context.ops.work.charge(text.length / 4);
  if (!isUtf8(text)) fail(NOT_UTF8);
  try {
    return parseJson(text);
  } catch (error) {
    if (error instanceof JsonSyntaxError) fail(new ErrorReply(error.message));
    throw error;
  }
}

/** Parses a path. Without one, it is the legacy root. */
export function parsePathArg({ ops, version }: DataContext, text: Bytes = "."): JsonPath {
  if (!isUtf8(text)) fail(NOT_UTF8);
  if (text.length > SMALL_VALUE_BYTES) {
    // Each of these characters may begin a segment, a selector, a condition or an escape.
    ops.work.memory.hold(estimate("jsonPathPart", version) * countChars(text, ".,[&|\\"));
  }
  return parsePath(text, version);
}

/** The matches of a path. Over HTTP the deepest ones come first. */
export function selectIn(context: DataContext, root: JsonValue, path: JsonPath): Match[] {
  const deepestFirst = path.deepestFirst ?? (context.isLocal && context.deepestFirst);
  return select(root, path, { deepestFirst, work: context.ops.work, version: context.version });
}

/**
 * Builds the reply of a read from its matches: an array of replies for a JSONPath, or the reply of
 * the first match for a legacy path. `missing` is the reply for a legacy path without matches.
 */
export function replyForMatches(
  matches: readonly Match[],
  path: JsonPath,
  missing: Reply,
  replyTo: (value: JsonValue) => Reply,
): Reply {
  if (!path.isLegacy) return matches.map(({ value }) => replyTo(value));
  return matches.length === 0 ? missing : replyTo(matches[0].value);
}

/** The name of a value's type, as JSON.TYPE returns it. */
export function typeName(value: JsonValue): Bytes {
  if (value === null) return "null";
  if (typeof value === "boolean") return "boolean";
  if (typeof value === "string") return "string";
  if (Array.isArray(value)) return "array";
  if (isContainer(value)) return "object";
  return isInteger(value) ? "integer" : "number";
}

export function wrongType(expected: Bytes, found: JsonValue): ErrorReply {
  return new ErrorReply(
    `WRONGTYPE wrong type of path value - expected ${expected} but found ${typeName(found)}`,
  );
}

/** Refuses values of `bytes` that would make a document too large. */
export function checkSize(context: DataContext, bytes: number): void {
  if (bytes > DOCUMENT_BYTES_MAX) fail(TOO_LARGE);
  context.ops.work.memory.need(bytes / 2);
}

/** Refuses a value that would be nested too deep below a location with this many steps. */
export function checkDepth(steps: number, value: JsonValue): void {
  if (steps + depthOf(value) > JSON_DEPTH_MAX) fail(TOO_DEEP);
}

/** Changes a value at a location, which may be the root. */
export function setAt(json: JsonOperations, location: JsonLocation, value: JsonValue): void {
  if (location.length === 0) json.assign(value);
  else json.change({ kind: "set", location, value });
}

/** Sends the event of a changed document. */
export function notifyChange(context: DataContext, event: Bytes, key: Bytes): void {
  context.notify("module", event, key);
}
