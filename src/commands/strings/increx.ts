import type { Bytes } from "../../base/bytes.ts";
import { INT64_MAX, INT64_MIN, parseInt64, toInt64 } from "../../base/int64.ts";
import {
  DoubleReply,
  err,
  ErrorReply,
  NOT_FLOAT,
  NOT_INTEGER,
  type Reply,
  SYNTAX_ERROR,
  WRONG_TYPE,
} from "../../resp/reply.ts";
import { type KeyRecord, NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, writeCommand } from "../define.ts";
import { EXPIRY_UNITS, type ExpiryUnit, parseExpiry } from "../keys/expiry_time.ts";
import { formatLongDouble } from "../numbers/format_float.ts";
import {
  addLongDoubles,
  compareLongDoubles,
  isInfinite,
  LARGEST,
  type LongDouble,
  negated,
  parseLongDouble,
  ZERO,
} from "../numbers/long_double.ts";
import { OptionParser } from "../option_parser.ts";

const NOT_AN_INCREMENT = err("Increment is not an integer or out of range");
const NOT_A_FLOAT_INCREMENT = err("Increment is not a valid float");
const INFINITE_INCREMENT = err("BYFLOAT increment cannot be Infinity");
const INFINITE_VALUE = err("value cannot be Infinity");
const CROSSED_BOUNDS = err("LBOUND can't be greater than UBOUND");
const NO_EXPIRATION = err("ENX flag requires an expiration");
const OVERFLOW = err("applied increment would overflow");

/** The operations in which BYINT and BYFLOAT differ, so that one implementation serves both. */
interface Arithmetic<T> {
  parse(text: Bytes): T | undefined;
  isFinite(value: T): boolean;
  format(value: T): Bytes;
  /** The exact or rounded sum; undefined when it overflows. */
  add(a: T, b: T): T | undefined;
  negated(value: T): T;
  compare(a: T, b: T): number;
  reply(value: T): Reply;
  readonly zero: T;
  readonly largest: T;
  readonly smallest: T;
  readonly notANumber: ErrorReply;
  readonly notABound: string;
  readonly event: Bytes;
}

const INTEGERS: Arithmetic<bigint> = {
  parse: (text) => {
    const value = parseInt64(text);
    return value === undefined ? undefined : BigInt(value);
  },
  isFinite: () => true,
  format: String,
  add: (a, b) => toInt64(a + b) === undefined ? undefined : a + b,
  negated: (value) => -value,
  compare: (a, b) => a < b ? -1 : a > b ? 1 : 0,
  reply: (value) => toInt64(value)!,
  zero: 0n,
  largest: INT64_MAX,
  smallest: INT64_MIN,
  notANumber: NOT_INTEGER,
  notABound: "is not an integer or out of range",
  event: "incrby",
};

const FLOATS: Arithmetic<LongDouble> = {
  parse: parseLongDouble,
  isFinite: (value) => !isInfinite(value),
  format: formatLongDouble,
  add: addLongDoubles,
  negated,
  compare: compareLongDoubles,
  reply: (value) => new DoubleReply(formatLongDouble(value)),
  zero: ZERO,
  largest: LARGEST,
  smallest: negated(LARGEST),
  notANumber: NOT_FLOAT,
  notABound: "is not a valid float",
  event: "incrbyfloat",
};

interface Options {
  by: Bytes | undefined;
  isFloat: boolean;
  saturates: boolean;
  lower: Bytes | undefined;
  upper: Bytes | undefined;
  unit: ExpiryUnit | undefined;
  expiry: Bytes;
  persists: boolean;
  /** ENX: the expiry is set only if the key has none. */
  onlyIfNoExpiry: boolean;
}

function parseOptions(argv: readonly Bytes[]): Options | ErrorReply {
  const options: Options = {
    by: undefined,
    isFloat: false,
    saturates: false,
    lower: undefined,
    upper: undefined,
    unit: undefined,
    expiry: "",
    persists: false,
    onlyIfNoExpiry: false,
  };
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    const { name } = parser;
    const hasExpiryOption = options.unit !== undefined || options.persists;
    if (!options.saturates && parser.accept("saturate")) options.saturates = true;
    else if (!options.onlyIfNoExpiry && !options.persists && parser.accept("enx")) {
      options.onlyIfNoExpiry = true;
    } else if (!hasExpiryOption && !options.onlyIfNoExpiry && parser.accept("persist")) {
      options.persists = true;
    } else if (
      options.by === undefined && (parser.accept("byint", 1) || parser.accept("byfloat", 1))
    ) {
      options.by = parser.take();
      options.isFloat = name === "byfloat";
      const error = options.isFloat ? floatError(options.by) : integerError(options.by);
      if (error !== undefined) return error;
    } else if (options.lower === undefined && parser.accept("lbound", 1)) {
      options.lower = parser.take();
    } else if (options.upper === undefined && parser.accept("ubound", 1)) {
      options.upper = parser.take();
    } else if (!hasExpiryOption && EXPIRY_UNITS.has(name) && parser.accept(name, 1)) {
      options.unit = EXPIRY_UNITS.get(name);
      options.expiry = parser.take();
    } else return SYNTAX_ERROR;
  }
  return options;
}

