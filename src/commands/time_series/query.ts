/** The commands that read one series. */

import { lowerBound } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { MapReply, type Reply, Status, wrongArity } from "../../resp/reply.ts";
import type { PagedSeries } from "../../storage/time_series/series.ts";
import type { DataContext } from "../data_context.ts";
import { parseDouble, shortDoubleReply } from "../numbers/double.ts";
import { optionName } from "../parse.ts";
import { namedValues } from "../type_commands.ts";
import { Options, parseBound, parseBounds, POLICIES, refuse } from "./arguments.ts";
import { parseAggregator, type Sample } from "./bucket.ts";
import { type Aggregation, type Range, Scanner } from "./range.ts";
import { existingSeries, type KeyLookup, type Query } from "./reading.ts";
import { inBothProtocols, inProtocol, labelsReply, rowsReply, sampleReply } from "./replies.ts";
import { latestOf, parseDuration, rulesOf, sourceOf } from "./rules.ts";

const AGGREGATORS_MAX = 16;
/** About the memory of a chunk's description in a reply. */
const CHUNK_REPLY_BYTES = 600;

/** Parses the bounds at `argv[at]`, and the options of a range. */
export function parseRange(options: Options, at: number, isReverse: boolean): Range {
  const { argv } = options;
  const [from, to] = parseBounds(argv[at], argv[at + 1]);
  // This call only checks, because a missing count has another error than an invalid one.
  options.argumentsAfter("count", 1, "COUNT argument is missing");
  const count = options.integer("count", "Couldn't parse COUNT") ?? Infinity;
  if (count <= 0) refuse("Invalid COUNT value");
  const aggregation = parseAggregation(options, at);
  const limits = options
    .argumentsAfter("filter_by_value", 2, "FILTER_BY_VALUE one or more arguments are missing");
  const values = limits && [
    parseDouble(limits[0]) ?? refuse("Couldn't parse MIN"),
    parseDouble(limits[1]) ?? refuse("Couldn't parse MAX"),
  ] as const;
  return { from, to, isReverse, count, aggregation, values, times: parseTimes(options) };
}

function parseAggregation(options: Options, boundsAt: number): Aggregation | undefined {
  const args = options.argumentsAfter("aggregation", 2, "Couldn't parse AGGREGATION");
  if (args === undefined) {
    if (options.has("align")) refuse("ALIGN parameter can only be used with AGGREGATION");
    return undefined;
  }
  const names = args[0].split(",", AGGREGATORS_MAX + 1);
  if (names.length > AGGREGATORS_MAX) refuse("Too many aggregation types");
  const aggregators = names.map((name) =>
    parseAggregator(name) ??
      refuse(name === "" ? "Empty aggregation type in list" : "Unknown aggregation type")
  );
  const durationMs = parseDuration(args[1]);
  const [reported] = options.argumentsAfter("buckettimestamp", 1, options.wrongArity) ?? ["-"];
  const fraction = REPORTED_FRACTIONS.get(optionName(reported)) ??
    refuse("unknown BUCKETTIMESTAMP parameter");
  return {
    aggregators,
    durationMs,
    alignment: parseAlignment(options, boundsAt, durationMs),
    reportOffsetMs: Math.floor(durationMs * fraction),
    reportsEmpty: options.has("empty"),
  };
}

/** Which time of a bucket is reported, as a share of its length. */
const REPORTED_FRACTIONS: ReadonlyMap<string, number> = new Map(
  Object.entries({ "-": 0, start: 0, "~": 0.5, mid: 0.5, "+": 1, end: 1 }),
);

function parseAlignment(options: Options, boundsAt: number, durationMs: number): number {
  let [text] = options.argumentsAfter("align", 1, options.wrongArity) ?? ["0"];
  const name = optionName(text);
  if (name === "-" || name === "start") {
    text = options.argv[boundsAt];
    if (text === "-") refuse("start alignment can only be used with explicit start timestamp");
  } else if (name === "+" || name === "end") {
    text = options.argv[boundsAt + 1];
    if (text === "+") refuse("end alignment can only be used with explicit end timestamp");
  }
  if (parseBound(text) === undefined) refuse("unknown ALIGN parameter");
  // Reduce the alignment as a BigInt, because it may be too large for an exact double.
  return Number(BigInt(text) % BigInt(durationMs));
}

