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
  /** The cached `optionName` of the argument at `#at`. */
  #name: string | undefined;

  /** `at`: the index of the first option. */
  constructor(argv: readonly Bytes[], at: number) {
    this.#argv = argv;
    this.#at = at;
  }

  /** The index of the next argument. */
  get at(): number {
    return this.#at;
  }

  /** The number of arguments that are not consumed yet. */
  get remaining(): number {
    return this.#argv.length - this.#at;
  }

  get isDone(): boolean {
    return this.#at >= this.#argv.length;
  }

  /** The next argument as the client wrote it, without consuming it; "" at the end. */
  get word(): Bytes {
    return this.isDone ? "" : this.#argv[this.#at];
  }

  /** The `optionName` of the next argument, without consuming it. */
  get name(): string {
    return this.#name ??= optionName(this.word);
  }

  /**
   * Consumes the next argument if it is the option `name`, given in lower case, and at least
   * `operands` arguments follow. Redis treats an option without its operands as an unknown option.
   */
  accept(name: string, operands = 0): boolean {
    if (this.name !== name || this.remaining <= operands) return false;
    this.skip();
    return true;
  }

  /** Consumes and returns the next argument; "" at the end. */
  take(): Bytes {
    const { word } = this;
    this.skip();
    return word;
  }

  /** Consumes the next argument, and returns its `optionName`. */
  takeName(): string {
    const { name } = this;
    this.skip();
    return name;
  }

  /** Consumes and returns `count` arguments, or all that remain if there are fewer. */
  takeMany(count: number): Bytes[] {
    const args = this.#argv.slice(this.#at, this.#at + count);
    this.skip(count);
    return args;
  }

  /** Skips `count` arguments, or all that remain if there are fewer. */
  skip(count = 1): void {
    this.#at = Math.min(this.#at + count, this.#argv.length);
    this.#name = undefined;
  }
}
