/** The aggregations that group documents by the values of a field. */

import type { Bytes } from "../../../base/bytes.ts";
import { formatTimestamp } from "../../../base/dates.ts";
import { MapReply, type Reply } from "../../../resp/reply.ts";
import type { Document } from "../index/document.ts";
import { compareKeys } from "../query/execute.ts";
import { mapInSlices, sortInSlices } from "../sliced.ts";
import { COST, type Task } from "../task.ts";
import {
  type Aggregator,
  Bucket,
  BUCKETS_MAX,
  type NamedAggregation,
  type Operand,
  type Scalar,
} from "./aggregator.ts";
import { JsonMembers } from "./json_arguments.ts";
import { SINGLE_METRICS } from "./metrics.ts";
import { numberReply } from "./read.ts";
import { NUMBER_TYPES, SCALAR_TYPES } from "./schema.ts";

const RANGES_MAX = 1024;
const TERMS_DEFAULT = 10;
const ORDERED_TYPES = [...NUMBER_TYPES, "DATE"];
const UNIT_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

type Entries = (readonly [Bytes, Reply])[];

/** The buckets of one collector. */
class Buckets<Key extends Scalar> {
  readonly byKey = new Map<Key, Bucket>();
  readonly #operand: Operand;
  readonly #inner: readonly NamedAggregation[];

  constructor(operand: Operand, inner: readonly NamedAggregation[]) {
    this.#operand = operand;
    this.#inner = inner;
  }

