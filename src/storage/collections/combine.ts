import type { Bytes } from "../../base/bytes.ts";
import { NameMap } from "../../base/name_map.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { WorkMeter } from "../meters/work_meter.ts";
import type { CombinedElement, CombinedInput } from "./types.ts";

export type Combination = "union" | "inter" | "diff";

export const EMPTY_INPUT: CombinedInput = {
  size: 0,
  lastInsertion: 0,
  elements: () => [],
  score: () => undefined,
};

/** How the score of an element follows from its scores in the inputs, in their order. */
export interface ScoreRule {
  first(input: number, score: number): number;
  /** Called for each further input that has the element. */
  next(total: number, input: number, score: number): number;
}

export interface CombineOptions {
  /** Without it, all scores are 1. */
  readonly score?: ScoreRule;
  /** The most elements to find. */
  readonly limit?: number;
}

/** The units of work for a lookup. */
const LOOKUP_UNITS = 4;

const NO_SCORES: ScoreRule = { first: () => 1, next: () => 1 };

type Found = { -readonly [Field in keyof CombinedElement]: CombinedElement[Field] };

/**
 * Combines sets and sorted sets. Returns the elements of the result, in any order.
 *
 * An element of an intersection or a difference has its insertion number in the first input. In a
 * union, the numbers of each input come after those of the inputs before. Large inputs are all in
 * the order of the same hash, so lookups read each of their pages once.
 */
export function combine(
  inputs: readonly CombinedInput[],
  combination: Combination,
  { score = NO_SCORES, limit = Infinity }: CombineOptions = {},
): CombinedElement[] {
  const work = meterOf(inputs);
  const result: CombinedElement[] = [];
  if (inputs.length === 0) return result;
  const elements = combination === "union"
    ? unite(inputs, score, work)
    : lookUp(inputs, combination === "inter", score, work);
  for (const element of elements) {
    work.memory.hold(ITEM_BYTES + element.name.length);
    if (result.push(element) === limit) break;
  }
  return result;
}

/** Counts the elements of a combination. Only a union holds names: those of all inputs but one. */
export function countCombined(
  inputs: readonly CombinedInput[],
  combination: Combination,
  limit = Infinity,
): number {
  const work = meterOf(inputs);
  const hold = (name: Bytes) => work.memory.hold(ITEM_BYTES + name.length);
  const elements = combination === "union"
    ? unite(inputs.toSorted((a, b) => a.size - b.size), NO_SCORES, work, hold)
    : lookUp(inputs, combination === "inter", NO_SCORES, work);
  let count = 0;
  for (const _ of elements) if (++count === limit) break;
  return count;
}

/** The members of `input` that any of the others has, with its scores. It is not read as a whole. */
export function* sharedWith(
  input: CombinedInput,
  others: readonly CombinedInput[],
): Iterable<CombinedElement> {
  const work = meterOf([input]);
  const seen = new NameMap<true>();
  for (const other of others) {
    for (const { name } of other.elements()) {
      work.spend(LOOKUP_UNITS);
      const score = input.score(name);
      if (score === undefined || seen.shardOf(name).has(name)) continue;
      seen.shardOf(name).set(name, true);
      yield { name, insertion: 0, score };
    }
  }
}

/** The least that a stored combination counts as memory, as far as the inputs' sizes show it. */
export function storedBytesMin(inputs: readonly CombinedInput[], combination: Combination): number {
  if (combination !== "union" && inputs.length > 1) return 0;
  // The result is collected first, and then stored.
  return 2 * inputs.reduce((most, { countedBytes = 0 }) => Math.max(most, countedBytes), 0);
}

/** What storing these elements counts as memory. */
export function storedBytes(elements: readonly { readonly name: Bytes }[]): number {
  return elements.reduce((bytes, { name }) => bytes + ITEM_BYTES + name.length, 0);
}

function meterOf(inputs: readonly CombinedInput[]): WorkMeter {
  return inputs.find((input) => input.work !== undefined)?.work ?? new WorkMeter();
}

/** Each name once. The score of an element changes until the iteration has ended. */
function* unite(
  inputs: readonly CombinedInput[],
  rule: ScoreRule,
  work: WorkMeter,
  onRemember?: (name: Bytes) => void,
): Iterable<CombinedElement> {
  const names = new NameMap<Found>();
  let offset = 0;
  for (const [at, input] of inputs.entries()) {
    for (const { name, insertion, score } of input.elements()) {
      work.spend(LOOKUP_UNITS);
      const known = names.shardOf(name);
      const before = known.get(name);
      if (before !== undefined) {
        before.score = rule.next(before.score, at, score);
        continue;
      }
      const found = { name, insertion: offset + insertion, score: rule.first(at, score) };
      if (at < inputs.length - 1) {
        onRemember?.(name);
        known.set(name, found);
      }
      yield found;
    }
    offset += input.lastInsertion;
  }
}

/** The elements of the first input that all others have, or (unless `isInter`) none. */
function* lookUp(
  inputs: readonly CombinedInput[],
  isInter: boolean,
  rule: ScoreRule,
  work: WorkMeter,
): Iterable<CombinedElement> {
  for (const { name, insertion, score: first } of inputs[0].elements()) {
    let score = rule.first(0, first);
    let at = 1;
    for (; at < inputs.length; at++) {
      const other = inputs[at].score(name);
      if ((other !== undefined) !== isInter) break;
      if (other !== undefined) score = rule.next(score, at, other);
    }
    work.spend(Math.min(at + 1, inputs.length) * LOOKUP_UNITS);
    if (at === inputs.length) yield { name, insertion, score };
  }
}
