import type { Bytes } from "../../base/bytes.ts";
import { err, OK, type Reply, SYNTAX_ERROR, wrongArity } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { JsonLocation } from "../../storage/json/change.ts";
import type { JsonOperations } from "../../storage/json/document.ts";
import { copyValue, heldBytesOf, JsonObject, type JsonValue } from "../../storage/json/value.ts";
import type { Command } from "../command.ts";
import { CommandError, fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import { OptionParser } from "../option_parser.ts";
import {
  checkDepth,
  checkSize,
  editOrCreateDocument,
  jsonWrite,
  NOT_AT_ROOT,
  notifyChange,
  parsePathArg,
  parseValueArg,
  readDocument,
  rootToReplaceIn,
  selectIn,
  setAt,
} from "./documents.ts";
import { outermostLocations, valueAt } from "./paths/locations.ts";
import { type JsonPath, lastStep } from "./paths/path.ts";
import { locationOf } from "./paths/select.ts";

const NOT_STATIC_PATH = err("wrong static path");
const NO_ELEMENT = err("array index out of range");

/** What to do with the value of SET, MSET or MERGE. */
interface Assignment {
  readonly key: Bytes;
  readonly path: JsonPath;
  readonly value: JsonValue;
  /** The value's text, if it is the whole document. */
  readonly text: Bytes;
}

function assignmentOf(context: DataContext, [key, path, text]: readonly Bytes[]): Assignment {
  return { key, path: parsePathArg(context, path), value: parseValueArg(context, text), text };
}

/** The locations that exist, or else the one that can be added. */
interface Targets {
  readonly existing: readonly JsonLocation[];
  /** Undefined if a value exists or none can be added. */
  readonly added: JsonLocation | undefined;
}

/**
 * Finds where to put a value. If the path has no match, it must consist of names and indexes only,
 * because other paths do not determine where to add the value. `all` includes the nested matches.
 */
function targetsOf(context: DataContext, root: JsonValue, path: JsonPath, all = false): Targets {
  const matches = selectIn(context, root, path);
  if (matches.length > 0) {
    const existing = all ? matches.map(locationOf) : outermostLocations(matches);
    return { existing, added: undefined };
  }
  const last = lastStep(path);
  if (last === undefined) fail(NOT_STATIC_PATH);
  if (typeof last === "number") fail(NO_ELEMENT);
  const [parent] = selectIn(context, root, { ...path, segments: path.segments.slice(0, -1) });
  const isObject = parent !== undefined && parent.value instanceof JsonObject;
  return { existing: [], added: isObject ? [...locationOf(parent), last] : undefined };
}

/** Creates or replaces the document. */
function assignRoot(context: DataContext, { key, value, text }: Assignment): void {
  checkSize(context, heldBytesOf(value));
  editOrCreateDocument(context, key).assign(value, text);
}

/** Puts a value below the root. Returns false if no location was found. */
function put(
  context: DataContext,
  json: JsonOperations,
  { existing, added }: Targets,
  value: JsonValue,
): boolean {
  const locations = added === undefined ? existing : [added];
  checkSize(context, json.heldBytes + locations.length * heldBytesOf(value));
  for (const location of locations) checkDepth(location.length, value);
  for (const [at, location] of locations.entries()) {
    setAt(json, location, at === 0 ? value : copyValue(value));
  }
  return locations.length > 0;
}

/** The values of the option FPHA. */
const PACKINGS: readonly string[] = ["bf16", "fp16", "fp32", "fp64"];

/** Parses the options of JSON.SET, and returns NX or XX in lower case, or "". */
function conditionOf({ version }: DataContext, argv: readonly Bytes[]): string {
  const acceptsFormats = version >= SINCE.moduleArguments;
  let condition = "";
  for (const parser = new OptionParser(argv, 4); !parser.isDone;) {
    if (condition === "" && parser.accept("nx")) condition = "nx";
    else if (condition === "" && parser.accept("xx")) condition = "xx";
    else if (acceptsFormats && parser.accept("format", 1)) {
      if (!["JSON", "STRING"].includes(parser.take())) fail(err("wrong format"));
    } else if (acceptsFormats && parser.accept("fpha", 1)) {
      if (!PACKINGS.includes(parser.takeName())) fail(err("invalid FPHA type"));
    } else fail(SYNTAX_ERROR);
  }
  return condition;
}

/**
 * JSON.SET key path value [NX | XX] [FORMAT JSON | STRING] [FPHA BF16 | FP16 | FP32 | FP64]
 * With FPHA, RedisJSON rounds arrays of numbers to save memory. Here they keep their precision.
 */
function set(context: DataContext, argv: readonly Bytes[]): Reply {
  const assignment = assignmentOf(context, argv.slice(1, 4));
  const condition = conditionOf(context, argv);
  const { key, path, value } = assignment;
  const root = rootToReplaceIn(context, key, path);
  if (path.segments.length === 0) {
    const failingCondition = root === undefined ? "xx" : "nx";
    if (condition === failingCondition) return null;
    assignRoot(context, assignment);
  } else {
    if (root === undefined) return condition === "xx" ? null : NOT_AT_ROOT;
    if (condition !== "") {
      const exists = selectIn(context, root, path).length > 0;
      if (exists !== (condition === "xx")) return null;
    }
    const targets = targetsOf(context, root, path);
    if (!put(context, editOrCreateDocument(context, key), targets, value)) return null;
  }
  notifyChange(context, "json.set", key);
  return OK;
}

/**
 * JSON.MSET key path value [key path value ...]. As in RedisJSON, a value that cannot be set is
 * skipped. Before version 6 of the state machine, the reply is then nil.
 */
function mset(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length % 3 !== 1) return wrongArity("json.mset");
  const assignments: Assignment[] = [];
  for (let at = 1; at < argv.length; at += 3) {
    assignments.push(assignmentOf(context, argv.slice(at, at + 3)));
  }
  // Check all assignments first, so that any error occurs before the first change.
  const assignedRoots = new Set<Bytes>();
  for (const { key, path, value } of assignments) {
    const root = readDocument(context, key)?.root;
    if (path.segments.length === 0) {
      checkSize(context, heldBytesOf(value));
      assignedRoots.add(key);
    } else if (!assignedRoots.has(key)) {
      if (root === undefined) return NOT_AT_ROOT;
      targetsOf(context, root, path); // Called only for its errors.
      checkDepth(path.segments.length, value);
      checkSize(context, heldBytesOf(root) + heldBytesOf(value));
    }
  }
  let isAllSet = true;
  for (const assignment of assignments) {
    if (putOrSkip(context, assignment)) notifyChange(context, "json.mset", assignment.key);
    else isAllSet = false;
  }
  return isAllSet || context.version >= SINCE.redis88Json ? OK : null;
}

