import { expect, test } from "bun:test";
import { dueMs, expiryAt, NO_OFFSETS, withNewOffset } from "../../src/storage/wall_offsets.ts";

const NOW_MS = 1_800_000_000_000;
const HOUR_MS = 3_600_000;

test("an absolute expiry follows the wall clock, and a relative one does not", () => {
  const first = withNewOffset(NO_OFFSETS, HOUR_MS, NOW_MS);
  const atMs = expiryAt(first, NOW_MS + 2 * HOUR_MS);
  expect(dueMs(first, atMs)).toBe(NOW_MS + HOUR_MS);
  const corrected = withNewOffset(first, 0, NOW_MS + 10);
  expect(dueMs(corrected, atMs)).toBe(NOW_MS + 2 * HOUR_MS);
  expect(dueMs(corrected, NOW_MS + 7)).toBe(NOW_MS + 7);
  expect(dueMs(corrected, Infinity)).toBe(Infinity);
  // Also with an offset of many years.
  const years = withNewOffset(corrected, -50 * 365 * 24 * HOUR_MS, NOW_MS + 20);
  expect(dueMs(years, atMs)).toBe(NOW_MS + 2 * HOUR_MS + 50 * 365 * 24 * HOUR_MS);
});

test("an expiry that was reached stays due after the clock goes back", () => {
  const first = withNewOffset(NO_OFFSETS, 0, NOW_MS);
  const [soon, later] = [1000, 2 * HOUR_MS].map((inMs) => expiryAt(first, NOW_MS + inMs));
  const ahead = withNewOffset(first, HOUR_MS, NOW_MS + 10);
  expect(ahead.forwardAtMs).toBe(NOW_MS + 10);
  const back = withNewOffset(ahead, 0, NOW_MS + 20);
  expect(dueMs(back, soon)).toBe(-Infinity);
  expect(dueMs(back, later)).toBe(NOW_MS + 2 * HOUR_MS);
  // The same time of day, if set now, is in the future.
  expect(dueMs(back, expiryAt(back, NOW_MS + 1000))).toBe(NOW_MS + 1000);
});

test("a thousand offsets are kept, and times that need none are exact", () => {
  let offsets = withNewOffset(NO_OFFSETS, 0, NOW_MS);
  for (let i = 1; i <= 3000; i++) {
    offsets = withNewOffset(offsets, -i, NOW_MS + i);
    const atMs = NOW_MS + 5000 + i;
    expect(dueMs(offsets, expiryAt(offsets, atMs))).toBe(atMs + i);
  }
  expect(offsets.past.length).toBe(1023);
  expect(expiryAt(offsets, Number.MAX_SAFE_INTEGER - 5000)).toBe(Number.MAX_SAFE_INTEGER - 2000);
  expect(expiryAt(NO_OFFSETS, 12)).toBe(12);
});

test("the stored tag of an expiry never changes", () => {
  let offsets = NO_OFFSETS;
  for (let offsetMs = 0; offsetMs <= 255; offsetMs++) offsets = withNewOffset(offsets, offsetMs, 0);
  expect(expiryAt(offsets, 5255)).toBe(5000.25);
  expect(dueMs(withNewOffset(offsets, 1000, 0), 5000.25)).toBe(4255);
});
