import type { Bytes } from "../../../base/bytes.ts";
import { Prng } from "../../../base/prng.ts";
import { fail } from "../../command_error.ts";
import { type Arguments, unsupported } from "../arguments.ts";
import { sortInSlices, type TimeSlice } from "../sliced.ts";
import {
  bytesOf,
  compareValues,
  identityOf,
  isList,
  operandOf,
  type Row,
  toNumber,
  type Value,
} from "./values.ts";

/** The state of a reducer for one group. */
export interface Accumulator {
  /** Adds a row. Returns the bytes of memory that the accumulator has grown by. */
  add(row: Row): number;
  /** Long work between the last `add` and `result`. */
  finish?(slice: TimeSlice): Generator<undefined, unknown>;
  result(): Value;
}

/** The largest size of RANDOM_SAMPLE. */
const SAMPLE_MAX = 1000;
/** The memory that is counted for a distinct value, besides the value itself. */
const MAP_ENTRY_BYTES = 32;

/** Parses the arguments of a reducer. `takeProperty` takes the name of a property from them. */
export function parseReducer(
  name: string,
  args: Arguments,
  takeProperty: () => Bytes,
): () => Accumulator {
  if (name === "COUNT") return counting;
  const property = args.isEnd ? "" : takeProperty();
  const reducer = reducerOf(name, property, args, takeProperty);
  if (property === "") fail(`Missing arguments for the reducer ${name}`);
  return reducer;
}

/** Returns a factory for the accumulators of a reducer. It reduces `property`. */
function reducerOf(
  name: string,
  property: Bytes,
  args: Arguments,
  takeProperty: () => Bytes,
): () => Accumulator {
  switch (name) {
    case "SUM":
      return summing(property, /* emptySum */ NaN);
    case "MIN":
      return () => folding(property, Infinity, Math.min);
    case "MAX":
      return () => folding(property, -Infinity, Math.max);
    case "AVG":
      return () => average(property);
    case "STDDEV":
      return () => deviation(property);
    case "COUNT_DISTINCT":
    case "COUNT_DISTINCTISH":
    case "TOLIST":
      return () => distinct(property, /* listsItems */ name === "TOLIST");
    case "QUANTILE": {
      const fraction = args.number(name, 0, 1);
      // The optional resolution is ignored, because the quantile is exact.
      if (!args.isEnd) args.integer(name, 1);
      return () => quantile(property, fraction);
    }
    case "FIRST_VALUE": {
      const by = args.accept("BY") ? takeProperty() : undefined;
      const direction = args.direction();
      return () => firstValue(property, by, direction);
    }
    case "RANDOM_SAMPLE": {
      const size = args.integer(name, 0, SAMPLE_MAX);
      return () => sample(property, size);
    }
  }
  throw unsupported(`The reducer ${name}`);
}

/** The number in a property of a row; NaN if there is none. */
function numberIn(row: Row, property: Bytes): number {
  return toNumber(row.get(property) ?? null);
}

/** The numbers in a property of a row, which may be a list. */
function numbersIn(row: Row, property: Bytes): number[] {
  const value = row.get(property) ?? null;
  return (isList(value) ? value : [value]).map(toNumber).filter((number) => !Number.isNaN(number));
}

/** Returns a factory for sums of a property. Without any number, the result is `emptySum`. */
export function summing(property: Bytes, emptySum: number): () => Accumulator {
  return () => folding(property, emptySum, (sum, number) => sum + number);
}

function counting(): Accumulator {
  let count = 0;
  return {
    add() {
      count++;
      return 0;
    },
    result: () => count,
  };
}

/** Folds the numbers of a property into one. Without any number, the result is `emptyResult`. */
function folding(
  property: Bytes,
  emptyResult: number,
  fold: (a: number, b: number) => number,
): Accumulator {
  let state: number | undefined;
  return {
    add(row) {
      const number = numberIn(row, property);
      if (!Number.isNaN(number)) state = state === undefined ? number : fold(state, number);
      return 0;
    },
    result: () => state ?? emptyResult,
  };
}

function average(property: Bytes): Accumulator {
  let count = 0;
  let sum = 0;
  return {
    add(row) {
      const number = numberIn(row, property);
      if (Number.isNaN(number)) return 0;
      count++;
      sum += number;
      return 0;
    },
    result: () => sum / count,
  };
}

/** The sample standard deviation, by Welford's method. */
function deviation(property: Bytes): Accumulator {
  let count = 0;
  let mean = 0;
  let squaredDeviations = 0;
  return {
    add(row) {
      for (const number of numbersIn(row, property)) {
        const difference = number - mean;
        mean += difference / ++count;
        squaredDeviations += difference * (number - mean);
      }
      return 0;
    },
    result: () => count > 1 ? Math.sqrt(squaredDeviations / (count - 1)) : 0,
  };
}

/** Counts the distinct values other than null, or lists the distinct values and items of lists. */
function distinct(property: Bytes, listsItems: boolean): Accumulator {
  const items = new Map<Bytes, Value>();
  return {
    add(row) {
      const value = row.get(property);
      if (value === undefined || (!listsItems && operandOf(value) === null)) return 0;
      const { size } = items;
      for (const item of listsItems && isList(value) ? value : [value]) {
        items.getOrInsert(identityOf(item), item);
      }
      return items.size > size ? MAP_ENTRY_BYTES + bytesOf(value) : 0;
    },
    result: () => listsItems ? [...items.values()] : items.size,
  };
}

function quantile(property: Bytes, fraction: number): Accumulator {
  const numbers: number[] = [];
  return {
    add(row) {
      const added = numbersIn(row, property);
      for (const number of added) numbers.push(number);
      return added.length * bytesOf(0);
    },
    finish: (slice) => sortInSlices(numbers, (a, b) => a - b || 0, slice),
    result: () => numbers[Math.max(0, Math.ceil(fraction * numbers.length) - 1)] ?? NaN,
  };
}

function firstValue(property: Bytes, by: Bytes | undefined, direction: number): Accumulator {
  let best: { readonly value: Value; readonly key: Value } | undefined;
  return {
    add(row) {
      const key = by === undefined ? null : operandOf(row.get(by) ?? null);
      const isBetter = best === undefined ||
        key !== null && (best.key === null || direction * compareValues(key, best.key) < 0);
      if (!isBetter) return 0;
      const replacedBytes = best === undefined ? 0 : bytesOf(best.value);
      best = { value: row.get(property) ?? null, key };
      return bytesOf(best.value) - replacedBytes;
    },
    result: () => best?.value ?? null,
  };
}

/** Reservoir sampling. */
function sample(property: Bytes, size: number): Accumulator {
  const values: Value[] = [];
  const prng = new Prng(size);
  let valueCount = 0;
  return {
    add(row) {
      const value = row.get(property) ?? null;
      if (value === null) return 0;
      valueCount++;
      const at = valueCount <= size ? valueCount - 1 : prng.below(valueCount);
      if (at >= size) return 0;
      const replacedBytes = at < values.length ? bytesOf(values[at]) : 0;
      values[at] = value;
      return bytesOf(value) - replacedBytes;
    },
    result: () => values,
  };
}
