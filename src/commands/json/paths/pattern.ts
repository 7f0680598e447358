import { pushAll } from "../../../base/arrays.ts";
import { PathError } from "./path.ts";

/*
 * Regular expressions for `=~`. JavaScript's own can take years for a short text, and such a filter
 * may be in a write that every node runs. Here the time grows with the text times the pattern: all
 * ways to match are followed at once (K. Thompson, 1968). The syntax is that of Rust's `regex`,
 * which RedisJSON uses, without \p.
 */

/** Whether a character matches, or how the position is checked. */
type Test = (char: string) => boolean;
type Assertion = "start" | "end" | "line start" | "line end" | "word" | "no word";

type Step =
  | { readonly kind: "char"; readonly test: Test }
  | { readonly kind: "assert"; readonly assertion: Assertion }
  | { readonly kind: "split"; readonly to: readonly number[] }
  | { readonly kind: "match" };

/** Builds a part of the program that continues at the step `next`, and returns its first step. */
type Part = (next: number) => number;

interface Flags {
  readonly ignoreCase: boolean;
  readonly multiLine: boolean;
  readonly dotAll: boolean;
}

/** The most steps that a compiled pattern has. */
export const PATTERN_STEPS_MAX = 2000;
const GROUPS_MAX = 100;
/** The most characters times steps for one text. */
const WORK_MAX = 2 ** 28;
const WORD = /^\w$/;
const NEWLINE = 10;
const ASSERTIONS: Readonly<Record<string, Assertion>> = {
  A: "start",
  z: "end",
  b: "word",
  B: "no word",
};
const CONTROL: Readonly<Record<string, string>> = {
  n: "\n",
  r: "\r",
  t: "\t",
  f: "\f",
  v: "\v",
  a: "\x07",
};

/** Thrown for an invalid pattern, which matches nothing. */
class BadPattern extends Error {}

export class Pattern {
  readonly #steps: Step[] = [{ kind: "match" }];
  readonly #text: readonly string[];
  #at = 0;
  #groups = 0;
  /** Repetitions may be stacked, as in `a+*`, and each is a level of recursion. */
  #repetitions = 0;
  /** How many repeated parts were built. */
  #copies = 0;
  readonly #start: number;

