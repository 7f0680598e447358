import type { Bytes } from "../../../base/bytes.ts";
import { REPLY_STRING_BYTES } from "../../../constants.ts";
import type { Reply } from "../../../resp/reply.ts";
import type { JsonValue } from "../../../storage/json/value.ts";
import { writeJson } from "../../../storage/json/write.ts";
import type { LocalContext } from "../../local_context.ts";
import { Arguments, SearchError, shown } from "../arguments.ts";
import { finite } from "../index/document.ts";
import { FIELDS_MAX, limited } from "../index/parse_schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { sortKeyOf } from "../properties.ts";
import { search, type SearchRequest } from "../query/execute.ts";
import type { Candidate } from "../query/match.ts";
import { RESULTS_MAX } from "../query/parse_query.ts";
import type { Query } from "../query/query.ts";
import type { TaskContext } from "../task.ts";
import { type Filter, parseFilter } from "./filter.ts";
import { Highlight } from "./highlight.ts";
import { numberReply, readIndexOr } from "./read.ts";
import { Regexes } from "./regex.ts";
import { fieldFor, identifierOf, SCALAR_TYPES } from "./schema.ts";
import { ScoreFunction } from "./score_function.ts";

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
      else if (args.accept("SELECT")) this.selected = limited("SELECT", args, FIELDS_MAX);
      else if (args.accept("SCOREFUNC")) this.scoreFunction = new ScoreFunction(args);
      else if (args.accept("HIGHLIGHT")) this.highlight = new Highlight(args);
      else if (this.orderBy === undefined && args.accept("ORDERBY")) {
        const name = args.text("ORDERBY");
        this.orderBy = { name, isDescending: args.accept("DESC") || !args.accept("ASC") };
      } else {
        const hint = this.orderBy === undefined ? "" : "; ORDERBY takes one field";
        throw new SearchError(`Unknown argument ${shown(args.text(""))}${hint}`);
      }
    }
    if (this.orderBy && this.scoreFunction) {
      throw new SearchError("SCOREFUNC cannot be combined with ORDERBY");
    }
    if (!this.hasContent && (this.selected || this.highlight)) {
      throw new SearchError("NOCONTENT cannot be combined with SELECT or HIGHLIGHT");
    }
  }
}

/** SEARCH.QUERY index filter [option …] */
export function searchQuery(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const options = new QueryOptions(new Arguments(argv, 3));
  return readIndexOr(null, local, argv[1], function* (outer, index) {
    const regexes = new Regexes(outer);
    const { context } = regexes;
    const filter = parseFilter(index, regexes, argv[2]);
    const { sort, scoreOf } = rankingOf(index, filter, options);
    const contentOf = contentReader(context, index, filter.query, options);
    const load = (candidate: Candidate, relevance: number): Reply => {
      const { key } = candidate;
      context.hold(key.length + ITEM_BYTES);
      const score = numberReply(scoreOf(candidate, relevance));
      return options.hasContent ? [key, score, contentOf(key)] : [key, score];
    };
    const { offset, count } = options;
    return (yield* search(context, index, { query: filter.query, offset, count, sort, load })).rows;
  });
}

/** SEARCH.COUNT index filter */
export function searchCount(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  return readIndexOr(-1, local, argv[1], function* (context, index) {
    const regexes = new Regexes(context);
    const { query } = parseFilter(index, regexes, argv[2]);
    const request = { query, offset: 0, count: 0, load: () => null };
    return (yield* search(regexes.context, index, request)).total;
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
  const relevanceOf = (score: number) => finite((filter.score ?? score) || 0);
  if (scoreFunction === undefined) return { scoreOf: (_, score) => relevanceOf(score) };
  const rescore = scoreFunction.on(index);
  const scoreOf: Ranking["scoreOf"] = ({ document }, score) =>
    rescore(document, relevanceOf(score));
  return {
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
  const mark = highlight?.on(context, index, query);
  const identifiers = selected?.map((name) => [name, identifierOf(on, name)]);
  const pair = (name: Bytes, path: Bytes, value: JsonValue): Reply => {
    const marked = mark?.(path, value) ?? value;
    const text = typeof marked === "string" ? marked : writeJson(marked);
    context.hold(name.length + text.length + ITEM_BYTES);
    return [name, text];
  };
  return (key) => {
    const source = index.source(key)!;
    return identifiers?.flatMap(([name, identifier]) =>
      source.valuesAt(identifier).map((value) => pair(name, name, value))
    ) ?? Array.from(source.entries(), ([name, value]) =>
      pair(name, on === "HASH" ? name : "", value));
  };
}
