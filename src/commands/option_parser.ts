import type { Bytes } from "../base/bytes.ts";
import { optionName } from "./parse.ts";

/**
 * Reads the options of a command from left to right, as Redis does, so that the first mistake
 * decides the error. It makes no error itself: their texts differ from command to command.
 *
 * ```ts
 * for (const parser = new OptionParser(argv, 3); !parser.isDone;) {
 *   if (parser.accept("replace")) replace = true;
 *   else if (parser.accept("db", 1)) db = parser.take();
 *   else return SYNTAX_ERROR;
 * }
 * ```
 */
export class OptionParser {
  readonly #argv: readonly Bytes[];
  #at: number;
  /** The name of the word at `#at`, once it was needed. */
  #name: string | undefined;

  /** `at`: the index of the first option. */
  constructor(argv: readonly Bytes[], at: number) {
    this.#argv = argv;
    this.#at = at;
  }

  /** The index of the next word. */
  get at(): number {
    return this.#at;
  }

  /** The number of words that are not taken yet. */
  get left(): number {
    return this.#argv.length - this.#at;
  }

  get isDone(): boolean {
    return this.#at >= this.#argv.length;
  }

  /** The next word as the client wrote it, without taking it; "" at the end. */
  get word(): Bytes {
    return this.isDone ? "" : this.#argv[this.#at];
  }

  /** The `optionName` of the next word, without taking it. */
  get name(): string {
    return this.#name ??= optionName(this.word);
  }

  /**
   * Takes the next word if it is the option `name`, given in lower case, and at least `operands`
   * words follow it. To Redis, an option without its operands is an unknown one.
   */
  accept(name: string, operands = 0): boolean {
    if (this.name !== name || this.left <= operands) return false;
    this.skip();
    return true;
  }

  /** Takes the next word; "" at the end. */
  take(): Bytes {
    const { word } = this;
    this.skip();
    return word;
  }

  /** Takes the next word, and returns its `optionName`. */
  takeName(): string {
    const { name } = this;
    this.skip();
    return name;
  }

  /** Takes `count` words, or as many as are left. */
  takeMany(count: number): Bytes[] {
    const words = this.#argv.slice(this.#at, this.#at + count);
    this.skip(count);
    return words;
  }

  /** Passes `count` words, or as many as are left. */
  skip(count = 1): void {
    this.#at = Math.min(this.#at + count, this.#argv.length);
    this.#name = undefined;
  }
}
