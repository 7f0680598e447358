import type { Bytes } from "../../base/bytes.ts";
import { littleEndian } from "../../base/fixed_integers.ts";
import {
  BooleanReply,
  ByProtocolReply,
  ErrorReply,
  OK,
  type Reply,
  wrongArity,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { PagedCuckoo } from "../../storage/sketches/sketch.ts";
import type { DataContext } from "../data_context.ts";
import type { DataRun } from "../define.ts";
import type { ModuleType } from "../module_type.ts";
import { optionName, parseOffset } from "../parse.ts";
import {
  readStringField,
  readUnsignedField,
  stringFieldHead,
  unsignedField,
  unsignedFields,
} from "../rdb/module.ts";
import { BadDump, Reader } from "../rdb/reader.ts";
import { usedChunks } from "../rdb/runs.ts";
import {
  integerIn,
  newSketch,
  notifyChange,
  redisBloomTraits,
  refuse,
  sketchAt,
  writeParts,
} from "../sketches.ts";
import { commandsOfType, FAST_IN_MODULE, namedValues, reads, writes } from "../type_commands.ts";
import {
  ceilPowerOfTwo,
  CuckooFilter,
  isValidShape,
  numbersOf,
  offsetsOf,
  type Shape,
  shapeOf,
} from "./filter.ts";

const TYPE = "MBbloomCF";
const RDB_VERSION = 4;
const NOT_FOUND = "ERR not found";
const EXISTS = "ERR item exists";
const DEFAULTS = { capacity: 1024, bucketSize: 2, iterations: 20, expansion: 1 };
const CAPACITY_MAX = 2 ** 30;
/** A filter with this many sub-filters takes no more items. */
const EXPANSIONS_MAX = 32;
/**
 * The maximum size of a chunk. It is below RedisBloom's 16 MiB, so that the smallest node can load
 * a chunk.
 */
const CHUNK_BYTES_MAX = 2 * 2 ** 20;
const HEADER_CHUNK_BYTES = 38;
const FULL = new ByProtocolReply(-1, new BooleanReply(false));

interface Contents {
  readonly shape: Shape;
  bytes(filter: number): Iterable<Bytes>;
}

function existingFilter(context: DataContext, key: Bytes): CuckooFilter {
  return new CuckooFilter(sketchAt(context, key, TYPE) ?? refuse(NOT_FOUND));
}

/** As in RedisBloom, a key of another type counts as missing. */
function findFilter(context: DataContext, key: Bytes): CuckooFilter | undefined {
  const sketch = context.read(key, TYPE);
  return sketch === undefined || sketch instanceof ErrorReply
    ? undefined
    : new CuckooFilter(sketch);
}

function createIn(sketch: PagedCuckoo, shape: Shape): PagedCuckoo {
  sketch.create(numbersOf(shape), offsetsOf(shape)[shape.filters]);
  return sketch;
}

function create(context: DataContext, key: Bytes, settings: typeof DEFAULTS): PagedCuckoo {
  const { capacity, bucketSize, iterations, expansion } = settings;
  return createIn(newSketch(context, key, TYPE), {
    filters: 1,
    buckets: ceilPowerOfTwo(Math.floor(capacity / bucketSize)),
    items: 0,
    deletions: 0,
    bucketSize,
    iterations,
    expansion: expansion === 0 ? 0 : ceilPowerOfTwo(expansion),
  });
}

/** CF.RESERVE key capacity [BUCKETSIZE size] [MAXITERATIONS iterations] [EXPANSION expansion] */
function reserve(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length % 2 === 0) return wrongArity("cf.reserve");
  const capacity = parseOffset(argv[2]) ?? refuse("Bad capacity");
  const integerOption = (name: string, least: number, most: number) => {
    const at = argv.findIndex((arg, at) => at > 2 && optionName(arg) === name.toLowerCase());
    if (at < 0) return undefined;
    if (parseOffset(argv[at + 1] ?? "") === undefined) refuse(`Couldn't parse ${name}`);
    const outOfRange = `${name}: value must be in the range [${least}, ${most}]`;
    return integerIn(argv[at + 1], least, most, outOfRange);
  };
  const iterations = integerOption("MAXITERATIONS", 1, 65_535) ?? DEFAULTS.iterations;
  const bucketSize = integerOption("BUCKETSIZE", 1, 255) ?? DEFAULTS.bucketSize;
  const expansion = integerOption("EXPANSION", 0, 32_768) ?? DEFAULTS.expansion;
  if (capacity < 2 * bucketSize || capacity > CAPACITY_MAX) {
    refuse(`Capacity must be in the range [2 * BUCKETSIZE, ${CAPACITY_MAX}]`);
  }
  if (sketchAt(context, argv[1], TYPE) !== undefined) refuse(EXISTS);
  create(context, argv[1], { capacity, bucketSize, iterations, expansion });
  notifyChange(context, argv);
  return OK;
}

