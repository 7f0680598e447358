/** The form of a series in the RDB files and dumps of RedisTimeSeries. */

import type { Bytes } from "../../base/bytes.ts";
import { littleEndian } from "../../base/fixed_integers.ts";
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
  unsignedFields,
} from "../rdb/module.ts";
import { BadDump, Reader } from "../rdb/reader.ts";
import { type RebuildStep, runsOf } from "../rdb/runs.ts";
import { writeDouble } from "../rdb/writer.ts";
import { CHUNK_BYTES_MAX, DEFAULT_SETTINGS, POLICIES, TIME_MAX } from "./arguments.ts";
import { AGGREGATORS, Bucket, bucketStart, type Sample } from "./bucket.ts";
import { readCompressed, writeCompressed } from "./gorilla.ts";
import { readRule, type Rule, toStoredRule } from "./rules.ts";

/** The versions of the format, by what they introduced. Redis 8.0 writes 8, and Redis 8.6 writes 9. */
const VERSION = {
  encodings: 1,
  chunks: 2,
  policies: 3,
  overflows: 4,
  alignment: 6,
  withoutResets: 7,
  ignore: 8,
  nan: 9,
} as const;
export const RDB_VERSION: number = VERSION.nan;

const UNCOMPRESSED = 1;
const COMPRESSED = 2;
const SAMPLE_BYTES = 16;
/**
 * `rebuild` splits a chunk into slices of at most this many samples. A chunk from Redis may have
 * millions, which would not fit into one part.
 */
const SLICE_SAMPLES = 1024;
/** The stored start of a rule's open bucket if the rule has seen no sample yet. */
const NO_BUCKET = 2n ** 64n - 1n;

/** A series' contents, detached from its key. */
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
  /** Throws TooMuchMemory if the running command may not use `bytes` of memory. */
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
  for (const rule of contents.rules) series.putRule(toStoredRule(rule));
  for (const samples of contents.chunks()) series.appendAll(samples);
}

/** Yields the series without samples first, then parts with chunks in Redis's compressed format. */
export function* rebuild(
  _key: Bytes,
  contents: SeriesContents,
  bytesMax: number,
): Generator<RebuildStep<SeriesContents>> {
  yield { first: { ...contents, sampleCount: 0, chunkCount: 0, chunks: () => [] } };
  function* slices(): Generator<Samples> {
    for (const { times, values } of contents.chunks()) {
      for (let at = 0; at < times.length; at += SLICE_SAMPLES) {
        const end = at + SLICE_SAMPLES;
        yield { times: times.slice(at, end), values: values.slice(at, end) };
      }
    }
  }
  for (const run of runsOf(slices(), bytesMax, ({ times }) => times.length * SAMPLE_BYTES)) {
    yield { part: run.map((samples) => writeCompressed(samples, /* sizeMin */ 0)).join("") };
  }
}

export function addPart(series: PagedSeries, reader: Reader): void {
  const chunks: Samples[] = [];
  let previousTime = series.isEmpty ? -1 : series.lastTime;
  let count = 0;
  while (!reader.isAtEnd) {
    const samples = readCompressed(reader)();
    count += samples.times.length;
    reader.need(count * SAMPLE_BYTES);
    checkTimes(samples.times, previousTime);
    previousTime = samples.times.at(-1) ?? previousTime;
    chunks.push(samples);
  }
  for (const samples of chunks) series.appendAll(samples);
}

export function* writeRdb(contents: SeriesContents): Generator<Bytes> {
  const { settings, labels, source, rules, last, chunkCount } = contents;
  const { retentionMs, chunkBytes, isCompressed, policy } = settings;
  yield stringField(contents.name) +
    unsignedFields([retentionMs, chunkBytes, isCompressed ? COMPRESSED : UNCOMPRESSED, last.time]) +
    doubleField(last.value) +
    unsignedFields([contents.sampleCount, policy, Number(source !== undefined)]) +
    (source === undefined ? "" : stringField(source)) +
    unsignedField(settings.ignoredMs) + doubleField(settings.ignoredChange) +
    unsignedField(labels.length) + labels.flat().map(stringField).join("") +
    unsignedField(rules.length) + rules.map(writeRule).join("") +
    unsignedField(Math.max(1, chunkCount));
  const write = isCompressed ? writeCompressed : writeUncompressed;
  if (chunkCount === 0) yield write({ times: [], values: [] }, chunkBytes);
  let bytes = 0;
  for (const samples of contents.chunks()) {
    const chunk = write(samples, /* sizeMin */ 0);
    // This form takes several times the space of the stored one.
    bytes += chunk.length;
    contents.need(bytes);
    yield chunk;
  }
}

