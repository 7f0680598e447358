/**
 * The current and past offsets of the wall clock from log time, as recorded in the log.
 *
 * Log time counts only elapsed time. An expiry is a point in log time. If a command gave the expiry
 * as a duration, it is a whole number of milliseconds. If a command gave it as an absolute time, it
 * follows the wall clock, so it must be recomputed when the offset changes.
 *
 * An absolute expiry is tagged with the offset that it was computed with: its fractional part is
 * (index in `past` + 1) / 1024. For example, 5000.25 is log time 5000 computed with `past[255]`. An
 * expiry thus stays a single number that sorts by time, and a clock change rewrites no key. The tag
 * is part of the stored format: `tagged` writes it, and `offsetOf` reads it.
 */
export interface WallOffsets {
  /** The wall clock minus log time, in milliseconds. */
  readonly offsetMs: number;
  /**
   * The number of offset changes since the first offset, or -1 before the first offset. The current
   * offset is at `taken % OFFSETS_KEPT` in `past`.
   */
  readonly taken: number;
  /** The current offset and earlier ones. */
  readonly past: readonly PastOffset[];
  /**
   * The log time at which the wall clock last jumped forward by more than a second, or 0. Keys that
   * became due through the jump keep a later stored time until their expiry is recomputed.
   */
  readonly forwardAtMs: number;
}

interface PastOffset {
  readonly offsetMs: number;
  /** The latest wall time reached before the clock went back. Keys due by then stay expired. */
  readonly reachedMs: number;
}

/** In state machine version 1, log time equals the wall clock unless the clock goes back. */
export const NO_OFFSETS: WallOffsets = Object.freeze({
  offsetMs: 0,
  taken: -1,
  past: [],
  forwardAtMs: 0,
});

/** A forward jump of the wall clock sets `forwardAtMs` only if the jump is longer than this. */
const FORWARD_MS_MIN = 1000;
/** After the wall clock goes back, TIME stands still for up to this long instead of going back. */
const STANDSTILL_US_MAX = 1_000_000;
/**
 * The number of offsets kept. An expiry whose offset was overwritten is computed with the newer
 * offset, and is wrong by the difference.
 */
const OFFSETS_KEPT = 1023;
/** A power of two, so that each tag is an exact fraction. The tag 0 stands for a duration. */
const TAGS = OFFSETS_KEPT + 1;
/** From this log time on (the year 2109), the 53 bits of a number leave too few for a tag. */
const EXACT_MS_MAX = 2 ** 42;

/** Returns the offsets after a new `offsetMs` takes effect at `logTimeMs`. */
export function withNewOffset(
  offsets: WallOffsets,
  offsetMs: number,
  logTimeMs: number,
): WallOffsets {
  if (offsetMs === offsets.offsetMs && offsets.past.length > 0) return offsets;
  const wallMs = logTimeMs + offsets.offsetMs;
  const past = offsets.past.map((each) => ({
    offsetMs: each.offsetMs,
    reachedMs: Math.max(each.reachedMs, wallMs),
  }));
  const changes = offsets.taken + 1;
  past[changes % OFFSETS_KEPT] = { offsetMs, reachedMs: 0 };
  const isForward = changes > 0 && offsetMs - offsets.offsetMs > FORWARD_MS_MIN;
  const forwardAtMs = isForward ? logTimeMs : offsets.forwardAtMs;
  return { offsetMs, taken: changes, past, forwardAtMs };
}

/**
 * The reply of TIME at a point in log time, in Unix microseconds. It stands still for up to
 * STANDSTILL_US_MAX after the wall clock has gone back.
 */
export function timeOfDayUs({ offsetMs, taken, past }: WallOffsets, logTimeMs: number): number {
  const us = Math.round((logTimeMs + offsetMs) * 1000);
  if (taken < 1) return us;
  // Stand still at the end of the last millisecond that was reached.
  const reachedUs = (past[(taken - 1) % OFFSETS_KEPT].reachedMs + 1) * 1000;
  return reachedUs - us <= STANDSTILL_US_MAX ? Math.max(us, reachedUs) : us;
}

/** The stored expiry for a time of day in Unix milliseconds. */
export function expiryAt({ offsetMs, taken, past }: WallOffsets, wallMs: number): number {
  const logTimeMs = wallMs - offsetMs;
  if (past.length === 0 || logTimeMs < 0 || logTimeMs >= EXACT_MS_MAX) return logTimeMs;
  return tagged(logTimeMs, taken % OFFSETS_KEPT);
}

/**
 * The log time at which a stored expiry is due, by the current offset. -Infinity if its time of day
 * was already reached.
 */
export function dueMs({ offsetMs, past }: WallOffsets, expireAtMs: number): number {
  if (!isTagged(expireAtMs)) return expireAtMs;
  const usedOffset = offsetOf(past, expireAtMs);
  const wallMs = Math.floor(expireAtMs) + usedOffset.offsetMs;
  return wallMs <= usedOffset.reachedMs ? -Infinity : wallMs - offsetMs;
}

/** The inverse of `expiryAt`, for a tagged expiry. */
export function timeOfDayOf({ past }: WallOffsets, expireAtMs: number): number {
  return Math.floor(expireAtMs) + offsetOf(past, expireAtMs).offsetMs;
}

function tagged(logTimeMs: number, offsetIndex: number): number {
  return logTimeMs + (offsetIndex + 1) / TAGS;
}

function isTagged(expireAtMs: number): boolean {
  return Math.floor(expireAtMs) !== expireAtMs;
}

/** The offset that a tagged expiry was computed with. */
function offsetOf(past: readonly PastOffset[], expireAtMs: number): PastOffset {
  const fraction = expireAtMs - Math.floor(expireAtMs);
  return past[Math.round(fraction * TAGS) - 1];
}
