import type { Bytes } from "../../base/bytes.ts";
import { NameMap } from "../keys/name_map.ts";
import { ITEM_BYTES, type MemoryMeter } from "../keys/memory_meter.ts";
import { WorkMeter } from "../keys/work_meter.ts";
import type { AllRows } from "./all_rows.ts";
import { mergeNames, type NameStream, type PlacedElement } from "./name_stream.ts";

export type Combination = "union" | "inter" | "diff";

/** The element of each input that has the name, by the input's number. */
type FoundElements = readonly (PlacedElement | undefined)[];

/** A set or sorted set as an input of `combine`. */
export interface CombinedInput {
  readonly size: number;
  /** The place of the last element. 0 when there is none. */
  readonly lastPlace: number;
  /** Whether the elements are only in SQL, where a lookup takes microseconds. */
  readonly isSparse: boolean;
  /** Counts the work of the combination. */
  readonly work?: WorkMeter;
  /** All elements, sorted by place. */
  elements(): Iterable<PlacedElement & { readonly name: Bytes }>;
  element(name: Bytes): PlacedElement | undefined;
  /** All elements, sorted by name. `input` is the number of the input. */
  streams(input: number): readonly NameStream[];
}

export const EMPTY_INPUT: CombinedInput = {
  size: 0,
  lastPlace: 0,
  isSparse: false,
  elements: () => [],
  element: () => undefined,
  streams: () => [],
};

/** How the score of an element follows from its scores in the inputs, in their order. */
export interface ScoreRule {
  first(input: number, element: PlacedElement): number;
  /** Called for each further input that has the element. */
  next(total: number, input: number, element: PlacedElement): number;
}

export interface CombineOptions {
  /** Without it, the rows are those of a set. */
  readonly score?: ScoreRule;
  /** The most elements to find. */
  readonly limit?: number;
}

/** The time to read an element in the order of names, as a part of the time of a lookup. */
const LOOKUP_SHARE = 1 / 6;
/** The units of work for a lookup. */
const LOOKUP_UNITS = 4;
/** The most inputs that are read at the same time, as each takes memory for thousands of rows. */
const STREAMED_MAX = 256;

/**
 * Combines sets and sorted sets. Returns the rows of the result, in any order.
 *
 * An element of an intersection or a difference has its place in the first input. In a union, the
 * places of each input come after those of the inputs before. So the result depends on the inputs
 * alone, and not on how it was found: by lookups, or by reading all inputs in the order of names,
 * which is faster when most elements have to be read from SQL. The counted work is that of the
 * lookups in both cases, so that it is the same on every node.
 */
export function combine(
  inputs: readonly CombinedInput[],
  combination: Combination,
  { score, limit = Infinity }: CombineOptions = {},
): AllRows {
  const work = inputs.find((input) => input.work !== undefined)?.work ?? new WorkMeter();
  const result = new Result(score, limit, work.memory);
  if (inputs.length === 0) return result.rows;
  if (combination === "union") {
    if (limit === Infinity && areStreamed(inputs)) uniteByName(inputs, work, result);
    else unite(inputs, work, result);
    return result.rows;
  }
  const isInter = combination === "inter";
  // Where a limit ends the search depends on the order, and so does the work.
  const mustLookUp = limit !== Infinity && work.left !== Infinity;
  if (!mustLookUp && isMergeFaster(inputs)) merge(inputs, isInter, work, result);
  else lookUp(inputs, isInter, work, result);
  return result.rows;
}

/** Adds the elements of one input after the other, each name once. */
function unite(inputs: readonly CombinedInput[], work: WorkMeter, result: Result): void {
  const known = new NameMap<number>();
  let offset = 0;
  for (const [at, input] of inputs.entries()) {
    const isLast = at === inputs.length - 1;
    for (const element of input.elements()) {
      work.spend(LOOKUP_UNITS);
      const { name } = element;
      const before = at === 0 ? undefined : known.get(name);
      if (before !== undefined) {
        result.raise(before, at, element);
        continue;
      }
      if (!isLast) known.add(name, result.length);
      if (!result.add(name, offset + element.n, at, element)) return;
    }
    offset += input.lastPlace;
  }
}

/** Whether a union reads all inputs in the order of names: large ones take half the time so. */
function areStreamed(inputs: readonly CombinedInput[]): boolean {
  if (inputs.length > STREAMED_MAX || !inputs.some(({ isSparse }) => isSparse)) return false;
  return new Set(inputs).size === inputs.length;
}

