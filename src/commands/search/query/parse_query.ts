import type { Bytes } from "../../../base/bytes.ts";
import { type Stemmer } from "../../../base/stemmer.ts";
import { floatsOf, normOf } from "../../../storage/vectors/encoding.ts";
import { Probe } from "../../../storage/vectors/probe.ts";
import { parseDouble } from "../../numbers/double.ts";
import { SearchError, shown, unsupported } from "../arguments.ts";
import { normalTag } from "../index/document.ts";
import type { Field, TagField, TextField, VectorField } from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { firstStopWord, foldCase, unescape, wordsOf } from "../index/text.ts";
import { comparison, geoQuery, rangeQuery } from "./conditions.ts";
import { affixPattern, fuzzyPattern, wildcardPattern } from "./patterns.ts";
import {
  ALL,
  joined,
  NOTHING,
  type Query,
  type Selection,
  type TermPattern,
  type VectorTerm,
  type WordQuery,
} from "./query.ts";
import { QueryReader } from "./query_reader.ts";

/** What the options of a command say about its query. */
export interface QueryOptions {
  /**
   * Single quotes are only punctuation, a text field applies to all the words after it, and a
   * phrase must have no stop word.
   */
  readonly isDialectOne: boolean;
  readonly params: ReadonlyMap<Bytes, Bytes>;
  /** Undefined with VERBATIM. */
  readonly stem: Stemmer | undefined;
  readonly stopWords: ReadonlySet<Bytes>;
  /** The fields for words without a field name; by default all text fields. */
  readonly fields?: readonly TextField[];
  readonly slop?: number;
  readonly inOrder?: boolean;
}

/** The most results of a query that are sorted at a time. */
export const RESULTS_MAX = 10_000;
export const QUERY_BYTES_MAX = 256 * 1024;
export const DEPTH_MAX = 64;
export const TERMS_MAX = 4096;
/** Shorter prefixes, suffixes and infixes match nothing, as in RediSearch. */
const AFFIX_LENGTH_MIN = 2;

const WORD = /(?:[\w\x80-\xff]|\\[^])+/y;
const NUMBER_WORD = /\d+\.\d+(?![\w\x80-\xff])/y;
const PARAMETER = /\$(\w+)/y;
const QUOTED = /"((?:[^"\\]|\\[^])*)"|'((?:[^'\\]|\\[^])*)'/y;
const WILDCARD = /w'((?:[^'\\]|\\[^])*)'/y;
const FIELD_NAME = /(?:[\w\x80-\xff.]|\\[^])+/y;
/** In a tag, only a few characters must be escaped. Spaces at its end are not a part of it. */
const TAG_TEXT = /(?:[^\\|{}*"]|\\[^])*(?:[^\\|{}*"\t-\r ]|\\[^])/y;
const VALUE = /[^\t-\r ,;[\]{}|)]+/y;
const KEYWORD = /[A-Za-z_]+/y;

/** Parses a query of RediSearch. Throws SearchError. */
export function parseQuery(index: SearchIndex, text: Bytes, options: QueryOptions): Selection {
  if (text.length > QUERY_BYTES_MAX) {
    throw new SearchError(
      `The query is longer than ${QUERY_BYTES_MAX} bytes: use PARAMS for values`,
    );
  }
  return new QueryParser(index, text, options).parse();
}

/** Each method returns undefined for a part that has only stop words. */
class QueryParser {
  readonly #index: SearchIndex;
  readonly #options: QueryOptions;
  readonly #reader: QueryReader;
  #terms = 0;

  constructor(index: SearchIndex, text: Bytes, options: QueryOptions) {
    this.#index = index;
    this.#options = options;
    this.#reader = new QueryReader(text, options.isDialectOne);
  }

  parse(): Selection {
    const reader = this.#reader;
    const { fields = this.#index.definition.fields.filter(isSearchedText), slop, inOrder } =
      this.#options;
    let query = reader.isEnd ? undefined : this.#union(fields, 0);
    if (query?.kind === "and" && (slop !== undefined || inOrder)) {
      query = asPhrase(query, slop ?? Infinity, inOrder ?? false);
    }
    const nearest = reader.accept("=>") ? this.#nearest() : undefined;
    if (!reader.isEnd) throw reader.syntaxError();
    return { query: query ?? NOTHING, nearest };
  }

  #union(fields: readonly TextField[], depth: number): Query | undefined {
    const parts: (Query | undefined)[] = [];
    do parts.push(this.#intersection(fields, depth)); while (this.#reader.accept("|"));
    return joinedParts("or", parts);
  }

  #intersection(fields: readonly TextField[], depth: number): Query | undefined {
    const reader = this.#reader;
    const parts: (Query | undefined)[] = [];
    do parts.push(this.#unary(fields, depth)); while (
      !reader.isEnd && !reader.sees(["|", ")", "=>"])
    );
    return joinedParts("and", parts);
  }

