import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { scoreAt } from "../../storage/collections/layout.ts";
import type { SortedSetOperations } from "../../storage/collections/types.ts";
import { estimate } from "../../storage/meters/estimates.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  type DataRun,
  type DataTraits,
  FIRST_KEY,
  readCommand,
  TWO_KEYS,
  writeCommand,
} from "../define.ts";
import { type FoundKey, sourceAndTarget } from "../found_key.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName, parseInt32, parseOffset } from "../parse.ts";
import { type Commands, hasArgument } from "../rewrite.ts";
import { partialSort } from "../sort/partial_sort.ts";
import { storeSortedSet } from "../sorted_sets/store.ts";
import { parseBox, parsePosition, parseRadius, type ShapeSize } from "./arguments.ts";
import { Distance, RADIANS, ShapeTest } from "./distance.ts";
import { type Position, positionOf, type Shape, spansOf, spansOfPolygon } from "./geohash.ts";
import { formatDistance, memberPosition, positionReply } from "./positions.ts";
import { asin, cos, sin } from "./trigonometry.ts";

const BAD_VERTEX_COUNT = err("invalid number of vertices");
const TOO_FEW_VERTICES = err("GEOSEARCH BYPOLYGON must have at least 3 vertices");

/** Parses "count longitude latitude …" from argv[at] on, or returns Valkey's error. */
function parsePolygon(argv: readonly Bytes[], at: number): Position[] | ErrorReply {
  const count = parseInt32(argv[at]);
  if (count instanceof ErrorReply) return BAD_VERTEX_COUNT;
  if (count < 3 || at + 2 * count >= argv.length) return TOO_FEW_VERTICES;
  const vertices: Position[] = [];
  for (let i = 0; i < count; i++) {
    const vertex = parsePosition(argv, at + 1 + 2 * i);
    if (vertex instanceof ErrorReply) return vertex;
    vertices.push(vertex);
  }
  return vertices;
}

/** Whether a position is inside a polygon by the even-odd rule. Edges are straight on the map. */
function isInPolygon(vertices: readonly Position[], position: Position): boolean {
  const { longitude, latitude } = position;
  let crossings = 0;
  let from = vertices[vertices.length - 1];
  for (const to of vertices) {
    if ((to.latitude > latitude) !== (from.latitude > latitude)) {
      const shift = (from.longitude - to.longitude) * (latitude - to.latitude) /
        (from.latitude - to.latitude);
      if (longitude < to.longitude + shift) crossings++;
    }
    from = to;
  }
  return crossings % 2 === 1;
}

/** The position that distances are measured from: the mean of the vertices on the sphere. */
function centerOf(vertices: readonly Position[]): Position {
  let x = 0;
  let y = 0;
  let z = 0;
  for (const { longitude, latitude } of vertices) {
    x += cos(latitude * RADIANS) * cos(longitude * RADIANS);
    y += cos(latitude * RADIANS) * sin(longitude * RADIANS);
    z += sin(latitude * RADIANS);
  }
  return { longitude: atan2Degrees(y, x), latitude: atan2Degrees(z, Math.sqrt(x * x + y * y)) };
}

/** atan2 in degrees. `Math.atan2` is not used because its result may differ between nodes. */
function atan2Degrees(y: number, x: number): number {
  const length = Math.sqrt(x * x + y * y);
  if (length === 0) return 0;
  const across = Math.abs(x) / length;
  const up = Math.abs(y) / length;
  // The arc sine is most exact for small values.
  const acute = up < across ? asin(up) / RADIANS : 90 - asin(across) / RADIANS;
  return (x < 0 ? 180 - acute : acute) * (y < 0 ? -1 : 1);
}

const NO_MEMBER = err("could not decode requested zset member");
const COUNT_NOT_POSITIVE = err("COUNT must be > 0");
const ANY_WITHOUT_COUNT = err("the ANY argument requires COUNT argument");

/** Testing a member against this many vertices costs one unit of work. */
const VERTICES_PER_UNIT = 16;

/** How the arguments of a command differ from those of the others. */
interface CommandForm {
  /**
   * The arguments after the key: "longitude latitude radius unit" or "member radius unit".
   * Undefined: only options follow.
   */
  readonly fixed: "position" | "member" | undefined;
  /**
   * How the command names its destination. "option": by STORE or STOREDIST. "first": before the
   * source key. Undefined: the command stores nothing.
   */
  readonly stores: "option" | "first" | undefined;
}

type Order = "asc" | "desc" | "none";

