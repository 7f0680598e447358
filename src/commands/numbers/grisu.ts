/** A positive double as `digits` * 10^`scale`. */
export interface Decimal {
  readonly digits: string;
  readonly scale: number;
}

/** 10^`ten` as a 64-bit number * 2^`exponent`. Its limbs have 22 bits, the lowest first. */
interface Power {
  readonly ten: number;
  readonly exponent: number;
  readonly first: number;
  readonly second: number;
  readonly third: number;
}

/** A number below 2^64. */
interface Wide {
  readonly high: number;
  readonly low: number;
}

const LIMB = 2 ** 22;
const TWO_POW_32 = 2 ** 32;

/** The exponent of the first power of ten in the table, and the step between exponents. */
const DECIMAL_EXPONENT_MIN = -348;
const DECIMAL_EXPONENT_STEP = 8;
const POWER_COUNT = 87;
/** Filled on first use, to keep startup fast. */
const POWERS: Power[] = [];
/** The range of fraction bits of a scaled value. The integer part then fits into 32 bits. */
const FRACTION_BITS_MIN = 32;
const FRACTION_BITS_MAX = 60;

const double = new Float64Array(1);
const words = new Uint32Array(double.buffer);

/**
 * Returns the digits of Grisu2, which Redis uses since 7.2. Usually they are the shortest digits
 * that identify the value, as in JavaScript. About one in a few hundred values has more digits, or
 * a different last digit. Source: Florian Loitsch, "Printing Floating-Point Numbers Quickly and
 * Accurately with Integers", 2010. `value` is finite and above 0.
 */
export function grisu(value: number): Decimal {
  double[0] = value;
  const low = words[0];
  const high = words[1];
  const exponentBits = high >>> 20;
  if (exponentBits === 0) return subnormalDigits(value);
  // 1075 is the bias for an integer mantissa of 53 bits, which is shifted left by 11 bits below.
  const exponent = exponentBits - 1075 - 11;
  const power = powerFor(exponent);
  const fractionBits = -(exponent + power.exponent + 64);
  // The mantissa with its implicit leading bit, shifted left to 64 bits, in three limbs.
  const top = (high & 0xf_ffff) + 0x10_0000;
  const first = (low & 0x7ff) * 2 ** 11;
  const second = (low >>> 11) + (top & 1) * 2 ** 21;
  const third = top >>> 1;
  // The bounds are halfway to the neighbouring doubles. At a power of two, the lower one is closer.
  const isPowerOfTwo = top === 0x10_0000 && low === 0;
  const middle = times(first, second, third, power);
  const upper = times(first + 2 ** 10, second, third, power);
  const lower = times(first - (isPowerOfTwo ? 2 ** 9 : 2 ** 10), second, third, power);
  // Narrow the bounds by the possible rounding error.
  const width = (upper.high - lower.high) * TWO_POW_32 + upper.low - lower.low - 2;
  const distance = (upper.high - middle.high) * TWO_POW_32 + upper.low - middle.low - 1;
  const bound = upper.low === 0
    ? { high: upper.high - 1, low: TWO_POW_32 - 1 }
    : { high: upper.high, low: upper.low - 1 };
  const found = digitsBelow(bound, width, distance, fractionBits);
  return { digits: found.digits, scale: found.scale - power.ten };
}

/**
 * Returns the shortest number that is less than `width` below an upper bound. Among several, it
 * chooses one near the value, which is `distance` below the bound. All are in units of
 * 2^-`fractionBits`.
 */
