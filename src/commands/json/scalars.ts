import type { Bytes } from "../../base/bytes.ts";
import { ByProtocolReply, DoubleReply, err, type Reply } from "../../resp/reply.ts";
import {
  doubleValue,
  heldBytesOf,
  isInteger,
  type JsonValue,
  numberOf,
} from "../../storage/json/value.ts";
import { writeJson } from "../../storage/json/write.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, FIRST_KEY, writeCommand } from "../define.ts";
import { formatShortDouble } from "../numbers/double.ts";
import { since } from "../since.ts";
import { changeMatches } from "./change_matches.ts";
import {
  announce,
  answering,
  editDocument,
  pathOf,
  Refusal,
  selectIn,
  setAt,
  valueOf,
  wrongType,
} from "./documents.ts";
import { changeEach } from "./paths/places.ts";
import { fromVersion, verbatim } from "../rewrite.ts";

const NO_NUMBER = err("Path does not exist or does not contains a number");
const NO_STRING = err("Path does not exist or not a string");
const NO_BOOLEAN = err("Path does not exist or not a bool");
const OVERFLOW = err("numeric overflow");
const NOT_FINITE = err("result is not a number");
const BAD_NUMBER = err("bad input number");
const INTEGER_MAX = 2n ** 63n;

interface Operation {
  readonly event: Bytes;
  readonly ofIntegers: (a: bigint, b: bigint) => bigint;
  readonly ofDoubles: (a: number, b: number) => number;
}

/**
 * Returns null for what is no number. Two signed integers of 64 bits make another one, and all
 * other results are doubles.
 */
function calculate(a: JsonValue, b: JsonValue, operation: Operation): JsonValue {
  const [x, y] = [numberOf(a), numberOf(b)];
  if (x === undefined || y === undefined) return null;
  if (isInteger(a) && isInteger(b) && isSigned(a) && isSigned(b)) {
    const result = operation.ofIntegers(BigInt(a), BigInt(b));
    if (!isSigned(result)) throw new Refusal(OVERFLOW);
    const small = Number(result);
    return Number.isSafeInteger(small) ? small : result;
  }
  const result = operation.ofDoubles(Number(x), Number(y));
  if (!Number.isFinite(result)) throw new Refusal(NOT_FINITE);
  return doubleValue(result);
}

function isSigned(value: number | bigint): boolean {
  return value >= -INTEGER_MAX && value < INTEGER_MAX;
}

/** JSON.NUMINCRBY|JSON.NUMMULTBY key path number */
function calculating(operation: Operation): DataRun {
  return answering((context, argv) => {
    const path = pathOf(argv[2]);
    const by = valueOf(context, argv[3]);
    if (numberOf(by) === undefined) return BAD_NUMBER;
    const json = editDocument(context, argv[1]);
    const matches = selectIn(context, json.root as JsonValue, path);
    // All errors come before the first change.
    const results = matches.map(({ value }) => calculate(value, by, operation));
    const numbers = matches.filter((_, at) => results[at] !== null);
    const values = results.filter((result) => result !== null);
    changeEach(numbers, (_, place, at) => setAt(json, place, values[at]));
    if (numbers.length > 0) announce(context, operation.event, argv[1]);
    return numbersReply(results, path.isLegacy);
  });
}

/** In RESP2 the numbers are JSON text, for a legacy path only the last one. */
function numbersReply(results: readonly JsonValue[], isLegacy: boolean): Reply {
  const last = results.findLast((result) => result !== null);
  const old = !isLegacy
    ? writeJson([...results])
    : last === undefined
    ? NO_NUMBER
    : writeJson(last);
  return new ByProtocolReply(old, results.map(numberReply));
}

function numberReply(value: JsonValue): Reply {
  if (value === null || isInteger(value)) return value;
  return new DoubleReply(formatShortDouble(Number(numberOf(value))));
}

/** JSON.STRAPPEND key [path] value */
function strappend(context: DataContext, argv: readonly Bytes[]): Reply {
  const path = pathOf(argv.length > 3 ? argv[2] : undefined);
  const text = valueOf(context, argv[argv.length > 3 ? 3 : 2]);
  if (typeof text !== "string") return wrongType("string", text);
  return changeMatches(context, argv[1], path, {
    event: "json.strappend",
    none: NO_STRING,
    addedBytes: heldBytesOf(text),
    accepts: (value) => typeof value === "string",
    run: (json, value, place) => {
      const whole = value as Bytes + text;
      if (place.length === 0) json.assign(whole);
      else json.change({ kind: "append", place, text });
      return whole.length;
    },
  });
}

/** JSON.TOGGLE key path */
function toggle(context: DataContext, argv: readonly Bytes[]): Reply {
  const path = pathOf(argv[2]);
  return changeMatches(context, argv[1], path, {
    event: "json.toggle",
    none: NO_BOOLEAN,
    addedBytes: 0,
    accepts: (value) => typeof value === "boolean",
    run: (json, value, place) => {
      setAt(json, place, !value);
      return path.isLegacy ? String(!value) : value ? 0 : 1;
    },
  });
}

/** The JSON commands on numbers, strings and booleans. */
export const jsonScalarCommands: readonly Command[] = [
  since(
    2,
    writeCommand(
      "json.numincrby",
      4,
      calculating({
        event: "json.numincrby",
        ofIntegers: (a, b) => a + b,
        ofDoubles: (a, b) => a + b,
      }),
      { keys: FIRST_KEY, rewrite: fromVersion(5, verbatim) },
    ),
  ),
  since(
    2,
    writeCommand(
      "json.nummultby",
      4,
      calculating({
        event: "json.nummultby",
        ofIntegers: (a, b) => a * b,
        ofDoubles: (a, b) => a * b,
      }),
      { keys: FIRST_KEY, rewrite: fromVersion(5, verbatim) },
    ),
  ),
  since(
    2,
    writeCommand("json.strappend", -3, answering(strappend), {
      keys: FIRST_KEY,
      denyOom: true,
      rewrite: fromVersion(5, verbatim),
    }),
  ),
  since(
    2,
    writeCommand("json.toggle", 3, answering(toggle), {
      keys: FIRST_KEY,
      rewrite: fromVersion(5, verbatim),
    }),
  ),
];