/**
 * Returns 1 for each added item, 0 for one that exists, and -1 if the filter is full. A missing key
 * is created with `capacity`, or is an error if `capacity` is undefined.
 */
function addItems(
  context: DataContext,
  argv: readonly Bytes[],
  items: readonly Bytes[],
  { isUnique, capacity }: { readonly isUnique: boolean; readonly capacity: number | undefined },
): number[] {
  const filter = new CuckooFilter(
    sketchAt(context, argv[1], TYPE) ??
      create(context, argv[1], { ...DEFAULTS, capacity: capacity ?? refuse(NOT_FOUND) }),
  );
  if (filter.shape.filters >= EXPANSIONS_MAX) refuse("Maximum expansions reached");
  let hasStopped = false;
  const results = items.map((item) => {
    if (hasStopped) return -1;
    if (isUnique && filter.count(item) > 0) return 0;
    if (filter.add(item)) return 1;
    // Each further attempt would read all sub-filters, which can block the node for minutes.
    hasStopped = filter.isAtLimit && context.version >= SINCE.fullCuckooFilters;
    return -1;
  });
  if (results.includes(1)) {
    filter.save();
    notifyChange(context, argv);
  }
  return results;
}

/** CF.ADD and CF.ADDNX key item */
function add(isUnique: boolean): DataRun {
  return (context, argv) => {
    const [result] = addItems(context, argv, [argv[2]], { isUnique, capacity: DEFAULTS.capacity });
    return result < 0 ? new ErrorReply("Filter is full") : new BooleanReply(result === 1);
  };
}

/** RedisBloom looks only at the first letter of these keywords. */
function insertOption({ version }: DataContext, arg: Bytes): string | undefined {
  const name = optionName(arg);
  if (version < SINCE.moduleArguments) return name;
  return ["capacity", "nocreate", "items"].find(([letter]) => letter === arg[0]?.toLowerCase());
}

/** CF.INSERT and CF.INSERTNX key [CAPACITY capacity] [NOCREATE] ITEMS item [item ...] */
function insert(isUnique: boolean): DataRun {
  return (context, argv) => {
    const arityError = wrongArity(argv[0].toLowerCase());
    let capacity = DEFAULTS.capacity;
    let mayCreate = true;
    let at = 2;
    const nextArg = () => argv[at++] ?? refuse(arityError);
    for (;;) {
      const name = insertOption(context, nextArg());
      if (name === "items") break;
      if (name === "nocreate") mayCreate = false;
      else if (name !== "capacity") refuse("Unknown argument received");
      else capacity = parseOffset(nextArg()) ?? refuse("Bad capacity");
      if (capacity < 2 * DEFAULTS.bucketSize || capacity > CAPACITY_MAX) {
        refuse(`Capacity must be in the range [cf-bucket-size * 2, ${CAPACITY_MAX}]`);
      }
    }
    if (at === argv.length) return arityError;
    const options = { isUnique, capacity: mayCreate ? capacity : undefined };
    const results = addItems(context, argv, argv.slice(at), options);
    if (isUnique) return results;
    return results.map((result) => result === 1 ? new BooleanReply(true) : FULL);
  };
}

/** CF.MEXISTS key item [item ...] */
function mexists(context: DataContext, argv: readonly Bytes[]): Reply[] {
  const filter = findFilter(context, argv[1]);
  return argv.slice(2).map((item) => new BooleanReply((filter?.count(item) ?? 0) > 0));
}

/** CF.DEL key item */
function del(context: DataContext, argv: readonly Bytes[]): Reply {
  const filter = findFilter(context, argv[1]) ?? refuse("Not found");
  if (!filter.delete(argv[2], context.version)) return new BooleanReply(false);
  filter.save();
  notifyChange(context, argv);
  return new BooleanReply(true);
}

