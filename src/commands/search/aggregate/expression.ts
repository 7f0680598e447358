import { SMALL_VALUE_BYTES } from "../../../storage/meters/memory_meter.ts";
import { fail } from "../../command_error.ts";
import { quotedStart } from "../../help.ts";
import { checkMemoryFits, type TaskContext } from "../task.ts";
import { withoutEscapes } from "../../../base/byte_text.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { quoteArgument } from "../arguments.ts";
import { parseOperators, type Subexpressions } from "../operators.ts";
import { QueryReader, QUOTED } from "../query/query_reader.ts";
import { FUNCTIONS, requireNumber } from "./functions.ts";
import {
  bytesOf,
  compareValues,
  isNumber,
  isTrue,
  operandOf,
  type Row,
  toNumber,
  type Value,
} from "./values.ts";

/** Computes a value from a row. May throw CommandError. */
export type Expression = (row: Row, context: Pick<TaskContext, "hold">) => Value;

/** An expression, and the properties that it reads. */
export interface ParsedExpression {
  readonly evaluate: Expression;
  readonly properties: readonly Bytes[];
}

/** Makes the expression of a binary operator from those of its operands. */
type Operation = (left: Expression, right: Expression) => Expression;

/** An operator that evaluates both operands. */
function binary(run: (a: Value, b: Value) => number | boolean): Operation {
  return (left, right) => (row, context) =>
    Number(run(operandOf(left(row, context)), operandOf(right(row, context))));
}

/** `||` or `&&`. The right operand is not evaluated if the left one has the `decisive` truth. */
function logical(decisive: boolean): Operation {
  return (left, right) => (row, context) =>
    Number(isTrue(left(row, context)) === decisive ? decisive : isTrue(right(row, context)));
}

function arithmetic(run: (a: number, b: number) => number): Operation {
  return binary((a, b) => run(requireNumber(a), requireNumber(b)));
}

/** An ordering comparison. It is false for NaN, and an error for a number and another text. */
function ordering(holds: (order: number) => boolean): Operation {
  return binary((a, b) => {
    if (isNumber(a) && typeof b === "string") b = requireNumber(b);
    if (isNumber(b) && typeof a === "string") a = requireNumber(a);
    return !Number.isNaN(a) && !Number.isNaN(b) && holds(compareValues(a, b));
  });
}

const ADD = arithmetic((a, b) => a + b);
const SUBTRACT = arithmetic((a, b) => a - b);
/** The index of the comparisons in PRECEDENCE_LEVELS. `!` applies to a whole comparison. */
const COMPARISON_LEVEL = 2;
const PROPERTY = /@((?:[\w\x80-\xff]|\\[^])+)/y;
const PROPERTY_ARGUMENT = new RegExp(`\\(\\s*${PROPERTY.source}\\s*\\)`, "y");

/** The binary operators, from the lowest precedence to the highest. */
const PRECEDENCE_LEVELS: readonly (readonly (readonly [RegExp, Operation])[])[] = [
  [[/\|\|/y, logical(true)]],
  [[/&&/y, logical(false)]],
  [
    [/==/y, binary((a, b) => compareValues(a, b) === 0)],
    [/!=/y, binary((a, b) => compareValues(a, b) !== 0)],
    [/<=/y, ordering((order) => order <= 0)],
    [/>=/y, ordering((order) => order >= 0)],
    [/</y, ordering((order) => order < 0)],
    [/>/y, ordering((order) => order > 0)],
  ],
  [[/\+/y, ADD], [/-/y, SUBTRACT]],
  [
    [/\*/y, arithmetic((a, b) => a * b)],
    [/\//y, arithmetic((a, b) => a / b)],
    [/%/y, arithmetic((a, b) => a % b)],
  ],
  // As in C's `pow`, ±1 to an infinite power is 1. JavaScript returns NaN.
  [[/\^/y, arithmetic((a, b) => Math.abs(a) === 1 && Math.abs(b) === Infinity ? 1 : a ** b)]],
];

/** Parses an expression of APPLY or FILTER. Throws CommandError. */
export function parseExpression(text: Bytes): ParsedExpression {
  const reader = new QueryReader(text);
  const properties: Bytes[] = [];
  /** The size of what functions have returned for the current row. */
  let resultBytes = 0;

  function property(): Bytes | undefined {
    const escaped = reader.match(PROPERTY);
    if (escaped === undefined) return undefined;
    properties.push(withoutEscapes(escaped));
    return properties.at(-1);
  }

  function operand(parts: Subexpressions<Expression>): Expression {
    if (reader.accept("!")) {
      const inner = parts.expression(COMPARISON_LEVEL);
      return (row, context) => Number(!isTrue(inner(row, context)));
    }
    const sign = reader.match(/[+-]/y);
    if (sign !== undefined) return (sign === "+" ? ADD : SUBTRACT)(() => 0, parts.operand());
    const name = property();
    if (name !== undefined) return (row) => requireProperty(row, name);
    const number = reader.match(/(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf\b/iy);
    const literal = number ?? reader.match(QUOTED);
    if (literal === undefined) return call(reader.require(/\w+/y).toLowerCase(), parts.expression);
    const value = number === undefined ? withoutEscapes(literal) : toNumber(number);
    return () => value;
  }

  function call(name: string, expression: () => Expression): Expression {
    if (name === "null") return () => null;
    if (name === "exists" && reader.matchesNext(PROPERTY_ARGUMENT)) {
      reader.expect("(");
      const tested = property()!;
      reader.expect(")");
      return (row) => Number(operandOf(row.get(tested) ?? null) !== null);
    }
    if (name === "case") {
      // Only the chosen branch is evaluated, because the other may read a missing property.
      const [condition, ifTrue, ifFalse] = argumentList(name, expression, [3, 3]);
      return (row, context) => (isTrue(condition(row, context)) ? ifTrue : ifFalse)(row, context);
    }
    const builtin = FUNCTIONS.get(name);
    if (builtin === undefined) fail(`Unknown function name ${quoteArgument(name)}`);
    const [min, max, run] = builtin;
    const args = argumentList(name, expression, [min, max]);
    return (row, context) => {
      const value = run(args.map((each) => operandOf(each(row, context))));
      resultBytes += bytesOf(value);
      if (resultBytes > SMALL_VALUE_BYTES) checkMemoryFits(context, resultBytes);
      return value;
    };
  }

  function argumentList(
    name: string,
    expression: () => Expression,
    [min, max]: readonly [number, number],
  ): Expression[] {
    const args: Expression[] = [];
    reader.expect("(");
    do args.push(expression()); while (reader.accept(","));
    reader.expect(")");
    if (args.length >= min && args.length <= max) return args;
    fail(`Wrong number of arguments for the function ${quoteArgument(name)}`);
  }

  const root = parseOperators<Expression, Operation>(reader, {
    levels: PRECEDENCE_LEVELS,
    isLastRightToLeft: true,
    combine: (operation, left, right) => operation(left, right),
    operand,
  });
  const evaluate: Expression = (row, context) => {
    resultBytes = 0;
    return root(row, context);
  };
  return { evaluate, properties };
}

function requireProperty(row: Row, name: Bytes): Value {
  const value = row.get(name);
  if (value !== undefined) return value;
  // This is the text of RediSearch.
  fail(
    "Could not find the value for a parameter name, consider using EXISTS if applicable for " +
      quotedStart(name),
  );
}
