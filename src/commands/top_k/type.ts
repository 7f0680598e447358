import type { Bytes } from "../../base/bytes.ts";
import { uint32At, uint32Bytes } from "../../base/fixed_integers.ts";
import { BooleanReply, ErrorReply, OK, type Reply, wrongArity } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { SKETCH_BYTES_MAX } from "../../storage/sketches/sketch.ts";
import type { PagedTopK, RankedItem } from "../../storage/sketches/top_k.ts";
import type { DataContext } from "../data_context.ts";
import type { ModuleType } from "../module_type.ts";
import { parseDouble, shortDoubleReply } from "../numbers/double.ts";
import { parseOffset } from "../parse.ts";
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
import { BadDump, type Reader } from "../rdb/reader.ts";
import { type RebuildStep, runsOf, usedChunks } from "../rdb/runs.ts";
import {
  DEPTH_MAX,
  integerIn,
  newSketch,
  notifyChange,
  redisBloomTraits,
  refuse,
  sketchAt,
  UINT32_MAX,
  writeParts,
} from "../sketches.ts";
import { commandsOfType, FAST_IN_MODULE, namedValues, reads, writes } from "../type_commands.ts";
import { BUCKET_BYTES, fingerprintOf, HeavyKeeper } from "./heavy_keeper.ts";

const TYPE = "TopK-TYPE";
/** A position of the heap in a dump: fingerprint, length, a pointer, the count, and padding. */
const POSITION_BYTES = 24;
const COUNT_OFFSET = 16;
/** Each item is stored by its position and by its name. */
const ITEM_COPIES = 2;
const AMOUNT_MAX = 100_000;
const BAD_AMOUNT = new ErrorReply(
  `TopK: increment must be an integer greater or equal to 0${" ".repeat(28)}` +
    "and smaller or equal to 100,000",
);

/** The positions of the numbers in a sketch's header. */
const FIELD = { k: 0, width: 1, depth: 2, decay: 3 } as const;

/** A sketch's contents, detached from its key. */
interface Contents {
  /** k, the width, the depth and the decay. */
  readonly header: readonly number[];
  buckets(): Iterable<Bytes>;
  itemAt(position: number): RankedItem | undefined;
  /** The positions that have an item. */
  items(): Iterable<readonly [position: number, ranked: RankedItem]>;
}

function bucketBytes([, width, depth]: readonly number[]): number {
  return width * depth * BUCKET_BYTES;
}

function sketchBytes(header: readonly number[]): number {
  return bucketBytes(header) + header[FIELD.k] * POSITION_BYTES;
}

function isWithinLimits(header: readonly number[]): boolean {
  return sketchBytes(header) <= SKETCH_BYTES_MAX && header[FIELD.depth] <= DEPTH_MAX;
}

function existingKeeper(context: DataContext, key: Bytes): HeavyKeeper {
  return new HeavyKeeper(sketchAt(context, key, TYPE) ?? refuse("TopK: key does not exist"));
}

/** TOPK.RESERVE key k [width depth decay] */
function reserve(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length !== 3 && argv.length !== 6) return wrongArity("topk.reserve");
  const [, key, k, width = "8", depth = "7", decay = "0.9"] = argv;
  if (context.find(key) !== undefined) refuse("TopK: key already exists");
  const header = [
    integerIn(k, 1, UINT32_MAX, "TopK: invalid k"),
    integerIn(width, 1, UINT32_MAX, "TopK: invalid width"),
    integerIn(depth, 1, UINT32_MAX, "TopK: invalid depth"),
    parseDouble(decay) ?? 0,
  ];
  if (header[FIELD.decay] <= 0 || header[FIELD.decay] > 1) {
    refuse("TopK: invalid decay value. must be '<= 1' & '> 0'");
  }
  if (!isWithinLimits(header)) {
    refuse(`TopK: a sketch may have at most 16 GiB (8 bytes a bucket) and a depth of ${DEPTH_MAX}`);
  }
  newSketch(context, key, TYPE).create(header, sketchBytes(header));
  notifyChange(context, argv);
  return OK;
}

