import type { Bytes } from "../../base/bytes.ts";
import { withoutTrailingZeros } from "./double.ts";
import { type LongDouble, toLongDouble } from "./long_double.ts";

const DECIMALS = 17;

/**
 * Formats a finite long double as Redis shows it to users (`%.17Lf` without trailing zeros): exact
 * to 17 decimals, ties to even, never "-0".
 */
export function formatLongDouble(number: LongDouble): Bytes {
  const text = formatFixed(number, DECIMALS).replace(/\.?0+$/, "");
  return number.negative && text !== "0" ? "-" + text : text;
}

/** `formatLongDouble` for a double. */
export function formatHumanDouble(value: number): Bytes {
  // `toFixed` is exact too, but rounds ties up. Only multiples of 2^-18 can be ties.
  const canUseToFixed = Number.isFinite(value) && Math.abs(value) >= 1 &&
    !Number.isInteger(value * 2 ** (DECIMALS + 1));
  if (canUseToFixed) return withoutTrailingZeros(value.toFixed(DECIMALS));
  return formatLongDouble(toLongDouble(value));
}

/** Formats a double as C's `%.6f`. */
export function formatSixDecimals(value: number): Bytes {
  const sign = value < 0 || Object.is(value, -0) ? "-" : "";
  return sign + (Math.abs(value) === Infinity ? "inf" : formatFixed(toLongDouble(value), 6));
}

/** Formats the number without its sign, with this number of decimals (at least one). */
function formatFixed(number: LongDouble, decimals: number): string {
  const scaled = timesPowerOfTwo(number.mantissa * 10n ** BigInt(decimals), number.exponent);
  const digits = scaled.toString().padStart(decimals + 1, "0");
  return `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}`;
}

/** Returns value * 2^exponent as the nearest integer, ties to even. */
function timesPowerOfTwo(value: bigint, exponent: number): bigint {
  if (exponent >= 0) return value << BigInt(exponent);
  const shift = BigInt(-exponent);
  const quotient = value >> shift;
  const rest = value - (quotient << shift);
  const half = 1n << (shift - 1n);
  return rest > half || (rest === half && (quotient & 1n) === 1n) ? quotient + 1n : quotient;
}
