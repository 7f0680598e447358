import type { Bytes } from "../../../base/bytes.ts";
import { CommandError } from "../../command_error.ts";
import { quoted } from "../../help.ts";
import { withoutCode } from "../arguments.ts";

/** A backslash and the punctuation or space that it escapes. Any other backslash is a separator. */
export const ESCAPED = /\\[\t-\r -/:-@[-`{-~]/;
const SPACES = /[\t-\r ]*/y;
const SPACES_AND_QUOTES = /[\t-\r ']*/y;
/** Characters that only separate words. This includes a single quote that is never closed. */
const SEPARATORS = new RegExp(
  String.raw`(?:[^!-~\x80-\xff]|[.,/!?#&^\x60+<>]|=(?!>)|[@$](?![\w\x80-\xff\\])|'(?![^']*')` +
    String.raw`|(?!${ESCAPED.source})\\)*`,
  "y",
);
/** A syntax error quotes this much of the text that follows. */
const NEAR_BYTES = 32;
/** The text in double or single quotes. */
export const QUOTED = /"((?:[^"\\]|\\[^])*)"|'((?:[^'\\]|\\[^])*)'/y;

/** Reads the text of a query. Unless a method says otherwise, it skips spaces first. */
export class QueryReader {
  readonly #text: Bytes;
  readonly #spaces: RegExp;
  #at = 0;

  /** With `skipsQuotes`, single quotes count as spaces. */
  constructor(text: Bytes, skipsQuotes = false) {
    this.#spaces = skipsQuotes ? SPACES_AND_QUOTES : SPACES;
    this.#text = text;
  }

  get isEnd(): boolean {
    this.#skip(this.#spaces);
    return this.#at === this.#text.length;
  }

  /** Whether a sticky pattern matches next. */
  matchesNext(pattern: RegExp): boolean {
    this.#skip(this.#spaces);
    pattern.lastIndex = this.#at;
    return pattern.test(this.#text);
  }

  /** Skips spaces and separators. Returns the next character; "" at the end. */
  peekToken(): Bytes {
    let before: number;
    do {
      before = this.#at;
      this.#skip(this.#spaces);
      this.#skip(SEPARATORS);
    } while (this.#at !== before);
    return this.#text[this.#at] ?? "";
  }

  /** Consumes a symbol if it comes next. */
  accept(symbol: Bytes): boolean {
    this.#skip(this.#spaces);
    return this.acceptAdjacent(symbol);
  }

  /** Like `accept`, without skipping spaces. */
  acceptAdjacent(symbol: Bytes): boolean {
    if (!this.#text.startsWith(symbol, this.#at)) return false;
    this.#at += symbol.length;
    return true;
  }

  /** Consumes a symbol, or throws a syntax error. */
  expect(symbol: Bytes, hint = `expected ${symbol}`): void {
    if (!this.accept(symbol)) throw this.syntaxError(hint);
  }

  /** Consumes a match of a sticky pattern. Returns its first matching group, or the whole match. */
  match(pattern: RegExp): Bytes | undefined {
    this.#skip(this.#spaces);
    const found = this.#skip(pattern);
    return found === null ? undefined : found[1] ?? found[2] ?? found[0];
  }

  /** Like `match`, but throws a syntax error. */
  require(pattern: RegExp): Bytes {
    const found = this.match(pattern);
    if (found === undefined) throw this.syntaxError();
    return found;
  }

  syntaxError(hint?: Bytes): CommandError {
    const rest = quoted(this.#text.slice(this.#at, this.#at + NEAR_BYTES));
    const near = rest === "" ? "the end" : rest;
    return syntaxError(this.#at, hint ? `${near}: ${hint}` : near);
  }

  /** The syntax error for a word that begins `bytes` before the position, in Redis's exact text. */
  unexpected(word: Bytes, bytes: number): CommandError {
    return syntaxError(this.#at - bytes, word);
  }

  #skip(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text);
    if (found !== null) this.#at = pattern.lastIndex;
    return found;
  }
}

function syntaxError(offset: number, near: Bytes): CommandError {
  // Client libraries check the beginning of this error.
  return new CommandError(withoutCode(`Syntax error at offset ${offset} near ${near}`));
}
