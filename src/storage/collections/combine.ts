import { NameMap } from "../../base/name_hash.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { WorkMeter } from "../meters/work_meter.ts";
import type { Run } from "../pages/run.ts";
import { scoreAt } from "./layout.ts";
import { MemberBatch } from "./member_batch.ts";
import { MemberIndex } from "./member_index.ts";
import type { CombinedElement, CombinedInput, MemberFinder } from "./types.ts";

export type Combination = "union" | "inter" | "diff";

export const EMPTY_INPUT: CombinedInput = {
  size: 0,
  lastInsertion: 0,
  runs: () => [],
  runsOf: () => [],
  finder: () => ({ score: () => NaN }),
  score: () => undefined,
};

/** Computes an element's score from its scores in the inputs, in input order. */
export interface ScoreRule {
  first(input: number, score: number): number;
  /** Called for each further input that has the element. */
  next(total: number, input: number, score: number): number;
}

export interface CombineOptions {
  /** Without it, all scores are 1. */
  readonly score?: ScoreRule;
  /** The maximum number of elements to find. */
  readonly limit?: number;
}

/** The units of work for a lookup. */
const LOOKUP_UNITS = 4;

const NO_SCORES: ScoreRule = { first: () => 1, next: () => 1 };

/**
 * Computes the union, intersection or difference of sets and sorted sets. Returns the members of
 * the result in the order in which the inputs list them.
 *
 * A member of an intersection or a difference keeps its insertion number from the first input. In a
 * union, the numbers of each input follow those of the earlier inputs. All large inputs are sorted
 * by the same hash, so they are merged, and names are compared only if their hashes are equal.
 */
export function combine(
  inputs: readonly CombinedInput[],
  combination: Combination,
  { score: rule = NO_SCORES, limit = Infinity }: CombineOptions = {},
): MemberBatch {
  const result = new MemberBatch();
  const evaluation = new Evaluation(inputs, rule, limit, result);
  if (combination === "union") evaluation.unite();
  else if (inputs.length > 0) evaluation.filterFirst(/* isInter */ combination === "inter");
  return result;
}

/** Counts the members of a combination. Only a union keeps names, of all inputs but the largest. */
export function countCombined(
  inputs: readonly CombinedInput[],
  combination: Combination,
  limit = Infinity,
): number {
  const ordered = combination === "union" ? inputs.toSorted((a, b) => a.size - b.size) : inputs;
  const evaluation = new Evaluation(ordered, NO_SCORES, limit, undefined);
  if (combination === "union") evaluation.unite();
  else evaluation.filterFirst(/* isInter */ combination === "inter");
  return evaluation.count;
}

/** The members of an input as objects. Do not change the input during the iteration. */
export function* elementsOf(input: CombinedInput): Iterable<CombinedElement> {
  for (const run of input.runs()) {
    yield* Array.from({ length: run.count }, (_, at) => elementAt(run, at));
  }
}

export function elementAt(run: Run, at: number): CombinedElement {
  return { name: run.name(at), insertion: run.tags[at], score: scoreAt(run, at) };
}

/**
 * The members of `input` that are also in any of `others`, with the scores of `input` and the
 * insertion number 0. Only looks members up in `input`, and does not iterate over it.
 */
export function* sharedWith(input: CombinedInput, others: readonly CombinedInput[]): Iterable<Run> {
  const work = meterOf([input]);
  const seen = new NameMap<true>();
  for (const other of others) {
    for (const { name } of elementsOf(other)) {
      work.spend(LOOKUP_UNITS);
      if (seen.shardOf(name).has(name)) continue;
      for (const run of input.runsOf([name])) {
        seen.shardOf(name).set(name, true);
        run.tags[0] = 0;
        yield run;
      }
    }
  }
}

/** A lower bound on the memory charged for storing a combination, from the inputs' sizes. */
export function storedBytesMin(inputs: readonly CombinedInput[], combination: Combination): number {
  if (combination !== "union" && inputs.length > 1) return 0;
  // The result is collected first, and then stored.
  return 2 * inputs.reduce((most, { countedBytes = 0 }) => Math.max(most, countedBytes), 0);
}

/** The memory that is charged for storing these members. */
export function storedBytes(members: MemberBatch): number {
  return members.length * ITEM_BYTES + members.nameBytes;
}

