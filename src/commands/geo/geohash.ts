import { distanceMeters, EARTH_RADIUS_METERS, RADIANS } from "./distance.ts";
import { cos } from "./trigonometry.ts";

/*
 * Geohash cells: longitude and latitude are each divided into 2^step intervals. The bits of the two
 * interval numbers are interleaved, each longitude bit before its latitude bit. Scores use step 26.
 */

export const LONGITUDE_MAX = 180;
/** The limit of EPSG:900913: no cell covers the poles. */
export const LATITUDE_MAX = 85.05112878;
const STEP_MAX = 26;
/** Half the width of the Mercator projection, in meters. */
const MERCATOR_MAX = 20037726.37;

export interface Position {
  readonly longitude: number;
  readonly latitude: number;
}

/** The interval numbers of longitude (x) and latitude (y). */
interface Cell {
  readonly x: number;
  readonly y: number;
  readonly step: number;
}

interface Area {
  readonly minLongitude: number;
  readonly maxLongitude: number;
  readonly minLatitude: number;
  readonly maxLatitude: number;
}

/** The cell of a position. `latitudeMax` is the highest latitude that the cells cover. */
function cellOf({ longitude, latitude }: Position, step: number, latitudeMax = LATITUDE_MAX): Cell {
  const parts = 1 << step;
  return {
    x: Math.floor(((longitude + LONGITUDE_MAX) / (2 * LONGITUDE_MAX)) * parts),
    y: Math.floor(((latitude + latitudeMax) / (2 * latitudeMax)) * parts),
    step,
  };
}

/** The lower edge of an interval, if -max to max is divided into `parts` intervals. */
function edgeOf(part: number, parts: number, max: number): number {
  return -max + (part / parts) * (2 * max);
}

/** The upper edge of an interval. Interval numbers wrap around at 32 bits, as in Redis. */
function upperEdgeOf(part: number, parts: number, max: number): number {
  return edgeOf(part === 0xffff_ffff ? 0 : part + 1, parts, max);
}

function areaOf({ x, y, step }: Cell): Area {
  const parts = 1 << step;
  return {
    minLongitude: edgeOf(x, parts, LONGITUDE_MAX),
    maxLongitude: upperEdgeOf(x, parts, LONGITUDE_MAX),
    minLatitude: edgeOf(y, parts, LATITUDE_MAX),
    maxLatitude: upperEdgeOf(y, parts, LATITUDE_MAX),
  };
}

/** The score of a position. */
export function scoreOf(position: Position): number {
  return interleave(cellOf(position, STEP_MAX));
}

/** The center of the cell that a score encodes. Any score encodes a cell. */
export function positionOf(score: number): Position {
  if (!(score >= 0 && score < 2 ** 53)) {
    const bits = unsignedOf(score);
    return positionOfWords(Number(bits >> 32n), Number(bits & 0xffffffffn));
  }
  const high = Math.floor(score / 2 ** 32);
  return positionOfWords(high | 0, (score - high * 2 ** 32) | 0);
}

/** The center of the cell whose interleaved bits are in two 32-bit words. */
function positionOfWords(high: number, low: number): Position {
  return {
    longitude: middleOf(gatherBits(high >> 1) * 2 ** 16 + gatherBits(low >> 1), LONGITUDE_MAX),
    latitude: middleOf(gatherBits(high) * 2 ** 16 + gatherBits(low), LATITUDE_MAX),
  };
}

/** The middle of an interval of the finest step, limited to the range from -max to max. */
function middleOf(part: number, max: number): number {
  const parts = 1 << STEP_MAX;
  const middle = (edgeOf(part, parts, max) + upperEdgeOf(part, parts, max)) / 2;
  return Math.max(-max, Math.min(max, middle));
}

const ALPHABET = "0123456789bcdefghjkmnpqrstuvwxyz";

/** The standard geohash of a position in 11 characters. Its latitudes go up to 90. */
export function geohashText(position: Position): string {
  const cell = BigInt(interleave(cellOf(position, STEP_MAX, /* latitudeMax */ 90)));
  let text = "";
  // Ten characters take 50 of the 52 bits. As in Redis, the eleventh is always 0.
  for (let shift = 47n; shift > 0n; shift -= 5n) text += ALPHABET[Number((cell >> shift) & 31n)];
  return text + "0";
}

