import { type Bytes, utf8Encode } from "../../../base/bytes.ts";
import { SINCE, STATE_VERSION_NEWEST } from "../../../state_versions.ts";
import { JsonReader, JsonSyntaxError } from "../../../storage/json/parse.ts";
import type { JsonValue } from "../../../storage/json/value.ts";
import {
  type Comparison,
  type Condition,
  type JsonPath,
  type Operand,
  PathError,
  type Query,
  type Segment,
  type Selector,
} from "./path.ts";

/** The characters of a name outside of brackets. */
const NAME = /[\w\-`~+#%$^/:\x80-\xff]+/y;
const SPACES = /[ \t\r\n]*/y;
const INTEGER = /-?\d+/y;
const CODE_UNIT = /u[0-9a-fA-F]{4}/y;
const SURROGATE_PAIR = /u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}/y;
const COMPARISON = /==|!=|<=|>=|=~|<|>/y;
const CONTROL_ESCAPES: Readonly<Record<string, Bytes>> = {
  n: "\n",
  r: "\r",
  t: "\t",
  b: "\b",
  f: "\f",
};
/** The nesting limit of a filter, so that parsing cannot exhaust the stack. */
const CONDITION_DEPTH_MAX = 64;

/**
 * Parses a path. One that begins with `$` and is followed by `.` or `[` has JSONPath syntax, and
 * `$` is the root. Others are legacy paths, as `.a[0]`, `a[0]` and `.`. Throws PathError.
 */
export function parsePath(text: Bytes, version: number = STATE_VERSION_NEWEST): JsonPath {
  if (text[0] === "$" && (text.length === 1 || text[1] === "." || text[1] === "[")) {
    return { isLegacy: false, segments: new PathParser(text, /* at */ 1, version).path() };
  }
  if (text === ".") return { isLegacy: true, segments: [] };
  const full = text[0] === "." || text[0] === "[" ? text : "." + text;
  return { isLegacy: true, segments: new PathParser(full, /* at */ 0, version).path() };
}

/** A recursive descent parser for JSONPath, including filters. Its methods throw PathError. */
class PathParser {
  readonly #text: Bytes;
  readonly #version: number;
  #at: number;
  #depth = 0;

  constructor(text: Bytes, at: number, version: number) {
    this.#text = text;
    this.#version = version;
    this.#at = at;
  }

  /** Reads segments to the end of the text. */
  path(): Segment[] {
    const segments = this.#segments();
    if (this.#at < this.#text.length) this.#fail("'.', '[' or the end of the path");
    return segments;
  }

  #segments(): Segment[] {
    const segments: Segment[] = [];
    for (;;) {
      const isDeep = this.#accept("..");
      if (!isDeep && !this.#accept(".") && this.#text[this.#at] !== "[") return segments;
      segments.push({ isDeep, selectors: this.#selectors() });
    }
  }

  #selectors(): readonly Selector[] {
    if (this.#accept("[")) return this.#brackets();
    if (this.#accept("*")) return [{ kind: "all" }];
    const name = this.#take(NAME);
    if (name === undefined) this.#fail("a name, '*' or '['");
    return [{ kind: "name", name }];
  }

  #brackets(): readonly Selector[] {
    const selectors: Selector[] = [];
    do {
      this.#take(SPACES);
      selectors.push(this.#selector());
      this.#take(SPACES);
    } while (this.#accept(","));
    if (!this.#accept("]")) this.#fail("',' or ']'");
    return selectors;
  }

  #selector(): Selector {
    if (this.#accept("*")) return { kind: "all" };
    if (this.#accept("?")) return { kind: "filter", condition: this.#or() };
    const quote = this.#text[this.#at];
    if (quote === '"' || quote === "'") return { kind: "name", name: this.#quoted(quote) };
    const start = this.#integer();
    this.#take(SPACES);
    if (!this.#accept(":")) {
      if (start === undefined) this.#fail("a string, an index, '*', ':' or '?'");
      return { kind: "index", index: start };
    }
    this.#take(SPACES);
    const end = this.#integer();
    this.#take(SPACES);
    let step: number | undefined;
    if (this.#accept(":")) {
      this.#take(SPACES);
      step = this.#integer();
      if (step !== undefined && step < 1) this.#fail("a step of 1 or more");
    }
    return { kind: "slice", start, end, step: step ?? 1 };
  }

  #integer(): number | undefined {
    const text = this.#take(INTEGER);
    return text === undefined ? undefined : Number(text);
  }

  /** Reads a string. A backslash precedes quotes, backslashes and the escapes of JSON. */
  #quoted(quote: string): Bytes {
    let text = "";
    let start = ++this.#at;
    for (; this.#text[this.#at] !== quote; this.#at++) {
      const char = this.#text[this.#at];
      if (char === undefined) this.#fail(quote);
      if (char !== "\\") continue;
      text += this.#text.slice(start, this.#at) + this.#escaped();
      start = this.#at + 1;
    }
    return text + this.#text.slice(start, this.#at++);
  }

  #escaped(): Bytes {
    const char = this.#text[++this.#at];
    const pair = this.#version >= SINCE.surrogatesInPaths ? this.#take(SURROGATE_PAIR) : undefined;
    const escape = pair ?? this.#take(CODE_UNIT);
    if (escape !== undefined) {
      // The caller steps over the last character.
      this.#at--;
      const units = escape.split("\\").map((unit) => parseInt(unit.slice(1), 16));
      return utf8Encode(units.map((unit) => String.fromCharCode(unit)).join(""));
    }
    if (char === undefined) this.#fail("a character");
    return CONTROL_ESCAPES[char] ?? char;
  }

  #or(): Condition {
    if (++this.#depth > CONDITION_DEPTH_MAX) this.#fail("a shorter filter");
    const parts = [this.#and()];
    while (this.#acceptAfterSpaces("||")) parts.push(this.#and());
    this.#depth--;
    return parts.length === 1 ? parts[0] : { kind: "or", parts };
  }

  #and(): Condition {
    const parts = [this.#term()];
    while (this.#acceptAfterSpaces("&&")) parts.push(this.#term());
    return parts.length === 1 ? parts[0] : { kind: "and", parts };
  }

  #term(): Condition {
    let isNegated = false;
    while (this.#acceptAfterSpaces("!")) isNegated = !isNegated;
    let condition: Condition;
    if (this.#acceptAfterSpaces("(")) {
      condition = this.#or();
      if (!this.#acceptAfterSpaces(")")) this.#fail("')'");
    } else {
      condition = this.#comparison();
    }
    return isNegated ? { kind: "not", condition } : condition;
  }

  #comparison(): Condition {
    const left = this.#operand();
    this.#take(SPACES);
    const comparison = this.#take(COMPARISON) as Comparison | undefined;
    if (comparison !== undefined) {
      return { kind: "compare", comparison, left, right: this.#operand() };
    }
    if (left.kind === "query") return { kind: "exists", query: left };
    const right: Operand = { kind: "value", value: true };
    return { kind: "compare", comparison: "==", left, right };
  }

  #operand(): Operand {
    this.#take(SPACES);
    if (this.#accept("@")) return this.#query(/* isFromRoot */ false);
    if (this.#accept("$")) return this.#query(/* isFromRoot */ true);
    const quote = this.#text[this.#at];
    const value = quote === "'" ? this.#quoted(quote) : this.#literal();
    return { kind: "value", value };
  }

  #query(isFromRoot: boolean): Query {
    return { kind: "query", isFromRoot, segments: this.#segments() };
  }

  #literal(): JsonValue {
    const reader = new JsonReader(this.#text, this.#at);
    try {
      const value = reader.value();
      this.#at = reader.at;
      return value;
    } catch (error) {
      if (error instanceof JsonSyntaxError) this.#fail("'@', '$' or a value");
      throw error;
    }
  }

  #accept(symbol: string): boolean {
    if (!this.#text.startsWith(symbol, this.#at)) return false;
    this.#at += symbol.length;
    return true;
  }

  #acceptAfterSpaces(symbol: string): boolean {
    this.#take(SPACES);
    return this.#accept(symbol);
  }

  #take(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at;
    const match = pattern.exec(this.#text);
    if (match === null) return undefined;
    this.#at = pattern.lastIndex;
    return match[0];
  }

  #fail(expected: string): never {
    throw new PathError(`Error occurred on position ${this.#at}, expected ${expected}`);
  }
}
