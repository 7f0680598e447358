import type { Position, Shape } from "./geohash.ts";
import { asin, cos, sin } from "./trigonometry.ts";

const EARTH_RADIUS_METERS = 6372797.560856;
const RADIANS = Math.PI / 180;

/** The distance of two positions on a sphere in meters, by the haversine formula. */
export function distanceMeters(a: Position, b: Position): number {
  const v = sin((b.longitude * RADIANS - a.longitude * RADIANS) / 2);
  if (v === 0) return latitudeMeters(a.latitude, b.latitude);
  const [latitudeA, latitudeB] = [a.latitude * RADIANS, b.latitude * RADIANS];
  const u = sin((latitudeB - latitudeA) / 2);
  const haversine = u * u + cos(latitudeA) * cos(latitudeB) * v * v;
  return 2 * EARTH_RADIUS_METERS * asin(Math.sqrt(haversine));
}

function latitudeMeters(a: number, b: number): number {
  return EARTH_RADIUS_METERS * Math.abs(b * RADIANS - a * RADIANS);
}

/**
 * Whether two positions are surely more than this many meters apart. The runtime's sine is several
 * times as fast as the exact one, and the margin is far beyond any difference between the two.
 */
function isFarOutside(a: Position, b: Position, meters: number): boolean {
  const u = Math.sin((b.latitude - a.latitude) * RADIANS / 2);
  const v = Math.sin((b.longitude - a.longitude) * RADIANS / 2);
  const haversine = u * u + Math.cos(a.latitude * RADIANS) * Math.cos(b.latitude * RADIANS) * v * v;
  // A chord is shorter than its arc. Near the antipode, rounding may leave no exact distance.
  return haversine < 0.99 && 2 * EARTH_RADIUS_METERS * Math.sqrt(haversine) > meters * 1.001 + 1;
}

/**
 * The distance in meters from the center of a shape to a position; undefined when it is outside.
 */
export function distanceInside(shape: Shape, position: Position): number | undefined {
  const { unitMeters, radius, width, height } = shape;
  if (radius !== undefined) {
    if (isFarOutside(shape, position, radius * unitMeters)) return undefined;
    const meters = distanceMeters(shape, position);
    return meters > radius * unitMeters ? undefined : meters;
  }
  if (latitudeMeters(position.latitude, shape.latitude) > height * unitMeters / 2) return undefined;
  const beside = { longitude: shape.longitude, latitude: position.latitude };
  if (distanceMeters(position, beside) > width * unitMeters / 2) return undefined;
  return distanceMeters(shape, position);
}
