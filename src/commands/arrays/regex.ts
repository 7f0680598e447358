/** The syntax of POSIX extended regular expressions on bytes, for ARGREP. */

import type { Bytes } from "../../base/bytes.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import { type Assertion, Automaton, type Bounds, isWordChar, type Part } from "../automaton.ts";
import { fail } from "../command_error.ts";

/** The highest count in `{n,m}`. */
const REPETITIONS_MAX = 255;
/**
 * The maximum number of parts in a compiled pattern, counting each copy that a repetition makes.
 */
const PARTS_MAX = 20_000;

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

const ASSERTIONS: Readonly<Record<string, Assertion>> = {
  "^": (before) => before === undefined,
  "$": (_, after) => after === undefined,
  "\\b": (before, after) =>
    before === undefined || after === undefined || isWordChar(before) !== isWordChar(after),
  "\\B": (before, after) =>
    before !== undefined && after !== undefined && isWordChar(before) === isWordChar(after),
  "\\<": (before, after) => !isWordChar(before) && isWordChar(after),
  "\\>": (before, after) => isWordChar(before) && !isWordChar(after),
};

function failInvalid(reason: string): never {
  fail(`invalid regular expression: ${reason}`);
}

/**
 * A compiled regular expression. The constructor parses the pattern into an `Automaton`, which
 * matches without backtracking.
 */
export class Regex {
  readonly #automaton = new Automaton();
  readonly #source: Bytes;
  readonly #work: WorkMeter;
  #at = 0;
  #depth = 0;
  #partCount = 0;
  #ignoresCase: boolean;

