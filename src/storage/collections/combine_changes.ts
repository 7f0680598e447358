// The changes that turn a source of a combination into its result.
import type { Bytes } from "../../base/bytes.ts";
import { NameMap } from "../../base/name_map.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import {
  type Combination,
  combine,
  EMPTY_INPUT,
  type ScoreRule,
  sharedWith,
  storedBytes,
} from "./combine.ts";
import { INSERTION_ORDER_MAX } from "./named_collection.ts";
import type { CombinedElement, CombinedInput } from "./types.ts";

export interface Changes {
  /** New members, and those with a new score. */
  readonly written: readonly CombinedElement[];
  readonly removed: readonly CombinedElement[];
}

/** Whether the order and the encoding of a collection do not depend on how it was made. */
function isLarge(size: number): boolean {
  return size > INSERTION_ORDER_MAX;
}

/**
 * Finds the changes to `target`, one of the inputs, by reading only the others. Undefined unless
 * that is possible and cheaper. `score` must keep the score of a member that only the target has.
 */
export function changesByLookups(
  target: CombinedInput,
  inputs: readonly CombinedInput[],
  { combination, score }: { readonly combination: Combination; readonly score?: ScoreRule },
): Changes | undefined {
  const at = inputs.indexOf(target);
  const others = inputs.toSpliced(at, 1);
  const count = others.reduce((sum, { size }) => sum + size, 0);
  const bytes = others.reduce((sum, { countedBytes = 0 }) => sum + countedBytes, 0);
  if (!isLarge(target.size) || 2 * count > target.size) return undefined;
  const shared: CombinedInput = {
    ...EMPTY_INPUT,
    work: target.work,
    elements: () => sharedWith(target, others),
  };
  if (combination === "union") {
    const result = combine(inputs.with(at, shared), "union", { score });
    return { written: result.filter((each) => differs(target, each)), removed: [] };
  }
  const isSmallPart = isLarge(target.size - count) && 2 * bytes <= (target.countedBytes ?? 0);
  if (combination === "inter" || at > 0 || !isSmallPart) return undefined;
  return { written: [], removed: combine([shared], "union") };
}

/** Compares `target` with a whole result. Undefined if it is cheaper to store that. */
export function changesByComparison(
  target: CombinedInput,
  result: readonly CombinedElement[],
): Changes | undefined {
  if (!isLarge(target.size) || !isLarge(result.length)) return undefined;
  let bytesLeft = storedBytes(result) / 4;
  const affords = (name: Bytes) => (bytesLeft -= ITEM_BYTES + name.length) >= 0;
  const written: CombinedElement[] = [];
  const names = new NameMap<true>();
  for (const element of result) {
    target.work?.spend();
    names.shardOf(element.name).set(element.name, true);
    if (!differs(target, element)) continue;
    if (!affords(element.name)) return undefined;
    written.push(element);
  }
  const removed: CombinedElement[] = [];
  for (const element of target.elements()) {
    target.work?.spend();
    if (names.shardOf(element.name).has(element.name)) continue;
    if (!affords(element.name)) return undefined;
    removed.push(element);
  }
  return { written, removed };
}

function differs(target: CombinedInput, { name, score }: CombinedElement): boolean {
  return target.score(name) !== score;
}