/** TOPK.ADD key item [item ...] and TOPK.INCRBY key item increment [item increment ...] */
function addHandler(argsPerItem: 1 | 2): (context: DataContext, argv: readonly Bytes[]) => Reply {
  return (context, argv) => {
    if (argv.length % argsPerItem !== 0) return wrongArity("topk.incrby");
    const keeper = existingKeeper(context, argv[1]);
    const replies: Reply[] = [];
    for (let at = 2; at < argv.length && replies.at(-1) !== BAD_AMOUNT; at += argsPerItem) {
      const amount = argsPerItem === 1 ? 1 : parseOffset(argv[at + 1]) ?? -1;
      if (amount < 0 || amount > AMOUNT_MAX) replies.push(BAD_AMOUNT);
      else replies.push(keeper.add(argv[at], amount, context.prng) ?? null);
    }
    keeper.save();
    notifyChange(context, argv);
    return replies;
  };
}

/** TOPK.QUERY key item [item ...] */
function query(context: DataContext, argv: readonly Bytes[]): Reply {
  const { sketch } = existingKeeper(context, argv[1]);
  return argv.slice(2).map((item) => new BooleanReply(sketch.positionOf(item) !== undefined));
}

/** TOPK.COUNT key item [item ...] */
function count(context: DataContext, argv: readonly Bytes[]): Reply {
  const keeper = existingKeeper(context, argv[1]);
  return argv.slice(2).map((item) => keeper.count(item));
}

/** TOPK.LIST key [WITHCOUNT] */
function list(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return wrongArity("topk.list");
  const option = argv[2]?.toLowerCase() ?? "withcount";
  const isAbbreviated = context.version >= SINCE.moduleArguments && "withcount".startsWith(option);
  if (option !== "withcount" && !isAbbreviated) refuse("WITHCOUNT keyword expected");
  const items: RankedItem[] = [];
  for (const [, ranked] of existingKeeper(context, argv[1]).sketch.items()) {
    context.chargeReply(ranked.item.length);
    if (ranked.count > 0) items.push(ranked);
  }
  return context.ops.work.sorted(items, (a, b) => b.count - a.count)
    .flatMap(({ item, count }) => argv.length === 3 ? [item, count] : [item]);
}

/** TOPK.INFO key */
function info(context: DataContext, argv: readonly Bytes[]): Reply {
  const { k, width, depth, decay } = existingKeeper(context, argv[1]);
  return namedValues({ k, width, depth, decay: shortDoubleReply(decay) });
}

/** Writes RedisBloom's format: the header, the buckets, the heap, and the heap's items. */
function* write({ header, buckets, itemAt }: Contents): Generator<Bytes> {
  const [k, width, depth, decay] = header;
  yield unsignedFields([k, width, depth]) + doubleField(decay) +
    stringFieldHead(bucketBytes(header));
  yield* buckets();
  yield stringFieldHead(k * POSITION_BYTES);
  for (let position = 0; position < k; position++) {
    const { item, count = 0 } = itemAt(position) ?? {};
    // The fingerprint, the length, a pointer of two words, the count, and padding.
    const head = item === undefined ? [0, 0] : [fingerprintOf(item), item.length];
    yield [...head, 0, 0, count, 0].map(uint32Bytes).join("");
  }
  for (let position = 0; position < k; position++) {
    yield stringField(`${itemAt(position)?.item ?? ""}\0`);
  }
}

/** Reads the output of `write`. Throws BadDump. */
function read(reader: Reader, version: number): Contents {
  const [k, width, depth] = [0, 1, 2].map(() => readUnsignedField(reader));
  const header = [k, width, depth, readDoubleField(reader)];
  const buckets = readStringField(reader);
  const heap = readStringField(reader);
  const isValid = version === 0 && header.every((value) => value > 0) && header[FIELD.decay] <= 1 &&
    isWithinLimits(header) && buckets.length === bucketBytes(header) &&
    heap.length === k * POSITION_BYTES;
  if (!isValid) throw new BadDump();
  const items = Array.from({ length: k }, (_, position) => {
    const item = readStringField(reader).slice(0, -1);
    const count = uint32At(heap, position * POSITION_BYTES + COUNT_OFFSET);
    return item === "" && count === 0 ? undefined : { item, count };
  });
  // Redis saves an item only up to its first zero byte, so several may have the same name. Only
  // earlier state versions reject such duplicates.
  const names = reader.readsAllModuleForms ? [] : items.flatMap((ranked) => ranked?.item ?? []);
  if (new Set(names).size < names.length) throw new BadDump();
  return {
    header,
    buckets: () => [buckets],
    itemAt: (position) => items[position],
    items: () => items.flatMap((ranked, at) => ranked === undefined ? [] : [[at, ranked] as const]),
  };
}

