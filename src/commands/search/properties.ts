/** The properties of a match, as FT.SEARCH shows them and FT.AGGREGATE computes with them. */

import type { Bytes } from "../../base/bytes.ts";
import { type JsonValue, numberOf } from "../../storage/json/value.ts";
import { writeJson } from "../../storage/json/write.ts";
import { fail } from "../command_error.ts";
import { PathError } from "../json/paths/path.ts";
import { parseDouble } from "../numbers/double.ts";
import { JsonMatches, type Scalar } from "./aggregate/values.ts";
import { quoteArgument } from "./arguments.ts";
import type { Field } from "./index/schema.ts";
import type { SearchIndex } from "./index/search_index.ts";
import type { Source } from "./index/source.ts";
import { foldForSorting } from "./index/text.ts";
import type { SortKey } from "./query/execute.ts";
import type { Candidate } from "./query/match.ts";
import type { Query, Selection, VectorTerm } from "./query/query.ts";
import { QUERY_BYTES_MAX } from "./query/parse_query.ts";

/** The property that holds the name of the key. */
export const KEY_PROPERTY = "__key";
/** From this dialect on, a reply shows all matches of a JSONPath. */
const ALL_MATCHES_DIALECT = 3;
/** Longer texts are sorted by a prefix of this size. */
const SORTED_BYTES_MAX = 256;
/** An integer that may fit 64 bits but not a double. */
const LONG_INTEGER = /^-?[1-9]\d{15,19}$/;

/** A vector term of a query, with the alternatives and optional parts that it lies in. */
export interface Distance {
  readonly term: VectorTerm;
  readonly branches: readonly Query[];
}

/** The distances that have names in a query, by these names. Throws CommandError. */
export function distancesOf(
  index: SearchIndex,
  { query, nearest }: Selection,
): Map<Bytes, Distance> {
  const distances = new Map<Bytes, Distance>();
  function add(term: VectorTerm, branches: readonly Query[]): void {
    if (term.as === undefined) return;
    const name = quoteArgument(term.as);
    if (index.findField(term.as)) fail(`Property ${name} already exists in schema`);
    if (distances.has(term.as)) fail(`Property ${name} specified more than once`);
    distances.set(term.as, { term, branches });
  }
  function visit(part: Query, branches: readonly Query[]): void {
    if (part.kind === "near") add(part, branches);
    else if (part.kind === "and") part.parts.forEach((each) => visit(each, branches));
    else if (part.kind === "or") part.parts.forEach((each) => visit(each, [...branches, each]));
    else if (part.kind === "optional") visit(part.part, [...branches, part.part]);
    else if (part.kind === "weighted") visit(part.part, branches);
  }
  if (nearest !== undefined) add(nearest, []);
  visit(query, []);
  return distances;
}

/** The distance of a match; undefined if the match is due to another branch of the query. */
export function distanceOf(candidate: Candidate, { term, branches }: Distance): number | undefined {
  if (!branches.every((branch) => candidate.matches(branch))) return undefined;
  const distance = candidate.distance(term);
  return distance === Infinity ? undefined : distance;
}

/** Reads the typed properties of one key. It is valid only until the key changes. */
export class KeyProperties {
  readonly #index: SearchIndex;
  readonly #key: Bytes;
  readonly #source: Source;
  readonly #isJson: boolean;
  readonly #showsAllMatches: boolean;

  constructor(index: SearchIndex, key: Bytes, source: Source, dialect: number) {
    this.#index = index;
    this.#key = key;
    this.#source = source;
    this.#isJson = index.definition.on !== "HASH";
    this.#showsAllMatches = index.definition.on === "JSON" && dialect >= ALL_MATCHES_DIALECT;
  }

