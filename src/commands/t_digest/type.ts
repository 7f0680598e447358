import type { Bytes } from "../../base/bytes.ts";
import { DoubleReply, OK, type Reply, wrongArity } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { DESTINATION_AND_SOURCES } from "../command_docs/arguments.ts";
import { fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import type { DataRun } from "../define.ts";
import type { ModuleType } from "../module_type.ts";
import { formatShortDouble, parseDouble } from "../numbers/double.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName, parseOffset } from "../parse.ts";
import { doubleField, readDoubleField, readUnsignedField, unsignedFields } from "../rdb/module.ts";
import { BadDump, type Reader } from "../rdb/reader.ts";
import { runsOf } from "../rdb/runs.ts";
import { newSketch, notifyChange, redisBloomTraits, sketchAt } from "../sketches.ts";
import { commandsOfType, FAST_IN_MODULE, namedValues, reads, writes } from "../type_commands.ts";
import {
  capacityOf,
  CENTROID_BYTES,
  COMPRESSION_MAX,
  Digest,
  EFFECTIVE_COMPRESSION_MAX,
  redisCapacityOf,
} from "./digest.ts";
import {
  type Centroid,
  compressCentroids,
  cumulativeFraction,
  type Distribution,
  quantile,
  totalWeight,
  trimmedMean,
} from "./estimates.ts";

const TYPE = "TDIS-TYPE";
const DEFAULT_COMPRESSION = 100;
/** The number of centroids that an estimate passes for one unit of work. */
const CENTROIDS_PER_UNIT = 8;
/** What RedisBloom reports as the memory of a t-digest besides its centroids. */
const REDIS_HEADER_BYTES = 80;

interface Contents {
  readonly compression: number;
  readonly min: number;
  readonly max: number;
  readonly compressions: number;
  readonly centroids: readonly Centroid[];
}

function refuse(text: Bytes): never {
  fail(`T-Digest: ${text}`);
}

function existingDigest(context: DataContext, key: Bytes): Digest {
  return new Digest(sketchAt(context, key, TYPE) ?? refuse("key does not exist"));
}

function numberOf(text: Bytes, name: string): number {
  return parseDouble(text) ?? refuse(`error parsing ${name}`);
}

function double(value: number): Reply {
  return new DoubleReply(Number.isNaN(value) ? "nan" : formatShortDouble(value));
}

function parseCompression({ version }: DataContext, text: Bytes): number {
  const compression = parseOffset(text) ?? refuse("error parsing compression parameter");
  if (compression <= 0) refuse("compression parameter needs to be a positive integer");
  const max = version < SINCE.moduleArguments ? EFFECTIVE_COMPRESSION_MAX : COMPRESSION_MAX;
  if (compression > max) refuse(`compression parameter may be at most ${max}`);
  return compression;
}

/** TDIGEST.CREATE key [COMPRESSION compression] */
function create(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length !== 2 && argv.length !== 4) return wrongArity("tdigest.create");
  if (sketchAt(context, argv[1], TYPE) !== undefined) refuse("key already exists");
  if (argv.length === 4 && optionName(argv[2]) !== "compression") refuse("wrong keyword");
  const compression = argv.length === 4 ? parseCompression(context, argv[3]) : DEFAULT_COMPRESSION;
  Digest.create(newSketch(context, argv[1], TYPE), compression);
  notifyChange(context, argv);
  return OK;
}

function saveAndAnnounce(context: DataContext, argv: readonly Bytes[], digest: Digest): Reply {
  digest.save();
  notifyChange(context, argv);
  return OK;
}

/** TDIGEST.RESET key */
function reset(context: DataContext, argv: readonly Bytes[]): Reply {
  const digest = existingDigest(context, argv[1]);
  digest.reset();
  return saveAndAnnounce(context, argv, digest);
}

/** TDIGEST.ADD key value [value ...] */
function add(context: DataContext, argv: readonly Bytes[]): Reply {
  const digest = existingDigest(context, argv[1]);
  digest.add(
    argv.slice(2).map((text) => {
      const mean = numberOf(text, "val parameter");
      if (!Number.isFinite(mean)) refuse("val parameter needs to be a finite number");
      return { mean, weight: 1 };
    }),
  );
  return saveAndAnnounce(context, argv, digest);
}

