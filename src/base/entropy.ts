import { randomBytes } from "node:crypto";
import { asBuffer } from "./bytes.ts";

/** The source of random bytes, passed in so that a test can repeat them. */
export interface Entropy {
  bytes(count: number): Uint8Array;
}

export const SYSTEM_ENTROPY: Entropy = { bytes: (count) => randomBytes(count) };

/** `count` random bytes, in hex. */
export function randomHex(entropy: Entropy, count: number): string {
  return asBuffer(entropy.bytes(count)).toString("hex");
}

/** An integer, 0..2^32-1. */
export function randomUint32(entropy: Entropy): number {
  const [a, b, c, d] = entropy.bytes(4);
  return ((a << 24) | (b << 16) | (c << 8) | d) >>> 0;
}

/** A number in [0, 1), with 32 random bits. */
export function randomFraction(entropy: Entropy): number {
  return randomUint32(entropy) / 2 ** 32;
}

/**
 * Returns a run ID: 48 random bits that identify one start of a process. Unlike a stored counter,
 * it also differs between two processes that run on copies of one data directory.
 */
export function randomRunId(entropy: Entropy): number {
  return Number.parseInt(randomHex(entropy, 6), 16);
}
