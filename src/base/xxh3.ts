// The XXH3 hash function, in its 64-bit and 128-bit variants. All constants, and the separate
// algorithms for each range of input lengths, come from the xxHash specification. All numbers are
// little-endian: that is the `true` in each call of a DataView.

import { assert } from "./assert.ts";
import { type Bytes, toBuffer, viewOf } from "./bytes.ts";

const PRIME32_1 = 0x9e3779b1;
const PRIME32_2 = 0x85ebca77n;
const PRIME32_3 = 0xc2b2ae3dn;
const PRIME64_1 = 0x9e3779b185ebca87n;
const PRIME64_2 = 0xc2b2ae3d27d4eb4fn;
const PRIME64_3 = 0x165667b19e3779f9n;
const PRIME64_4 = 0x85ebca77c2b2ae63n;
const PRIME64_5 = 0x27d4eb2f165667c5n;
const PRIME_MX1 = 0x165667919e3779f9n;
const PRIME_MX2 = 0x9fb21c651e98df25n;

/** The default secret of XXH3, which is mixed into the input. */
const SECRET = viewOf(Uint8Array.from(
  ("b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f" +
    "cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c" +
    "3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8" +
    "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364" +
    "eac5ac8334d3ebc3c581a0fffa1363eb170ddd51b7f0da49d316552629d4689e" +
    "2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e").match(/../g)!,
  (digits) => parseInt(digits, 16),
));

const STRIPE_BYTES = 64;
const STRIPES_PER_BLOCK = 16;
const LAST_SECRET_AT = 192 - STRIPE_BYTES;

/**
 * The 64-bit XXH3 of a string, with seed 0: an unsigned integer. Source: doc/xxhash_spec.md of
 * github.com/Cyan4973/xxHash.
 */
export function xxh3(data: Bytes): bigint {
  const input = viewOf(toBuffer(data));
  if (input.byteLength <= 16) return hashUpTo16(input);
  if (input.byteLength <= 240) return hashUpTo240(input);
  return lanesOf(input).merged(BigInt(input.byteLength) * PRIME64_1, 11);
}

export interface Hash128 {
  readonly low: bigint;
  readonly high: bigint;
}

/** The 128-bit XXH3 of a string, with seed 0. It must have at least 4 bytes. */
export function xxh128(data: Bytes): Hash128 {
  assert(data.length >= 4, "shorter inputs have a form of their own");
  const input = viewOf(toBuffer(data));
  const length = BigInt(data.length);
  if (length <= 8) return hash128UpTo8(input);
  if (length <= 16) return hash128UpTo16(input);
  if (length <= 240) return hash128UpTo240(input);
  const lanes = lanesOf(input);
  return {
    low: lanes.merged(length * PRIME64_1, 11),
    high: lanes.merged(~(length * PRIME64_2), LAST_SECRET_AT - 11),
  };
}

function hash128UpTo8(input: DataView): Hash128 {
  const length = input.byteLength;
  const first = BigInt(input.getUint32(0, true));
  const last = BigInt(input.getUint32(length - 4, true));
  const value = secret(16) ^ secret(24) ^ (first | (last << 32n));
  const product = value * (PRIME64_1 + BigInt(length << 2));
  const high = wrap((product >> 64n) + (product << 1n));
  let low = wrap(product) ^ (high >> 3n);
  low = wrap((low ^ (low >> 35n)) * PRIME_MX2);
  return { low: low ^ (low >> 28n), high: avalanche(high) };
}

function hash128UpTo16(input: DataView): Hash128 {
  const length = input.byteLength;
  const last = input.getBigUint64(length - 8, true);
  const product = (secret(32) ^ secret(40) ^ input.getBigUint64(0, true) ^ last) * PRIME64_1;
  const keyed = secret(48) ^ secret(56) ^ last;
  const high = wrap((product >> 64n) + keyed + (keyed & 0xffffffffn) * (PRIME32_2 - 1n));
  const low = wrap(product + (BigInt(length - 1) << 54n)) ^ swapBytes(high);
  const mixed = ((high << 64n) | low) * PRIME64_2;
  return { low: avalanche(wrap(mixed)), high: avalanche(wrap(mixed >> 64n)) };
}