/** Finds the same as `unite` without a table of all names. */
function uniteByName(inputs: readonly CombinedInput[], work: WorkMeter, result: Result): void {
  let offset = 0;
  const offsets = inputs.map(({ lastPlace }) => (offset += lastPlace) - lastPlace);
  const streams = inputs.flatMap((input, at) => input.streams(at));
  mergeNames(streams, inputs.length, work, (name, found, first, count) => {
    work.spend(count * LOOKUP_UNITS);
    const element = found[first]!;
    const isNotFull = result.add(name, offsets[first] + element.n, first, element);
    for (let at = first + 1, left = count - 1; left > 0; at++) {
      const other = found[at];
      if (other === undefined) continue;
      left--;
      result.raise(result.length - 1, at, other);
    }
    return isNotFull;
  });
}

/** Looks up each element of the first input in the others. */
function lookUp(
  inputs: readonly CombinedInput[],
  isInter: boolean,
  work: WorkMeter,
  result: Result,
): void {
  const found: (PlacedElement | undefined)[] = inputs.map(() => undefined);
  for (const element of inputs[0].elements()) {
    const { name } = element;
    found[0] = element;
    let at = 1;
    for (; at < inputs.length; at++) {
      found[at] = inputs[at].element(name);
      if ((found[at] !== undefined) !== isInter) break;
    }
    work.spend(Math.min(at + 1, inputs.length) * LOOKUP_UNITS);
    if (at === inputs.length && !result.addFound(name, found)) return;
  }
}

/** Finds the same as `lookUp` by reading all inputs in the order of names. */
function merge(
  inputs: readonly CombinedInput[],
  isInter: boolean,
  work: WorkMeter,
  result: Result,
): void {
  const distinct = [...new Set(inputs)];
  const places = new Map(distinct.map((input, at) => [input, at]));
  const placeOf = inputs.map((input) => places.get(input)!);
  const streams = distinct.flatMap((input, at) => input.streams(at));
  mergeNames(streams, distinct.length, work, (name, found, first) => {
    if (first > 0) return true;
    let at = 1;
    while (at < inputs.length && (found[placeOf[at]] !== undefined) === isInter) at++;
    work.spend(Math.min(at + 1, inputs.length) * LOOKUP_UNITS);
    return at < inputs.length || result.addFound(name, placeOf.map((place) => found[place]));
  });
}

function isMergeFaster(inputs: readonly CombinedInput[]): boolean {
  const lookups = inputs.slice(1).filter(({ isSparse }) => isSparse).length;
  if (lookups === 0) return false;
  const distinct = [...new Set(inputs)];
  if (distinct.length > STREAMED_MAX) return false;
  const all = distinct.reduce((sum, { size }) => sum + size, 0);
  return all * LOOKUP_SHARE < inputs[0].size * lookups;
}

/** Collects the elements of a combination. */
class Result {
  readonly #names: Bytes[] = [];
  readonly #places: number[] = [];
  readonly #scores: number[] = [];
  readonly #rule: ScoreRule | undefined;
  readonly #limit: number;
  readonly #memory: MemoryMeter;
  #stringBytes = 0;

  constructor(rule: ScoreRule | undefined, limit: number, memory: MemoryMeter) {
    this.#memory = memory;
    this.#rule = rule;
    this.#limit = limit;
  }

  get length(): number {
    return this.#names.length;
  }

  /** Adds an element of the input of this number. Returns false when there are enough. */
  add(name: Bytes, place: number, input: number, element: PlacedElement): boolean {
    this.#memory.hold(ITEM_BYTES + name.length);
    this.#places.push(place);
    if (this.#rule !== undefined) this.#scores.push(this.#rule.first(input, element));
    this.#stringBytes += name.length;
    return this.#names.push(name) < this.#limit;
  }

  /** Another input has an element that was added before, as number `at`. */
  raise(at: number, input: number, element: PlacedElement): void {
    if (this.#rule === undefined) return;
    this.#scores[at] = this.#rule.next(this.#scores[at], input, element);
  }

  /** Adds an element that the first input has, and maybe others. */
  addFound(name: Bytes, found: FoundElements): boolean {
    const [first] = found as readonly PlacedElement[];
    const isNotFull = this.add(name, first.n, 0, first);
    for (let input = 1; this.#rule !== undefined && input < found.length; input++) {
      const element = found[input];
      if (element !== undefined) this.raise(this.length - 1, input, element);
    }
    return isNotFull;
  }

  get rows(): AllRows {
    const [names, places, scores] = [this.#names, this.#places, this.#scores];
    const row = this.#rule === undefined
      ? (at: number) => [names[at], places[at]]
      : (at: number) => [names[at], places[at], scores[at]];
    return { length: names.length, row, stringBytes: this.#stringBytes };
  }
}