interface Request {
  from: Position | undefined;
  isFromMember: boolean;
  size: ShapeSize | undefined;
  /** The vertices of BYPOLYGON, which also sets `from` and `size`. */
  polygon: readonly Position[] | undefined;
  withDist: boolean;
  withHash: boolean;
  withCoord: boolean;
  order: Order;
  /** 0: no limit. */
  count: number;
  any: boolean;
  storeKey: Bytes | undefined;
  storeDistance: boolean;
}

/** The position and size that are used when the sorted set does not exist. */
const NOWHERE: Position = { longitude: 0, latitude: 0 };
const NO_SIZE: ShapeSize = { unitMeters: 1, radius: 0, width: 0, height: 0 };

/**
 * GEOSEARCH key FROMMEMBER member|FROMLONLAT longitude latitude
 * BYRADIUS radius unit|BYBOX width height unit [ASC|DESC] [COUNT count [ANY]]
 * [WITHCOORD] [WITHDIST] [WITHHASH], or with Valkey's BYPOLYGON count longitude latitude … in place
 * of FROM… and BY…; GEOSEARCHSTORE destination source … [STOREDIST];
 * GEORADIUS key longitude latitude radius unit …; GEORADIUSBYMEMBER key member radius unit ….
 */
function search(form: CommandForm): DataRun {
  const keyAt = form.stores === "first" ? 2 : 1;
  return (context, argv) => {
    const zset = context.read(argv[keyAt], "zset");
    if (zset instanceof ErrorReply) return zset;
    const request: Request = {
      from: undefined,
      isFromMember: false,
      size: undefined,
      polygon: undefined,
      withDist: false,
      withHash: false,
      withCoord: false,
      order: "none",
      count: 0,
      any: false,
      storeKey: form.stores === "first" ? argv[1] : undefined,
      storeDistance: false,
    };
    const error = parseFixed(argv, form, zset, request) ??
      parseOptions(argv, form, zset, request, context.version) ?? conflictIn(argv, form, request);
    if (error !== undefined) return error;
    const { from, size, storeKey } = request;
    if (zset === undefined || from === undefined || size === undefined) {
      return storeKey === undefined ? [] : storeSortedSet(context, storeKey, [], /* event */ "");
    }
    const shape = { ...from, ...size };
    const points = sortAndLimit(pointsInside(context, zset, shape, request), request);
    if (storeKey === undefined) {
      return points.map((point) => pointReply(context, point, shape, request));
    }
    return storePoints(context, storeKey, points, shape, form, request);
  };
}

/** Parses the fixed arguments before the options, if the command has any. */
function parseFixed(
  argv: readonly Bytes[],
  { fixed }: CommandForm,
  zset: SortedSetOperations | undefined,
  request: Request,
): ErrorReply | undefined {
  if (fixed === undefined) return undefined;
  if (fixed === "member" && zset === undefined) {
    request.from = NOWHERE;
    request.size = NO_SIZE;
    return undefined;
  }
  const from = fixed === "position"
    ? parsePosition(argv, 2)
    : memberPosition(zset, argv[2]) ?? NO_MEMBER;
  if (from instanceof ErrorReply) return from;
  const size = parseRadius(argv, fixed === "position" ? 4 : 3);
  if (size instanceof ErrorReply) return size;
  request.from = from;
  request.size = size;
  return undefined;
}

function parseOptions(
  argv: readonly Bytes[],
  form: CommandForm,
  zset: SortedSetOperations | undefined,
  request: Request,
  version: number,
): ErrorReply | undefined {
  // The options follow the fixed arguments, or else the one or two keys.
  let optionsAt = form.stores ? 3 : 2;
  if (form.fixed !== undefined) optionsAt = form.fixed === "position" ? 6 : 5;
  for (const parser = new OptionParser(argv, optionsAt); !parser.isDone;) {
    const { name } = parser;
    if (parser.accept("withdist")) request.withDist = true;
    else if (parser.accept("withhash")) request.withHash = true;
    else if (parser.accept("withcoord")) request.withCoord = true;
    else if (parser.accept("any")) request.any = true;
    else if (parser.accept("asc")) request.order = "asc";
    else if (parser.accept("desc")) request.order = "desc";
    else if (parser.accept("count", 1)) {
      const count = parseOffset(parser.take());
      if (count === undefined) return NOT_INTEGER;
      if (count <= 0) return COUNT_NOT_POSITIVE;
      request.count = count;
    } else if (
      form.stores === "option" && (parser.accept("store", 1) || parser.accept("storedist", 1))
    ) {
      request.storeKey = parser.take();
      request.storeDistance = name === "storedist";
    } else if (form.stores === "first" && parser.accept("storedist")) request.storeDistance = true;
    else {
      const consumedArgs = form.fixed === undefined
        ? parseShapeOption(argv, parser.at, zset, request, version)
        : 0;
      if (consumedArgs instanceof ErrorReply) return consumedArgs;
      if (consumedArgs === 0) return SYNTAX_ERROR;
      parser.skip(consumedArgs);
    }
  }
  return undefined;
}

