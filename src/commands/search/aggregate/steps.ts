import { jsonLength } from "../../../base/json_size.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { mapInSlices, sortInSlices } from "../sliced.ts";
import { checkMemoryFits, COST } from "../task.ts";
import type { Expression } from "./expression.ts";
import type { Accumulator } from "./reducers.ts";
import {
  bytesOf,
  compareValues,
  identityOf,
  isTrue,
  type Row,
  rowBytes,
  type Value,
} from "./values.ts";
import { SMALL_VALUE_BYTES } from "../../../storage/meters/memory_meter.ts";

/** The rows that flow through the steps. `undefined` asks the consumer to end its time slice. */
export type Rows = Generator<Row | undefined, void>;

/** What the steps of one aggregation share. */
export interface StepContext {
  /** Whether the time slice has ended: see `TaskContext.shouldYield`. */
  shouldYield(steps?: number): boolean;
  /** Counts memory that a step keeps, or (negative) releases. */
  hold(bytes: number): void;
  /** The number of rows that the last sorting or grouping step has seen or produced. */
  total: number | undefined;
}

/** A stage of the pipeline, such as FILTER or SORTBY: a lazy transformation of rows. */
export type Step = (rows: Rows, context: StepContext) => Rows;

/** A sorting step buffers at least this many rows before it discards any. */
const SORTED_ROWS_MIN = 1024;
/** The approximate memory of a group, and of each reducer in it. */
const GROUP_BYTES = 256;

/** Sets a property. Throws CommandError if a long value makes the row too large. */
export function setWithinLimit(context: StepContext, row: Row, name: Bytes, value: Value): void {
  row.set(name, value);
  if (bytesOf(value) > SMALL_VALUE_BYTES) checkMemoryFits(context, rowBytes(row));
}

export function applyStep(name: Bytes, expression: Expression): Step {
  return function* (rows, context) {
    for (const row of rows) {
      if (row !== undefined) setWithinLimit(context, row, name, expression(row, context));
      yield row;
    }
  };
}

export function filterStep(expression: Expression): Step {
  return function* (rows, context) {
    for (const row of rows) if (row === undefined || isTrue(expression(row, context))) yield row;
  };
}

/** LIMIT. Even with a count of 0 it requests one row, so that the earlier steps set `total`. */
export function limitStep(offset: number, count: number): Step {
  return function* (rows) {
    let at = 0;
    for (const row of rows) {
      if (row === undefined) yield;
      else if (count === 0) return;
      else if (at++ >= offset) yield row;
      if (count > 0 && at === offset + count) return;
    }
  };
}

/** GROUPBY. A row whose property is a list belongs to the group of each item in the list. */
export function groupStep(
  properties: readonly Bytes[],
  reducers: readonly (readonly [name: Bytes, make: () => Accumulator])[],
): Step {
  return function* (rows, context) {
    const groups = new Map<Bytes, { values: readonly Value[]; accumulators: Accumulator[] }>();
    for (const row of rows) {
      if (row === undefined) {
        yield;
        continue;
      }
      for (const values of combinations(properties.map((name) => row.get(name) ?? null))) {
        const identities = values.map((value) => value === null ? null : identityOf(value));
        if (bytesOf(identities) > SMALL_VALUE_BYTES) {
          checkMemoryFits(context, jsonLength(identities));
        }
        const key = JSON.stringify(identities);
        let group = groups.get(key);
        if (group === undefined) {
          context.hold(GROUP_BYTES * (1 + reducers.length) + key.length + bytesOf(values));
          group = { values, accumulators: reducers.map(([, make]) => make()) };
          groups.set(key, group);
        }
        for (const accumulator of group.accumulators) context.hold(accumulator.add(row));
        if (context.shouldYield(COST.small)) yield;
      }
    }
    context.total = groups.size;
    for (const { values, accumulators } of groups.values()) {
      const row: Row = new Map(properties.map((name, at) => [name, values[at]]));
      for (const [at, accumulator] of accumulators.entries()) {
        if (accumulator.finish !== undefined) yield* accumulator.finish(context);
        row.set(reducers[at][0], accumulator.result());
      }
      yield row;
      if (context.shouldYield(COST.medium)) yield;
    }
  };
}

/** Yields each way to replace the lists among `values` by one of their items. */
function* combinations(values: readonly Value[], at = 0): Generator<readonly Value[]> {
  const value = values[at];
  if (value === undefined) yield values;
  else if (typeof value !== "object" || value === null) yield* combinations(values, at + 1);
  else for (const item of value) yield* combinations(values.with(at, item), at + 1);
}

/** Sorts by properties, each with its direction of 1 or -1, and keeps the first `count` rows. */
export function sortStep(keys: readonly (readonly [Bytes, number])[], count: number): Step {
  const compare = (a: Row, b: Row) => {
    for (const [name, direction] of keys) {
      const [x = null, y = null] = [a.get(name), b.get(name)];
      // Missing values come last in both directions.
      const order = compareValues(x, y) * (x === null || y === null ? -1 : direction);
      if (order !== 0) return order;
    }
    return 0;
  };
  return function* (rows, context) {
    let keptRows: Row[] = [];
    let total = 0;
    function* sortAndTruncate(): Generator<undefined> {
      keptRows = yield* sortInSlices(keptRows, compare, context);
      yield* mapInSlices(keptRows.splice(count), (row) => context.hold(-rowBytes(row)), context);
    }
    for (const row of rows) {
      if (row === undefined) {
        yield;
        continue;
      }
      total++;
      context.hold(rowBytes(row));
      keptRows.push(row);
      // Let the buffer double between sorts, so that each sort discards at least half of it.
      if (keptRows.length >= 2 * count + SORTED_ROWS_MIN) yield* sortAndTruncate();
    }
    yield* sortAndTruncate();
    context.total = total;
    for (const row of keptRows) {
      yield row;
      if (context.shouldYield(COST.medium)) yield;
    }
  };
}
