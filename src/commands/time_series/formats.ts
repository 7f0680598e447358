/** The form of a series in the RDB files and dumps of RedisTimeSeries. */

import type { Bytes } from "../../base/bytes.ts";
import { littleEndian } from "../../base/little_endian.ts";
import type { Samples } from "../../storage/time_series/chunk.ts";
import type { Label, PagedSeries, SeriesSettings } from "../../storage/time_series/series.ts";
import {
  doubleField,
  readDoubleField,
  readStringField,
  readUnsignedField,
  stringField,
  stringFieldHead,
  unsignedField,
} from "../rdb/module.ts";
import { BadDump, Reader } from "../rdb/reader.ts";
import { writeDouble } from "../rdb/writer.ts";
import { DEFAULT_SETTINGS, POLICIES, TIME_MAX } from "./arguments.ts";
import { AGGREGATORS, Bucket, bucketStart, type Sample } from "./bucket.ts";
import { readCompressed, writeCompressed } from "./gorilla.ts";
import { readRule, type Rule, storedRule } from "./rules.ts";

/** The versions of RedisTimeSeries 1.8, of 1.12 with IGNORE, and of Redis 8.6 with NaN. */
const VERSION_MIN = 7;
const VERSION_IGNORE = 8;
export const RDB_VERSION = 9;

const UNCOMPRESSED = 1;
const COMPRESSED = 2;
const SAMPLE_BYTES = 16;
/** The start of the open bucket before the first sample. */
const NO_BUCKET = 2n ** 64n - 1n;

/** A series apart from its key. */
export interface SeriesContents {
  readonly name: Bytes;
  readonly settings: SeriesSettings;
  readonly labels: readonly Label[];
  readonly source: Bytes | undefined;
  readonly rules: readonly Rule[];
  readonly last: Sample;
  readonly sampleCount: number;
  readonly chunkCount: number;
  /** The samples, a chunk at a time. */
  chunks(): Iterable<Samples>;
  /** Throws TooMuchMemory if the running command may not hold so much. */
  need(bytes: number): void;
}

export function contentsOf(series: PagedSeries): SeriesContents {
  return {
    name: series.name,
    settings: series.settings,
    labels: series.labels(),
    source: series.source,
    rules: series.rules().map(readRule),
    last: { time: series.lastTime, value: series.lastValue },
    sampleCount: series.storedCount,
    chunkCount: series.chunkCount,
    *chunks() {
      for (let at = series.chunkAfter(-1); at !== undefined; at = series.chunkAfter(at)) {
        yield series.chunk(at);
      }
    },
    need: (bytes) => series.work.memory.need(bytes),
  };
}

export function fill(series: PagedSeries, contents: SeriesContents): void {
  series.create(contents.settings, contents.labels);
  if (contents.source !== undefined) series.setSource(contents.source);
  for (const rule of contents.rules) series.putRule(storedRule(rule));
  for (const samples of contents.chunks()) series.appendAll(samples);
}

export function* writeRdb(contents: SeriesContents): Generator<Bytes> {
  const { settings, labels, source, rules, last, chunkCount } = contents;
  const { retentionMs, chunkBytes, isCompressed, policy } = settings;
  yield stringField(contents.name) +
    unsigneds([retentionMs, chunkBytes, isCompressed ? COMPRESSED : UNCOMPRESSED, last.time]) +
    doubleField(last.value) +
    unsigneds([contents.sampleCount, policy, Number(source !== undefined)]) +
    (source === undefined ? "" : stringField(source)) +
    unsignedField(settings.ignoredMs) + doubleField(settings.ignoredChange) +
    unsignedField(labels.length) + labels.flat().map(stringField).join("") +
    unsignedField(rules.length) + rules.map(writeRule).join("") +
    unsignedField(Math.max(1, chunkCount));
  const write = isCompressed ? writeCompressed : writeUncompressed;
  if (chunkCount === 0) yield write({ times: [], values: [] }, chunkBytes);
  let bytes = 0;
  for (const samples of contents.chunks()) {
    const chunk = write(samples, 0);
    // This form takes several times the space of the stored one.
    contents.need(bytes += chunk.length);
    yield chunk;
  }
}

function unsigneds(values: readonly (number | bigint)[]): Bytes {
  return values.map(unsignedField).join("");
}

function writeUncompressed({ times, values }: Samples, sizeMin: number): Bytes {
  const size = Math.max(sizeMin, times.length * SAMPLE_BYTES);
  const data = times.map((time, at) => littleEndian(time, 8) + writeDouble(values[at])).join("");
  return unsigneds([times[0] ?? 0, times.length, size]) + stringFieldHead(size) +
    data.padEnd(size, "\0");
}

function writeRule({ destination, durationMs, alignment, aggregator, open }: Rule): Bytes {
  const bucket = open ?? new Bucket(0);
  const start = Math.max(0, bucket.start);
  const head = stringField(destination) + unsigneds([
    durationMs,
    alignment,
    AGGREGATORS.indexOf(aggregator),
    open === undefined ? NO_BUCKET : start,
    Number(bucket.hasSamplesFor(aggregator)),
  ]);
  const { count, sum, origin, deviations, squares, firstTime, lastTime } = bucket;
  const isEmpty = count === 0;
  const doubles = (values: readonly number[]) => head + values.map(doubleField).join("");
  switch (aggregator) {
    case "min":
    case "max":
    case "range":
      return doubles([
        Math.max(bucket.max, -Number.MAX_VALUE),
        Math.min(bucket.min, Number.MAX_VALUE),
      ]);
    case "avg":
      return doubles([sum, count]) + unsignedField(0);
    case "first":
      return doubles([isEmpty ? 0 : bucket.first]) + unsignedField(Number(isEmpty));
    case "std.p":
    case "std.s":
    case "var.p":
    case "var.s":
      return doubles([sum, squares + origin * (2 * deviations + count * origin)]) +
        unsignedField(count);
    case "twa":
      return doubles([bucket.area]) + unsignedField(lastTime) +
        doubleField(isEmpty ? 0 : bucket.last) +
        unsigneds([
          start,
          open === undefined ? 0 : bucket.start + durationMs,
          firstTime,
          lastTime,
        ]) +
        unsigneds([Number(isEmpty || firstTime > start), count, 0]);
    default:
      return doubles([bucket.valueOf(aggregator)]);
  }
}