  /**
   * The value that LOAD or RETURN gets for a field of the schema, a field of a hash, or a JSONPath.
   * Undefined if the property is missing. Throws CommandError.
   */
  loaded(name: Bytes): Scalar | JsonMatches | undefined {
    const field = this.#index.findField(name);
    if (this.#showsAllMatches && isSortable(field)) return this.used(name);
    const matches = this.#matchesOf(name, field);
    if (matches.length === 0) return name === KEY_PROPERTY ? this.#key : undefined;
    return this.#showsAllMatches ? allMatches(matches) : this.#scalarOf(matches[0], field);
  }

  /**
   * The value that a step gets for a property that no LOAD has named. As in RediSearch, a SORTABLE
   * field then has the value that it is sorted by.
   */
  used(name: Bytes): Scalar | JsonMatches | undefined {
    const field = this.#index.findField(name);
    if (!isSortable(field)) return this.loaded(name);
    const matches = this.#matchesOf(name, field);
    const first = firstItem(matches) ?? null;
    if (first === null) return undefined;
    const isMultiple = matches.length > 1 || Array.isArray(matches[0]);
    if (this.#showsAllMatches && isMultiple) return allMatches(matches);
    const value = typeof first === "boolean" ? String(first) : this.#scalarOf(first, field);
    return typeof value === "string" && isFolded(field) ? foldForSorting(value) : value;
  }

  /** A field of a hash as it is stored. */
  stored(name: Bytes): Bytes | undefined {
    return this.#source.valuesAt(name)[0] as Bytes | undefined;
  }

  /**
   * The fields of a hash without its SCORE_FIELD, or the JSON document as "$". With `isTyped`,
   * NUMERIC fields are numbers.
   */
  *all(isTyped: boolean): Generator<readonly [Bytes, Scalar | JsonMatches]> {
    const index = this.#index;
    for (const [name, value] of this.#source.entries()) {
      if (!this.#isJson && name === index.definition.scoreField) continue;
      if (this.#showsAllMatches) yield [name, new JsonMatches(null, writeJson([value]))];
      else yield [name, this.#scalarOf(value, isTyped ? index.findField(name) : undefined)];
    }
  }

  #matchesOf(name: Bytes, field: Field | undefined): readonly JsonValue[] {
    if (field === undefined && this.#isJson && !name.startsWith("$")) return [];
    const identifier = field?.identifier ?? name;
    if (this.#isJson && identifier.length > QUERY_BYTES_MAX) {
      fail(`A path is longer than ${QUERY_BYTES_MAX} bytes`);
    }
    try {
      return this.#source.valuesAt(identifier);
    } catch (error) {
      if (error instanceof PathError) return [];
      throw error;
    }
  }

  /** A hash stores only texts, so the schema decides which of them are numbers. */
  #scalarOf(value: JsonValue, field: Field | undefined): Scalar {
    if (this.#isJson || field?.type !== "NUMERIC") return jsonScalar(value);
    const text = value as Bytes;
    const number = parseDouble(text);
    if (number === undefined) return text;
    return !Number.isSafeInteger(number) && LONG_INTEGER.test(text) ? BigInt(text) : number;
  }
}

/** A boolean is 1 or 0, and an array or object is its JSON. */
function jsonScalar(value: JsonValue): Scalar {
  if (value === null || typeof value === "string") return value;
  return typeof value === "boolean" ? Number(value) : numberOf(value) ?? writeJson(value);
}

/** The first match, or its first item if it is an array. */
function firstItem([first]: readonly JsonValue[]): JsonValue | undefined {
  return Array.isArray(first) ? first[0] : first;
}

function allMatches(matches: readonly JsonValue[]): JsonMatches {
  return new JsonMatches(jsonScalar(firstItem(matches) ?? null), writeJson([...matches]));
}

function isSortable(field: Field | undefined): field is Field {
  return field?.flags.includes("SORTABLE") === true;
}

/** Whether a field is sorted without regard to case. UNF is RediSearch's "un-normalized form". */
function isFolded({ flags }: Field): boolean {
  return flags.includes("SORTABLE") && !flags.includes("UNF") && !flags.includes("CASESENSITIVE");
}

/** What a field of the schema sorts a document by: its first value. */
export function sortKeyOf(candidate: Candidate, name: Bytes): SortKey {
  const { index, document } = candidate;
  const field = index.field(name);
  if (field.type === "NUMERIC") return document.values[field.number]?.[0] as number ?? null;
  const [value] = index.source(document.key)!.valuesAt(field.identifier).flat();
  if (typeof value === "boolean") return String(value);
  if (typeof value !== "string") return null;
  // Cut at a character boundary, because invalid UTF-8 would prevent case folding. A character has
  // at most 3 continuation bytes.
  let end = SORTED_BYTES_MAX;
  while (end > SORTED_BYTES_MAX - 3 && (value.charCodeAt(end) & 0xc0) === 0x80) end--;
  const text = value.slice(0, end);
  return isFolded(field) ? foldForSorting(text) : text;
}
