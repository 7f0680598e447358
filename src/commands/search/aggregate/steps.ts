import type { Bytes } from "../../../base/bytes.ts";
import type { KeyProperties } from "../properties.ts";
import { mapInSlices, sortInSlices } from "../sliced.ts";
import { checkMemoryFits, COST } from "../task.ts";
import type { Expression } from "./expression.ts";
import type { Accumulator } from "./reducers.ts";
import {
  bytesOf,
  compareValues,
  identityOf,
  isList,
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
  /** The properties of a key; undefined if it has left the index, or the client may not read it. */
  propertiesOf(key: Bytes): KeyProperties | undefined;
  /** The number of results: the matches or groups so far, without those that FILTER has dropped. */
  total: number;
  /** Whether `total` must also count the rows beyond LIMIT. */
  readonly countsAll: boolean;
}

/** A stage of the pipeline, such as FILTER or SORTBY: a lazy transformation of rows. */
export type Step = (rows: Rows, context: StepContext) => Rows;

/** A sorting step buffers at least this many rows before it discards any. */
const SORTED_ROWS_MIN = 1024;
/** The approximate memory of a group, and of each reducer in it. */
const GROUP_BYTES = 256;

/** Sets a property. Throws CommandError if a long value makes the row too large. */
function setWithinLimit(context: StepContext, row: Row, name: Bytes, value: Value): void {
  row.set(name, value);
  if (bytesOf(value) > SMALL_VALUE_BYTES) checkMemoryFits(context, rowBytes(row));
}

/** Reads properties from the key of a row. A value is undefined if the key has none. */
export type Loader = (key: KeyProperties) => Iterable<readonly [Bytes, Value | undefined]>;

/** LOAD. A row whose key has left the index is dropped. */
export function loadStep(load: Loader): Step {
  return function* (rows, context) {
    for (const row of rows) {
      if (row === undefined || context.shouldYield(COST.medium)) yield;
      if (row === undefined) continue;
      const properties = context.propertiesOf(row.key!);
      if (properties === undefined) {
        context.total--;
        continue;
      }
      for (const [name, value] of load(properties)) {
        if (value === undefined) row.delete(name);
        else setWithinLimit(context, row, name, value);
      }
      yield row;
    }
  };
}

/** `LOAD property AS name` of a property that the search has computed, and that may be missing. */
export function copyStep(property: Bytes, name: Bytes): Step {
  return function* (rows) {
    for (const row of rows) {
      if (row?.has(property)) row.set(name, row.get(property)!);
      yield row;
    }
  };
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
    for (const row of rows) {
      if (row === undefined || isTrue(expression(row, context))) yield row;
      else context.total--;
    }
  };
}

/** LIMIT. With a count of 0, it only counts the rows. */
export function limitStep(offset: number, count: number): Step {
  return function* (rows, context) {
    const end = count === 0 ? 0 : offset + count;
    let at = 0;
    for (const row of rows) {
      if (row === undefined) yield;
      else if (at++ >= offset && at <= end) yield row;
      if (count > 0 && at === end && !context.countsAll) return;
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
        const keyBytes = bytesOf(values);
        if (keyBytes > SMALL_VALUE_BYTES) checkMemoryFits(context, keyBytes);
        const key = identityOf(values);
        let group = groups.get(key);
        if (group === undefined) {
          context.hold(GROUP_BYTES * (1 + reducers.length) + key.length + keyBytes);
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

/** Yields each way to replace the lists among `values` by one of their items, or by null. */
function* combinations(values: readonly Value[], at = 0): Generator<readonly Value[]> {
  const value = values[at];
  if (value === undefined) yield values;
  else if (!isList(value)) yield* combinations(values, at + 1);
  else if (value.length === 0) yield* combinations(values.with(at, null), at + 1);
  else for (const item of value) yield* combinations(values.with(at, item), at + 1);
}

/** A row, and its position in the input of a sorting step. */
interface NumberedRow {
  readonly row: Row;
  readonly at: number;
}

/** Sorts by properties, each with its direction of 1 or -1, and keeps the first `count` rows. */
export function sortStep(keys: readonly (readonly [Bytes, number])[], count: number): Step {
  const [, lastDirection] = keys.at(-1)!;
  const compare = (a: NumberedRow, b: NumberedRow) => {
    for (const [name, direction] of keys) {
      const x = a.row.get(name);
      const y = b.row.get(name);
      // Missing values come last in both directions.
      const order = x === undefined || y === undefined
        ? Number(x === undefined) - Number(y === undefined)
        : direction * compareValues(x, y);
      if (order !== 0) return order;
    }
    return lastDirection * (a.at - b.at);
  };
  return function* (rows, context) {
    let kept: NumberedRow[] = [];
    let at = 0;
    function* sortAndTruncate(): Generator<undefined> {
      kept = yield* sortInSlices(kept, compare, context);
      yield* mapInSlices(kept.splice(count), ({ row }) => context.hold(-rowBytes(row)), context);
    }
    for (const row of rows) {
      if (row === undefined) {
        yield;
        continue;
      }
      context.hold(rowBytes(row));
      kept.push({ row, at: at++ });
      // Let the buffer double between sorts, so that each sort discards at least half of it.
      if (kept.length >= 2 * count + SORTED_ROWS_MIN) yield* sortAndTruncate();
    }
    yield* sortAndTruncate();
    for (const { row } of kept) {
      yield row;
      if (context.shouldYield(COST.medium)) yield;
    }
  };
}
