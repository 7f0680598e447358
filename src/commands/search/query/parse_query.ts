import { withoutEscapes } from "../../../base/byte_text.ts";
import type { Bytes } from "../../../base/bytes.ts";
import type { Stemmer } from "../../../base/stemmer.ts";
import { COMPONENT_TYPES } from "../../../storage/vectors/components.ts";
import { wideNormOf } from "../../../storage/vectors/encoding.ts";
import { Probe } from "../../../storage/vectors/probe.ts";
import { fail } from "../../command_error.ts";
import { parseDouble } from "../../numbers/double.ts";
import { quoteArgument, unsupported } from "../arguments.ts";
import { normalizeTag } from "../index/document.ts";
import {
  type Field,
  isSearchedText,
  type TagField,
  type TextField,
  type VectorField,
} from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { firstStopWord, foldCase, wordsOf } from "../index/text.ts";
import { comparisonQuery, geoQuery, rangeQuery } from "./conditions.ts";
import { DoubleProbe } from "./double_probe.ts";
import {
  affixPattern,
  fuzzyPattern,
  spellingsOf,
  wildcardPattern,
  withEitherSigma,
} from "./patterns.ts";
import {
  ALL,
  ifIndexed,
  joinQueries,
  NOTHING,
  type Query,
  type Selection,
  type TermPattern,
  type VectorTerm,
  type WordQuery,
} from "./query.ts";
import { ESCAPED, QueryReader, QUOTED } from "./query_reader.ts";

/**
 * How tightly the operators of a dialect bind. The operand of an operator extends over each
 * following token with a higher precedence. Two adjacent queries are joined by "and".
 */
interface Precedence {
  readonly optional: number;
  readonly not: number;
  readonly field: number;
  readonly and: number;
  readonly or: number;
  /** The precedence of a token that begins another operand, by its first character. */
  ofOperand(first: string): number;
  /** Whether consecutive plain words are one operand. */
  readonly joinsWords: boolean;
}

/** The precedence of an operand by its first character, in dialect 1. */
const DIALECT_ONE_OPERANDS: Readonly<Record<string, number>> = { "~": 1, '"': 2, "-": 3, "@": 5 };

/**
 * Dialect 1: `|` binds tightest, and a field applies to a whole union. A negation extends to the
 * next `-`, `~` or phrase.
 */
const DIALECT_ONE: Precedence = {
  optional: 1,
  not: 3,
  field: 5,
  and: 6,
  or: 7,
  ofOperand: (first) => DIALECT_ONE_OPERANDS[first] ?? 4,
  joinsWords: true,
};

/** From dialect 2 on: `|` binds weakest, and `-`, `~` and a field apply to one operand. */
const LATER_DIALECTS: Precedence = {
  optional: 3,
  not: 3,
  field: 3,
  and: 2,
  or: 1,
  ofOperand: () => 2,
  joinsWords: false,
};

/** What the options of a command say about its query. */
export interface QueryOptions {
  /**
   * In dialect 1, single quotes are only punctuation, operators have a different precedence, and a
   * phrase must not contain a stop word.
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
  /** The highest count of KNN. */
  readonly resultsMax: number;
}

/** The maximum number of results of VSIM, and the highest offset of SEARCH.QUERY. */
export const RESULTS_MAX = 10_000;
export const QUERY_BYTES_MAX = 256 * 1024;
/**
 * The limit for the total size of the parameters in a query. A parameter counts at each use. It
 * equals the limit for the indexed bytes of one key.
 */
const PARAMETER_BYTES_MAX = 1024 * 1024;
/** The maximum nesting depth of a query or a JSON argument. */
export const DEPTH_MAX = 64;
/** The maximum number of words, tags and other conditions in a query. */
export const TERMS_MAX = 4096;
/** Shorter prefixes, suffixes and infixes match nothing, as in RediSearch. */
const AFFIX_LENGTH_MIN = 2;