/** CF.COMPACT key */
function compact(context: DataContext, argv: readonly Bytes[]): Reply {
  const filter = findFilter(context, argv[1]) ?? refuse("Cuckoo filter was not found");
  filter.compact(/* isThorough */ true, context.version);
  filter.save();
  notifyChange(context, argv);
  return OK;
}

/** CF.INFO key */
function info(context: DataContext, argv: readonly Bytes[]): Reply {
  const { shape, bytes } = existingFilter(context, argv[1]);
  const structBytes = 40 + 16 * shape.filters; // As RedisBloom counts its structures in memory.
  return namedValues({
    "Size": structBytes + bytes,
    "Number of buckets": shape.buckets,
    "Number of filters": shape.filters,
    "Number of items inserted": shape.items,
    "Number of items deleted": shape.deletions,
    "Bucket size": shape.bucketSize,
    "Expansion rate": shape.expansion,
    "Max iterations": shape.iterations,
  });
}

/** CF.DEBUG key */
function debug(context: DataContext, argv: readonly Bytes[]): Reply {
  const { shape } = existingFilter(context, argv[1]);
  return `bktsize:${shape.bucketSize} buckets:${shape.buckets} items:${shape.items} ` +
    `deletes:${shape.deletions} filters:${shape.filters} max_iterations:${shape.iterations} ` +
    `expansion:${shape.expansion}`;
}

function headerChunk(shape: Shape): Bytes {
  const { items, buckets, deletions, filters, bucketSize, iterations, expansion } = shape;
  const longs = [items, buckets, deletions, filters].map((value) => littleEndian(value, 8));
  const shorts = [bucketSize, iterations, expansion].map((value) => littleEndian(value, 2));
  return [...longs, ...shorts].join("");
}

/** The inverse of `headerChunk`. */
function readHeaderChunk(chunk: Bytes): Shape {
  const reader = new Reader(chunk);
  const long = () => reader.littleEndian(4) + reader.littleEndian(4) * 2 ** 32;
  const short = () => reader.littleEndian(2);
  const counts = { items: long(), buckets: long(), deletions: long(), filters: long() };
  return { ...counts, bucketSize: short(), iterations: short(), expansion: short() };
}

/** CF.SCANDUMP key iterator. The iterator of a chunk is 1 plus the offset of its end. */
function scandump(context: DataContext, argv: readonly Bytes[]): Reply {
  const iterator = integerIn(argv[2], 0, Infinity, "Invalid position");
  const { sketch, shape, offsets } = existingFilter(context, argv[1]);
  const limit = offsets.find((offset) => offset >= iterator);
  if (shape.items === 0 || limit === undefined) return [0, null];
  if (iterator === 0) return [1, headerChunk(shape)];
  const length = Math.min(limit - iterator + 1, CHUNK_BYTES_MAX);
  context.chargeReply(length);
  return [iterator + length, sketch.read(iterator - 1, length)];
}

/** CF.LOADCHUNK key iterator data */
function loadchunk(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, key, , chunk] = argv;
  const iterator = integerIn(argv[2], 1, Infinity, "Invalid position");
  if (iterator === 1) {
    if (sketchAt(context, key, TYPE) !== undefined) refuse(EXISTS);
    if (chunk.length !== HEADER_CHUNK_BYTES) refuse("Invalid header");
    const shape = readHeaderChunk(chunk);
    if (!isValidShape(shape)) refuse("Couldn't create filter!");
    createIn(newSketch(context, key, TYPE), shape);
  } else {
    const filter = existingFilter(context, key);
    const start = iterator - 1 - chunk.length;
    if (chunk === "" || start < 0 || iterator - 1 > filter.bytes) refuse("Couldn't load chunk!");
    filter.sketch.write(start, chunk);
    filter.save();
  }
  notifyChange(context, argv);
  return OK;
}

function read(reader: Reader, version: number): Contents {
  // The formats before RedisBloom 2.2 have no settings.
  const isOldFormat = version < RDB_VERSION && reader.readsAllModuleForms;
  const numbers = Array.from({ length: isOldFormat ? 3 : 7 }, () => readUnsignedField(reader));
  const { bucketSize, iterations, expansion } = DEFAULTS;
  // The appended values fill the four fields that the old format omits, and are otherwise ignored.
  const shape = shapeOf([...numbers, /* deletions */ 0, bucketSize, iterations, expansion]);
  if ((version !== RDB_VERSION && !isOldFormat) || !isValidShape(shape)) throw new BadDump();
  const filters = offsetsOf(shape).slice(1).map((end, at, ends) => {
    const buckets = isOldFormat ? shape.buckets : readUnsignedField(reader);
    const bytes = readStringField(reader);
    const size = end - (ends[at - 1] ?? 0);
    if (bytes.length !== size || buckets * shape.bucketSize !== size) throw new BadDump();
    return bytes;
  });
  return { shape, bytes: (filter) => [filters[filter]] };
}

