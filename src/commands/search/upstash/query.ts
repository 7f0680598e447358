import { type Bytes, isUtf8 } from "../../../base/bytes.ts";
import { REPLY_STRING_BYTES } from "../../../constants.ts";
import type { Reply } from "../../../resp/reply.ts";
import { JsonObject, type JsonValue } from "../../../storage/json/value.ts";
import { writeJson } from "../../../storage/json/write.ts";
import { fail } from "../../command_error.ts";
import type { LocalContext } from "../../local_context.ts";
import { Arguments, quoteArgument } from "../arguments.ts";
import { clampToFinite, type Document, INDEXED_BYTES_MAX } from "../index/document.ts";
import { FIELDS_MAX } from "../index/parse_schema.ts";
import type { TextField } from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { replaceTokens } from "../index/typed_values.ts";
import { sortKeyOf } from "../properties.ts";
import { countMatches, search, type SearchRequest } from "../query/execute.ts";
import type { Candidate } from "../query/match.ts";
import { RESULTS_MAX } from "../query/parse_query.ts";
import { selectsTerm } from "../query/patterns.ts";
import { partsOf, type Query } from "../query/query.ts";
import type { Task, TaskContext } from "../task.ts";
import type { Filter } from "./filter.ts";
import { numberReply, readIndexOr } from "./read.ts";
import { Regexes } from "./regex.ts";
import { type Fusion, parseRetriever } from "./retrievers.ts";
import { fieldFor, identifierOf, NUMBER_TYPES, SCALAR_TYPES } from "./schema.ts";

const LIMIT_MAX = 1000;
/** The approximate memory of a match or a field in a reply, without its strings. */
const ITEM_BYTES = 4 * REPLY_STRING_BYTES;

/** The options of SEARCH.QUERY. */
class QueryOptions {
  offset = 0;
  count = 10;
  hasContent = true;
  selected: readonly Bytes[] | undefined;
  orderBy: { readonly name: Bytes; readonly isDescending: boolean } | undefined;
  scoreFunction: ScoreFunction | undefined;
  highlight: Highlight | undefined;

  constructor(args: Arguments) {
    while (!args.isEnd) {
      if (args.accept("LIMIT")) this.count = args.integer("LIMIT", 1, LIMIT_MAX);
      else if (args.accept("OFFSET")) this.offset = args.integer("OFFSET", 0, RESULTS_MAX);
      else if (args.accept("NOCONTENT")) this.hasContent = false;
      else if (args.accept("SELECT")) this.selected = args.list("SELECT", FIELDS_MAX);
      else if (args.accept("SCOREFUNC")) this.scoreFunction = new ScoreFunction(args);
      else if (args.accept("HIGHLIGHT")) this.highlight = new Highlight(args);
      else if (this.orderBy === undefined && args.accept("ORDERBY")) {
        const name = args.text("ORDERBY");
        // The default direction is DESC.
        this.orderBy = { name, isDescending: args.accept("DESC") || !args.accept("ASC") };
      } else {
        const hint = this.orderBy === undefined ? "" : "; ORDERBY takes one field";
        fail(`Unknown argument ${quoteArgument(args.text(""))}${hint}`);
      }
    }
    if (this.orderBy && this.scoreFunction) fail("SCOREFUNC cannot be combined with ORDERBY");
    if (!this.hasContent && (this.selected || this.highlight)) {
      fail("NOCONTENT cannot be combined with SELECT or HIGHLIGHT");
    }
  }
}

