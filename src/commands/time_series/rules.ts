/**
 * Compaction rules. A rule aggregates the samples of a source series into buckets, and writes one
 * sample for each closed bucket to a destination series. It is in effect only while the source and
 * the destination name each other, so deleting or overwriting either key needs no code here.
 */

import type { Bytes } from "../../base/bytes.ts";
import { OK, type Reply, wrongArity } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import {
  type PagedSeries,
  type StoredRule,
  TIME_SERIES,
} from "../../storage/time_series/series.ts";
import type { DataContext } from "../data_context.ts";
import { optionName, parseOffset } from "../parse.ts";
import { PARTS_SUFFIX } from "../rdb/runs.ts";
import { parseBound, refuse, TIME_MAX } from "./arguments.ts";
import {
  type Aggregator,
  AGGREGATORS,
  Bucket,
  bucketStart,
  type Grid,
  parseAggregator,
  type Sample,
} from "./bucket.ts";
import { type Aggregation, Scanner } from "./range.ts";
import {
  existingSeries,
  type KeyLookup,
  runToCompletion,
  seriesAt,
  unslicedContext,
} from "./reading.ts";

export interface Rule extends Grid {
  readonly position: number;
  readonly destination: Bytes;
  readonly aggregator: Aggregator;
  /** The bucket of the newest sample; undefined until the first one. */
  open: Bucket | undefined;
  /** The last numeric sample before the open bucket, for "twa". */
  before: Sample | undefined;
}

/** The stored time of `before` if there is no such sample. */
const NO_TIME = -1;

/** The stored numbers are five of the rule itself, and then those of its open bucket, if any. */
export function readRule({ position, destination, numbers }: StoredRule): Rule {
  const [aggregator, durationMs, alignment, time, value, ...openNumbers] = numbers;
  return {
    position,
    destination,
    aggregator: AGGREGATORS[aggregator] as Aggregator,
    durationMs,
    alignment,
    open: openNumbers.length > 0 ? Bucket.fromNumbers(openNumbers) : undefined,
    before: time < 0 ? undefined : { time, value },
  };
}

export function toStoredRule(rule: Rule): StoredRule {
  const { position, destination, aggregator, durationMs, alignment, open, before } = rule;
  const { time, value } = before ?? { time: NO_TIME, value: 0 };
  const numbers = [AGGREGATORS.indexOf(aggregator), durationMs, alignment, time, value];
  return { position, destination, numbers: numbers.concat(open?.numbers ?? []) };
}

/** The destination of a rule that is in effect. */
function destinationOf(keys: KeyLookup, source: PagedSeries, key: Bytes): PagedSeries | undefined {
  if (!keys.ops.shards.ownsKey(keys.db, key)) return undefined;
  const destination = key === source.name ? undefined : seriesAt(keys, key);
  return destination?.source === source.name ? destination : undefined;
}

/** The rules of a series that are in effect. */
export function rulesOf(keys: KeyLookup, series: PagedSeries): Rule[] {
  return series.rules().filter(({ destination }) => destinationOf(keys, series, destination))
    .map(readRule);
}

/** The series with the rule that writes to this one, and that rule. */
export function sourceOf(keys: KeyLookup, series: PagedSeries): [PagedSeries, Rule] | undefined {
  const { source: key, name } = series;
  const source = key === undefined || key === name ? undefined : seriesAt(keys, key);
  const rule = source?.rules().find(({ destination }) => destination === name);
  return rule && [source!, readRule(rule)];
}

/** The sample that the open bucket of its source would add to a series now. */
export function latestOf(keys: KeyLookup, series: PagedSeries): Sample | undefined {
  const [, rule] = sourceOf(keys, series) ?? [];
  if (rule === undefined) return undefined;
  const { open, aggregator } = rule;
  if (!open?.hasSamplesFor(aggregator)) return undefined;
  return { time: Math.max(0, open.start), value: open.valueOf(aggregator) };
}

/** Calls `update` for each rule in effect and stores the rule. It deletes the other rules. */
function updateRules(
  context: DataContext,
  series: PagedSeries,
  update: (rule: Rule, destination: PagedSeries) => void,
): void {
  for (const stored of series.rules()) {
    const destination = destinationOf(context, series, stored.destination);
    if (destination === undefined) series.deleteRule(stored.position, stored.destination);
    else {
      // Count this as an access to the destination, even while its bucket is still open.
      context.ops.find(context.db, stored.destination);
      const rule = readRule(stored);
      update(rule, destination);
      series.putRule(toStoredRule(rule));
    }
  }
}

