import type { Bytes } from "../../base/bytes.ts";
import { DoubleReply, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { grisu } from "./grisu.ts";

const DECIMAL = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;
export const HEXADECIMAL = /^([+-]?)0x([0-9a-f]*)(?:\.([0-9a-f]*))?(?:p([+-]?\d+))?$/i;
export const INFINITE = /^([+-]?)inf(?:inity)?$/i;
/** A double exactly half-way between two numbers of 17 digits. */
const TIE = /^-?\d\.\d{16}50*e/;
/** Matches a number that has a digit other than zero. */
const NONZERO = /^[^e]*[1-9]/i;

/**
 * Parses a double argument as Redis does: what strtod accepts, but without surrounding spaces, NaN,
 * or values that are too large or too small for a double. Undefined for anything else.
 */
export function parseDouble(text: Bytes): number | undefined {
  const integer = parseDigits(text);
  if (integer !== undefined) return integer;
  const value = readDouble(text);
  if (value === undefined) return undefined;
  if (Math.abs(value) === Infinity) return INFINITE.test(text) ? value : undefined;
  return value === 0 && underflowsToZero(text) ? undefined : value;
}

/**
 * Parses a whole C string as strtod does: leading spaces are skipped, an empty string is 0, and too
 * large values are infinite. Undefined for NaN and for anything that is not a number.
 */
export function strtod(text: Bytes): number | undefined {
  // Fast paths for the most common range bounds.
  const integer = parseDigits(text);
  if (integer !== undefined) return integer;
  if (text === "-inf" || text === "+inf") return text === "-inf" ? -Infinity : Infinity;
  const end = text.indexOf("\0");
  const line = end < 0 ? text : text.slice(0, end);
  if (line === "") return 0;
  return readDouble(line.replace(/^[ \t-\r]+/, ""));
}

/** Up to this many digits are exact in a double. */
const EXACT_DIGITS_MAX = 15;
const ZERO_CODE = 48;

/** Parses a short text of digits only, as most scores are. Undefined for any other text. */
export function parseDigits(text: Bytes): number | undefined {
  if (text.length === 0 || text.length > EXACT_DIGITS_MAX) return undefined;
  let value = 0;
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - ZERO_CODE;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  return value;
}

function readDouble(text: Bytes): number | undefined {
  if (DECIMAL.test(text)) return Number(text);
  const infinite = INFINITE.exec(text);
  if (infinite !== null) return infinite[1] === "-" ? -Infinity : Infinity;
  const hex = HEXADECIMAL.exec(text);
  if (hex === null) return undefined;
  const [, sign, whole, fraction = "", power = "0"] = hex;
  if (whole + fraction === "") return undefined;
  const mantissa = BigInt("0x" + whole + fraction);
  const value = timesPowerOfTwo(mantissa, Number(power) - 4 * fraction.length);
  return sign === "-" ? -value : value;
}

/** Returns integer * 2^exponent as the nearest double. */
function timesPowerOfTwo(integer: bigint, exponent: number): number {
  if (integer === 0n) return 0;
  // Keep 64 bits, and set the last one if any dropped bit is set. That is enough for correct
  // rounding.
  const excess = integer.toString(2).length - 64;
  let value = integer;
  let power = exponent;
  if (excess > 0) {
    value = integer >> BigInt(excess);
    if (value << BigInt(excess) !== integer) value |= 1n;
    power += excess;
  }
  if (power > 1024) return Infinity;
  if (power >= 0) return Number(value << BigInt(power));
  // Subnormal numbers have fewer bits: round only once, to the bits that they hold.
  const lostBits = -1074 - power;
  if (lostBits <= 0) {
    // Scale in two steps, so that neither factor is subnormal.
    return Number(value) * 2 ** Math.max(power, -1000) * 2 ** Math.min(0, power + 1000);
  }
  if (lostBits > 65) return 0;
  const kept = value >> BigInt(lostBits);
  const rest = value - (kept << BigInt(lostBits));
  const half = 1n << BigInt(lostBits - 1);
  const roundsUp = rest > half || (rest === half && (kept & 1n) === 1n);
  return Number(roundsUp ? kept + 1n : kept) * 2 ** -1074;
}

/** Whether a text that parses as 0 is a number other than 0. */
function underflowsToZero(text: Bytes): boolean {
  return /^[+-]?0x/i.test(text) ? /^[^p]*x[^p]*[1-9a-f]/i.test(text) : NONZERO.test(text);
}

/** Formats a double as Redis 7.0 does: C's `%.17g`, exact to 17 digits, ties to even. */
export function formatDouble(value: number): Bytes {
  if (Number.isSafeInteger(value)) return integerText(value);
  const size = Math.abs(value);
  // At most five digits before the point and ten after it: the shortest text is exact.
  if (size < 1e5 && Number.isInteger(value * 2 ** 10)) return String(value);
  if (size >= 1e-3 && size < 1e15 && !mayTie(value)) {
    return withoutTrailingZeros(value.toPrecision(17));
  }
  if (value === Infinity) return "inf";
  if (value === -Infinity) return "-inf";
  const [digits, power] = seventeenDigits(value).split("e");
  const exponent = Number(power);
  const sign = value < 0 ? "-" : "";
  const all = digits.replace(/[-.]/g, "");
  if (exponent < -4 || exponent >= 17) {
    const fraction = all.slice(1).replace(/0+$/, "");
    const exponentDigits = String(Math.abs(exponent)).padStart(2, "0");
    const mantissa = fraction === "" ? all[0] : `${all[0]}.${fraction}`;
    return `${sign}${mantissa}e${exponent < 0 ? "-" : "+"}${exponentDigits}`;
  }
  const whole = exponent < 0 ? "0" : all.slice(0, exponent + 1);
  const fraction = exponent < 0 ? "0".repeat(-exponent - 1) + all : all.slice(exponent + 1);
  const shown = fraction.replace(/0+$/, "");
  return sign + (shown === "" ? whole : `${whole}.${shown}`);
}

/**
 * The hash bits of a direct-mapped cache from doubles to their texts. The cache helps because the
 * scores at the top of a ranking are read repeatedly.
 */
const CACHE_BITS = 12;
const cachedValues = new Float64Array(2 ** CACHE_BITS);
const cachedTexts: Bytes[] = new Array(2 ** CACHE_BITS).fill("");
const MIXER = 0x9e3779b1;
const double = new Float64Array(1);
const halves = new Int32Array(double.buffer);

/** Formats a double as Redis 7.2 does: with about as few digits as distinguish it from others. */
export function formatShortDouble(value: number): Bytes {
  if (Number.isSafeInteger(value)) return integerText(value);
  double[0] = value;
  const slot = Math.imul(Math.imul(halves[0], MIXER) ^ halves[1], MIXER) >>> (32 - CACHE_BITS);
  if (cachedValues[slot] !== value) {
    cachedTexts[slot] = shortText(value);
    cachedValues[slot] = value;
  }
  return cachedTexts[slot];
}

/** A reply with the text of `formatShortDouble`. */
export function shortDoubleReply(value: number): Reply {
  return new DoubleReply(formatShortDouble(value));
}

function integerText(value: number): Bytes {
  if (Object.is(value, -0)) return "-0";
  // Convert to int32 first, because the runtime formats a double more slowly than a small integer.
  return (value | 0) === value ? String(value | 0) : String(value);
}

function shortText(value: number): Bytes {
  if (Number.isInteger(value) && Math.abs(value) <= 2 ** 62) return String(BigInt(value));
  const sign = value < 0 ? "-" : "";
  if (Math.abs(value) === Infinity) return `${sign}inf`;
  const { digits, scale } = grisu(Math.abs(value));
  const exponent = scale + digits.length - 1;
  // These are Redis's thresholds for writing a number without an exponent.
  if (scale >= 0 && exponent < digits.length + 7) return sign + digits + "0".repeat(scale);
  if (scale < 0 && (scale > -7 || Math.abs(exponent) < 4)) {
    if (exponent < 0) return `${sign}0.${"0".repeat(-exponent - 1)}${digits}`;
    return `${sign}${digits.slice(0, exponent + 1)}.${digits.slice(exponent + 1)}`;
  }
  const mantissa = digits.length === 1 ? digits : `${digits[0]}.${digits.slice(1)}`;
  return `${sign}${mantissa}e${exponent < 0 ? "" : "+"}${exponent}`;
}

/** Formats a double as Redis 7.0 stores it in listpacks: integers up to 2^62 in full. */
export function formatCompactDouble(value: number): Bytes {
  const isInteger = Number.isInteger(value) && Math.abs(value) <= 2 ** 62;
  return isInteger ? String(BigInt(value)) : formatDouble(value);
}

/**
 * Whether rounding to 17 digits may be a tie. Only multiples of 2^-26 can have exactly 18 digits
 * that end in 5.
 */
function mayTie(value: number): boolean {
  return Number.isInteger(value * 2 ** 26);
}

/** Removes the trailing zeros of a fraction that has at least one nonzero digit. */
export function withoutTrailingZeros(text: string): string {
  let end = text.length;
  while (text.charCodeAt(end - 1) === ZERO_CODE) end--;
  return text.slice(0, end);
}

/** Returns "d.dddde±x" with 17 digits. toExponential rounds ties up, but C rounds them to even. */
function seventeenDigits(value: number): string {
  const text = value.toExponential(16);
  if (!mayTie(value) || !TIE.test(value.toExponential(60))) return text;
  const [digits, exponent] = text.split("e");
  const last = Number(digits.at(-1));
  return last % 2 === 0 ? text : `${digits.slice(0, -1)}${last - 1}e${exponent}`;
}

/** The format of doubles in replies. Before version 6 of the state machine they had 17 digits. */
export function replyFormat(version: number): (value: number) => Bytes {
  return version >= SINCE.shortDoubles ? formatShortDouble : formatDouble;
}

/** Formats a double for a reply. */
export function replyText(value: number, version: number): Bytes {
  return replyFormat(version)(value);
}

/** Returns a double as a reply. */
export function doubleReply(value: number, version: number): Reply {
  return new DoubleReply(replyText(value, version));
}
