/** Reads the values of the fields that SEARCH.CREATE defines. */

import { type Bytes, utf8Decode, utf8Encode } from "../../../base/bytes.ts";
import { parseTimestamp } from "../../../base/dates.ts";
import { type JsonValue, numberOf } from "../../../storage/json/value.ts";
import { parseDouble } from "../../numbers/double.ts";
import type { FieldValues } from "./document.ts";
import type { Field, ValueType } from "./schema.ts";
import { foldCase } from "./text.ts";

const TOKEN = /[\p{L}\p{M}\p{N}]+/gu;

/** The values that fit the type of a field. Other values are skipped; the key is still indexed. */
export function typedValues(
  field: Field,
  items: readonly JsonValue[],
  isJson: boolean,
): FieldValues {
  const texts = items.filter((item) => typeof item === "string");
  let values: FieldValues;
  if (field.type === "NUMERIC") {
    values = items.flatMap((item) => typedNumber(field.valueType!, item, !isJson) ?? []);
  } else if (field.type === "TEXT") {
    values = texts.map((text) => tokensOf(field, text));
  } else {
    values = [...new Set(texts)].filter((text) => field.valueType !== "FACET" || text[0] === "/");
  }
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
  if (type === "DATE") return typeof value === "string" ? parseTimestamp(value) : undefined;
  const text = readsText && typeof value === "string" ? value : undefined;
  if (type === "BOOL") {
    if (value === true || text === "true" || text === "1") return 1;
    return value === false || text === "false" || text === "0" ? 0 : undefined;
  }
  const number = Number(text === undefined ? numberOf(value) : parseDouble(text));
  const fits = type === "F64"
    ? Number.isFinite(number)
    : Number.isInteger(number) && (type === "I64" || number >= 0);
  // Adding 0 turns -0 into 0.
  return fits ? number + 0 : undefined;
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
