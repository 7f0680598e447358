/** Translates a JSON filter into the query tree. */

import type { Bytes } from "../../../base/bytes.ts";
import { JsonObject, type JsonValue } from "../../../storage/json/value.ts";
import { CommandError, fail } from "../../command_error.ts";
import { quoteArgument } from "../arguments.ts";
import { normalizeTag } from "../index/document.ts";
import type { Field, TagField, TextField, ValueType } from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { typedNumber } from "../index/typed_values.ts";
import { nextDouble } from "../query/conditions.ts";
import { TERMS_MAX } from "../query/parse_query.ts";
import { ALL, joinQueries, NOTHING, partsOf, type Query } from "../query/query.ts";
import { JsonMembers } from "./json_arguments.ts";
import type { Regexes } from "./regex.ts";
import { ALL_TYPES, fieldFor, NUMBER_TYPES, typeOf } from "./schema.ts";
import {
  boosted,
  type FilterContext,
  TextConditions,
  withConstantScore,
} from "./text_conditions.ts";

const RANGE_OPERATORS = ["$gt", "$gte", "$lt", "$lte"];
const RANGE_TYPES = [...NUMBER_TYPES, "DATE", "KEYWORD"];

/** A parsed filter. */
export interface Filter {
  readonly query: Query;
  /** The score of all matches, if it is constant. The search then need not read each match. */
  readonly score: number | undefined;
}

/** A bound of a range. */
type Bound = readonly [operator: Bytes, value: JsonValue];

/** Returns a function that parses the filters of one command. It throws CommandError. */
export function filterParser(index: SearchIndex, regexes: Regexes): (value: JsonValue) => Filter {
  let termCount = 0;
  const countTerms = (addedTerms: number) => {
    termCount += addedTerms;
    if (termCount <= TERMS_MAX) return;
    fail(`The filter has more than ${TERMS_MAX} terms`);
  };
  return (value) => {
    const query = filterOf({ index, regexes, countTerms }, value);
    // A part with words must stay inside "constant", because the search would score the words.
    const isConstant = query.kind === "constant" &&
      ![...partsOf(query)].some(({ kind }) => kind === "word");
    return isConstant ? { query: query.part, score: query.weight } : { query, score: undefined };
  };
}

function filterOf(context: FilterContext, value: JsonValue): Query {
  const members = new JsonMembers("A filter", value);
  const boost = members.number("$boost");
  const required: Query[] = [];
  let preferred: Query | undefined;
  let excluded: Query | undefined;
  for (const [name, operand] of members.takeRest()) {
    if (name === "$must" || name === "$and") {
      for (const each of Array.isArray(operand) ? operand : [operand]) {
        required.push(filterOf(context, each));
      }
    } else if (name === "$or") required.push(anyOf(context, operand));
    else if (name === "$should") preferred = anyOf(context, operand);
    else if (name === "$mustNot") excluded = anyOf(context, operand);
    else if (name.startsWith("$")) {
      const quoted = quoteArgument(name);
      fail(`Unknown operator ${quoted}: use $must, $should, $mustNot, $and, $or or $boost`);
    } else required.push(conditionOf(context, name, operand));
  }
  if (preferred !== undefined) {
    required.push(required.length === 0 ? preferred : { kind: "optional", part: preferred });
  }
  if (required.length === 0) {
    context.countTerms(1);
    // As in Upstash, $mustNot only removes the matches of other conditions.
    return excluded === undefined ? boosted(withConstantScore(ALL), boost) : NOTHING;
  }
  if (excluded !== undefined) required.push({ kind: "not", part: excluded });
  return boosted(joinQueries("and", required), boost);
}

/** Any of the filters in an array, or any of the fields in an object. */
function anyOf(context: FilterContext, value: JsonValue): Query {
  if (Array.isArray(value)) return joinQueries("or", value.map((each) => filterOf(context, each)));
  const members = new JsonMembers("A filter", value);
  const boost = members.number("$boost");
  const rest = members.takeRest();
  if (rest.some(([name]) => name.startsWith("$"))) return filterOf(context, value);
  const parts = rest.map(([name, operand]) => conditionOf(context, name, operand));
  return boosted(joinQueries("or", parts), boost);
}

/** A value, or an object with operators that must all hold. */
function conditionOf(context: FilterContext, name: Bytes, value: JsonValue): Query {
  if (!(value instanceof JsonObject)) return operatorOf(context, name, "$smart", value);
  const members = new JsonMembers(`The condition on ${quoteArgument(name)}`, value);
  const boost = members.number("$boost");
  const parts: Query[] = [];
  const bounds: Bound[] = [];
  for (const [operator, operand] of members.takeRest()) {
    if (RANGE_OPERATORS.includes(operator)) bounds.push([operator, operand]);
    else parts.push(operatorOf(context, name, operator, operand));
  }
  if (bounds.length > 0) {
    context.countTerms(1);
    const field = fieldFor(bounds[0][0], context.index, name, RANGE_TYPES);
    const inRange = field.type === "TAG" ? tagRange(field, bounds) : range(field, bounds);
    parts.push(withConstantScore(inRange));
  }
  if (parts.length === 0) fail(`${members.what} needs an operator, such as $eq`);
  return boosted(joinQueries("and", parts), boost);
}