const WORD = new RegExp(String.raw`(?:[\w\x80-\xff]|${ESCAPED.source})+`, "y");
/** A word without a wildcard, or a parameter. */
const PLAIN_WORD = /(?!w'|ismissing\s*\()\$?(?:[\w\x80-\xff]|\\[^])+(?![\w\x80-\xff\\*])/y;
const NUMBER_WORD = /\d+\.\d+(?![\w\x80-\xff])/y;
const PARAMETER = /\$(\w+)/y;
const WILDCARD = /w'((?:[^'\\]|\\[^])*)'/y;
const FIELD_NAME = /(?:[\w\x80-\xff.]|\\[^])+/y;
/** In a tag, only a few characters must be escaped. Trailing spaces are not part of the tag. */
const TAG_TEXT = /(?:[^\\|{}*"]|\\[^])*(?:[^\\|{}*"\t-\r ]|\\[^])/y;
const VALUE = /[^\t-\r ,;[\]{}|)]+/y;
/** A value after "(" or a sign, which spaces may follow. */
const SPACED_VALUE = new RegExp(`[(+-][(+\\s-]*${VALUE.source}`, "y");
const KEYWORD = /[A-Za-z_]+/y;
/** The numeric options that tune RediSearch's vector search: see `withVectorOption`. */
const VECTOR_TUNING = [
  "EF_RUNTIME",
  "EPSILON",
  "BATCH_SIZE",
  "SEARCH_WINDOW_SIZE",
  "SEARCH_BUFFER_CAPACITY",
  "SHARD_K_RATIO",
];
const VECTOR_POLICIES = ["HYBRID_POLICY", "USE_SEARCH_HISTORY"];

/** Parses a query of RediSearch. Throws CommandError. */
export function parseQuery(index: SearchIndex, text: Bytes, options: QueryOptions): Selection {
  if (text.length > QUERY_BYTES_MAX) {
    fail(
      `The query is longer than ${QUERY_BYTES_MAX} bytes: use PARAMS for values`,
    );
  }
  return new QueryParser(index, text, options).parse();
}

/**
 * Parses RediSearch's query syntax by precedence climbing (see `Precedence`). A method returns
 * undefined for a part that has only stop words, and the enclosing operator omits that part. The
 * argument `fields` lists the text fields in which a bare word is searched.
 */
class QueryParser {
  readonly #index: SearchIndex;
  readonly #options: QueryOptions;
  readonly #reader: QueryReader;
  readonly #precedence: Precedence;
  #termCount = 0;
  #parameterBytes = 0;

  constructor(index: SearchIndex, text: Bytes, options: QueryOptions) {
    this.#index = index;
    this.#options = options;
    this.#reader = new QueryReader(text, options.isDialectOne);
    this.#precedence = options.isDialectOne ? DIALECT_ONE : LATER_DIALECTS;
  }

