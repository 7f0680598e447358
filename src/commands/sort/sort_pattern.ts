import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { DataContext } from "../data_context.ts";
import { parseDigits, parseDouble } from "../numbers/double.ts";
import { findField } from "../hashes/living_field.ts";

/** Smaller doubles have reduced precision, and C's strtod reports them as out of range. */
const NORMAL_MIN = 2 ** -1022;

/** Returns the bytes before the first zero byte, as C reads a string. */
export function cString(text: Bytes): Bytes {
  const end = text.indexOf("\0");
  return end < 0 ? text : text.slice(0, end);
}

/**
 * Returns the value of a BY or GET pattern of SORT for an element. The element replaces the star,
 * and the result names a string or a hash field (`key->field`). The pattern `#` gives the element
 * itself. Returns null when there is no such value.
 */
export function lookUp(context: DataContext, pattern: Bytes, element: Bytes): Bytes | null {
  const visible = cString(pattern);
  if (visible === "#") return element;
  const star = visible.indexOf("*");
  if (star < 0) return null;
  const arrow = visible.indexOf("->", star + 1);
  const isField = arrow >= 0 && arrow + 2 < visible.length;
  const key = pattern.slice(0, star) + element +
    pattern.slice(star + 1, isField ? arrow : undefined);
  if (isField) return fieldOf(context, key, pattern.slice(arrow + 2));
  const record = context.find(key);
  return record?.type === "string" ? record.value : null;
}

function fieldOf(context: DataContext, key: Bytes, field: Bytes): Bytes | null {
  const hash = context.read(key, "hash");
  if (hash instanceof ErrorReply) return null;
  return findField(context, hash, field)?.value ?? null;
}

/** Parses the number to sort an element by. Undefined when it is not a number. */
export function weightOf({ version, isFromSource }: DataContext, text: Bytes): number | undefined {
  if (version < SINCE.redis88Arguments) return weightOfRedis7(text);
  return parseDouble(text) ?? (isFromSource ? weightOfRedis7(text) : undefined);
}

/**
 * Parses a weight as strtod does. The whole C string must be a number, and an empty one is 0.
 * Undefined when it is not a number or is out of a double's range.
 */
function weightOfRedis7(text: Bytes): number | undefined {
  const plain = parseDigits(text);
  if (plain !== undefined) return plain;
  const line = cString(text);
  if (line === "") return 0;
  const value = parseDouble(line.replace(/^[ \t-\r]+/, ""));
  if (value === undefined || (value !== 0 && Math.abs(value) < NORMAL_MIN)) return undefined;
  return value;
}
