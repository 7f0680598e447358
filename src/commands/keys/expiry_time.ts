import type { Bytes } from "../../base/bytes.ts";
import { type Int64, INT64_MAX, parseInt64 } from "../../base/int64.ts";
import { err, type ErrorReply, NOT_INTEGER } from "../../resp/reply.ts";
import { expiryAt } from "../../storage/wall_offsets.ts";
import type { DataContext } from "../data_context.ts";

/** The form of an expiry: seconds or milliseconds, relative or as a Unix time. */
export interface ExpiryUnit {
  readonly seconds: boolean;
  readonly relative: boolean;
}

export const EX: ExpiryUnit = { seconds: true, relative: true };
export const PX: ExpiryUnit = { seconds: false, relative: true };
export const EXAT: ExpiryUnit = { seconds: true, relative: false };
export const PXAT: ExpiryUnit = { seconds: false, relative: false };

/**
 * The latest expiry in milliseconds. Later ones are reduced to it. Redis keeps all 63 bits, but the
 * difference only shows in TTLs of more than 285,000 years.
 */
export const EXPIRY_MS_MAX = Number.MAX_SAFE_INTEGER;

/** Redis's error for an expiry that is out of range. */
export function invalidExpireTime(command: string): ErrorReply {
  return err(`invalid expire time in '${command}' command`);
}

/**
 * Converts an expiry argument to the time that is stored, limited to ±EXPIRY_MS_MAX. Undefined
 * where Redis's 64-bit arithmetic would overflow.
 */
export function expiryTimeMs(
  value: Int64,
  unit: ExpiryUnit,
  { nowMs, wall, wallMs }: DataContext,
): number | undefined {
  if (typeof value === "number") {
    const timeMs = unit.seconds ? value * 1000 : value;
    if (!unit.relative) return clampExpiry(expiryAt(wall, clampExpiry(timeMs)));
    return clampExpiry(timeMs + nowMs);
  }
  if (unit.seconds && (value > INT64_MAX / 1000n || value < -(INT64_MAX / 1000n))) return undefined;
  const scaled = unit.seconds ? value * 1000n : value;
  if (unit.relative && scaled > INT64_MAX - BigInt(wallMs)) return undefined;
  return scaled > 0n ? EXPIRY_MS_MAX : -EXPIRY_MS_MAX;
}

function clampExpiry(timeMs: number): number {
  return Math.max(-EXPIRY_MS_MAX, Math.min(EXPIRY_MS_MAX, timeMs));
}

/** `expiryTimeMs` for an option of SET and the like, which must be positive. */
export function parseExpiry(
  text: Bytes,
  unit: ExpiryUnit,
  context: DataContext,
  command: string,
): number | ErrorReply {
  const value = parseInt64(text);
  if (value === undefined) return NOT_INTEGER;
  if (value <= 0) return invalidExpireTime(command);
  return expiryTimeMs(value, unit, context) ?? invalidExpireTime(command);
}

/** Sets the expiry of an existing key. An expiry in the past deletes the key. */
export function expireKey(context: DataContext, key: Bytes, expireAtMs: number): void {
  if (context.isPast(expireAtMs)) {
    context.ops.del(context.db, key);
    context.notify("generic", "del", key);
  } else {
    context.ops.setExpiry(context.db, key, expireAtMs);
    context.notify("generic", "expire", key);
  }
}

/** The units by the names of their options. */
export const EXPIRY_UNITS: ReadonlyMap<string, ExpiryUnit> = new Map([
  ["ex", EX],
  ["px", PX],
  ["exat", EXAT],
  ["pxat", PXAT],
]);
