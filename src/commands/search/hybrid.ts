// FT.HYBRID runs a text search and a vector search, fuses the two rankings into one, and passes the
// result through the steps of an aggregation. The fused score is by default reciprocal rank fusion
// (RRF), the sum of 1 / (constant + rank). With LINEAR it is a weighted sum of the two scores.

import type { Bytes } from "../../base/bytes.ts";
import { ByProtocolReply, DoubleReply, type Reply } from "../../resp/reply.ts";
import { fail } from "../command_error.ts";
import type { LocalContext } from "../local_context.ts";
import { namedValues } from "../type_commands.ts";
import { Aggregation, type Match, type Matches } from "./aggregate/aggregation.ts";
import { Pipeline } from "./aggregate/pipeline.ts";
import { type Row, rowReply } from "./aggregate/values.ts";
import { Arguments, quoteArgument, unsupported } from "./arguments.ts";
import type { SearchIndex } from "./index/search_index.ts";
import { readIndex } from "./lookup.ts";
import { KEY_PROPERTY } from "./properties.ts";
import { scorerOf, search } from "./query/execute.ts";
import type { Candidate } from "./query/match.ts";
import { checkNearestCount, parseQuery, vectorTermOf } from "./query/parse_query.ts";
import { ALL, joinQueries, type Query, type VectorTerm } from "./query/query.ts";
import { type ScorerName, SCORERS } from "./query/score.ts";
import { mapInSlices, sortInSlices } from "./sliced.ts";
import { COST, type Task, type TaskContext } from "./task.ts";

const ROWS_DEFAULT = 10;
const SCORE_DEFAULT = "__score";
/** Tags only filter the text search, as in RediSearch. */
const UNSCORED = ["tag"] as const;
/** The approximate memory of a ranked match. */
const MATCH_BYTES = 300;
// The positions of the two searches in `weights`, `scoreNames` and `rankings`.
const TEXT = 0;
const VECTOR = 1;

/** A match of one of the two searches. A higher score is better. */
type Ranked = readonly [id: number, score: number];

/** The clauses SEARCH, VSIM and COMBINE. The constructor throws CommandError. */
class HybridClauses {
  readonly text: Bytes;
  scorer: ScorerName = "BM25STD";
  readonly field: Bytes;
  readonly vector: Bytes;
  /** The K of KNN: how many nearest vectors are wanted. */
  count = 10;
  /** The RADIUS of RANGE; undefined for KNN. */
  radius: number | undefined;
  filter: Bytes | undefined;
  /** Whether scores are combined by LINEAR instead of RRF. */
  isLinear = false;
  /** How many matches of each search are combined. */
  window = 20;
  /** For RRF: the number that is added to each rank. */
  constant = 60;
  /** For LINEAR: the weights of the text and the vector search. */
  readonly weights = [0.3, 0.7];
  /** The names for the scores of the text and the vector search. */
  readonly scoreNames: (Bytes | undefined)[] = [undefined, undefined];
  combinedName = SCORE_DEFAULT;

  constructor(args: Arguments) {
    // The number of searches is optional.
    args.accept("2");
    if (!args.accept("SEARCH")) fail("FT.HYBRID needs SEARCH after the index");
    this.text = args.text("SEARCH");
    while (!args.accept("VSIM")) {
      if (args.accept("SCORER")) this.scorer = args.oneOf("SCORER", SCORERS);
      else if (args.accept("YIELD_SCORE_AS")) this.scoreNames[TEXT] = args.text("YIELD_SCORE_AS");
      else if (args.isEnd) fail("FT.HYBRID needs VSIM after SEARCH");
      else throw args.unknownArgumentError();
    }
    this.field = args.property("VSIM");
    this.vector = args.text("VSIM");
    if (args.accept("KNN")) this.#parseMethod(new Arguments(args.list("KNN")), "K");
    else if (args.accept("RANGE")) this.#parseMethod(new Arguments(args.list("RANGE")), "RADIUS");
    for (;;) {
      if (args.accept("YIELD_SCORE_AS")) this.scoreNames[VECTOR] = args.text("YIELD_SCORE_AS");
      else if (this.filter === undefined && args.accept("FILTER")) this.#parseFilter(args);
      else break;
    }
    if (args.accept("COMBINE")) this.#parseCombine(args);
  }