/** SEARCH.QUERY index filter [option …] */
export function searchQuery(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const options = new QueryOptions(new Arguments(argv, 3));
  return readIndexOr(null, local, argv[1], function* (taskContext, index) {
    const regexes = new Regexes(taskContext);
    const { context } = regexes;
    const { filter, fusion } = parseRetriever(index, regexes, argv[2]);
    const contentOf = contentReader(context, index, filter.query, options);
    const replyOf = (key: Bytes, score: number, content: Reply | undefined): Reply =>
      content === undefined ? [key, numberReply(score)] : [key, numberReply(score), content];
    const read = (key: Bytes): Reply | undefined => {
      context.hold(key.length + ITEM_BYTES);
      return options.hasContent ? contentOf(key) : undefined;
    };
    if (fusion !== undefined) {
      const matches = yield* fuse(context, index, fusion, options, read);
      return matches.map(({ key, score, content }) => replyOf(key, score, content));
    }
    const { sort, scoreOf } = rankingOf(index, filter, options);
    const load = (candidate: Candidate, relevance: number): Reply =>
      replyOf(candidate.key, scoreOf(candidate, relevance), read(candidate.key));
    const { offset, count } = options;
    return (yield* search(context, index, { query: filter.query, offset, count, sort, load })).rows;
  });
}

interface FusedMatch {
  readonly key: Bytes;
  readonly content: Reply | undefined;
  score: number;
}

/**
 * Returns a page of the merged matches. Each part adds `weight / (rankConstant + rank)` to the
 * score of its matches. `read` returns the content of a match while it still matches its part.
 */
function* fuse(
  context: TaskContext,
  index: SearchIndex,
  { parts, rankConstant, window }: Fusion,
  options: QueryOptions,
  read: (key: Bytes) => Reply | undefined,
): Task<FusedMatch[]> {
  const { offset, count, orderBy } = options;
  if (orderBy !== undefined) fail("ORDERBY cannot be combined with $rrf");
  if (window === undefined && offset > 0) fail("With $rrf, OFFSET needs a 'window'");
  window ??= count;
  if (count > window) fail("LIMIT must not be larger than the 'window' of $rrf");
  const matches = new Map<Bytes, FusedMatch>();
  const load = ({ key }: Candidate): FusedMatch => ({ key, content: read(key), score: 0 });
  for (const { filter, weight } of parts) {
    const { sort } = rankingOf(index, filter, options);
    const request = { query: filter.query, offset: 0, count: window, sort, load };
    const { rows } = yield* search(context, index, request);
    for (const [at, match] of rows.entries()) {
      matches.getOrInsert(match.key, match).score += weight / (rankConstant + at + 1);
    }
  }
  return [...matches.values()].sort((a, b) => b.score - a.score)
    .slice(offset, Math.min(window, offset + count));
}

/** SEARCH.COUNT index filter */
export function searchCount(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  return readIndexOr(/* missing */ -1, local, argv[1], function* (context, index) {
    const regexes = new Regexes(context);
    const { query } = parseRetriever(index, regexes, argv[2]).filter;
    return yield* countMatches(regexes.context, index, query);
  });
}

/** The order of the matches, and their scores in the reply. */
interface Ranking {
  readonly sort?: SearchRequest<Reply>["sort"];
  scoreOf(candidate: Candidate, relevance: number): number;
}

function rankingOf(index: SearchIndex, filter: Filter, options: QueryOptions): Ranking {
  const { orderBy, scoreFunction } = options;
  if (orderBy !== undefined) {
    const { name, type } = fieldFor("ORDERBY", index, orderBy.name, SCALAR_TYPES);
    const keyOf = (candidate: Candidate) => sortKeyOf(candidate, name);
    return {
      sort: { isDescending: orderBy.isDescending, keyOf },
      scoreOf: (candidate) => type === "NUMERIC" ? Number(keyOf(candidate)) : 0,
    };
  }
  const relevanceOf = (score: number) => clampToFinite((filter.score ?? score) || 0);
  if (scoreFunction === undefined) return { scoreOf: (_, score) => relevanceOf(score) };
  const rescore = scoreFunction.forIndex(index);
  const scoreOf: Ranking["scoreOf"] = ({ document }, score) =>
    rescore(document, relevanceOf(score));
  return {
    // Negate the score, because `isDescending` would also reverse the order of ties.
    sort: { isDescending: false, keyOf: (match, score) => -scoreOf(match, score) },
    scoreOf,
  };
}

