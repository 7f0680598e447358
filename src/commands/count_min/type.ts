/**
 * Count-min sketches (Cormode and Muthukrishnan, 2005): `depth` rows of `width` counters of 32 bits.
 * They have the same counters as in RedisBloom after the same commands.
 */

import type { Bytes } from "../../base/bytes.ts";
import { uint32At, uint32Bytes } from "../../base/fixed_integers.ts";
import { ErrorReply, OK, type Reply, wrongArity } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import {
  type PagedCountMin,
  SKETCH_BYTES_MAX,
  SKETCH_PART_BYTES,
} from "../../storage/sketches/sketch.ts";
import { DESTINATION_AND_SOURCES } from "../command_docs/arguments.ts";
import type { DataContext } from "../data_context.ts";
import type { ModuleType } from "../module_type.ts";
import { parseDouble } from "../numbers/double.ts";
import { optionName, parseOffset } from "../parse.ts";
import {
  readStringField,
  readUnsignedField,
  stringField,
  stringFieldHead,
  unsignedField,
  unsignedFields,
} from "../rdb/module.ts";
import { BadDump } from "../rdb/reader.ts";
import { usedChunks } from "../rdb/runs.ts";
import {
  DEPTH_MAX,
  integerIn,
  murmurHash32,
  newSketch,
  notifyChange,
  redisBloomTraits,
  refuse,
  sketchAt,
  UINT32_MAX,
  writeParts,
} from "../sketches.ts";
import { commandsOfType, FAST_IN_MODULE, namedValues, reads, writes } from "../type_commands.ts";

const TYPE = "CMSk-TYPE";
const COUNTER_BYTES = 4;
const OVERFLOW = new ErrorReply("CMS: INCRBY overflow");

/** The positions of the numbers in a sketch's header. */
const FIELD = { width: 0, depth: 1, total: 2 } as const;

interface Contents {
  /** The width, the depth, and the sum of all increments. */
  readonly header: readonly number[];
  counters(): Iterable<Bytes>;
}

function bytesOf([width, depth]: readonly number[]): number {
  return width * depth * COUNTER_BYTES;
}

function fits(header: readonly number[]): boolean {
  return bytesOf(header) > 0 && bytesOf(header) <= SKETCH_BYTES_MAX &&
    header[FIELD.depth] <= DEPTH_MAX;
}

function existingSketch(context: DataContext, key: Bytes): PagedCountMin {
  return sketchAt(context, key, TYPE) ?? refuse("CMS: key does not exist");
}

/** Creates a sketch. `parseSize` parses the width and the depth, after the key has been checked. */
function init(context: DataContext, argv: readonly Bytes[], parseSize: () => number[]): Reply {
  if (context.find(argv[1]) !== undefined) refuse("CMS: key already exists");
  const header = [...parseSize(), 0];
  if (!fits(header)) {
    refuse(`CMS: a sketch may have at most 16 GiB (4 bytes a counter) and a depth of ${DEPTH_MAX}`);
  }
  newSketch(context, argv[1], TYPE).create(header, bytesOf(header));
  notifyChange(context, argv);
  return OK;
}

/** CMS.INITBYDIM key width depth */
function initByDimensions(context: DataContext, argv: readonly Bytes[]): Reply {
  return init(context, argv, () => [
    integerIn(argv[2], 1, Infinity, "CMS: invalid width"),
    integerIn(argv[3], 1, Infinity, "CMS: invalid depth"),
  ]);
}

/** CMS.INITBYPROB key error probability */
function initByProbability(context: DataContext, argv: readonly Bytes[]): Reply {
  return init(context, argv, () => {
    const error = parseDouble(argv[2]) ?? 0;
    const probability = parseDouble(argv[3]) ?? 0;
    if (error <= 0 || error >= 1) refuse("CMS: invalid overestimation value");
    if (probability <= 0 || probability >= 1) refuse("CMS: invalid prob value");
    // The depth is log2(1 / probability), rounded up.
    let depth = 0;
    for (let reached = 1; reached > probability; reached /= 2) depth++;
    return [Math.ceil(2 / error), depth];
  });
}

