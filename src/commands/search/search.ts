import type { Bytes } from "../../base/bytes.ts";
import { REPLY_STRING_BYTES } from "../../constants.ts";
import { DoubleReply, MapReply, type Reply, SetReply, Status } from "../../resp/reply.ts";
import { fail } from "../command_error.ts";
import type { LocalContext } from "../local_context.ts";
import { isNumber, JsonMatches, numberText, type Scalar, toText } from "./aggregate/values.ts";
import { Arguments, quoteArgument, unsupported } from "./arguments.ts";
import { type ExcerptFormatter, Excerpts } from "./excerpts.ts";
import { postingsWithPrefix, termList } from "./index/layout.ts";
import type { SearchIndex } from "./index/search_index.ts";
import { readIndex, untilIndexed } from "./lookup.ts";
import { CommonOptions } from "./options.ts";
import { type Distance, distanceOf, distancesOf, KeyProperties, sortKeyOf } from "./properties.ts";
import { geoQuery, rangeQuery } from "./query/conditions.ts";
import {
  countMatches,
  scorerOf,
  search,
  type SearchRequest,
  type SortKey,
} from "./query/execute.ts";
import type { Candidate } from "./query/match.ts";
import { parseQuery } from "./query/parse_query.ts";
import { ifIndexed, joinQueries, type Query, type Selection } from "./query/query.ts";
import { termsIn } from "./query/scan.ts";
import { hasScoredWords, isRanking } from "./query/score.ts";
import { ATTRIBUTES, type ResultParts, resultsReply } from "./results.ts";
import { COST, Outdated, type Task, type TaskContext } from "./task.ts";

/** The approximate memory of a match in a reply, without its strings. */
const ROW_BYTES = 400;

const UNSUPPORTED = ["EXPLAINSCORE", "PAYLOAD", "EXPANDER"];

/** The options of FT.SEARCH. */
class SearchOptions extends CommonOptions {
  offset = 0;
  count = 10;
  hasContent = true;
  withScores = false;
  withPayloads = false;
  withSortKeys = false;
  readonly excerpts = new Excerpts();
  sortBy: { readonly name: Bytes; readonly isDescending: boolean } | undefined;
  /** The properties of RETURN, each with its name in the reply. */
  returnedProperties: (readonly [property: Bytes, as: Bytes])[] | undefined;
  inFields: readonly Bytes[] | undefined;
  /** The conditions of FILTER, GEOFILTER and INKEYS. */
  readonly filters: ((index: SearchIndex) => Query)[] = [];

  constructor(args: Arguments) {
    super();
    while (!args.isEnd) {
      if (!this.accept(args) && !this.excerpts.accept(args)) this.#parseOption(args);
    }
  }

  #parseOption(args: Arguments): void {
    const operands = (option: string, count: number) =>
      Array.from({ length: count }, () => args.text(option));
    if (args.accept("NOCONTENT")) this.hasContent = false;
    else if (args.accept("WITHSCORES")) this.withScores = true;
    else if (args.accept("WITHPAYLOADS")) this.withPayloads = true;
    else if (args.accept("WITHSORTKEYS")) this.withSortKeys = true;
    else if (args.accept("INFIELDS")) this.inFields = args.list("INFIELDS");
    else if (args.accept("LIMIT")) {
      this.offset = args.integer("LIMIT");
      this.count = args.integer("LIMIT");
    } else if (args.accept("SORTBY")) {
      if (this.sortBy !== undefined) fail("Multiple SORTBY steps are not allowed");
      this.sortBy = { name: args.property("SORTBY"), isDescending: args.direction() < 0 };
    } else if (args.accept("RETURN")) {
      this.returnedProperties = [];
      for (const list = new Arguments(args.list("RETURN")); !list.isEnd;) {
        const property = list.text("RETURN");
        this.returnedProperties.push([property, list.alias() ?? property]);
      }
      if (this.returnedProperties.length === 0) this.hasContent = false;
    } else if (args.accept("INKEYS")) {
      const keys = new Set(args.list("INKEYS"));
      this.filters.push(() => ({ kind: "keys", keys }));
    } else if (args.accept("FILTER")) {
      const [name, ...bounds] = operands("FILTER", 3);
      this.filters.push((index) => ifIndexed(rangeQuery(index.field(name), bounds)));
    } else if (args.accept("GEOFILTER")) {
      const [name, ...circle] = operands("GEOFILTER", 5);
      this.filters.push((index) => ifIndexed(geoQuery(index.field(name), circle)));
    } else if (UNSUPPORTED.includes(args.peek())) throw unsupported(args.peek());
    else throw args.unknownArgumentError();
  }
}

