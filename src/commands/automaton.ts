/**
 * Matches the regular expressions of ARGREP and of JSONPath, which each have their own parser.
 * JavaScript's RegExp is not used because it backtracks, which can take exponential time on a short
 * text. This file simulates a nondeterministic finite automaton (NFA) instead (K. Thompson, 1968),
 * so the time is proportional to the length of the text times the size of the pattern.
 */

import { pushAll } from "../base/arrays.ts";
import type { WorkMeter } from "../storage/meters/work_meter.ts";

/** A test of one character. */
export type CharTest = (char: string) => boolean;

/** A test of the characters before and after a position; undefined at the ends of the text. */
export type Assertion = (before: string | undefined, after: string | undefined) => boolean;

/**
 * A state of the NFA. A step with `reads` consumes one character. Any other step is an epsilon
 * transition, which is followed if it has no assertion or its assertion holds.
 */
export interface Step {
  readonly reads: CharTest | undefined;
  readonly assertion: Assertion | undefined;
  readonly next: number[];
}

/** Adds the steps of a subexpression that continues at step `next`. Returns its first step. */
export type Part = (next: number) => number;

/** How often a part is repeated. `most` may be Infinity. */
export type Bounds = readonly [least: number, most: number];

/** The accepting step. */
const MATCH = 0;

export function isWordChar(char: string | undefined): boolean {
  return char !== undefined && /\w/.test(char);
}

/**
 * A pattern compiled to an NFA. Create its parts, pass the outermost to `build`, then call
 * `matches`.
 */
export class Automaton {
  readonly #steps: Step[] = [{ reads: undefined, assertion: undefined, next: [] }];
  readonly #willAdd: ((step: Step, index: number) => void) | undefined;
  #start = MATCH;
  /**
   * For each step, the last value of `#position` at which the step was visited. `#position` keeps
   * counting across texts, so this array never needs clearing.
   */
  #visitedAt = new Float64Array(0);
  #position = 0;

  /** `willAdd` is called before each step is added, and may throw to limit their number. */
  constructor(willAdd?: (step: Step, index: number) => void) {
    this.#willAdd = willAdd;
  }

  reading(reads: CharTest): Part {
    return (next) => this.#add({ reads, assertion: undefined, next: [next] });
  }

  asserting(assertion: Assertion): Part {
    return (next) => this.#add({ reads: undefined, assertion, next: [next] });
  }

  oneOf(choices: readonly Part[]): Part {
    return (next) => this.#branch(choices.map((choice) => choice(next)));
  }

  /** Copies `part` for each repetition. `willCopy` is called before that, and may throw. */
  repeated(part: Part, [least, most]: Bounds, willCopy?: () => void): Part {
    return (end) => {
      willCopy?.();
      let next = end;
      if (most === Infinity) {
        // Create the loop's branch first, because the repeated part jumps back to it.
        next = this.#branch([end]);
        this.#steps[next].next.push(part(next));
      } else {
        for (let copy = least; copy < most; copy++) next = this.#branch([end, part(next)]);
      }
      for (let copy = 0; copy < least; copy++) next = part(next);
      return next;
    };
  }

  build(whole: Part): void {
    this.#start = whole(MATCH);
    this.#visitedAt = new Float64Array(this.#steps.length);
  }

  /** Whether any part of a text matches. `work` is charged for the steps that are visited. */
  matches(text: string, work?: WorkMeter): boolean {
    let pending: number[] = [];
    let previousChar: string | undefined;
    for (let at = 0; at <= text.length; at++) {
      let char = at < text.length ? text[at] : undefined;
      // A surrogate pair is one character.
      if (char !== undefined && text.codePointAt(at)! > 0xffff) char += text[++at];
      const position = ++this.#position;
      const nextPending: number[] = [];
      let visitedCount = 0;
      pending.push(this.#start);
      for (let index; (index = pending.pop()) !== undefined; visitedCount++) {
        if (index === MATCH) return true;
        if (this.#visitedAt[index] === position) continue;
        this.#visitedAt[index] = position;
        const { reads, assertion, next } = this.#steps[index];
        if (reads !== undefined) {
          if (char !== undefined && reads(char)) nextPending.push(next[0]);
        } else if (assertion === undefined || assertion(previousChar, char)) pushAll(pending, next);
      }
      work?.spend(visitedCount / 4); // Four visited steps count as one unit of work.
      pending = nextPending;
      previousChar = char;
    }
    return false;
  }

  #branch(next: number[]): number {
    return this.#add({ reads: undefined, assertion: undefined, next });
  }

  #add(step: Step): number {
    this.#willAdd?.(step, this.#steps.length);
    return this.#steps.push(step) - 1;
  }
}
