/** The commands that read series by their labels. */

import type { Bytes } from "../../base/bytes.ts";
import { MapReply, type Reply, SetReply } from "../../resp/reply.ts";
import type { Label } from "../../storage/time_series/series.ts";
import { optionName } from "../parse.ts";
import { sorted } from "../search/sliced.ts";
import type { Task } from "../search/task.ts";
import { Options, refuse } from "./arguments.ts";
import { type Aggregator, Bucket, parseAggregator, type Sample } from "./bucket.ts";
import { eachMatch, parseFilter } from "./filter.ts";
import { lastOf, parseRange } from "./query.ts";
import { BUCKET_BYTES, type Range, type Rows, Scanner } from "./range.ts";
import type { Query, Reading } from "./reading.ts";
import { inProtocol, labelsReply, type Protocol, rowsReply, sampleReply } from "./replies.ts";
import { latestOf } from "./rules.ts";

/** The keywords that end the names after SELECTED_LABELS. */
const AFTER_LABELS =
  /^(count|align|aggregation|filter(_by_ts|_by_value)?|groupby|withlabels|latest)$/;
/** About the memory of a selected label in a reply. */
const LABEL_BYTES = 100;

/** A series or a group in a reply. */
interface Found<T> {
  readonly name: Bytes;
  readonly labels: readonly Label[];
  readonly data: T;
  /** The keys of a group. */
  readonly sources?: readonly Bytes[];
}

/** The labels that a reply shows: all, or those with these names. */
type Shown = "all" | readonly Bytes[];

function parseShown(options: Options): Shown {
  const start = options.indexOf("selected_labels");
  if (start < 0) return options.has("withlabels") ? "all" : [];
  if (options.has("withlabels")) refuse("cannot accept WITHLABELS and SELECT_LABELS together");
  const rest = options.argv.slice(start + 1);
  const names = rest.slice(0, rest.findIndex((arg) => AFTER_LABELS.test(optionName(arg))));
  return names.length > 0 ? names : refuse("SELECT_LABELS should have at least 1 parameter");
}

function shownLabels(
  reading: Reading,
  labels: readonly Label[],
  shown: Shown,
): readonly (readonly [Bytes, Bytes | null])[] {
  if (shown === "all") return labels;
  reading.hold(shown.length * LABEL_BYTES);
  return shown.map((name) => [name, labels.find((label) => label[0] === name)?.[1] ?? null]);
}

/** A map by key in RESP3, and in RESP2 an array in which each item begins with its key. */
function* byKey<T>(
  reading: Reading,
  found: readonly Found<T>[],
  parts: (one: Found<T>, protocol: Protocol) => Task<Reply[]> | Reply[],
): Task<Reply> {
  return yield* inProtocol(reading, function* (protocol) {
    const entries: [Bytes, Reply[]][] = [];
    for (const one of found) {
      const made = parts(one, protocol);
      entries.push([one.name, Array.isArray(made) ? made : yield* made]);
      if (reading.shouldYield()) yield;
    }
    return protocol === 3 ? new MapReply(entries) : entries.map(([key, rest]) => [key, ...rest]);
  });
}

/** TS.QUERYINDEX filter [filter ...] */
export const queryIndex: Query = (argv) => {
  const conditions = parseFilter(argv.slice(1));
  return function* (reading) {
    const keys: Bytes[] = [];
    yield* eachMatch(reading, conditions, ({ name }) => void keys.push(name));
    return new SetReply(keys);
  };
};

/** TS.MGET [LATEST] [WITHLABELS | SELECTED_LABELS name ...] FILTER filter [filter ...] */
export const mget: Query = (argv) => {
  const options = new Options(argv, 1);
  const filterAt = options.indexOf("filter");
  if (filterAt < 0) refuse(options.wrongArity);
  const shown = parseShown(options);
  const conditions = parseFilter(argv.slice(filterAt + 1));
  return function* (reading) {
    const found: Found<Sample | undefined>[] = [];
    yield* eachMatch(reading, conditions, (series, labels) => {
      const data = lastOf(reading, series, options.has("latest"));
      found.push({ name: series.name, labels, data });
    });
    return yield* byKey(reading, found, ({ labels, data }, protocol) => [
      labelsReply(shownLabels(reading, labels, shown), protocol),
      sampleReply(data, protocol),
    ]);
  };
};

interface Grouping {
  readonly label: Bytes;
  readonly reducer: Aggregator;
}