function writeTo(context: DataContext, destination: PagedSeries, { time, value }: Sample): void {
  if (time < destination.oldestKeptTime) return;
  destination.upsert(time, value, () => value);
  context.notify("module", "ts.add:dest", destination.name);
}

/** Applies the rules to a sample that was appended. */
export function compactAppended(context: DataContext, series: PagedSeries, sample: Sample): void {
  const isNumber = !Number.isNaN(sample.value);
  updateRules(context, series, (rule, destination) => {
    const { open: previous, aggregator, durationMs } = rule;
    const start = bucketStart(rule, sample.time);
    if (previous !== undefined && previous.start !== start) {
      if (previous.hasSamplesFor(aggregator)) {
        const value = aggregator === "twa"
          ? previous.timeWeightedAverage(isNumber ? sample : undefined, previous.start + durationMs)
          : previous.valueOf(aggregator);
        writeTo(context, destination, { time: Math.max(0, previous.start), value });
      }
      if (previous.count > 0) rule.before = { time: previous.lastTime, value: previous.last };
    }
    const open = previous?.start === start ? previous : new Bucket(start);
    rule.open = open;
    open.add(sample.time, sample.value, context.version);
    if (isNumber && open.count === 1) extendOpenBucket(rule);
  });
}

/** Makes the integral of the open bucket begin at its start. */
function extendOpenBucket({ open, before, aggregator }: Rule): void {
  if (aggregator === "twa" && before !== undefined && open !== undefined && open.count > 0) {
    open.extendBack(before, open.start);
  }
}

/** Recomputes the affected buckets after the samples in the time range `changed` have changed. */
export function recompact(
  context: DataContext,
  series: PagedSeries,
  changed: readonly [from: number, to: number],
): void {
  const scanner = new Scanner(unslicedContext(context, (bytes) => context.hold(bytes)), series);
  updateRules(context, series, (rule, destination) => {
    const { aggregator, durationMs } = rule;
    const grid: Aggregation = {
      ...rule,
      aggregators: [aggregator],
      reportOffsetMs: 0,
      reportsEmpty: false,
    };
    let [from, to] = changed;
    if (aggregator === "twa") {
      // The interpolation to the neighbouring samples has changed too.
      const before = runToCompletion(scanner.nearest(from - 1, /* isBefore */ true));
      if (before !== undefined && bucketStart(rule, before.time) >= series.oldestKeptTime) {
        from = before.time;
      }
      to = runToCompletion(scanner.nearest(to + 1, /* isBefore */ false))?.time ?? to;
    }
    const newestStart = series.isEmpty ? -Infinity : bucketStart(rule, series.lastTime);
    const oldOpenStart = rule.open?.start ?? newestStart;
    from = bucketStart(rule, from);
    to = bucketStart(rule, Math.min(to, TIME_MAX)) + durationMs - 1;
    const range = { isReverse: false, count: Infinity };
    if (to >= oldOpenStart) {
      const [open] = series.isEmpty
        ? []
        : runToCompletion(scanner.buckets({ ...range, from: newestStart, to: TIME_MAX }, grid));
      rule.open = open;
      rule.before = open && aggregator === "twa"
        ? runToCompletion(scanner.nearest(newestStart - 1, /* isBefore */ true))
        : undefined;
      extendOpenBucket(rule);
      // A deletion may have opened an earlier bucket again.
      if (open !== undefined) from = Math.min(from, newestStart);
    }
    // Read beyond the last bucket's end, because otherwise its row would not cover the whole
    // bucket.
    const rows = runToCompletion(scanner.rows({ ...range, from, to: to + 1, aggregation: grid }));
    const closedTimes = rows.times.filter((time) => time <= to && time < Math.max(0, newestStart));
    const deleteUpTo = Math.min(to, oldOpenStart - 1);
    // A single bucket that still has a row is only overwritten. Otherwise some may be empty now.
    const mayBeEmptied = closedTimes.length !== 1 || from + durationMs <= deleteUpTo;
    if (mayBeEmptied && deleteUpTo >= 0) {
      const deletedCount = destination.deleteRange(Math.max(0, from), deleteUpTo);
      if (deletedCount > 0) context.notify("module", "ts.del:dest", destination.name);
    }
    for (const [at, time] of closedTimes.entries()) {
      writeTo(context, destination, { time, value: rows.values[at] });
    }
  });
}

