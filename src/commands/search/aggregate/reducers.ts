import type { Bytes } from "../../../base/bytes.ts";
import { Prng } from "../../../base/prng.ts";
import { type Arguments, SearchError, unsupported } from "../arguments.ts";
import { type Slice, sorted } from "../sliced.ts";
import { bytesOf, compareValues, identityOf, type Row, toNumber, type Value } from "./values.ts";

/** The state of a reducer for one group. */
export interface Accumulator {
  /** Adds a row. Returns the bytes of memory that the accumulator has grown by. */
  add(row: Row): number;
  /** Long work between the last `add` and `result`. */
  finish?(slice: Slice): Generator<undefined, unknown>;
  result(): Value;
}

/** The largest size of RANDOM_SAMPLE. */
const SAMPLE_MAX = 1000;

/** Parses the arguments of a reducer. `property` takes the name of a property from them. */
export function parseReducer(
  name: string,
  args: Arguments,
  property: () => Bytes,
): () => Accumulator {
  if (name === "COUNT") return () => folding(undefined, 0, (count) => count + 1);
  const of = args.isEnd ? "" : property();
  const reducer = reducerOf(name, of, args, property);
  if (of === "") throw new SearchError(`Missing arguments for the reducer ${name}`);
  return reducer;
}

/** Returns a factory for the accumulators of a reducer. `of` is the property that it reduces. */
function reducerOf(
  name: string,
  of: Bytes,
  args: Arguments,
  property: () => Bytes,
): () => Accumulator {
  switch (name) {
    case "SUM":
      return () => folding(of, 0, (sum, number) => sum + number);
    case "MIN":
      return () => folding(of, Infinity, Math.min);
    case "MAX":
      return () => folding(of, -Infinity, Math.max);
    case "AVG":
    case "STDDEV":
      return () => moments(of, name === "AVG");
    case "COUNT_DISTINCT":
    case "COUNT_DISTINCTISH":
    case "TOLIST":
      return () => distinct(of, name === "TOLIST");
    case "QUANTILE": {
      const share = args.number(name, 0, 1);
      if (!args.isEnd) args.integer(name, 1);
      return () => quantile(of, share);
    }
    case "FIRST_VALUE": {
      const by = args.accept("BY") ? property() : undefined;
      const direction = !args.accept("ASC") && args.accept("DESC") ? -1 : 1;
      return () => firstValue(of, by, direction);
    }
    case "RANDOM_SAMPLE": {
      const size = args.integer(name, 0, SAMPLE_MAX);
      return () => sample(of, size);
    }
  }
  throw unsupported(`The reducer ${name}`);
}

/**
 * Calls `take` with the number in the property `of`, if there is one. Returns 0, the memory growth
 * for `Accumulator.add`.
 */
function withNumber(row: Row, of: Bytes, take: (number: number) => void): number {
  const number = toNumber(row.get(of) ?? null);
  if (!Number.isNaN(number)) take(number);
  return 0;
}

/** Folds the numbers of the property `of` into one. Without `of`, folds a 0 for each row. */
function folding(
  of: Bytes | undefined,
  state: number,
  fold: (state: number, number: number) => number,
): Accumulator {
  const take = (number: number) => void (state = fold(state, number));
  return {
    add: (row) => of === undefined ? take(0) ?? 0 : withNumber(row, of, take),
    result: () => state,
  };
}

/** The mean or the sample standard deviation, by Welford's method. */
function moments(of: Bytes, isMean: boolean): Accumulator {
  let count = 0;
  let sum = 0;
  let mean = 0;
  let squares = 0;
  return {
    add: (row) =>
      withNumber(row, of, (number) => {
        const difference = number - mean;
        sum += number;
        mean += difference / ++count;
        squares += difference * (number - mean);
      }),
    result: () => isMean ? sum / (count || 1) : count > 1 ? Math.sqrt(squares / (count - 1)) : 0,
  };
}

function distinct(of: Bytes, isList: boolean): Accumulator {
  const items = new Map<Bytes, Value>();
  return {
    add(row) {
      const value = row.get(of) ?? [];
      const { size } = items;
      for (const item of typeof value === "object" ? value : [value]) {
        items.set(identityOf(item), item);
      }
      return items.size > size ? 32 + bytesOf(value) : 0;
    },
    result: () => isList ? [...items.values()] : items.size,
  };
}

function quantile(of: Bytes, share: number): Accumulator {
  const numbers: number[] = [];
  return {
    add: (row) => 16 + withNumber(row, of, (number) => numbers.push(number)),
    finish: (slice) => sorted(numbers, (a, b) => a - b || 0, slice),
    result: () => numbers[Math.max(0, Math.ceil(share * numbers.length) - 1)] ?? NaN,
  };
}

function firstValue(of: Bytes, by: Bytes | undefined, direction: number): Accumulator {
  let best: { readonly value: Value; readonly key: Value } | undefined;
  return {
    add(row) {
      const key = by === undefined ? null : row.get(by) ?? null;
      const isBetter = best === undefined ||
        key !== null && (best.key === null || direction * compareValues(key, best.key) < 0);
      if (!isBetter) return 0;
      const before = best === undefined ? 0 : bytesOf(best.value);
      best = { value: row.get(of) ?? null, key };
      return bytesOf(best.value) - before;
    },
    result: () => best?.value ?? null,
  };
}

/** Reservoir sampling. */
function sample(of: Bytes, size: number): Accumulator {
  const [values, prng]: [Value[], Prng] = [[], new Prng(size)];
  let seen = 0;
  return {
    add(row) {
      const value = row.get(of) ?? null;
      if (value === null) return 0;
      const at = ++seen <= size ? seen - 1 : prng.below(seen);
      if (at >= size) return 0;
      const before = at < values.length ? bytesOf(values[at]) : 0;
      values[at] = value;
      return bytesOf(value) - before;
    },
    result: () => values,
  };
}
