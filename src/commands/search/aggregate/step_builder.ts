import type { Bytes } from "../../../base/bytes.ts";
import { fail } from "../../command_error.ts";
import { quoteArgument } from "../arguments.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { KEY_PROPERTY } from "../properties.ts";
import type { ParsedExpression } from "./expression.ts";
import type { Accumulator } from "./reducers.ts";
import {
  applyStep,
  copyStep,
  filterStep,
  groupStep,
  limitStep,
  loadStep,
  sortStep,
  type Step,
} from "./steps.ts";

/** Without MAX or LIMIT, SORTBY keeps this many rows, as in RediSearch. */
const SORTED_DEFAULT = 10;

/** SORTBY and LIMIT together. */
export interface Arrangement {
  /** The properties of SORTBY, each with its direction of 1 or -1. */
  keys: readonly (readonly [Bytes, number])[];
  offset: number;
  count: number | undefined;
}

/** A REDUCE clause. */
export interface Reducer {
  /** The name of its result. */
  readonly name: Bytes;
  /** The properties that it reads. */
  readonly properties: readonly Bytes[];
  readonly make: () => Accumulator;
}

/**
 * Turns the clauses of an aggregation into steps. It tracks the properties that rows have, and
 * loads a field of the schema where a step first needs it. All methods throw CommandError.
 */
export class StepBuilder {
  readonly steps: Step[] = [];
  /** The properties that the search or the clauses have named, in the order of the reply. */
  names: Set<Bytes>;
  readonly #index: SearchIndex;
  /** The properties that the search can compute. */
  readonly #computed: readonly Bytes[];
  /** The names whose values no LOAD replaces, because they are computed or already loaded. */
  readonly #finalNames: Set<Bytes>;
  #hasLoadedAll = false;
  #isGrouped = false;

  /** Replies begin with the `shown` properties, which are among the `computed` ones. */
  constructor(index: SearchIndex, computed: readonly Bytes[], shown: readonly Bytes[]) {
    this.#index = index;
    this.#computed = computed;
    this.#finalNames = new Set(computed);
    this.names = new Set(shown);
  }

  load(properties: readonly (readonly [name: Bytes, property: Bytes])[]): void {
    this.#requireKeys();
    const stored: (readonly [Bytes, Bytes])[] = [];
    for (const [name, property] of properties) {
      this.names.add(name);
      if (this.#finalNames.has(name)) continue;
      this.#finalNames.add(name);
      if (this.#computed.includes(property)) this.steps.push(copyStep(property, name));
      else stored.push([name, property]);
    }
    if (stored.length === 0) return;
    this.steps.push(loadStep(function* (key) {
      for (const [name, property] of stored) yield [name, key.loaded(property)];
    }));
  }

  loadAll(): void {
    this.#requireKeys();
    this.#hasLoadedAll = true;
    const kept = new Set(this.#finalNames);
    this.steps.push(loadStep((key) => key.all(true).filter(([name]) => !kept.has(name))));
  }

  filter({ properties, evaluate }: ParsedExpression): void {
    this.#use(properties);
    this.steps.push(filterStep(evaluate));
  }

  apply(name: Bytes, { properties, evaluate }: ParsedExpression): void {
    this.#use(properties);
    this.names.add(name);
    this.#finalNames.add(name);
    this.steps.push(applyStep(name, evaluate));
  }

  group(properties: readonly Bytes[], reducers: readonly Reducer[]): void {
    this.#use([...properties, ...reducers.flatMap((reducer) => reducer.properties)]);
    this.#isGrouped = true;
    this.names = new Set();
    for (const name of [...properties, ...reducers.map(({ name }) => name)]) {
      if (this.names.has(name)) fail(`Property ${quoteArgument(name)} specified more than once`);
      this.names.add(name);
    }
    this.steps.push(groupStep(properties, reducers.map(({ name, make }) => [name, make])));
  }

  arrange({ keys, offset, count = SORTED_DEFAULT }: Arrangement): void {
    this.#use(keys.map(([name]) => name));
    if (keys.length > 0 && count > 0) this.steps.push(sortStep(keys, offset + count));
    this.steps.push(limitStep(offset, count));
  }

  #requireKeys(): void {
    if (this.#isGrouped) fail("LOAD must come before GROUPBY");
  }

  /** Loads those of the properties that the rows do not have yet. */
  #use(properties: readonly Bytes[]): void {
    const needed: Bytes[] = [];
    const isHashLoaded = this.#hasLoadedAll && this.#index.definition.on === "HASH";
    for (const name of properties) {
      if (this.names.has(name)) continue;
      if (this.#isGrouped) fail(`Property ${quoteArgument(name)} not loaded nor in pipeline`);
      this.names.add(name);
      if (this.#computed.includes(name)) continue;
      const identifier = this.#index.findField(name)?.identifier;
      if (identifier === undefined && name !== KEY_PROPERTY) {
        // The name of a field of the hash can be checked only for each row.
        if (!isHashLoaded) fail(`Property ${quoteArgument(name)} not loaded nor in schema`);
      } else if (!isHashLoaded || identifier !== name) needed.push(name);
    }
    if (needed.length === 0) return;
    this.steps.push(loadStep(function* (key) {
      for (const name of needed) yield [name, key.used(name)];
    }));
  }
}
