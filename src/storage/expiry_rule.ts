/** When a stored expiry takes effect. */

import { SINCE } from "../state_versions.ts";
import { dueMs, type WallOffsets } from "./wall_offsets.ts";

/**
 * How long after its expiry time a key expires. As in Redis, it lives through that millisecond.
 * Otherwise its life could be too short, because it counts from a time that was rounded down.
 */
export function expiryLagMs(version: number): number {
  return version >= SINCE.lastMillisecond ? 1 : 0;
}

/** The latest expiry time that has taken effect at `logTimeMs`. */
export function expiredThroughMs(version: number, logTimeMs: number): number {
  return logTimeMs - expiryLagMs(version);
}

/** Whether a key or field with this stored expiry has expired at `logTimeMs`. */
export function isExpiredAt(
  { version, wall }: { readonly version: number; readonly wall: WallOffsets },
  expireAtMs: number,
  logTimeMs: number,
): boolean {
  return dueMs(wall, expireAtMs) <= expiredThroughMs(version, logTimeMs);
}
