import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, wrongArity } from "../../resp/reply.ts";
import type { JsonLocation } from "../../storage/json/change.ts";
import type { JsonOperations } from "../../storage/json/document.ts";
import { areEqual, copyValue, heldBytesOf, type JsonValue } from "../../storage/json/value.ts";
import { writeJson } from "../../storage/json/write.ts";
import type { Command } from "../command.ts";
import { fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import { parseOffset } from "../parse.ts";
import { changeMatches, type ValueChange } from "./change_matches.ts";
import {
  catchErrors,
  checkDepth,
  jsonRead,
  jsonWrite,
  NO_PATH,
  parsePathArg,
  parseValueArg,
  readDocument,
  replyForMatches,
  selectIn,
  wrongType,
} from "./documents.ts";
import { lastStep } from "./paths/path.ts";
import { locationOf } from "./paths/select.ts";
import { parseMarkedPath, REPLIES_BY_MATCH } from "./reply_order.ts";

export const NO_ARRAY = err("Path does not exist or not an array");
const OUT_OF_BOUNDS = err("index out of bounds");
const NOT_INTEGER = new ErrorReply("Couldn't parse as integer");

function parseIntegerArg(text: Bytes): number {
  return parseOffset(text) ?? fail(NOT_INTEGER);
}

/** The index of an element counted from the end if it is negative. It may be out of range. */
function fromStart(index: number, length: number): number {
  return index < 0 ? index + length : index;
}

/** The parts that all changes of arrays share. */
const ARRAY_CHANGE = {
  noMatchError: NO_ARRAY,
  addedBytes: 0,
  accepts: (value: JsonValue) => Array.isArray(value),
} as const satisfies Partial<ValueChange>;

/** A change that adds values to each array, at the index that `indexIn` returns. */
function insertion(
  event: Bytes,
  values: readonly JsonValue[],
  indexIn: (length: number) => number,
): ValueChange {
  return {
    ...ARRAY_CHANGE,
    event,
    addedBytes: values.reduce((bytes: number, value) => bytes + heldBytesOf(value), 0),
    check: (matches) => {
      for (const match of matches) {
        const { length } = match.value as JsonValue[];
        const at = indexIn(length);
        if (at < 0 || at > length) fail(OUT_OF_BOUNDS);
        const steps = locationOf(match).length + 1;
        for (const value of values) checkDepth(steps, value);
      }
    },
    run: (json, value, location) => {
      const { length } = value as JsonValue[];
      splice(json, location, indexIn(length), /* count */ 0, values.map(copyValue));
      return length + values.length;
    },
  };
}

/** Replaces elements of an array. */
function splice(
  json: JsonOperations,
  location: JsonLocation,
  at: number,
  count: number,
  values: JsonValue[] = [],
): void {
  if (count > 0 || values.length > 0) json.change({ kind: "splice", location, at, count, values });
}

/** JSON.ARRAPPEND key path value [value ...] */
function arrappend(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length < 4) return wrongArity("json.arrappend");
  const path = parseMarkedPath(context, argv[2]);
  const values = argv.slice(3).map((text) => parseValueArg(context, text));
  const change = insertion("json.arrappend", values, (length) => length);
  return changeMatches(context, argv[1], path, change);
}

/** JSON.ARRINSERT key path index value [value ...] */
function arrinsert(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length < 5) return wrongArity("json.arrinsert");
  const path = parseMarkedPath(context, argv[2]);
  const index = parseIntegerArg(argv[3]);
  const values = argv.slice(4).map((text) => parseValueArg(context, text));
  const change = insertion("json.arrinsert", values, (length) => fromStart(index, length));
  return changeMatches(context, argv[1], path, change);
}

/** JSON.ARRPOP key [path [index]] */
function arrpop(context: DataContext, argv: readonly Bytes[]): Reply {
  const index = parseOffset(argv[3] ?? "") ?? -1;
  return changeMatches(context, argv[1], parseMarkedPath(context, argv[2]), {
    ...ARRAY_CHANGE,
    event: "json.arrpop",
    isChange: (value) => (value as JsonValue[]).length > 0,
    run: (json, value, location) => {
      const array = value as JsonValue[];
      if (array.length === 0) return null;
      const at = Math.max(0, Math.min(array.length - 1, fromStart(index, array.length)));
      const text = writeJson(array[at]);
      splice(json, location, at, /* count */ 1);
      return text;
    },
  });
}

/**
 * The no-op check of JSON.ARRPOP, for one empty array. A path that needs a search goes to the log.
 */
function arrpopNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const path = parseMarkedPath(context, argv[2]);
  if (path.segments.length > 0 && lastStep(path) === undefined) return undefined;
  const root = readDocument(context, argv[1])?.root;
  const [match] = root === undefined ? [] : selectIn(context, root, path);
  if (!Array.isArray(match?.value) || match.value.length > 0) return undefined;
  return path.isLegacy ? null : [null];
}

/** JSON.ARRTRIM key path start stop. The element at `stop` stays. */
function arrtrim(context: DataContext, argv: readonly Bytes[]): Reply {
  const path = parseMarkedPath(context, argv[2]);
  const start = parseIntegerArg(argv[3]);
  const stop = parseIntegerArg(argv[4]);
  return changeMatches(context, argv[1], path, {
    ...ARRAY_CHANGE,
    event: "json.arrtrim",
    run: (json, value, location) => {
      const { length } = value as JsonValue[];
      const from = Math.max(0, fromStart(start, length));
      const to = Math.min(length, fromStart(stop, length) + 1);
      if (from >= to) {
        splice(json, location, 0, length);
        return 0;
      }
      splice(json, location, to, length - to);
      splice(json, location, 0, from);
      return to - from;
    },
  });
}

/**
 * JSON.ARRINDEX key path value [start [stop]]. The element at `stop` is not searched; 0: the end.
 */
function arrindex(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 6) return wrongArity("json.arrindex");
  const path = parsePathArg(context, argv[2]);
  const sought = parseValueArg(context, argv[3]);
  const start = parseIntegerArg(argv[4] ?? "0");
  const stop = parseIntegerArg(argv[5] ?? "0");
  const root = readDocument(context, argv[1])?.root;
  if (root === undefined) return NO_PATH;
  const indexIn = (value: JsonValue): Reply => {
    if (!Array.isArray(value)) return path.isLegacy ? wrongType("array", value) : null;
    const { length } = value;
    const from = Math.max(0, Math.min(length - 1, fromStart(start, length)));
    const to = stop === 0 ? length : Math.min(length, fromStart(stop, length));
    for (let at = from; at < to; at++) if (areEqual(value[at], sought)) return at;
    return -1;
  };
  return replyForMatches(selectIn(context, root, path), path, NO_PATH, indexIn);
}

/** The JSON commands on arrays. */
export const jsonArrayCommands: readonly Command[] = [
  jsonWrite("json.arrappend", -3, arrappend, { ...REPLIES_BY_MATCH, denyOom: true }),
  jsonWrite("json.arrinsert", -4, arrinsert, { ...REPLIES_BY_MATCH, denyOom: true }),
  jsonWrite("json.arrpop", -2, arrpop, { ...REPLIES_BY_MATCH, noopReply: catchErrors(arrpopNoop) }),
  jsonWrite("json.arrtrim", 5, arrtrim, REPLIES_BY_MATCH),
  jsonRead("json.arrindex", -4, arrindex),
];
