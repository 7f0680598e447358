/**
 * POSIX extended regular expressions on bytes, for ARGREP. All ways to match are followed at once
 * (K. Thompson, 1968), so the time grows with the text times the pattern.
 */

import { pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import { refuse } from "./indexes.ts";

const REPETITIONS_MAX = 255;
const STEPS_MAX = 20_000;

/** A test of the bytes before and after a position; undefined at the ends of the text. */
type Assertion = (before: Bytes | undefined, after: Bytes | undefined) => boolean;

/** A step with `bytes` reads one of them. Any other leads on at once, if its assertion holds. */
interface Step {
  readonly bytes?: Uint8Array;
  readonly assertion?: Assertion;
  readonly next: number[];
}

/** Adds the steps of a part that continues at the step `next`, and returns its first step. */
type Part = (next: number) => number;

const CLASSES: Readonly<Record<string, RegExp>> = {
  alnum: /[a-zA-Z0-9]/,
  alpha: /[a-zA-Z]/,
  blank: /[ \t]/,
  cntrl: /[^ -~\x80-\xff]/,
  digit: /\d/,
  graph: /[!-~]/,
  lower: /[a-z]/,
  print: /[ -~]/,
  punct: /[!-/:-@[-`{-~]/,
  space: /[ \t-\r]/,
  upper: /[A-Z]/,
  xdigit: /[0-9a-fA-F]/,
};
const ESCAPED_CLASSES: Readonly<Record<string, RegExp>> = { d: /\d/, s: CLASSES.space, w: /\w/ };
const CONTROLS: Readonly<Record<string, Bytes>> = {
  a: "\x07",
  e: "\x1b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
};

const isWord = (byte: Bytes | undefined) => byte !== undefined && /\w/.test(byte);
const ASSERTIONS: Readonly<Record<string, Assertion>> = {
  "^": (before) => before === undefined,
  "$": (_, after) => after === undefined,
  "\\b": (before, after) =>
    before === undefined || after === undefined || isWord(before) !== isWord(after),
  "\\B": (before, after) =>
    before !== undefined && after !== undefined && isWord(before) === isWord(after),
  "\\<": (before, after) => !isWord(before) && isWord(after),
  "\\>": (before, after) => isWord(before) && !isWord(after),
};

function invalid(reason: string): never {
  refuse(`invalid regular expression: ${reason}`);
}

export class Regex {
  /** The step 0 is the end of a match. */
  readonly #steps: Step[] = [{ next: [] }];
  readonly #start: number;
  readonly #source: Bytes;
  readonly #work: WorkMeter;
  /** For each step, the last position of any text at which it was reached. */
  readonly #reachedAt: Float64Array;
  #position = 0;
  #at = 0;
  #depth = 0;
  #parts = 0;
  #ignoresCase: boolean;

  /** Refuses an invalid pattern. */
  constructor(source: Bytes, ignoresCase: boolean, work: WorkMeter) {
    this.#source = source;
    this.#ignoresCase = ignoresCase;
    this.#work = work;
    this.#start = this.#alternatives()(0);
    this.#reachedAt = new Float64Array(this.#steps.length);
    work.spend(this.#parts + source.length * 16);
  }

  /** Whether any part of the text matches. */
  isIn(text: Bytes): boolean {
    let pending: number[] = [];
    for (let at = 0; at <= text.length; at++) {
      const position = ++this.#position;
      const following: number[] = [];
      let visited = 0;
      pending.push(this.#start);
      for (let index; (index = pending.pop()) !== undefined; visited++) {
        if (index === 0) return true;
        if (this.#reachedAt[index] === position) continue;
        this.#reachedAt[index] = position;
        const { bytes, assertion, next } = this.#steps[index];
        if (bytes !== undefined) {
          if (at < text.length && bytes[text.charCodeAt(at)] === 1) following.push(next[0]);
        } else if (assertion?.(text[at - 1], text[at]) !== false) pushAll(pending, next);
      }
      this.#work.spend(visited / 4);
      pending = following;
    }
    return false;
  }

  #add(step: Step): number {
    return this.#steps.push(step) - 1;
  }

  /** Takes the text that a pattern matches here. */
  #take(pattern: RegExp): RegExpExecArray | undefined {
    const match = pattern.exec(this.#source.slice(this.#at));
    this.#at += match?.[0].length ?? 0;
    return match ?? undefined;
  }

  #alternatives(): Part {
    const choices = [this.#sequence()];
    while (this.#take(/^\|/)) choices.push(this.#sequence());
    return (next) => this.#add({ next: choices.map((choice) => choice(next)) });
  }

  #sequence(): Part {
    const parts: Part[] = [];
    const ends = this.#depth > 0 ? "|)" : "|";
    while (this.#at < this.#source.length && !ends.includes(this.#source[this.#at])) {
      let part = this.#atom();
      for (let bounds; (bounds = this.#bounds()) !== undefined;) {
        part = this.#repeated(part, bounds);
      }
      parts.push(part);
    }
    return (next) => parts.reduceRight((after, part) => this.#counted(part, after), next);
  }

  #counted(part: Part, next: number): number {
    if (++this.#parts > STEPS_MAX) invalid("Out of memory");
    return part(next);
  }

  #bounds(): readonly [least: number, most: number] | undefined {
    let bounds: readonly [number, number];
    const sign = this.#take(/^[*+?{]/)?.[0];
    if (sign === undefined) return undefined;
    if (sign === "{") {
      const [text, least, comma, most] = this.#take(/^(\d*)(,?)(\d*)/)!;
      if (this.#at === this.#source.length) invalid("Missing '}'");
      if (text === "" || !this.#take(/^\}/)) invalid("Invalid contents of {}");
      bounds = [
        Number(least),
        comma === "" ? Number(least) : most === "" ? Infinity : Number(most),
      ];
      if (bounds[0] > bounds[1]) invalid("Invalid contents of {}");
      if (Math.max(Number(least), Number(most)) > REPETITIONS_MAX) {
        invalid(`Maximum repetition in {} larger than ${REPETITIONS_MAX}`);
      }
    } else bounds = [sign === "+" ? 1 : 0, sign === "?" ? 1 : Infinity];
    if (this.#take(/^[*+]/)) invalid("Invalid use of repetition operators");
    // Whether it is greedy does not change whether it matches.
    this.#take(/^\?/);
    return bounds;
  }

  #repeated(part: Part, [least, most]: readonly [number, number]): Part {
    return (end) => {
      let next = end;
      if (most === Infinity) {
        next = this.#add({ next: [end] });
        this.#steps[next].next.push(this.#counted(part, next));
      } else {
        for (let copy = least; copy < most; copy++) {
          next = this.#add({ next: [end, this.#counted(part, next)] });
        }
      }
      for (let copy = 0; copy < least; copy++) next = this.#counted(part, next);
      return next;
    };
  }

  #atom(): Part {
    const assertion = ASSERTIONS[this.#take(/^(?:[$^]|\\[bB<>])/)?.[0] ?? ""];
    if (assertion !== undefined) return (next) => this.#add({ assertion, next: [next] });
    if (/[*+?{]/.test(this.#source[this.#at])) return (next) => next;
    const char = this.#source[this.#at++];
    if (char === "(") return this.#group();
    if (char === "[") return this.#bracket();
    if (char === "\\") return this.#escape();
    return this.#reading((byte) => char === "." || byte === char);
  }

  #group(): Part {
    const outer = this.#ignoresCase;
    const [, on, off = "", end] = this.#take(/^\?([inrU]*)(?:-([inrU]*))?([:)])/) ?? [];
    if (on === undefined && this.#take(/^\?/)) invalid("Invalid regexp");
    if (on !== undefined) this.#ignoresCase = !off.includes("i") && (outer || on.includes("i"));
    // Flags without a colon apply to the rest of the enclosing group.
    if (end === ")") return (next) => next;
    this.#depth++;
    const inner = this.#alternatives();
    this.#depth--;
    this.#ignoresCase = outer;
    return this.#take(/^\)/) ? inner : invalid("Missing ')'");
  }

  #escape(): Part {
    const char = this.#source[this.#at++] ?? invalid("Trailing backslash");
    if (/\d/.test(char)) refuse("regular expression backreferences are not supported");
    const pattern = ESCAPED_CLASSES[char.toLowerCase()];
    if (pattern !== undefined) return this.#reading((byte) => pattern.test(byte), char < "a");
    let literal = CONTROLS[char] ?? char;
    if (char === "x") {
      const [, wide, short] = this.#take(/^(?:\{([\da-f]*)\}|(?!\{)([\da-f]{0,2}))/i) ??
        invalid("Missing '}'");
      literal = String.fromCharCode(Math.min(256, parseInt(`0${wide ?? short}`, 16)));
    }
    return this.#reading((byte) => byte === literal);
  }

  #bracket(): Part {
    const isNegated = this.#take(/^\^/) !== undefined;
    const tests: ((byte: Bytes) => boolean)[] = [];
    do {
      if (this.#take(/^\[[.=]/)) invalid("Unknown collating element");
      if (this.#take(/^\[:/)) {
        const name = this.#take(/^([^:]*):\]/)?.[1] ?? "";
        if (!Object.hasOwn(CLASSES, name)) invalid("Unknown character class name");
        tests.push((byte) => CLASSES[name].test(byte));
        continue;
      }
      const [, low, high = low] = this.#take(/^([^])(?:-([^\]]))?/) ?? invalid("Missing ']'");
      if (low > high) invalid("Invalid character range");
      tests.push((byte) => byte >= low && byte <= high);
    } while (!this.#take(/^\]/));
    return this.#reading((byte) => tests.some((test) => test(byte)), isNegated);
  }

  /** A part that reads one byte. */
  #reading(test: (byte: Bytes) => boolean, isNegated = false): Part {
    const bytes = new Uint8Array(256);
    for (let code = 0; code < 256; code++) {
      const byte = String.fromCharCode(code);
      const hasOtherCase = this.#ignoresCase && CLASSES.alpha.test(byte);
      const matches = test(byte) || (hasOtherCase && test(String.fromCharCode(code ^ 32)));
      bytes[code] = Number(matches !== isNegated);
    }
    return (next) => this.#add({ bytes, next: [next] });
  }
}
