import { withoutEscapes } from "../base/byte_text.ts";
import type { Bytes } from "../base/bytes.ts";
import type { WorkMeter } from "../storage/meters/work_meter.ts";

/**
 * A pattern with more nested stars than this matches nothing, as in Redis 7.2.6 (CVE-2024-31228).
 */
const STARS_MAX = 1000;

/** Scans of up to this many characters are not metered as work. */
const UNMETERED_BYTES_MAX = 64;

const STAR = 42;
const QUESTION = 63;
const OPEN_BRACKET = 91;
const BACKSLASH = 92;
const CLOSE_BRACKET = 93;
const CARET = 94;
const DASH = 45;

/**
 * Whether `text` matches a Redis glob pattern: `*`, `?`, `[a-z]`, `[^a]`, and `\` to escape. Ranges
 * compare signed bytes. A class without `]` extends to the end of the pattern. An empty text
 * matches only an empty pattern. The time may grow with the product of both lengths, so long scans
 * are charged to `work`. Only the characters [start, end) of the text are matched.
 */
export function globMatches(
  pattern: Bytes,
  text: Bytes,
  work?: WorkMeter,
  start = 0,
  end = text.length,
): boolean {
  if (end - start > UNMETERED_BYTES_MAX) work?.visitBytes(end - start);
  return new GlobMatcher(pattern, text, start, end, work).matchFrom(0, start, /* depth */ 0);
}

/** Whether the pattern is `*`, which Redis accepts for every key without running the matcher. */
export function matchesAll(pattern: Bytes): boolean {
  return pattern === "*";
}

/** The literal parts that every match of a pattern contains. */
export interface GlobLiterals {
  /** The literal prefix of every match. */
  readonly prefix: Bytes;
  /** The longest literal after the prefix; "" if there is none. */
  readonly part: Bytes;
  /** Whether the pattern has no wildcards, so that only `prefix` itself matches. */
  readonly isWhole: boolean;
}

/** Finds the literal parts of a pattern, by which an index can be searched. */
export function literalsOf(pattern: Bytes): GlobLiterals {
  let prefix: Bytes | undefined;
  let part = "";
  for (let at = 0, start = 0;; at++) {
    const code = pattern.charCodeAt(at);
    const isEnd = at >= pattern.length;
    if (code === BACKSLASH) at++;
    if (!isEnd && code !== STAR && code !== QUESTION && code !== OPEN_BRACKET) continue;
    const literal = withoutEscapes(pattern.slice(start, at));
    if (prefix === undefined) prefix = literal;
    else if (literal.length > part.length) part = literal;
    if (isEnd) return { prefix, part, isWhole: start === 0 };
    if (code === OPEN_BRACKET) at = classEnd(pattern, at + 1);
    start = at + 1;
  }
}

/** The position of the bracket that ends a class, or of the last character. */
function classEnd(pattern: Bytes, start: number): number {
  let at = pattern.charCodeAt(start) === CARET ? start + 1 : start;
  for (; at < pattern.length && pattern.charCodeAt(at) !== CLOSE_BRACKET; at++) {
    if (pattern.charCodeAt(at) === BACKSLASH && at + 1 < pattern.length) at++;
    else if (at + 2 < pattern.length && pattern.charCodeAt(at + 1) === DASH) at += 2;
  }
  return at;
}

/**
 * A backtracking matcher for one pattern and one text. It recurses at each star. If the rest of the
 * pattern matches at no position after a star, earlier stars are not retried (`#exhausted`), which
 * avoids exponential time.
 */
class GlobMatcher {
  readonly #pattern: Bytes;
  readonly #text: Bytes;
  /** The end of the text to match. */
  readonly #end: number;
  /** Set when the text ended before the pattern did: no later start can match either. */
  #exhausted = false;
  /** The pattern position after the class that `#classMatches` read. */
  #classEnd = 0;
  /** The text position at which the last attempt failed. */
  #failedAt: number;
  readonly #work: WorkMeter | undefined;

  constructor(
    pattern: Bytes,
    text: Bytes,
    start: number,
    end: number,
    work: WorkMeter | undefined,
  ) {
    this.#pattern = pattern;
    this.#text = text;
    this.#failedAt = start;
    this.#end = end;
    this.#work = work;
  }

  /** Matches pattern[p..] with text[t..]. `depth` is the number of enclosing stars. */
  matchFrom(p: number, t: number, depth: number): boolean {
    const pattern = this.#pattern;
    const text = this.#text;
    const end = this.#end;
    if (depth > STARS_MAX) return false;
    while (p < pattern.length && t < end) {
      let code = pattern.charCodeAt(p);
      if (code === STAR) return this.#matchStar(p, t, depth);
      if (code === OPEN_BRACKET) {
        if (!this.#classMatches(p + 1, text.charCodeAt(t))) return this.#failAt(t);
        p = this.#classEnd;
      } else if (code !== QUESTION) {
        if (code === BACKSLASH && p + 1 < pattern.length) code = pattern.charCodeAt(++p);
        if (code !== text.charCodeAt(t)) return this.#failAt(t);
        p++;
      } else {
        p++;
      }
      t++;
      if (t === end) {
        while (pattern.charCodeAt(p) === STAR) p++;
      }
    }
    return p === pattern.length && t === end;
  }

  #failAt(t: number): false {
    this.#failedAt = t;
    return false;
  }

  #matchStar(p: number, t: number, depth: number): boolean {
    while (this.#pattern.charCodeAt(p + 1) === STAR) p++;
    if (p + 1 === this.#pattern.length) return true;
    for (; t < this.#end; t++) {
      if (this.matchFrom(p + 1, t, depth + 1)) return true;
      if (this.#exhausted) return false;
      if (this.#failedAt - t > UNMETERED_BYTES_MAX) this.#work?.visitBytes(this.#failedAt - t);
    }
    this.#exhausted = true;
    return false;
  }

  /** Whether the class after the bracket, at pattern[p], contains a byte. */
  #classMatches(p: number, byte: number): boolean {
    const pattern = this.#pattern;
    const start = p;
    const negated = pattern.charCodeAt(p) === CARET;
    if (negated) p++;
    let found = false;
    for (; p < pattern.length; p++) {
      const code = pattern.charCodeAt(p);
      if (code === BACKSLASH && p + 1 < pattern.length) {
        p++;
        if (pattern.charCodeAt(p) === byte) found = true;
      } else if (code === CLOSE_BRACKET) {
        break;
      } else if (p + 2 < pattern.length && pattern.charCodeAt(p + 1) === DASH) {
        if (inRange(byte, code, pattern.charCodeAt(p + 2))) found = true;
        p += 2;
      } else if (code === byte) {
        found = true;
      }
    }
    if (p - start > UNMETERED_BYTES_MAX) this.#work?.visitBytes(p - start);
    this.#classEnd = Math.min(p + 1, pattern.length);
    return found !== negated;
  }
}

/** Whether a byte lies between two others, in either order. All are compared as signed bytes. */
function inRange(byte: number, from: number, to: number): boolean {
  const value = signed(byte);
  const a = signed(from);
  const b = signed(to);
  return a <= b ? value >= a && value <= b : value >= b && value <= a;
}

function signed(byte: number): number {
  return (byte << 24) >> 24;
}
