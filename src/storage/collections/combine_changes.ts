// For SUNIONSTORE, ZDIFFSTORE and the like whose destination (`target`) is also one of the inputs:
// finds the members to write and to remove, so that a large destination is edited in place instead
// of being rewritten.
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import type { WorkMeter } from "../meters/work_meter.ts";
import {
  type Combination,
  combine,
  elementAt,
  EMPTY_INPUT,
  type ScoreRule,
  sharedWith,
  storedBytes,
} from "./combine.ts";
import type { MemberBatch } from "./member_batch.ts";
import { MemberIndex } from "./member_index.ts";
import { INSERTION_ORDER_MAX } from "./named_collection.ts";
import type { CombinedElement, CombinedInput } from "./types.ts";

export interface Changes {
  /** New members, and those with a new score. */
  readonly written: readonly CombinedElement[];
  readonly removed: readonly CombinedElement[];
}

/**
 * Whether a collection is so large that its order and encoding do not depend on the order of
 * insertion. Only then does an edit in place give the same result as a rewrite.
 */
function isLarge(size: number): boolean {
  return size > INSERTION_ORDER_MAX;
}

/**
 * Finds the changes to `target`, one of the inputs, by iterating over only the other inputs.
 * Returns undefined if that is impossible or no cheaper. `score` must not change the score of a
 * member that is only in the target.
 */
export function changesByLookups(
  target: CombinedInput,
  inputs: readonly CombinedInput[],
  { combination, score }: { readonly combination: Combination; readonly score?: ScoreRule },
): Changes | undefined {
  const targetAt = inputs.indexOf(target);
  const others = inputs.toSpliced(targetAt, 1);
  const otherCount = others.reduce((sum, { size }) => sum + size, 0);
  const otherBytes = others.reduce((sum, { countedBytes = 0 }) => sum + countedBytes, 0);
  // Lookups are cheaper only if the other inputs have at most half as many members as the target.
  if (!isLarge(target.size) || 2 * otherCount > target.size) return undefined;
  // Stands in for `target`: only those of its members that another input has too.
  const shared: CombinedInput = {
    ...EMPTY_INPUT,
    work: target.work,
    runs: () => sharedWith(target, others),
  };
  if (combination === "union") {
    const result = combine(inputs.with(targetAt, shared), "union", { score }).elements();
    return {
      written: result.filter(({ name, score }) => target.score(name) !== score),
      removed: [],
    };
  }
  const subtractsFromTarget = combination === "diff" && targetAt <= 0;
  const removesSmallPart = isLarge(target.size - otherCount) &&
    2 * otherBytes <= (target.countedBytes ?? 0);
  if (!subtractsFromTarget || !removesSmallPart) return undefined;
  // The union of one input lists its members.
  return { written: [], removed: combine([shared], "union").elements() };
}

/** Finds the changes by comparing `target` with the result. Undefined if a rewrite is cheaper. */
export function changesByComparison(
  target: CombinedInput,
  result: MemberBatch,
  work: WorkMeter,
): Changes | undefined {
  if (!isLarge(target.size) || !isLarge(result.length)) return undefined;
  // Give up when the changes exceed a quarter of the result's size.
  let bytesLeft = storedBytes(result) / 4;
  const spendBudget = (nameLength: number) => (bytesLeft -= ITEM_BYTES + nameLength) >= 0;
  const written: CombinedElement[] = [];
  const { hashes, scores } = result;
  const finder = target.finder();
  for (let at = 0; at < result.length; at++) {
    work.spend();
    const oldScore = finder.score(hashes[at], result.source(at), result.start(at), result.end(at));
    if (oldScore === scores[at]) continue;
    if (!spendBudget(result.nameLength(at))) return undefined;
    written.push(result.element(at));
  }
  const removed: CombinedElement[] = [];
  const index = new MemberIndex(result);
  index.update(work);
  for (const run of target.runs()) {
    for (let at = 0; at < run.count; at++) {
      work.spend();
      if (index.find(run.keys[at], run.bytes, run.nameStarts[at], run.nameEnds[at]) >= 0) continue;
      if (!spendBudget(run.nameLength(at))) return undefined;
      removed.push(elementAt(run, at));
    }
  }
  return { written, removed };
}
