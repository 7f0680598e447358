import { countChars } from "./bytes.ts";

/** A JSON text that cannot be read: the message says where, and what to change. */
class JsonTextError extends Error {
  override name = "JsonTextError";
}

const DEPTH_MAX = 100;
/** A word outside of quotes, up to the next blank, comment or punctuation mark. */
const WORD = /[^\s"{}[\]:,/#]+/y;
const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;
const STRICT_BLANKS = /[ \t\r\n]+/y;
const LOOSE_BLANKS = /\s+/y;
const COMMENT = /\/\/[^\r\n]*|#[^\r\n]*|\/\*[^]*?\*\//y;
const BLANKS_AND_COMMENTS = new RegExp(`(?:\\s|${COMMENT.source})*`, "y");
const CONSTANTS = new Map<string, unknown>([["true", true], ["false", false], ["null", null]]);
/** Quotes that people or their editors write instead of ". */
const OTHER_QUOTE = /^[\u2018-\u201f\u00ab\u00bb'`]/;

/**
 * Parses JSON as people write it: comments (`//`, `#`, `/*`) and a trailing comma are allowed.
 * Throws JsonTextError, which quotes nothing from the text, because the text may contain secrets.
 * JSONC libraries do not support `#` comments, and their errors suggest no fix.
 */
export function parseJsonText(text: string): unknown {
  return new JsonTextReader(text, /* isLoose */ true).read();
}

/** A key of an object and the position of its value. */
export interface JsonMember {
  readonly name: string;
  readonly nameAt: number;
  readonly start: number;
  readonly end: number;
}

/** Returns the members of the outermost object, in order. Throws as `parseJsonText` does. */
export function membersOf(text: string): readonly JsonMember[] {
  const reader = new JsonTextReader(text, /* isLoose */ true);
  reader.read();
  return reader.members;
}

/** The index of the first character from `at` on that is neither white space nor in a comment. */
export function skipBlanks(text: string, at: number): number {
  BLANKS_AND_COMMENTS.lastIndex = at;
  return at + BLANKS_AND_COMMENTS.exec(text)![0].length;
}

/** Describes the error and its position in a text that JSON.parse refuses. */
export function jsonProblem(text: string): string {
  try {
    new JsonTextReader(text, /* isLoose */ false).read();
  } catch (error) {
    if (error instanceof JsonTextError) return error.message;
    throw error;
  }
  return "it is not valid JSON";
}

/** The position of the character at index `at`, such as "line 3, column 12". */
export function positionIn(text: string, at: number): string {
  const before = text.slice(0, at).replaceAll("\r\n", "\n").replaceAll("\r", "\n");
  const line = countChars(before, "\n") + 1;
  return `line ${line}, column ${before.length - before.lastIndexOf("\n")}`;
}

/** The index of the quote that closes the string starting at `start`; else the text's length. */
export function closingQuote(text: string, start: number): number {
  let at = start;
  while (true) {
    at = text.indexOf('"', at + 1);
    if (at < 0) return text.length;
    let backslashes = 0;
    while (text[at - 1 - backslashes] === "\\") backslashes++;
    if (backslashes % 2 === 0) return at;
  }
}

/**
 * A recursive descent parser whose errors give a position and a remedy. With `isLoose` it accepts
 * comments and trailing commas; without, it explains why `JSON.parse` has refused a text.
 */
class JsonTextReader {
  readonly members: JsonMember[] = [];
  readonly #text: string;
  readonly #isLoose: boolean;
  #at = 0;
  #depth = 0;

  constructor(text: string, isLoose: boolean) {
    this.#text = text;
    this.#isLoose = isLoose;
  }

  read(): unknown {
    this.#skipBlanks();
    if (this.#at === this.#text.length) throw this.#error("there is nothing in it");
    const value = this.#value();
    this.#skipBlanks();
    if (this.#at < this.#text.length) {
      throw this.#error("there is text after the end of the JSON value");
    }
    return value;
  }

  #value(): unknown {
    const char = this.#text[this.#at];
    if (char === '"') return this.#string();
    if (char === "{" || char === "[") {
      if (++this.#depth > DEPTH_MAX) throw this.#error("nested too deep");
      const value = char === "{" ? this.#object() : this.#array();
      this.#depth--;
      return value;
    }
    const start = this.#at;
    const word = this.#consume(WORD) ?? "";
    if (NUMBER.test(word)) return Number(word);
    if (CONSTANTS.has(word)) return CONSTANTS.get(word);
    this.#at = start;
    if (word === "") throw this.#error("a value is missing");
    if (OTHER_QUOTE.test(word)) {
      throw this.#error(`${word[0]} is not a valid quote in JSON: write "`);
    }
    const constant = word.toLowerCase();
    if (CONSTANTS.has(constant)) throw this.#error(`write ${constant} in lower case`);
    throw this.#error('neither a number, true nor false: put text in quotes ("…")');
  }

  #object(): Record<string, unknown> {
    const entries: [string, unknown][] = [];
    this.#items("}", () => {
      if (this.#text[this.#at] !== '"') throw this.#error('put the name in double quotes ("…")');
      const nameAt = this.#at;
      const name = this.#string();
      this.#skipBlanks();
      if (this.#text[this.#at] !== ":") throw this.#error("a colon is missing after the name");
      this.#at++;
      this.#skipBlanks();
      const start = this.#at;
      entries.push([name, this.#value()]);
      if (this.#depth === 1) this.members.push({ name, nameAt, start, end: this.#at });
    });
    return Object.fromEntries(entries);
  }

  #array(): unknown[] {
    const values: unknown[] = [];
    this.#items("]", () => values.push(this.#value()));
    return values;
  }

  /** Reads the items between an opening bracket, which is the next character, and `end`. */
  #items(end: "}" | "]", readItem: () => void): void {
    const start = this.#at++;
    for (let isFirst = true;; isFirst = false) {
      this.#skipBlanks();
      if (this.#isAtClosingBracket(start, end)) {
        if (isFirst || this.#isLoose) break;
        throw this.#error(`there is a comma before the ${end}: leave it out`);
      }
      readItem();
      this.#skipBlanks();
      if (this.#isAtClosingBracket(start, end)) break;
      if (this.#text[this.#at] !== ",") throw this.#error("a comma is missing before this");
      this.#at++;
    }
    this.#at++;
  }

  /** Throws if the text ends while the bracket at `start` is still open. */
  #isAtClosingBracket(start: number, end: string): boolean {
    if (this.#at < this.#text.length) return this.#text[this.#at] === end;
    const position = positionIn(this.#text, start);
    throw this.#error(`a ${end} is missing: the ${this.#text[start]} of ${position} is not closed`);
  }

  #string(): string {
    const start = this.#at;
    const end = closingQuote(this.#text, start);
    const quoted = this.#text.slice(start, end + 1);
    if (end === this.#text.length || /[\r\n]/.test(quoted)) {
      throw this.#error("the text that begins here has no closing quote in its line");
    }
    this.#at = end + 1;
    try {
      return JSON.parse(quoted) as string;
    } catch {
      // Find an invalid escape. Blanks replace the escaped backslashes, so that positions stay.
      const escape = /\\(?!["\\/bfnrt]|u[0-9a-fA-F]{4})/.exec(quoted.replaceAll("\\\\", "  "));
      this.#at = start + (escape?.index ?? 0);
      throw this.#error(
        escape === null
          ? "the text that begins here holds a control character, such as a tab: write \\t"
          : "write a backslash as \\\\",
      );
    }
  }

  /** Skips blanks and comments. */
  #skipBlanks(): void {
    for (;;) {
      this.#consume(this.#isLoose ? LOOSE_BLANKS : STRICT_BLANKS);
      const start = this.#at;
      if (this.#consume(COMMENT) === undefined) break;
      if (this.#isLoose) continue;
      this.#at = start;
      throw this.#error("JSON has no comments: leave it out");
    }
    const next = this.#text.charAt(this.#at);
    if (next !== "" && (next <= " " || /\s/.test(next))) {
      const code = next.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
      const advice = next === "\0" ? "save the text as UTF-8" : "delete it";
      throw this.#error(`the character U+${code}, which is not allowed here: ${advice}`);
    }
  }

  #consume(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text)?.[0];
    if (found !== undefined) this.#at += found.length;
    return found;
  }

  #error(problem: string): JsonTextError {
    return new JsonTextError(`${positionIn(this.#text, this.#at)}: ${problem}`);
  }
}