function integerError(text: Bytes): ErrorReply | undefined {
  return parseInt64(text) === undefined ? NOT_AN_INCREMENT : undefined;
}

function floatError(text: Bytes): ErrorReply | undefined {
  const value = parseLongDouble(text);
  if (value === undefined) return NOT_A_FLOAT_INCREMENT;
  return isInfinite(value) ? INFINITE_INCREMENT : undefined;
}

/**
 * INCREX key [BYINT n|BYFLOAT n] [SATURATE] [LBOUND n] [UBOUND n] [EX s|PX ms|EXAT s|PXAT ms|
 * PERSIST] [ENX]: the new value, and by how much it differs from the old one.
 */
function increx(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseOptions(argv);
  if (options instanceof ErrorReply) return options;
  return options.isFloat
    ? add(context, argv[1], options, FLOATS)
    : add(context, argv[1], options, INTEGERS);
}

function add<T>(
  context: DataContext,
  key: Bytes,
  options: Options,
  arithmetic: Arithmetic<T>,
): Reply {
  const bounds = boundsOf(options, arithmetic);
  if (bounds instanceof ErrorReply) return bounds;
  if (options.onlyIfNoExpiry && options.unit === undefined) return NO_EXPIRATION;
  const expireAtMs = options.unit && parseExpiry(options.expiry, options.unit, context, "increx");
  if (expireAtMs instanceof ErrorReply) return expireAtMs;
  const record = context.find(key);
  if (record !== undefined && record.type !== "string") return WRONG_TYPE;
  const old = record === undefined ? arithmetic.zero : arithmetic.parse(record.value);
  if (old === undefined) return arithmetic.notANumber;
  if (!arithmetic.isFinite(old)) return INFINITE_VALUE;
  const by = options.by === undefined ? arithmetic.parse("1")! : arithmetic.parse(options.by)!;
  const value = sumOf(old, by, bounds, options.saturates, arithmetic);
  if (value === undefined) return [arithmetic.reply(old), arithmetic.reply(arithmetic.zero)];
  const applied = arithmetic.add(value, arithmetic.negated(old));
  if (applied === undefined) return OVERFLOW;
  store(context, key, record, arithmetic.format(value), options, expireAtMs, arithmetic.event);
  return [arithmetic.reply(value), arithmetic.reply(applied)];
}

function boundsOf<T>(
  { lower, upper }: Options,
  arithmetic: Arithmetic<T>,
): readonly [T, T] | ErrorReply {
  const low = lower === undefined ? arithmetic.smallest : arithmetic.parse(lower);
  if (low === undefined) return err(`LBOUND ${arithmetic.notABound}`);
  const high = upper === undefined ? arithmetic.largest : arithmetic.parse(upper);
  if (high === undefined) return err(`UBOUND ${arithmetic.notABound}`);
  return arithmetic.compare(low, high) > 0 ? CROSSED_BOUNDS : [low, high];
}

/** The sum, clamped to the bounds with SATURATE; without SATURATE, undefined if out of bounds. */
function sumOf<T>(
  old: T,
  by: T,
  [low, high]: readonly [T, T],
  saturates: boolean,
  arithmetic: Arithmetic<T>,
): T | undefined {
  const isIncrease = arithmetic.compare(by, arithmetic.zero) > 0;
  const exact = arithmetic.add(old, by);
  if (exact === undefined && !saturates) return undefined;
  const sum = exact ?? (isIncrease ? arithmetic.largest : arithmetic.smallest);
  if (arithmetic.compare(sum, low) < 0) return saturates ? low : undefined;
  if (arithmetic.compare(sum, high) > 0) return saturates ? high : undefined;
  return sum;
}

function store(
  context: DataContext,
  key: Bytes,
  record: KeyRecord | undefined,
  value: Bytes,
  { persists, onlyIfNoExpiry }: Options,
  expireAtMs: number | undefined,
  event: Bytes,
): void {
  const oldExpireAtMs = record?.expireAtMs ?? NO_EXPIRY;
  const setsExpiry = expireAtMs !== undefined && (!onlyIfNoExpiry || oldExpireAtMs === NO_EXPIRY);
  if (setsExpiry && context.isPast(expireAtMs)) {
    if (context.ops.del(context.db, key)) context.notify("generic", "del", key);
    context.countExpired();
    return;
  }
  const remainingExpiry = persists ? NO_EXPIRY : oldExpireAtMs;
  // As with INCRBYFLOAT, the result of BYFLOAT never has the encoding "int".
  const encoding = event === "incrbyfloat" ? "embstr" : undefined;
  context.ops.set(context.db, key, value, setsExpiry ? expireAtMs : remainingExpiry, encoding);
  context.notify("string", event, key);
  if (setsExpiry) context.notify("generic", "expire", key);
  else if (persists && oldExpireAtMs !== NO_EXPIRY) context.notify("generic", "persist", key);
}

/** The command INCREX. */
export const stringIncrexCommands: readonly Command[] = [
  writeCommand("increx", -2, increx, { keys: FIRST_KEY, denyOom: true }),
];