function readRuleFields(reader: Reader, version: number, position: number): Rule {
  const [unsigned, double] = [() => readUnsignedField(reader), () => readDoubleField(reader)];
  const destination = readStringField(reader);
  const grid = { durationMs: unsigned(), alignment: unsigned() };
  const [aggregator, start] = [AGGREGATORS[unsigned()], unsigned()];
  if (!aggregator || grid.durationMs === 0) throw new BadDump();
  const isOpen = start <= TIME_MAX;
  const bucket = new Bucket(isOpen ? bucketStart(grid, start) : 0);
  const hasSamples = version >= RDB_VERSION ? unsigned() !== 0 : isOpen;
  bucket.count = 1;
  switch (aggregator) {
    case "min":
    case "max":
    case "range":
      [bucket.max, bucket.min] = [double(), double()];
      if (version < RDB_VERSION) readStringField(reader);
      break;
    case "avg":
      [bucket.sum, bucket.count] = [double(), double()];
      // After an overflow it has the mean.
      if (unsigned() !== 0) bucket.sum *= bucket.count;
      break;
    case "first":
    case "last":
      bucket.first = bucket.last = double();
      if (aggregator === "first" || version < RDB_VERSION) unsigned();
      break;
    case "std.p":
    case "std.s":
    case "var.p":
    case "var.s":
      [bucket.sum, bucket.squares, bucket.count] = [double(), double(), unsigned()];
      bucket.deviations = bucket.sum;
      break;
    case "twa":
      [bucket.area, bucket.lastTime, bucket.last] = [double(), unsigned(), double()];
      bucket.firstTime = [0, 1, 2, 3, 4, 5, 6].map(unsigned)[2];
      break;
    case "sum":
      bucket.sum = double();
      if (version < RDB_VERSION) unsigned();
      break;
    default:
      [bucket.count, bucket.nans] = aggregator === "count" ? [double(), 0] : [0, double()];
      if (version < RDB_VERSION) unsigned();
  }
  const open = !isOpen ? undefined : hasSamples ? bucket : new Bucket(bucket.start);
  return { ...grid, position, destination, aggregator, open, before: undefined };
}

function readUncompressed(reader: Reader): () => Samples {
  const [, count] = [0, 1, 2].map(() => readUnsignedField(reader));
  const bytes = readStringField(reader);
  if (count * SAMPLE_BYTES > bytes.length) throw new BadDump();
  return () => {
    const data = new Reader(bytes);
    const samples: Samples = { times: [], values: [] };
    for (let left = count; left > 0; left--) {
      samples.times.push(data.little(4) + data.little(4) * 2 ** 32);
      samples.values.push(data.double());
    }
    return samples;
  };
}

/** Throws BadDump, also for a time beyond TIME_MAX. */
export function readRdb(reader: Reader, version: number): SeriesContents {
  if (version < VERSION_MIN || version > RDB_VERSION) throw new BadDump();
  const [unsigned, text] = [() => readUnsignedField(reader), () => readStringField(reader)];
  const several = <T>(read: (at: number) => T): T[] => {
    const items: T[] = [];
    for (let left = unsigned(); left > 0; left--) items.push(read(items.length));
    return items;
  };
  const [name, retentionMs, chunkBytes, flags] = [text(), unsigned(), unsigned(), unsigned()];
  const last = { time: unsigned(), value: readDoubleField(reader) };
  const [sampleCount, policy] = [unsigned(), unsigned() || DEFAULT_SETTINGS.policy];
  if (policy >= POLICIES.length || chunkBytes > 2 ** 20) throw new BadDump();
  const source = unsigned() === 0 ? undefined : text();
  const settings = {
    retentionMs: Math.min(retentionMs, TIME_MAX),
    chunkBytes,
    isCompressed: (flags & UNCOMPRESSED) === 0,
    policy,
    ignoredMs: version >= VERSION_IGNORE ? Math.min(unsigned(), TIME_MAX) : 0,
    ignoredChange: version >= VERSION_IGNORE ? readDoubleField(reader) || 0 : 0,
  };
  const labels = several((): Label => [text(), text()]);
  const rules = several((at) => readRuleFields(reader, version, at));
  const decoders = several(() =>
    (settings.isCompressed ? readCompressed : readUncompressed)(reader)
  );
  function* chunks(): Generator<Samples> {
    for (const decode of decoders) yield decode();
  }
  let before = -1;
  for (const { times } of chunks()) {
    for (const time of times) {
      if (time <= before || time > TIME_MAX) throw new BadDump();
      before = time;
    }
  }
  const counts = { sampleCount, chunkCount: decoders.length };
  return { name, settings, labels, source, rules, last, ...counts, chunks, need: () => {} };
}
