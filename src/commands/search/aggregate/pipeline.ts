import { fail } from "../../command_error.ts";
import { QUERY_BYTES_MAX } from "../query/parse_query.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { Arguments } from "../arguments.ts";
import { CommonOptions } from "../options.ts";
import { parseExpression } from "./expression.ts";
import type { Arrangement, Reducer, StepBuilder } from "./step_builder.ts";
import { parseReducer } from "./reducers.ts";

const STEPS_MAX = 64;
/**
 * The maximum number of reducers in one GROUPBY. LOAD, GROUPBY and SORTBY may have three times as
 * many arguments, because `property AS name` takes three.
 */
const PROPERTIES_MAX = 256;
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

/** Adds the steps of a clause. This follows the parsing, because steps depend on the schema. */
type Clause = (builder: StepBuilder) => void;

/** The options and clauses of FT.AGGREGATE or FT.HYBRID. The constructor throws CommandError. */
export class Pipeline extends CommonOptions {
  readonly clauses: Clause[] = [];
  /** The number of LOAD clauses. */
  loadCount = 0;
  addsScores = false;
  /** The options of WITHCURSOR; undefined without it. */
  cursor: { count: number; idleMs: number } | undefined;
  /** The LIMIT and SORTBY since the last GROUPBY. */
  #arrangement: Arrangement | undefined;
  readonly #isHybrid: boolean;

  /** FT.HYBRID has the default dialect 2 and the option NOSORT, and loads before all other steps. */
  constructor(args: Arguments, { isHybrid = false } = {}) {
    super();
    this.#isHybrid = isHybrid;
    if (isHybrid) this.dialect = 2;
    while (!args.isEnd) {
      // NOSORT permits any order, so it can be ignored.
      if (isHybrid && args.accept("NOSORT")) continue;
      if (!this.accept(args)) this.#parseOption(args);
      if (this.clauses.length > STEPS_MAX) fail(`An aggregation has at most ${STEPS_MAX} steps`);
    }
    if (this.countsAll && this.cursor !== undefined) {
      fail("FT.AGGREGATE does not support using WITHCOUNT and WITHCURSOR together");
    }
  }

  /**
   * Returns the arrangement after the last GROUPBY, and adds it if there is none. As in RediSearch,
   * LIMIT and SORTBY form one step in any order, at the position of the first of them.
   */
  arrangement(): Arrangement {
    if (this.#arrangement !== undefined) return this.#arrangement;
    const arrangement: Arrangement = { keys: [], offset: 0, count: undefined };
    this.clauses.push((builder) => builder.arrange(arrangement));
    return this.#arrangement = arrangement;
  }

  addLoad(clause: Clause): void {
    this.clauses.splice(this.#isHybrid ? this.loadCount : this.clauses.length, 0, clause);
    this.loadCount++;
  }

  #parseOption(args: Arguments): void {
    if (args.accept("LOAD")) this.#parseLoad(args);
    else if (args.accept("ADDSCORES")) this.addsScores = true;
    else if (args.accept("FILTER")) {
      const expression = parseExpression(args.text("FILTER"));
      this.clauses.push((builder) => builder.filter(expression));
    } else if (args.accept("LIMIT")) {
      const arrangement = this.arrangement();
      arrangement.offset = args.integer("LIMIT");
      arrangement.count = args.integer("LIMIT");
    } else if (args.accept("GROUPBY")) this.#parseGroupBy(args);
    else if (args.accept("SORTBY")) this.#parseSortBy(args);
    else if (args.accept("APPLY")) {
      const text = args.text("APPLY");
      const expression = parseExpression(text);
      const name = args.alias() ?? text;
      this.clauses.push((builder) => builder.apply(name, expression));
    } else if (args.accept("WITHCURSOR")) this.cursor = parseCursorOptions(args);
    else throw args.unknownArgumentError();
  }

  #propertyList(args: Arguments, option: string): Arguments {
    const items = args.list(option);
    if (items.length > 3 * PROPERTIES_MAX) fail(`${option} has too many arguments`);
    return new Arguments(items);
  }

  #parseLoad(outer: Arguments): void {
    if (outer.accept("*")) return this.addLoad((builder) => builder.loadAll());
    const properties: [name: Bytes, property: Bytes][] = [];
    for (const args = this.#propertyList(outer, "LOAD"); !args.isEnd;) {
      const property = args.property("LOAD");
      properties.push([args.alias() ?? property, property]);
    }
    this.addLoad((builder) => builder.load(properties));
  }

  #parseGroupBy(outer: Arguments): void {
    const properties: Bytes[] = [];
    for (const args = this.#propertyList(outer, "GROUPBY"); !args.isEnd;) {
      properties.push(args.property("GROUPBY"));
    }
    const reducers: Reducer[] = [];
    while (outer.accept("REDUCE")) {
      if (reducers.length === PROPERTIES_MAX) fail("GROUPBY has too many reducers");
      reducers.push(parseReduce(outer));
    }
    this.clauses.push((builder) => builder.group(properties, reducers));
    this.#arrangement = undefined;
  }

  #parseSortBy(outer: Arguments): void {
    const keys: [Bytes, number][] = [];
    let max: number | undefined;
    for (const args = this.#propertyList(outer, "SORTBY"); !args.isEnd;) {
      // Some clients count MAX among these arguments.
      if (args.accept("MAX")) max = args.integer("MAX");
      else keys.push([args.property("SORTBY"), args.direction()]);
    }
    if (outer.accept("MAX")) max = outer.integer("MAX");
    if (keys.length === 0 && !max) return;
    const arrangement = this.arrangement();
    if (arrangement.keys.length > 0) {
      fail("Multiple SORTBY steps are not allowed. Sort multiple fields in a single step");
    }
    arrangement.keys = keys;
    // MAX replaces the count of an earlier LIMIT, unless that asks only for the total.
    if (max !== undefined && arrangement.count !== 0) arrangement.count = max || undefined;
  }
}

/** Parses the arguments after REDUCE. */
function parseReduce(outer: Arguments): Reducer {
  const name = outer.keyword("REDUCE");
  const items = outer.list(name);
  if (items.some(({ length }) => length > QUERY_BYTES_MAX)) {
    fail(`An argument of REDUCE may have ${QUERY_BYTES_MAX} bytes`);
  }
  const args = new Arguments(items);
  const properties: Bytes[] = [];
  const make = parseReducer(name, args, () => {
    properties.push(args.property(name));
    return properties.at(-1)!;
  });
  if (!args.isEnd) throw args.unknownArgumentError();
  const defaultAlias = `__generated_alias${name}${items.join().replaceAll("@", "")}`.toLowerCase();
  return { name: outer.alias() ?? defaultAlias, properties, make };
}