  #unary(fields: readonly TextField[], depth: number): Query | undefined {
    const reader = this.#reader;
    if (depth > DEPTH_MAX) throw new SearchError(`The query is nested more than ${DEPTH_MAX} deep`);
    const kind = reader.accept("-") ? "not" : reader.accept("~") ? "optional" : undefined;
    if (kind !== undefined) {
      const part = this.#unary(fields, depth + 1);
      return part && { kind, part };
    }
    let query = this.#atom(fields, depth);
    for (const [name, value] of this.#attributes()) query &&= withAttribute(query, name, value);
    return query;
  }

  #atom(fields: readonly TextField[], depth: number): Query | undefined {
    const reader = this.#reader;
    this.#countTerm();
    if (reader.accept("(")) {
      const query = this.#union(fields, depth + 1);
      reader.expect(")");
      return query;
    }
    if (reader.accept("@")) return this.#fieldQuery(depth);
    if (reader.match(/ismissing\s*\(\s*@/iy) !== undefined) {
      const field = this.#index.field(unescape(reader.require(FIELD_NAME)));
      reader.expect(")");
      requireFlag(field, "INDEXMISSING", "ismissing");
      return { kind: "missing", field };
    }
    if (reader.match(/\*(?![\w\x80-\xff\\$])/y) !== undefined) return ALL;
    return this.#words(fields);
  }