/** A match in the reply. */
interface Row {
  readonly key: Bytes;
  readonly score: number;
  readonly sortKey: SortKey;
  readonly content: readonly (readonly [Bytes, Bytes])[];
}

/** FT.SEARCH index query [option …] */
export function ftSearch(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const options = new SearchOptions(new Arguments(argv, 3));
  return readIndex(local, argv[1], function* (context, index) {
    const selection = selectionOf(context, index, argv[2], options);
    const sortField = options.sortBy && index.findField(options.sortBy.name);
    if (sortField !== undefined) yield* untilIndexed(index, [sortField]);
    const request = requestOf(context, index, selection, options);
    const { query, nearest } = selection;
    const isRanked = options.sortBy === undefined &&
      (nearest === undefined ? isRanking(index, query, options.scorer) : hasScoredWords(query));
    const scorer = options.withScores || isRanked
      ? yield* scorerOf(context, index, selection, { name: options.scorer })
      : null;
    const found = yield* search(context, index, { ...request, scorer });
    return yield* resultsReply(context, local.client, found, (row) => partsOf(row, options));
  }, { timeoutMs: options.timeoutMs, waitsForOwnFields: true });
}

function selectionOf(
  context: TaskContext,
  index: SearchIndex,
  text: Bytes,
  options: SearchOptions,
): Selection {
  const fields = options.inFields?.map((name) => {
    const field = index.field(name);
    if (field.type !== "TEXT") fail(`INFIELDS: ${quoteArgument(name)} is not a TEXT field`);
    return field;
  });
  const { query, nearest } = parseQuery(index, text, {
    ...options.forQuery(context, index),
    fields,
  });
  const filters = options.filters.map((filter) => filter(index));
  return { query: joinQueries("and", [query, ...filters]), nearest };
}

function requestOf(
  context: TaskContext,
  index: SearchIndex,
  selection: Selection,
  options: SearchOptions,
): SearchRequest<Row> {
  const { offset, count, sortBy } = options;
  const { resultsMax } = context;
  const sortedCount = Math.min(offset + count, index.progress.documents);
  // A KNN query sorts only its nearest matches, whose number the parser has limited.
  if (sortedCount > resultsMax && !selection.nearest) {
    fail(
      `LIMIT exceeds maximum of ${resultsMax}: use FT.AGGREGATE WITHCURSOR, or raise ` +
        "'search-max-search-results'",
    );
  }
  const distances = distancesOf(index, selection);
  const sortDistanceTerm = sortBy && distances.get(sortBy.name);
  if (sortBy !== undefined && sortDistanceTerm === undefined && !index.findField(sortBy.name)) {
    fail(`Property ${quoteArgument(sortBy.name)} not loaded nor in schema`);
  }
  const sort = sortBy && {
    isDescending: sortBy.isDescending,
    keyOf: (candidate: Candidate) =>
      sortDistanceTerm
        ? distanceOf(candidate, sortDistanceTerm) ?? null
        : sortKeyOf(candidate, sortBy.name),
  };
  // As in RediSearch, the distances and the property of SORTBY come first.
  const ranks = new Map(distances.keys().map((name, at) => [name, at]));
  const rankOf = ([property]: readonly Bytes[]) => ranks.get(property) ?? ranks.size;
  const first = options.returnedProperties?.toSorted((a, b) => rankOf(a) - rankOf(b)) ??
    [...distances.keys(), ...sortBy ? [sortBy.name] : []].map((name) => [name, name] as const);
  const excerpt = options.excerpts.formatterFor(index, selection.query, context.hold);
  const properties = { distances, first, excerpt };
  const load = (candidate: Candidate, score: number): Row => {
    const { key } = candidate;
    const content = options.hasContent ? contentOf(context, candidate, properties, options) : [];
    context.hold(key.length + ROW_BYTES);
    const sortKey = options.withSortKeys ? sort?.keyOf(candidate) ?? null : null;
    return { key, score, sortKey, content };
  };
  return { ...selection, offset, count, sort, load };
}

