// A recovered or restored cluster gets a new ID, which keeps the second half of the original ID. So
// proxies can tell from any member, whenever it joined, where the data came from.

import { randomHex, SYSTEM_ENTROPY } from "./entropy.ts";

const HALF_BYTES = 8;
const HALF_DIGITS = 2 * HALF_BYTES;

/** 32 hexadecimal digits. `origin`: the ID of the cluster whose data the new one has. */
export function newClusterId(origin?: string): string {
  const randomHalf = () => randomHex(SYSTEM_ENTROPY, HALF_BYTES);
  const hasOrigin = origin?.length === 2 * HALF_DIGITS;
  return randomHalf() + (hasOrigin ? origin.slice(HALF_DIGITS) : randomHalf());
}

/** Whether the data of two clusters have a common origin. */
export function isRelated(a: string, b: string): boolean {
  return a.slice(HALF_DIGITS) === b.slice(HALF_DIGITS);
}
