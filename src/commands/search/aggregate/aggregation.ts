import type { Bytes } from "../../../base/bytes.ts";
import { SearchError, shown } from "../arguments.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { distancesOf, propertyText, valuesOf } from "../properties.ts";
import { search } from "../query/execute.ts";
import { Candidate } from "../query/match.ts";
import { parseQuery } from "../query/parse_query.ts";
import type { Selection, VectorTerm } from "../query/query.ts";
import { Scorer } from "../query/score.ts";
import { Outdated, type Task, type TaskContext } from "../task.ts";
import type { Pipeline } from "./pipeline.ts";
import type { Rows, StepContext } from "./steps.ts";
import { type Row, rowBytes, toNumber, type Value } from "./values.ts";

/**
 * A running FT.AGGREGATE. Its matches are those of one log index. Their properties are read when
 * their rows pass the steps, so they may be newer.
 */
export class Aggregation implements StepContext {
  total: number | undefined;
  /** The memory that the steps keep, in bytes. */
  heldBytes = 0;
  isDone = false;
  readonly pipeline: Pipeline;
  readonly index: SearchIndex;
  readonly #selection: Selection;
  readonly #distances: ReadonlyMap<Bytes, VectorTerm>;
  #context: TaskContext;
  #rows: Rows | undefined;

  /** Throws SearchError. */
  constructor(context: TaskContext, index: SearchIndex, query: Bytes, pipeline: Pipeline) {
    this.#context = context;
    this.index = index;
    this.pipeline = pipeline;
    this.#selection = parseQuery(index, query, pipeline.forQuery(index));
    this.#distances = distancesOf(this.#selection);
    for (const name of pipeline.loadsAll ? [] : pipeline.implicit) {
      const isKnown = index.findField(name) !== undefined || this.#distances.has(name) ||
        name === "__key" || (name === "__score" && pipeline.addsScores);
      if (!isKnown) throw new SearchError(`Property ${shown(name)} not loaded nor in schema`);
    }
  }

  isOver(steps?: number): boolean {
    return this.#context.isOver(steps);
  }

  hold(bytes: number): void {
    this.heldBytes += bytes;
    this.#context.hold(bytes);
  }

  /** Returns the next rows. Throws `Outdated` if the index has been replaced. */
  *read(context: TaskContext, count: number): Task<Row[]> {
    this.#context = context;
    if (this.index.isClosed) throw new Outdated();
    if (this.#rows === undefined) {
      const request = { ...this.#selection, offset: 0, count: 0, load: () => null };
      const { ids } = yield* search(context, this.index, request, true);
      this.#rows = this.pipeline.steps.reduce((rows, step) => step(rows, this), this.#load(ids!));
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
      yield;
      if (this.index.isClosed) throw new Outdated();
    }
    return rows;
  }

  *#load(ids: Iterable<number>): Rows {
    const { index, pipeline: { addsScores, loadsAll, loaded, dialect } } = this;
    const scorer = addsScores ? new Scorer(index) : undefined;
    for (const id of ids) {
      if (this.isOver(16)) yield;
      const candidate = new Candidate(index, id);
      if (!candidate.exists) continue;
      const { key } = candidate.document;
      if (!this.#context.seesAll && !this.#context.isVisible(key)) continue;
      const row: Row = new Map();
      for (const [name, term] of this.#distances) row.set(name, candidate.distance(term));
      if (scorer !== undefined) row.set("__score", scorer.score(candidate, this.#selection.query));
      const source = loadsAll || loaded.size > 0 ? index.source(key)! : undefined;
      const add = (name: Bytes, property: Bytes, text: Bytes | undefined) => {
        if (text !== undefined && !row.has(name)) row.set(name, this.#typed(property, text));
      };
      for (const [name, value] of loadsAll ? source!.entries() : []) {
        add(name, name, propertyText(index, [value], dialect));
      }
      for (const [name, property] of loaded) {
        const values = property === "__key" ? undefined : valuesOf(index, source!, property);
        add(name, property, values === undefined ? key : propertyText(index, values, dialect));
      }
      yield row;
    }
  }

  #typed(property: Bytes, text: Bytes): Value {
    const number = this.index.findField(property)?.type === "NUMERIC" ? toNumber(text) : NaN;
    return Number.isNaN(number) ? text : number;
  }
}
