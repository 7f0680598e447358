import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import { optionName } from "../parse.ts";

/** The aggregators, at the numbers that RDB files give them. */
export const AGGREGATORS = [
  "",
  "min",
  "max",
  "sum",
  "avg",
  "count",
  "first",
  "last",
  "range",
  "std.p",
  "std.s",
  "var.p",
  "var.s",
  "twa",
  "countnan",
  "countall",
] as const;
export type Aggregator = Exclude<typeof AGGREGATORS[number], "">;

export interface Sample {
  readonly time: number;
  readonly value: number;
}

/** A division of time into buckets of length `durationMs`, one of which begins at `alignment`. */
export interface Grid {
  readonly durationMs: number;
  readonly alignment: number;
}

export function parseAggregator(text: Bytes): Aggregator | undefined {
  const name = optionName(text);
  return AGGREGATORS.find((each): each is Aggregator => each === name && each !== "");
}

/** The start of the bucket of a time. It is negative if the bucket begins before the time 0. */
export function bucketStart({ durationMs, alignment }: Grid, time: number): number {
  const offset = (time - alignment) % durationMs;
  return time - (offset < 0 ? offset + durationMs : offset);
}

/** The value at a time on the line between two samples. */
export function interpolate(before: Sample, after: Sample, time: number): number {
  return before.value +
    (after.value - before.value) * (time - before.time) / (after.time - before.time);
}

/** Scales a sum of up to 2^53 doubles into the range of a double. */
const SUM_SCALE = 2 ** -53;

/** The state that the aggregators need for the samples in one bucket. */
export class Bucket {
  start: number;
  /**
   * The number of samples that are not NaN. Except for `nanCount`, all fields cover only these
   * samples.
   */
  count = 0;
  /** The number of NaN samples. */
  nanCount = 0;
  sum = 0;
  min = Infinity;
  max = -Infinity;
  /**
   * The first value that was added. The variance is computed from the deviations from this value,
   * which loses less precision than summing the squares of the values.
   */
  origin = 0;
  /** The sum of the deviations from `origin`. */
  deviations = 0;
  /** The sum of the squared deviations from `origin`. */
  squares = 0;
  firstTime = 0;
  first = NaN;
  lastTime = 0;
  last = NaN;
  /** The integral from `firstTime` to `lastTime`. */
  area = 0;
  /** The sum times SUM_SCALE, once `sum` has overflowed. */
  scaledSum: number | undefined;

  constructor(start: number) {
    this.start = start;
  }

  /** Adds a sample, which must be later than all others or earlier than all others. */
  add(time: number, value: number, version: number): void {
    if (Number.isNaN(value)) {
      this.nanCount++;
      return;
    }
    this.count++;
    if (this.count === 1) {
      this.firstTime = this.lastTime = time;
      this.first = this.last = this.origin = value;
    } else if (time >= this.lastTime) {
      this.area += (this.last + value) * (time - this.lastTime) / 2;
      this.lastTime = time;
      this.last = value;
    } else {
      this.area += (this.first + value) * (this.firstTime - time) / 2;
      this.firstTime = time;
      this.first = value;
    }
    const sum = this.sum + value;
    if (!Number.isFinite(sum) && version >= SINCE.largeAverages) {
      this.scaledSum = (this.scaledSum ?? this.sum * SUM_SCALE) + value * SUM_SCALE;
    }
    this.sum = sum;
    if (value < this.min) this.min = value;
    if (value > this.max) this.max = value;
    const deviation = value - this.origin;
    this.deviations += deviation;
    this.squares += deviation * deviation;
  }

  /** Extends the integral back to `time`, along the line from the sample before the bucket. */
  extendBack(before: Sample, time: number): void {
    const value = interpolate(before, { time: this.firstTime, value: this.first }, time);
    this.area += (value + this.first) * (this.firstTime - time) / 2;
    this.firstTime = time;
  }

  /** The time-weighted average, up to `time` if there is a sample after the bucket. */
  timeWeightedAverage(after: Sample | undefined, time: number): number {
    let { area, lastTime } = this;
    if (after !== undefined) {
      const value = interpolate({ time: lastTime, value: this.last }, after, time);
      area += (this.last + value) * (time - lastTime) / 2;
      lastTime = time;
    }
    return lastTime === this.firstTime ? this.last : area / (lastTime - this.firstTime);
  }

  /** Whether the bucket has a sample that the aggregator counts. */
  hasSamplesFor(aggregator: Aggregator): boolean {
    if (aggregator === "countnan") return this.nanCount > 0;
    return this.count + (aggregator === "countall" ? this.nanCount : 0) > 0;
  }

  valueOf(aggregator: Aggregator): number {
    const { count } = this;
    if (aggregator === "count") return count;
    if (aggregator === "countnan") return this.nanCount;
    if (aggregator === "countall") return count + this.nanCount;
    if (aggregator === "sum") return this.sum;
    if (count === 0) return NaN;
    switch (aggregator) {
      case "avg":
        if (this.scaledSum === undefined) return this.sum / count;
        return this.scaledSum / count / SUM_SCALE;
      case "range":
        return this.max - this.min;
      case "twa":
        return this.timeWeightedAverage(undefined, 0);
      case "var.p":
      case "var.s":
        return this.#variance(aggregator === "var.s");
      case "std.p":
      case "std.s":
        return Math.sqrt(this.#variance(aggregator === "std.s"));
      default:
        return this[aggregator];
    }
  }

  #variance(isOfSample: boolean): number {
    const { count, deviations, squares } = this;
    if (count === 1) return 0;
    return Math.max(0, squares - deviations * deviations / count) / (count - Number(isOfSample));
  }

  /** The fields as a rule stores them. */
  get numbers(): number[] {
    return [
      this.start,
      this.count,
      this.nanCount,
      this.sum,
      this.min,
      this.max,
      this.origin,
      this.deviations,
      this.squares,
      this.firstTime,
      this.first,
      this.lastTime,
      this.last,
      this.area,
      ...this.scaledSum === undefined ? [] : [this.scaledSum],
    ];
  }

  static fromNumbers(numbers: readonly number[]): Bucket {
    const bucket = new Bucket(numbers[0]);
    [
      ,
      bucket.count,
      bucket.nanCount,
      bucket.sum,
      bucket.min,
      bucket.max,
      bucket.origin,
      bucket.deviations,
      bucket.squares,
      bucket.firstTime,
      bucket.first,
      bucket.lastTime,
      bucket.last,
      bucket.area,
      bucket.scaledSum,
    ] = numbers;
    return bucket;
  }
}
