import { SMALL_VALUE_BYTES } from "../../../storage/meters/memory_meter.ts";
import { fail } from "../../command_error.ts";
import { checkMemoryFits, type TaskContext } from "../task.ts";
import { withoutEscapes } from "../../../base/byte_text.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { quoteArgument } from "../arguments.ts";
import { parseOperators } from "../operators.ts";
import { QueryReader, QUOTED } from "../query/query_reader.ts";
import { FUNCTIONS } from "./functions.ts";
import {
  bytesOf,
  compareValues,
  isTrue,
  type Row,
  toNumber,
  toText,
  type Value,
} from "./values.ts";

/** Computes a value from a row. May throw CommandError. */
export type Expression = (row: Row, context: Pick<TaskContext, "hold">) => Value;

type Operation = (a: Value, b: Value) => Value;

function arithmetic(run: (a: number, b: number) => number): Operation {
  const numberIn = (value: Value) => {
    if (typeof value === "number" || !Number.isNaN(toNumber(value))) return toNumber(value);
    fail(`Could not convert the value ${quoteArgument(toText(value))} to a number`);
  };
  return (a, b) => a === null || b === null ? null : run(numberIn(a), numberIn(b));
}

/**
 * Creates a comparison operator. Every ordering comparison with a missing value or NaN is false.
 */
function ordering(holds: (order: number) => boolean): Operation {
  return (a, b) =>
    Number(
      a !== null && b !== null && !Number.isNaN(a) && !Number.isNaN(b) &&
        holds(compareValues(a, b)),
    );
}

const ADD = arithmetic((a, b) => a + b);
const SUBTRACT = arithmetic((a, b) => a - b);

/** The binary operators, from the lowest precedence to the highest. */
const PRECEDENCE_LEVELS: readonly (readonly (readonly [RegExp, Operation])[])[] = [
  [[/\|\|/y, (a, b) => Number(isTrue(a) || isTrue(b))]],
  [[/&&/y, (a, b) => Number(isTrue(a) && isTrue(b))]],
  [
    [/==/y, (a, b) => Number(compareValues(a, b) === 0)],
    [/!=/y, (a, b) => Number(compareValues(a, b) !== 0)],
    [/<=/y, ordering((order) => order <= 0)],
    [/>=/y, ordering((order) => order >= 0)],
    [/</y, ordering((order) => order < 0)],
    [/>/y, ordering((order) => order > 0)],
  ],
  [[/\+/y, ADD], [/-/y, SUBTRACT]],
  [
    [/\*/y, arithmetic((a, b) => a * b)],
    [/\//y, arithmetic((a, b) => b === 0 ? NaN : a / b)],
    [/%/y, arithmetic((a, b) => a % b)],
  ],
  // As in C's `pow`, ±1 to an infinite power is 1. JavaScript returns NaN.
  [[/\^/y, arithmetic((a, b) => Math.abs(a) === 1 && Math.abs(b) === Infinity ? 1 : a ** b)]],
];

/** Parses an expression of APPLY or FILTER. `onProperty` is called with each property in it. */
export function parseExpression(text: Bytes, onProperty: (property: Bytes) => void): Expression {
  const reader = new QueryReader(text);
  /** The size of what functions have returned for the current row. */
  let resultBytes = 0;

  function operand(parts: { operand(): Expression; expression(): Expression }): Expression {
    const sign = reader.match(/[!+-]/y);
    if (sign !== undefined) {
      const inner = parts.operand();
      if (sign === "!") return (row, context) => Number(!isTrue(inner(row, context)));
      return (row, context) => (sign === "+" ? ADD : SUBTRACT)(0, inner(row, context));
    }
    const property = reader.match(/@((?:[\w\x80-\xff]|\\[^])+)/y);
    if (property !== undefined) {
      const name = withoutEscapes(property);
      onProperty(name);
      return (row) => row.get(name) ?? null;
    }
    const number = reader.match(/(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf\b/iy);
    const literal = number ?? reader.match(QUOTED);
    if (literal === undefined) return call(reader.require(/\w+/y).toLowerCase(), parts.expression);
    const value = number === undefined ? withoutEscapes(literal) : toNumber(number);
    return () => value;
  }

  function call(name: string, expression: () => Expression): Expression {
    if (name === "null") return () => null;
    const builtin = FUNCTIONS.get(name);
    if (builtin === undefined) fail(`Unknown function name ${quoteArgument(name)}`);
    const args: Expression[] = [];
    reader.expect("(");
    do args.push(expression()); while (reader.accept(","));
    reader.expect(")");
    const [min, max, run] = builtin;
    if (args.length < min || args.length > max) {
      fail(`Wrong number of arguments for the function ${quoteArgument(name)}`);
    }
    return (row, context) => {
      const value = run(args.map((each) => each(row, context)));
      resultBytes += bytesOf(value);
      if (resultBytes > SMALL_VALUE_BYTES) checkMemoryFits(context, resultBytes);
      return value;
    };
  }

  const root = parseOperators<Expression, Operation>(reader, {
    levels: PRECEDENCE_LEVELS,
    isLastRightToLeft: false,
    combine: (operation, left, right) => (row, context) =>
      operation(left(row, context), right(row, context)),
    operand,
  });
  return (row, context) => {
    resultBytes = 0;
    return root(row, context);
  };
}