/** Adds to the counters of an item, and returns the least of them. */
function addAndEstimate(
  sketch: PagedCountMin,
  [width, depth]: readonly number[],
  item: Bytes,
  amount: number,
): number {
  let least = UINT32_MAX;
  for (let row = 0; row < depth; row++) {
    sketch.work.visitBytes(item.length);
    const offset = (row * width + murmurHash32(item, row) % width) * COUNTER_BYTES;
    const value = Math.min(UINT32_MAX, uint32At(sketch.read(offset, COUNTER_BYTES), 0) + amount);
    if (amount > 0) sketch.write(offset, uint32Bytes(value));
    least = Math.min(least, value);
  }
  return least;
}

/** CMS.INCRBY key item increment [item increment ...] */
function incrby(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length % 2 !== 0) return wrongArity("cms.incrby");
  const sketch = existingSketch(context, argv[1]);
  const amounts = argv.filter((_, at) => at > 1 && at % 2 === 1).map((text) => {
    const amount = parseOffset(text) ?? refuse("CMS: Cannot parse number");
    return amount < 0 ? refuse("CMS: Number cannot be negative") : amount;
  });
  const { header } = sketch;
  const replies = amounts.map((amount, at) => {
    header[FIELD.total] = Math.min(header[FIELD.total] + amount, Number.MAX_SAFE_INTEGER);
    const least = addAndEstimate(sketch, header, argv[2 + 2 * at], amount);
    return least === UINT32_MAX ? OVERFLOW : least;
  });
  sketch.save(header);
  notifyChange(context, argv);
  return replies;
}

/** CMS.QUERY key item [item ...] */
function query(context: DataContext, argv: readonly Bytes[]): Reply {
  const sketch = existingSketch(context, argv[1]);
  const { header } = sketch;
  return argv.slice(2).map((item) => addAndEstimate(sketch, header, item, /* amount */ 0));
}

/** CMS.MERGE destination numkeys source [source ...] [WEIGHTS weight [weight ...]] */
function merge(context: DataContext, argv: readonly Bytes[]): Reply {
  const target = existingSketch(context, argv[1]);
  const keyCount = parseOffset(argv[2]) ?? refuse("CMS: invalid numkeys");
  if (keyCount <= 0) refuse("CMS: Number of keys must be positive");
  const weightsAt = argv.findIndex((arg, at) => at > 2 && optionName(arg) === "weights");
  const keysEnd = 3 + keyCount;
  if (weightsAt < 0 && keysEnd !== argv.length) refuse("CMS: wrong number of keys");
  if (weightsAt >= 0 && (weightsAt !== keysEnd || argv.length !== weightsAt + 1 + keyCount)) {
    refuse("CMS: wrong number of keys/weights");
  }
  const [width, depth] = target.header;
  const sources = argv.slice(3, keysEnd).map((key, at) => {
    const weight = weightsAt < 0
      ? 1
      : parseOffset(argv[weightsAt + 1 + at]) ?? refuse("CMS: invalid weight value");
    const sketch = existingSketch(context, key);
    const { header } = sketch;
    if (header[FIELD.width] !== width || header[FIELD.depth] !== depth) {
      refuse("CMS: width/depth is not equal");
    }
    return { sketch, weight, total: header[FIELD.total] };
  });
  // Use BigInt for large weights, because they may cancel each other, and doubles would round.
  // While the weights total at most 2^20, a weighted sum of 32-bit counters is exact.
  const needsBigInt = context.version >= SINCE.moduleArguments && weightsAt >= 0 &&
    sources.some(({ weight }) => Math.abs(weight) * keyCount > 2 ** 20);
  const bigWeights = needsBigInt ? argv.slice(weightsAt + 1).map(BigInt) : undefined;
  const sumOf = (valueOf: (source: number) => number) =>
    bigWeights === undefined
      ? sources.reduce((sum, { weight }, at) => sum + weight * valueOf(at), 0)
      : Number(bigWeights.reduce((sum, weight, at) => sum + weight * BigInt(valueOf(at)), 0n));
  const total = sumOf((at) => sources[at].total);
  if (total < 0 || total > Number.MAX_SAFE_INTEGER) refuse("CMS: MERGE overflow");
  const sketches = [target, ...sources.map(({ sketch }) => sketch)];
  const offsets = [...new Set(sketches.flatMap((sketch) => sketch.usedOffsets()))];
  context.hold(offsets.length * SKETCH_PART_BYTES);
  const parts = offsets.map((offset) => {
    const sourceParts = sources.map(({ sketch }) => sketch.read(offset, SKETCH_PART_BYTES));
    const sums = Array.from(
      { length: SKETCH_PART_BYTES / COUNTER_BYTES },
      (_, at) => sumOf((source) => uint32At(sourceParts[source], at * COUNTER_BYTES)),
    );
    if (sums.some((sum) => sum < 0 || sum > UINT32_MAX)) refuse("CMS: MERGE overflow");
    context.ops.work.spend(sums.length);
    return sums.map(uint32Bytes).join("");
  });
  context.checkMemoryFor(offsets.length * SKETCH_PART_BYTES);
  for (const [at, offset] of offsets.entries()) target.write(offset, parts[at]);
  target.save([width, depth, total]);
  notifyChange(context, argv);
  return OK;
}

