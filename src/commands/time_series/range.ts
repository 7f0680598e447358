/** Reads a range of one series, with filters and aggregation. */

import { lowerBound } from "../../base/arrays.ts";
import { type Samples } from "../../storage/time_series/chunk.ts";
import { type PagedSeries, TIME_SERIES } from "../../storage/time_series/series.ts";
import { COST, Outdated, type Task } from "../search/task.ts";
import { TIME_MAX } from "./arguments.ts";
import {
  type Aggregator,
  Bucket,
  bucketStart,
  type Grid,
  interpolate,
  type Sample,
} from "./bucket.ts";
import type { QueryContext } from "./reading.ts";

/** The approximate memory of a bucket. */
export const BUCKET_BYTES = 200;
/** The approximate memory of a value in a reply. */
const VALUE_BYTES = 120;

export interface Aggregation extends Grid {
  readonly aggregators: readonly Aggregator[];
  /** The offset from a bucket's start at which the bucket is reported. */
  readonly reportOffsetMs: number;
  readonly reportsEmpty: boolean;
}

export interface Range {
  readonly from: number;
  readonly to: number;
  readonly isReverse: boolean;
  /** The maximum number of rows. */
  readonly count: number;
  /** Only these times, in ascending order. */
  readonly times?: readonly number[];
  readonly values?: readonly [min: number, max: number];
  readonly aggregation?: Aggregation;
}

/** Each time has `width` values. The times are in the order of the reply. */
export interface Rows extends Samples {
  readonly width: number;
}

/** Receives a copy of a chunk, and the indexes [begin, end) to use. False ends the scan. */
type Visit = (samples: Samples, begin: number, end: number) => boolean;

/**
 * Reads one series for a query, in time slices. It ignores samples later than the one that was last
 * when the query began. After a pause it resumes by time, and it throws `Outdated` if the key now
 * holds another series.
 */
export class Scanner {
  readonly #context: QueryContext;
  #series: PagedSeries;
  readonly #identity: number;
  readonly #lastTime: number;
  /** With LATEST: the sample from the source's open bucket, which follows the stored samples. */
  readonly #latest: Sample | undefined;

  constructor(context: QueryContext, series: PagedSeries, latest?: Sample) {
    this.#context = context;
    this.#series = series;
    this.#identity = series.identity;
    this.#lastTime = series.isEmpty ? -1 : series.lastTime;
    this.#latest = latest !== undefined && latest.time > this.#lastTime ? latest : undefined;
  }

