/**
 * Counts the fields of a hash that have expired and are still stored, without visiting them. Fields
 * are sorted by their stored expiry, which differs from the time at which they are due only if the
 * wall clock has been adjusted (wall_offsets.ts).
 */

import type { HashOperations } from "./collections/types.ts";
import { expiredThroughMs, isExpiredAt } from "./expiry_rule.ts";
import type { WallOffsets } from "./wall_offsets.ts";

/** What decides whether a stored expiry has taken effect, besides the time. */
type Rules = { readonly version: number; readonly wall: WallOffsets };

/** The number of fields that have expired at `logTimeMs`. */
export function countExpiredFields(rules: Rules, hash: HashOperations, logTimeMs: number): number {
  const { fromMs, toMs } = uncertainExpiries(rules, logTimeMs);
  let count = hash.countExpiringBefore(fromMs);
  // Visit each distinct expiry in the uncertain range, latest first.
  for (let endMs = toMs;;) {
    const atMs = hash.expiryBefore(endMs);
    if (atMs < fromMs) return count;
    if (isExpiredAt(rules, atMs, logTimeMs)) {
      count += hash.countExpiringBefore(endMs) - hash.countExpiringBefore(atMs);
    }
    endMs = atMs;
  }
}

/** Whether all fields have expired at `logTimeMs`, so that the hash no longer exists. */
export function haveAllFieldsExpired(
  rules: Rules,
  hash: HashOperations,
  logTimeMs: number,
): boolean {
  const { fromMs, toMs } = uncertainExpiries(rules, logTimeMs);
  if (hash.countExpiringBefore(toMs) < hash.size) return false;
  for (let atMs = hash.expiryBefore(toMs); atMs >= fromMs; atMs = hash.expiryBefore(atMs)) {
    if (!isExpiredAt(rules, atMs, logTimeMs)) return false;
  }
  return true;
}

/**
 * The stored expiries that must be checked one by one. All before `fromMs` have taken effect, and
 * none from `toMs` on. The range is empty unless the wall clock has been adjusted.
 */
function uncertainExpiries(
  { version, wall }: Rules,
  logTimeMs: number,
): { readonly fromMs: number; readonly toMs: number } {
  let minOffsetMs = wall.offsetMs;
  let maxOffsetMs = wall.offsetMs;
  for (const { offsetMs } of wall.past) {
    minOffsetMs = Math.min(minOffsetMs, offsetMs);
    maxOffsetMs = Math.max(maxOffsetMs, offsetMs);
  }
  const spreadMs = maxOffsetMs - minOffsetMs;
  const endMs = Math.floor(expiredThroughMs(version, logTimeMs)) + 1;
  return { fromMs: Math.floor(endMs - spreadMs), toMs: Math.ceil(endMs + spreadMs) };
}
