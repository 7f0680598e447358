import { spliceAll } from "../../base/arrays.ts";
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { parseJson } from "./parse.ts";
import { heldBytesOf, JsonObject, type JsonValue, nameBytesOf } from "./value.ts";
import { writeJson } from "./write.ts";

/** The path from the root of a document to a value: names of members and indexes of elements. */
export type JsonLocation = readonly (Bytes | number)[];

/** A change of a part of a document. */
export type JsonChange =
  /** Replaces a value, or adds a member to an object. */
  | { readonly kind: "set"; readonly location: JsonLocation; readonly value: JsonValue }
  /** Removes a member or an element. */
  | { readonly kind: "remove"; readonly location: JsonLocation }
  /** Removes `count` elements of an array from index `at` on, and inserts others there. */
  | {
    readonly kind: "splice";
    readonly location: JsonLocation;
    readonly at: number;
    readonly count: number;
    readonly values: JsonValue[];
  }
  /** Appends to a string. */
  | { readonly kind: "append"; readonly location: JsonLocation; readonly text: Bytes };

/** Above JSON_DEPTH_MAX, because the text of a change wraps the changed value in arrays. */
const CHANGE_DEPTH_MAX = 256;

/** Returns the text that `readChange` reads. */
export function writeChange(change: JsonChange): Bytes {
  const location = [...change.location];
  switch (change.kind) {
    case "set":
      return writeJson(["set", location, change.value]);
    case "remove":
      return writeJson(["remove", location]);
    case "splice":
      return writeJson(["splice", location, change.at, change.count, change.values]);
    case "append":
      return writeJson(["append", location, change.text]);
  }
}

export function readChange(text: Bytes): JsonChange {
  const [kind, steps, ...rest] = parseJson(text, CHANGE_DEPTH_MAX) as JsonValue[];
  const location = steps as (Bytes | number)[];
  switch (kind) {
    case "set":
      return { kind, location, value: rest[0] };
    case "remove":
      return { kind, location };
    case "splice": {
      const [at, count, values] = rest as [number, number, JsonValue[]];
      return { kind, location, at, count, values };
    }
    case "append":
      return { kind, location, text: rest[0] as Bytes };
  }
  throw new Error(`Cannot read a change of a document: ${String(kind)}`);
}

/**
 * Applies a change below the root. The location must exist, except for the last name of a "set".
 * Returns the additional memory in bytes. The document takes ownership of the change's values.
 */
export function applyChange(root: JsonValue, change: JsonChange): number {
  const { location } = change;
  if (change.kind === "splice") {
    const array = valueAt(root, location, location.length) as JsonValue[];
    const removed = spliceAll(array, change.at, change.count, change.values);
    return totalHeldBytes(change.values) - totalHeldBytes(removed);
  }
  const parent = valueAt(root, location, location.length - 1);
  const lastStep = location[location.length - 1];
  if (change.kind === "remove") return remove(parent, lastStep);
  const oldValue = childOf(parent, lastStep);
  const value = change.kind === "set" ? change.value : oldValue as Bytes + change.text;
  let addedBytes = heldBytesOf(value);
  if (oldValue === undefined) addedBytes += nameBytesOf(lastStep as Bytes);
  else addedBytes -= heldBytesOf(oldValue);
  if (parent instanceof JsonObject) parent.set(lastStep as Bytes, value);
  else (parent as JsonValue[])[lastStep as number] = value;
  return addedBytes;
}

/** Removes a member or an element. Returns the change in memory in bytes, which is negative. */
function remove(parent: JsonValue, lastStep: Bytes | number): number {
  const removed = childOf(parent, lastStep);
  assert(removed !== undefined, "what is removed from a document is there");
  if (parent instanceof JsonObject) {
    parent.remove(lastStep as Bytes);
    return -heldBytesOf(removed) - nameBytesOf(lastStep as Bytes);
  }
  (parent as JsonValue[]).splice(lastStep as number, 1);
  return -heldBytesOf(removed);
}

/** The value after the first `steps` steps of a location. */
function valueAt(root: JsonValue, location: JsonLocation, steps: number): JsonValue {
  let value = root;
  for (let i = 0; i < steps; i++) {
    const child = childOf(value, location[i]);
    assert(child !== undefined, "a location in a document exists");
    value = child;
  }
  return value;
}

function childOf(value: JsonValue, step: Bytes | number): JsonValue | undefined {
  if (value instanceof JsonObject) return value.get(step as Bytes);
  return (value as JsonValue[])[step as number];
}

function totalHeldBytes(values: readonly JsonValue[]): number {
  let bytes = 0;
  for (const value of values) bytes += heldBytesOf(value);
  return bytes;
}
