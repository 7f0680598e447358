import type { Bytes } from "../base/bytes.ts";
import { parseInt64 } from "../base/int64.ts";
import { err, type ErrorReply, NOT_INTEGER } from "../resp/reply.ts";

// Redis's errors for the arguments of several groups of commands.
export const NUMKEYS_NOT_POSITIVE: ErrorReply = err("numkeys should be greater than 0");
export const NUMKEYS_TOO_LARGE: ErrorReply = err(
  "Number of keys can't be greater than number of args",
);
export const COUNT_NOT_POSITIVE: ErrorReply = err("count should be greater than 0");
export const LIMIT_NEGATIVE: ErrorReply = err("LIMIT can't be negative");
export const NOT_NEGATABLE: ErrorReply = err(
  "value is out of range, value must between -9223372036854775807 and 9223372036854775807",
);

const INT32_MAX = 2147483647;
const INT32_MIN = -2147483648;

/**
 * `parseInt64` as a number, for offsets and counts. Values beyond 2^53 are rounded, which is
 * harmless: they are only compared with much smaller lengths. Undefined when the text is not an
 * integer.
 */
export function parseOffset(text: Bytes): number | undefined {
  const value = parseInt64(text);
  return value === undefined ? undefined : Number(value);
}

const NOT_POSITIVE = err("value is out of range, must be positive");

/** A count of 0 or more, rounded as by `parseOffset`; Redis's error for anything else. */
export function parsePositive(text: Bytes): number | ErrorReply {
  return parseAtLeast(0, text, NOT_POSITIVE);
}

/** `parseOffset` for a number of at least `least`; `error` for anything else. */
export function parseAtLeast(least: number, text: Bytes, error: ErrorReply): number | ErrorReply {
  const value = parseOffset(text);
  return value === undefined || value < least ? error : value;
}

/** Parses a signed 32-bit integer; Redis's error for anything else. */
export function parseInt32(text: Bytes): number | ErrorReply {
  const value = parseInt64(text);
  if (value === undefined) return NOT_INTEGER;
  if (value > INT32_MAX || value < INT32_MIN) return INT32_RANGE;
  return Number(value);
}

const INT32_RANGE = err(`value is out of range, value must between ${INT32_MIN} and ${INT32_MAX}`);

/** A hash table of recently seen options, because a lookup is faster than converting the text. */
const CACHED_OPTIONS: Bytes[] = new Array(256).fill("");
/** The `optionName` of the option at the same index in CACHED_OPTIONS. */
const CACHED_NAMES: string[] = new Array(256).fill("");
/** Longer options are not cached. */
const OPTION_LENGTH_MAX = 16;

/**
 * Returns the name of an option in lower case, up to the first zero byte: Redis compares options as
 * C strings.
 */
export function optionName(text: Bytes): string {
  const { length } = text;
  if (length === 0 || length > OPTION_LENGTH_MAX) return convertedName(text);
  const at = (length * 31 + text.charCodeAt(0) * 7 + text.charCodeAt(length - 1)) & 255;
  if (CACHED_OPTIONS[at] === text) return CACHED_NAMES[at];
  CACHED_OPTIONS[at] = text;
  return CACHED_NAMES[at] = convertedName(text);
}

function convertedName(text: Bytes): string {
  return cString(text).toLowerCase();
}

/** Returns the bytes before the first zero byte, as C reads a string. */
export function cString(text: Bytes): Bytes {
  const end = text.indexOf("\0");
  return end < 0 ? text : text.slice(0, end);
}