/** Interleaves the bits of x and y, x first. */
function interleave({ x, y }: Cell): number {
  const high = spreadBits(Math.floor(x / 2 ** 16)) * 2 + spreadBits(Math.floor(y / 2 ** 16));
  return high * 2 ** 32 + (spreadBits(x % 2 ** 16) * 2 + spreadBits(y % 2 ** 16));
}

/** Inserts a 0 before each of 16 bits. */
function spreadBits(bits: number): number {
  let wide = bits;
  wide = (wide | (wide << 8)) & 0x00ff00ff;
  wide = (wide | (wide << 4)) & 0x0f0f0f0f;
  wide = (wide | (wide << 2)) & 0x33333333;
  return ((wide | (wide << 1)) & 0x55555555) >>> 0;
}

/** Extracts every second bit of 32, beginning with the lowest. */
function gatherBits(bits: number): number {
  let dense = bits & 0x55555555;
  dense = (dense | (dense >>> 1)) & 0x33333333;
  dense = (dense | (dense >>> 2)) & 0x0f0f0f0f;
  dense = (dense | (dense >>> 4)) & 0x00ff00ff;
  return (dense | (dense >>> 8)) & 0xffff;
}

/**
 * Converts a double to an unsigned 64-bit integer, also out of range, as a C cast does on current
 * processors.
 */
function unsignedOf(score: number): bigint {
  if (score >= 2 ** 64) return 0n;
  if (score < -(2 ** 63)) return 1n << 63n;
  return BigInt.asUintN(64, BigInt(Math.trunc(score)));
}

/** The search area: a circle, or a rectangle of this width and height, around its center. */
export interface Shape extends Position {
  /** Meters per unit of radius, width and height. */
  readonly unitMeters: number;
  /** Undefined for a rectangle. */
  readonly radius: number | undefined;
  readonly width: number;
  readonly height: number;
}

/** The scores from `from` (inclusive) to `to` (exclusive). */
export interface ScoreSpan {
  readonly from: number;
  readonly to: number;
}

/**
 * The score ranges that cover a shape: the cell of its center and the neighbours that it may reach.
 * They are in Redis's search order, which decides the order of an unsorted reply.
 */
export function spansOf(shape: Shape): ScoreSpan[] {
  const { longitude, latitude, unitMeters, radius, width, height } = shape;
  const bounds = boundsOf(shape);
  const reach = unitMeters *
    (radius ?? Math.sqrt((width / 2) * (width / 2) + (height / 2) * (height / 2)));
  let cell = cellOf(shape, stepOf(reach, latitude));
  if (cell.step > 1 && !neighboursCover(cell, bounds)) {
    cell = cellOf({ longitude, latitude }, cell.step - 1);
  }
  return spansAround(cell, bounds);
}

/** The score ranges that cover a polygon with this center, in Valkey's search order. */
export function spansOfPolygon(center: Position, vertices: readonly Position[]): ScoreSpan[] {
  const bounds = { minLongitude: 180, maxLongitude: -180, minLatitude: 90, maxLatitude: -90 };
  for (const { longitude, latitude } of vertices) {
    bounds.minLongitude = Math.min(bounds.minLongitude, longitude);
    bounds.maxLongitude = Math.max(bounds.maxLongitude, longitude);
    bounds.minLatitude = Math.min(bounds.minLatitude, latitude);
    bounds.maxLatitude = Math.max(bounds.maxLatitude, latitude);
  }
  // The center of a wide polygon may be nearer to a pole than any cell.
  const latitude = Math.max(bounds.minLatitude, Math.min(bounds.maxLatitude, center.latitude));
  const corners = [bounds.minLongitude, bounds.maxLongitude].flatMap((longitude) =>
    [bounds.minLatitude, bounds.maxLatitude].map((latitude) => ({ longitude, latitude }))
  );
  const reach = corners.reduce((most, corner) => Math.max(most, distanceMeters(center, corner)), 0);
  for (let step = stepOf(reach, latitude);; step--) {
    const cell = cellOf({ longitude: center.longitude, latitude }, step);
    if (step > 1 && !neighboursCover(cell, bounds)) continue;
    // The neighbours of a very large cell may coincide, so remove duplicates.
    return [...new Map(spansAround(cell, bounds).map((span) => [span.from, span])).values()];
  }
}

