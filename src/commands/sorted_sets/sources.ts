import type { Bytes } from "../../base/bytes.ts";
import type { Combination } from "../../storage/collections/combine.ts";
import type { CombinedInput } from "../../storage/collections/types.ts";
import type { SortedSetOperations } from "../../storage/collections/types.ts";
import type { ScoredMember } from "../../storage/collections/compare_scored.ts";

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
export function bySize(sources: readonly Source[]): Source[] {
  return [...sources].sort((a, b) => a.input.size - b.input.size);
}

/**
 * The result in the order in which the first release stored it, which ZSCAN shows. Version 1 of the
 * data needs it.
 */
export function combineInOrder(
  combination: Combination,
  sources: readonly Source[],
  aggregate: Aggregate,
): ScoredMember[] {
  const scores = new Map<Bytes, number>();
  const [first, ...others] = combination === "diff" ? sources : bySize(sources);
  for (const { name, score } of membersOf(first)) {
    let total: number | undefined = score;
    if (combination !== "diff") total = numberOrZero(first.weight * score);
    for (const { input, weight } of combination === "union" ? [] : others) {
      const found = input.score(name);
      if (combination === "diff") total = found === undefined ? total : undefined;
      else total = found === undefined ? found : aggregate(total, found * weight);
      if (total === undefined) break;
    }
    if (total !== undefined) scores.set(name, total);
  }
  for (const source of combination === "union" ? others : []) {
    for (const { name, score } of membersOf(source)) {
      const weighted = numberOrZero(source.weight * score);
      const before = scores.get(name);
      scores.set(name, before === undefined ? weighted : aggregate(before, weighted));
    }
  }
  return [...scores].map(([name, score]) => ({ name, score }));
}

/** The members of a sorted set in descending order, or those of a set. */
function* membersOf({ input }: Source): Iterable<ScoredMember> {
  if ("range" in input) {
    yield* (input as SortedSetOperations).range(0, input.size - 1, true);
    return;
  }
  yield* input.elements();
}
