import type { Bytes } from "../../base/bytes.ts";
import { type Reply, wrongArity } from "../../resp/reply.ts";
import type { JsonLocation } from "../../storage/json/change.ts";
import { isContainer, JsonObject, type JsonValue, numberOf } from "../../storage/json/value.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  editDocument,
  editOrCreateDocument,
  jsonWrite,
  notifyChange,
  parsePathArg,
  rootToReplaceIn,
  selectIn,
  setAt,
} from "./documents.ts";
import { outermostLocations, valueAt } from "./paths/locations.ts";

/**
 * JSON.DEL key [path], also JSON.FORGET. Removing the last value of the root array or object
 * deletes the key.
 */
function del(context: DataContext, argv: readonly Bytes[]): Reply {
  const path = parsePathArg(context, argv[2]);
  const root = rootToReplaceIn(context, argv[1], path);
  if (root === undefined) return 0;
  const locations = outermostLocations(selectIn(context, root, path));
  if (locations.length === 0) return 0;
  const isRoot = locations[0].length === 0;
  const deletesKey = isRoot || removeAndCheckEmpty(context, argv[1], locations);
  if (deletesKey) context.ops.del(context.db, argv[1]);
  notifyChange(context, "json.del", argv[1]);
  return locations.length;
}

/** Removes the locations. Returns whether the root is empty afterwards. */
function removeAndCheckEmpty(
  context: DataContext,
  key: Bytes,
  locations: readonly JsonLocation[],
): boolean {
  const json = editOrCreateDocument(context, key);
  for (const location of locations) json.change({ kind: "remove", location });
  return sizeOf(json.root as JsonValue[] | JsonObject) === 0;
}

function sizeOf(value: JsonValue[] | JsonObject): number {
  return value instanceof JsonObject ? value.size : value.length;
}

/** JSON.CLEAR key [path]: empties arrays and objects, and sets numbers to 0. */
function clear(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return wrongArity("json.clear");
  const path = parsePathArg(context, argv[2]);
  const json = editDocument(context, argv[1]);
  const matches = selectIn(context, json.root as JsonValue, path).filter(({ value }) =>
    isContainer(value) ? sizeOf(value) > 0 : Number(numberOf(value) ?? 0) !== 0
  );
  const locations = outermostLocations(matches);
  for (const location of locations) {
    const value = valueAt(json.root as JsonValue, location);
    let cleared: JsonValue = 0;
    if (Array.isArray(value)) cleared = [];
    else if (value instanceof JsonObject) cleared = new JsonObject();
    setAt(json, location, cleared);
  }
  if (locations.length > 0) notifyChange(context, "json.clear", argv[1]);
  return locations.length;
}

/** The commands that remove values. */
export const jsonRemoveCommands: readonly Command[] = [
  jsonWrite("json.del", -2, del),
  jsonWrite("json.forget", -2, del),
  jsonWrite("json.clear", -2, clear),
];