  /** Visits the chunks with samples from one time to another. Returns false if `visit` did. */
  *scan(from: number, to: number, isReverse: boolean, visit: Visit): Task<boolean> {
    const latest = this.#latest;
    const visitLatest = () =>
      latest === undefined || latest.time < from || latest.time > to ||
      visit({ times: [latest.time], values: [latest.value] }, 0, 1);
    if (isReverse && !visitLatest()) return false;
    let low = Math.max(from, this.#series.oldestKeptTime);
    let high = Math.min(to, this.#lastTime);
    while (low <= high) {
      const series = this.#series;
      const start = isReverse ? series.chunkUpTo(high) : series.chunkFor(low);
      if (start === undefined || start > high) break;
      const chunk = series.chunk(start);
      const { times } = chunk;
      if (!visit(chunk, lowerBound(times, low), lowerBound(times, high + 1))) return false;
      if (isReverse) high = start - 1;
      else low = series.chunkAfter(start) ?? Infinity;
      if (this.#context.shouldYield(COST.medium + times.length / 32)) yield* this.#pause();
    }
    return isReverse || visitLatest();
  }

  *#pause(): Task<void> {
    const { ops, db } = this.#context;
    yield;
    const series = ops.collection(db, this.#series.name, TIME_SERIES);
    if (series?.identity !== this.#identity) throw new Outdated();
    this.#series = series;
  }

  /** The nearest sample that is not NaN: at or after `time`, or with `isBefore` at or before it. */
  *nearest(time: number, isBefore: boolean): Task<Sample | undefined> {
    let found: Sample | undefined;
    const [from, to] = isBefore ? [0, time] : [time, TIME_MAX];
    yield* this.scan(from, to, isBefore, ({ times, values }, begin, end) => {
      for (let step = 0; step < end - begin && found === undefined; step++) {
        const at = isBefore ? end - 1 - step : begin + step;
        if (!Number.isNaN(values[at])) found = { time: times[at], value: values[at] };
      }
      return found === undefined;
    });
    return found;
  }

  /** Visits the samples of a range that pass its filters. */
  *#scanFiltered({ from, to, isReverse, times, values }: Range, visit: Visit): Task<void> {
    const onMatch: Visit = values === undefined ? visit : (samples, begin, end) => {
      let keptEnd = begin;
      for (let at = begin; at < end; at++) {
        const value = samples.values[at];
        if (!(value >= values[0] && value <= values[1])) continue;
        samples.times[keptEnd] = samples.times[at];
        samples.values[keptEnd++] = value;
      }
      return visit(samples, begin, keptEnd);
    };
    if (times === undefined) {
      yield* this.scan(from, to, isReverse, onMatch);
      return;
    }
    for (const time of isReverse ? times.toReversed() : times) {
      if (time < from || time > to) continue;
      const continues = yield* this.scan(time, time, isReverse, onMatch);
      if (!continues) return;
    }
  }

  /** The rows of a range. */
  *rows(range: Range): Task<Rows> {
    const { aggregation, isReverse, count } = range;
    if (aggregation !== undefined) return yield* this.#aggregatedRows(range, aggregation);
    const rows: Rows = { times: [], values: [], width: 1 };
    yield* this.#scanFiltered(range, ({ times, values }, begin, end) => {
      const rowCount = Math.min(end - begin, count - rows.times.length);
      this.#context.hold(rowCount * 2 * VALUE_BYTES);
      for (let step = 0; step < rowCount; step++) {
        const at = isReverse ? end - 1 - step : begin + step;
        rows.times.push(times[at]);
        rows.values.push(values[at]);
      }
      return rows.times.length < count;
    });
    return rows;
  }

  /** The buckets that have samples, in reply order, until they yield `range.count` rows. */
  *buckets(range: Range, aggregation: Aggregation): Task<Bucket[]> {
    const { durationMs, aggregators, reportsEmpty } = aggregation;
    const { version } = this.#context;
    const buckets: Bucket[] = [];
    const step = range.isReverse ? -1 : 1;
    let rowsLeft = range.count;
    yield* this.#scanFiltered(range, ({ times, values }, begin, end) => {
      let bucket = buckets.at(-1);
      for (let at = step > 0 ? begin : end - 1; at >= begin && at < end; at += step) {
        const time = times[at];
        if (bucket === undefined || time < bucket.start || time - bucket.start >= durationMs) {
          const isRow = bucket !== undefined && (reportsEmpty || hasRow(bucket, aggregators));
          if (isRow && --rowsLeft === 0) return false;
          this.#context.hold(BUCKET_BYTES);
          bucket = new Bucket(bucketStart(aggregation, time));
          buckets.push(bucket);
        }
        bucket.add(time, values[at], version);
      }
      return true;
    });
    return buckets;
  }

  *#aggregatedRows(range: Range, aggregation: Aggregation): Task<Rows> {
    const { durationMs, aggregators, reportsEmpty, reportOffsetMs } = aggregation;
    const { from, to, isReverse, count } = range;
    const rows: Rows = { times: [], values: [], width: aggregators.length };
    if (from > to) return rows;
    const buckets = yield* this.buckets(range, aggregation);
    const isWeighted = aggregators.includes("twa");
    const needsNeighbours = isWeighted || (reportsEmpty && aggregators.includes("last"));
    const neighbours = needsNeighbours ? yield* this.#neighbours(range, buckets, durationMs) : [];
    const step = isReverse ? -durationMs : durationMs;
    // The starts of the first and the last bucket to report. See `Gap` for "near" and "far".
    let start = buckets[0]?.start;
    let end = buckets.at(-1)?.start;
    if (reportsEmpty && isWeighted) {
      // An average can be interpolated up to the ends of the range.
      const hasNearSample = neighbours[0].near !== undefined;
      const hasFarSample = neighbours[buckets.length].far !== undefined;
      const [near, far] = (isReverse ? [to, from] : [from, to])
        .map((time) => bucketStart(aggregation, time));
      if (hasNearSample && (buckets.length > 0 || hasFarSample)) start = near;
      if (hasFarSample && start !== undefined) end = far;
    }
    if (start === undefined || end === undefined) return rows;
    for (let at = 0; (end - start) * step >= 0 && rows.times.length < count;) {
      const hasSamples: boolean = buckets[at]?.start === start;
      const bucket: Bucket = hasSamples ? buckets[at] : new Bucket(start);
      const near = neighbours[at]?.near;
      if (hasSamples) at++;
      const far = neighbours[at]?.far;
      if (reportsEmpty || hasRow(bucket, aggregators)) {
        this.#context.hold((1 + rows.width) * VALUE_BYTES);
        const [before, after] = isReverse ? [far, near] : [near, far];
        const frame = [Math.max(start, from), Math.min(start + durationMs, to)] as const;
        const average = isWeighted ? weightedAverage(bucket, frame, before, after) : 0;
        rows.times.push(Math.max(0, start) + reportOffsetMs);
        for (const aggregator of aggregators) {
          if (aggregator === "twa") rows.values.push(average);
          else if (aggregator !== "last" || bucket.count > 0) {
            rows.values.push(bucket.valueOf(aggregator));
          } else rows.values.push(before?.value ?? NaN);
        }
      }
      start = reportsEmpty ? start + step : buckets[at]?.start ?? end + step;
      if (this.#context.shouldYield()) yield* this.#pause();
    }
    return rows;
  }

  /**
   * For the gap before each bucket and after the last: the nearest numeric samples towards the
   * start of the reply, and towards its end.
   */
  *#neighbours(range: Range, buckets: readonly Bucket[], durationMs: number): Task<Gap[]> {
    const { isReverse, count } = range;
    let { from, to } = range;
    if (buckets.length >= count) {
      const { start } = buckets.at(-1)!;
      if (isReverse) from = Math.max(from, start);
      else to = Math.min(to, start + durationMs - 1);
    }
    const before = yield* this.nearest(from - 1, /* isBefore */ true);
    const after = yield* this.nearest(to + 1, /* isBefore */ false);
    const firstOf = ({ firstTime, first }: Bucket) => ({ time: firstTime, value: first });
    const lastOf = ({ lastTime, last }: Bucket) => ({ time: lastTime, value: last });
    const gaps: Gap[] = [{ near: isReverse ? after : before, far: undefined }];
    for (const [at, bucket] of buckets.entries()) {
      const near = bucket.count === 0 ? gaps[at].near : (isReverse ? firstOf : lastOf)(bucket);
      gaps.push({ near, far: undefined });
    }
    gaps[buckets.length].far = isReverse ? before : after;
    for (let at = buckets.length - 1; at >= 0; at--) {
      const bucket = buckets[at];
      gaps[at].far = bucket.count === 0 ? gaps[at + 1].far : (isReverse ? lastOf : firstOf)(bucket);
    }
    return gaps;
  }
}

/**
 * The numeric samples around a gap between buckets. `near` is the one towards the start of the
 * reply, and `far` the one towards its end.
 */
interface Gap {
  near: Sample | undefined;
  far: Sample | undefined;
}

function hasRow(bucket: Bucket, aggregators: readonly Aggregator[]): boolean {
  return aggregators.some((aggregator) => bucket.hasSamplesFor(aggregator));
}

/** The average over a frame of time, with lines to the samples around the bucket. */
function weightedAverage(
  bucket: Bucket,
  [from, to]: readonly [number, number],
  before: Sample | undefined,
  after: Sample | undefined,
): number {
  if (bucket.count > 0) {
    if (before !== undefined) bucket.extendBack(before, from);
    return bucket.timeWeightedAverage(after, to);
  }
  if (before === undefined || after === undefined) return NaN;
  return (interpolate(before, after, from) + interpolate(before, after, to)) / 2;
}