/**
 * Recreates a large sketch in steps. Each part has an offset and a chunk of the buckets, and then
 * any number of items with their positions and counts.
 */
function* rebuild(
  key: Bytes,
  { header, buckets, items }: Contents,
  bytesMax: number,
): Generator<RebuildStep<Contents>> {
  yield { command: ["TOPK.RESERVE", key, ...header.map(String)] };
  for (const [offset, chunk] of usedChunks(buckets(), bytesMax)) {
    yield { part: unsignedField(offset) + stringField(chunk) };
  }
  const estimateMemory = ([, { item }]: readonly [number, RankedItem]) => 3 * item.length + 128;
  for (const run of runsOf(items(), bytesMax, estimateMemory)) {
    const fields = run.map(([position, { item, count }]) =>
      unsignedField(position) + unsignedField(count) + stringField(item)
    );
    yield { part: unsignedField(0) + stringField("") + fields.join("") };
  }
}

/** Stores a part that `rebuild` has made. Throws BadDump. */
function addPart(sketch: PagedTopK, reader: Reader): void {
  const { header } = sketch;
  const offset = readUnsignedField(reader);
  const chunk = readStringField(reader);
  if (offset + chunk.length > bucketBytes(header)) throw new BadDump();
  const items = new Map<number, RankedItem>();
  while (!reader.isAtEnd) {
    const position = readUnsignedField(reader);
    const count = readUnsignedField(reader);
    if (position >= header[FIELD.k] || count > UINT32_MAX || sketch.itemAt(position)) {
      throw new BadDump();
    }
    items.set(position, { item: readStringField(reader), count });
  }
  sketch.write(offset, chunk);
  let itemBytes = 0;
  for (const [position, ranked] of items) {
    sketch.place(position, ranked);
    itemBytes += ITEM_COPIES * ranked.item.length;
  }
  sketch.save(header, itemBytes);
}

/** Top-k, as RedisBloom has it. */
export const topKType: ModuleType<typeof TYPE, Contents> = {
  name: TYPE,
  label: "Top-k",
  ...commandsOfType(SINCE.sketches, "topk", [
    [
      writes("topk.reserve", -3, reserve),
      "key@ topk# params:[width# depth# decay%]",
      "Creates a top-k sketch.",
      FAST_IN_MODULE,
    ],
    [
      writes("topk.add", -3, addHandler(/* argsPerItem */ 1)),
      "key@ item...",
      "Counts items, and returns those that they expel.",
    ],
    [
      writes("topk.incrby", -4, addHandler(/* argsPerItem */ 2)),
      "key@ item_increment:(item increment#)...",
      "Increases the counts of items.",
    ],
    [reads("topk.query", -3, query), "key@ item...", "Tests whether items are among the top k."],
    [reads("topk.count", -3, count), "key@ item...", "Returns the counts of items."],
    [reads("topk.list", -2, list), "key@ [WITHCOUNT]", "Returns the top k items."],
    [reads("topk.info", 2, info), "key@", "Returns the settings of a sketch.", FAST_IN_MODULE],
  ], "2.0.0"),
  ...redisBloomTraits("Top-k sketches"),
  summaryCommand: "TOPK.INFO",
  rdbVersion: 0,
  dump: (sketch) => ({
    header: sketch.header,
    buckets: () => sketch.parts(0, bucketBytes(sketch.header)),
    itemAt: (position) => sketch.itemAt(position),
    items: () => sketch.items(),
  }),
  fill(sketch, { header, buckets, itemAt }) {
    sketch.create(header, sketchBytes(header));
    writeParts(sketch, buckets());
    let itemBytes = 0;
    for (let position = 0; position < header[FIELD.k]; position++) {
      sketch.place(position, itemAt(position));
      itemBytes += ITEM_COPIES * (itemAt(position)?.item.length ?? 0);
    }
    sketch.save(header, itemBytes);
  },
  read,
  write,
  rebuild,
  addPart,
};