/** TDIGEST.MERGE destination numkeys source [source ...] [COMPRESSION compression] [OVERRIDE] */
function merge(context: DataContext, argv: readonly Bytes[]): Reply {
  const found = sketchAt(context, argv[1], TYPE);
  const keyCount = parseOffset(argv[2]) ?? refuse("error parsing numkeys");
  if (keyCount <= 0) refuse("numkeys needs to be a positive integer");
  if (keyCount > argv.length - 3) return wrongArity("tdigest.merge");
  let compression: number | undefined;
  let overrides = false;
  // RedisBloom ignores unknown arguments if a valid option is present.
  const isLenient = context.version >= SINCE.moduleArguments &&
    argv.slice(3 + keyCount).some((arg) => /^(compression|override)$/i.test(arg));
  for (const parser = new OptionParser(argv, 3 + keyCount); !parser.isDone;) {
    if (parser.accept("override")) overrides = true;
    else if (parser.accept("compression")) {
      if (parser.isDone) fail(wrongArity("tdigest.merge"));
      compression = parseCompression(context, parser.take());
    } else if (isLenient) parser.skip();
    else refuse("wrong keyword");
  }
  const sources = argv.slice(3, 3 + keyCount).map((key) => existingDigest(context, key));
  const keptDestination = found === undefined || overrides ? [] : [new Digest(found)];
  compression ??= keptDestination[0]?.compression ??
    sources.reduce((most, source) => Math.max(most, source.compression), 0);
  const parts = [...keptDestination, ...sources].flatMap((source) => {
    const distribution = source.distribution();
    // As an object, a centroid takes about four times its stored size.
    context.hold((distribution?.centroids.length ?? 0) * 4 * CENTROID_BYTES);
    return distribution ?? [];
  });
  if (parts.reduce((sum, { total }) => sum + total, 0) > Number.MAX_SAFE_INTEGER) {
    refuse("overflow detected");
  }
  const digest = found === undefined
    ? Digest.create(newSketch(context, argv[1], TYPE), compression)
    : new Digest(found);
  digest.reset();
  digest.compression = compression;
  for (const { centroids, min, max } of parts) {
    digest.add(centroids);
    digest.widenRange(min, max);
  }
  return saveAndAnnounce(context, argv, digest);
}

/** A command that answers for each argument. An empty digest answers `ifEmpty`. */
function estimateHandler(
  parse: (text: Bytes) => number,
  estimate: (distribution: Distribution, argument: number) => Reply,
  ifEmpty: Reply = double(NaN),
): DataRun {
  return (context, argv) => {
    const digest = existingDigest(context, argv[1]);
    const numbers = argv.slice(2).map(parse);
    const distribution = digest.distribution();
    if (distribution === undefined) return numbers.map(() => ifEmpty);
    context.ops.work.spend(numbers.length * distribution.centroids.length / CENTROIDS_PER_UNIT);
    return numbers.map((number) => estimate(distribution, number));
  };
}

const quantiles = estimateHandler((text) => {
  const fraction = numberOf(text, "quantile");
  return fraction < 0 || fraction > 1 ? refuse("quantile should be in [0,1]") : fraction;
}, (distribution, fraction) => double(quantile(distribution, fraction)));

const cdf = estimateHandler(
  (text) => numberOf(text, "cdf"),
  (distribution, value) => double(cumulativeFraction(distribution, value)),
);

function rankHandler(isReverse: boolean): DataRun {
  return estimateHandler((text) => numberOf(text, "value"), (distribution, value) => {
    const { min, max, total } = distribution;
    if (value < min) return isReverse ? total : -1;
    if (value > max) return isReverse ? -1 : total;
    const below = cumulativeFraction(distribution, value) * total;
    // `ceil(below - 0.5)` rounds halves down. Adding 0 turns -0 into 0.
    return isReverse ? total - Math.round(below) : Math.ceil(below - 0.5) + 0;
  }, /* ifEmpty */ -2);
}

function byRankHandler(isReverse: boolean): DataRun {
  return estimateHandler((text) => {
    const rank = parseOffset(text) ?? refuse("error parsing rank");
    return rank < 0 ? refuse("rank needs to be non negative") : rank;
  }, (distribution, rank) => {
    const { min, max, total } = distribution;
    if (rank === 0) return double(isReverse ? max : min);
    if (rank >= total) return double(isReverse ? -Infinity : Infinity);
    return double(quantile(distribution, (isReverse ? total - rank - 1 : rank) / total));
  });
}

