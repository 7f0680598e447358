import { type Bytes, isUtf8 } from "../../../base/bytes.ts";
import { JsonSyntaxError, parseJson } from "../../../storage/json/parse.ts";
import { JsonObject, type JsonValue, numberOf } from "../../../storage/json/value.ts";
import { CommandError, fail } from "../../command_error.ts";
import { quoteArgument } from "../arguments.ts";
import { DEPTH_MAX, QUERY_BYTES_MAX } from "../query/parse_query.ts";

/** Parses an argument that holds JSON. `what` names it in errors. Throws CommandError. */
export function parseArgument(what: string, text: Bytes): JsonValue {
  if (text.length > QUERY_BYTES_MAX) fail(`${what} is longer than ${QUERY_BYTES_MAX} bytes`);
  if (!isUtf8(text)) fail(`${what} is not UTF-8`);
  try {
    return parseJson(text, DEPTH_MAX);
  } catch (error) {
    if (!(error instanceof JsonSyntaxError)) throw error;
    fail(
      `${what} must be JSON that is nested at most ${DEPTH_MAX} deep: ${error.message}`,
    );
  }
}

/** Reads the members of a JSON object, each once. All methods throw CommandError. */
export class JsonMembers {
  /** Names the object in errors. */
  readonly what: Bytes;
  readonly #unconsumed: Map<Bytes, JsonValue>;

  constructor(what: Bytes, value: JsonValue) {
    if (!(value instanceof JsonObject)) fail(`${what} must be a JSON object`);
    this.what = what;
    this.#unconsumed = new Map(value.names.map((name, at) => [name, value.values[at]]));
  }

  /** Consumes a member; undefined if there is none. */
  take(name: Bytes): JsonValue | undefined {
    const value = this.#unconsumed.get(name);
    this.#unconsumed.delete(name);
    return value;
  }

  /** Consumes all remaining members. */
  takeRest(): [Bytes, JsonValue][] {
    const rest = [...this.#unconsumed];
    this.#unconsumed.clear();
    return rest;
  }

  text(name: Bytes): Bytes | undefined {
    const value = this.take(name);
    if (value === undefined || typeof value === "string") return value;
    throw this.invalidError(name, "a string");
  }

  boolean(name: Bytes): boolean | undefined {
    const value = this.take(name);
    if (value === undefined || typeof value === "boolean") return value;
    throw this.invalidError(name, "true or false");
  }

  number(name: Bytes): number | undefined {
    const value = this.take(name);
    if (value === undefined) return undefined;
    const number = Number(numberOf(value));
    if (Number.isFinite(number)) return number;
    throw this.invalidError(name, "a number");
  }

  integer(name: Bytes, min: number, max = Number.MAX_SAFE_INTEGER): number | undefined {
    const number = this.number(name);
    if (number === undefined || (Number.isInteger(number) && number >= min && number <= max)) {
      return number;
    }
    throw this.invalidError(name, `an integer from ${min} to ${max}`);
  }

  list(name: Bytes, lengthMax: number): readonly JsonValue[] | undefined {
    const value = this.take(name);
    if (value === undefined) return undefined;
    if (Array.isArray(value) && value.length > 0 && value.length <= lengthMax) return value;
    throw this.invalidError(name, `an array of 1 to ${lengthMax} items`);
  }

  object(name: Bytes): JsonMembers | undefined {
    const value = this.take(name);
    return value === undefined ? undefined : new JsonMembers(`'${name}' of ${this.what}`, value);
  }

  /** Throws the error for a required member. */
  failMissing(name: Bytes): never {
    fail(`${this.what} is missing required '${name}' property`);
  }

  invalidError(name: Bytes, expected: string): CommandError {
    return new CommandError(`'${name}' of ${this.what} must be ${expected}`);
  }

  /** Throws if a member was not consumed. */
  rejectUnknown(): void {
    for (const name of this.#unconsumed.keys()) {
      fail(`${this.what} has the unknown property ${quoteArgument(name)}`);
    }
  }
}
