import type { Bytes } from "../../../base/bytes.ts";
import { fail } from "../../command_error.ts";
import { LATITUDE_MAX, LONGITUDE_MAX } from "../../geo/geohash.ts";
import { parseDouble } from "../../numbers/double.ts";
import { Arguments, quoteArgument } from "../arguments.ts";
import { clampToFinite } from "../index/document.ts";
import type { Field } from "../index/schema.ts";
import type { Query } from "./query.ts";

const UNIT_METERS = new Map([["M", 1], ["KM", 1000], ["MI", 1609.34], ["FT", 0.3048]]);
/** A radius that covers the earth in every unit. */
const RADIUS_MAX = 1e12;

/** The numbers between two bounds, or equal to a single bound. "(" before a bound excludes it. */
export function rangeQuery(field: Field, bounds: readonly Bytes[]): Query {
  requireType(field, "NUMERIC");
  if (bounds.length !== 2 && (bounds.length !== 1 || bounds[0].startsWith("("))) {
    fail(`Syntax error: the range of ${quoteArgument(field.name)} needs two bounds`);
  }
  const [min, max = min] = bounds;
  return { kind: "range", field, min: boundOf(min, 1), max: boundOf(max, -1) };
}

/** `@field == value`, and likewise `!=`, `<`, `<=`, `>` and `>=`. */
export function comparisonQuery(field: Field, operator: string, value: Bytes): Query {
  if (operator === "!=") return { kind: "not", part: rangeQuery(field, [value]) };
  if (operator === "==") return rangeQuery(field, [value]);
  const bound = operator.endsWith("=") ? value : `(${value}`;
  return rangeQuery(field, operator[0] === "<" ? ["-inf", bound] : [bound, "inf"]);
}

/** The positions in a circle: longitude, latitude, radius and unit. */
export function geoQuery(field: Field, values: readonly Bytes[]): Query {
  requireType(field, "GEO");
  const args = new Arguments(values);
  const longitude = args.number("the longitude", -LONGITUDE_MAX, LONGITUDE_MAX);
  const latitude = args.number("the latitude", -LATITUDE_MAX, LATITUDE_MAX);
  const radius = Math.min(args.number("the radius", 0), RADIUS_MAX);
  const unitMeters = UNIT_METERS.get(args.keyword("the unit"));
  if (unitMeters === undefined) fail("Invalid GeoFilter unit: use m, km, mi or ft");
  if (!args.isEnd) throw args.unknownArgumentError();
  const shape = { longitude, latitude, unitMeters, radius, width: 0, height: 0 };
  return { kind: "geo", field, shape };
}

function requireType({ name, type }: Field, wanted: Field["type"]): void {
  if (type !== wanted) fail(`${quoteArgument(name)} is not a ${wanted} field`);
}

const DOUBLE = new Float64Array(1);
const BITS = new BigInt64Array(DOUBLE.buffer);

/** Parses a bound and makes it inclusive. `inward` is 1 for a lower bound, -1 for an upper one. */
function boundOf(text: Bytes, inward: 1 | -1): number {
  const isExcluded = text.startsWith("(");
  const parsed = parseDouble(isExcluded ? text.slice(1) : text);
  if (parsed === undefined) fail(`Syntax error: ${quoteArgument(text)} is not a number`);
  return isExcluded ? nextDouble(clampToFinite(parsed), inward) : clampToFinite(parsed);
}

/** The next double above a finite number (1), or below it (-1). */
export function nextDouble(number: number, direction: 1 | -1): number {
  if (number === 0) return direction * Number.MIN_VALUE;
  DOUBLE[0] = number;
  BITS[0] += number * direction > 0 ? 1n : -1n;
  // Adding 0 turns -0 into 0.
  return DOUBLE[0] + 0;
}