function digitsBelow(
  { high, low }: Wide,
  width: number,
  distance: number,
  fractionBits: number,
): Decimal {
  const oneHigh = 2 ** (fractionBits - 32); // The high word of 1.
  const whole = Math.floor(high / oneHigh);
  let digits = String(whole);
  // The remainder after the digits so far, as two 32-bit words. Width and distance are split alike.
  let restHigh = high - whole * oneHigh;
  let restLow = low;
  if (restHigh === 0 && restLow <= width) {
    const digitCount = digits.length;
    digits = digits.replace(/0+$/, "");
    return { digits, scale: digitCount - digits.length };
  }
  let widthHigh = 0;
  let widthLow = width;
  let distanceHigh = 0;
  let distanceLow = distance;
  for (let scale = -1;; scale--) {
    // Multiply the remainder, the width and the distance by 10, which yields the next digit.
    let carry = Math.floor(restLow * 10 / TWO_POW_32);
    restLow = restLow * 10 - carry * TWO_POW_32;
    restHigh = restHigh * 10 + carry;
    carry = Math.floor(widthLow * 10 / TWO_POW_32);
    widthLow = widthLow * 10 - carry * TWO_POW_32;
    widthHigh = widthHigh * 10 + carry;
    carry = Math.floor(distanceLow * 10 / TWO_POW_32);
    distanceLow = distanceLow * 10 - carry * TWO_POW_32;
    distanceHigh = distanceHigh * 10 + carry;
    let digit = Math.floor(restHigh / oneHigh);
    restHigh -= digit * oneHigh;
    if (!isPositive(widthHigh - restHigh, widthLow - restLow)) {
      digits += digit;
      continue;
    }
    // Decrement the last digit while that brings the result closer to the value.
    while (
      isPositive(distanceHigh - restHigh, distanceLow - restLow) &&
      !isPositive(restHigh + oneHigh - widthHigh, restLow - widthLow) &&
      isPositive(2 * (distanceHigh - restHigh) - oneHigh, 2 * (distanceLow - restLow))
    ) {
      digit--;
      restHigh += oneHigh;
    }
    return { digits: digits + digit, scale };
  }
}

/** Whether `high` * 2^32 + `low` is above 0. Both may be negative. */
function isPositive(high: number, low: number): boolean {
  const sum = high + Math.floor(low / TWO_POW_32);
  return sum > 0 || (sum === 0 && low !== 0);
}

/** Returns the upper 64 bits of the product of three limbs and a power of ten, rounded. */
function times(first: number, second: number, third: number, by: Power): Wide {
  // Each name gives the position of the partial product's lowest bit.
  const bits22 = first * by.second + second * by.first + Math.floor(first * by.first / LIMB);
  const bits44 = first * by.third + second * by.second + third * by.first +
    Math.floor(bits22 / LIMB);
  const bits64 = Math.floor((bits44 + 2 ** 19) / 2 ** 20) +
    4 * (second * by.third + third * by.second);
  const bits88 = third * by.third;
  const whole = Math.floor(bits88 / 2 ** 8);
  const low = (bits88 - whole * 2 ** 8) * 2 ** 24 + bits64;
  const carry = Math.floor(low / TWO_POW_32);
  return { high: whole + carry, low: low - carry * TWO_POW_32 };
}

/** The digits of a number below 2^-1022, which has fewer bits. */
function subnormalDigits(value: number): Decimal {
  const [mantissa, exponent] = value.toExponential().split("e");
  const digits = mantissa.replace(".", "");
  return { digits, scale: Number(exponent) + 1 - digits.length };
}

/** Returns a power of ten that brings a number with this binary exponent into range. */
function powerFor(exponent: number): Power {
  for (let i = POWERS.length; i < POWER_COUNT; i++) {
    POWERS.push(powerOf(DECIMAL_EXPONENT_MIN + DECIMAL_EXPONENT_STEP * i));
  }
  // Estimate the decimal exponent, then walk to the nearest power that fits.
  const estimate = Math.trunc(-(exponent + POWERS.length) * Math.log10(2));
  let at = Math.trunc((estimate - DECIMAL_EXPONENT_MIN) / DECIMAL_EXPONENT_STEP);
  while (-(exponent + POWERS[at].exponent + 64) > FRACTION_BITS_MAX) at++;
  while (-(exponent + POWERS[at].exponent + 64) < FRACTION_BITS_MIN) at--;
  return POWERS[at];
}

/** Computes 10^`ten`, rounded to 64 bits. */
function powerOf(ten: number): Power {
  const size = 10n ** BigInt(Math.abs(ten));
  // 65 bits at least: the last one is for rounding.
  const shift = ten < 0 ? size.toString(2).length + 65 : 65;
  const exact = ten < 0 ? (1n << BigInt(shift)) / size : size << 65n;
  const excess = exact.toString(2).length - 65;
  const rounded = (exact >> BigInt(excess)) + 1n >> 1n;
  const limb = (at: number) => Number(rounded >> BigInt(22 * at) & 0x3f_ffffn);
  return { ten, exponent: excess + 1 - shift, first: limb(0), second: limb(1), third: limb(2) };
}
