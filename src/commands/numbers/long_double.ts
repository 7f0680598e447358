import type { Bytes } from "../../base/bytes.ts";
import { HEXADECIMAL, INFINITE } from "./double.ts";

/**
 * A number of the x87 80-bit format, in which Redis computes INCRBYFLOAT. Its value is
 * `(-1)^negative * mantissa * 2^exponent`. The mantissa has at most 64 bits, and is -1 for
 * infinity.
 */
export interface LongDouble {
  readonly negative: boolean;
  readonly mantissa: bigint;
  readonly exponent: number;
}

const MANTISSA_BITS = 64;
/** The exponent of the last bit of the smallest (subnormal) number. */
const EXPONENT_MIN = -16445;
/** Numbers of 2^this and more are infinite. */
const BITS_MAX = 16384;
/** Redis's buffer size: a text with this many bytes or more is not a number. */
const TEXT_BYTES_MAX = 5 * 1024;
/** The highest decimal exponent of a number's first digit. Above it, every number overflows. */
const DECIMAL_EXPONENT_MAX = 4933;
/** The lowest such exponent. Below it, every number is rounded to 0. */
const DECIMAL_EXPONENT_MIN = -4966;

const DECIMAL = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i;

/** Whether the number is infinite. */
export function isInfinite({ mantissa }: LongDouble): boolean {
  return mantissa < 0n;
}

export const ZERO: LongDouble = { negative: false, mantissa: 0n, exponent: 0 };

/**
 * Parses a number as glibc's strtold does, to the nearest long double: decimal, hexadecimal with a
 * binary exponent, or infinite. Undefined for anything else (also with a leading space, or NaN),
 * and for numbers that overflow or are rounded to 0.
 */
export function parseLongDouble(text: Bytes): LongDouble | undefined {
  if (text.length === 0 || text.length >= TEXT_BYTES_MAX) return undefined;
  const decimal = DECIMAL.exec(text);
  if (decimal !== null) return parseDecimal(decimal);
  const hex = HEXADECIMAL.exec(text);
  if (hex !== null) return parseHex(hex);
  const infinite = INFINITE.exec(text);
  return infinite === null ? undefined : infinity(infinite[1] === "-");
}

function parseDecimal(
  [, sign, whole, fraction = "", power = "0"]: string[],
): LongDouble | undefined {
  const negative = sign === "-";
  const digits = whole + fraction;
  if (digits === "") return undefined;
  const value = BigInt(digits);
  if (value === 0n) return { negative, mantissa: 0n, exponent: 0 };
  const exponent = Number(power) - fraction.length;
  const magnitude = exponent + value.toString().length - 1;
  if (magnitude > DECIMAL_EXPONENT_MAX || magnitude < DECIMAL_EXPONENT_MIN) return undefined;
  const rounded = exponent >= 0
    ? round(negative, value * 10n ** BigInt(exponent), 1n, 0)
    : round(negative, value, 10n ** BigInt(-exponent), 0);
  return ifInRange(rounded);
}

function parseHex([, sign, whole, fraction = "", power = "0"]: string[]): LongDouble | undefined {
  const negative = sign === "-";
  const digits = whole + fraction;
  if (digits === "") return undefined;
  const value = BigInt("0x" + digits);
  if (value === 0n) return { negative, mantissa: 0n, exponent: 0 };
  const exponent = Number(power) - 4 * fraction.length;
  const magnitude = exponent + bitLength(value);
  if (magnitude > BITS_MAX + 1 || magnitude < EXPONENT_MIN - 1) return undefined;
  return ifInRange(round(negative, value, 1n, exponent));
}

/**
 * Checks a rounded number that was finite and not 0; undefined if rounding made it infinite or 0.
 */
function ifInRange(number: LongDouble): LongDouble | undefined {
  return number.mantissa > 0n ? number : undefined;
}

