import type { Bytes } from "../../base/bytes.ts";
import { type JsonValue, numberOf } from "../../storage/json/value.ts";
import { writeJson } from "../../storage/json/write.ts";
import { fail } from "../command_error.ts";
import { PathError } from "../json/paths/path.ts";
import { numberText } from "./aggregate/values.ts";
import type { SearchIndex } from "./index/search_index.ts";
import type { Source } from "./index/source.ts";
import { foldCase } from "./index/text.ts";
import type { SortKey } from "./query/execute.ts";
import type { Candidate } from "./query/match.ts";
import { partsOf, type Selection, type VectorTerm } from "./query/query.ts";
import { QUERY_BYTES_MAX } from "./query/parse_query.ts";

/** The vector terms of a query whose distances have names, by these names. */
export function distancesOf({ query, nearest }: Selection): Map<Bytes, VectorTerm> {
  const terms = [...partsOf(query)].filter((part) => part.kind === "near");
  const distances = new Map<Bytes, VectorTerm>();
  for (const term of nearest === undefined ? terms : [nearest, ...terms]) {
    if (term.as !== undefined) distances.set(term.as, term);
  }
  return distances;
}

/** A distance as replies show it. */
export function distanceText(distance: number): Bytes {
  return String(Number(distance.toPrecision(12)));
}

/** The values of a property in a key: a field of the schema, a field of a hash, or a JSONPath. */
export function valuesOf(index: SearchIndex, source: Source, name: Bytes): readonly JsonValue[] {
  const field = index.findField(name);
  if (field === undefined && index.definition.on === "JSON" && !name.startsWith("$")) return [];
  const identifier = field?.identifier ?? name;
  if (index.definition.on !== "HASH" && identifier.length > QUERY_BYTES_MAX) {
    fail(`A path is longer than ${QUERY_BYTES_MAX} bytes`);
  }
  try {
    return source.valuesAt(identifier);
  } catch (error) {
    if (error instanceof PathError) return [];
    throw error;
  }
}

/** The text of a property in a reply; undefined if it is missing. */
export function propertyText(
  index: SearchIndex,
  values: readonly JsonValue[],
  dialect: number,
): Bytes | undefined {
  const [first] = values;
  if (first === undefined) return undefined;
  if (index.definition.on === "JSON" && dialect >= 3) return writeJson([...values]);
  if (typeof first === "string") return first;
  if (typeof first === "boolean") return first ? "1" : "0";
  const number = numberOf(first);
  return number === undefined ? writeJson(first) : numberText(number);
}

/** Longer texts are sorted by a prefix of this size. */
const SORTED_BYTES_MAX = 256;

/** What a field of the schema sorts a document by: its first value. */
export function sortKeyOf(candidate: Candidate, name: Bytes): SortKey {
  const { index, document } = candidate;
  const field = index.field(name);
  if (field.type === "NUMERIC") return document.values[field.number]?.[0] as number ?? null;
  const [value] = valuesOf(index, index.source(document.key)!, name).flat();
  if (typeof value === "boolean") return String(value);
  if (typeof value !== "string") return null;
  // Cut at a character boundary, because invalid UTF-8 would prevent case folding. A character has
  // at most 3 continuation bytes.
  let end = SORTED_BYTES_MAX;
  while (end > SORTED_BYTES_MAX - 3 && (value.charCodeAt(end) & 0xc0) === 0x80) end--;
  const text = value.slice(0, end);
  const { flags } = field;
  // UNF is RediSearch's "un-normalized form".
  const keepsCase = !flags.includes("SORTABLE") || flags.includes("UNF") ||
    flags.includes("CASESENSITIVE");
  return keepsCase ? text : foldCase(text);
}
