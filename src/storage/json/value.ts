import type { Bytes } from "../../base/bytes.ts";

/**
 * A JSON value. Integers are a `number`, or a `bigint` beyond 2^53. Other numbers are a `number`
 * with a fraction or a WholeDouble, since `1.0` and `1` differ. Strings are UTF-8.
 */
export type JsonValue =
  | null
  | boolean
  | Bytes
  | number
  | bigint
  | WholeDouble
  | JsonValue[]
  | JsonObject;

/** A double without a fraction, as 1.0 or 1e300. */
export class WholeDouble {
  readonly value: number;
  constructor(value: number) {
    this.value = value;
  }
}

/** Larger objects have an index of their names. */
const SCANNED_NAMES_MAX = 8;

/**
 * An object whose members keep the order in which they were added. As in RedisJSON, the last member
 * takes the position of a removed one.
 */
export class JsonObject {
  readonly names: Bytes[] = [];
  readonly values: JsonValue[] = [];
  #indexByName: Map<Bytes, number> | undefined;

  get size(): number {
    return this.names.length;
  }

  /** The index of a member, or -1. */
  indexOf(name: Bytes): number {
    if (this.names.length <= SCANNED_NAMES_MAX) return this.names.indexOf(name);
    this.#indexByName ??= new Map(this.names.map((each, at) => [each, at]));
    return this.#indexByName.get(name) ?? -1;
  }

  get(name: Bytes): JsonValue | undefined {
    const at = this.indexOf(name);
    return at < 0 ? undefined : this.values[at];
  }

  /** Replaces the value of a member, or adds the member at the end. */
  set(name: Bytes, value: JsonValue): void {
    const at = this.indexOf(name);
    if (at >= 0) {
      this.values[at] = value;
      return;
    }
    this.#indexByName?.set(name, this.names.length);
    this.names.push(name);
    this.values.push(value);
  }

  remove(name: Bytes): void {
    const at = this.indexOf(name);
    if (at < 0) return;
    const lastName = this.names.pop() as Bytes;
    const lastValue = this.values.pop() as JsonValue;
    this.#indexByName?.delete(name);
    if (at === this.names.length) return;
    this.names[at] = lastName;
    this.values[at] = lastValue;
    this.#indexByName?.set(lastName, at);
  }
}

/** Returns a double as a value. */
export function doubleValue(value: number): JsonValue {
  return Number.isInteger(value) ? new WholeDouble(value) : value;
}

export function isInteger(value: JsonValue): value is number | bigint {
  return typeof value === "bigint" || (typeof value === "number" && Number.isInteger(value));
}

/** The numeric value of a JSON number, or undefined for other values. */
export function numberOf(value: JsonValue): number | bigint | undefined {
  if (typeof value === "number" || typeof value === "bigint") return value;
  return value instanceof WholeDouble ? value.value : undefined;
}

/** A copy that shares no array and no object with the original. */
export function copyValue(value: JsonValue): JsonValue {
  if (Array.isArray(value)) return value.map(copyValue);
  if (!(value instanceof JsonObject)) return value;
  const copy = new JsonObject();
  for (let at = 0; at < value.size; at++) {
    copy.names.push(value.names[at]);
    copy.values.push(copyValue(value.values[at]));
  }
  return copy;
}

/** Whether two values are equal. The order of members does not count, and 1 differs from 1.0. */
export function areEqual(a: JsonValue, b: JsonValue): boolean {
  if (a === b) return true;
  if (a instanceof WholeDouble) return b instanceof WholeDouble && a.value === b.value;
  if (Array.isArray(a)) {
    return Array.isArray(b) && a.length === b.length &&
      a.every((item, at) => areEqual(item, b[at]));
  }
  if (!(a instanceof JsonObject && b instanceof JsonObject) || a.size !== b.size) return false;
  return a.names.every((name, at) => {
    const other = b.get(name);
    return other !== undefined && areEqual(a.values[at], other);
  });
}

/** How deep arrays and objects are nested: 0 for other values, 1 for `[]`. */
export function depthOf(value: JsonValue): number {
  if (!isContainer(value)) return 0;
  let depth = 0;
  for (const item of Array.isArray(value) ? value : value.values) {
    if (typeof item === "object" && item !== null) depth = Math.max(depth, depthOf(item));
  }
  return depth + 1;
}

export function isContainer(value: JsonValue): value is JsonValue[] | JsonObject {
  return Array.isArray(value) || value instanceof JsonObject;
}

// The estimated memory of each kind of value, without its contents: see `heldBytesOf`.
const OBJECT_BYTES = 120;
const ARRAY_BYTES = 40;
const STRING_BYTES = 24;
const WORD_BYTES = 8;
const BOXED_BYTES = 24;

/**
 * The approximate memory of a value in bytes, never less than its text. It is the sum over its
 * parts, and the same on all nodes.
 */
export function heldBytesOf(value: JsonValue): number {
  if (typeof value === "string") return STRING_BYTES + escapedLength(value);
  if (typeof value === "number") return BOXED_BYTES;
  if (value === null || typeof value === "boolean") return WORD_BYTES;
  if (typeof value === "bigint" || value instanceof WholeDouble) return BOXED_BYTES + WORD_BYTES;
  if (Array.isArray(value)) {
    let bytes = ARRAY_BYTES;
    for (let at = 0; at < value.length; at++) bytes += heldBytesOf(value[at]);
    return bytes;
  }
  let bytes = OBJECT_BYTES;
  for (let at = 0; at < value.size; at++) {
    bytes += nameBytesOf(value.names[at]) + heldBytesOf(value.values[at]);
  }
  return bytes;
}

/** What a member's name adds to `heldBytesOf` its object. */
export function nameBytesOf(name: Bytes): number {
  return STRING_BYTES + escapedLength(name);
}

// deno-lint-ignore no-control-regex -- control characters are escaped.
const ESCAPED = /[\x00-\x1f"\\]/g;

/** The length of the longest escape of one character in JSON text: `\u0000`. */
const ESCAPE_LENGTH = 6;

function escapedLength(text: Bytes): number {
  let length = text.length;
  for (ESCAPED.lastIndex = 0; ESCAPED.test(text);) length += ESCAPE_LENGTH - 1;
  return length;
}