  /** The names of the combined score, and of the scores of the searches. */
  get computedNames(): Bytes[] {
    return [this.combinedName, ...this.scoreNames.filter((name) => name !== undefined)];
  }

  /** Parses the options of KNN, which requires K, or of RANGE, which requires RADIUS. */
  #parseMethod(args: Arguments, required: "K" | "RADIUS"): void {
    let value: number | undefined;
    while (!args.isEnd) {
      if (args.accept(required)) {
        value = required === "K" ? args.integer("K", 1) : args.number("RADIUS", 0);
      } else if (args.accept("YIELD_SCORE_AS")) {
        this.scoreNames[VECTOR] = args.text("YIELD_SCORE_AS");
      } else if (["EF_RUNTIME", "EPSILON", "SHARD_K_RATIO"].includes(args.peek())) {
        // These tuning options of RediSearch are checked and ignored.
        args.number(args.keyword(""), 0);
      } else throw args.unknownArgumentError();
    }
    if (value === undefined) fail(`Missing required argument ${required}`);
    if (required === "K") this.count = value;
    else this.radius = value;
  }

  /**
   * `FILTER query`, or the form with a count and tuning options of RediSearch, which are ignored.
   */
  #parseFilter(outer: Arguments): void {
    const args = /^\d+$/.test(outer.peek()) ? new Arguments(outer.list("FILTER")) : outer;
    this.filter = args.text("FILTER");
    while (args.accept("POLICY") || args.accept("BATCH_SIZE")) args.text("FILTER");
    if (args !== outer && !args.isEnd) throw args.unknownArgumentError();
  }

  #parseCombine(outer: Arguments): void {
    this.isLinear = outer.oneOf("COMBINE", ["RRF", "LINEAR"]) === "LINEAR";
    const args = new Arguments(/^\d+$/.test(outer.peek()) ? outer.list("COMBINE") : []);
    while (!args.isEnd) {
      if (args.accept("WINDOW")) this.window = args.integer("WINDOW", 1);
      else if (args.accept("YIELD_SCORE_AS")) this.combinedName = args.text("YIELD_SCORE_AS");
      else if (!this.isLinear && args.accept("CONSTANT")) {
        this.constant = args.number("CONSTANT", 0);
      } else if (this.isLinear && args.accept("ALPHA")) this.weights[TEXT] = args.number("ALPHA");
      else if (this.isLinear && args.accept("BETA")) this.weights[VECTOR] = args.number("BETA");
      else throw args.unknownArgumentError();
    }
    if (outer.accept("YIELD_SCORE_AS")) this.combinedName = outer.text("YIELD_SCORE_AS");
  }
}

/** FT.HYBRID index SEARCH query … VSIM @field $vector … [COMBINE …] [step …] */
export function ftHybrid(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const args = new Arguments(argv, 2);
  const clauses = new HybridClauses(args);
  const pipeline = new Pipeline(args, { isHybrid: true });
  if (pipeline.cursor !== undefined) throw unsupported("WITHCURSOR in FT.HYBRID");
  pipeline.arrangement().count ??= ROWS_DEFAULT;
  pipeline.countsAll = true;
  if (pipeline.loadCount === 0) {
    const names = [KEY_PROPERTY, ...clauses.computedNames];
    pipeline.addLoad((builder) => builder.load(names.map((name) => [name, name])));
  }
  const startMs = local.node.monotonicMs();
  return readIndex(local, argv[1], function* (context, index) {
    const matches = new FusedMatches(context, index, clauses, pipeline);
    const aggregation = new Aggregation(context, index, matches, pipeline);
    const rows = yield* aggregation.read(context, Infinity);
    const { names } = aggregation;
    const results = yield* mapInSlices(rows, (row) => {
      // The combined score is shown only if the request names it.
      if (!names.has(SCORE_DEFAULT)) row.delete(SCORE_DEFAULT);
      return rowReply(row, names);
    }, context);
    const values = {
      total_results: aggregation.total,
      results,
      warnings: [],
      execution_time: new DoubleReply(String(local.node.monotonicMs() - startMs)),
    };
    return new ByProtocolReply(Object.entries<Reply>(values).flat(), namedValues(values));
  }, { timeoutMs: pipeline.timeoutMs, waitsForOwnFields: true });
}

