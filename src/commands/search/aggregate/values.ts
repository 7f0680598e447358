import type { Bytes } from "../../../base/bytes.ts";
import { MapReply, type Reply } from "../../../resp/reply.ts";
import { parseDouble } from "../../numbers/double.ts";

/** The value of a property or an expression. Null if it is missing. */
export type Value = number | Bytes | null | readonly Value[];

/** A row of an aggregation. Its properties are in the order of the reply. */
export type Row = Map<Bytes, Value>;

/** The number in a value; NaN if there is none. An empty text is 0. */
export function toNumber(value: Value): number {
  if (typeof value === "number") return value;
  return typeof value === "string" ? parseDouble(value || "0") ?? NaN : NaN;
}

/** Numbers other than integers have 12 significant digits, as in RediSearch. */
export function toText(value: Value): Bytes {
  if (typeof value === "string") return value;
  if (value === null) return "(null)";
  if (typeof value !== "number") return value.map(toText).join(",");
  if (Number.isNaN(value)) return "nan";
  if (!Number.isFinite(value)) return value > 0 ? "inf" : "-inf";
  return isWhole(value) ? numberText(value) : String(Number(value.toPrecision(12)));
}

function isWhole(number: number): boolean {
  return Number.isInteger(number) && Math.abs(number) <= 2 ** 64;
}

/** Formats a number losslessly. An integer of up to 64 bits gets its exact digits. */
export function numberText(number: number | bigint): Bytes {
  return String(typeof number === "number" && isWhole(number) ? BigInt(number) : number);
}

/** A text that two values share only if they are equal. */
export function identityOf(value: Value): Bytes {
  return typeof value === "number" && Number.isFinite(value) ? numberText(value) : toText(value);
}

/** A row as a map from the names of its properties to their values. */
export function rowReply(row: Row): Reply {
  return new MapReply(Array.from(row, ([name, value]) => [name, toReply(value)]));
}

function toReply(value: Value): Reply {
  if (value === null) return null;
  return typeof value === "object" ? value.map(toReply) : toText(value);
}

export function isTrue(value: Value): boolean {
  return typeof value === "number" ? value !== 0 : value !== null && value.length > 0;
}

/** Compares numerically if one value is a number and the other parses as one. Null sorts first. */
export function compareValues(a: Value, b: Value): number {
  if (a === null || b === null) return Number(b === null) - Number(a === null);
  const isNumeric = (value: Value) => typeof value === "number" || !Number.isNaN(toNumber(value));
  const areNumbers = typeof a === "number" ? isNumeric(b) : typeof b === "number" && isNumeric(a);
  const [x, y] = areNumbers ? [toNumber(a), toNumber(b)] : [toText(a), toText(b)];
  // NaN equals only itself, and comes after all numbers.
  if (Number.isNaN(x) || Number.isNaN(y)) return Number(Number.isNaN(x)) - Number(Number.isNaN(y));
  return x < y ? -1 : Number(x > y);
}

/** The approximate memory of a value in bytes. */
export function bytesOf(value: Value): number {
  if (typeof value === "string") return 32 + value.length;
  return typeof value === "object" && value !== null
    ? value.reduce((sum: number, item) => sum + bytesOf(item), 32)
    : 16;
}

/** The approximate memory of a row in bytes. */
export function rowBytes(row: Row): number {
  let bytes = 160;
  for (const value of row.values()) bytes += 32 + bytesOf(value);
  return bytes;
}