/** Returns the rounded sum; undefined when it is infinite or not a number. */
export function addLongDoubles(a: LongDouble, b: LongDouble): LongDouble | undefined {
  if (isInfinite(a) || isInfinite(b)) return undefined;
  const exponent = Math.min(a.exponent, b.exponent);
  const sum = alignedMantissa(a, exponent) + alignedMantissa(b, exponent);
  if (sum === 0n) return ZERO;
  const rounded = round(sum < 0n, sum < 0n ? -sum : sum, 1n, exponent);
  return isInfinite(rounded) ? undefined : rounded;
}

/** The largest finite number. */
export const LARGEST: LongDouble = {
  negative: false,
  mantissa: 2n ** 64n - 1n,
  exponent: BITS_MAX - MANTISSA_BITS,
};

export function negated(number: LongDouble): LongDouble {
  return number.mantissa === 0n ? number : { ...number, negative: !number.negative };
}

/** Below 0 if `a` is less than `b`, 0 if they are equal, otherwise above 0. */
export function compareLongDoubles(a: LongDouble, b: LongDouble): number {
  if (isInfinite(a) || isInfinite(b)) return infinitySign(a) - infinitySign(b);
  const exponent = Math.min(a.exponent, b.exponent);
  const difference = alignedMantissa(a, exponent) - alignedMantissa(b, exponent);
  if (difference === 0n) return 0;
  return difference < 0n ? -1 : 1;
}

/** -1 or 1 for an infinity, and 0 for a finite number. */
function infinitySign(number: LongDouble): number {
  if (!isInfinite(number)) return 0;
  return number.negative ? -1 : 1;
}

/** The signed mantissa that the number has with this exponent. */
function alignedMantissa(number: LongDouble, exponent: number): bigint {
  if (number.mantissa === 0n) return 0n;
  const shifted = number.mantissa << BigInt(number.exponent - exponent);
  return number.negative ? -shifted : shifted;
}

/** Returns numerator / denominator * 2^exponent as the nearest long double, ties to even. */
function round(
  negative: boolean,
  numerator: bigint,
  denominator: bigint,
  exponent: number,
): LongDouble {
  const bits = bitLength(numerator) - bitLength(denominator);
  // The quotient is between 2^(bits-1) and 2^(bits+1), so this shift keeps 64 or 65 of its bits.
  let shift = Math.max(bits - MANTISSA_BITS, EXPONENT_MIN - exponent);
  let { quotient, roundsUp } = divide(numerator, denominator, shift);
  if (quotient >> 64n !== 0n) {
    shift += 1;
    ({ quotient, roundsUp } = divide(numerator, denominator, shift));
  }
  if (roundsUp) quotient += 1n;
  if (bitLength(quotient) + exponent + shift > BITS_MAX) return infinity(negative);
  return { negative, mantissa: quotient, exponent: exponent + shift };
}

/** Computes numerator / (denominator * 2^shift), and whether rounding to nearest even adds 1. */
function divide(
  numerator: bigint,
  denominator: bigint,
  shift: number,
): { readonly quotient: bigint; readonly roundsUp: boolean } {
  const dividend = shift < 0 ? numerator << BigInt(-shift) : numerator;
  const divisor = shift > 0 ? denominator << BigInt(shift) : denominator;
  const quotient = dividend / divisor;
  const twiceRest = (dividend - quotient * divisor) * 2n;
  const roundsUp = twiceRest > divisor || (twiceRest === divisor && (quotient & 1n) === 1n);
  return { quotient, roundsUp };
}

/** Converts a finite double exactly. */
export function toLongDouble(value: number): LongDouble {
  const view = new DataView(new ArrayBuffer(8));
  view.setFloat64(0, value);
  const bits = view.getBigUint64(0);
  const power = Number(bits >> 52n) & 0x7ff;
  const fraction = bits & 0xfffffffffffffn;
  return {
    negative: bits >> 63n === 1n,
    mantissa: power === 0 ? fraction : fraction | (1n << 52n),
    exponent: Math.max(1, power) - 1075,
  };
}

function infinity(negative: boolean): LongDouble {
  return { negative, mantissa: -1n, exponent: 0 };
}

function bitLength(value: bigint): number {
  const hex = value.toString(16);
  return hex.length * 4 - (Math.clz32(parseInt(hex[0], 16)) - 28);
}
