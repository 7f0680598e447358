/** The regular expressions of `=~`. As in RedisJSON, the syntax is that of Rust, without \p. */

import {
  type Assertion,
  Automaton,
  type Bounds,
  isWordChar,
  type Part,
  type Step,
} from "../../automaton.ts";
import { PathError } from "./path.ts";

/** The flags `i`, `m` and `s` that are in effect at a point of a pattern. */
interface Flags {
  readonly ignoreCase: boolean;
  readonly multiLine: boolean;
  readonly dotAll: boolean;
}

/** The maximum number of steps in a compiled pattern. */
export const PATTERN_STEPS_MAX = 2000;
/** The maximum number of groups in a pattern. */
const GROUPS_MAX = 100;
/** The limit for the length of a text times the number of steps. */
const WORK_MAX = 2 ** 28;
const START: Assertion = (before) => before === undefined;
const END: Assertion = (_, after) => after === undefined;
const LINE_START: Assertion = (before) => before === undefined || before === "\n";
const LINE_END: Assertion = (_, after) => after === undefined || after === "\n";
const ASSERTIONS: Readonly<Record<string, Assertion>> = {
  A: START,
  z: END,
  b: (before, after) => isWordChar(before) !== isWordChar(after),
  B: (before, after) => isWordChar(before) === isWordChar(after),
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

/**
 * A compiled regular expression. The constructor parses the pattern into an `Automaton`, which
 * matches without backtracking, in time proportional to the text's length times the number of
 * steps. The limits decide whether a write succeeds, so they must be the same on all nodes.
 */
export class Pattern {
  readonly #automaton = new Automaton((step, index) => this.#countStep(step, index));
  readonly #text: readonly string[];
  #at = 0;
  #groups = 0;
  /**
   * The number of repetition operators so far. It is limited because they may be stacked, as in
   * `a+*`, and each adds a level of recursion.
   */
  #repetitions = 0;
  /** How many repeated parts were built. */
  #copies = 0;
  /** The number of steps, as the limits count them. */
  #steps = 1;

  private constructor(text: string) {
    this.#text = [...text];
    const part = this.#alternatives({ ignoreCase: false, multiLine: false, dotAll: false });
    if (this.#at < this.#text.length) throw new BadPattern();
    this.#automaton.build(part);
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
  matches(text: string): boolean {
    if (text.length * this.#steps > WORK_MAX) {
      throw new PathError("ERR the pattern and the text of a filter are too long");
    }
    return this.#automaton.matches(text);
  }

  /**
   * Counts a step, twice if it tests something and does not continue at the step that was added
   * just before. The count decides which patterns a write accepts, so it must never change.
   */
  #countStep({ reads, assertion, next }: Step, index: number): void {
    const jumps = (reads ?? assertion) !== undefined && next[0] !== index - 1;
    this.#steps += jumps ? 2 : 1;
    if (this.#steps > PATTERN_STEPS_MAX) throw new BadPattern();
  }

  #alternatives(flags: Flags): Part {
    const parts = [this.#sequence(flags)];
    while (this.#accept("|")) parts.push(this.#sequence(flags));
    return parts.length === 1 ? parts[0] : this.#automaton.oneOf(parts);
  }

  #sequence(flags: Flags): Part {
    const parts: Part[] = [];
    let currentFlags = flags;
    for (let char = this.#peek; char !== undefined && char !== "|" && char !== ")";) {
      const changed = this.#inlineFlags(currentFlags);
      if (changed !== undefined) currentFlags = changed;
      else parts.push(this.#repeated(this.#atom(currentFlags)));
      char = this.#peek;
    }
    return (next) => parts.reduceRight((to, part) => part(to), next);
  }

  get #peek(): string | undefined {
    return this.#text[this.#at];
  }

  #accept(char: string): boolean {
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
  #inlineFlags(flags: Flags): Flags | undefined {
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
        return this.#classPart(this.#charClass(), flags);
      case ".":
        return this.#automaton.reading(flags.dotAll ? () => true : (each) => each !== "\n");
      case "^":
        return this.#automaton.asserting(flags.multiLine ? LINE_START : START);
      case "$":
        return this.#automaton.asserting(flags.multiLine ? LINE_END : END);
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
    if (this.#accept("?")) {
      let head = "";
      do head += this.#next(); while (!/[:>]$/.test(head));
      if (head.endsWith(":")) inner = withFlags(flags, head.slice(0, -1));
      else if (!/^P?<\w+>$/.test(head)) throw new BadPattern();
    }
    const part = this.#alternatives(inner);
    if (!this.#accept(")")) throw new BadPattern();
    return part;
  }

  #escaped(flags: Flags): Part {
    const char = this.#next();
    const assertion = ASSERTIONS[char];
    if (assertion !== undefined) return this.#automaton.asserting(assertion);
    if (/[dwsDWS]/.test(char)) return this.#classPart("\\" + char, flags);
    return this.#literal(this.#escapedChar(char), flags);
  }

  /** The character that an escape stands for. */
  #escapedChar(char: string): string {
    if (char === "x" || char === "u") {
      let digits = "";
      const isBraced = this.#accept("{");
      const bareLength = char === "x" ? 2 : 4;
      while (isBraced ? !this.#accept("}") : digits.length < bareLength) digits += this.#next();
      const code = /^[0-9a-f]+$/i.test(digits) ? parseInt(digits, 16) : Infinity;
      if (code > 0x10ffff) throw new BadPattern();
      return String.fromCodePoint(code);
    }
    if (/[a-zA-Z0-9]/.test(char) && CONTROL[char] === undefined) throw new BadPattern();
    return CONTROL[char] ?? char;
  }

  /** Reads a class in brackets, and returns it in JavaScript's syntax. */
  #charClass(): string {
    let text = this.#accept("^") ? "[^" : "[";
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
    if (flags.ignoreCase) return this.#classPart(quotedChar(char), flags);
    return this.#automaton.reading((each) => each === char);
  }

  /** Matches one character against a class in JavaScript's syntax, which takes constant time. */
  #classPart(source: string, { ignoreCase }: Flags): Part {
    let regExp: RegExp;
    try {
      regExp = new RegExp(`^${source}$`, ignoreCase ? "iu" : "u");
    } catch {
      throw new BadPattern();
    }
    return this.#automaton.reading((char) => regExp.test(char));
  }

  /** Reads `*`, `+`, `?` or `{2,3}` after a part. Lazy ones match the same texts. */
  #repeated(part: Part): Part {
    const [least, most] = this.#bounds();
    if (least === 1 && most === 1) return part;
    if (++this.#repetitions > PATTERN_STEPS_MAX) throw new BadPattern();
    this.#accept("?");
    return this.#repeated(this.#automaton.repeated(part, [least, most], () => {
      // Count the copies, because the step limit does not bound parts that have no steps.
      this.#copies += least;
      if (this.#copies > PATTERN_STEPS_MAX) throw new BadPattern();
    }));
  }

  #bounds(): Bounds {
    if (this.#accept("*")) return [0, Infinity];
    if (this.#accept("+")) return [1, Infinity];
    if (this.#accept("?")) return [0, 1];
    if (this.#peek !== "{") return [1, 1];
    const ahead = this.#text.slice(this.#at, this.#at + 16).join("");
    const match = /^\{(\d+)(,(\d*))?\}/.exec(ahead);
    if (match === null) throw new BadPattern();
    this.#at += match[0].length;
    const [, leastText, comma, mostText] = match;
    const least = Number(leastText);
    let most = least;
    if (comma !== undefined) most = mostText === "" ? Infinity : Number(mostText);
    const isTooMany = least > PATTERN_STEPS_MAX || (most !== Infinity && most > PATTERN_STEPS_MAX);
    if (most < least || isTooMany) throw new BadPattern();
    return [least, most];
  }
}

function withFlags(flags: Flags, letters: string): Flags {
  const [on, off = ""] = letters.split("-");
  if (/[^imsuU]/.test(on + off)) throw new BadPattern();
  const isOn = (letter: string, wasOn: boolean) =>
    on.includes(letter) || (wasOn && !off.includes(letter));
  return {
    ignoreCase: isOn("i", flags.ignoreCase),
    multiLine: isOn("m", flags.multiLine),
    dotAll: isOn("s", flags.dotAll),
  };
}

/** A character in JavaScript's syntax, inside or outside of a class. */
function quotedChar(char: string): string {
  return `\\u{${(char.codePointAt(0) as number).toString(16)}}`;
}
