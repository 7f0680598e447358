/** The commands that read series by their labels. */

import type { Bytes } from "../../base/bytes.ts";
import { MapReply, type Reply, SetReply } from "../../resp/reply.ts";
import type { Label } from "../../storage/time_series/series.ts";
import { optionName } from "../parse.ts";
import { sortInSlices } from "../search/sliced.ts";
import type { Task } from "../search/task.ts";
import { Options, refuse } from "./arguments.ts";
import { type Aggregator, Bucket, parseAggregator, type Sample } from "./bucket.ts";
import { forEachMatch, parseFilter } from "./filter.ts";
import { lastSampleOf, parseRange } from "./query.ts";
import { BUCKET_BYTES, type Range, type Rows, Scanner } from "./range.ts";
import type { Query, QueryContext } from "./reading.ts";
import { inProtocol, labelsReply, type Protocol, rowsReply, sampleReply } from "./replies.ts";
import { latestOf } from "./rules.ts";

/** The keywords that end the names after SELECTED_LABELS. */
const AFTER_LABELS =
  /^(count|align|aggregation|filter(_by_ts|_by_value)?|groupby|withlabels|latest)$/;
/** About the memory of a selected label in a reply. */
const LABEL_BYTES = 100;

/** A series or a group in a reply. */
interface SeriesResult<T> {
  readonly name: Bytes;
  readonly labels: readonly Label[];
  readonly data: T;
  /** The keys of a group. */
  readonly sources?: readonly Bytes[];
}

/** The labels that a reply shows: all, or those with these names. */
type LabelSelection = "all" | readonly Bytes[];

function parseLabelSelection(options: Options): LabelSelection {
  const start = options.indexOf("selected_labels");
  if (start < 0) return options.has("withlabels") ? "all" : [];
  if (options.has("withlabels")) refuse("cannot accept WITHLABELS and SELECT_LABELS together");
  const rest = options.argv.slice(start + 1);
  const names = rest.slice(0, rest.findIndex((arg) => AFTER_LABELS.test(optionName(arg))));
  return names.length > 0 ? names : refuse("SELECT_LABELS should have at least 1 parameter");
}

function shownLabels(
  context: QueryContext,
  labels: readonly Label[],
  selection: LabelSelection,
): readonly (readonly [Bytes, Bytes | null])[] {
  if (selection === "all") return labels;
  context.hold(selection.length * LABEL_BYTES);
  return selection.map((name) => [name, labels.find((label) => label[0] === name)?.[1] ?? null]);
}

/** A map by key in RESP3, and in RESP2 an array in which each item begins with its key. */
function* replyByKey<T>(
  context: QueryContext,
  results: readonly SeriesResult<T>[],
  parts: (result: SeriesResult<T>, protocol: Protocol) => Task<Reply[]> | Reply[],
): Task<Reply> {
  return yield* inProtocol(context, function* (protocol) {
    const entries: [Bytes, Reply[]][] = [];
    for (const result of results) {
      const partsOrTask = parts(result, protocol);
      entries.push([result.name, Array.isArray(partsOrTask) ? partsOrTask : yield* partsOrTask]);
      if (context.shouldYield()) yield;
    }
    return protocol === 3 ? new MapReply(entries) : entries.map(([key, rest]) => [key, ...rest]);
  });
}

/** TS.QUERYINDEX filter [filter ...] */
export const queryIndex: Query = (argv) => {
  const conditions = parseFilter(argv.slice(1));
  return function* (context) {
    const keys: Bytes[] = [];
    yield* forEachMatch(context, conditions, ({ name }) => void keys.push(name));
    return new SetReply(keys);
  };
};

