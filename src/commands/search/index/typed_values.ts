/** Reads the values of the fields that SEARCH.CREATE defines. */

import { type Bytes, utf8Decode, utf8Encode } from "../../../base/bytes.ts";
import { type JsonValue, numberOf } from "../../../storage/json/value.ts";
import { parseDouble } from "../../numbers/double.ts";
import type { FieldValues } from "./document.ts";
import type { Field, ValueType } from "./schema.ts";
import { foldCase } from "./text.ts";

const TOKEN = /[\p{L}\p{M}\p{N}]+/gu;
/** RFC 3339. Without a time, it is midnight in UTC. */
const DATE = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d:\d\d)(\.\d{1,9})?(?:Z|([+-])(\d\d):(\d\d)))?$/i;

/** The values that fit the type of a field. The others are left out, and the key is indexed. */
export function typedValues(
  field: Field,
  items: readonly JsonValue[],
  isJson: boolean,
): FieldValues {
  const texts = items.filter((item) => typeof item === "string");
  const values = field.type === "NUMERIC"
    ? items.flatMap((item) => typedNumber(field.valueType!, item, !isJson) ?? [])
    : field.type === "TEXT"
    ? texts.map((text) => tokensOf(field, text))
    : [...new Set(texts)].filter((text) => field.valueType !== "FACET" || text.startsWith("/"));
  return values.length === 0 ? null : values;
}

/**
 * The number that stands for a value: 0 or 1 for a boolean, and milliseconds for a date. Undefined
 * if it does not fit the type. With `readsText`, a string may hold a number or a boolean.
 */
export function typedNumber(
  type: ValueType,
  value: JsonValue,
  readsText: boolean,
): number | undefined {
  if (type === "DATE") return typeof value === "string" ? parseDate(value) : undefined;
  const text = readsText && typeof value === "string" ? value : undefined;
  if (type === "BOOL") {
    if (value === true || text === "true" || text === "1") return 1;
    return value === false || text === "false" || text === "0" ? 0 : undefined;
  }
  const number = Number(text === undefined ? numberOf(value) : parseDouble(text));
  const fits = type === "F64"
    ? Number.isFinite(number)
    : Number.isInteger(number) && (type === "I64" || number >= 0);
  return fits ? number + 0 : undefined;
}

function parseDate(text: Bytes): number | undefined {
  const found = DATE.exec(text);
  if (found === null) return undefined;
  const [, day, time = "00:00:00", fraction = "0", sign, hours = "0", minutes = "0"] = found;
  const ms = Date.parse(`${day}T${time}Z`);
  // Runtimes differ in what they make of a day such as February 30.
  if (Number.isNaN(ms) || !new Date(ms).toISOString().startsWith(day)) return undefined;
  const offsetMs = (sign === "-" ? -1 : 1) * (60 * Number(hours) + Number(minutes)) * 60_000;
  return ms - offsetMs + Number(`${fraction}e3`);
}

/** The words of a text in lower case: its runs of letters and digits, or with NOTOKENIZE all of it. */
export function tokensOf({ flags }: Field, text: Bytes): Bytes[] {
  if (flags.includes("NOTOKENIZE")) return [foldCase(text)];
  return (utf8Decode(text).match(TOKEN) ?? []).map((word) => utf8Encode(word.toLowerCase()));
}

/** Replaces each word of a text. `replace` receives it as it is written, and as it is indexed. */
export function replaceTokens(
  { flags }: Field,
  text: Bytes,
  replace: (written: Bytes, word: Bytes) => Bytes,
): Bytes {
  if (flags.includes("NOTOKENIZE")) return replace(text, foldCase(text));
  const replaced = utf8Decode(text).replace(
    TOKEN,
    (word) => utf8Decode(replace(utf8Encode(word), utf8Encode(word.toLowerCase()))),
  );
  return utf8Encode(replaced);
}