function operatorOf(context: FilterContext, name: Bytes, operator: Bytes, value: JsonValue): Query {
  const field = fieldFor("A filter", context.index, name, ALL_TYPES);
  const asText = () =>
    new TextConditions(context, fieldFor(operator, context.index, name, ["TEXT"]) as TextField);
  const anyEqual = (values: readonly JsonValue[]) => {
    if (field.type === "TEXT") return joinQueries("or", values.map((each) => asText().equal(each)));
    context.countTerms(values.length);
    return withConstantScore(joinQueries("or", values.map((each) => equal(field, each))));
  };
  switch (operator) {
    case "$eq":
      return anyEqual([value]);
    case "$in":
      return Array.isArray(value) ? anyEqual(value) : fail("$in takes an array of values");
    case "$smart":
      return field.type === "TEXT" ? asText().smart(value) : anyEqual([value]);
    case "$phrase":
      return asText().phrase(value);
    case "$fuzzy":
      return asText().fuzzy(value);
    case "$regex":
      return asText().regex(value);
  }
  fail(
    `Unknown field operator: ${operator.slice(0, 128)}; use $eq, $in, $gt, $gte, $lt, $lte, ` +
      "$smart, $phrase, $fuzzy or $regex",
  );
}

function equal(field: Field, value: JsonValue): Query {
  if (field.type !== "TAG") return range(field, [["$gte", value], ["$lte", value]]);
  const term = tagIn(field, value);
  const exact: Query = { kind: "tag", field, pattern: { kind: "exact", term } };
  if (field.valueType !== "FACET") return exact;
  // A facet path also matches its descendants.
  const prefix = term.endsWith("/") ? term : term + "/";
  return joinQueries("or", [exact, { kind: "tag", field, pattern: { kind: "expanded", prefix } }]);
}

function range(field: Field, bounds: readonly Bound[]): Query {
  let min = -Number.MAX_VALUE;
  let max = Number.MAX_VALUE;
  for (const [operator, value] of bounds) {
    const number = numberIn(field, value);
    if (operator === "$gte") min = Math.max(min, number);
    else if (operator === "$lte") max = Math.min(max, number);
    else if (operator === "$gt") min = Math.max(min, nextDouble(number, 1));
    else max = Math.min(max, nextDouble(number, -1));
  }
  return { kind: "range", field, min, max };
}

function tagRange(field: TagField, bounds: readonly Bound[]): Query {
  const tests = bounds.map(([operator, value]) => {
    const bound = tagIn(field, value);
    const isInclusive = operator === "$gte" || operator === "$lte";
    const isLowerBound = operator === "$gt" || operator === "$gte";
    return (term: Bytes) => {
      if (term === bound) return isInclusive;
      return isLowerBound ? term > bound : term < bound;
    };
  });
  const test = (term: Bytes) => tests.every((each) => each(term));
  return { kind: "tag", field, pattern: { kind: "expanded", prefix: "", test } };
}

function tagIn(field: TagField, value: JsonValue): Bytes {
  const isFacet = field.valueType === "FACET";
  if (typeof value === "string" && (!isFacet || value.startsWith("/"))) {
    return normalizeTag(field, value);
  }
  throw invalidValue(field, isFacet ? "a path that begins with /" : "a string");
}

/** The number by which a value is indexed. Throws CommandError. */
export function numberIn(field: Field, value: JsonValue): number {
  const type = typeOf(field) as ValueType;
  const isInteger = type === "U64" || type === "I64";
  // Accept any number for an integer field, as in `$gt: 1.5`.
  const number = typedNumber(isInteger ? "F64" : type, value, /* readsText */ true);
  if (number === undefined) {
    if (type === "DATE") throw invalidValue(field, "a date such as 2025-01-31T12:00:00Z");
    throw invalidValue(field, type === "BOOL" ? "a boolean" : "a number");
  }
  if (!isInteger || Math.abs(number) <= Number.MAX_SAFE_INTEGER) return number;
  throw invalidValue(field, "below 2^53: index larger integers as strings in a KEYWORD field");
}

function invalidValue(field: Field, expected: string): CommandError {
  return new CommandError(
    `A value for the ${typeOf(field)} field ${quoteArgument(field.name)} must be ${expected}`,
  );
}