/** Returns a function that reads the pairs of a name and a value for a key. */
function contentReader(
  context: TaskContext,
  index: SearchIndex,
  query: Query,
  { selected, highlight }: QueryOptions,
): (key: Bytes) => Reply {
  const { on } = index.definition;
  const mark = highlight?.markerFor(context, index, query);
  const identifiers = selected?.map((name) => [name, identifierOf(on, name)]);
  const pair = (name: Bytes, path: Bytes, value: JsonValue): Reply => {
    const marked = mark?.(path, value) ?? value;
    const text = typeof marked === "string" ? marked : writeJson(marked);
    context.hold(name.length + text.length + ITEM_BYTES);
    return [name, text];
  };
  return (key) => {
    const source = index.source(key)!;
    if (identifiers === undefined) {
      return Array.from(
        source.entries(),
        ([name, value]) => pair(name, on === "HASH" ? name : "", value),
      );
    }
    return identifiers.flatMap(([name, identifier]) =>
      source.valuesAt(identifier).map((value) => pair(name, name, value))
    );
  };
}

const SCORE_FIELDS_MAX = 16;

const MODIFIERS: Readonly<Record<string, (value: number) => number>> = {
  NONE: (value) => value,
  LOG: Math.log10,
  LOG1P: (value) => Math.log10(1 + value),
  LOG2P: (value) => Math.log10(2 + value),
  LN: Math.log,
  LN1P: Math.log1p,
  LN2P: (value) => Math.log(2 + value),
  SQUARE: (value) => value * value,
  SQRT: Math.sqrt,
  RECIPROCAL: (value) => 1 / value,
};

const MODES = {
  MULTIPLY: (a: number, b: number) => a * b,
  SUM: (a: number, b: number) => a + b,
  REPLACE: (_: number, b: number) => b,
};

interface FieldValue {
  readonly name: Bytes;
  modify: (value: number) => number;
  factor: number;
  missing: number;
}

/** The SCOREFUNC option: it combines the relevance of a match with numbers in its fields. */
class ScoreFunction {
  readonly #fieldValues: FieldValue[] = [];
  #combineMode = MODES.MULTIPLY;
  #scoreMode = MODES.MULTIPLY;

  /** Consumes the arguments after SCOREFUNC. Throws CommandError. */
  constructor(args: Arguments) {
    const number = (option: string) => args.number(option, -Number.MAX_VALUE, Number.MAX_VALUE);
    for (let last: FieldValue | undefined;;) {
      if (args.accept("SCOREMODE")) {
        this.#scoreMode = MODES[args.oneOf("SCOREMODE", ["MULTIPLY", "SUM", "REPLACE"] as const)];
      } else if (args.accept("COMBINEMODE")) {
        this.#combineMode = MODES[args.oneOf("COMBINEMODE", ["MULTIPLY", "SUM"] as const)];
      } else if (args.accept("FIELDVALUE")) {
        last = { name: args.text("FIELDVALUE"), modify: MODIFIERS.NONE, factor: 1, missing: 0 };
        this.#fieldValues.push(last);
      } else if (last && args.accept("MODIFIER")) {
        last.modify = MODIFIERS[args.oneOf("MODIFIER", Object.keys(MODIFIERS))];
      } else if (last && args.accept("FACTOR")) last.factor = number("FACTOR");
      else if (last && args.accept("MISSING")) last.missing = number("MISSING");
      else break;
    }
    if (this.#fieldValues.length === 0 || this.#fieldValues.length > SCORE_FIELDS_MAX) {
      fail(`SCOREFUNC takes 1 to ${SCORE_FIELDS_MAX} FIELDVALUE options`);
    }
  }