function parseGrouping(options: Options, at: number, range: Range): Grouping {
  const [label, keyword, name] = options.argv.slice(at + 1);
  if (options.argv.length !== at + 4 || optionName(keyword) !== "reduce") {
    refuse(options.wrongArity);
  }
  const reducer = parseAggregator(name);
  if (reducer === undefined || /^(first|last|twa)$/.test(reducer)) refuse("Invalid reducer type");
  if ((range.aggregation?.aggregators.length ?? 1) > 1) {
    refuse("GROUPBY is not allowed when multiple aggregators are specified");
  }
  return { label, reducer };
}

/** TS.MRANGE and TS.MREVRANGE from to [option ...] FILTER filter ... [GROUPBY label REDUCE reducer] */
export function manyRanges(isReverse: boolean): Query {
  return (argv) => {
    const all = new Options(argv, 3);
    const filterAt = all.indexOf("filter");
    const groupAt = all.indexOf("groupby");
    const options = new Options(argv, 3, filterAt < 0 ? argv.length : filterAt);
    const range = parseRange(options, 1, isReverse);
    if (filterAt < 0) refuse("missing FILTER argument");
    const shown = parseShown(options);
    if (groupAt >= 0 && groupAt < filterAt) refuse("GROUPBY should always come after filter");
    const filter = argv.slice(filterAt + 1, groupAt < 0 ? argv.length : groupAt);
    if (filter.length === 0) refuse("missing labels for filter argument");
    const conditions = parseFilter(filter);
    const grouping = groupAt < 0 ? undefined : parseGrouping(all, groupAt, range);
    return function* (reading) {
      let found: Found<Rows>[] = [];
      yield* eachMatch(reading, conditions, function* (series, labels) {
        if (grouping !== undefined && !labels.some(([name]) => name === grouping.label)) return;
        const latest = options.has("latest") ? latestOf(reading, series) : undefined;
        const data = yield* new Scanner(reading, series, latest).rows(range);
        found.push({ name: series.name, labels, data });
      });
      if (grouping !== undefined) found = yield* grouped(reading, found, grouping, range);
      return yield* byKey(reading, found, function* ({ labels, data, sources }, protocol) {
        // In RESP3, a group's reducer and sources are separate from its label.
        const isApart = protocol === 3 && sources !== undefined && shown === "all";
        const named = shownLabels(reading, isApart ? labels.slice(0, 1) : labels, shown);
        const rows = yield* rowsReply(reading, data, protocol);
        if (protocol === 2) return [named, rows];
        const details: [Bytes, Reply][] = grouping === undefined
          ? [["aggregators", range.aggregation?.aggregators ?? []]]
          : [["reducers", [grouping.reducer]], ["sources", sources!]];
        return [new MapReply(named), ...details.map((entry) => new MapReply([entry])), rows];
      });
    };
  };
}

/** Reduces the series with the same value of a label to one. */
function* grouped(
  reading: Reading,
  found: readonly Found<Rows>[],
  { label, reducer }: Grouping,
  { isReverse, count }: Range,
): Task<Found<Rows>[]> {
  const groups = Map.groupBy(found, ({ labels }) => labels.find(([name]) => name === label)![1]);
  const reduced: Found<Rows>[] = [];
  for (const value of yield* sorted([...groups.keys()], (a, b) => a < b ? -1 : 1, reading)) {
    const members = groups.get(value)!;
    const byTime = new Map<number, Bucket>();
    for (const { data: { times, values } } of members) {
      for (const [at, time] of times.entries()) {
        if (!byTime.has(time)) {
          reading.hold(BUCKET_BYTES);
          byTime.set(time, new Bucket(time));
        }
        byTime.get(time)!.add(time, values[at]);
        if (reading.shouldYield()) yield;
      }
    }
    const order = isReverse ? -1 : 1;
    const times = (yield* sorted([...byTime.keys()], (a, b) => (a - b) * order, reading))
      .slice(0, count);
    const values = times.map((time) => {
      const bucket = byTime.get(time)!;
      return reducer === "sum" && bucket.count === 0 ? NaN : bucket.valueOf(reducer);
    });
    const sources = members.map(({ name }) => name);
    reduced.push({
      name: `${label}=${value}`,
      labels: [[label, value], ["__reducer__", reducer], ["__source__", sources.join(",")]],
      data: { times, values, width: 1 },
      sources,
    });
  }
  return reduced;
}