  #countTerm(): void {
    if (++this.#terms > TERMS_MAX) {
      throw new SearchError(`The query has more than ${TERMS_MAX} terms`);
    }
  }

  #fieldQuery(depth: number): Query | undefined {
    const reader = this.#reader;
    const fields: Field[] = [];
    do {
      reader.accept("@");
      fields.push(this.#index.field(unescape(reader.require(FIELD_NAME))));
    } while (reader.accept("|"));
    const [field] = fields;
    for (const { name, flags } of fields) {
      if (flags.includes("NOINDEX")) throw new SearchError(`Field ${shown(name)} has NOINDEX`);
    }
    if (fields.every(isSearchedText)) {
      reader.expect(":");
      if (reader.sees(["{", "["])) {
        throw reader.syntaxError(`${shown(field.name)} is a TEXT field: write @name:word`);
      }
      const parts = [this.#unary(fields, depth + 1)];
      while (this.#options.isDialectOne && reader.seesWord()) {
        parts.push(this.#unary(fields, depth + 1));
      }
      return joinedParts("and", parts);
    }
    if (fields.length > 1) throw new SearchError("Only TEXT fields can be searched together");
    const operator = field.type === "NUMERIC" ? reader.match(/[=!<>]=|[<>]/y) : undefined;
    if (operator !== undefined) return comparison(field, operator, this.#value());
    reader.expect(":");
    if (field.type === "TAG") {
      reader.expect("{", `${shown(field.name)} is a TAG field: write @name:{tag}`);
      return this.#tags(field);
    }
    reader.expect("[", `${shown(field.name)} is a ${field.type} field: write @name:[...]`);
    if (field.type === "VECTOR") return this.#near(field);
    const values: Bytes[] = [];
    for (; !reader.accept("]"); reader.accept(",")) values.push(this.#value());
    return field.type === "GEO" ? geoQuery(field, values) : rangeQuery(field, values);
  }

  /** A value, in which a parameter may follow a bracket or a sign. */
  #value(): Bytes {
    const text = this.#reader.match(/\(\s*[^\t-\r ,;[\]{}|)]+/y) ?? this.#reader.require(VALUE);
    const [, prefix, name] = /^([(\s+-]*)\$(\w+)$/.exec(text) ?? [];
    const value = name === undefined ? text : prefix + this.#parameter(name);
    return value.replace(/^\(\s+/, "(").replace(/^(\(?)--/, "$1");
  }

  #parameter(name: Bytes): Bytes {
    const value = this.#options.params.get(name);
    if (value === undefined) throw new SearchError(`No such parameter ${shown(name)}`);
    return value;
  }

  #tags(field: TagField): Query {
    const reader = this.#reader;
    const parts: Query[] = [];
    do {
      this.#countTerm();
      const pattern = this.#tagPattern(field);
      if (pattern?.kind === "exact" && pattern.term === "") requireFlag(field, "INDEXEMPTY", '""');
      if (pattern !== undefined) parts.push({ kind: "tag", field, pattern });
    } while (reader.accept("|"));
    reader.expect("}");
    return joined("or", parts);
  }

  #tagPattern(field: TagField): TermPattern | undefined {
    const reader = this.#reader;
    const wildcard = reader.match(WILDCARD);
    if (wildcard !== undefined) return wildcardPattern(normalTag(field, this.#inner(wildcard)));
    const isOpenLeft = reader.accept("*");
    const quoted = reader.match(QUOTED);
    const text = quoted === undefined
      ? this.#inner(reader.require(TAG_TEXT), unescape)
      : unescape(quoted);
    return affixOf(normalTag(field, text), isOpenLeft, reader.accept("*"));
  }

  /** A text, or the value of the parameter that it names. */
  #inner(text: Bytes, convert: (text: Bytes) => Bytes = (same) => same): Bytes {
    return /^\$\w+$/.test(text) ? this.#parameter(text.slice(1)) : convert(text);
  }

  #words(fields: readonly TextField[]): Query | undefined {
    const reader = this.#reader;
    const { stem, stopWords } = this.#options;
    const wordOf = (pattern: TermPattern): WordQuery => ({ kind: "word", fields, pattern });
    const wildcard = reader.match(WILDCARD);
    if (wildcard !== undefined) return wordOf(wildcardPattern(foldCase(this.#inner(wildcard))));
    const quoted = reader.match(QUOTED);
    if (quoted === "") {
      for (const field of fields.length === 1 ? fields : []) requireFlag(field, "INDEXEMPTY", '""');
      return wordOf({ kind: "exact", term: "" });
    }
    if (quoted !== undefined) {
      const words = wordsOf(quoted, stopWords).map((term) => wordOf({ kind: "exact", term }));
      words.forEach(() => this.#countTerm());
      const stop = this.#options.isDialectOne ? firstStopWord(quoted, stopWords) : undefined;
      if (stop !== undefined) throw reader.unexpected(stop[0], quoted.length + 1 - stop.index);
      if (words.length <= 1) return words[0];
      return { kind: "phrase", parts: words.map((word) => [word]), slop: 0, inOrder: true };
    }
    const marks = reader.match(/%{1,3}/y);
    const isOpenLeft = marks === undefined && reader.accept("*");
    const name = reader.match(PARAMETER);
    const term = foldCase(
      name === undefined
        ? unescape(reader.match(NUMBER_WORD) ?? reader.require(WORD))
        : this.#parameter(name),
    );
    if (marks !== undefined) {
      reader.expect(marks);
      return wordOf(fuzzyPattern(term, marks.length));
    }
    const isOpenRight = reader.acceptAdjacent("*");
    reader.skipPunctuation();
    if (isOpenLeft || isOpenRight) {
      const pattern = affixOf(term, isOpenLeft, isOpenRight);
      return pattern === undefined ? NOTHING : wordOf(pattern);
    }
    if (stopWords.has(term)) return undefined;
    return wordOf(stem ? { kind: "stemmed", term, stem: stem(term) } : { kind: "exact", term });
  }

  /** `=>{$name: value; …}`, with the names in lower case. */
  #attributes(): Map<string, Bytes> {
    const reader = this.#reader;
    const attributes = new Map<string, Bytes>();
    if (reader.match(/=>\s*\{/y) === undefined) return attributes;
    for (; !reader.accept("}"); reader.accept(";")) {
      const name = reader.require(PARAMETER).toLowerCase();
      reader.expect(":");
      attributes.set(name, this.#value());
    }
    return attributes;
  }

  /** `VECTOR_RANGE radius $vector]` */
  #near(field: VectorField): Query {
    this.#reader.require(/VECTOR_RANGE\b/iy);
    const radius = numberIn("VECTOR_RANGE", this.#value());
    const probe = this.#probe(field);
    this.#reader.expect("]");
    return { kind: "near", field, probe, radius, as: undefined };
  }

  /** `[KNN count @field $vector [option value …]]` */
  #nearest(): Selection["nearest"] {
    const reader = this.#reader;
    reader.require(/\[\s*KNN\b/iy);
    const count = numberIn("KNN", this.#value());
    if (!Number.isInteger(count) || count > RESULTS_MAX) {
      throw new SearchError(`KNN takes an integer from 0 to ${RESULTS_MAX}`);
    }
    reader.expect("@");
    const field = this.#index.field(unescape(reader.require(FIELD_NAME)));
    if (field.type !== "VECTOR") {
      throw new SearchError(`${shown(field.name)} is not a VECTOR field`);
    }
    let term: VectorTerm = { field, probe: this.#probe(field), as: `__${field.name}_score` };
    while (!reader.accept("]")) {
      const name = reader.require(KEYWORD).toLowerCase();
      term = withVectorOption(
        term,
        name === "as" ? "yield_distance_as" : name,
        unescape(this.#value()),
      );
    }
    for (const [name, value] of this.#attributes()) term = withVectorOption(term, name, value);
    return { ...term, count };
  }

  #probe({ dimensions, metric }: VectorField): Probe {
    const blob = this.#parameter(this.#reader.require(PARAMETER));
    if (blob.length !== 4 * dimensions) {
      throw new SearchError(
        `Error parsing vector similarity query: query vector blob size (${blob.length}) does not ` +
          `match index's expected size (${4 * dimensions}).`,
      );
    }
    const vector = floatsOf(blob);
    if (!Number.isFinite(normOf(vector))) throw new SearchError("The query vector must be finite");
    return new Probe(vector, metric);
  }
}

function isSearchedText(field: Field): field is TextField {
  return field.type === "TEXT" && !field.flags.includes("NOINDEX");
}

function joinedParts(kind: "and" | "or", parts: readonly (Query | undefined)[]): Query | undefined {
  const present = parts.filter((part) => part !== undefined);
  return present.length === 0 ? undefined : joined(kind, present);
}

function affixOf(text: Bytes, isOpenLeft: boolean, isOpenRight: boolean): TermPattern | undefined {
  const isTooShort = (isOpenLeft || isOpenRight) && text.length < AFFIX_LENGTH_MIN;
  return isTooShort ? undefined : affixPattern(text, isOpenLeft, isOpenRight);
}

function requireFlag({ name, flags }: Field, flag: string, what: string): void {
  if (!flags.includes(flag)) {
    throw new SearchError(`${what} requires field ${shown(name)} to be defined with ${flag}`);
  }
}

function numberIn(what: string, text: Bytes): number {
  const number = parseDouble(text);
  if (number !== undefined && number >= 0 && number < Infinity) return number;
  throw new SearchError(`Invalid value ${shown(text)} for ${what}: expected a number of 0 or more`);
}

/** Joins the words among the parts of an "and" to a phrase. */
function asPhrase(query: Query, slop: number, inOrder: boolean): Query {
  if (query.kind !== "and") return query;
  const wordsIn = (part: Query) => part.kind === "or" ? part.parts : [part];
  const isWords = (part: Query) =>
    wordsIn(part).length > 0 && wordsIn(part).every(({ kind }) => kind === "word");
  const parts = query.parts.filter(isWords).map(wordsIn) as WordQuery[][];
  if (parts.length < 2) return query;
  const others = query.parts.filter((part) => !isWords(part));
  return joined("and", [{ kind: "phrase", parts, slop, inOrder }, ...others]);
}

function withAttribute(query: Query, name: string, value: Bytes): Query {
  if (query.kind === "weighted") return { ...query, part: withAttribute(query.part, name, value) };
  if (name === "weight") {
    return { kind: "weighted", part: query, weight: numberIn("$weight", value) };
  }
  if (query.kind === "near") return withVectorOption(query, name, value);
  if (name === "phonetic" && value.toLowerCase() === "false") return query;
  if (name !== "slop" && name !== "inorder") throw unsupported(`The attribute $${name}`);
  if (name === "inorder" && !/^(true|false)$/i.test(value)) {
    throw new SearchError(`Invalid value ${shown(value)} for $inorder: expected true or false`);
  }
  const option = name === "slop"
    ? { slop: value === "-1" ? Infinity : numberIn("$slop", value) }
    : { inOrder: value.toLowerCase() === "true" };
  const apply = (part: Query): Query => part.kind === "phrase" ? { ...part, ...option } : part;
  const phrase = asPhrase(query, Infinity, false);
  return phrase.kind === "and" ? joined("and", phrase.parts.map(apply)) : apply(phrase);
}

/** Options that tune the graph of RediSearch are checked, and have no effect. */
function withVectorOption<T extends VectorTerm>(term: T, name: string, value: Bytes): T {
  if (name === "yield_distance_as") return { ...term, as: value };
  if (["ef_runtime", "epsilon", "batch_size"].includes(name)) numberIn(name.toUpperCase(), value);
  else if (name !== "hybrid_policy") throw unsupported(`The vector option ${name.toUpperCase()}`);
  return term;
}
