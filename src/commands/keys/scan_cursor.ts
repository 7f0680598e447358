import type { Bytes } from "../../base/bytes.ts";

/*
 * An iteration goes through descending positions: the numbers of keys, or the hashes of the names
 * of elements. So every iteration ends. The cursor holds all state and works on every node:
 *
 *   2^51 + restarts * 2^48 + lineage * 2^32 + position      3, 16 and 32 bits
 *   2^52 + restarts * 2^49 + lineage * 2^44 + position      3, 5 and 44 bits, for a larger position
 *
 * A cursor is below 2^53, so clients that store it as a double keep it exact. `lineage` changes
 * when all elements are replaced at once (SWAPDB, RENAME over the key). Elements in both sets then
 * have other positions, so the iteration restarts. Cursors below 2^44 are from the first release,
 * which iterated upwards. Such an iteration restarts too.
 */
const NARROW = 2 ** 51;
const WIDE = 2 ** 52;
const END = 2 ** 53;
const OLD_END = 2 ** 44;
const RESTARTS = 8;
/**
 * The factor by which pages grow with each restart. They soon hold all elements, so the last
 * iteration is complete.
 */
const GROWTH = 4;

/**
 * The most elements in one page. A larger COUNT is reduced, so that no page blocks the event loop
 * for long.
 */
export const COUNT_MAX = 1_000_000;

/** The start of a page. */
export interface ScanPosition {
  readonly before: number;
  readonly restarts: number;
}

/** The start of the page for a cursor; undefined for an invalid cursor. */
export function positionOf(cursor: number, lineage: number): ScanPosition | undefined {
  if (cursor < OLD_END) return { before: Infinity, restarts: 0 };
  if (cursor < NARROW || cursor >= END) return undefined;
  const isWide = cursor >= WIDE;
  const [positions, lineages] = sizesOf(isWide);
  const before = beforeOf(cursor);
  const restarts = Math.floor(cursor / (positions * lineages)) % RESTARTS;
  const isSame = Math.floor(cursor / positions) % lineages === lineage % lineages;
  if (isSame || restarts === RESTARTS - 1) return { before, restarts };
  return { before: Infinity, restarts: restarts + 1 };
}

/** The position in a cursor of `cursorOf`. */
export function beforeOf(cursor: number): number {
  return cursor % sizesOf(cursor >= WIDE)[0];
}

/**
 * The cursor for the page that starts before this position; "0" when position 0, the end, is
 * reached.
 */
export function cursorOf(before: number, lineage: number, restarts: number): Bytes {
  if (before === 0) return "0";
  const isWide = before >= sizesOf(false)[0];
  const [positions, lineages] = sizesOf(isWide);
  const high = restarts * lineages + lineage % lineages;
  return String((isWide ? WIDE : NARROW) + high * positions + before);
}

/** The number of elements in a page. */
export function pageCount(count: number, { restarts }: ScanPosition): number {
  return Math.min(COUNT_MAX, count * GROWTH ** restarts);
}

/** The number of positions and of lineages that a cursor can encode. */
function sizesOf(isWide: boolean): readonly [positions: number, lineages: number] {
  return isWide ? [2 ** 44, 2 ** 5] : [2 ** 32, 2 ** 16];
}
