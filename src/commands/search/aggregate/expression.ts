import type { Bytes } from "../../../base/bytes.ts";
import { SearchError, shown } from "../arguments.ts";
import { unescape } from "../index/text.ts";
import { QueryReader } from "../query/query_reader.ts";
import { FUNCTIONS } from "./functions.ts";
import { compareValues, isTrue, type Row, toNumber, toText, type Value } from "./values.ts";

/** Computes a value from a row. May throw SearchError. */
export type Expression = (row: Row) => Value;

const OPERANDS_MAX = 256;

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
  return (a, b) => Number(a !== null && b !== null && holds(compareValues(a, b)));
}

/** The binary operators, from the weakest to the strongest. */
const LEVELS: readonly Readonly<Record<string, Operation>>[] = [
  { "||": (a, b) => Number(isTrue(a) || isTrue(b)) },
  { "&&": (a, b) => Number(isTrue(a) && isTrue(b)) },
  {
    "==": (a, b) => Number(compareValues(a, b) === 0),
    "!=": (a, b) => Number(compareValues(a, b) !== 0),
    "<=": ordering((order) => order <= 0),
    ">=": ordering((order) => order >= 0),
    "<": ordering((order) => order < 0),
    ">": ordering((order) => order > 0),
  },
  { "+": arithmetic((a, b) => a + b), "-": arithmetic((a, b) => a - b) },
  {
    "*": arithmetic((a, b) => a * b),
    "/": arithmetic((a, b) => b === 0 ? NaN : a / b),
    "%": arithmetic((a, b) => a % b),
  },
  { "^": arithmetic((a, b) => Math.abs(a) === 1 && Math.abs(b) === Infinity ? 1 : a ** b) },
];

/** Parses an expression of APPLY or FILTER. `uses` is called with each property in it. */
export function parseExpression(text: Bytes, uses: (property: Bytes) => void): Expression {
  const reader = new QueryReader(text);
  let operands = 0;

  function binary(level: number): Expression {
    if (level === LEVELS.length) return operand();
    let left = binary(level + 1);
    for (;;) {
      const found = Object.entries(LEVELS[level]).find(([symbol]) => reader.accept(symbol));
      if (found === undefined) return left;
      const [[, operation], a, b] = [found, left, binary(level + 1)];
      left = (row) => operation(a(row), b(row));
    }
  }

  function operand(): Expression {
    if (++operands > OPERANDS_MAX) {
      throw new SearchError(`An expression has at most ${OPERANDS_MAX} operands`);
    }
    if (reader.accept("(")) {
      const inner = binary(0);
      reader.expect(")");
      return inner;
    }
    const sign = reader.match(/[!+-]/y);
    if (sign !== undefined) {
      const inner = operand();
      if (sign === "!") return (row) => Number(!isTrue(inner(row)));
      return (row) => LEVELS[3][sign](0, inner(row));
    }
    const property = reader.match(/@((?:[\w\x80-\xff]|\\[^])+)/y);
    if (property !== undefined) {
      const name = unescape(property);
      uses(name);
      return (row) => row.get(name) ?? null;
    }
    const number = reader.match(/(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf\b/iy);
    const quoted = number ?? reader.match(/"((?:[^"\\]|\\[^])*)"|'((?:[^'\\]|\\[^])*)'/y);
    if (quoted === undefined) return call(reader.require(/\w+/y).toLowerCase());
    const value = number === undefined ? unescape(quoted) : toNumber(number);
    return () => value;
  }

  function call(name: string): Expression {
    if (name === "null") return () => null;
    const builtin = FUNCTIONS.get(name);
    if (builtin === undefined) throw new SearchError(`Unknown function name ${shown(name)}`);
    const args: Expression[] = [];
    reader.expect("(");
    do args.push(binary(0)); while (reader.accept(","));
    reader.expect(")");
    const [min, max, run] = builtin;
    if (args.length < min || args.length > max) {
      throw new SearchError(`Wrong number of arguments for the function ${shown(name)}`);
    }
    return (row) => run(args.map((each) => each(row)));
  }

  const expression = binary(0);
  if (!reader.isEnd) throw reader.syntaxError();
  return expression;
}