/** CMS.INFO key */
function info(context: DataContext, argv: readonly Bytes[]): Reply {
  const [width, depth, count] = existingSketch(context, argv[1]).header;
  return namedValues({ width, depth, count });
}

/** Count-min sketches, as RedisBloom has them. */
export const countMinType: ModuleType<typeof TYPE, Contents> = {
  name: TYPE,
  label: "Count-min sketch",
  ...commandsOfType(SINCE.sketches, "cms", [
    [
      writes("cms.initbydim", 4, initByDimensions),
      "key@ width# depth#",
      "Creates a sketch of a size.",
      FAST_IN_MODULE,
    ],
    [
      writes("cms.initbyprob", 4, initByProbability),
      "key@ error% probability%",
      "Creates a sketch for an error rate.",
      FAST_IN_MODULE,
    ],
    [
      writes("cms.incrby", -4, incrby),
      "key@ items:(item increment#)...",
      "Increases the counts of items.",
    ],
    [reads("cms.query", -3, query), "key@ item...", "Returns the counts of items."],
    [
      writes("cms.merge", -4, merge, { copiesData: "always" }),
      "key@ numKeys# source@... weights:[WEIGHTS weight#...]",
      "Stores the sum of sketches.",
      DESTINATION_AND_SOURCES,
    ],
    [reads("cms.info", 2, info), "key@", "Returns the size and the total count.", FAST_IN_MODULE],
  ], "2.0.0"),
  ...redisBloomTraits("Count-min sketches"),
  summaryCommand: "CMS.INFO",
  rdbVersion: 0,
  dump: (sketch) => ({
    header: sketch.header,
    counters: () => sketch.parts(0, bytesOf(sketch.header)),
  }),
  fill(sketch, { header, counters }) {
    sketch.create(header, bytesOf(header));
    writeParts(sketch, counters());
  },
  read(reader, version) {
    const header = [0, 1, 2].map(() =>
      Math.min(readUnsignedField(reader), Number.MAX_SAFE_INTEGER)
    );
    const counters = readStringField(reader);
    if (version !== 0 || !fits(header) || counters.length !== bytesOf(header)) throw new BadDump();
    return { header, counters: () => [counters] };
  },
  *rebuild(key, { header: [width, depth, total], counters }, bytesMax) {
    yield { command: ["CMS.INITBYDIM", key, String(width), String(depth)] };
    const part = (offset: number, chunk: Bytes) =>
      unsignedField(total) + unsignedField(offset) + stringField(chunk);
    // An empty part sets the total even if all counters are 0.
    yield { part: part(0, "") };
    for (const chunk of usedChunks(counters(), bytesMax)) yield { part: part(...chunk) };
  },
  addPart(sketch, reader) {
    const total = readUnsignedField(reader);
    const offset = readUnsignedField(reader);
    const chunk = readStringField(reader);
    const { header } = sketch;
    if (!Number.isSafeInteger(total) || offset + chunk.length > bytesOf(header)) {
      throw new BadDump();
    }
    sketch.write(offset, chunk);
    sketch.save(header.with(FIELD.total, total));
  },
  *write({ header, counters }) {
    yield unsignedFields(header) + stringFieldHead(bytesOf(header));
    yield* counters();
  },
};