/** Parses an option for the search area. Returns the arguments consumed; 0 for another option. */
function parseShapeOption(
  argv: readonly Bytes[],
  at: number,
  zset: SortedSetOperations | undefined,
  request: Request,
  version: number,
): number | ErrorReply {
  const name = optionName(argv[at]);
  const remainingArgs = argv.length - at - 1;
  const { from, isFromMember, size } = request;
  if (request.polygon !== undefined) return 0;
  const hasShape = from !== undefined || size !== undefined;
  if (name === "bypolygon" && version >= SINCE.redis88Options && remainingArgs >= 2 && !hasShape) {
    const polygon = parsePolygon(argv, at + 1);
    if (polygon instanceof ErrorReply) return polygon;
    request.polygon = polygon;
    request.from = centerOf(polygon);
    request.size = NO_SIZE;
    return 2 + 2 * polygon.length;
  }
  if (name === "frommember" && remainingArgs >= 1 && (from === undefined || isFromMember)) {
    const position = zset === undefined ? NOWHERE : memberPosition(zset, argv[at + 1]);
    if (position === undefined) return NO_MEMBER;
    request.from = position;
    request.isFromMember = true;
    return 2;
  }
  if (name === "fromlonlat" && remainingArgs >= 2 && !isFromMember) {
    const position = parsePosition(argv, at + 1);
    if (position instanceof ErrorReply) return position;
    request.from = position;
    return 3;
  }
  const isBox = name === "bybox";
  if (name !== "byradius" && !isBox) return 0;
  if (remainingArgs < (isBox ? 3 : 2)) return 0;
  // A repeated option replaces the earlier one, but a box and a radius exclude each other.
  const wasBox = size?.radius === undefined;
  if (size !== undefined && wasBox !== isBox) return 0;
  const parsed = isBox ? parseBox(argv, at + 1) : parseRadius(argv, at + 1);
  if (parsed instanceof ErrorReply) return parsed;
  request.size = parsed;
  return isBox ? 4 : 3;
}

/** Returns the error for options that conflict or are missing. */
function conflictIn(
  argv: readonly Bytes[],
  form: CommandForm,
  { from, size, withDist, withHash, withCoord, count, any, storeKey }: Request,
): ErrorReply | undefined {
  if (storeKey !== undefined && (withDist || withHash || withCoord)) {
    const name = form.stores === "first" ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS";
    return err(`${name} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`);
  }
  const command = argv[0];
  if (from === undefined) {
    return err(`exactly one of FROMMEMBER or FROMLONLAT can be specified for ${command}`);
  }
  if (size === undefined) {
    return err(`exactly one of BYRADIUS and BYBOX can be specified for ${command}`);
  }
  return any && count === 0 ? ANY_WITHOUT_COUNT : undefined;
}

/** A tenant's units of work for the position and distance of a member. */
const POINT_UNITS = 8;
/** With COUNT, the points are sorted and truncated whenever this many have accumulated. */
const POINTS_MAX = 16_384;

/** A member inside the search area. */
interface Point {
  readonly name: Bytes;
  readonly score: number;
  readonly position: Position;
  readonly distance: Distance;
}

/** The members inside a shape. With ANY, the search stops when it has enough. */
function pointsInside(
  context: DataContext,
  zset: SortedSetOperations,
  shape: Shape,
  request: Request,
): Point[] {
  const { ops, version } = context;
  const { polygon, any, count } = request;
  const truncatesEarly = version >= SINCE.countedCopies;
  const pointsMax = truncatesEarly && count > 0 ? Math.max(POINTS_MAX, 2 * count) : Infinity;
  const anyCount = any ? count : 0;
  const pointBytes = estimate("geoPoint", version);
  const center: Position = { longitude: shape.longitude, latitude: shape.latitude };
  const test = new ShapeTest(shape);
  const isInside = (position: Position): boolean => {
    if (polygon === undefined) return test.contains(position);
    ops.work.spend(Math.ceil(polygon.length / VERTICES_PER_UNIT));
    return isInPolygon(polygon, position);
  };
  let points: Point[] = [];
  for (const { from, to } of polygon ? spansOfPolygon(shape, polygon) : spansOf(shape)) {
    const start = zset.countBelow(from, /* inclusive */ false);
    const end = zset.countBelow(to, /* inclusive */ false);
    for (const run of zset.rangeRuns(start, end - 1)) {
      for (let at = 0; at < run.count; at++) {
        run.meter(ops.work, at);
        ops.work.charge(POINT_UNITS);
        const score = scoreAt(run, at);
        const position = positionOf(score);
        if (isInside(position)) {
          const distance = new Distance(center, position);
          points.push({ name: context.chargeLongText(run.name(at)), score, position, distance });
        }
        if (anyCount > 0 && points.length >= anyCount) return points;
        ops.work.memory.need(points.length * pointBytes);
        if (points.length === pointsMax) points = sortAndLimit(points, request);
      }
    }
  }
  return points;
}