/** The best matches of both searches, in the order of their combined score. */
class FusedMatches implements Matches {
  readonly computedProperties: readonly Bytes[];
  readonly firstProperties: readonly Bytes[] = [];
  readonly #index: SearchIndex;
  readonly #clauses: HybridClauses;
  readonly #textQuery: Query;
  readonly #filter: Query;
  readonly #vectorTerm: VectorTerm;

  constructor(
    context: TaskContext,
    index: SearchIndex,
    clauses: HybridClauses,
    pipeline: Pipeline,
  ) {
    const options = pipeline.forQuery(context, index);
    const parse = (text: Bytes) => {
      const { query, nearest } = parseQuery(index, text, options);
      if (nearest === undefined) return query;
      fail("A query of FT.HYBRID cannot have KNN: use VSIM");
    };
    const field = index.vectorField(clauses.field);
    const name = /^\$(\w+)$/.exec(clauses.vector)?.[1];
    const blob = name === undefined ? clauses.vector : options.params.get(name);
    if (blob === undefined) fail(`No such parameter ${quoteArgument(name!)}`);
    const windowCount = Math.min(clauses.window, index.progress.documents);
    checkNearestCount(Math.max(clauses.count, windowCount), context.resultsMax);
    this.#index = index;
    this.#clauses = clauses;
    this.#textQuery = parse(clauses.text);
    this.#filter = clauses.filter === undefined ? ALL : parse(clauses.filter);
    this.#vectorTerm = vectorTermOf(field, blob);
    this.computedProperties = clauses.computedNames;
  }

  *find(context: TaskContext): Task<Iterable<Match>> {
    const { isLinear, weights, constant, scoreNames, combinedName } = this.#clauses;
    const rankings = [yield* this.#rankByText(context), yield* this.#rankByVector(context)];
    const matchesById = new Map<number, { id: number; score: number; row: Row }>();
    for (const [at, ranking] of rankings.entries()) {
      for (const [rank, [id, score]] of ranking.entries()) {
        const match = matchesById.getOrInsertComputed(id, () => ({ id, score: 0, row: new Map() }));
        match.score += isLinear ? weights[at] * score : 1 / (constant + rank + 1);
        if (scoreNames[at] !== undefined) match.row.set(scoreNames[at], score);
        match.row.set(combinedName, match.score);
        context.hold(MATCH_BYTES);
        if (context.shouldYield(COST.small)) yield;
      }
    }
    const all = [...matchesById.values()];
    const best = yield* sortInSlices(all, (a, b) => b.score - a.score || a.id - b.id, context);
    return best.map(({ id, row }) => ({ id, rowOf: () => row }));
  }

  *#rankByText(context: TaskContext): Task<readonly Ranked[]> {
    const selection = { query: this.#textQuery };
    const scoring = { name: this.#clauses.scorer, unscored: UNSCORED };
    const scorer = yield* scorerOf(context, this.#index, selection, scoring);
    const load = ({ id }: Candidate, score: number): Ranked => [id, score];
    const request = { ...selection, offset: 0, count: this.#clauses.window, scorer, load };
    return (yield* search(context, this.#index, request)).rows;
  }

  *#rankByVector(context: TaskContext): Task<readonly Ranked[]> {
    const { radius, window } = this.#clauses;
    const term = this.#vectorTerm;
    const count = radius === undefined ? Math.min(this.#clauses.count, window) : window;
    const query = radius === undefined
      ? this.#filter
      : joinQueries("and", [{ kind: "near", ...term, radius }, this.#filter]);
    const load = (candidate: Candidate): Ranked => {
      const distance = candidate.distance(term);
      // Turn the distance into a score, which is 1 at distance 0 and falls from there.
      return [candidate.id, term.field.metric === "L2" ? 1 / (1 + distance) : 1 - distance / 2];
    };
    const request = { query, nearest: { ...term, count }, offset: 0, count, scorer: null, load };
    return (yield* search(context, this.#index, request)).rows;
  }
}
