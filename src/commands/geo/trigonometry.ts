/*
 * Sine, cosine and arcsine with the same result on every node. The functions of JavaScript engines
 * differ in the last bit, and distances are stored as scores. The error before rounding is about
 * 2^-64, so the result is nearly always the nearest double, as in the C library.
 *
 * A number is stored as a sum of two doubles. The second is below half a unit in the last place of
 * the first.
 */

interface Pair {
  readonly high: number;
  readonly low: number;
}

/**
 * The factor that splits a double into two halves whose products are exact (Veltkamp's splitting).
 */
const SPLITTER = 2 ** 27 + 1;
const HALF_PI: Pair = { high: 1.5707963267948966, low: 6.123233995736766e-17 };
/** The distance between two angles of the table. */
const STEP = 1 / 32;
/** The number of entries in the table: enough for a right angle, plus one. */
const TABLE_SIZE = 52;
/** Above this value, the arcsine is computed from the complementary angle. */
const STEEP = 0.7;

/** a + b, exactly. */
function exactSum(a: number, b: number): Pair {
  const high = a + b;
  const part = high - a;
  return { high, low: (a - (high - part)) + (b - part) };
}

/** a * b, exactly. */
function exactProduct(a: number, b: number): Pair {
  const high = a * b;
  const splitA = SPLITTER * a;
  const highA = splitA - (splitA - a);
  const lowA = a - highA;
  const splitB = SPLITTER * b;
  const highB = splitB - (splitB - b);
  const lowB = b - highB;
  return { high, low: ((highA * highB - high) + highA * lowB + lowA * highB) + lowA * lowB };
}

function add(a: Pair, b: Pair): Pair {
  const { high, low } = exactSum(a.high, b.high);
  return exactSum(high, low + a.low + b.low);
}

function multiply(a: Pair, b: Pair): Pair {
  const { high, low } = exactProduct(a.high, b.high);
  return exactSum(high, low + (a.high * b.low + a.low * b.high));
}

function negate({ high, low }: Pair): Pair {
  return { high: -high, low: -low };
}

interface Entry {
  readonly sine: Pair;
  readonly cosine: Pair;
}

/** Sines and cosines of the multiples of STEP. */
let table: readonly Entry[] | undefined;

function makeTable(): readonly Entry[] {
  const first = seriesEntry(STEP);
  const entries: Entry[] = [{ sine: { high: 0, low: 0 }, cosine: { high: 1, low: 0 } }];
  while (entries.length < TABLE_SIZE) {
    const { sine, cosine } = entries[entries.length - 1];
    entries.push({
      sine: add(multiply(sine, first.cosine), multiply(cosine, first.sine)),
      cosine: add(multiply(cosine, first.cosine), negate(multiply(sine, first.sine))),
    });
  }
  return entries;
}

/**
 * Computes the entry by Taylor series. `angle` is a small power of two, so its powers are exact.
 */
function seriesEntry(angle: number): Entry {
  const sums: [Pair, Pair] = [{ high: 1, low: 0 }, { high: angle, low: 0 }];
  let power = angle;
  let factorial = 1;
  for (let n = 2; n <= 16; n++) {
    power *= angle;
    factorial *= n;
    const high = power / factorial;
    const { high: back, low } = exactProduct(high, factorial);
    const term = { high, low: ((power - back) - low) / factorial };
    sums[n % 2] = add(sums[n % 2], n % 4 < 2 ? term : negate(term));
  }
  return { cosine: sums[0], sine: sums[1] };
}

/** The sine of an angle between 0 and a right angle. */
function sineOf(angle: Pair): Pair {
  table ??= makeTable();
  const at = Math.floor(angle.high / STEP + 0.5);
  const { sine, cosine } = table[at];
  const rest = angle.high - at * STEP;
  // Taylor series for `rest`, which is at most STEP / 2: `sinTail` is sin(rest) - rest, and
  // `cosTail` is cos(rest) - 1.
  const square = rest * rest;
  const sinTail = rest * square *
    (-1 / 6 + square * (1 / 120 - square * (1 / 5040 - square * (1 / 362880))));
  const cosTail = square * (-1 / 2 + square * (1 / 24 - square * (1 / 720 - square * (1 / 40320))));
  const slope = exactProduct(cosine.high, rest);
  const { high, low } = exactSum(sine.high, slope.high);
  const correction = cosine.high * sinTail + sine.high * cosTail + cosine.low * rest + slope.low +
    sine.low + angle.low * (cosine.high - sine.high * rest);
  return exactSum(high, low + correction);
}

/** The sine of an angle between -π and π. */
export function sin(angle: number): number {
  const magnitude = Math.abs(angle);
  const acute = magnitude <= HALF_PI.high
    ? { high: magnitude, low: 0 }
    : exactSum(2 * HALF_PI.high - magnitude, 2 * HALF_PI.low);
  const value = acute.high < 0 ? -sineOf(negate(acute)).high : sineOf(acute).high;
  return angle < 0 ? -value : value;
}

/** The cosine of an angle. Beyond π it is only as exact as the engine's. */
export function cos(angle: number): number {
  const magnitude = Math.abs(angle);
  if (!(magnitude <= 2 * HALF_PI.high)) return Math.cos(angle);
  const { high, low } = exactSum(HALF_PI.high - magnitude, HALF_PI.low);
  // The subtraction is exact only for close numbers, so add the lost part.
  const roundingError = (HALF_PI.high - (HALF_PI.high - magnitude)) - magnitude;
  const complement = exactSum(high, low + roundingError);
  return complement.high < 0 ? -sineOf(negate(complement)).high : sineOf(complement).high;
}

/** The arcsine of a number between 0 and 1; NaN outside. */
export function asin(value: number): number {
  if (!(value >= 0 && value <= 1)) return NaN;
  if (value <= STEEP) return arcsineOf({ high: value, low: 0 }).high;
  // A right angle minus twice the arcsine of √((1 - value) / 2).
  const half = (1 - value) / 2;
  const root = Math.sqrt(half);
  if (root === 0) return HALF_PI.high;
  const { high, low } = exactProduct(root, root);
  const { high: angle, low: rest } = arcsineOf(exactSum(root, ((half - high) - low) / (2 * root)));
  return add(HALF_PI, { high: -2 * angle, low: -2 * rest }).high;
}

/** The arcsine of a number from 0 to STEEP. */
function arcsineOf(value: Pair): Pair {
  table ??= makeTable();
  let at = 0;
  while (at + 1 < TABLE_SIZE && table[at + 1].sine.high <= value.high) at++;
  const { sine, cosine } = table[at];
  let angle = at * STEP + (value.high - sine.high) / cosine.high;
  // Newton's method: each step doubles the number of correct bits, starting from 11.
  for (let step = 0; step < 2; step++) {
    angle += (value.high - sineOf({ high: angle, low: 0 }).high) / cos(angle);
  }
  const found = sineOf({ high: angle, low: 0 });
  return exactSum(angle, ((value.high - found.high) + (value.low - found.low)) / cos(angle));
}
