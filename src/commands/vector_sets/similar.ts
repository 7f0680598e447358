import type { Bytes } from "../../base/bytes.ts";
import { REPLY_STRING_BYTES } from "../../constants.ts";
import { ByProtocolReply, MapReply, type Reply, WRONG_TYPE } from "../../resp/reply.ts";
import { Probe } from "../../storage/vectors/probe.ts";
import type { PagedVectorSet } from "../../storage/vectors/vector_set.ts";
import type { Command } from "../command.ts";
import { fail } from "../command_error.ts";
import { FIRST_KEY } from "../define.ts";
import type { LocalContext } from "../local_context.ts";
import { parseDouble, shortDoubleReply } from "../numbers/double.ts";
import { Arguments } from "../search/arguments.ts";
import { indexRead } from "../search/commands.ts";
import { RESULTS_MAX } from "../search/query/parse_query.ts";
import { scanNearest, type Scanner, takeAll } from "../search/query/scan.ts";
import { TopItems } from "../search/query/top.ts";
import { mapInSlices } from "../search/sliced.ts";
import { Outdated, type Task, type TaskContext } from "../search/task.ts";
import { type Filter, parseFilter } from "./filter.ts";
import { fitToSet, parseIntegerArg, parseVectorArg, VECTOR_SET } from "./parse.ts";
import { quantize } from "./quantize.ts";

/** The minimum number of elements for approximate search. Below it, exact search is fast enough. */
const APPROXIMATE_SIZE_MIN = 1000;
/** The initial number of candidates kept beyond COUNT, in case some are removed mid-search. */
const SPARE_CANDIDATES = 8;
const COUNT_DEFAULT = 10;
/** The approximate memory of a found element, without its strings. */
const NEIGHBOR_BYTES = 4 * REPLY_STRING_BYTES;

interface Request {
  readonly direction: Float32Array;
  readonly count: number;
  /** In the range of the cosine distance, from 0 to 2. */
  readonly distanceMax: number;
  readonly isExact: boolean;
  readonly accepts?: (name: Bytes, attribute: Bytes) => boolean;
}

interface Neighbor {
  readonly id: number;
  readonly distance: number;
  readonly name: Bytes;
  readonly attribute: Bytes;
}

/**
 * Finds the nearest elements, in time slices. If the set changes meanwhile, the candidates are read
 * again at the end, and the search restarts with a larger `spare` if too few remain. Elements that
 * are added or moved during the search may be missed.
 */
function* findNearest(
  context: TaskContext,
  key: Bytes,
  set: PagedVectorSet,
  request: Request,
  spare = SPARE_CANDIDATES,
): Task<Neighbor[]> {
  const { direction, count, distanceMax, isExact, accepts } = request;
  const probe = new Probe(direction, "COSINE");
  const { owner, version } = set.record!;
  const byDistance = (a: Neighbor, b: Neighbor) => a.distance - b.distance || a.id - b.id;
  let top = new TopItems(count + spare, 0, byDistance);
  const readNeighbor = (id: number, limit: number): Neighbor | undefined => {
    const distance = set.distance(id, probe);
    if (distance === undefined || distance > limit) return undefined;
    const name = set.nameOf(id)!;
    const attribute = set.attribute(name)!;
    if (accepts?.(name, attribute) === false) return undefined;
    return { id, distance: Math.max(0, distance), name, attribute };
  };
  // Once `top` is full, its bound is the farthest neighbor that it keeps.
  const distanceBound = () => top.bound?.distance ?? distanceMax;
  const scanner: Scanner = {
    tree: set,
    shouldYield: (steps = 16) => context.shouldYield(steps),
    *pause() {
      yield;
      if (context.ops.collection(context.db, key, VECTOR_SET)?.isSameAs(set, owner) !== true) {
        throw new Outdated();
      }
    },
    take(id) {
      const neighbor = readNeighbor(id, distanceBound());
      if (neighbor !== undefined) top.add(neighbor);
    },
  };
  yield* scanNearest(scanner, {
    probe,
    vectors: set.vectors(),
    codes: isExact || set.size < APPROXIMATE_SIZE_MIN ? undefined : set.codes(),
    count,
    distanceMax: distanceBound,
  });
  if (set.record!.version !== version) {
    const candidates = top.topItems()!;
    const hasDroppedOthers = top.bound !== undefined;
    top = new TopItems(count, 0, byDistance);
    yield* takeAll(scanner, candidates.map(({ id }) => id), /* isStale */ true);
    const lostCount = candidates.length - top.topItems()!.length;
    if (hasDroppedOthers && top.topItems()!.length < count) {
      const largerSpare = 4 * lostCount;
      context.hold(largerSpare * NEIGHBOR_BYTES);
      return yield* findNearest(context, key, set, request, largerSpare);
    }
  }
  const found = top.topItems()!.slice(0, count);
  let bytes = 0;
  for (const { name, attribute } of found) bytes += name.length + attribute.length;
  context.hold(bytes + found.length * NEIGHBOR_BYTES);
  return found;
}

