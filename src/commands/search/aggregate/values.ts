import type { Bytes } from "../../../base/bytes.ts";
import { MapReply, type Reply } from "../../../resp/reply.ts";
import { parseDouble } from "../../numbers/double.ts";

/** A single value. A bigint is a stored integer beyond 2^53, which keeps its exact digits. */
export type Scalar = number | bigint | Bytes | null;

/** The matches of a JSONPath from dialect 3 on: steps use the first, and replies show all. */
export class JsonMatches {
  readonly first: Scalar;
  /** All matches as a JSON array. */
  readonly json: Bytes;

  constructor(first: Scalar, json: Bytes) {
    this.first = first;
    this.json = json;
  }
}

/** The value of a property or an expression. */
export type Value = Scalar | JsonMatches | readonly Value[];

/** A row of an aggregation. A missing property is absent, which differs from the value null. */
export interface Row extends Map<Bytes, Value> {
  /** The key that properties are loaded from. A group has none. */
  key?: Bytes;
}

/** Fractions are shown with this many significant digits, as in RediSearch. */
const DIGITS = 12;

/** The value that steps compute with. */
export function operandOf(value: Value): Exclude<Value, JsonMatches> {
  return value instanceof JsonMatches ? value.first : value;
}

export function isNumber(value: Value): value is number | bigint {
  return typeof value === "number" || typeof value === "bigint";
}

export function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value);
}

/** The number in a value; NaN if there is none. */
export function toNumber(value: Value): number {
  const operand = operandOf(value);
  if (isNumber(operand)) return Number(operand);
  return typeof operand === "string" ? parseDouble(operand) ?? NaN : NaN;
}

/** Whether a value is a number, or the text of one. */
export function isNumeric(value: Value): boolean {
  return isNumber(operandOf(value)) || !Number.isNaN(toNumber(value));
}

/** The text in a value. Null and lists have none. */
export function toText(value: Value): Bytes {
  const operand = operandOf(value);
  if (typeof operand === "string") return operand;
  if (!isNumber(operand)) return "";
  return typeof operand === "bigint" || isWhole(operand) ? numberText(operand) : rounded(operand);
}

/** Formats a number as C's `%.12g` does. */
function rounded(number: number): Bytes {
  if (!Number.isFinite(number)) return numberText(number);
  const [digits, power] = number.toExponential(DIGITS - 1).split("e");
  const exponent = Number(power);
  if (exponent >= -4 && exponent < DIGITS) return String(Number(`${digits}e${power}`));
  return `${Number(digits)}e${power[0]}${power.slice(1).padStart(2, "0")}`;
}

function isWhole(number: number): boolean {
  return Number.isInteger(number) && Math.abs(number) <= 2 ** 64;
}

/** Formats a number losslessly. An integer of up to 64 bits gets its exact digits. */
export function numberText(number: number | bigint): Bytes {
  if (typeof number === "bigint" || isWhole(number)) return String(BigInt(number));
  if (Number.isFinite(number)) return String(number);
  return Number.isNaN(number) ? "nan" : `${number < 0 ? "-" : ""}inf`;
}

/** A text that two values share only if they have the same type and are equal. */
export function identityOf(value: Value): Bytes {
  const operand = operandOf(value);
  if (typeof operand === "string") return `$${operand}`;
  if (isNumber(operand)) return numberText(operand);
  if (operand === null) return "";
  return `[${operand.map(identityOf).map((item) => `${item.length}:${item}`).join("")}`;
}

/** A row as a map from names to values. The properties in `firstNames` come first, in order. */
export function rowReply(row: Row, firstNames: ReadonlySet<Bytes>): Reply {
  const pairs: [Bytes, Reply][] = [];
  for (const name of firstNames) if (row.has(name)) pairs.push([name, toReply(row.get(name)!)]);
  for (const [name, value] of row) if (!firstNames.has(name)) pairs.push([name, toReply(value)]);
  return new MapReply(pairs);
}

function toReply(value: Value): Reply {
  if (value === null) return null;
  if (value instanceof JsonMatches) return value.json;
  return isList(value) ? value.map(toReply) : toText(value);
}

export function isTrue(value: Value): boolean {
  const operand = operandOf(value);
  return isNumber(operand) ? operand !== 0 : operand !== null && operand.length > 0;
}

/** Compares numerically if one value is a number and the other parses as one. Null sorts first. */
export function compareValues(first: Value, second: Value): number {
  const a = operandOf(first);
  const b = operandOf(second);
  if (a === null || b === null) return Number(b === null) - Number(a === null);
  if (isList(a) && isList(b)) return compareLists(a, b);
  if (typeof a === "bigint" && typeof b === "bigint") return order(a, b);
  const areNumbers = isNumber(a) ? isNumeric(b) : isNumber(b) && isNumeric(a);
  if (!areNumbers) return order(toText(a), toText(b));
  const x = toNumber(a);
  const y = toNumber(b);
  // NaN equals only itself, and comes after all numbers.
  if (Number.isNaN(x) || Number.isNaN(y)) return Number(Number.isNaN(x)) - Number(Number.isNaN(y));
  return order(x, y);
}

function order<T extends Bytes | number | bigint>(a: T, b: T): number {
  return a < b ? -1 : Number(a > b);
}

function compareLists(a: readonly Value[], b: readonly Value[]): number {
  for (let at = 0; at < Math.min(a.length, b.length); at++) {
    const itemOrder = compareValues(a[at], b[at]);
    if (itemOrder !== 0) return itemOrder;
  }
  return a.length - b.length;
}

/** The approximate memory of a value in bytes. */
export function bytesOf(value: Value): number {
  if (typeof value === "string") return 32 + value.length;
  if (value instanceof JsonMatches) return bytesOf(value.first) + bytesOf(value.json);
  return isList(value) ? value.reduce((sum: number, item) => sum + bytesOf(item), 32) : 16;
}

/** The approximate memory of a row in bytes. */
export function rowBytes(row: Row): number {
  let bytes = 160 + (row.key?.length ?? 0);
  for (const value of row.values()) bytes += 32 + bytesOf(value);
  return bytes;
}