/** Removes all rules from a copied series, because a copy is neither a source nor a destination. */
export function dropRules({ ops, version }: DataContext, db: number, key: Bytes): void {
  if (version < SINCE.copiesWithoutRules) return;
  const series = ops.collection(db, key, TIME_SERIES)!;
  for (const { position, destination } of series.rules()) series.deleteRule(position, destination);
  if (series.source !== undefined) series.setSource(undefined);
}

/** Updates the active rules of a renamed series to its new name, and deletes inactive rules. */
export function renameInRules(context: DataContext, from: Bytes, to: Bytes): void {
  const series = seriesAt(context, to)!;
  // A series that was restored in parts has the rules of its new name.
  const dropsInactive = context.version >= SINCE.copiesWithoutRules && !from.includes(PARTS_SUFFIX);
  for (const { position, destination } of series.rules()) {
    const other = destination === to ? undefined : seriesAt(context, destination);
    if (other?.source === from) other.setSource(to);
    else if (dropsInactive) series.deleteRule(position, destination);
  }
  const key = series.source;
  const source = key === undefined || key === to ? undefined : seriesAt(context, key);
  const rules = source?.rules() ?? [];
  const rule = rules.find(({ destination }) => destination === from);
  if (source === undefined || rule === undefined) {
    if (dropsInactive && key !== undefined) series.setSource(undefined);
    return;
  }
  for (const { position, destination } of rules) {
    if (destination === from || destination === to) source.deleteRule(position, destination);
  }
  source.putRule({ ...rule, destination: to });
}

/** The length of buckets. */
export function parseDuration(text: Bytes): number {
  const durationMs = parseOffset(text) ?? refuse("Couldn't parse AGGREGATION");
  if (durationMs <= 0) refuse("bucketDuration must be greater than zero");
  return Math.min(durationMs, TIME_MAX + 1);
}

/** TS.CREATERULE source destination AGGREGATION aggregator bucketDuration [alignTimestamp] */
export function createRule(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, from, to, keyword, name, duration, align = "0"] = argv;
  if (argv.length < 6 || argv.length > 7 || optionName(keyword) !== "aggregation") {
    return wrongArity("ts.createrule");
  }
  if (name.includes(",")) refuse("CREATERULE requires exactly one aggregation type");
  const aggregator = parseAggregator(name) ?? refuse("Unknown aggregation type");
  const durationMs = parseDuration(duration);
  const alignment = parseBound(align) ?? refuse("Couldn't parse alignTimestamp");
  if (from === to) refuse("the source key and destination key should be different");
  const source = existingSeries(context, from);
  if (sourceOf(context, source)) refuse("the source key already has a source rule");
  const destination = existingSeries(context, to);
  if (rulesOf(context, destination).length > 0) {
    refuse("the destination key already has a dst rule");
  }
  if (sourceOf(context, destination)) refuse("the destination key already has a src rule");
  // Delete the rules that are no longer in effect.
  updateRules(context, source, () => {});
  const position = (source.rules().at(-1)?.position ?? 0) + 1;
  const grid = { aggregator, durationMs, alignment };
  source.putRule(
    toStoredRule({ ...grid, position, destination: to, open: undefined, before: undefined }),
  );
  destination.setSource(from);
  context.notify("module", "ts.createrule:src", from);
  context.notify("module", "ts.createrule:dest", to);
  return OK;
}

/** TS.DELETERULE source destination */
export function deleteRule(context: DataContext, [, from, to]: readonly Bytes[]): Reply {
  const source = existingSeries(context, from);
  const destination = existingSeries(context, to);
  const rule = rulesOf(context, source).find((rule) => rule.destination === to) ??
    refuse("compaction rule does not exist");
  source.deleteRule(rule.position, to);
  destination.setSource(undefined);
  context.notify("module", "ts.deleterule:src", from);
  context.notify("module", "ts.deleterule:dest", to);
  return OK;
}