  getOrCreate(key: Key): Bucket {
    let bucket = this.byKey.get(key);
    if (bucket !== undefined) return bucket;
    this.#operand.holdItems(1 + this.#inner.length, typeof key === "string" ? key.length : 0);
    bucket = new Bucket(this.#inner);
    this.byKey.set(key, bucket);
    return bucket;
  }

  /** Adds a document once to each bucket that `keysOf` returns for one of its values. */
  *add(
    document: Document,
    values: readonly Scalar[],
    keysOf: (value: Scalar) => readonly Key[],
  ): Task<void> {
    const addedKeys = new Set<Key>();
    for (const value of values) {
      for (const key of keysOf(value)) {
        if (!addedKeys.has(key)) yield* this.getOrCreate(key).add(document);
        addedKeys.add(key);
      }
      if (this.#operand.context.shouldYield(COST.tiny)) yield;
    }
  }

  /** The replies of some buckets. With `nameOf`, they form a map. */
  *reply(
    keys: readonly Key[],
    headOf: (key: Key, count: number) => Entries,
    nameOf?: (key: Key) => Bytes,
  ): Task<Reply> {
    this.#operand.countReplyBuckets(keys.length);
    const replies: Reply[] = [];
    for (const key of keys) {
      const bucket = this.getOrCreate(key);
      replies.push(new MapReply([...headOf(key, bucket.count), ...yield* bucket.entries()]));
      if (this.#operand.context.shouldYield(COST.small)) yield;
    }
    if (nameOf === undefined) return replies;
    const names = yield* mapInSlices(keys, nameOf, this.#operand.context);
    return new MapReply(names.map((name, at) => [name, replies[at]]));
  }
}

/** A value of the field under a name. A date or boolean is also given as a string. */
function valueEntries({ field: { valueType } }: Operand, name: Bytes, value: Scalar): Entries {
  if (typeof value === "string") return [[name, value]];
  const entries: Entries = [[name, numberReply(value)]];
  let text: Bytes | undefined;
  if (valueType === "DATE") text = formatTimestamp(value);
  else if (valueType === "BOOL") text = String(value !== 0);
  return text ? [...entries, [`${name}AsString`, text]] : entries;
}

function terms(operand: Operand, inner: readonly NamedAggregation[]): Aggregator {
  const { options, context } = operand.requireFieldType(SCALAR_TYPES);
  const valuesOf = operand.valuesWithMissing();
  const size = options.integer("size", 1) ?? TERMS_DEFAULT;
  const countMin = options.integer("minDocCount", 1) ?? 1;
  // The counts are exact, so there is no accuracy to tune.
  options.integer("segmentSize", 1);
  const errorBound: Entries = [["docCountErrorUpperBound", 0]];
  const bucketErrorBound = options.boolean("showTermDocCountError") ? errorBound : [];
  const includes = termTest(operand, "include");
  const excludes = termTest(operand, "exclude");
  const keysOf = (value: Scalar) => includes?.(value) === false || excludes?.(value) ? [] : [value];
  const metrics = inner.filter(({ operator }) => SINGLE_METRICS.has(operator));
  const [by, direction] = operand.order(["count", "key", ...metrics.map(({ name }) => name)]);
  const orderMetricIndex = inner.findIndex(({ name }) => name === by);
  const rankOf = (key: Scalar, { count, collectors }: Bucket) => {
    if (by === "key") return key;
    if (by === "count") return count;
    const value = collectors[orderMetricIndex].value!();
    // A bucket without a result comes last.
    return Number.isFinite(value) ? value : direction * Infinity;
  };
  return () => {
    const buckets = new Buckets<Scalar>(operand, inner);
    return {
      add: (document) => buckets.add(document, valuesOf(document), keysOf),
      *reply() {
        let otherCount = 0;
        const ranked: (readonly [rank: Scalar, key: Scalar])[] = [];
        for (const [key, bucket] of buckets.byKey) {
          otherCount += bucket.count;
          if (bucket.count >= countMin) ranked.push([rankOf(key, bucket), key]);
          if (context.shouldYield()) yield;
        }
        const ordered = yield* sortInSlices(
          ranked,
          (a, b) => direction * compareKeys(a[0], b[0]) || compareKeys(a[1], b[1]),
          context,
        );
        const keys = ordered.slice(0, size).map(([, key]) => key);
        const list = yield* buckets.reply(keys, (key, count) => {
          otherCount -= count;
          return [...valueEntries(operand, "key", key), ["docCount", count], ...bucketErrorBound];
        });
        return new MapReply([["buckets", list], ["sumOtherDocCount", otherCount], ...errorBound]);
      },
    };
  };
}

/** Consumes an option with a regular expression or a list of values. */
function termTest(operand: Operand, name: Bytes): ((value: Scalar) => boolean) | undefined {
  const given = operand.options.take(name);
  if (given === undefined) return undefined;
  if (typeof given === "string") {
    const test = operand.regexes.compile(given, /* ignoresCase */ false);
    return (value) => test(String(value));
  }
  if (!Array.isArray(given)) throw operand.options.invalidError(name, "a string or an array");
  const values = new Set(given.map((each) => operand.scalar(each)));
  return (value) => values.has(value);
}

function range(operand: Operand, inner: readonly NamedAggregation[]): Aggregator {
  const { options } = operand.requireFieldType(ORDERED_TYPES);
  const listed = options.list("ranges", RANGES_MAX) ?? options.failMissing("ranges");
  const ranges = listed.map((each) => {
    const members = new JsonMembers(`A range of ${options.what}`, each);
    const [from, to] = [members.take("from"), members.take("to")].map((bound) =>
      bound === undefined ? undefined : operand.scalar(bound) as number
    );
    const key = members.text("key") ?? `${from ?? "*"}-${to ?? "*"}`;
    members.rejectUnknown();
    return { key, from, to };
  });
  const rangeIndexes = ranges.map((_, at) => at);
  const keysOf = (value: Scalar) =>
    rangeIndexes.filter((at) => {
      const { from = -Infinity, to = Infinity } = ranges[at];
      return Number(value) >= from && Number(value) < to;
    });
  const headOf = (at: number, count: number): Entries => {
    const { key, from, to } = ranges[at];
    const bound = (name: Bytes, value?: number) =>
      value === undefined ? [] : valueEntries(operand, name, value);
    return [["key", key], ["docCount", count], ...bound("from", from), ...bound("to", to)];
  };
  const nameOf = options.boolean("keyed") ? (at: number) => ranges[at].key : undefined;
  return () => {
    const buckets = new Buckets<number>(operand, inner);
    return {
      add: (document) => buckets.add(document, operand.valuesOf(document), keysOf),
      *reply() {
        return new MapReply([["buckets", yield* buckets.reply(rangeIndexes, headOf, nameOf)]]);
      },
    };
  };
}

/**
 * Groups values into intervals of equal width. The key of a bucket is the number of its interval.
 * Unless `minDocCount` is above 0, the reply includes the empty buckets between other buckets.
 */
function histogram(
  operand: Operand,
  inner: readonly NamedAggregation[],
  interval: number,
  offset = 0,
): Aggregator {
  const { options, context } = operand;
  if (interval <= 0) throw options.invalidError("interval", "above 0");
  const countMin = options.integer("minDocCount", 0) ?? 0;
  const [min, max] = boundsOf(operand, "hardBounds") ?? [-Infinity, Infinity];
  const extendedBounds = boundsOf(operand, "extendedBounds") ?? [];
  // Adding 0 turns -0 into 0.
  const keyOf = (value: number) => Math.floor((value - offset) / interval) + 0;
  const keysOf = (value: Scalar) =>
    Number(value) >= min && Number(value) <= max ? [keyOf(Number(value))] : [];
  const startOf = (key: number) => key * interval + offset;
  const headOf = (key: number, count: number): Entries => [
    ...valueEntries(operand, "key", startOf(key)),
    ["docCount", count],
  ];
  const nameOf = options.boolean("keyed") ? (key: number) => String(startOf(key)) : undefined;
  return () => {
    const buckets = new Buckets<number>(operand, inner);
    return {
      add: (document) => buckets.add(document, operand.valuesOf(document), keysOf),
      *reply() {
        let keys: number[] = [];
        for (const [key, { count }] of buckets.byKey) {
          if (count >= countMin) keys.push(key);
          if (context.shouldYield()) yield;
        }
        if (countMin === 0) {
          for (const bound of extendedBounds) keys.push(keyOf(Math.min(max, Math.max(min, bound))));
        }
        keys = yield* sortInSlices(keys, compareKeys, context);
        if (countMin === 0 && keys.length > 0) {
          const [first] = keys;
          // One more than the limit is enough for the error. The difference of infinities is NaN.
          const length = Math.min(1 + (keys.at(-1)! - first || 0), BUCKETS_MAX + 1);
          keys = Array.from({ length }, (_, at) => first + at);
        }
        return new MapReply([["buckets", yield* buckets.reply(keys, headOf, nameOf)]]);
      },
    };
  };
}

function boundsOf(operand: Operand, name: Bytes): readonly [number, number] | undefined {
  const members = operand.options.object(name);
  if (members === undefined) return undefined;
  const [min, max] = ["min", "max"].map((bound) =>
    operand.scalar(members.take(bound) ?? members.failMissing(bound)) as number
  );
  members.rejectUnknown();
  if (min > max) throw members.invalidError("min", "at most 'max'");
  return [min, max];
}

/** Consumes a duration such as "30m", and returns it in milliseconds. */
function duration(options: JsonMembers, name: Bytes): number | undefined {
  const text = options.text(name);
  if (text === undefined) return undefined;
  const found = /^([+-]?\d{1,15})(ms|s|m|h|d)$/.exec(text);
  if (found === null) {
    throw options.invalidError(name, 'a duration such as "30m", in ms, s, m, h or d');
  }
  const [, amount, unit] = found;
  return Number(amount) * UNIT_MS[unit];
}

function numberHistogram(operand: Operand, inner: readonly NamedAggregation[]): Aggregator {
  const { options } = operand.requireFieldType(ORDERED_TYPES);
  const interval = options.number("interval") ?? options.failMissing("interval");
  return histogram(operand, inner, interval, options.number("offset"));
}

function dateHistogram(operand: Operand, inner: readonly NamedAggregation[]): Aggregator {
  const { options } = operand.requireFieldType(["DATE"]);
  const interval = duration(options, "fixedInterval") ?? options.failMissing("fixedInterval");
  return histogram(operand, inner, interval, duration(options, "offset"));
}

/** The operators that may have `$aggs`. */
export const GROUPINGS: ReadonlyMap<
  Bytes,
  (operand: Operand, inner: readonly NamedAggregation[]) => Aggregator
> = new Map([
  ["$terms", terms],
  ["$range", range],
  ["$histogram", numberHistogram],
  ["$dateHistogram", dateHistogram],
]);