function writeUncompressed({ times, values }: Samples, sizeMin: number): Bytes {
  const size = Math.max(sizeMin, times.length * SAMPLE_BYTES);
  const data = times.map((time, at) => littleEndian(time, 8) + writeDouble(values[at])).join("");
  return unsignedFields([times[0] ?? 0, times.length, size]) + stringFieldHead(size) +
    data.padEnd(size, "\0");
}

function writeRule({ destination, durationMs, alignment, aggregator, open }: Rule): Bytes {
  const bucket = open ?? new Bucket(0);
  const start = Math.max(0, bucket.start);
  const head = stringField(destination) + unsignedFields([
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
      // Redis stores the sum of the squared values, and `squares` is of deviations from `origin`.
      return doubles([sum, squares + origin * (2 * deviations + count * origin)]) +
        unsignedField(count);
    case "twa": {
      const end = open === undefined ? 0 : bucket.start + durationMs;
      const startsLate = Number(isEmpty || firstTime > start);
      return doubles([bucket.area]) + unsignedField(lastTime) +
        doubleField(isEmpty ? 0 : bucket.last) +
        unsignedFields([start, end, firstTime, lastTime, startsLate, count, 0]);
    }
    default:
      return doubles([bucket.valueOf(aggregator)]);
  }
}

function readRuleFields(reader: Reader, version: number, position: number): Rule {
  const unsigned = () => readUnsignedField(reader);
  const double = () => readDoubleField(reader);
  const destination = readStringField(reader);
  const grid = { durationMs: unsigned(), alignment: version >= VERSION.alignment ? unsigned() : 0 };
  const aggregator = AGGREGATORS[unsigned()];
  const start = unsigned();
  if (!aggregator || grid.durationMs === 0) throw new BadDump();
  const isOpen = start <= TIME_MAX;
  const bucket = new Bucket(isOpen ? bucketStart(grid, start) : 0);
  const hasSamples = version >= VERSION.nan ? unsigned() !== 0 : isOpen;
  // Whether an empty-bucket flag follows, which Redis writes in the format versions [from, to).
  // Without `readsAllModuleForms`, expect it in all versions before 9, as release 0.4.0 did.
  const hasFlag = (from: number, to: number) =>
    reader.readsAllModuleForms ? version >= from && version < to : version < VERSION.nan;
  const skipFlag = () => {
    if (hasFlag(VERSION.policies, VERSION.withoutResets)) unsigned();
  };
  // Most aggregators store no count. 1 marks the bucket as not empty.
  bucket.count = 1;
  switch (aggregator) {
    case "min":
    case "max":
    case "range":
      [bucket.max, bucket.min] = [double(), double()];
      if (hasFlag(0, VERSION.alignment)) readStringField(reader);
      break;
    case "avg":
      [bucket.sum, bucket.count] = [double(), double()];
      // After an overflow, Redis stores the mean instead of the sum.
      if (version >= VERSION.overflows && unsigned() !== 0) bucket.sum *= bucket.count;
      break;
    case "first":
    case "last":
      bucket.first = bucket.last = double();
      if (aggregator === "last") skipFlag();
      else if (version >= VERSION.policies) unsigned();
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
      // Of the seven numbers that follow, only the third is needed: see `writeRule`.
      bucket.firstTime = Array.from({ length: 7 }, unsigned)[2];
      break;
    case "sum":
      bucket.sum = double();
      skipFlag();
      break;
    default:
      [bucket.count, bucket.nanCount] = aggregator === "count" ? [double(), 0] : [0, double()];
      skipFlag();
  }
  let open: Bucket | undefined;
  if (isOpen) open = hasSamples ? bucket : new Bucket(bucket.start);
  return { ...grid, position, destination, aggregator, open, before: undefined };
}

function readUncompressed(reader: Reader): () => Samples {
  // The three fields are the first time, the number of samples, and the size of the buffer.
  const [, count] = [0, 1, 2].map(() => readUnsignedField(reader));
  const bytes = readStringField(reader);
  if (count * SAMPLE_BYTES > bytes.length) throw new BadDump();
  return () => {
    const data = new Reader(bytes);
    const samples: Samples = { times: [], values: [] };
    for (let left = count; left > 0; left--) {
      samples.times.push(data.littleEndian(4) + data.littleEndian(4) * 2 ** 32);
      samples.values.push(data.double());
    }
    return samples;
  };
}

/** The samples of the formats without chunks. */
function readSamples(reader: Reader): () => Samples {
  const samples: Samples = { times: [], values: [] };
  for (let left = readUnsignedField(reader); left > 0; left--) {
    samples.times.push(readUnsignedField(reader));
    samples.values.push(readDoubleField(reader));
    reader.need(samples.times.length * SAMPLE_BYTES);
  }
  return () => samples;
}

/** Throws BadDump unless the times ascend from after `previousTime`, up to TIME_MAX. */
function checkTimes(times: readonly number[], previousTime: number): void {
  for (const time of times) {
    if (time <= previousTime || time > TIME_MAX) throw new BadDump();
    previousTime = time;
  }
}

/** Throws BadDump, also for a time beyond TIME_MAX. */
export function readRdb(reader: Reader, version: number): SeriesContents {
  // False in earlier versions of the state machine, which reject some dumps that Redis loads.
  const { readsAllModuleForms: readsAll } = reader;
  if (version > RDB_VERSION || (version < VERSION.withoutResets && !readsAll)) throw new BadDump();
  const unsigned = () => readUnsignedField(reader);
  const text = () => readStringField(reader);
  const readList = <T>(read: (at: number) => T): T[] => {
    const items: T[] = [];
    for (let left = unsigned(); left > 0; left--) items.push(read(items.length));
    return items;
  };
  const hasChunks = version >= VERSION.chunks;
  const name = text();
  const retentionMs = unsigned();
  const chunkBytes = unsigned() * (hasChunks ? 1 : SAMPLE_BYTES);
  const flags = version >= VERSION.encodings ? unsigned() : UNCOMPRESSED;
  // The last sample and the count follow from the samples.
  if (hasChunks) {
    unsigned();
    readDoubleField(reader);
    unsigned();
  }
  const policy = (version >= VERSION.policies ? unsigned() : 0) || DEFAULT_SETTINGS.policy;
  if (policy >= POLICIES.length || (chunkBytes > CHUNK_BYTES_MAX && !readsAll)) throw new BadDump();
  const source = hasChunks && unsigned() !== 0 ? text() : undefined;
  const settings = {
    retentionMs: Math.min(retentionMs, TIME_MAX),
    chunkBytes: Math.min(chunkBytes, CHUNK_BYTES_MAX),
    isCompressed: (flags & UNCOMPRESSED) === 0,
    policy,
    ignoredMs: version >= VERSION.ignore ? Math.min(unsigned(), TIME_MAX) : 0,
    ignoredChange: version >= VERSION.ignore ? readDoubleField(reader) || 0 : 0,
  };
  const labels = readList((): Label => [text(), text()]);
  const rules = readList((at) => readRuleFields(reader, version, at));
  const decoders = hasChunks
    ? readList(() => (settings.isCompressed ? readCompressed : readUncompressed)(reader))
    : [readSamples(reader)];
  function* chunks(): Generator<Samples> {
    for (const decode of decoders) yield decode();
  }
  let last = { time: 0, value: 0 };
  let sampleCount = 0;
  for (const { times, values } of chunks()) {
    checkTimes(times, sampleCount === 0 ? -1 : last.time);
    if (times.length > 0) last = { time: times.at(-1)!, value: values.at(-1)! };
    sampleCount += times.length;
  }
  const counts = { sampleCount, chunkCount: decoders.length };
  return { name, settings, labels, source, rules, last, ...counts, chunks, need: () => {} };
}
