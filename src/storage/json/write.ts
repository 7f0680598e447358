import type { Bytes } from "../../base/bytes.ts";
import { JsonObject, type JsonValue, WholeDouble } from "./value.ts";

/** How to format a text: the INDENT, NEWLINE and SPACE arguments of JSON.GET. */
export interface JsonLayout {
  readonly indent: Bytes;
  readonly newline: Bytes;
  readonly space: Bytes;
}

/**
 * A concatenated string is flattened at this length, because a rope takes over ten times its size.
 */
const FLATTEN_BYTES = 8192;

/** Formats a value as JSON text without spaces. */
export function writeJson(value: JsonValue): Bytes {
  if (typeof value === "string") return quoted(value);
  const isArray = Array.isArray(value);
  if (!isArray && !(value instanceof JsonObject)) return writeScalar(value);
  const items = isArray ? value : value.values;
  let flattened = "";
  let text = isArray ? "[" : "{";
  for (let at = 0; at < items.length; at++) {
    if (text.length >= FLATTEN_BYTES) {
      // Unlike `+`, `join` returns a flat string.
      flattened += [text, ","].join("");
      text = "";
    } else if (at > 0) text += ",";
    if (!isArray) text += quoted(value.names[at]) + ":";
    text += writeJson(items[at]);
  }
  return flattened + text + (isArray ? "]" : "}");
}

/** Formats a value with line breaks, if the layout has any. `depth` is how far it is indented. */
export function layOut(value: JsonValue, layout: JsonLayout, depth = 0): Bytes {
  const isObject = value instanceof JsonObject;
  if (!isObject && !Array.isArray(value)) return writeJson(value);
  const items = isObject ? value.values : value;
  if (items.length === 0) return isObject ? "{}" : "[]";
  const { indent, newline, space } = layout;
  const parts = items.map((item, at) => {
    const name = isObject ? quoted(value.names[at]) + ":" + space : "";
    return newline + indent.repeat(depth + 1) + name + layOut(item, layout, depth + 1);
  });
  const end = newline + indent.repeat(depth);
  return isObject ? `{${parts.join(",")}${end}}` : `[${parts.join(",")}${end}]`;
}

/** An upper bound on the bytes that a layout adds to the text of a value. */
export function layoutBytes(value: JsonValue, layout: JsonLayout, depth = 0): number {
  const lineBytes = layout.newline.length + depth * layout.indent.length + layout.space.length;
  const items = value instanceof JsonObject ? value.values : value;
  if (!Array.isArray(items)) return lineBytes;
  let bytes = 2 * lineBytes;
  for (const item of items) bytes += layoutBytes(item, layout, depth + 1);
  return bytes;
}

function writeScalar(value: null | boolean | number | bigint | WholeDouble): Bytes {
  if (value instanceof WholeDouble) return writeDouble(value.value);
  if (typeof value !== "number" || Number.isInteger(value)) return String(value);
  return writeDouble(value);
}

/**
 * Formats a double with the fewest digits that round-trip, as Redis shows it: `1.0`, `1e300`,
 * `1.5e-7`.
 */
export function writeDouble(value: number): Bytes {
  const magnitude = Math.abs(value);
  if (Object.is(value, -0)) return "-0.0";
  if (value === 0 || (magnitude >= 1e-5 && magnitude < 1e16)) {
    return Number.isInteger(value) ? `${value}.0` : String(value);
  }
  return value.toExponential().replace("+", "");
}

// deno-lint-ignore no-control-regex -- control characters are escaped.
const ESCAPED = /[\x00-\x1f"\\]/;

/** Returns a string in quotes. */
export function quoted(text: Bytes): Bytes {
  if (!ESCAPED.test(text)) return '"' + text + '"';
  return JSON.stringify(text);
}
