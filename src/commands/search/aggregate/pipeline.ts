import { fail } from "../../command_error.ts";
import { QUERY_BYTES_MAX } from "../query/parse_query.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { Arguments, quoteArgument } from "../arguments.ts";
import { CommonOptions } from "../options.ts";
import { parseExpression } from "./expression.ts";
import { type Accumulator, parseReducer } from "./reducers.ts";
import { applyStep, filterStep, groupStep, limitStep, sortStep, type Step } from "./steps.ts";

const STEPS_MAX = 64;
/**
 * The maximum number of reducers in one GROUPBY. LOAD, GROUPBY and SORTBY may have three times as
 * many arguments, because `property AS name` takes three.
 */
const PROPERTIES_MAX = 256;
/** Without MAX or LIMIT, SORTBY keeps this many rows, as in RediSearch. */
const SORTED_DEFAULT = 10;
const CURSOR_ROWS_DEFAULT = 1000;
/** The default and the maximum of MAXIDLE. */
const CURSOR_IDLE_MS_MAX = 300_000;

/** Parses the options after WITHCURSOR. */
function parseCursorOptions(args: Arguments): { count: number; idleMs: number } {
  let count = CURSOR_ROWS_DEFAULT;
  let idleMs = CURSOR_IDLE_MS_MAX;
  for (;;) {
    if (args.accept("COUNT")) count = args.integer("COUNT", 1);
    else if (args.accept("MAXIDLE")) idleMs = args.integer("MAXIDLE", 1);
    else return { count, idleMs: Math.min(idleMs, CURSOR_IDLE_MS_MAX) };
  }
}

/** The parsed options and steps of FT.AGGREGATE or FT.HYBRID. The constructor throws CommandError. */
export class Pipeline extends CommonOptions {
  readonly steps: Step[] = [];
  /** The key's properties that are loaded into each row, by their names in the row. */
  readonly loadedProperties = new Map<Bytes, Bytes>();
  /**
   * The properties that are loaded because a step uses them, although no LOAD has named them. The
   * schema or the query must define them.
   */
  readonly implicitProperties: Bytes[] = [];
  /** Whether the request has `LOAD *`. */
  loadsAll = false;
  hasLoad = false;
  hasLimit = false;
  addsScores = false;
  /** The options of WITHCURSOR; undefined without it. */
  cursor: { count: number; idleMs: number } | undefined;
  /** The properties that the steps so far have produced. */
  #producedProperties = new Set<Bytes>();
  /** Whether a GROUPBY has been parsed. Later steps can no longer load properties from keys. */
  #isGrouped = false;
  readonly #sortedRows: number;

  /** SORTBY keeps `sortedRows` without MAX or LIMIT. `takesNoSort` allows the option NOSORT. */
  constructor(
    args: Arguments,
    { dialect = 1, sortedRows = SORTED_DEFAULT, takesNoSort = false } = {},
  ) {
    super();
    this.dialect = dialect;
    this.#sortedRows = sortedRows;
    while (!args.isEnd) {
      // NOSORT permits any order, so it can be ignored.
      if (takesNoSort && args.accept("NOSORT")) continue;
      if (!this.accept(args)) this.#parseOption(args);
      if (this.steps.length > STEPS_MAX) fail(`An aggregation has at most ${STEPS_MAX} steps`);
    }
  }

  #parseOption(args: Arguments): void {
    const { steps } = this;
    const expression = (text: Bytes) => parseExpression(text, (name) => this.#useProperty(name));
    if (args.accept("LOAD")) this.#parseLoad(args);
    else if (args.accept("ADDSCORES")) this.addsScores = true;
    else if (args.accept("FILTER")) steps.push(filterStep(expression(args.text("FILTER"))));
    else if (args.accept("LIMIT")) this.#addLimit(args.integer("LIMIT"), args.integer("LIMIT"));
    else if (args.accept("GROUPBY")) this.#parseGroupBy(args);
    else if (args.accept("SORTBY")) this.#parseSortBy(args);
    else if (args.accept("APPLY")) {
      const text = args.text("APPLY");
      const computed = expression(text);
      const name = args.alias() ?? text;
      this.#producedProperties.add(name);
      steps.push(applyStep(name, computed));
    } else if (args.accept("WITHCURSOR")) this.cursor = parseCursorOptions(args);
    else throw args.unknownArgumentError();
  }

  #propertyList(args: Arguments, option: string): Arguments {
    const items = args.list(option);
    if (items.length > 3 * PROPERTIES_MAX) fail(`${option} has too many arguments`);
    return new Arguments(items);
  }

  #parseLoad(outer: Arguments): void {
    if (this.#isGrouped) fail("LOAD must come before GROUPBY");
    this.hasLoad = true;
    if (outer.accept("*")) {
      this.loadsAll = true;
      return;
    }
    for (const args = this.#propertyList(outer, "LOAD"); !args.isEnd;) {
      const property = args.property("LOAD");
      this.loadedProperties.set(args.alias() ?? property, property);
    }
  }

  /** Notes that a step reads a property. Returns its name. */
  #useProperty(name: Bytes): Bytes {
    if (this.#producedProperties.has(name)) return name;
    if (this.#isGrouped) fail(`Property ${quoteArgument(name)} not loaded nor in pipeline`);
    if (!this.loadedProperties.has(name)) {
      this.loadedProperties.set(name, name);
      this.implicitProperties.push(name);
    }
    return name;
  }

  #parseGroupBy(outer: Arguments): void {
    const properties: Bytes[] = [];
    for (const args = this.#propertyList(outer, "GROUPBY"); !args.isEnd;) {
      properties.push(this.#useProperty(args.property("GROUPBY")));
    }
    const reducers: [name: Bytes, make: () => Accumulator][] = [];
    while (outer.accept("REDUCE")) {
      if (reducers.length === PROPERTIES_MAX) fail("GROUPBY has too many reducers");
      const name = outer.keyword("REDUCE");
      const items = outer.list(name);
      if (items.some(({ length }) => length > QUERY_BYTES_MAX)) {
        fail(`An argument of REDUCE may have ${QUERY_BYTES_MAX} bytes`);
      }
      const args = new Arguments(items);
      const make = parseReducer(name, args, () => this.#useProperty(args.property(name)));
      if (!args.isEnd) throw args.unknownArgumentError();
      const defaultAlias = `__generated_alias${name}${items.join().replaceAll("@", "")}`
        .toLowerCase();
      reducers.push([outer.alias() ?? defaultAlias, make]);
    }
    this.steps.push(groupStep(properties, reducers));
    this.#producedProperties = new Set([...properties, ...reducers.map(([name]) => name)]);
    this.#isGrouped = true;
  }

  #parseSortBy(outer: Arguments): void {
    const keys: [Bytes, number][] = [];
    let max: number | undefined;
    for (const args = this.#propertyList(outer, "SORTBY"); !args.isEnd;) {
      // Some clients count MAX among these arguments.
      if (args.accept("MAX")) max = args.integer("MAX");
      else keys.push([this.#useProperty(args.property("SORTBY")), args.direction()]);
    }
    if (outer.accept("MAX")) max = outer.integer("MAX");
    if (outer.accept("LIMIT")) {
      const offset = outer.integer("LIMIT");
      const count = outer.integer("LIMIT");
      this.steps.push(sortStep(keys, offset + count));
      this.#addLimit(offset, count);
    } else this.steps.push(sortStep(keys, max || this.#sortedRows));
  }

  #addLimit(offset: number, count: number): void {
    this.hasLimit = true;
    this.steps.push(limitStep(offset, count));
  }
}
