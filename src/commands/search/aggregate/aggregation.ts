import type { Bytes } from "../../../base/bytes.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { distanceOf, distancesOf, KeyProperties } from "../properties.ts";
import { matchingIds, scorerOf } from "../query/execute.ts";
import { Candidate } from "../query/match.ts";
import { parseQuery } from "../query/parse_query.ts";
import { COST, Outdated, type Task, type TaskContext } from "../task.ts";
import type { Pipeline } from "./pipeline.ts";
import { StepBuilder } from "./step_builder.ts";
import type { Rows, Step, StepContext } from "./steps.ts";
import { type Row, rowBytes } from "./values.ts";

/** A matching document, and the properties that the search computes for it. */
export interface Match {
  readonly id: number;
  /** Creates the match's row, with only the properties that the search computes. */
  rowOf(candidate: Candidate): Row;
}

/** Where the rows of an aggregation come from. */
export interface Matches {
  /** The properties that are not read from the keys. */
  readonly computedProperties: readonly Bytes[];
  /** Those of the computed properties that replies begin with. */
  readonly firstProperties: readonly Bytes[];
  /** Runs the search, and returns its matches. */
  find(context: TaskContext): Task<Iterable<Match>>;
}

/** All matches of a query. Throws CommandError. */
export function matchesOf(
  context: TaskContext,
  index: SearchIndex,
  text: Bytes,
  pipeline: Pipeline,
): Matches {
  const { addsScores } = pipeline;
  const selection = parseQuery(index, text, pipeline.forQuery(context, index));
  const distances = distancesOf(index, selection);
  const computedProperties = [...distances.keys(), ...addsScores ? ["__score"] : []];
  return {
    computedProperties,
    firstProperties: computedProperties,
    *find(context) {
      const scorer = addsScores
        ? yield* scorerOf(context, index, selection, { name: pipeline.scorer })
        : undefined;
      const ids = yield* matchingIds(context, index, selection);
      const rowOf = (candidate: Candidate): Row => {
        const row: Row = new Map();
        for (const [name, term] of distances) {
          const distance = distanceOf(candidate, term);
          if (distance !== undefined) row.set(name, distance);
        }
        if (addsScores) row.set("__score", scorer?.score(candidate, selection.query) ?? 0);
        return row;
      };
      return (function* () {
        for (const id of ids) yield { id, rowOf };
      })();
    },
  };
}

/**
 * One running FT.AGGREGATE or FT.HYBRID: it makes a row for each match, and passes the rows lazily
 * through the steps of the pipeline. A cursor keeps this object between requests.
 *
 * The set of matches is taken at one log index. The properties of a match are read when its row
 * passes through the steps, so they may be newer.
 */
export class Aggregation implements StepContext {
  /** See `StepContext.total`. Each `read` counts from 0. */
  total = 0;
  /** The memory that the steps keep, in bytes. */
  heldBytes = 0;
  /** Whether `read` has reached the end of the rows. */
  isDone = false;
  readonly pipeline: Pipeline;
  readonly index: SearchIndex;
  /** The properties that the reply shows first in each row. */
  readonly names: ReadonlySet<Bytes>;
  readonly #steps: readonly Step[];
  readonly #matches: Matches;
  /** The context of the request that is reading. Each FT.CURSOR READ replaces it. */
  #context: TaskContext;
  /** The output of the last step; undefined until the first `read` has run the search. */
  #rows: Rows | undefined;

  /** Throws CommandError. */
  constructor(context: TaskContext, index: SearchIndex, matches: Matches, pipeline: Pipeline) {
    this.#context = context;
    this.index = index;
    this.pipeline = pipeline;
    this.#matches = matches;
    const builder = new StepBuilder(index, matches.computedProperties, matches.firstProperties);
    for (const clause of pipeline.clauses) clause(builder);
    this.names = builder.names;
    this.#steps = builder.steps;
  }

  get countsAll(): boolean {
    return this.pipeline.countsAll;
  }

  propertiesOf(key: Bytes): KeyProperties | undefined {
    const { index } = this;
    if (!index.has(key)) return undefined;
    if (!this.#context.seesAllKeys && !this.#context.isVisible(key)) return undefined;
    return new KeyProperties(index, key, index.source(key)!, this.pipeline.dialect);
  }

  shouldYield(steps?: number): boolean {
    return this.#context.shouldYield(steps);
  }

  hold(bytes: number): void {
    this.heldBytes += bytes;
    this.#context.hold(bytes);
  }

  /** Returns the next rows. Throws `Outdated` if the index has been replaced. */
  *read(context: TaskContext, count: number): Task<Row[]> {
    this.#context = context;
    if (this.index.isClosed) throw new Outdated();
    this.total = 0;
    if (this.#rows === undefined) {
      const found = yield* this.#matches.find(context);
      if (this.index.isClosed) throw new Outdated();
      this.#rows = this.#steps.reduce((rows, step) => step(rows, this), this.#rowsOf(found));
    }
    const rows: Row[] = [];
    while (rows.length < count) {
      const { done, value: row } = this.#rows.next();
      if (done) {
        this.isDone = true;
        break;
      }
      if (row !== undefined) {
        context.hold(rowBytes(row));
        rows.push(row);
        continue;
      }
      // A step has yielded undefined, because the time slice has ended.
      yield;
      if (this.index.isClosed) throw new Outdated();
    }
    return rows;
  }

  /** Yields a row for each match that still exists and that the client may read. */
  *#rowsOf(matches: Iterable<Match>): Rows {
    for (const { id, rowOf } of matches) {
      if (this.shouldYield(COST.large)) yield;
      const candidate = new Candidate(this.index, id);
      if (!candidate.exists) continue;
      const { key } = candidate.document;
      if (!this.#context.seesAllKeys) {
        if (!this.#context.isVisible(key)) continue;
        candidate.dropExpiredFields();
      }
      const row = rowOf(candidate);
      row.key = key;
      this.total++;
      yield row;
    }
  }
}
