/**
 * Math.log and Math.pow differ between engines in the last bit, so a write must not use them. These
 * functions compute with integers, and round once.
 */

/** A fixed-point number is a bigint with this many bits after the point. */
const FRACTION_BITS = 192n;
const ONE = 1n << FRACTION_BITS;
/** The exponents of the last bit of the smallest and of the largest double. */
const EXPONENT_MIN = -1074;
const EXPONENT_MAX = 971;
const VIEW = new DataView(new ArrayBuffer(8));
const LN_2 = lnOfSignificand(2n * ONE);

/** The natural logarithm of a positive, finite number. */
export function naturalLog(value: number): number {
  const fixed = fixedLog(value);
  const exponent = -Number(FRACTION_BITS);
  return fixed < 0n ? -toDouble(-fixed, exponent) : toDouble(fixed, exponent);
}

/** `base ** exponent`, for finite numbers. */
export function power(base: number, exponent: number): number {
  if (exponent === 0) return 1;
  if (base < 0 && !Number.isInteger(exponent)) return NaN;
  const sign = (base < 0 || Object.is(base, -0)) && Math.abs(exponent % 2) === 1 ? -1 : 1;
  if (base === 0) return sign * (exponent > 0 ? 0 : Infinity);
  const factor = splitDouble(Math.abs(exponent));
  const product = fixedLog(Math.abs(base)) * factor.integer << BigInt(factor.exponent);
  return sign * exponential(exponent < 0 ? -product : product);
}

/** e^x = 2^k (1 + r + r^2 / 2! + …), where x = k ln 2 + r. */
function exponential(x: bigint): number {
  const k = x / LN_2 - (x < 0n ? 1n : 0n);
  if (k > 1100n || k < -1100n) return k > 0n ? Infinity : 0;
  const rest = x - k * LN_2;
  let sum = 0n;
  for (let term = ONE, n = 1n; term > 0n; term = (term * rest >> FRACTION_BITS) / n++) sum += term;
  return toDouble(sum, Number(k - FRACTION_BITS));
}

/** A positive, finite double as `integer` * 2^`exponent`, where `integer` has 53 bits. */
function splitDouble(value: number): { integer: bigint; exponent: number } {
  VIEW.setFloat64(0, value);
  const bits = VIEW.getBigUint64(0);
  const biased = Number(bits >> 52n);
  const fraction = BigInt.asUintN(52, bits);
  if (biased > 0) return { integer: fraction | 1n << 52n, exponent: biased - 1 + EXPONENT_MIN };
  const shift = 53 - fraction.toString(2).length;
  return { integer: fraction << BigInt(shift), exponent: EXPONENT_MIN - shift };
}

/** The natural logarithm as a fixed-point number. */
function fixedLog(value: number): bigint {
  const { integer, exponent } = splitDouble(value);
  return lnOfSignificand(integer << (FRACTION_BITS - 52n)) + BigInt(exponent + 52) * LN_2;
}

/** For x from 1 to 2: ln x = 2 (z + z^3 / 3 + z^5 / 5 + …), where z = (x - 1) / (x + 1). */
function lnOfSignificand(x: bigint): bigint {
  const z = ((x - ONE) << FRACTION_BITS) / (x + ONE);
  const square = z * z >> FRACTION_BITS;
  let sum = 0n;
  for (let term = z, n = 1n; term > 0n; term = term * square >> FRACTION_BITS, n += 2n) {
    sum += term / n;
  }
  return 2n * sum;
}

/** The double nearest to `integer` * 2^`exponent`, with ties to even. `integer` is not negative. */
function toDouble(integer: bigint, exponent: number): number {
  if (integer === 0n) return 0;
  // The exponent of the result's last bit.
  const lastBitExponent = Math.max(EXPONENT_MIN, exponent + integer.toString(2).length - 53);
  if (lastBitExponent > EXPONENT_MAX) return Infinity;
  const shift = BigInt(lastBitExponent - exponent);
  let kept = integer >> shift;
  if (shift > 0n) {
    const rest = integer - (kept << shift);
    const half = 1n << (shift - 1n);
    if (rest > half || (rest === half && kept % 2n === 1n)) kept++;
  }
  // The leading bit of `kept` adds 1 to the exponent field.
  VIEW.setBigUint64(0, (BigInt(lastBitExponent - EXPONENT_MIN) << 52n) + kept);
  return VIEW.getFloat64(0);
}