/** Runs a long read of the set at `key`. `missingKeyReply` is the reply without the key. */
function readSet(
  { client, node }: LocalContext,
  key: Bytes,
  missingKeyReply: Reply,
  read: (context: TaskContext, set: PagedVectorSet) => Task<Reply>,
): Reply | Promise<Reply> {
  return node.search.run(client, {
    key,
    covers: (each) => each === key,
    *run(context) {
      const { ops, db } = context;
      const record = ops.find(db, key);
      if (record === undefined || !context.isVisible(key)) return missingKeyReply;
      if (record.type !== VECTOR_SET) return WRONG_TYPE;
      return yield* read(context, ops.collection(db, key, VECTOR_SET)!);
    },
  });
}

/** Maps a cosine distance, from 0 to 2, to a score from 1 to 0. */
function scoreOf({ distance }: Neighbor): Reply {
  return shortDoubleReply(1 - distance / 2);
}

/** The direction of the element with this name, or of a client's vector. Throws CommandError. */
function directionOf(set: PagedVectorSet, origin: Bytes | Float32Array): Float32Array {
  const header = set.header();
  if (typeof origin === "string") {
    const id = set.idOf(origin);
    return id === 0 ? fail("element not found in set") : set.vector(id).direction;
  }
  // A vector of the reduced length, as VEMB returns it, is not projected again.
  const isReduced = origin.length === header.dimensions && origin.length !== header.inputDimensions;
  return quantize(isReduced ? origin : fitToSet(origin, header), header.quantization).direction;
}

/** VSIM key ELE element | FP32 blob | VALUES count value … [option …] */
function vsim(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const args = new Arguments(argv, 2);
  const origin = args.accept("ELE") ? args.text("ELE") : parseVectorArg(args);
  let count = COUNT_DEFAULT;
  let distanceMax = Infinity;
  let isExact = false;
  let withScores = false;
  let withAttributes = false;
  let filter: Filter | undefined;
  while (!args.isEnd) {
    const option = args.keyword("");
    if (option === "WITHSCORES") withScores = true;
    else if (option === "WITHATTRIBS") withAttributes = true;
    else if (option === "TRUTH") isExact = true;
    else if (option === "NOTHREAD") continue;
    else if (args.isEnd) fail("syntax error in VSIM command");
    else if (option === "COUNT") count = parseIntegerArg(args, "invalid COUNT");
    else if (option === "EF") parseIntegerArg(args, "invalid EF", 1, 1_000_000);
    else if (option === "FILTER-EF") parseIntegerArg(args, "invalid FILTER-EF", 0);
    else if (option === "FILTER") filter = parseFilter(args.text(""));
    else if (option === "EPSILON") {
      // EPSILON is a difference of scores, whose range is half that of distances.
      distanceMax = 2 * (parseDouble(args.text("")) ?? 0);
      if (!(distanceMax > 0)) fail("invalid EPSILON");
    } else fail("syntax error in VSIM command");
  }
  return readSet(local, argv[1], [], function* (context, set) {
    if (Math.min(count, set.size) > RESULTS_MAX) fail(`COUNT may be at most ${RESULTS_MAX}`);
    const direction = directionOf(set, origin);
    const accepts = filter?.(context);
    const request = { direction, count, distanceMax, isExact, accepts };
    const found = yield* findNearest(context, argv[1], set, request);
    if (!withScores && !withAttributes) return found.map(({ name }) => name);
    const flat: Reply[] = [];
    const entries = yield* mapInSlices(found, (each): [Reply, Reply] => {
      const details = withScores ? [scoreOf(each)] : [];
      if (withAttributes) details.push(each.attribute || null);
      flat.push(each.name);
      for (const detail of details) flat.push(detail);
      return [each.name, details.length === 1 ? details[0] : details];
    }, context);
    return new ByProtocolReply(flat, new MapReply(entries));
  });
}

/** VLINKS key element [WITHSCORES]. Without a graph, the one level has the M nearest elements. */
function vlinks(
  local: LocalContext,
  [, key, name, option, extraArg]: readonly Bytes[],
): Reply | Promise<Reply> {
  const isUnknownOption = option !== undefined && option.toUpperCase() !== "WITHSCORES";
  if (isUnknownOption || extraArg !== undefined) fail("syntax error");
  return readSet(local, key, null, function* (context, set) {
    const id = set.idOf(name);
    if (id === 0) return null;
    const found = yield* findNearest(context, key, set, {
      direction: set.vector(id).direction,
      count: set.header().links,
      distanceMax: Infinity,
      isExact: false,
      accepts: (other) => other !== name,
    });
    if (option === undefined) return [found.map((each) => each.name)];
    return [new MapReply(found.map((each) => [each.name, scoreOf(each)]))];
  });
}

/** The commands that search a vector set. */
export const vectorSearchCommands: readonly Command[] = [
  { ...indexRead("vsim", -4, vsim), keys: FIRST_KEY },
  { ...indexRead("vlinks", -3, vlinks), keys: FIRST_KEY },
];