  private constructor(text: string) {
    this.#text = [...text];
    const part = this.#alternatives({ ignoreCase: false, multiLine: false, dotAll: false });
    if (this.#at < this.#text.length) throw new BadPattern();
    this.#start = part(0);
  }

  /** Returns undefined for an invalid pattern. */
  static of(text: string): Pattern | undefined {
    try {
      return new Pattern(text);
    } catch (error) {
      if (error instanceof BadPattern) return undefined;
      throw error;
    }
  }

  /** Whether any part of the text matches. */
  isIn(text: string): boolean {
    if (text.length * this.#steps.length > WORK_MAX) {
      throw new PathError("ERR the pattern and the text of a filter are too long");
    }
    const chars = [...text];
    let present: number[] = [];
    const seen = new Int32Array(this.#steps.length).fill(-1);
    for (let at = 0; at <= chars.length; at++) {
      const reached: number[] = [];
      for (const from of [...present, this.#start]) {
        if (this.#reach(from, chars, at, seen, reached)) return true;
      }
      present = [];
      for (const index of reached) {
        const step = this.#steps[index];
        if (step.kind === "char" && at < chars.length && step.test(chars[at])) {
          present.push(index - 1);
        }
      }
    }
    return false;
  }

  /** Adds the steps that read a character from here on. Returns true at the end of a match. */
  #reach(
    from: number,
    chars: readonly string[],
    at: number,
    seen: Int32Array,
    reached: number[],
  ): boolean {
    const waiting = [from];
    for (let index = waiting.pop(); index !== undefined; index = waiting.pop()) {
      if (seen[index] === at) continue;
      seen[index] = at;
      const step = this.#steps[index];
      if (step.kind === "match") return true;
      if (step.kind === "char") reached.push(index);
      else if (step.kind === "split") pushAll(waiting, step.to);
      else if (holds(step.assertion, chars, at)) waiting.push(index - 1);
    }
    return false;
  }

  #add(step: Step): number {
    if (this.#steps.length >= PATTERN_STEPS_MAX) throw new BadPattern();
    return this.#steps.push(step) - 1;
  }

  /** Adds a step that continues at `next`. Its predecessor in the program leads there. */
  #before(next: number, step: Step): number {
    if (next !== this.#steps.length - 1) this.#add({ kind: "split", to: [next] });
    return this.#add(step);
  }

  #alternatives(flags: Flags): Part {
    const parts = [this.#sequence(flags)];
    while (this.#take("|")) parts.push(this.#sequence(flags));
    if (parts.length === 1) return parts[0];
    return (next) => this.#add({ kind: "split", to: parts.map((part) => part(next)) });
  }

  #sequence(flags: Flags): Part {
    const parts: Part[] = [];
    let now = flags;
    for (let char = this.#peek; char !== undefined && char !== "|" && char !== ")";) {
      const changed = this.#flagsAhead(now);
      if (changed !== undefined) now = changed;
      else parts.push(this.#repeated(this.#atom(now)));
      char = this.#peek;
    }
    return (next) => parts.reduceRight((to, part) => part(to), next);
  }

  get #peek(): string | undefined {
    return this.#text[this.#at];
  }

  #take(char: string): boolean {
    if (this.#peek !== char) return false;
    this.#at++;
    return true;
  }

  #next(): string {
    const char = this.#text[this.#at++];
    if (char === undefined) throw new BadPattern();
    return char;
  }

  /** Reads `(?i)`, which changes the flags of what follows. */
  #flagsAhead(flags: Flags): Flags | undefined {
    const ahead = this.#text.slice(this.#at, this.#at + 10).join("");
    const match = /^\(\?([a-zA-Z-]+)\)/.exec(ahead);
    if (match === null) return undefined;
    this.#at += match[0].length;
    return withFlags(flags, match[1]);
  }

  #atom(flags: Flags): Part {
    const char = this.#next();
    switch (char) {
      case "(":
        return this.#group(flags);
      case "[":
        return this.#char(this.#charClass(), flags);
      case ".":
        return this.#one(flags.dotAll ? () => true : (each) => each !== "\n");
      case "^":
        return this.#assert(flags.multiLine ? "line start" : "start");
      case "$":
        return this.#assert(flags.multiLine ? "line end" : "end");
      case "\\":
        return this.#escaped(flags);
      case "*":
      case "+":
      case "?":
      case "{":
        throw new BadPattern();
    }
    return this.#literal(char, flags);
  }

  #group(flags: Flags): Part {
    if (++this.#groups > GROUPS_MAX) throw new BadPattern();
    let inner = flags;
    if (this.#take("?")) {
      let head = "";
      do head += this.#next(); while (!/[:>]$/.test(head));
      if (head.endsWith(":")) inner = withFlags(flags, head.slice(0, -1));
      else if (!/^P?<\w+>$/.test(head)) throw new BadPattern();
    }
    const part = this.#alternatives(inner);
    if (!this.#take(")")) throw new BadPattern();
    return part;
  }

  #escaped(flags: Flags): Part {
    const char = this.#next();
    const assertion = ASSERTIONS[char];
    if (assertion !== undefined) return this.#assert(assertion);
    if (/[dwsDWS]/.test(char)) return this.#char("\\" + char, flags);
    return this.#literal(this.#escapedChar(char), flags);
  }

  /** The character that an escape stands for. */
  #escapedChar(char: string): string {
    if (char === "x" || char === "u") {
      let digits = "";
      if (this.#take("{")) { while (!this.#take("}")) digits += this.#next(); }
      else while (digits.length < (char === "x" ? 2 : 4)) digits += this.#next();
      const code = /^[0-9a-f]+$/i.test(digits) ? parseInt(digits, 16) : Infinity;
      if (code > 0x10ffff) throw new BadPattern();
      return String.fromCodePoint(code);
    }
    if (/[a-zA-Z0-9]/.test(char) && CONTROL[char] === undefined) throw new BadPattern();
    return CONTROL[char] ?? char;
  }

