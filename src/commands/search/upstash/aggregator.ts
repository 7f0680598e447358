/** What the operators of SEARCH.AGGREGATE have in common. */

import type { Bytes } from "../../../base/bytes.ts";
import type { Reply } from "../../../resp/reply.ts";
import type { JsonValue } from "../../../storage/json/value.ts";
import { fail } from "../../command_error.ts";
import type { Document } from "../index/document.ts";
import type { Field } from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { typedNumber } from "../index/typed_values.ts";
import type { Task, TaskContext } from "../task.ts";
import { numberIn } from "./filter.ts";
import type { JsonMembers } from "./json_arguments.ts";
import type { Regexes } from "./regex.ts";
import { fieldFor } from "./schema.ts";

/** The approximate memory of a collector or a bucket, and of its part of the reply. */
const ITEM_BYTES = 640;
/** The maximum number of buckets in one reply. */
export const BUCKETS_MAX = 65_536;

/** An indexed value of a field other than TEXT. */
export type Scalar = number | Bytes;

/** The state of an aggregation for all matches, or for those of a bucket. */
export interface Collector {
  add(document: Document): Task<void>;
  reply(): Task<Reply>;
  /** The result of a metric that has a single value. */
  value?(): number;
}

/** A parsed aggregation, as a factory that creates one collector for each enclosing bucket. */
export type Aggregator = () => Collector;

/** An aggregation with its name in the reply. */
export interface NamedAggregation {
  readonly name: Bytes;
  readonly operator: Bytes;
  readonly aggregator: Aggregator;
}

/** What the aggregations of one command share. */
export interface AggregateState {
  readonly index: SearchIndex;
  readonly regexes: Regexes;
  /** The number of aggregations parsed so far. */
  aggregationCount: number;
  /** The number of buckets in the reply so far. */
  bucketCount: number;
}

/** The options of an operator, with its field. All methods throw CommandError. */
export class Operand {
  readonly options: JsonMembers;
  readonly regexes: Regexes;
  readonly context: TaskContext;
  readonly #state: AggregateState;
  readonly #fieldName: Bytes;
  #field: Field | undefined;

  constructor(state: AggregateState, options: JsonMembers) {
    this.options = options;
    this.regexes = state.regexes;
    this.context = state.regexes.context;
    this.#state = state;
    this.#fieldName = options.text("field") ?? options.failMissing("field");
  }

  /** Checks the type of the field. Call it before anything that uses the field. */
  requireFieldType(types: readonly string[]): this {
    this.#field = fieldFor(this.options.what, this.#state.index, this.#fieldName, types);
    return this;
  }

  get field(): Field {
    return this.#field!;
  }

  valuesOf(document: Document): readonly Scalar[] {
    return document.values[this.field.number] as readonly Scalar[] | null ?? [];
  }

  /**
   * Consumes the option `missing`. Returns a `valuesOf` that uses its value for a missing field.
   */
  valuesWithMissing(): (document: Document) => readonly Scalar[] {
    const missing = this.options.take("missing");
    const fallback = missing === undefined ? [] : [this.scalar(missing)];
    return (document) => {
      const values = this.valuesOf(document);
      return values.length === 0 ? fallback : values;
    };
  }

  /** A value in the options, as the field stores it. A date may also be given in milliseconds. */
  scalar(value: JsonValue): Scalar {
    const number = typedNumber("F64", value, /* readsText */ false);
    if (this.field.type === "NUMERIC") return number ?? numberIn(this.field, value);
    if (typeof value === "string" || number !== undefined) return String(number ?? value);
    fail(`${this.options.what} takes strings for a KEYWORD field`);
  }

  /** Counts the memory of collectors or buckets. */
  holdItems(count: number, bytes = 0): void {
    this.context.hold(count * ITEM_BYTES + bytes);
  }

  /** Counts buckets of the reply. */
  countReplyBuckets(count: number): void {
    this.#state.bucketCount += count;
    if (this.#state.bucketCount <= BUCKETS_MAX) return;
    fail(
      `The aggregations have more than ${BUCKETS_MAX} buckets: use a larger interval, a smaller ` +
        "size or a narrower filter",
    );
  }

  /** Consumes the option `order`, as in `{"count": "desc"}`. The direction is 1 or -1. */
  order(choices: readonly Bytes[]): readonly [by: Bytes, direction: number] {
    const members = this.options.object("order")?.takeRest() ?? [["count", "desc"]];
    if (members.length === 1) {
      const [by, direction] = members[0];
      if (choices.includes(by) && direction === "asc") return [by, 1];
      if (choices.includes(by) && direction === "desc") return [by, -1];
    }
    throw this.options.invalidError("order", `one of ${choices.join(", ")} with "asc" or "desc"`);
  }
}

/** The collectors of some aggregations, for the same documents. */
export class Bucket {
  count = 0;
  readonly collectors: readonly Collector[];
  readonly #aggregations: readonly NamedAggregation[];

  constructor(aggregations: readonly NamedAggregation[]) {
    this.#aggregations = aggregations;
    this.collectors = aggregations.map(({ aggregator }) => aggregator());
  }

  *add(document: Document): Task<void> {
    this.count++;
    for (const collector of this.collectors) yield* collector.add(document);
  }

  /** The name and the reply of each aggregation. */
  *entries(): Task<[Bytes, Reply][]> {
    const entries: [Bytes, Reply][] = [];
    for (const [at, { name }] of this.#aggregations.entries()) {
      entries.push([name, yield* this.collectors[at].reply()]);
    }
    return entries;
  }
}
