import type { Bytes } from "../../base/bytes.ts";

// The cursors of SCAN, HSCAN, SSCAN and ZSCAN.
//
// An iteration visits positions in descending order, so it always ends. A position is the id of a
// key, or the hash of an element's name. The cursor holds the whole state of the iteration, so it
// works on every node:
//
// first + (restarts * lineages + lineage) * positions + position
//
// `first`, `lineages` and `positions` come from the first of FORMATS that can hold the position. A
// cursor has at most 14 digits, which Lua's `tostring` preserves, until a database has created 2^38
// keys. It is always exact as a double.
//
// `lineage` changes when all elements are replaced together (SWAPDB, or RENAME over the key). An
// element that is in both the old and the new contents then has another position, so the iteration
// restarts. A cursor below those of all formats is from the first release, which iterated upwards,
// and restarts the iteration too.
interface Format {
  readonly first: number;
  readonly positions: number;
  readonly lineages: number;
}

/** The only formats before version 8. */
const LONG_FORMATS: readonly Format[] = [
  { first: 2 ** 51, positions: 2 ** 32, lineages: 2 ** 16 },
  { first: 2 ** 52, positions: 2 ** 44, lineages: 2 ** 5 },
];
const FORMATS: readonly Format[] = [
  { first: 2 ** 36, positions: 2 ** 32, lineages: 509 },
  { first: 2 ** 44, positions: 2 ** 38, lineages: 37 },
  ...LONG_FORMATS,
];
/** A cursor below this that fits no format is from the first release. */
const LEGACY_CURSORS_END = 2 ** 44;
/**
 * The number of restart counts that a cursor can hold. At the last one, no further restart happens.
 */
const RESTARTS = 8;
/**
 * The factor by which pages grow with each restart. A page soon holds all elements, so the last
 * iteration is complete.
 */
const PAGE_GROWTH = 4;

/**
 * The maximum number of elements in one page. A larger COUNT is reduced, so that no page blocks the
 * event loop for long.
 */
export const COUNT_MAX = 1_000_000;

/** The start of a page. */
export interface ScanPosition {
  /** The page has the positions below this one. */
  readonly before: number;
  /** How often the iteration has restarted. */
  readonly restarts: number;
}

/**
 * The start of the page for a cursor; undefined for an invalid cursor. `isLong`: accept only
 * LONG_FORMATS.
 */
export function positionOf(
  cursor: number,
  lineage: number,
  isLong = false,
): ScanPosition | undefined {
  const format = formatOf(cursor, isLong ? LONG_FORMATS : FORMATS);
  if (format === undefined) {
    return cursor < LEGACY_CURSORS_END ? { before: Infinity, restarts: 0 } : undefined;
  }
  const { first, positions, lineages } = format;
  const restartsAndLineage = Math.floor((cursor - first) / positions);
  const restarts = Math.floor(restartsAndLineage / lineages) % RESTARTS;
  const isSameLineage = restartsAndLineage % lineages === lineage % lineages;
  if (isSameLineage || restarts === RESTARTS - 1) return { before: cursor % positions, restarts };
  return { before: Infinity, restarts: restarts + 1 };
}

function formatOf(cursor: number, formats: readonly Format[]): Format | undefined {
  return formats.find(({ first, positions, lineages }) =>
    cursor >= first && cursor < first + RESTARTS * lineages * positions
  );
}

/** The position in a cursor of `cursorOf`. */
export function beforeOf(cursor: number): number {
  return cursor % (formatOf(cursor, FORMATS)?.positions ?? 1);
}

/**
 * The cursor for the page that starts before this position; "0" when position 0, the end, is
 * reached.
 */
export function cursorOf(before: number, lineage: number, restarts: number, isLong = false): Bytes {
  if (before === 0) return "0";
  const { first, positions, lineages } =
    (isLong ? LONG_FORMATS : FORMATS).find(({ positions }) => before < positions) ??
      LONG_FORMATS[1];
  return String(first + (restarts * lineages + lineage % lineages) * positions + before);
}

/** The number of elements in a page. */
export function pageCount(count: number, { restarts }: ScanPosition): number {
  return Math.min(COUNT_MAX, count * PAGE_GROWTH ** restarts);
}
