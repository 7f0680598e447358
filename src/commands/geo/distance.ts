import type { Position, Shape } from "./geohash.ts";
import { asin, cos, sin } from "./trigonometry.ts";

export const EARTH_RADIUS_METERS = 6372797.560856;

export const RADIANS = Math.PI / 180;

/**
 * The largest haversine that is estimated. Larger ones are near the antipode, and computed exactly.
 */
const HAVERSINE_MAX = 0.99;
/**
 * The fraction by which two estimates must differ to decide a comparison. The error of an estimate
 * is about 1e-15 of its value, which is a millionth of this margin.
 */
const RELATIVE_MARGIN = 1e-9;
/** The haversine of about a millimeter. Smaller distances are always compared exactly. */
const ABSOLUTE_MARGIN = 1e-20;

/** The distance of two positions on a sphere in meters, by the haversine formula. */
export function distanceMeters(a: Position, b: Position): number {
  const v = sin((b.longitude * RADIANS - a.longitude * RADIANS) / 2);
  if (v === 0) return latitudeMeters(a.latitude, b.latitude);
  const latitudeA = a.latitude * RADIANS;
  const latitudeB = b.latitude * RADIANS;
  const u = sin((latitudeB - latitudeA) / 2);
  const haversine = u * u + cos(latitudeA) * cos(latitudeB) * v * v;
  return 2 * EARTH_RADIUS_METERS * asin(Math.sqrt(haversine));
}

function latitudeMeters(a: number, b: number): number {
  return EARTH_RADIUS_METERS * Math.abs(b * RADIANS - a * RADIANS);
}

/**
 * Estimates the haversine of the angle between two positions, which grows with their distance. The
 * runtime's functions are many times as fast as the exact ones, but differ in their last bits.
 * Returns NaN near the antipode, where rounding may leave no exact distance.
 */
function estimateHaversine(a: Position, b: Position): number {
  const latitudeA = a.latitude * RADIANS;
  const latitudeB = b.latitude * RADIANS;
  const u = Math.sin((latitudeB - latitudeA) / 2);
  const v = Math.sin((b.longitude * RADIANS - a.longitude * RADIANS) / 2);
  const haversine = u * u + Math.cos(latitudeA) * Math.cos(latitudeB) * v * v;
  return haversine < HAVERSINE_MAX ? haversine : NaN;
}

/** Whether one estimate exceeds another by so much that the exact distances have the same order. */
function isClearlyAbove(estimate: number, other: number): boolean {
  return estimate > other * (1 + RELATIVE_MARGIN) + ABSOLUTE_MARGIN;
}

/** The distance between two positions. Its exact value is computed only when it is needed. */
export class Distance {
  readonly #from: Position;
  readonly #to: Position;
  readonly #estimate: number;
  #meters: number | undefined;

  constructor(from: Position, to: Position) {
    this.#from = from;
    this.#to = to;
    this.#estimate = estimateHaversine(from, to);
  }

  get meters(): number {
    return this.#meters ??= distanceMeters(this.#from, this.#to);
  }

  /** Returns 1 if `meters` is larger than the other's, 0 if they are equal, and otherwise -1. */
  compare(other: Distance): number {
    if (isClearlyAbove(this.#estimate, other.#estimate)) return 1;
    if (isClearlyAbove(other.#estimate, this.#estimate)) return -1;
    if (this.meters === other.meters) return 0;
    return this.meters > other.meters ? 1 : -1;
  }
}

/** Tests whether positions are inside a circle or a rectangle. */
export class ShapeTest {
  readonly #center: Position;
  /** Half the height of a rectangle; undefined for a circle. */
  readonly #halfHeightMeters: number | undefined;
  /** The radius of a circle, or half the width of a rectangle. */
  readonly #reachMeters: number;
  readonly #reachHaversine: number;

  constructor({ longitude, latitude, unitMeters, radius, width, height }: Shape) {
    this.#center = { longitude, latitude };
    this.#halfHeightMeters = radius === undefined ? height * unitMeters / 2 : undefined;
    this.#reachMeters = radius === undefined ? width * unitMeters / 2 : radius * unitMeters;
    const angle = Math.min(this.#reachMeters / EARTH_RADIUS_METERS, Math.PI);
    this.#reachHaversine = Math.sin(angle / 2) ** 2;
  }

  contains(position: Position): boolean {
    const center = this.#center;
    if (this.#halfHeightMeters === undefined) return this.#reaches(center, position);
    if (latitudeMeters(position.latitude, center.latitude) > this.#halfHeightMeters) return false;
    return this.#reaches(position, { longitude: center.longitude, latitude: position.latitude });
  }

  #reaches(from: Position, to: Position): boolean {
    const estimate = estimateHaversine(from, to);
    if (isClearlyAbove(estimate, this.#reachHaversine)) return false;
    if (isClearlyAbove(this.#reachHaversine, estimate)) return true;
    // As in Redis, a distance of NaN is inside.
    return !(distanceMeters(from, to) > this.#reachMeters);
  }
}
