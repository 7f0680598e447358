import type { Bytes } from "../../base/bytes.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import type { JsonLocation } from "../../storage/json/change.ts";
import type { JsonOperations } from "../../storage/json/document.ts";
import type { JsonValue } from "../../storage/json/value.ts";
import type { DataContext } from "../data_context.ts";
import { checkSize, editDocument, notifyChange, selectIn } from "./documents.ts";
import type { JsonPath } from "./paths/path.ts";
import { changeEach } from "./paths/locations.ts";
import type { Match } from "./paths/select.ts";

/** How a command changes each value of one type. */
export interface ValueChange {
  readonly event: Bytes;
  /** The error for a legacy path without a value of the type. */
  readonly noMatchError: ErrorReply;
  /** An upper bound for the bytes of memory that the change adds to each value. */
  readonly addedBytes: number;
  readonly accepts: (value: JsonValue) => boolean;
  /** Checks all values before the first change. May throw a CommandError. */
  readonly check?: (matches: readonly Match[]) => void;
  /** Whether a value changes at all; true when absent. */
  readonly isChange?: (value: JsonValue) => boolean;
  /** Changes a value and returns the reply for it. */
  readonly run: (json: JsonOperations, value: JsonValue, location: JsonLocation) => Reply;
}

/**
 * Changes the values of one type at a path. Returns a reply for each match, which is nil for values
 * of other types. For a legacy path, returns only the reply for the last value of the type.
 */
export function changeMatches(
  context: DataContext,
  key: Bytes,
  path: JsonPath,
  change: ValueChange,
): Reply {
  const { accepts, isChange = () => true } = change;
  const json = editDocument(context, key);
  const matches = selectIn(context, json.root as JsonValue, path);
  const accepted = matches.filter(({ value }) => accepts(value));
  checkSize(context, json.heldBytes + accepted.length * change.addedBytes);
  change.check?.(accepted);
  const isChanged = accepted.some(({ value }) => isChange(value));
  const replies = changeEach(accepted, (value, location) => change.run(json, value, location));
  if (isChanged) notifyChange(context, change.event, key);
  if (path.isLegacy) return replies.length === 0 ? change.noMatchError : replies.at(-1)!;
  let next = 0;
  return matches.map(({ value }) => accepts(value) ? replies[next++] : null);
}