function extreme(name: "min" | "max"): DataRun {
  return (context, argv) => {
    const digest = existingDigest(context, argv[1]);
    return double(digest.total === 0 ? NaN : digest[name]);
  };
}

/** TDIGEST.TRIMMED_MEAN key low high */
function mean(context: DataContext, argv: readonly Bytes[]): Reply {
  const digest = existingDigest(context, argv[1]);
  const low = numberOf(argv[2], "low_cut_percentile");
  const high = numberOf(argv[3], "high_cut_percentile");
  if (Math.min(low, high) < 0 || Math.max(low, high) > 1) {
    refuse("low_cut_percentile and high_cut_percentile should be in [0,1]");
  }
  if (low >= high) refuse("low_cut_percentile should be lower than high_cut_percentile");
  const distribution = digest.distribution();
  return double(distribution === undefined ? NaN : trimmedMean(distribution, low, high));
}

/** TDIGEST.INFO key */
function info(context: DataContext, argv: readonly Bytes[]): Reply {
  const digest = existingDigest(context, argv[1]);
  const capacity = redisCapacityOf(digest.compression);
  return namedValues({
    "Compression": digest.compression,
    "Capacity": capacity,
    "Merged nodes": digest.mergedCount,
    "Unmerged nodes": digest.unmergedCount,
    "Merged weight": digest.mergedWeight,
    "Unmerged weight": digest.unmergedWeight,
    "Observations": digest.total,
    "Total compressions": digest.compressions,
    "Memory usage": REDIS_HEADER_BYTES + capacity * CENTROID_BYTES,
  });
}

function read(reader: Reader, version: number): Contents {
  const double = () => readDoubleField(reader);
  const unsigned = () => readUnsignedField(reader);
  const compression = double();
  const min = double();
  const max = double();
  unsigned(); // The capacity.
  const count = unsigned();
  const unmergedCount = unsigned();
  const compressions = unsigned();
  // The merged and the unmerged weight follow from the centroids.
  double();
  double();
  // False in earlier versions of the state machine, which reject some dumps that Redis loads.
  const { readsAllModuleForms: readsAll } = reader;
  const isValid = version === 0 && Number.isInteger(compression) && compression > 0 &&
    compression <= (readsAll ? COMPRESSION_MAX : EFFECTIVE_COMPRESSION_MAX) &&
    count <= redisCapacityOf(compression) && unmergedCount <= (readsAll && count === 0 ? 1 : 0) &&
    Number.isFinite(min) && Number.isFinite(max) && Number.isSafeInteger(compressions);
  if (!isValid) throw new BadDump();
  const means: number[] = [];
  while (means.length < count) means.push(double());
  let centroids = means.map((mean) => ({ mean, weight: double() }));
  // Redis does not merge a single observation, and saves it only as the minimum and maximum.
  if (unmergedCount === 1) centroids = [{ mean: min, weight: 1 }];
  if (readsAll && !areValidCentroids(centroids)) centroids = repairCentroids(centroids, min, max);
  if (!areValidCentroids(centroids)) throw new BadDump();
  if (count > capacityOf(compression)) {
    centroids = compressCentroids(centroids, EFFECTIVE_COMPRESSION_MAX);
  }
  return { compression, min, max, compressions, centroids };
}

function areValidCentroids(centroids: readonly Centroid[]): boolean {
  return Number.isSafeInteger(totalWeight(centroids)) &&
    centroids.every(({ mean, weight }, at) =>
      Number.isFinite(mean) && mean >= (centroids[at - 1]?.mean ?? mean) &&
      Number.isInteger(weight) && weight > 0
    );
}

/**
 * Repairs centroids from Redis, where the mean of very large values overflows, and a single
 * observation is reloaded from a file as a centroid without weight.
 */
function repairCentroids(centroids: readonly Centroid[], min: number, max: number): Centroid[] {
  return centroids.filter(({ weight }) => weight !== 0)
    .map(({ mean, weight }) => ({ mean: Math.max(min, Math.min(mean || 0, max)), weight }))
    .sort((a, b) => a.mean - b.mean);
}

