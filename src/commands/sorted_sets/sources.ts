import type { Bytes } from "../../base/bytes.ts";
import type { CombinedInput } from "../../storage/collections/types.ts";
import { parseOffset } from "../parse.ts";
import { hasArgument } from "../rewrite.ts";

/** A key to combine with others: a sorted set, or a set whose members all have the score 1. */
export interface Source {
  readonly input: CombinedInput;
  readonly weight: number;
}

export type Aggregate = (total: number, score: number) => number;

export const AGGREGATES: Readonly<Record<string, Aggregate>> = {
  // The sum of +inf and -inf is 0.
  sum: (total, score) => numberOrZero(total + score),
  min: (total, score) => score < total ? score : total,
  max: (total, score) => score > total ? score : total,
};

export function numberOrZero(value: number): number {
  return Number.isNaN(value) ? 0 : value;
}

/** Sorts the sources by size, as Redis does. The order affects the rounding of sums. */
export function sortedBySize(sources: readonly Source[]): Source[] {
  return sources.toSorted((a, b) => a.input.size - b.input.size);
}

/** Whether a ZUNIONSTORE or ZINTERSTORE request has AGGREGATE COUNT. */
export function aggregatesByCount(argv: readonly Bytes[]): boolean {
  const count = parseOffset(argv[2]) ?? 0;
  return count > 0 && hasArgument(argv, 3 + count, /^count$/i);
}