  /** Reads a class in brackets, and returns it in JavaScript's syntax. */
  #charClass(): string {
    let text = this.#take("^") ? "[^" : "[";
    for (let isFirst = true; isFirst || this.#peek !== "]"; isFirst = false) {
      const char = this.#next();
      if (char === "[") throw new BadPattern();
      if (char !== "\\") {
        text += char === "-" && !isFirst && this.#peek !== "]" ? "-" : quotedChar(char);
        continue;
      }
      const escape = this.#next();
      const isSet = /[dwsDWS]/.test(escape);
      text += isSet ? "\\" + escape : quotedChar(this.#escapedChar(escape));
    }
    this.#at++;
    return text + "]";
  }

  #literal(char: string, flags: Flags): Part {
    if (flags.ignoreCase) return this.#char(quotedChar(char), flags);
    return this.#one((each) => each === char);
  }

  /** One character of a class in JavaScript's syntax, which takes the same time for each. */
  #char(source: string, { ignoreCase }: Flags): Part {
    let known: RegExp;
    try {
      known = new RegExp(`^${source}$`, ignoreCase ? "iu" : "u");
    } catch {
      throw new BadPattern();
    }
    return this.#one((char) => known.test(char));
  }

  #one(test: Test): Part {
    return (next) => this.#before(next, { kind: "char", test });
  }

  #assert(assertion: Assertion): Part {
    return (next) => this.#before(next, { kind: "assert", assertion });
  }

  /** Reads `*`, `+`, `?` or `{2,3}` after a part. Lazy ones match the same texts. */
  #repeated(part: Part): Part {
    const [least, most] = this.#bounds();
    if (least === 1 && most === 1) return part;
    if (++this.#repetitions > PATTERN_STEPS_MAX) throw new BadPattern();
    this.#take("?");
    return this.#repeated((next) => {
      let to = next;
      if (most === Infinity) {
        // The loop's split is made first, as the part leads back to it.
        const targets: number[] = [];
        to = this.#add({ kind: "split", to: targets });
        targets.push(next, part(to));
      } else {
        for (let i = least; i < most; i++) {
          to = this.#add({ kind: "split", to: [next, part(to)] });
        }
      }
      for (let i = 0; i < least; i++) {
        // Also bounds parts without steps.
        if (++this.#copies > PATTERN_STEPS_MAX) throw new BadPattern();
        to = part(to);
      }
      return to;
    });
  }

  #bounds(): readonly [least: number, most: number] {
    if (this.#take("*")) return [0, Infinity];
    if (this.#take("+")) return [1, Infinity];
    if (this.#take("?")) return [0, 1];
    if (this.#peek !== "{") return [1, 1];
    const ahead = this.#text.slice(this.#at, this.#at + 16).join("");
    const match = /^\{(\d+)(,(\d*))?\}/.exec(ahead);
    if (match === null) throw new BadPattern();
    this.#at += match[0].length;
    const least = Number(match[1]);
    const most = match[2] === undefined ? least : match[3] === "" ? Infinity : Number(match[3]);
    if (
      most < least || least > PATTERN_STEPS_MAX || (most !== Infinity && most > PATTERN_STEPS_MAX)
    ) {
      throw new BadPattern();
    }
    return [least, most];
  }
}

function withFlags(flags: Flags, letters: string): Flags {
  const [on, off = ""] = letters.split("-");
  if (/[^imsuU]/.test(on + off)) throw new BadPattern();
  const is = (letter: string, before: boolean) =>
    on.includes(letter) || (before && !off.includes(letter));
  return {
    ignoreCase: is("i", flags.ignoreCase),
    multiLine: is("m", flags.multiLine),
    dotAll: is("s", flags.dotAll),
  };
}

/** A character in JavaScript's syntax, inside or outside of a class. */
function quotedChar(char: string): string {
  return `\\u{${(char.codePointAt(0) as number).toString(16)}}`;
}

function holds(assertion: Assertion, chars: readonly string[], at: number): boolean {
  switch (assertion) {
    case "start":
      return at === 0;
    case "end":
      return at === chars.length;
    case "line start":
      return at === 0 || chars[at - 1].charCodeAt(0) === NEWLINE;
    case "line end":
      return at === chars.length || chars[at].charCodeAt(0) === NEWLINE;
  }
  const isBetween = WORD.test(chars[at - 1] ?? "") !== WORD.test(chars[at] ?? "");
  return isBetween === (assertion === "word");
}
