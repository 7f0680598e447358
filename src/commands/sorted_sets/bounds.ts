import { compareRanges } from "../../base/byte_ranges.ts";
import { type Bytes, toBuffer } from "../../base/bytes.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import type { SortedSetOperations } from "../../storage/collections/types.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import type { Run } from "../../storage/pages/run.ts";
import { strtod } from "../numbers/double.ts";

const NOT_A_SCORE = err("min or max is not a float");
const NOT_A_STRING = err("min or max not valid string range item");
/**
 * The largest sorted set in which a BYLEX range is searched linearly from one end, as Redis does in
 * a listpack. The result is then the same as in Redis even if the members have different scores, in
 * which case the range is not well defined.
 */
const LINEAR_SEARCH_MAX = 128;

/** A range of ranks, both inclusive; empty when start > stop. */
export interface RankRange {
  readonly start: number;
  readonly stop: number;
}

export interface ScoreRange {
  readonly min: number;
  readonly max: number;
  readonly minExclusive: boolean;
  readonly maxExclusive: boolean;
}

/** An end of a range of strings. `infinite` is -1 for "-" and 1 for "+". */
interface StringBound {
  readonly text: Bytes;
  readonly infinite: -1 | 0 | 1;
  readonly exclusive: boolean;
}

export interface StringRange {
  readonly min: StringBound;
  readonly max: StringBound;
}

/** Parses a range of scores, where "(" excludes an end; Redis's error for an invalid one. */
export function parseScoreRange(minText: Bytes, maxText: Bytes): ScoreRange | ErrorReply {
  const minExclusive = minText.startsWith("(");
  const maxExclusive = maxText.startsWith("(");
  const min = strtod(minExclusive ? minText.slice(1) : minText);
  const max = strtod(maxExclusive ? maxText.slice(1) : maxText);
  if (min === undefined || max === undefined) return NOT_A_SCORE;
  return { min, max, minExclusive, maxExclusive };
}

/** Parses a range of strings: "[text", "(text", "-" or "+"; Redis's error for an invalid one. */
export function parseStringRange(minText: Bytes, maxText: Bytes): StringRange | ErrorReply {
  const min = parseStringBound(minText);
  const max = parseStringBound(maxText);
  return min === undefined || max === undefined ? NOT_A_STRING : { min, max };
}

function parseStringBound(text: Bytes): StringBound | undefined {
  const kind = text[0];
  if (kind === "[" || kind === "(") {
    return { text: text.slice(1), infinite: 0, exclusive: kind === "(" };
  }
  // Redis reads "-" and "+" as C strings, which end at a zero byte.
  const isSingleCharacter = text.length === 1 || text[1] === "\0";
  if (!isSingleCharacter || (kind !== "-" && kind !== "+")) return undefined;
  return { text: "", infinite: kind === "-" ? -1 : 1, exclusive: true };
}

/** Resolves negative ranks from the end and limits the range to the sorted set. */
export function rankRange(size: number, start: number, stop: number): RankRange {
  return {
    start: Math.max(0, start < 0 ? size + start : start),
    stop: Math.min(size - 1, stop < 0 ? size + stop : stop),
  };
}

/** Returns the ranks of the members in a range of scores. */
export function ranksOfScores(zset: SortedSetOperations, range: ScoreRange): RankRange {
  return {
    start: zset.countBelow(range.min, range.minExclusive),
    stop: zset.countBelow(range.max, !range.maxExclusive) - 1,
  };
}

/**
 * Returns the members in a range of strings, from `offset` on, at most `limit` (negative: all). The
 * search starts at the first member in the range, or the last one for `reverse`, and stops at the
 * first member outside.
 */
