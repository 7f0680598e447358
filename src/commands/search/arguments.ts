import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { CommandError, fail } from "../command_error.ts";
import { errQuoting, quotedStart } from "../help.ts";
import { parseDouble } from "../numbers/double.ts";

/** Longer than any keyword. Only this much of an argument is converted to upper case. */
const KEYWORD_LENGTH_MAX = 64;

/** An error without an error code, like the errors of RediSearch. */
export function withoutCode(text: Bytes): ErrorReply {
  return new ErrorReply(errQuoting(text).text.slice("ERR ".length));
}

/** Quotes a client's argument for an error message. */
export function quoteArgument(arg: Bytes): Bytes {
  return `'${quotedStart(arg)}'`;
}

/** The error for an option that RediSearch has and Balsa does not. */
export function unsupported(what: Bytes): CommandError {
  return new CommandError(`${what} is not supported: see the manual's page on search`);
}

/** Reads the arguments of a search command in order. All methods throw CommandError. */
export class Arguments {
  readonly #argv: readonly Bytes[];
  #at: number;

  constructor(argv: readonly Bytes[], at = 0) {
    this.#argv = argv;
    this.#at = at;
  }

  get isEnd(): boolean {
    return this.#at >= this.#argv.length;
  }

  /** The next argument in upper case, without consuming it. "" at the end. */
  peek(): string {
    return this.#argv[this.#at]?.slice(0, KEYWORD_LENGTH_MAX).toUpperCase() ?? "";
  }

  /** Consumes the next argument if it is this keyword. */
  accept(keyword: string): boolean {
    if (this.peek() !== keyword) return false;
    this.#at++;
    return true;
  }

  /** Consumes the next argument. `option` is the name for the error if the argument is missing. */
  text(option: string): Bytes {
    if (this.isEnd) fail(`Bad arguments for ${option}: an argument is missing`);
    return this.#argv[this.#at++];
  }

  /** Consumes the next argument, and returns it in upper case. */
  keyword(option: string): string {
    return this.text(option).slice(0, KEYWORD_LENGTH_MAX).toUpperCase();
  }

  number(option: string, min = -Infinity, max = Infinity): number {
    const text = this.text(option);
    const number = parseDouble(text);
    if (number !== undefined && number >= min && number <= max) return number;
    let range = "";
    if (max < Infinity) range = ` from ${min} to ${max}`;
    else if (min > -Infinity) range = ` of ${min} or more`;
    fail(`Bad arguments for ${option}: ${quoteArgument(text)} is not a number${range}`);
  }

  integer(option: string, min = 0, max = Infinity): number {
    const number = this.number(option, min, max);
    if (Number.isSafeInteger(number)) return number;
    fail(`Bad arguments for ${option}: ${number} is not an integer`);
  }

  /** Consumes a keyword that must be one of the choices. */
  oneOf<T extends string>(option: string, choices: readonly T[]): T {
    const keyword = this.keyword(option);
    const found = choices.find((choice) => choice === keyword);
    if (found !== undefined) return found;
    fail(
      `Bad arguments for ${option}: ${quoteArgument(keyword)} is not supported; use ${
        choices.join(" or ")
      }`,
    );
  }

  /** Consumes the name of a property, and removes its leading "@". */
  property(option: string): Bytes {
    return this.text(option).replace(/^@/, "");
  }

  /** Consumes `AS name` if it comes next, and returns the name. */
  alias(): Bytes | undefined {
    return this.accept("AS") ? this.text("AS") : undefined;
  }

  /** Consumes ASC or DESC if it comes next. Returns 1 for ascending (the default), or -1. */
  direction(): 1 | -1 {
    if (this.accept("ASC")) return 1;
    return this.accept("DESC") ? -1 : 1;
  }

  /** Consumes a count of at most `max`, followed by that many arguments. */
  list(option: string, max = Infinity): Bytes[] {
    const count = this.integer(option);
    if (count > this.#argv.length - this.#at) {
      fail(`Bad arguments for ${option}: expected ${count} arguments`);
    }
    if (count > max) fail(`${option} takes at most ${max} arguments`);
    this.#at += count;
    return this.#argv.slice(this.#at - count, this.#at);
  }

  /** The error for the next argument, which the command does not know. */
  unknownArgumentError(): CommandError {
    return new CommandError(`Unknown argument ${quoteArgument(this.#argv[this.#at] ?? "")}`);
  }
}
