import { withoutEscapes } from "../../../base/byte_text.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { SearchError, shown } from "../arguments.ts";
import { parseOperators } from "../operators.ts";
import { QueryReader, QUOTED } from "../query/query_reader.ts";
import { FUNCTIONS } from "./functions.ts";
import { compareValues, isTrue, type Row, toNumber, toText, type Value } from "./values.ts";

/** Computes a value from a row. May throw SearchError. */
export type Expression = (row: Row) => Value;

type Operation = (a: Value, b: Value) => Value;

function arithmetic(run: (a: number, b: number) => number): Operation {
  const numberIn = (value: Value) => {
    if (typeof value === "number" || !Number.isNaN(toNumber(value))) return toNumber(value);
    throw new SearchError(`Could not convert the value ${shown(toText(value))} to a number`);
  };
  return (a, b) => a === null || b === null ? null : run(numberIn(a), numberIn(b));
}

/** A missing value is only unequal to others. */
function ordering(holds: (order: number) => boolean): Operation {
  return (a, b) =>
    Number(
      a !== null && b !== null && !Number.isNaN(a) && !Number.isNaN(b) &&
        holds(compareValues(a, b)),
    );
}

const ADD = arithmetic((a, b) => a + b);
const SUBTRACT = arithmetic((a, b) => a - b);

/** The binary operators, from the weakest to the strongest. */
const LEVELS: readonly (readonly (readonly [RegExp, Operation])[])[] = [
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
  [[/\^/y, arithmetic((a, b) => Math.abs(a) === 1 && Math.abs(b) === Infinity ? 1 : a ** b)]],
];

/** Parses an expression of APPLY or FILTER. `uses` is called with each property in it. */
export function parseExpression(text: Bytes, uses: (property: Bytes) => void): Expression {
  const reader = new QueryReader(text);

  function operand(parts: { operand(): Expression; expression(): Expression }): Expression {
    const sign = reader.match(/[!+-]/y);
    if (sign !== undefined) {
      const inner = parts.operand();
      if (sign === "!") return (row) => Number(!isTrue(inner(row)));
      return (row) => (sign === "+" ? ADD : SUBTRACT)(0, inner(row));
    }
    const property = reader.match(/@((?:[\w\x80-\xff]|\\[^])+)/y);
    if (property !== undefined) {
      const name = withoutEscapes(property);
      uses(name);
      return (row) => row.get(name) ?? null;
    }
    const number = reader.match(/(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf\b/iy);
    const quoted = number ?? reader.match(QUOTED);
    if (quoted === undefined) return call(reader.require(/\w+/y).toLowerCase(), parts.expression);
    const value = number === undefined ? withoutEscapes(quoted) : toNumber(number);
    return () => value;
  }

  function call(name: string, expression: () => Expression): Expression {
    if (name === "null") return () => null;
    const builtin = FUNCTIONS.get(name);
    if (builtin === undefined) throw new SearchError(`Unknown function name ${shown(name)}`);
    const args: Expression[] = [];
    reader.expect("(");
    do args.push(expression()); while (reader.accept(","));
    reader.expect(")");
    const [min, max, run] = builtin;
    if (args.length < min || args.length > max) {
      throw new SearchError(`Wrong number of arguments for the function ${shown(name)}`);
    }
    return (row) => run(args.map((each) => each(row)));
  }

  return parseOperators<Expression, Operation>(reader, {
    levels: LEVELS,
    isLastRightToLeft: false,
    combine: (operation, left, right) => (row) => operation(left(row), right(row)),
    operand,
  });
}