/** The properties that a request names. */
interface Properties {
  readonly distances: ReadonlyMap<Bytes, Distance>;
  /** The properties that each row begins with, and their names in the reply. */
  readonly first: readonly (readonly [property: Bytes, as: Bytes])[];
  readonly excerpt: ExcerptFormatter | undefined;
}

function contentOf(
  context: TaskContext,
  candidate: Candidate,
  { distances, first, excerpt }: Properties,
  { returnedProperties, dialect }: SearchOptions,
): Row["content"] {
  const { index } = candidate;
  const key = new KeyProperties(index, candidate.key, index.source(candidate.key)!, dialect);
  const content: (readonly [Bytes, Bytes])[] = [];
  const add = (property: Bytes, name: Bytes, text: Bytes) => {
    context.hold(name.length + text.length + 2 * REPLY_STRING_BYTES);
    content.push([name, excerpt?.(candidate, property, text) ?? text]);
  };
  const textOf = (property: Bytes) => {
    const term = distances.get(property);
    if (term !== undefined) {
      const distance = distanceOf(candidate, term);
      return distance === undefined ? undefined : toText(distance);
    }
    if (returnedProperties !== undefined) return propertyText(key.loaded(property));
    // The property of SORTBY is shown as it is sorted, unless the hash has a field of that name.
    const isStored = index.definition.on === "HASH" &&
      index.field(property).identifier === property;
    return propertyText(isStored ? key.stored(property) : key.used(property));
  };
  const addedNames = new Set<Bytes>();
  for (const [property, name] of first) {
    const text = addedNames.has(name) ? undefined : textOf(property);
    if (text === undefined) continue;
    addedNames.add(name);
    add(property, name, text);
  }
  if (returnedProperties !== undefined) return content;
  for (const [name, value] of key.all(/* isTyped */ false)) {
    if (!addedNames.has(name)) add(name, name, propertyText(value) ?? "null");
  }
  return content;
}

/** The text of a property in the reply. A JSON null counts as a missing property. */
function propertyText(value: Scalar | JsonMatches | undefined): Bytes | undefined {
  if (value === undefined || value === null) return undefined;
  if (value instanceof JsonMatches) return value.json;
  return isNumber(value) ? numberText(value) : value;
}

const ID = new Status("id");
const SCORE = new Status("score");
const PAYLOAD = new Status("payload");
const SORT_KEY = new Status("sortkey");

function partsOf({ key, score, sortKey, content }: Row, options: SearchOptions): ResultParts {
  const parts: [Status, Reply][] = [[ID, key]];
  if (options.withScores) parts.push([SCORE, new DoubleReply(String(score))]);
  // No index has a PAYLOAD_FIELD.
  if (options.withPayloads) parts.push([PAYLOAD, null]);
  if (options.withSortKeys) {
    // The first character tells the client the type: "#" for a number, "$" for a string.
    const text = typeof sortKey === "number" ? `#${numberText(sortKey)}` : `$${sortKey}`;
    parts.push([SORT_KEY, sortKey === null ? null : text]);
  }
  if (options.hasContent) parts.push([ATTRIBUTES, new MapReply(content)]);
  return parts;
}

/** FT.TAGVALS index field */
export function ftTagvals(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  return readIndex(local, argv[1], function* (context, index): Task<Reply> {
    const field = index.field(argv[2]);
    if (field.type !== "TAG") fail(`${quoteArgument(field.name)} is not a TAG field`);
    yield* untilIndexed(index, [field]);
    const tags: Bytes[] = [];
    for (const term of termsIn(index.tree, postingsWithPrefix(termList(field), ""))) {
      const query: Query = { kind: "tag", field, pattern: { kind: "exact", term } };
      if (context.seesAllKeys || (yield* countMatches(context, index, query)) > 0) {
        context.hold(term.length + REPLY_STRING_BYTES);
        tags.push(term);
      }
      if (context.shouldYield(COST.medium)) yield;
      if (index.isClosed) throw new Outdated();
    }
    return new SetReply(tags);
  }, { waitsForOwnFields: true });
}