function meterOf(inputs: readonly CombinedInput[]): WorkMeter {
  return inputs.find((input) => input.work !== undefined)?.work ?? new WorkMeter();
}

/** Finds the members of one combination. */
class Evaluation {
  /** The number of members that were found. */
  count = 0;
  readonly #inputs: readonly CombinedInput[];
  readonly #rule: ScoreRule;
  readonly #limit: number;
  readonly #work: WorkMeter;
  /** Receives the members. If it is undefined, they are only counted. */
  readonly #result: MemberBatch | undefined;

  constructor(
    inputs: readonly CombinedInput[],
    rule: ScoreRule,
    limit: number,
    result: MemberBatch | undefined,
  ) {
    this.#inputs = inputs;
    this.#rule = rule;
    this.#limit = limit;
    this.#work = meterOf(inputs);
    this.#result = result;
  }

  /** Finds the members that any input has. */
  unite(): void {
    const members = this.#result ?? new MemberBatch();
    const index = new MemberIndex(members);
    let insertionOffset = 0;
    for (let input = 0; input < this.#inputs.length; input++) {
      index.update(this.#work);
      for (const run of this.#inputs[input].runs()) {
        if (!this.#uniteRun(run, input, insertionOffset, members, index)) return;
      }
      insertionOffset += this.#inputs[input].lastInsertion;
    }
  }

  /** Adds a run to a union, and `offset` to its insertion numbers. Returns false at the limit. */
  #uniteRun(
    run: Run,
    input: number,
    offset: number,
    members: MemberBatch,
    index: MemberIndex,
  ): boolean {
    const { bytes, nameStarts, nameEnds, keys, count } = run;
    const rule = this.#rule;
    const work = this.#work;
    // Names within one input are distinct, so the last input's members need not be kept to count.
    const isKept = this.#result !== undefined || input < this.#inputs.length - 1;
    for (let at = 0; at < count; at++) {
      work.spend(LOOKUP_UNITS);
      const memberAt = index.find(keys[at], bytes, nameStarts[at], nameEnds[at]);
      if (memberAt >= 0) {
        members.scores[memberAt] = rule.next(members.scores[memberAt], input, scoreAt(run, at));
        continue;
      }
      if (isKept) copyMember(members, run, at, offset, rule.first(input, scoreAt(run, at)), work);
      if (++this.count === this.#limit) return false;
    }
    return true;
  }

  /** Finds the members of the first input that are in all others (`isInter`), or in no other. */
  filterFirst(isInter: boolean): void {
    const others: MemberFinder[] = [];
    for (let at = 1; at < this.#inputs.length; at++) others.push(this.#inputs[at].finder());
    for (const run of this.#inputs[0].runs()) {
      run.detach();
      if (!this.#filterRun(run, others, isInter)) return;
    }
  }

  /** Returns false at the limit. */
  #filterRun(run: Run, others: readonly MemberFinder[], isInter: boolean): boolean {
    const { bytes, nameStarts, nameEnds, keys, count } = run;
    const rule = this.#rule;
    const work = this.#work;
    for (let at = 0; at < count; at++) {
      let score = rule.first(0, scoreAt(run, at));
      let passed = 0;
      for (; passed < others.length; passed++) {
        const otherScore = others[passed].score(keys[at], bytes, nameStarts[at], nameEnds[at]);
        // A missing member (NaN) fails an intersection, and a present one fails a difference.
        if (Number.isNaN(otherScore) === isInter) break;
        if (isInter) score = rule.next(score, 1 + passed, otherScore);
      }
      // Reading the member counts as one lookup, besides those in the other inputs.
      const lookupsInOthers = Math.min(passed + 1, others.length);
      work.spend((1 + lookupsInOthers) * LOOKUP_UNITS);
      if (passed < others.length) continue;
      if (this.#result !== undefined) copyMember(this.#result, run, at, 0, score, work);
      if (++this.count === this.#limit) return false;
    }
    return true;
  }
}

/** Copies a member of a run to a batch. `insertionOffset` is added to its insertion number. */
function copyMember(
  batch: MemberBatch,
  run: Run,
  at: number,
  insertionOffset: number,
  score: number,
  work: WorkMeter,
): void {
  const { bytes, nameStarts, nameEnds, keys, tags } = run;
  work.memory.hold(ITEM_BYTES + run.nameLength(at));
  batch.add(bytes, nameStarts[at], nameEnds[at], keys[at], insertionOffset + tags[at], score);
}