function parseTimes(options: Options): number[] | undefined {
  const start = options.indexOf("filter_by_ts");
  if (start < 0) return undefined;
  const times = new Set<number>();
  for (let at = start + 1; at < options.argv.length; at++) {
    const time = parseBound(options.argv[at]);
    if (time === undefined) break;
    times.add(time);
  }
  if (times.size === 0) refuse("FILTER_BY_TS one or more arguments are missing");
  return [...times].sort((a, b) => a - b);
}

/** TS.RANGE and TS.REVRANGE key fromTimestamp toTimestamp [option ...] */
export function rangeQuery(isReverse: boolean): Query {
  return (argv) => {
    const options = new Options(argv, /* from */ 4);
    const range = parseRange(options, /* at */ 2, isReverse);
    return function* (context) {
      const series = existingSeries(context, argv[1]);
      const latest = options.has("latest") ? latestOf(context, series) : undefined;
      const rows = yield* new Scanner(context, series, latest).rows(range);
      return yield* inProtocol(context, (protocol) => rowsReply(context, rows, protocol));
    };
  };
}

/** The newest sample. With `isLatest` it may be that of the source's open bucket. */
export function lastSampleOf(
  keys: KeyLookup,
  series: PagedSeries,
  isLatest: boolean,
): Sample | undefined {
  const latest = isLatest ? latestOf(keys, series) : undefined;
  return latest ??
    (series.isEmpty ? undefined : { time: series.lastTime, value: series.lastValue });
}

/** TS.GET key [LATEST] */
export function get(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return wrongArity("ts.get");
  const series = existingSeries(context, argv[1]);
  if (argv.length === 3 && optionName(argv[2]) !== "latest") refuse("wrong 3rd argument");
  const sample = lastSampleOf(context, series, argv.length === 3);
  return inBothProtocols((protocol) => sampleReply(sample, protocol));
}

/** TS.INFO key [DEBUG] */
export function info(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return wrongArity("ts.info");
  const series = existingSeries(context, argv[1]);
  const { settings } = series;
  const labels = series.labels();
  const rules = rulesOf(context, series).map(({ destination, durationMs, aggregator, alignment }) =>
    [destination, [durationMs, new Status(aggregator.toUpperCase()), alignment]] as const
  );
  const isDebug = argv.length === 3 && optionName(argv[2]) === "debug";
  return namedValues({
    totalSamples: series.sampleCount,
    memoryUsage: series.elementBytes,
    firstTimestamp: firstTimeOf(series),
    lastTimestamp: series.lastTime,
    retentionTime: settings.retentionMs,
    chunkCount: Math.max(1, series.chunkCount),
    chunkSize: settings.chunkBytes,
    chunkType: new Status(settings.isCompressed ? "compressed" : "uncompressed"),
    duplicatePolicy: new Status(POLICIES[settings.policy]),
    labels: inBothProtocols((protocol) => labelsReply(labels, protocol)),
    sourceKey: sourceOf(context, series)?.[0].name ?? null,
    rules: inBothProtocols((protocol) =>
      protocol === 2 ? rules.map(([key, rest]) => [key, ...rest]) : new MapReply(rules)
    ),
    ignoreMaxTimeDiff: settings.ignoredMs,
    ignoreMaxValDiff: shortDoubleReply(settings.ignoredChange),
    ...isDebug && { keySelfName: argv[1], Chunks: chunksOf(context, series) },
  });
}

function firstTimeOf(series: PagedSeries): number {
  const start = series.chunkFor(series.oldestKeptTime);
  if (start === undefined || start >= series.oldestKeptTime) return start ?? 0;
  const { times } = series.chunk(start);
  return times[lowerBound(times, series.oldestKeptTime)] ?? series.chunkAfter(start)!;
}

function chunksOf(context: DataContext, series: PagedSeries): Reply[] {
  const describe = (
    startTimestamp: number,
    endTimestamp: number,
    samples: number,
    size: number,
  ) => {
    context.chargeReply(CHUNK_REPLY_BYTES);
    const bytesPerSample = shortDoubleReply(size / (samples || 1));
    return namedValues({ startTimestamp, endTimestamp, samples, size, bytesPerSample });
  };
  const chunks: Reply[] = series.isEmpty ? [describe(-1, -1, 0, 0)] : [];
  for (let start = series.chunkAfter(-1); start !== undefined; start = series.chunkAfter(start)) {
    const { times, bytes } = series.chunk(start);
    chunks.push(describe(start, times.at(-1)!, times.length, bytes));
  }
  return chunks;
}
