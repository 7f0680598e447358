import type { Bytes } from "../../../base/bytes.ts";
import { quoted } from "../../help.ts";
import { SearchError } from "../arguments.ts";

const SPACES = /[\t-\r ]*/y;
/** Characters that only separate words. */
const PUNCTUATION = /(?:[.,/!?#&^`+]|'(?=\w))*/y;

/** Reads the text of a query. Unless a method says otherwise, it skips spaces first. */
export class QueryReader {
  readonly #text: Bytes;
  #at = 0;

  constructor(text: Bytes) {
    this.#text = text;
  }

  get isEnd(): boolean {
    this.#skip(SPACES);
    return this.#at === this.#text.length;
  }

  /** Whether one of the symbols comes next. */
  sees(symbols: readonly Bytes[]): boolean {
    this.#skip(SPACES);
    return symbols.some((symbol) => this.#text.startsWith(symbol, this.#at));
  }

  /** Takes a symbol if it comes next. */
  accept(symbol: Bytes): boolean {
    this.#skip(SPACES);
    return this.acceptAdjacent(symbol);
  }

  /** Like `accept`, without skipping spaces. */
  acceptAdjacent(symbol: Bytes): boolean {
    if (!this.#text.startsWith(symbol, this.#at)) return false;
    this.#at += symbol.length;
    return true;
  }

  /** Takes a symbol, or throws a syntax error. */
  expect(symbol: Bytes, hint = `expected ${symbol}`): void {
    if (!this.accept(symbol)) throw this.syntaxError(hint);
  }

  /** Takes what a sticky pattern matches. Returns its first matching group, or else all of it. */
  match(pattern: RegExp): Bytes | undefined {
    this.#skip(SPACES);
    const found = this.#skip(pattern);
    return found === null ? undefined : found[1] ?? found[2] ?? found[0];
  }

  /** Like `match`, but throws a syntax error. */
  require(pattern: RegExp): Bytes {
    const found = this.match(pattern);
    if (found === undefined) throw this.syntaxError();
    return found;
  }

  /** Skips the punctuation right after a word. */
  skipPunctuation(): void {
    this.#skip(PUNCTUATION);
  }

  syntaxError(hint?: Bytes): SearchError {
    const rest = quoted(this.#text.slice(this.#at, this.#at + 32));
    const near = rest === "" ? "the end" : rest;
    return new SearchError(
      `Syntax error at offset ${this.#at} near ${near}${hint ? `: ${hint}` : ""}`,
    );
  }

  #skip(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text);
    if (found !== null) this.#at = pattern.lastIndex;
    return found;
  }
}