export function* membersByString(
  zset: SortedSetOperations,
  work: WorkMeter,
  range: StringRange,
  { offset, limit, reverse }: { offset: number; limit: number; reverse: boolean },
): Iterable<Run> {
  if (offset < 0) return;
  const first = firstInRange(zset, range, reverse);
  if (first === undefined) return;
  const runs = reverse
    ? zset.rangeRuns(0, first - offset, /* reverse */ true)
    : zset.rangeRuns(first + offset, zset.size - 1);
  const end = reverse ? range.min : range.max;
  const endText = toBuffer(end.text);
  const isOutside = ({ bytes, nameStarts, nameEnds }: Run, at: number) => {
    const order = compareRanges(bytes, nameStarts[at], nameEnds[at], endText, 0, endText.length);
    return reverse ? isBelowMin(order, end) : isAboveMax(order, end);
  };
  let remaining = limit;
  for (const run of runs) {
    const { count } = run;
    let inside = 0;
    for (; inside < count && remaining !== 0 && !isOutside(run, inside); remaining--) inside++;
    run.count = inside;
    if (inside > 0) yield run;
    // The caller meters the yielded members. The member that ends the search is work too.
    if (inside < count) {
      run.meter(work, inside);
      return;
    }
  }
}

/** The number of members that `membersByString` returns. */
export function countByString(
  zset: SortedSetOperations,
  work: WorkMeter,
  range: StringRange,
): number {
  if (zset.size <= LINEAR_SEARCH_MAX) {
    let count = 0;
    const runs = membersByString(zset, work, range, { offset: 0, limit: -1, reverse: false });
    for (const run of runs) {
      for (let at = 0; at < run.count; at++, count++) run.meter(work, at);
    }
    return count;
  }
  const start = countBefore(zset, range.min, range.min.exclusive);
  return Math.max(0, countBefore(zset, range.max, !range.max.exclusive) - start);
}

/** The rank of the first (`reverse`: last) member in the range, if there is one. */
function firstInRange(
  zset: SortedSetOperations,
  range: StringRange,
  reverse: boolean,
): number | undefined {
  if (zset.size > LINEAR_SEARCH_MAX) {
    const start = countBefore(zset, range.min, range.min.exclusive);
    const stop = countBefore(zset, range.max, !range.max.exclusive) - 1;
    if (start > stop) return undefined;
    return reverse ? stop : start;
  }
  if (isEmpty(range) || zset.size === 0) return undefined;
  const members = Array.from(zset.range(0, zset.size - 1), ({ name }) => ({
    isBelow: isBelowMin(compareTexts(name, range.min.text), range.min),
    isAbove: isAboveMax(compareTexts(name, range.max.text), range.max),
  }));
  if (members[members.length - 1].isBelow || members[0].isAbove) return undefined;
  const rank = reverse
    ? members.findLastIndex(({ isAbove }) => !isAbove)
    : members.findIndex(({ isBelow }) => !isBelow);
  return members[rank].isBelow || members[rank].isAbove ? undefined : rank;
}

function isEmpty({ min, max }: StringRange): boolean {
  if (min.infinite !== max.infinite) return min.infinite > max.infinite;
  if (min.text !== max.text) return min.text > max.text;
  return min.exclusive || max.exclusive;
}

function compareTexts(a: Bytes, b: Bytes): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

/** Whether a member is below the range. `order`: the member compared with the text of `min`. */
function isBelowMin(order: number, min: StringBound): boolean {
  if (min.infinite !== 0) return min.infinite > 0;
  return min.exclusive ? order <= 0 : order < 0;
}

/** Whether a member is above the range. `order`: the member compared with the text of `max`. */
function isAboveMax(order: number, max: StringBound): boolean {
  if (max.infinite !== 0) return max.infinite < 0;
  return max.exclusive ? order >= 0 : order > 0;
}

/** The number of members before a bound, and with `inclusive` also equal to it. */
function countBefore(zset: SortedSetOperations, bound: StringBound, inclusive: boolean): number {
  if (bound.infinite !== 0) return bound.infinite < 0 ? 0 : zset.size;
  return zset.countBefore(bound.text, inclusive);
}
