import type { JsonLocation } from "../../storage/json/change.ts";
import type { JsonOperations } from "../../storage/json/document.ts";
import { JsonObject, type JsonValue } from "../../storage/json/value.ts";
import { setAt } from "./documents.ts";

/**
 * Merges a patch into the value at a location, by RFC 7396: members that are null are removed.
 * Changes only the members that the patch names. The document owns the patch afterwards.
 */
export function mergeAt(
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
    const before = current.get(name);
    const inner = [...location, name];
    if (value !== null) {
      if (before === undefined) setAt(json, inner, withoutNulls(value));
      else mergeAt(json, inner, before, value);
    } else if (before !== undefined) {
      json.change({ kind: "remove", location: inner });
    }
  }
}

/** The result of applying a patch to a missing value. */
function withoutNulls(patch: JsonValue): JsonValue {
  if (!(patch instanceof JsonObject)) return patch;
  const made = new JsonObject();
  for (const [at, name] of patch.names.entries()) {
    const value = patch.values[at];
    if (value !== null) made.set(name, withoutNulls(value));
  }
  return made;
}