function hash128UpTo240(input: DataView): Hash128 {
  const length = input.byteLength;
  let a = BigInt(length) * PRIME64_1;
  let b = 0n;
  const word = (at: number) => input.getBigUint64(at, true);
  const mix = (sum: bigint, at: number, otherAt: number, secretAt: number) =>
    wrap(sum + multiplyFold(word(at) ^ secret(secretAt), word(at + 8) ^ secret(secretAt + 8))) ^
    wrap(word(otherAt) + word(otherAt + 8));
  const mixBoth = (first: number, second: number, secretAt: number) => {
    a = mix(a, first, second, secretAt);
    b = mix(b, second, first, secretAt + 16);
  };
  if (length <= 128) {
    for (let i = (length - 1) >> 5; i >= 0; i--) mixBoth(i * 16, length - i * 16 - 16, i * 32);
  } else {
    for (let i = 0; i < 4; i++) mixBoth(i * 32, i * 32 + 16, i * 32);
    [a, b] = [avalanche(a), avalanche(b)];
    for (let i = 4; i < length >> 5; i++) mixBoth(i * 32, i * 32 + 16, (i - 4) * 32 + 3);
    mixBoth(length - 16, length - 32, 103);
  }
  const high = wrap(a * PRIME64_1 + b * PRIME64_4 + BigInt(length) * PRIME64_2);
  return { low: avalanche(wrap(a + b)), high: wrap(-avalanche(high)) };
}

function hashUpTo16(input: DataView): bigint {
  const length = input.byteLength;
  if (length > 8) {
    const low = secret(24) ^ secret(32) ^ input.getBigUint64(0, true);
    const high = secret(40) ^ secret(48) ^ input.getBigUint64(length - 8, true);
    return avalanche(wrap(BigInt(length) + swapBytes(low) + high + multiplyFold(low, high)));
  }
  if (length >= 4) {
    const first = BigInt(input.getUint32(0, true));
    const last = BigInt(input.getUint32(length - 4, true));
    let value = secret(8) ^ secret(16) ^ (last | (first << 32n));
    value ^= rotateLeft(value, 49n) ^ rotateLeft(value, 24n);
    value = wrap(value * PRIME_MX2);
    value = wrap((value ^ ((value >> 35n) + BigInt(length))) * PRIME_MX2);
    return value ^ (value >> 28n);
  }
  if (length === 0) return xxh64Avalanche(secret(56) ^ secret(64));
  const [first, middle, last] = [0, length >> 1, length - 1].map((at) => input.getUint8(at));
  const combined = last | (length << 8) | (first << 16) | (middle << 24);
  const mixed = SECRET.getUint32(0, true) ^ SECRET.getUint32(4, true) ^ combined;
  return xxh64Avalanche(BigInt(mixed >>> 0));
}

function hashUpTo240(input: DataView): bigint {
  const length = input.byteLength;
  let sum = BigInt(length) * PRIME64_1;
  const mix = (at: number, secretAt: number) => {
    const low = input.getBigUint64(at, true) ^ secret(secretAt);
    sum += multiplyFold(low, input.getBigUint64(at + 8, true) ^ secret(secretAt + 8));
  };
  if (length <= 128) {
    for (let i = (length - 1) >> 5; i >= 0; i--) {
      mix(i * 16, i * 32);
      mix(length - i * 16 - 16, i * 32 + 16);
    }
    return avalanche(wrap(sum));
  }
  for (let i = 0; i < 8; i++) mix(i * 16, i * 16);
  sum = avalanche(wrap(sum));
  for (let i = 8; i < length >> 4; i++) mix(i * 16, (i - 8) * 16 + 3);
  mix(length - 16, 119);
  return avalanche(wrap(sum));
}

function lanesOf(input: DataView): Lanes {
  const length = input.byteLength;
  const lanes = new Lanes();
  const lastStripe = Math.floor((length - 1) / STRIPE_BYTES);
  for (let stripe = 0; stripe < lastStripe; stripe++) {
    const inBlock = stripe % STRIPES_PER_BLOCK;
    lanes.accumulate(input, stripe * STRIPE_BYTES, inBlock * 8);
    if (inBlock === STRIPES_PER_BLOCK - 1) lanes.scramble();
  }
  lanes.accumulate(input, length - STRIPE_BYTES, LAST_SECRET_AT - 7);
  return lanes;
}