const INSERT_SYNTAX = "key@ [CAPACITY capacity#] [NOCREATE] (ITEMS) item...";
const FREES = { denyOom: false };

/** Cuckoo filters, as RedisBloom has them. */
export const cuckooType: ModuleType<typeof TYPE, Contents> = {
  name: TYPE,
  label: "Cuckoo filter",
  ...commandsOfType(SINCE.sketches, "cuckoo", [
    [
      writes("cf.reserve", -3, reserve),
      "key@ capacity# [BUCKETSIZE bucketsize#] [MAXITERATIONS maxiterations#] [EXPANSION expansion#]",
      "Creates an empty cuckoo filter.",
      FAST_IN_MODULE,
    ],
    [writes("cf.add", 3, add(/* isUnique */ false)), "key@ item", "Adds an item."],
    [
      writes("cf.addnx", 3, add(/* isUnique */ true)),
      "key@ item",
      "Adds an item unless it may be present.",
    ],
    [writes("cf.insert", -4, insert(/* isUnique */ false)), INSERT_SYNTAX, "Adds items."],
    [
      writes("cf.insertnx", -4, insert(/* isUnique */ true)),
      INSERT_SYNTAX,
      "Adds items unless they may be present.",
    ],
    [writes("cf.del", 3, del, FREES), "key@ item", "Deletes one copy of an item."],
    [writes("cf.compact", 2, compact, FREES), "key@", "Drops the sub-filters that are not needed."],
    [
      reads("cf.exists", 3, (context, argv) => mexists(context, argv)[0]),
      "key@ item",
      "Tests whether an item may be present.",
    ],
    [reads("cf.mexists", -3, mexists), "key@ item...", "Tests whether items may be present."],
    [
      reads("cf.count", 3, (context, argv) => findFilter(context, argv[1])?.count(argv[2]) ?? 0),
      "key@ item",
      "Estimates how often an item was added.",
    ],
    [
      reads("cf.info", 2, info),
      "key@",
      "Returns the size and settings of a filter.",
      FAST_IN_MODULE,
    ],
    [reads("cf.debug", 2, debug), "key@", "Describes a filter in one line."],
    [reads("cf.scandump", 3, scandump), "key@ iterator#", "Returns a chunk of a filter."],
    [
      writes("cf.loadchunk", 4, loadchunk),
      "key@ iterator# data",
      "Restores a chunk from CF.SCANDUMP.",
    ],
  ]),
  ...redisBloomTraits("Cuckoo filters"),
  summaryCommand: "CF.INFO",
  rdbVersion: RDB_VERSION,
  dump(sketch) {
    const { shape, offsets } = new CuckooFilter(sketch);
    return { shape, bytes: (filter) => sketch.parts(offsets[filter], offsets[filter + 1]) };
  },
  fill(sketch, { shape, bytes }) {
    createIn(sketch, shape);
    const offsets = offsetsOf(shape);
    for (let filter = 0; filter < shape.filters; filter++) {
      writeParts(sketch, bytes(filter), offsets[filter]);
    }
  },
  read,
  *rebuild(key, { shape, bytes }, bytesMax) {
    yield { command: ["CF.LOADCHUNK", key, "1", headerChunk(shape)] };
    for (const [filter, start] of offsetsOf(shape).slice(0, -1).entries()) {
      for (const [offset, chunk] of usedChunks(bytes(filter), bytesMax, start)) {
        yield { command: ["CF.LOADCHUNK", key, String(offset + chunk.length + 1), chunk] };
      }
    }
  },
  *write({ shape, bytes }) {
    yield unsignedFields(numbersOf(shape));
    const offsets = offsetsOf(shape);
    for (let filter = 0; filter < shape.filters; filter++) {
      const size = offsets[filter + 1] - offsets[filter];
      yield unsignedField(size / shape.bucketSize) + stringFieldHead(size);
      yield* bytes(filter);
    }
  },
};
