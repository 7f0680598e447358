/** The aggregations that reduce the values of a field to numbers. */

import type { Bytes } from "../../../base/bytes.ts";
import { MapReply, type Reply } from "../../../resp/reply.ts";
import { numberOf } from "../../../storage/json/value.ts";
import { type Accumulator, parseReducer, summing } from "../aggregate/reducers.ts";
import type { Row } from "../aggregate/values.ts";
import { Arguments } from "../arguments.ts";
import { sortInSlices } from "../sliced.ts";
import { COST } from "../task.ts";
import type { Aggregator, Operand, Scalar } from "./aggregator.ts";
import { numberReply } from "./read.ts";
import { NUMERIC_TYPES, SCALAR_TYPES } from "./schema.ts";

/** The default of the option `percents`. */
const DEFAULT_PERCENTS = [1, 5, 25, 50, 75, 95, 99];
const PERCENTS_MAX = 100;
/** The approximate memory of a number that is kept for the percentiles. */
const NUMBER_BYTES = 24;

/** A reducer of FT.AGGREGATE, on a property of the rows that `reducing` makes. */
function reducer(name: string, property: Bytes): () => Accumulator {
  return parseReducer(name, new Arguments([property]), () => property);
}

const REDUCERS = {
  count: reducer("COUNT", "number"),
  sum: summing("number", 0),
  min: reducer("MIN", "number"),
  max: reducer("MAX", "number"),
  deviation: reducer("STDDEV", "number"),
  squares: summing("square", 0),
  distinct: reducer("COUNT_DISTINCT", "text"),
};

type Reduced<Name extends keyof typeof REDUCERS> = Readonly<Record<Name, number>>;
type Results = { readonly [name: string]: number | Results };

/** Passes each value of a field to the named REDUCERS. `resultsOf` combines their outputs. */
function reducing<Name extends keyof typeof REDUCERS>(
  operand: Operand,
  names: readonly Name[],
  resultsOf: (reduced: Reduced<Name>) => Results,
): Aggregator {
  const { context } = operand;
  const valuesOf = operand.valuesWithMissing();
  // Reducers read rows, so each value is put in one, under the properties that REDUCERS names.
  const row: Row = new Map();
  const comparesTexts = names[0] === "distinct";
  const rowOf = (value: Scalar) =>
    comparesTexts
      ? row.set("text", String(value))
      : row.set("number", value).set("square", Number(value) ** 2);
  return () => {
    const accumulators = names.map((name) => REDUCERS[name]());
    const results = () =>
      resultsOf(
        Object.fromEntries(
          names.map((name, at) => [name, accumulators[at].result()]),
        ) as Reduced<Name>,
      );
    return {
      *add(document) {
        for (const value of valuesOf(document)) {
          for (const accumulator of accumulators) context.hold(accumulator.add(rowOf(value)));
          if (context.shouldYield()) yield;
        }
      },
      value: () => results().value as number,
      *reply() {
        if (context.shouldYield(COST.small)) yield;
        return replyOf(results());
      },
    };
  };
}

function replyOf(results: Results): Reply {
  return new MapReply(
    Object.entries(results).map(([name, value]) => [
      name,
      typeof value === "number" ? numberReply(value) : replyOf(value),
    ]),
  );
}

function singleValueMetric(name: keyof typeof REDUCERS, types = NUMERIC_TYPES): Metric {
  return (operand) =>
    reducing(operand.requireFieldType(types), [name], (reduced) => ({ value: reduced[name] }));
}

const STATS = ["count", "min", "max", "sum"] as const;

function stats({ count, min, max, sum }: Reduced<typeof STATS[number]>): Results {
  return { count, min, max, sum, avg: sum / count };
}

function extendedStats(operand: Operand): Aggregator {
  const sigma = operand.options.number("sigma") ?? 2;
  const names = [...STATS, "squares", "deviation"] as const;
  return reducing(operand.requireFieldType(NUMERIC_TYPES), names, (reduced) => {
    const { count, sum, squares, deviation } = reduced;
    const sampling = count > 1 ? deviation : NaN;
    const variance = deviation ** 2 * (count - 1) / count;
    const population = Math.sqrt(variance);
    const bound = (spread: number) => sum / count + sigma * spread;
    return {
      ...stats(reduced),
      sumOfSquares: squares,
      variance,
      variancePopulation: variance,
      varianceSampling: sampling ** 2,
      stdDeviation: population,
      stdDeviationPopulation: population,
      stdDeviationSampling: sampling,
      stdDeviationBounds: {
        upper: bound(population),
        lower: bound(-population),
        upperSampling: bound(sampling),
        lowerSampling: bound(-sampling),
        upperPopulation: bound(population),
        lowerPopulation: bound(-population),
      },
    };
  });
}

/** Exact percentiles, interpolated between the two nearest values. */
function percentiles(operand: Operand): Aggregator {
  const { options, context } = operand;
  const valuesOf = operand.requireFieldType(NUMERIC_TYPES).valuesWithMissing();
  const isKeyed = options.boolean("keyed") ?? true;
  const percents = options.list("percents", PERCENTS_MAX)?.map((each) => Number(numberOf(each))) ??
    DEFAULT_PERCENTS;
  if (!percents.every((percent) => percent >= 0 && percent <= 100)) {
    throw options.invalidError("percents", "numbers from 0 to 100");
  }
  return () => {
    const numbers: number[] = [];
    return {
      *add(document) {
        const values = valuesOf(document) as readonly number[];
        context.hold(NUMBER_BYTES * values.length);
        for (const value of values) numbers.push(value);
        if (context.shouldYield(values.length)) yield;
      },
      *reply() {
        operand.holdItems(percents.length);
        const ordered = yield* sortInSlices(numbers, (a, b) => a - b, context);
        const valueAt = (percent: number) => {
          const rank = percent * (ordered.length - 1) / 100;
          const below = ordered[Math.floor(rank)];
          const above = ordered[Math.ceil(rank)];
          return numberReply(below + (above - below) * (rank % 1));
        };
        const keyOf = (percent: number) =>
          Number.isInteger(percent) ? `${percent}.0` : `${percent}`;
        const values = isKeyed
          ? new MapReply(percents.map((p) => [keyOf(p), valueAt(p)]))
          : percents.map((p) => new MapReply([["key", numberReply(p)], ["value", valueAt(p)]]));
        return new MapReply([["values", values]]);
      },
    };
  };
}

type Metric = (operand: Operand) => Aggregator;

/** The metrics with one `value`, by which buckets can be ordered. */
export const SINGLE_METRICS: ReadonlyMap<Bytes, Metric> = new Map([
  ["$sum", singleValueMetric("sum")],
  ["$min", singleValueMetric("min")],
  ["$max", singleValueMetric("max")],
  ["$count", singleValueMetric("count", SCALAR_TYPES)],
  ["$cardinality", singleValueMetric("distinct", SCALAR_TYPES)],
  [
    "$avg",
    (operand) =>
      reducing(operand.requireFieldType(NUMERIC_TYPES), ["sum", "count"], ({ sum, count }) => ({
        value: sum / count,
      })),
  ],
]);

export const METRICS: ReadonlyMap<Bytes, Metric> = new Map([
  ...SINGLE_METRICS,
  ["$stats", (operand) => reducing(operand.requireFieldType(NUMERIC_TYPES), STATS, stats)],
  ["$extendedStats", extendedStats],
  ["$percentiles", percentiles],
]);