/** T-digests, as RedisBloom has them. */
export const tDigestType: ModuleType<typeof TYPE, Contents> = {
  name: TYPE,
  label: "T-digest",
  ...commandsOfType(SINCE.sketches, "tdigest", [
    [
      writes("tdigest.create", -2, create),
      "key@ compression_block:[COMPRESSION compression#]",
      "Creates a t-digest.",
    ],
    [writes("tdigest.reset", 2, reset), "key@", "Removes all observations.", FAST_IN_MODULE],
    [writes("tdigest.add", -3, add), "key@ value%...", "Adds observations."],
    [
      writes("tdigest.merge", -4, merge, { copiesData: "always" }),
      "destination-key@ numkeys# source-key@... compression_block:[COMPRESSION compression#] [OVERRIDE]",
      "Merges t-digests into one.",
      DESTINATION_AND_SOURCES,
    ],
    [
      reads("tdigest.min", 2, extreme("min")),
      "key@",
      "Returns the least observation.",
      FAST_IN_MODULE,
    ],
    [
      reads("tdigest.max", 2, extreme("max")),
      "key@",
      "Returns the greatest observation.",
      FAST_IN_MODULE,
    ],
    [
      reads("tdigest.quantile", -3, quantiles),
      "key@ quantile%...",
      "Estimates the values at quantiles.",
    ],
    [
      reads("tdigest.cdf", -3, cdf),
      "key@ value%...",
      "Estimates the fractions below values.",
    ],
    [
      reads("tdigest.rank", -3, rankHandler(/* isReverse */ false)),
      "key@ value%...",
      "Estimates the ranks of values.",
    ],
    [
      reads("tdigest.revrank", -3, rankHandler(/* isReverse */ true)),
      "key@ value%...",
      "Estimates the ranks of values from the top.",
    ],
    [
      reads("tdigest.byrank", -3, byRankHandler(/* isReverse */ false)),
      "key@ rank#...",
      "Estimates the values at ranks.",
    ],
    [
      reads("tdigest.byrevrank", -3, byRankHandler(/* isReverse */ true)),
      "key@ reverse_rank#...",
      "Estimates the values at ranks from the top.",
    ],
    [
      reads("tdigest.trimmed_mean", 4, mean),
      "key@ low_cut_quantile% high_cut_quantile%",
      "Estimates the mean between two quantiles.",
    ],
    [
      reads("tdigest.info", 2, info),
      "key@",
      "Returns the size and settings of a t-digest.",
      FAST_IN_MODULE,
    ],
  ], "2.4.0"),
  ...redisBloomTraits("T-digests"),
  summaryCommand: "TDIGEST.INFO",
  rdbVersion: 0,
  dump(sketch) {
    const digest = new Digest(sketch);
    const { compression, min, max, unmergedCount } = digest;
    const compressions = digest.compressions + Number(unmergedCount > 0);
    const centroids = digest.distribution()?.centroids ?? [];
    return { compression, min, max, compressions, centroids };
  },
  fill(sketch, { compression, min, max, compressions, centroids }) {
    const digest = Digest.create(sketch, compression);
    digest.assign(centroids, compressions);
    digest.widenRange(min, max);
    digest.save();
  },
  read,
  *rebuild(_key, contents, bytesMax) {
    yield { first: { ...contents, centroids: [] } };
    for (const run of runsOf(contents.centroids, bytesMax, () => CENTROID_BYTES)) {
      yield {
        part: run.map(({ mean, weight }) => doubleField(mean) + doubleField(weight)).join(""),
      };
    }
  },
  addPart(sketch, reader) {
    const centroids: Centroid[] = [];
    while (!reader.isAtEnd) {
      centroids.push({ mean: readDoubleField(reader), weight: readDoubleField(reader) });
    }
    const digest = new Digest(sketch);
    if (!areValidCentroids(centroids) || !digest.append(centroids)) throw new BadDump();
    digest.save();
  },
  *write({ compression, min, max, compressions, centroids }) {
    yield [compression, min, max].map(doubleField).join("") +
      unsignedFields([redisCapacityOf(compression), centroids.length, 0, compressions]) +
      doubleField(totalWeight(centroids)) + doubleField(0);
    yield centroids.map(({ mean }) => doubleField(mean)).join("");
    yield centroids.map(({ weight }) => doubleField(weight)).join("");
  },
};