/** TS.MGET [LATEST] [WITHLABELS | SELECTED_LABELS name ...] FILTER filter [filter ...] */
export const mget: Query = (argv) => {
  const options = new Options(argv, 1);
  const filterAt = options.indexOf("filter");
  if (filterAt < 0) refuse(options.wrongArity);
  const selection = parseLabelSelection(options);
  const conditions = parseFilter(argv.slice(filterAt + 1));
  return function* (context) {
    const results: SeriesResult<Sample | undefined>[] = [];
    yield* forEachMatch(context, conditions, (series, labels) => {
      const data = lastSampleOf(context, series, options.has("latest"));
      results.push({ name: series.name, labels, data });
    });
    return yield* replyByKey(context, results, ({ labels, data }, protocol) => [
      labelsReply(shownLabels(context, labels, selection), protocol),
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
    const allOptions = new Options(argv, 3);
    const filterAt = allOptions.indexOf("filter");
    const groupAt = allOptions.indexOf("groupby");
    const options = new Options(argv, 3, filterAt < 0 ? argv.length : filterAt);
    const range = parseRange(options, 1, isReverse);
    if (filterAt < 0) refuse("missing FILTER argument");
    const selection = parseLabelSelection(options);
    if (groupAt >= 0 && groupAt < filterAt) refuse("GROUPBY should always come after filter");
    const filter = argv.slice(filterAt + 1, groupAt < 0 ? argv.length : groupAt);
    if (filter.length === 0) refuse("missing labels for filter argument");
    const conditions = parseFilter(filter);
    const grouping = groupAt < 0 ? undefined : parseGrouping(allOptions, groupAt, range);
    return function* (context) {
      let results: SeriesResult<Rows>[] = [];
      yield* forEachMatch(context, conditions, function* (series, labels) {
        if (grouping !== undefined && !labels.some(([name]) => name === grouping.label)) return;
        const latest = options.has("latest") ? latestOf(context, series) : undefined;
        const data = yield* new Scanner(context, series, latest).rows(range);
        results.push({ name: series.name, labels, data });
      });
      if (grouping !== undefined) results = yield* reduceGroups(context, results, grouping, range);
      return yield* replyByKey(context, results, function* ({ labels, data, sources }, protocol) {
        // In RESP3, a group's reducer and sources are separate from its label.
        const showsOnlyGroupLabel = protocol === 3 && sources !== undefined && selection === "all";
        const candidates = showsOnlyGroupLabel ? labels.slice(0, 1) : labels;
        const replyLabels = shownLabels(context, candidates, selection);
        const rows = yield* rowsReply(context, data, protocol);
        if (protocol === 2) return [replyLabels, rows];
        const details: [Bytes, Reply][] = grouping === undefined
          ? [["aggregators", range.aggregation?.aggregators ?? []]]
          : [["reducers", [grouping.reducer]], ["sources", sources!]];
        return [new MapReply(replyLabels), ...details.map((entry) => new MapReply([entry])), rows];
      });
    };
  };
}

/** Reduces the series with the same value of a label to one. */
function* reduceGroups(
  context: QueryContext,
  results: readonly SeriesResult<Rows>[],
  { label, reducer }: Grouping,
  { isReverse, count }: Range,
): Task<SeriesResult<Rows>[]> {
  const groups = Map.groupBy(results, ({ labels }) => labels.find(([name]) => name === label)![1]);
  const reduced: SeriesResult<Rows>[] = [];
  for (const value of yield* sortInSlices([...groups.keys()], (a, b) => a < b ? -1 : 1, context)) {
    const members = groups.get(value)!;
    const byTime = new Map<number, Bucket>();
    for (const { data: { times, values } } of members) {
      for (const [at, time] of times.entries()) {
        const bucket = byTime.getOrInsertComputed(time, () => {
          context.hold(BUCKET_BYTES);
          return new Bucket(time);
        });
        bucket.add(time, values[at], context.version);
        if (context.shouldYield()) yield;
      }
    }
    const order = isReverse ? -1 : 1;
    const allTimes = yield* sortInSlices([...byTime.keys()], (a, b) => (a - b) * order, context);
    const times = allTimes.slice(0, count);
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
