import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { errQuoting, quoted } from "../help.ts";
import { parseDouble } from "../numbers/double.ts";

/** Thrown to answer a search command with an error. Throw it only before the first change. */
export class SearchError extends Error {
  readonly reply: ErrorReply;

  /** A reply given as a plain string gets the error code ERR. */
  constructor(reply: Bytes | ErrorReply) {
    super(typeof reply === "string" ? reply : reply.text);
    this.reply = typeof reply === "string" ? errQuoting(reply) : reply;
  }
}

/** Returns the reply of `run`, or that of a SearchError that it throws. */
export function orRefusal<T extends Reply | Promise<Reply>>(run: () => T): T | ErrorReply {
  try {
    return run();
  } catch (error) {
    if (error instanceof SearchError) return error.reply;
    throw error;
  }
}

/** An error without an error code, like the errors of RediSearch. */
export function withoutCode(text: Bytes): ErrorReply {
  return new ErrorReply(errQuoting(text).text.slice("ERR ".length));
}

/** Quotes a client's argument for an error message. */
export function shown(word: Bytes): Bytes {
  return `'${quoted(word, 128)}'`;
}

/** The error for an option that RediSearch has and Balsa does not. */
export function unsupported(what: Bytes): SearchError {
  return new SearchError(`${what} is not supported: see the manual's page on search`);
}

/** Reads the arguments of a search command in order. All methods throw SearchError. */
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
    return this.#argv[this.#at]?.slice(0, 64).toUpperCase() ?? "";
  }

  /** Consumes the next argument if it is this keyword. */
  accept(keyword: string): boolean {
    if (this.peek() !== keyword) return false;
    this.#at++;
    return true;
  }

  /** Consumes the next argument. `option` is the name for the error if the argument is missing. */
  text(option: string): Bytes {
    if (this.isEnd) throw new SearchError(`Bad arguments for ${option}: an argument is missing`);
    return this.#argv[this.#at++];
  }

  /** Consumes the next argument, and returns it in upper case. */
  keyword(option: string): string {
    return this.text(option).slice(0, 64).toUpperCase();
  }

  number(option: string, min = -Infinity, max = Infinity): number {
    const text = this.text(option);
    const number = parseDouble(text);
    if (number !== undefined && number >= min && number <= max) return number;
    const range = max < Infinity
      ? ` from ${min} to ${max}`
      : min > -Infinity
      ? ` of ${min} or more`
      : "";
    throw new SearchError(`Bad arguments for ${option}: ${shown(text)} is not a number${range}`);
  }

  integer(option: string, min = 0, max = Infinity): number {
    const number = this.number(option, min, max);
    if (Number.isSafeInteger(number)) return number;
    throw new SearchError(`Bad arguments for ${option}: ${number} is not an integer`);
  }

  /** Consumes a count, followed by that many arguments. */
  list(option: string): Bytes[] {
    const count = this.integer(option);
    if (count > this.#argv.length - this.#at) {
      throw new SearchError(`Bad arguments for ${option}: expected ${count} arguments`);
    }
    this.#at += count;
    return this.#argv.slice(this.#at - count, this.#at);
  }

  /** The error for the next argument, which the command does not know. */
  unknown(): SearchError {
    return new SearchError(`Unknown argument ${shown(this.#argv[this.#at] ?? "")}`);
  }
}