/** The score ranges of a cell and of its neighbours within the bounds, in Redis's order. */
function spansAround(cell: Cell, bounds: Area): ScoreSpan[] {
  const spans: ScoreSpan[] = [];
  let last: Cell | undefined;
  for (const [i, near] of cellsAround(cell, bounds).entries()) {
    if (near === undefined) continue;
    // For huge shapes, several neighbours are the same cell. As in Redis, a neighbour is compared
    // only with the previous one, and not with the center (i = 0).
    if (last !== undefined && near.x === last.x && near.y === last.y) continue;
    const size = 2 ** (2 * (STEP_MAX - near.step));
    const number = interleave(near);
    spans.push({ from: number * size, to: (number + 1) * size });
    if (i > 0) last = near;
  }
  return spans;
}

/** The step whose cells are about as large as a reach in meters. */
function stepOf(reachMeters: number, latitude: number): number {
  if (reachMeters === 0) return STEP_MAX;
  let step = -1;
  for (let reach = reachMeters; reach < MERCATOR_MAX; reach *= 2) step++;
  // Cells are narrower near the poles, so take larger ones there.
  if (Math.abs(latitude) > 66) step--;
  if (Math.abs(latitude) > 80) step--;
  return Math.max(1, Math.min(STEP_MAX, step));
}

/** The range of longitudes and latitudes that contains a shape. */
function boundsOf({ longitude, latitude, unitMeters, radius, width, height }: Shape): Area {
  const reachY = unitMeters * (radius ?? height / 2);
  const reachX = unitMeters * (radius ?? width / 2);
  const deltaLatitude = reachY / EARTH_RADIUS_METERS / RADIANS;
  const polewardLatitude = latitude < 0 ? latitude - deltaLatitude : latitude + deltaLatitude;
  const deltaLongitude = reachX / EARTH_RADIUS_METERS / cos(polewardLatitude * RADIANS) / RADIANS;
  return {
    minLongitude: longitude - deltaLongitude,
    maxLongitude: longitude + deltaLongitude,
    minLatitude: latitude - deltaLatitude,
    maxLatitude: latitude + deltaLatitude,
  };
}

/** Whether a cell and its eight neighbours contain the bounds. */
function neighboursCover(cell: Cell, bounds: Area): boolean {
  return !(areaOf(neighbour(cell, 0, 1)).maxLatitude < bounds.maxLatitude ||
    areaOf(neighbour(cell, 0, -1)).minLatitude > bounds.minLatitude ||
    areaOf(neighbour(cell, 1, 0)).maxLongitude < bounds.maxLongitude ||
    areaOf(neighbour(cell, -1, 0)).minLongitude > bounds.minLongitude);
}

/** The cell that is `right` columns and `up` rows away. The grid wraps around. */
function neighbour({ x, y, step }: Cell, right: number, up: number): Cell {
  const parts = 2 ** step;
  const moved = (part: number, by: number) => by === 0 ? part : (part + by + parts) % parts;
  return { x: moved(x, right), y: moved(y, up), step };
}

/** The cell and its neighbours; undefined for neighbours outside the bounds. */
function cellsAround(cell: Cell, bounds: Area): (Cell | undefined)[] {
  const area = areaOf(cell);
  const wantsAll = cell.step < 2;
  // A neighbour is useless on a side where the cell itself already reaches beyond the bounds.
  const isUseless = (right: number, up: number) =>
    (up < 0 && area.minLatitude < bounds.minLatitude) ||
    (up > 0 && area.maxLatitude > bounds.maxLatitude) ||
    (right < 0 && area.minLongitude < bounds.minLongitude) ||
    (right > 0 && area.maxLongitude > bounds.maxLongitude);
  const offsets = [[0, 0], [0, 1], [0, -1], [1, 0], [-1, 0], [1, 1], [-1, 1], [1, -1], [-1, -1]];
  return offsets.map(([right, up]) =>
    wantsAll || !isUseless(right, up) ? neighbour(cell, right, up) : undefined
  );
}