/** Sorts the members and applies the count. COUNT without an order returns the nearest members. */
function sortAndLimit(points: Point[], { order, count, any }: Request): Point[] {
  const wanted = count === 0 ? points.length : Math.min(count, points.length);
  if (order !== "none" || (count > 0 && !any)) {
    const compare = order === "desc" ? farthestFirst : nearestFirst;
    if (wanted === points.length) points.sort(compare);
    else partialSort(points, wanted, compare);
  }
  return points.slice(0, wanted);
}

function nearestFirst(a: Point, b: Point): number {
  return a.distance.compare(b.distance);
}

function farthestFirst(a: Point, b: Point): number {
  return b.distance.compare(a.distance);
}

function pointReply(
  context: DataContext,
  { name, score, position, distance }: Point,
  { unitMeters }: Shape,
  { withDist, withHash, withCoord }: Request,
): Reply {
  if (!withDist && !withHash && !withCoord) return name;
  const reply: Reply[] = [name];
  if (withDist) reply.push(formatDistance(distance.meters / unitMeters));
  if (withHash) reply.push(Math.trunc(score));
  if (withCoord) reply.push(positionReply(position, context.version));
  context.chargeRow(reply.length);
  return reply;
}

function storePoints(
  context: DataContext,
  key: Bytes,
  points: readonly Point[],
  { unitMeters }: Shape,
  form: CommandForm,
  { storeDistance }: Request,
): number {
  const members = points.map(({ name, score, distance }) => ({
    name,
    score: storeDistance ? distance.meters / unitMeters : score,
  }));
  const event = form.stores === "first" ? "geosearchstore" : "georadiusstore";
  return storeSortedSet(context, key, members, event);
}

/** The searched key, and the destination of STORE or STOREDIST. */
function georadiusKeys(argv: readonly Bytes[]): readonly FoundKey[] {
  let target: Bytes | undefined;
  for (const parser = new OptionParser(argv, 5); !parser.isDone;) {
    if (parser.accept("store", 1) || parser.accept("storedist", 1)) target = parser.take();
    else parser.skip();
  }
  return sourceAndTarget(argv[1], target);
}

const GEOSEARCH: CommandForm = { fixed: undefined, stores: undefined };
const GEOSEARCHSTORE: CommandForm = { fixed: undefined, stores: "first" };
const GEORADIUS: CommandForm = { fixed: "position", stores: "option" };
const GEORADIUS_RO: CommandForm = { fixed: "position", stores: undefined };
const BY_MEMBER: CommandForm = { fixed: "member", stores: "option" };
const BY_MEMBER_RO: CommandForm = { fixed: "member", stores: undefined };

/**
 * Not replicated verbatim with COUNT, STOREDIST or BYPOLYGON, because servers differ in the last
 * digits of distances, and in their choice among equally near members.
 */
function rewriteSearch(argv: readonly Bytes[]): Commands | undefined {
  return hasArgument(argv, 2, /^(count|storedist|bypolygon)$/i) ? undefined : [argv];
}

const MAY_STORE: DataTraits = {
  keys: FIRST_KEY,
  denyOom: true,
  copiesData: "with STORE",
  rewrite: rewriteSearch,
  keysAndFlags: georadiusKeys,
};

/** The commands that search by position. */
export const geoSearchCommands: readonly Command[] = [
  readCommand("geosearch", -7, search(GEOSEARCH), { keys: FIRST_KEY }),
  writeCommand("geosearchstore", -8, search(GEOSEARCHSTORE), {
    keys: TWO_KEYS,
    denyOom: true,
    copiesData: "always",
    rewrite: rewriteSearch,
  }),
  writeCommand("georadius", -6, search(GEORADIUS), MAY_STORE),
  readCommand("georadius_ro", -6, search(GEORADIUS_RO), { keys: FIRST_KEY }),
  writeCommand("georadiusbymember", -5, search(BY_MEMBER), MAY_STORE),
  readCommand("georadiusbymember_ro", -5, search(BY_MEMBER_RO), { keys: FIRST_KEY }),
];