  parse(): Selection {
    const reader = this.#reader;
    const { fields = this.#index.definition.fields.filter(isSearchedText), slop, inOrder } =
      this.#options;
    const isEmpty = reader.peekToken() === "";
    let query = isEmpty ? undefined : this.#expression(fields, /* depth */ 0, /* weakest */ 0);
    if (query?.kind === "and" && (slop !== undefined || inOrder)) {
      query = asPhrase(query, slop ?? Infinity, inOrder ?? false);
    }
    const nearest = reader.accept("=>") ? this.#knnClause() : undefined;
    if (reader.peekToken() !== "") throw reader.syntaxError();
    return { query: query ?? NOTHING, nearest };
  }

  /** Reads an operand, and the operators after it that bind more tightly than `weakest`. */
  #expression(fields: readonly TextField[], depth: number, weakest: number): Query | undefined {
    const precedence = this.#precedence;
    let parts = [this.#unary(fields, depth)];
    let kind: "and" | "or" = "and";
    for (;;) {
      const token = this.#reader.peekToken();
      if (token === "" || token === ")" || token === "=") break;
      const next = token === "|" ? "or" : "and";
      const nextPrecedence = next === "or" ? precedence.or : precedence.ofOperand(token);
      if (nextPrecedence <= weakest) break;
      if (next !== kind) parts = [joinedParts(kind, parts)];
      kind = next;
      if (next === "or") this.#reader.expect("|");
      parts.push(this.#expression(fields, depth, precedence[next]));
    }
    return joinedParts(kind, parts);
  }

  #unary(fields: readonly TextField[], depth: number): Query | undefined {
    const reader = this.#reader;
    if (depth > DEPTH_MAX) fail(`The query is nested more than ${DEPTH_MAX} deep`);
    reader.peekToken(); // Skips separators.
    let kind: "not" | "optional" | undefined;
    if (reader.accept("-")) kind = "not";
    else if (reader.accept("~")) kind = "optional";
    if (kind !== undefined) {
      const part = this.#expression(fields, depth + 1, this.#precedence[kind]);
      return part && { kind, part };
    }
    const joinsWords = this.#precedence.joinsWords && reader.matchesNext(PLAIN_WORD);
    const parts = [this.#atom(fields, depth)];
    while (reader.peekToken() !== "" && joinsWords && reader.matchesNext(PLAIN_WORD)) {
      parts.push(this.#atom(fields, depth));
    }
    let query = joinedParts("and", parts);
    for (const [name, value] of this.#attributes()) query &&= withAttribute(query, name, value);
    return query;
  }

  #atom(fields: readonly TextField[], depth: number): Query | undefined {
    const reader = this.#reader;
    this.#countTerm();
    if (reader.accept("(")) {
      const query = this.#expression(fields, depth + 1, /* weakest */ 0);
      reader.expect(")");
      return query;
    }
    if (reader.accept("@")) return this.#fieldQuery(fields, depth);
    if (reader.match(/ismissing\s*\(\s*@/iy) !== undefined) {
      const field = this.#index.field(withoutEscapes(reader.require(FIELD_NAME)));
      reader.expect(")");
      requireFlag(field, "INDEXMISSING", "ismissing");
      return { kind: "missing", field };
    }
    if (reader.match(/\*(?![\w\x80-\xff\\$])/y) !== undefined) return ALL;
    return this.#words(fields);
  }

  #countTerm(): void {
    if (++this.#termCount > TERMS_MAX) fail(`The query has more than ${TERMS_MAX} terms`);
  }

  /** Parses `@field…`. In nested field lists, only fields that are also in `outer` are searched. */
  #fieldQuery(outer: readonly TextField[], depth: number): Query | undefined {
    const reader = this.#reader;
    const fields: Field[] = [];
    do {
      reader.accept("@");
      fields.push(this.#index.field(withoutEscapes(reader.require(FIELD_NAME))));
    } while (reader.accept("|"));
    const [field] = fields;
    if (fields.every((each) => each.type === "TEXT")) {
      reader.expect(":");
      if (reader.matchesNext(/[{[]/y)) {
        throw reader.syntaxError(`${quoteArgument(field.name)} is a TEXT field: write @name:word`);
      }
      const common = outer.filter((each) => fields.includes(each) && isSearchedText(each));
      return this.#expression(common, depth + 1, this.#precedence.field);
    }
    if (fields.length > 1) fail("Only TEXT fields can be searched together");
    return ifIndexed(this.#condition(field));
  }

  /** What follows the name of a field other than TEXT. */
  #condition(field: Field): Query {
    const reader = this.#reader;
    const operator = field.type === "NUMERIC" ? reader.match(/[=!<>]=|[<>]/y) : undefined;
    if (operator !== undefined) return comparisonQuery(field, operator, this.#value());
    reader.expect(":");
    if (field.type === "TAG") {
      reader.expect("{", `${quoteArgument(field.name)} is a TAG field: write @name:{tag}`);
      return this.#tags(field);
    }
    reader.expect("[", `${quoteArgument(field.name)} is a ${field.type} field: write @name:[...]`);
    if (field.type === "VECTOR") return this.#vectorRange(field);
    const values: Bytes[] = [];
    for (; !reader.accept("]"); reader.accept(",")) values.push(this.#value());
    return field.type === "GEO" ? geoQuery(field, values) : rangeQuery(field, values);
  }

  /** Parses a value. A parameter may follow "(" or a sign. */
  #value(): Bytes {
    const text = this.#reader.match(SPACED_VALUE) ?? this.#reader.require(VALUE);
    const [, prefix, name] = /^([(\s+-]*)\$(\w+)$/.exec(text) ?? [];
    const value = name === undefined ? text : prefix + this.#parameter(name);
    // Remove these spaces, and merge two signs into one, as in "-$x" with a negative x.
    return value.replace(/^[(+-][(+\s-]*/, (start) => start.replace(/\s/g, "")).replace(
      /^(\(?)([+-])([+-])/,
      (_, bracket, a, b) => bracket + (a === b ? "" : "-"),
    );
  }

  #parameter(name: Bytes): Bytes {
    const value = this.#options.params.get(name);
    if (value === undefined) fail(`No such parameter ${quoteArgument(name)}`);
    this.#parameterBytes += value.length;
    if (this.#parameterBytes > PARAMETER_BYTES_MAX) {
      fail(`A query may use ${PARAMETER_BYTES_MAX} bytes of parameters`);
    }
    return value;
  }

  #tags(field: TagField): Query {
    const reader = this.#reader;
    const parts: Query[] = [];
    do {
      this.#countTerm();
      for (const pattern of this.#tagPatterns(field)) {
        if (pattern.kind === "exact" && pattern.term === "") requireFlag(field, "INDEXEMPTY", '""');
        parts.push({ kind: "tag", field, pattern });
      }
    } while (reader.accept("|"));
    reader.expect("}");
    return joinQueries("or", parts);
  }

  #tagPatterns(field: TagField): TermPattern[] {
    const reader = this.#reader;
    const keepsCase = field.flags.includes("CASESENSITIVE");
    const expand = (text: Bytes, make: (text: Bytes) => TermPattern) =>
      keepsCase ? make(text) : withEitherSigma(text, make);
    const wildcard = reader.match(WILDCARD);
    if (wildcard !== undefined) {
      return [expand(normalizeTag(field, this.#paramOf(wildcard) ?? wildcard), wildcardPattern)];
    }
    const isOpenLeft = reader.accept("*");
    const quoted = reader.match(QUOTED);
    const text = quoted ?? reader.require(TAG_TEXT);
    const unescaped = quoted === undefined ? this.#unquotedTag(text) : unescapeValue(quoted);
    const tag = normalizeTag(field, unescaped);
    const isOpenRight = reader.accept("*");
    if (!isOpenLeft && !isOpenRight) {
      return (keepsCase ? [tag] : spellingsOf(tag)).map((term) => ({ kind: "exact", term }));
    }
    if (tag.length < AFFIX_LENGTH_MIN) return [];
    return [expand(tag, (each) => affixPattern(each, isOpenLeft, isOpenRight))];
  }

  /** Removes the escapes of a tag, and replaces each word that names a parameter by its value. */
  #unquotedTag(text: Bytes): Bytes {
    return text.replace(/(?:[^\\ ]|\\[^])+/g, (word) => {
      const value = this.#paramOf(word);
      return value === undefined ? withoutEscapes(word) : unescapeValue(value);
    });
  }

  /** The value of the parameter that a text names; undefined if it names none. */
  #paramOf(text: Bytes): Bytes | undefined {
    return /^\$\w+$/.test(text) ? this.#parameter(text.slice(1)) : undefined;
  }

  #words(fields: readonly TextField[]): Query | undefined {
    const reader = this.#reader;
    const { stem, stopWords } = this.#options;
    const wordOf = (pattern: TermPattern): WordQuery => ({ kind: "word", fields, pattern });
    const exactly = (term: Bytes) => wordOf({ kind: "exact", term });
    const wildcard = reader.match(WILDCARD);
    if (wildcard !== undefined) {
      const pattern = foldCase(this.#paramOf(wildcard) ?? wildcard);
      return wordOf(withEitherSigma(pattern, wildcardPattern));
    }
    const quoted = reader.match(QUOTED);
    if (quoted === "") {
      if (fields.length === 1) requireFlag(fields[0], "INDEXEMPTY", '""');
      return exactly("");
    }
    if (quoted !== undefined) {
      const parts = wordsOf(quoted, stopWords).map((word) => spellingsOf(word).map(exactly));
      parts.forEach(() => this.#countTerm());
      const stop = this.#options.isDialectOne ? firstStopWord(quoted, stopWords) : undefined;
      // The reader is now after the closing quote, which the 1 counts.
      if (stop !== undefined) throw reader.unexpected(stop[0], quoted.length + 1 - stop.index);
      if (parts.length <= 1) return parts[0] && joinQueries("or", parts[0]);
      return { kind: "phrase", parts, slop: 0, inOrder: true };
    }
    const fuzzyMarks = reader.match(/%{1,3}/y);
    const isOpenLeft = fuzzyMarks === undefined && reader.accept("*");
    const name = reader.match(PARAMETER);
    const word = foldCase(
      name === undefined
        ? withoutEscapes(reader.match(NUMBER_WORD) ?? reader.require(WORD))
        : unescapeValue(this.#parameter(name)),
    );
    if (fuzzyMarks !== undefined) {
      reader.expect(fuzzyMarks);
      return wordOf(withEitherSigma(word, (each) => fuzzyPattern(each, fuzzyMarks.length)));
    }
    const isOpenRight = reader.acceptAdjacent("*");
    // An apostrophe directly after a word does not begin a phrase.
    reader.acceptAdjacent("'");
    if (isOpenLeft || isOpenRight) {
      if (word.length < AFFIX_LENGTH_MIN) return NOTHING;
      return wordOf(withEitherSigma(word, (each) => affixPattern(each, isOpenLeft, isOpenRight)));
    }
    const terms = spellingsOf(word);
    if (terms.some((term) => stopWords.has(term))) return undefined;
    const stemmed = (term: Bytes) => wordOf({ kind: "stemmed", term, stem: stem!(term) });
    return joinQueries("or", terms.map(stem ? stemmed : exactly));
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
  #vectorRange(field: VectorField): Query {
    this.#reader.require(/VECTOR_RANGE\b/iy);
    const radius = numberIn("VECTOR_RANGE", this.#value());
    const term = this.#vectorTerm(field);
    this.#reader.expect("]");
    return { kind: "near", ...term, radius };
  }

  /** `[KNN count @field $vector [option value …]]` */
  #knnClause(): Selection["nearest"] {
    const reader = this.#reader;
    reader.require(/\[\s*KNN\b/iy);
    const count = numberIn("KNN", this.#value());
    checkNearestCount(count, this.#options.resultsMax);
    reader.expect("@");
    const field = this.#index.vectorField(withoutEscapes(reader.require(FIELD_NAME)));
    let term: VectorTerm = { ...this.#vectorTerm(field), as: `__${field.name}_score` };
    while (!reader.accept("]")) {
      const name = reader.require(KEYWORD).toLowerCase();
      const value = withoutEscapes(this.#value());
      term = withVectorOption(term, name === "as" ? "yield_distance_as" : name, value);
    }
    for (const [name, value] of this.#attributes()) term = withVectorOption(term, name, value);
    return { ...term, count };
  }

  #vectorTerm(field: VectorField): VectorTerm {
    return vectorTermOf(field, this.#parameter(this.#reader.require(PARAMETER)));
  }
}

/** Throws CommandError unless a query may ask for this many nearest vectors. */
export function checkNearestCount(count: number, resultsMax: number): void {
  if (Number.isInteger(count) && count <= resultsMax) return;
  fail(
    `KNN takes an integer from 0 to ${resultsMax}: 'search-max-search-results' sets that limit`,
  );
}

/** Reads the vector of a query. Throws CommandError. */
export function vectorTermOf(field: VectorField, blob: Bytes): VectorTerm {
  const { dimensions, metric, components } = field;
  const { bytes, decode } = COMPONENT_TYPES[components ?? "FLOAT32"];
  if (blob.length !== bytes * dimensions) {
    fail(
      `Error parsing vector similarity query: query vector blob size (${blob.length}) does not ` +
        `match index's expected size (${bytes * dimensions}).`,
    );
  }
  const vector = decode(blob);
  if (!Number.isFinite(wideNormOf(vector))) fail("The query vector must be finite");
  const doubleProbe = components === "FLOAT64" ? new DoubleProbe(blob, metric) : undefined;
  return { field, probe: new Probe(vector, metric), doubleProbe, as: undefined };
}

/** In a parameter or a quoted tag, a backslash escapes only punctuation and spaces. */
function unescapeValue(value: Bytes): Bytes {
  return value.replace(new RegExp(ESCAPED, "g"), (escaped) => escaped[1]);
}

function joinedParts(kind: "and" | "or", parts: readonly (Query | undefined)[]): Query | undefined {
  const present = parts.filter((part) => part !== undefined);
  return present.length === 0 ? undefined : joinQueries(kind, present);
}

/** Client libraries look for the words "Use `FLAG` in field creation". */
function requireFlag({ name, flags }: Field, flag: string, what: string): void {
  if (!flags.includes(flag)) {
    fail(
      `Use \`${flag}\` in field creation to search ${quoteArgument(name)} with ${what}`,
    );
  }
}

function numberIn(what: string, text: Bytes): number {
  const number = parseDouble(text);
  if (number !== undefined && number >= 0 && number < Infinity) return number;
  fail(`Invalid value ${quoteArgument(text)} for ${what}: expected a number of 0 or more`);
}

/** Combines the words among the operands of an "and" into a phrase. */
function asPhrase(query: Query, slop: number, inOrder: boolean): Query {
  if (query.kind !== "and") return query;
  const operands = (part: Query): Query[] =>
    part.kind === "and" ? part.parts.flatMap(operands) : [part];
  const all = operands(query);
  const wordsIn = (part: Query) => part.kind === "or" ? part.parts : [part];
  const isWords = (part: Query) =>
    wordsIn(part).length > 0 && wordsIn(part).every(({ kind }) => kind === "word");
  const parts = all.filter(isWords).map(wordsIn) as WordQuery[][];
  if (parts.length < 2) return query;
  const others = all.filter((part) => !isWords(part));
  return joinQueries("and", [{ kind: "phrase", parts, slop, inOrder }, ...others]);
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
    fail(`Invalid value ${quoteArgument(value)} for $inorder: expected true or false`);
  }
  const option = name === "slop"
    ? { slop: value === "-1" ? Infinity : numberIn("$slop", value) }
    : { inOrder: value.toLowerCase() === "true" };
  const apply = (part: Query): Query => part.kind === "phrase" ? { ...part, ...option } : part;
  const phrase = asPhrase(query, Infinity, /* inOrder */ false);
  return phrase.kind === "and" ? joinQueries("and", phrase.parts.map(apply)) : apply(phrase);
}

/** Options that tune the graph of RediSearch are checked, and have no effect. */
function withVectorOption<T extends VectorTerm>(term: T, name: string, value: Bytes): T {
  if (name === "yield_distance_as") return { ...term, as: value };
  const option = name.toUpperCase();
  if (VECTOR_TUNING.includes(option)) numberIn(option, value);
  else if (!VECTOR_POLICIES.includes(option)) throw unsupported(`The vector option ${option}`);
  return term;
}