/** Like JSON.SET, but returns false instead of an error. */
function putOrSkip(context: DataContext, assignment: Assignment): boolean {
  const { key, path, value } = assignment;
  try {
    if (path.segments.length === 0) {
      assignRoot(context, assignment);
      return true;
    }
    const json = editOrCreateDocument(context, key);
    return put(context, json, targetsOf(context, json.root as JsonValue, path), value);
  } catch (error) {
    if (error instanceof CommandError) return false;
    throw error;
  }
}

/** JSON.MERGE key path value, by RFC 7396. */
function merge(context: DataContext, argv: readonly Bytes[]): Reply {
  const assignment = assignmentOf(context, argv.slice(1));
  const { key, path, value } = assignment;
  const root = readDocument(context, key)?.root;
  if (root === undefined) {
    if (path.segments.length > 0) return NOT_AT_ROOT;
    assignRoot(context, assignment);
  } else {
    const targets = targetsOf(context, root, path, /* all */ true);
    const json = editOrCreateDocument(context, key);
    if (targets.existing.length === 0) {
      if (!put(context, json, targets, value)) return null;
    } else {
      checkSize(context, json.heldBytes + targets.existing.length * heldBytesOf(value));
      for (const location of targets.existing) checkDepth(location.length, value);
      for (const location of targets.existing) {
        const current = valueAt(json.root as JsonValue, location);
        // An earlier merge may have replaced a parent of this location.
        if (current !== undefined) mergeAt(json, location, current, copyValue(value));
      }
    }
  }
  notifyChange(context, "json.merge", key);
  return OK;
}

/** The JSON commands that set values. */
export const jsonSetCommands: readonly Command[] = [
  jsonWrite("json.set", -4, set, { denyOom: true }),
  jsonWrite("json.mset", -4, mset, { denyOom: true, keys: { first: 1, last: -1, step: 3 } }),
  jsonWrite("json.merge", 4, merge, { denyOom: true }),
];

/**
 * Merges a patch into the value at a location, by RFC 7396: members that are null are removed.
 * Changes only the members that the patch names. The document owns the patch afterwards.
 */
function mergeAt(
  json: JsonOperations,
  location: JsonLocation,
  current: JsonValue,
  patch: JsonValue,
): void {
  if (!(patch instanceof JsonObject && current instanceof JsonObject)) {
    return setAt(json, location, withoutNulls(patch));
  }
  for (const [at, name] of patch.names.entries()) {
    const value = patch.values[at];
    const oldValue = current.get(name);
    const memberLocation = [...location, name];
    if (value !== null) {
      if (oldValue === undefined) setAt(json, memberLocation, withoutNulls(value));
      else mergeAt(json, memberLocation, oldValue, value);
    } else if (oldValue !== undefined) {
      json.change({ kind: "remove", location: memberLocation });
    }
  }
}

/** The result of applying a patch to a missing value. */
function withoutNulls(patch: JsonValue): JsonValue {
  if (!(patch instanceof JsonObject)) return patch;
  const result = new JsonObject();
  for (const [at, name] of patch.names.entries()) {
    const value = patch.values[at];
    if (value !== null) result.set(name, withoutNulls(value));
  }
  return result;
}
