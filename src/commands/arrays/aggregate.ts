/** AROP, which computes with 80-bit numbers as Redis does on x86-64. */

import type { Bytes } from "../../base/bytes.ts";
import { INT64_MAX, INT64_MIN, parseInt64, toInt64 } from "../../base/int64.ts";
import { type Reply, wrongArity } from "../../resp/reply.ts";
import { fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import {
  addLongDoubles,
  compareLongDoubles,
  isInfinite,
  type LongDouble,
  parseLongDouble,
  toLongDouble,
} from "../numbers/long_double.ts";
import { optionName } from "../parse.ts";
import { inlineDouble } from "./formats.ts";
import { arrayAt, ascending, parseIndex } from "./indexes.ts";

/** Safe integers are kept as numbers, because they do not need the slow 80-bit arithmetic. */
type Value = number | LongDouble;

/** The number of significant digits in a reply. */
const DIGITS = 17;
/** The work of one operation on long doubles. */
const LONG_DOUBLE_WORK = 20;
const BITWISE: Readonly<Record<string, (a: bigint, b: bigint) => bigint>> = {
  and: (a, b) => a & b,
  or: (a, b) => a | b,
  xor: (a, b) => a ^ b,
};

function asLongDouble(value: Value): LongDouble {
  return typeof value === "number" ? toLongDouble(value) : value;
}

function parseValue(text: Bytes): Value | undefined {
  const integer = parseInt64(text);
  if (typeof integer === "number") return integer;
  const double = inlineDouble(text);
  return double === undefined ? parseLongDouble(text) : toLongDouble(double);
}

/** Adds two values. Returns undefined if the sum is NaN. */
function sum(a: Value, b: Value): Value | undefined {
  if (typeof a === "number" && typeof b === "number" && Number.isSafeInteger(a + b)) return a + b;
  const [x, y] = [asLongDouble(a), asLongDouble(b)];
  if (isInfinite(x) && isInfinite(y)) return x.negative === y.negative ? x : undefined;
  if (isInfinite(x) || isInfinite(y)) return isInfinite(x) ? x : y;
  if (x.mantissa === 0n && y.mantissa === 0n) return x.negative ? y : x;
  return addLongDoubles(x, y) ?? parseLongDouble(x.negative ? "-inf" : "inf");
}

function compare(a: Value, b: Value): number {
  if (typeof a === "number" && typeof b === "number") return a - b;
  return compareLongDoubles(asLongDouble(a), asLongDouble(b));
}

/** The value without its fraction; undefined beyond 64 bits. */
function truncated(value: Value): bigint | undefined {
  if (typeof value === "number") return BigInt(value);
  if (isInfinite(value)) return undefined;
  const magnitude = value.mantissa << BigInt(value.exponent);
  const integer = value.negative ? -magnitude : magnitude;
  return integer >= INT64_MIN && integer <= INT64_MAX ? integer : undefined;
}

/** As C's `%.17Lg`. */
function format(value: Value): Bytes {
  if (typeof value === "number") return String(value);
  const sign = value.negative ? "-" : "";
  if (isInfinite(value)) return `${sign}inf`;
  const { mantissa, exponent } = value;
  if (mantissa === 0n) return `${sign}0`;
  // m / 2^n has the digits of m * 5^n, with the decimal point n places from the right.
  const exactDigits = String(
    exponent < 0 ? mantissa * 5n ** BigInt(-exponent) : mantissa << BigInt(exponent),
  );
  let rounded = BigInt(exactDigits.slice(0, DIGITS).padEnd(DIGITS, "0"));
  const droppedDigits = exactDigits.slice(DIGITS);
  // Round half to even.
  if (/^50*$/.test(droppedDigits) ? rounded % 2n === 1n : droppedDigits >= "5") rounded++;
  const carry = String(rounded).length - DIGITS; // 1 if 99…9 was rounded up.
  const power = exactDigits.length - 1 + Math.min(0, exponent) + carry;
  const digits = String(rounded).replace(/0+$/, "");
  const withPoint = (text: string, at: number) =>
    text.length > at ? `${text.slice(0, at)}.${text.slice(at)}` : text.padEnd(at, "0");
  if (power < -4 || power >= DIGITS) {
    const powerDigits = String(Math.abs(power)).padStart(2, "0");
    return `${sign}${withPoint(digits, 1)}e${power < 0 ? "-" : "+"}${powerDigits}`;
  }
  return sign + withPoint("0".repeat(Math.max(0, -power)) + digits, Math.max(0, power) + 1);
}

/** AROP key start end SUM | MIN | MAX | AND | OR | XOR | MATCH value | USED */
export function arop(context: DataContext, argv: readonly Bytes[]): Reply {
  const [low, high] = ascending(parseIndex(argv[2]), parseIndex(argv[3]));
  const name = optionName(argv[4]);
  if (!/^(sum|min|max|and|or|xor|match|used)$/.test(name)) fail("unknown operation");
  if (name === "match" && argv.length !== 6) fail("MATCH requires a value argument");
  if (name !== "match" && argv.length !== 5) return wrongArity("arop");
  const array = arrayAt(context, argv[1]);
  if (name === "used") return array?.countIn(low, high) ?? 0;
  const elements = array?.elements(low, high) ?? [];
  if (name === "match") {
    let count = 0;
    for (const [, text] of elements) if (text === argv[5]) count++;
    return count;
  }
  let result: Value | undefined;
  let bits: bigint | undefined;
  for (const [, text] of elements) {
    const value = parseValue(text);
    const usesLongDoubles = typeof value !== "number" || typeof result === "object";
    if (usesLongDoubles) context.ops.work.spend(LONG_DOUBLE_WORK);
    if (value === undefined) continue;
    if (name in BITWISE) {
      const integer = truncated(value);
      if (integer !== undefined) bits = bits === undefined ? integer : BITWISE[name](bits, integer);
    } else if (result === undefined) result = value;
    else if (name === "sum") {
      result = sum(result, value);
      if (result === undefined) return "nan";
    } else if (compare(value, result) * (name === "min" ? -1 : 1) > 0) result = value;
  }
  if (bits !== undefined) return toInt64(bits)!;
  return result === undefined ? null : format(result);
}
