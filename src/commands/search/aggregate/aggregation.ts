import type { Bytes } from "../../../base/bytes.ts";
import { fail } from "../../command_error.ts";
import { quoteArgument } from "../arguments.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { distancesOf, propertyText, valuesOf } from "../properties.ts";
import { matchingIds, scorerOf } from "../query/execute.ts";
import { Candidate } from "../query/match.ts";
import { parseQuery } from "../query/parse_query.ts";
import { COST, Outdated, type Task, type TaskContext } from "../task.ts";
import type { Pipeline } from "./pipeline.ts";
import { type Rows, setWithinLimit, type StepContext } from "./steps.ts";
import { type Row, rowBytes, toNumber, type Value } from "./values.ts";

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
  const distances = distancesOf(selection);
  return {
    computedProperties: [...distances.keys(), ...addsScores ? ["__score"] : []],
    *find(context) {
      const scorer = addsScores
        ? yield* scorerOf(context, index, selection, pipeline.scorer)
        : undefined;
      const ids = yield* matchingIds(context, index, selection);
      const rowOf = (candidate: Candidate): Row => {
        const row: Row = new Map();
        for (const [name, term] of distances) row.set(name, candidate.distance(term));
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
 * One running FT.AGGREGATE or FT.HYBRID: it loads a row for each match, and passes the rows lazily
 * through the steps of the pipeline. A cursor keeps this object between requests.
 *
 * The set of matches is taken at one log index. The properties of a match are read when its row
 * passes through the steps, so they may be newer.
 */
export class Aggregation implements StepContext {
  /** The number of rows that the last sorting or grouping step has seen or produced. */
  total: number | undefined;
  /** The memory that the steps keep, in bytes. */
  heldBytes = 0;
  /** Whether `read` has reached the end of the rows. */
  isDone = false;
  readonly pipeline: Pipeline;
  readonly index: SearchIndex;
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
    if (pipeline.loadsAll) return;
    for (const name of pipeline.implicitProperties) {
      const isKnown = index.findField(name) !== undefined ||
        matches.computedProperties.includes(name) || name === "__key";
      if (!isKnown) fail(`Property ${quoteArgument(name)} not loaded nor in schema`);
    }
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
    if (this.#rows === undefined) {
      const found = yield* this.#matches.find(context);
      if (this.index.isClosed) throw new Outdated();
      const { steps } = this.pipeline;
      this.#rows = steps.reduce((rows, step) => step(rows, this), this.#loadRows(found));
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
  *#loadRows(matches: Iterable<Match>): Rows {
    const { index, pipeline: { loadsAll, loadedProperties, dialect } } = this;
    for (const { id, rowOf } of matches) {
      if (this.shouldYield(COST.large)) yield;
      const candidate = new Candidate(index, id);
      if (!candidate.exists) continue;
      const { key } = candidate.document;
      if (!this.#context.seesAllKeys) {
        if (!this.#context.isVisible(key)) continue;
        candidate.dropExpiredFields();
      }
      const row = rowOf(candidate);
      const source = loadsAll || loadedProperties.size > 0 ? index.source(key)! : undefined;
      const add = (name: Bytes, property: Bytes, text: Bytes | undefined) => {
        if (text !== undefined && !row.has(name)) {
          setWithinLimit(this, row, name, this.#toFieldValue(property, text));
        }
      };
      if (loadsAll) {
        for (const [name, value] of source!.entries()) {
          add(name, name, propertyText(index, [value], dialect));
        }
      }
      for (const [name, property] of loadedProperties) {
        if (row.has(property) && this.#matches.computedProperties.includes(property)) {
          row.set(name, row.get(property)!);
          continue;
        }
        const values = property === "__key" ? undefined : valuesOf(index, source!, property);
        // Before dialect 3, a JSON null becomes a missing value, and not the text "null".
        if (values?.[0] === null && dialect < 3 && !row.has(name)) row.set(name, null);
        add(name, property, values === undefined ? key : propertyText(index, values, dialect));
      }
      yield row;
    }
  }

  /** Converts the text of a NUMERIC field to a number. Other texts stay unchanged. */
  #toFieldValue(property: Bytes, text: Bytes): Value {
    const number = this.index.findField(property)?.type === "NUMERIC" ? toNumber(text) : NaN;
    return Number.isNaN(number) ? text : number;
  }
}
