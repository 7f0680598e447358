import { fail } from "../command_error.ts";
import type { QueryReader } from "./query/query_reader.ts";

const OPERANDS_MAX = 256;

/** A language of expressions. `Term` is a parsed expression. */
export interface Grammar<Term, Operation> {
  /** The binary operators with their sticky patterns, from the lowest precedence to the highest. */
  readonly levels: readonly (readonly (readonly [RegExp, Operation])[])[];
  /** Whether the operators of the highest precedence associate to the right. */
  readonly isLastRightToLeft: boolean;
  combine(operation: Operation, left: Term, right: Term): Term;
  /** Parses an operand that is not in parentheses. `parts` parses its subexpressions. */
  operand(parts: Subexpressions<Term>): Term;
}

export interface Subexpressions<Term> {
  operand(): Term;
  /** Parses an expression with the operators from this index of `levels` on; by default all. */
  expression(level?: number): Term;
}

/**
 * Parses a whole text by recursive descent: an expression of FT.AGGREGATE, or a filter of VSIM.
 * Throws CommandError.
 */
export function parseOperators<Term, Operation>(
  reader: QueryReader,
  grammar: Grammar<Term, Operation>,
): Term {
  const { levels } = grammar;
  let operandCount = 0;

  function expression(level = 0): Term {
    if (level === levels.length) return operand();
    const isRightToLeft = grammar.isLastRightToLeft && level === levels.length - 1;
    for (let left = expression(level + 1);;) {
      const found = levels[level].find(([symbol]) => reader.match(symbol) !== undefined);
      if (found === undefined) return left;
      const [, operator] = found;
      left = grammar.combine(operator, left, expression(isRightToLeft ? level : level + 1));
    }
  }

  function operand(): Term {
    if (++operandCount > OPERANDS_MAX) fail(`An expression has at most ${OPERANDS_MAX} operands`);
    if (!reader.accept("(")) return grammar.operand({ operand, expression });
    const inner = expression();
    reader.expect(")");
    return inner;
  }

  const term = expression();
  if (!reader.isEnd) throw reader.syntaxError();
  return term;
}