  /** Returns the function for the documents of an index. Its results are finite. */
  forIndex(index: SearchIndex): (document: Document, relevance: number) => number {
    const parts = this.#fieldValues.map(({ name, modify, factor, missing }) => {
      const { number } = fieldFor("SCOREFUNC", index, name, NUMBER_TYPES);
      // The value for a document without the field, or whose modified value is not finite.
      const fallback = Number.isFinite(modify(missing)) ? modify(missing) : missing;
      return ({ values }: Document) => {
        const modified = modify(values[number]?.[0] as number ?? NaN);
        return factor * (Number.isFinite(modified) ? modified : fallback);
      };
    });
    return (document, relevance) => {
      const combined = parts.map((part) => part(document)).reduce(this.#combineMode);
      return clampToFinite(this.#scoreMode(relevance, combined) || 0);
    };
  }
}

const TAG_BYTES_MAX = 256;

/** Returns a copy of the value at a path such as `author.name`, with its matches marked. */
type Marker = (path: Bytes, value: JsonValue) => JsonValue;

/** The words to mark in a text. */
interface WordsToMark {
  /** The field that splits the text into words. */
  readonly field: TextField;
  readonly tests: ((word: Bytes) => boolean)[];
}

/** The HIGHLIGHT option. */
class Highlight {
  readonly #fieldNames: ReadonlySet<Bytes>;
  readonly #tags: readonly [open: Bytes, close: Bytes];

  /** Consumes the arguments after HIGHLIGHT. Throws CommandError. */
  constructor(args: Arguments) {
    if (!args.accept("FIELDS")) fail("HIGHLIGHT must be followed by FIELDS");
    this.#fieldNames = new Set(args.list("FIELDS", FIELDS_MAX));
    this.#tags = args.accept("TAGS") ? [args.text("TAGS"), args.text("TAGS")] : ["<em>", "</em>"];
    if (this.#tags.some(({ length }) => length > TAG_BYTES_MAX)) {
      fail(`Each of the TAGS may have ${TAG_BYTES_MAX} bytes`);
    }
  }

  /**
   * Returns a function that wraps the query's words in the tags, within the chosen fields. To mark
   * a whole document, call that function with the path "".
   */
  markerFor(context: TaskContext, index: SearchIndex, query: Query): Marker {
    const marks = this.#marksOf(index, query);
    const [open, close] = this.#tags;
    const paths = [...marks.keys()];
    const mark: Marker = (path, value) => {
      if (Array.isArray(value)) return value.map((item) => mark(path, item));
      if (value instanceof JsonObject) {
        const prefix = path === "" ? "" : path + ".";
        if (!paths.some((each) => each.startsWith(prefix))) return value;
        const copy = new JsonObject();
        value.names.forEach((name, at) => copy.set(name, mark(prefix + name, value.values[at])));
        return copy;
      }
      const wordsToMark = marks.get(path);
      if (wordsToMark === undefined || typeof value !== "string" || !isUtf8(value)) return value;
      // A text above the index's size limit was not indexed, even though its path equals the
      // field's. So it has no matches to mark.
      if (value.length > INDEXED_BYTES_MAX) return value;
      return replaceTokens(wordsToMark.field, value, (written, word) => {
        if (!wordsToMark.tests.some((test) => test(word))) return written;
        context.hold(open.length + close.length);
        return open + written + close;
      });
    };
    return mark;
  }

  /**
   * Groups the words to mark by the path of the text, because several fields may index one path.
   */
  #marksOf(index: SearchIndex, query: Query): Map<Bytes, WordsToMark> {
    const words = [...partsOf(query)].filter((part) => part.kind === "word");
    const marks = new Map<Bytes, WordsToMark>();
    for (const name of this.#fieldNames) {
      const field = fieldFor("HIGHLIGHT", index, name, ["TEXT"]) as TextField;
      if (field.valueType === undefined) {
        fail(`HIGHLIGHT needs a field of SEARCH.CREATE, unlike ${quoteArgument(name)}`);
      }
      const path = field.from ?? name;
      for (const { fields, pattern } of words) {
        if (fields[0] !== field) continue;
        if (!marks.has(path)) marks.set(path, { field, tests: [] });
        marks.get(path)!.tests.push((word) => selectsTerm(pattern, word, index.stem));
      }
    }
    return marks;
  }
}