/**
 * Eight sums modulo 2^64. Each is stored as two halves, the low one first, because bigint would be
 * many times slower for megabytes of data.
 */
class Lanes {
  readonly #halves = new Uint32Array(16);

  constructor() {
    [
      PRIME32_3,
      PRIME64_1,
      PRIME64_2,
      PRIME64_3,
      PRIME64_4,
      PRIME32_2,
      PRIME64_5,
      BigInt(PRIME32_1),
    ].forEach((value, lane) => {
      this.#halves[lane * 2] = Number(value & 0xffffffffn);
      this.#halves[lane * 2 + 1] = Number(value >> 32n);
    });
  }

  accumulate(input: DataView, at: number, secretAt: number): void {
    for (let half = 0; half < 16; half += 2) {
      const low = input.getUint32(at + half * 4, true);
      const high = input.getUint32(at + half * 4 + 4, true);
      this.#add(half ^ 2, low, high); // The input goes to the neighbouring lane.
      const a = (low ^ SECRET.getUint32(secretAt + half * 4, true)) >>> 0;
      const b = (high ^ SECRET.getUint32(secretAt + half * 4 + 4, true)) >>> 0;
      // Multiply by 16 bits of `b` at a time, because a double has too few bits for `a * b`.
      const lower = a * (b & 0xffff);
      const upper = a * (b >>> 16) + Math.floor(lower / 65536);
      this.#add(half, ((upper << 16) | (lower & 0xffff)) >>> 0, Math.floor(upper / 65536));
    }
  }

  #add(half: number, low: number, high: number): void {
    const halves = this.#halves;
    const sum = halves[half] + low;
    halves[half] = sum;
    halves[half + 1] += high + (sum > 0xffffffff ? 1 : 0);
  }

  scramble(): void {
    const halves = this.#halves;
    for (let half = 0; half < 16; half += 2) {
      const high = halves[half + 1];
      const low = halves[half] ^ (high >>> 15);
      const a = (low ^ SECRET.getUint32(LAST_SECRET_AT + half * 4, true)) >>> 0;
      const b = high ^ SECRET.getUint32(LAST_SECRET_AT + half * 4 + 4, true);
      const lower = a * (PRIME32_1 & 0xffff);
      const upper = a * (PRIME32_1 >>> 16) + Math.floor(lower / 65536);
      halves[half] = (upper << 16) | (lower & 0xffff);
      halves[half + 1] = Math.floor(upper / 65536) + Math.imul(b, PRIME32_1);
    }
  }

  merged(start: bigint, secretAt: number): bigint {
    let sum = start;
    for (let lane = 0; lane < 8; lane += 2) {
      const low = this.#lane(lane) ^ secret(secretAt + lane * 8);
      sum += multiplyFold(low, this.#lane(lane + 1) ^ secret(secretAt + 8 + lane * 8));
    }
    return avalanche(wrap(sum));
  }

  #lane(lane: number): bigint {
    return BigInt(this.#halves[lane * 2]) | (BigInt(this.#halves[lane * 2 + 1]) << 32n);
  }
}

function secret(at: number): bigint {
  return SECRET.getBigUint64(at, true);
}

function wrap(value: bigint): bigint {
  return BigInt.asUintN(64, value);
}

/** Multiplies and XORs the two halves of the product. */
function multiplyFold(a: bigint, b: bigint): bigint {
  const product = a * b;
  return wrap(product) ^ (product >> 64n);
}

function rotateLeft(value: bigint, bits: bigint): bigint {
  return wrap(value << bits) | (value >> (64n - bits));
}

/** Reverses the bytes of a value. */
function swapBytes(value: bigint): bigint {
  const view = new DataView(new ArrayBuffer(8));
  view.setBigUint64(0, value, true);
  return view.getBigUint64(0);
}

function avalanche(value: bigint): bigint {
  const mixed = wrap((value ^ (value >> 37n)) * PRIME_MX1);
  return mixed ^ (mixed >> 32n);
}

/** The final mixing step of XXH64, which XXH3 uses for inputs of up to 3 bytes. */
function xxh64Avalanche(value: bigint): bigint {
  let mixed = wrap((value ^ (value >> 33n)) * PRIME64_2);
  mixed = wrap((mixed ^ (mixed >> 29n)) * PRIME64_3);
  return mixed ^ (mixed >> 32n);
}
