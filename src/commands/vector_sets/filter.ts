import { withoutEscapes } from "../../base/byte_text.ts";
import type { Bytes } from "../../base/bytes.ts";
import { estimateParsedBytes, JsonSyntaxError, parseJson } from "../../storage/json/parse.ts";
import { JsonObject, type JsonValue, numberOf } from "../../storage/json/value.ts";
import { CommandError, fail } from "../command_error.ts";
import { quotedStart } from "../help.ts";
import { isTrue, toNumber, type Value } from "../search/aggregate/values.ts";
import { parseOperators } from "../search/operators.ts";
import { QueryReader, QUOTED } from "../search/query/query_reader.ts";
import { checkMemoryFits, type TaskContext } from "../search/task.ts";
import { QUERY_BYTES_MAX } from "../search/query/parse_query.ts";

/** Returns undefined if a field that the expression names is missing from the attributes. */
type Term = (attributes: JsonObject) => Value | undefined;
type Operation = (a: Value, b: Value) => number | boolean;

const numeric = (run: (a: number, b: number) => number | boolean): Operation => (a, b) =>
  run(toNumber(a) || 0, toNumber(b) || 0);

function areEqual(a: Value, b: Value): boolean {
  if (typeof a === typeof b || a === null || b === null) return a === b;
  // An empty text equals 0.
  return toNumber(a || 0) === toNumber(b || 0);
}

/** The binary operators, from the lowest precedence to the highest. */
const LEVELS: readonly (readonly (readonly [RegExp, Operation])[])[] = [
  [[/\|\||or\b/y, (a, b) => isTrue(a) || isTrue(b)]],
  [[/&&|and\b/y, (a, b) => isTrue(a) && isTrue(b)]],
  [
    [/==/y, areEqual],
    [/!=/y, (a, b) => !areEqual(a, b)],
    [/<=/y, numeric((a, b) => a <= b)],
    [/>=/y, numeric((a, b) => a >= b)],
    [/</y, numeric((a, b) => a < b)],
    [/>/y, numeric((a, b) => a > b)],
    [
      /in\b/y,
      (a, b) =>
        typeof b === "string"
          ? typeof a === "string" && b.includes(a)
          : Array.isArray(b) && b.some((item) => areEqual(a, item)),
    ],
  ],
  [[/\+/y, numeric((a, b) => a + b)], [/-/y, numeric((a, b) => a - b)]],
  [
    [/\*(?!\*)/y, numeric((a, b) => a * b)],
    [/\//y, numeric((a, b) => a / b)],
    [/%/y, numeric((a, b) => a % b)],
  ],
  [[/\*\*/y, numeric(Math.pow)]],
];

/** The memory for parsing a filter, as a multiple of its text. */
const PARSED_FACTOR = 8;
/**
 * Attributes up to this size are parsed without counting their memory, because they need little.
 */
const UNCOUNTED_BYTES = 64 * 1024;

/** Makes the test of an element's attribute for a search. */
export type Filter = (context: TaskContext) => (name: Bytes, attribute: Bytes) => boolean;

/**
 * Parses the FILTER of VSIM. A long filter is parsed lazily, once the search can count its memory.
 * Throws CommandError.
 */
export function parseFilter(text: Bytes): Filter {
  const parsed = text.length > QUERY_BYTES_MAX ? undefined : parseTest(text);
  return (context) => {
    context.hold(PARSED_FACTOR * text.length);
    const test = parsed ?? parseTest(text);
    return (_, attribute) => {
      if (attribute.length > UNCOUNTED_BYTES) {
        checkMemoryFits(context, estimateParsedBytes(attribute));
      }
      return test(attribute);
    };
  };
}

function parseTest(text: Bytes): (attribute: Bytes) => boolean {
  let term: Term;
  try {
    term = parseTerm(new QueryReader(text));
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    fail(`syntax error in FILTER expression near: ${quotedStart(text)}`);
  }
  return (attribute) => {
    try {
      const attributes = attribute === "" ? null : parseJson(attribute);
      return attributes instanceof JsonObject && isTrue(term(attributes) ?? null);
    } catch (error) {
      if (error instanceof JsonSyntaxError) return false;
      throw error;
    }
  };
}

function parseTerm(reader: QueryReader): Term {
  function operand(parts: { operand(): Term }): Term {
    if (reader.match(/!|not\b/y) !== undefined) {
      const inner = parts.operand();
      return (attributes) => {
        const value = inner(attributes);
        return value === undefined ? undefined : Number(!isTrue(value));
      };
    }
    const field = reader.match(/\.([A-Za-z_][\w-]*)/y);
    if (field !== undefined) return (attributes) => valueOf(attributes.get(field));
    const value = reader.accept("[") ? list() : literal();
    return () => value;
  }

  function list(): Value {
    const items: Value[] = [];
    if (reader.accept("]")) return items;
    do items.push(literal()); while (reader.accept(","));
    reader.expect("]");
    return items;
  }

  function literal(): Value {
    const text = reader.match(QUOTED);
    if (text !== undefined) return withoutEscapes(text);
    const token = reader.require(/-?\d+\.?\d*(?:e[+-]?\d+)?|true\b|false\b|null\b/y);
    if (token === "null") return null;
    return token === "true" ? 1 : Number(token) || 0;
  }

  return parseOperators<Term, Operation>(reader, {
    levels: LEVELS,
    isLastRightToLeft: true,
    combine: (operation, left, right) => (attributes) => {
      const a = left(attributes);
      const b = right(attributes);
      return a === undefined || b === undefined ? undefined : Number(operation(a, b));
    },
    operand,
  });
}

function valueOf(value: JsonValue | undefined): Value | undefined {
  if (value === undefined || value instanceof JsonObject) return undefined;
  if (value === null || typeof value === "string") return value;
  if (Array.isArray(value)) return value.map((item) => valueOf(item) ?? null);
  return Number(numberOf(value) ?? value);
}
