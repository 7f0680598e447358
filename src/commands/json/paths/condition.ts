import { utf8Decode } from "../../../base/bytes.ts";
import { SINCE } from "../../../state_versions.ts";
import { areEqual, isContainer, type JsonValue, numberOf } from "../../../storage/json/value.ts";
import { estimate } from "../../../storage/meters/estimates.ts";
import type { WorkMeter } from "../../../storage/meters/work_meter.ts";
import type { Comparison, Condition, Operand, Segment } from "./path.ts";
import { Pattern } from "./pattern.ts";

/** Evaluates the paths inside a filter. */
export interface ValueFinder {
  readonly root: JsonValue;
  /** The version of the state machine. */
  readonly version: number;
  readonly work?: WorkMeter;
  from(value: JsonValue, segments: readonly Segment[]): readonly { readonly value: JsonValue }[];
}

/** Whether a filter selects a value. */
export function conditionHolds(
  condition: Condition,
  value: JsonValue,
  finder: ValueFinder,
): boolean {
  switch (condition.kind) {
    case "or":
      return condition.parts.some((part) => conditionHolds(part, value, finder));
    case "and":
      return condition.parts.every((part) => conditionHolds(part, value, finder));
    case "not":
      return !conditionHolds(condition.condition, value, finder);
    case "exists":
      return valuesOf(condition.query, value, finder).length > 0;
    case "compare": {
      const left = valuesOf(condition.left, value, finder);
      const right = valuesOf(condition.right, value, finder);
      if (finder.work?.isCalibrated) finder.work.charge(unitsOf(left, condition.comparison, right));
      if (condition.comparison === "=~") checkPatternsFit(right, finder);
      return finder.version >= SINCE.redis88Json
        ? compareLists(left, condition.comparison, right)
        : legacyCompare(left, condition.comparison, right);
    }
  }
}

/** Checks that the command has the memory to compile each pattern. Throws TooMuchMemory. */
function checkPatternsFit(patterns: readonly JsonValue[], { version, work }: ValueFinder): void {
  const bytes = estimate("jsonPatternByte", version);
  for (const pattern of patterns) {
    if (typeof pattern === "string") work?.memory.need(pattern.length * bytes);
  }
}

function valuesOf(operand: Operand, value: JsonValue, finder: ValueFinder): readonly JsonValue[] {
  if (operand.kind === "value") return [operand.value];
  const from = operand.isFromRoot ? finder.root : value;
  return finder.from(from, operand.segments).map((match) => match.value);
}

/** A tenant's estimated units of work for `compareLists`. A pattern is tried at each character. */
function unitsOf(
  left: readonly JsonValue[],
  comparison: Comparison,
  right: readonly JsonValue[],
): number {
  if (comparison !== "=~") return 1 + left.length * right.length / 4;
  const characters = (values: readonly JsonValue[]) =>
    values.reduce((sum: number, value) => sum + (typeof value === "string" ? value.length : 1), 0);
  return 1 + characters(left) * (2 + characters(right) / 8);
}

/** Whether any pair of values satisfies the comparison. As in RedisJSON, `!=` negates `==`. */
function compareLists(
  left: readonly JsonValue[],
  comparison: Comparison,
  right: readonly JsonValue[],
): boolean {
  if (comparison === "!=") return !compareLists(left, "==", right);
  return left.some((a) =>
    right.some((b) => {
      if (comparison === "==" || comparison === "=~") return compare(a, comparison, b);
      // Booleans have an order, and arrays and objects have none.
      if (typeof a === "boolean" && typeof b === "boolean") return compare(+a, comparison, +b);
      return !isContainer(a) && compare(a, comparison, b);
    })
  );
}

/** Whether one pair of values satisfies the comparison. */
function compare(a: JsonValue, comparison: Comparison, b: JsonValue): boolean {
  switch (comparison) {
    case "==":
      return isSame(a, b);
    case "!=":
      return !isSame(a, b);
    case "<":
      return isLess(a, b);
    case "<=":
      return isLess(a, b) || isSame(a, b);
    case ">":
      return isLess(b, a);
    case ">=":
      return isLess(b, a) || isSame(a, b);
    case "=~":
      return typeof a === "string" && typeof b === "string" && matchesPattern(a, b);
  }
}

/** Whether two values are equal, where 1 is equal to 1.0. */
function isSame(a: JsonValue, b: JsonValue): boolean {
  const [x, y] = [numberOf(a), numberOf(b)];
  if (x === undefined || y === undefined) return areEqual(a, b);
  // `===` would tell a bigint from an equal number.
  return !(x < y) && !(x > y);
}

function isLess(a: JsonValue, b: JsonValue): boolean {
  if (typeof a === "string") return typeof b === "string" && a < b;
  if (isContainer(a) || isContainer(b)) return false;
  const [x, y] = [numberOf(a), numberOf(b)];
  return x !== undefined && y !== undefined && x < y;
}

/** Caches the last compiled pattern, because a filter uses the same pattern for each value. */
let lastCompiled: { readonly text: string; readonly pattern: Pattern | undefined } | undefined;

function matchesPattern(text: string, patternText: string): boolean {
  if (lastCompiled?.text !== patternText) {
    lastCompiled = { text: patternText, pattern: Pattern.of(utf8Decode(patternText)) };
  }
  return lastCompiled.pattern?.matches(utf8Decode(text)) ?? false;
}

/** `compareLists` before version 6, where two paths without a value are equal. */
function legacyCompare(
  left: readonly JsonValue[],
  comparison: Comparison,
  right: readonly JsonValue[],
): boolean {
  if (left.length === 0 || right.length === 0) {
    const areBothEmpty = left.length === right.length;
    if (comparison === "==") return areBothEmpty;
    return comparison === "!=" && !areBothEmpty;
  }
  return left.some((a) => right.some((b) => compare(a, comparison, b)));
}