  /** Refuses an invalid pattern. */
  constructor(source: Bytes, ignoresCase: boolean, work: WorkMeter) {
    this.#source = source;
    this.#ignoresCase = ignoresCase;
    this.#work = work;
    this.#automaton.build(this.#alternatives());
    work.spend(this.#partCount + source.length * 16);
  }

  /** Whether any part of the text matches. */
  matches(text: Bytes): boolean {
    return this.#automaton.matches(text, this.#work);
  }

  /** Consumes the text that a pattern matches at the current position. */
  #take(pattern: RegExp): RegExpExecArray | undefined {
    const match = pattern.exec(this.#source.slice(this.#at));
    this.#at += match?.[0].length ?? 0;
    return match ?? undefined;
  }

  /** Parses sequences that are separated by `|`. */
  #alternatives(): Part {
    const choices = [this.#sequence()];
    while (this.#take(/^\|/)) choices.push(this.#sequence());
    return this.#automaton.oneOf(choices);
  }

  /** Parses atoms with their repetitions, up to the next `|` or the end of the group. */
  #sequence(): Part {
    const parts: Part[] = [];
    const ends = this.#depth > 0 ? "|)" : "|";
    while (this.#at < this.#source.length && !ends.includes(this.#source[this.#at])) {
      let part = this.#atom();
      for (let bounds; (bounds = this.#bounds()) !== undefined;) {
        part = this.#automaton.repeated(this.#countedPart(part), bounds);
      }
      parts.push(this.#countedPart(part));
    }
    return (next) => parts.reduceRight((after, part) => part(after), next);
  }

  /** A part whose copies count towards the limit. */
  #countedPart(part: Part): Part {
    return (next) => {
      if (++this.#partCount > PARTS_MAX) failInvalid("Out of memory");
      return part(next);
    };
  }

  /** Parses a repetition such as `*` or `{2,5}`. Undefined if none follows. */
  #bounds(): Bounds | undefined {
    let bounds: Bounds;
    const sign = this.#take(/^[*+?{]/)?.[0];
    if (sign === undefined) return undefined;
    if (sign === "{") {
      const [text, least, comma, most] = this.#take(/^(\d*)(,?)(\d*)/)!;
      if (this.#at === this.#source.length) failInvalid("Missing '}'");
      if (text === "" || !this.#take(/^\}/)) failInvalid("Invalid contents of {}");
      const min = Number(least);
      let max = min;
      if (comma !== "") max = most === "" ? Infinity : Number(most);
      bounds = [min, max];
      if (min > max) failInvalid("Invalid contents of {}");
      if (Math.max(min, Number(most)) > REPETITIONS_MAX) {
        failInvalid(`Maximum repetition in {} larger than ${REPETITIONS_MAX}`);
      }
    } else bounds = [sign === "+" ? 1 : 0, sign === "?" ? 1 : Infinity];
    if (this.#take(/^[*+]/)) failInvalid("Invalid use of repetition operators");
    // Ignore the lazy modifier, because greediness does not change whether a pattern matches.
    this.#take(/^\?/);
    return bounds;
  }

  /** Parses an assertion, a group, a class or a single character. */
  #atom(): Part {
    const assertion = ASSERTIONS[this.#take(/^(?:[$^]|\\[bB<>])/)?.[0] ?? ""];
    if (assertion !== undefined) return this.#automaton.asserting(assertion);
    // A repetition without an operand repeats an empty part.
    if (/[*+?{]/.test(this.#source[this.#at])) return (next) => next;
    const char = this.#source[this.#at++];
    if (char === "(") return this.#group();
    if (char === "[") return this.#bracket();
    if (char === "\\") return this.#escape();
    return this.#bytePart((byte) => char === "." || byte === char);
  }

  /** Parses what follows `(`: a group, `?on-off:group)` or `?on-off)`. Only the flag `i` counts. */
  #group(): Part {
    const inherited = this.#ignoresCase;
    const [, on, off = "", end] = this.#take(/^\?([inrU]*)(?:-([inrU]*))?([:)])/) ?? [];
    if (on === undefined && this.#take(/^\?/)) failInvalid("Invalid regexp");
    if (on !== undefined) this.#ignoresCase = !off.includes("i") && (inherited || on.includes("i"));
    // Flags without a colon apply to the rest of the enclosing group.
    if (end === ")") return (next) => next;
    this.#depth++;
    const inner = this.#alternatives();
    this.#depth--;
    this.#ignoresCase = inherited;
    return this.#take(/^\)/) ? inner : failInvalid("Missing ')'");
  }

  #escape(): Part {
    const char = this.#source[this.#at++] ?? failInvalid("Trailing backslash");
    if (/\d/.test(char)) fail("regular expression backreferences are not supported");
    const pattern = ESCAPED_CLASSES[char.toLowerCase()];
    const isNegated = char < "a"; // \D, \S or \W
    if (pattern !== undefined) return this.#bytePart((byte) => pattern.test(byte), isNegated);
    let literal = CONTROLS[char] ?? char;
    if (char === "x") {
      const [, bracedHex, bareHex] = this.#take(/^(?:\{([\da-f]*)\}|(?!\{)([\da-f]{0,2}))/i) ??
        failInvalid("Missing '}'");
      // A code above 255 becomes 256, which matches no byte.
      literal = String.fromCharCode(Math.min(256, parseInt(`0${bracedHex ?? bareHex}`, 16)));
    }
    return this.#bytePart((byte) => byte === literal);
  }

  #bracket(): Part {
    const isNegated = this.#take(/^\^/) !== undefined;
    const tests: ((byte: Bytes) => boolean)[] = [];
    do {
      if (this.#take(/^\[[.=]/)) failInvalid("Unknown collating element");
      if (this.#take(/^\[:/)) {
        const name = this.#take(/^([^:]*):\]/)?.[1] ?? "";
        if (!Object.hasOwn(CLASSES, name)) failInvalid("Unknown character class name");
        tests.push((byte) => CLASSES[name].test(byte));
        continue;
      }
      const [, low, high = low] = this.#take(/^([^])(?:-([^\]]))?/) ?? failInvalid("Missing ']'");
      if (low > high) failInvalid("Invalid character range");
      tests.push((byte) => byte >= low && byte <= high);
    } while (!this.#take(/^\]/));
    return this.#bytePart((byte) => tests.some((test) => test(byte)), isNegated);
  }

  /** A part that reads one byte. */
  #bytePart(test: (byte: Bytes) => boolean, isNegated = false): Part {
    const bytes = new Uint8Array(256);
    for (let code = 0; code < 256; code++) {
      const byte = String.fromCharCode(code);
      const hasOtherCase = this.#ignoresCase && CLASSES.alpha.test(byte);
      const matches = test(byte) || (hasOtherCase && test(String.fromCharCode(code ^ 32)));
      bytes[code] = Number(matches !== isNegated);
    }
    return this.#automaton.reading((byte) => bytes[byte.charCodeAt(0)] === 1);
  }
}
