import type { Bytes } from "../../base/bytes.ts";
import { type Combination, elementsOf } from "../../storage/collections/combine.ts";
import type { MemberBatch } from "../../storage/collections/member_batch.ts";
import type { ScoredMember, SortedSetOperations } from "../../storage/collections/types.ts";
import { optionName, parseOffset } from "../parse.ts";
import type { LegacyRun } from "../since.ts";
import { type Aggregate, numberOrZero, sortedBySize, type Source } from "./sources.ts";

/**
 * The legacy handler that rejects AGGREGATE COUNT like any unknown option. `countAt` is the
 * position of numkeys.
 */
export function legacyAggregateAt(countAt: number): LegacyRun {
  return (context, argv, run) => {
    const optionsAt = countAt + 1 + Math.max(0, parseOffset(argv[countAt]) ?? 0);
    const countOptionAt = argv.findIndex((arg, at) =>
      at > optionsAt && optionName(arg) === "count" && optionName(argv[at - 1]) === "aggregate"
    );
    return run(context, countOptionAt < 0 ? argv : argv.with(countOptionAt, "?"));
  };
}

/**
 * The result in the order in which the first release stored it, which ZSCAN reveals. State machine
 * version 1 needs this order.
 */
export function legacyCombine(
  combination: Combination,
  sources: readonly Source[],
  aggregate: Aggregate,
): ScoredMember[] {
  const scores = new Map<Bytes, number>();
  const [first, ...others] = combination === "diff" ? sources : sortedBySize(sources);
  for (const { name, score } of membersOf(first)) {
    let total: number | undefined = score;
    if (combination !== "diff") total = numberOrZero(first.weight * score);
    if (combination !== "union") {
      for (const { input, weight } of others) {
        const otherScore = input.score(name);
        if (combination === "diff") total = otherScore === undefined ? total : undefined;
        else total = otherScore === undefined ? undefined : aggregate(total, otherScore * weight);
        if (total === undefined) break;
      }
    }
    if (total !== undefined) scores.set(name, total);
  }
  if (combination === "union") {
    for (const source of others) {
      for (const { name, score } of membersOf(source)) {
        const weighted = numberOrZero(source.weight * score);
        const oldTotal = scores.get(name);
        scores.set(name, oldTotal === undefined ? weighted : aggregate(oldTotal, weighted));
      }
    }
  }
  return [...scores].map(([name, score]) => ({ name, score }));
}

/** The members of a sorted set in descending order, or those of a set. */
function* membersOf({ input }: Source): Iterable<ScoredMember> {
  if ("range" in input) {
    yield* (input as SortedSetOperations).range(0, input.size - 1, /* reverse */ true);
    return;
  }
  yield* elementsOf(input);
}

/** The legacy form of ZREMRANGEBY…, which collects all members first and is charged for them. */
export function legacyRemove(zset: SortedSetOperations, members: MemberBatch): number {
  for (let at = 0; at < members.length; at++) zset.remove(members.name(at));
  return members.length;
}
