import type { Bytes } from "../../base/bytes.ts";
import { ByProtocolReply, err, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import {
  doubleValue,
  heldBytesOf,
  isInteger,
  type JsonValue,
  numberOf,
} from "../../storage/json/value.ts";
import { writeJson } from "../../storage/json/write.ts";
import type { Command, DataCommand } from "../command.ts";
import { fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import { shortDoubleReply } from "../numbers/double.ts";
import { power } from "../numbers/exact_math.ts";
import { changeMatches } from "./change_matches.ts";
import {
  editDocument,
  jsonWrite,
  notifyChange,
  parseValueArg,
  selectIn,
  setAt,
  wrongType,
} from "./documents.ts";
import { changeEach } from "./paths/locations.ts";
import type { Match } from "./paths/select.ts";
import { parseMarkedPath, REPLIES_BY_MATCH } from "./reply_order.ts";

const NO_NUMBER = err("Path does not exist or does not contains a number");
const NO_STRING = err("Path does not exist or not a string");
const NO_BOOLEAN = err("Path does not exist or not a bool");
const OVERFLOW = err("numeric overflow");
const NOT_FINITE = err("result is not a number");
const BAD_NUMBER = err("bad input number");
const SIGNED_END = 2n ** 63n;
const UNSIGNED_END = 2n ** 64n;
/** The units of work for a power of doubles. */
const POWER_UNITS = 300;

interface Operation {
  readonly ofIntegers: (a: bigint, b: bigint) => bigint;
  readonly ofDoubles: (a: number, b: number) => number;
}

const ADD: Operation = { ofIntegers: (a, b) => a + b, ofDoubles: (a, b) => a + b };
const MULTIPLY: Operation = { ofIntegers: (a, b) => a * b, ofDoubles: (a, b) => a * b };
const POWER: Operation = {
  ofIntegers(a, b) {
    // RedisJSON accepts 32-bit exponents. Above 64, every base except -1, 0 and 1 overflows.
    if (b < 0n || b >= 2n ** 32n || (b > 64n && a * a > 1n)) fail(OVERFLOW);
    // For those three bases, only the parity of the exponent matters.
    return a ** (b > 64n ? 2n + b % 2n : b);
  },
  ofDoubles: power,
};

/**
 * Returns null if the result is not a number. As in RedisJSON, two signed integers of 64 bits make
 * another one, and all other results are doubles. With `isUnsigned`, integers may reach 2^64.
 */
function calculate(
  a: JsonValue,
  b: JsonValue,
  operation: Operation,
  isUnsigned: boolean,
): JsonValue {
  const [x, y] = [numberOf(a), numberOf(b)];
  if (x === undefined || y === undefined) return null;
  if (isInteger(a) && isInteger(b) && (isUnsigned || (isSigned(a) && isSigned(b)))) {
    const result = operation.ofIntegers(BigInt(a), BigInt(b));
    const end = isUnsigned ? UNSIGNED_END : SIGNED_END;
    if (result < -SIGNED_END || result >= end) fail(OVERFLOW);
    const small = Number(result);
    return Number.isSafeInteger(small) ? small : result;
  }
  const result = operation.ofDoubles(Number(x), Number(y));
  if (!Number.isFinite(result)) fail(NOT_FINITE);
  return doubleValue(result);
}

/**
 * The all-integer arrays in which a result may exceed the signed 64-bit range. RedisJSON uses
 * unsigned arithmetic only in such arrays, and so does the state machine from version 6 on.
 */
function unsignedArraysOf(
  { version, ops }: DataContext,
  matches: readonly Match[],
  operand: JsonValue,
  operation: Operation,
): ReadonlySet<JsonValue | undefined> {
  if (version < SINCE.redis88Json || !isInteger(operand)) return new Set();
  const exceedsSigned = (value: JsonValue) =>
    isInteger(value) &&
    !(isSigned(value) && isSigned(operand) &&
      isSigned(operation.ofIntegers(BigInt(value), BigInt(operand))));
  const parents = new Set(
    matches.filter(({ value }) => exceedsSigned(value)).map(({ parent }) => parent?.value),
  );
  return new Set([...parents].filter((parent) => {
    if (!Array.isArray(parent)) return false;
    ops.work.spend(parent.length);
    return parent.every(isInteger);
  }));
}

function isSigned(value: number | bigint): boolean {
  return value >= -SIGNED_END && value < SIGNED_END;
}

/** JSON.NUMINCRBY|JSON.NUMMULTBY|JSON.NUMPOWBY key path number */
function arithmeticCommand(name: string, operation: Operation): DataCommand {
  return jsonWrite(name, 4, (context, argv) => {
    const path = parseMarkedPath(context, argv[2]);
    const operand = parseValueArg(context, argv[3]);
    if (numberOf(operand) === undefined) return BAD_NUMBER;
    const json = editDocument(context, argv[1]);
    const matches = selectIn(context, json.root as JsonValue, path);
    if (operation === POWER) context.ops.work.spend(matches.length * POWER_UNITS);
    // Compute all results first, so that any error occurs before the first change.
    const unsignedArrays = unsignedArraysOf(context, matches, operand, operation);
    const results = matches.map(({ value, parent }) =>
      calculate(value, operand, operation, unsignedArrays.has(parent?.value))
    );
    const numbers = matches.filter((_, at) => results[at] !== null);
    const values = results.filter((result) => result !== null);
    changeEach(numbers, (_, location, at) => setAt(json, location, values[at]));
    if (numbers.length > 0) notifyChange(context, name, argv[1]);
    return numbersReply(results, path.isLegacy);
  }, REPLIES_BY_MATCH);
}

/** In RESP2 the numbers are JSON text, for a legacy path only the last one. */
function numbersReply(results: readonly JsonValue[], isLegacy: boolean): Reply {
  const last = results.findLast((result) => result !== null);
  const resp3 = results.map(numberReply);
  if (!isLegacy) return new ByProtocolReply(writeJson([...results]), resp3);
  return new ByProtocolReply(last === undefined ? NO_NUMBER : writeJson(last), resp3);
}

function numberReply(value: JsonValue): Reply {
  if (value === null || (isInteger(value) && isSigned(value))) return value;
  return shortDoubleReply(Number(numberOf(value)));
}

/** JSON.STRAPPEND key [path] value */
function strappend(context: DataContext, argv: readonly Bytes[]): Reply {
  const path = parseMarkedPath(context, argv.length > 3 ? argv[2] : undefined);
  const text = parseValueArg(context, argv[argv.length > 3 ? 3 : 2]);
  if (typeof text !== "string") return wrongType("string", text);
  return changeMatches(context, argv[1], path, {
    event: "json.strappend",
    noMatchError: NO_STRING,
    addedBytes: heldBytesOf(text),
    accepts: (value) => typeof value === "string",
    run: (json, value, location) => {
      const appended = value as Bytes + text;
      if (location.length === 0) json.assign(appended);
      else json.change({ kind: "append", location, text });
      return appended.length;
    },
  });
}

/** JSON.TOGGLE key path */
function toggle(context: DataContext, argv: readonly Bytes[]): Reply {
  const path = parseMarkedPath(context, argv[2]);
  return changeMatches(context, argv[1], path, {
    event: "json.toggle",
    noMatchError: NO_BOOLEAN,
    addedBytes: 0,
    accepts: (value) => typeof value === "boolean",
    run: (json, value, location) => {
      setAt(json, location, !value);
      return path.isLegacy ? String(!value) : Number(!value);
    },
  });
}

/** The JSON commands on numbers, strings and booleans. */
export const jsonScalarCommands: readonly Command[] = [
  arithmeticCommand("json.numincrby", ADD),
  arithmeticCommand("json.nummultby", MULTIPLY),
  arithmeticCommand("json.numpowby", POWER),
  jsonWrite("json.strappend", -3, strappend, { ...REPLIES_BY_MATCH, denyOom: true }),
  jsonWrite("json.toggle", 3, toggle, REPLIES_BY_MATCH),
];
