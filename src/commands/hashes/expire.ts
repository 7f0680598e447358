import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply } from "../../resp/reply.ts";
import type { HashField, HashOperations } from "../../storage/collections/types.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataTraits, FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import {
  EX,
  EXAT,
  expiryTimeMs,
  type ExpiryUnit,
  invalidExpireTime,
  PX,
  PXAT,
} from "../keys/expiry_time.ts";
import { findField } from "./living_field.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName, parseInt32, parseOffset } from "../parse.ts";
import { rewriteExpiries } from "./rewrites.ts";
import { errQuoting, quoted } from "../help.ts";

/** The latest expiry of a field that Redis accepts, in Unix milliseconds. */
const FIELD_EXPIRY_MS_MAX = 2 ** 46 - 1;

const NEGATIVE_TIME = err("invalid expire time, must be >= 0");
/** Redis's errors for the FIELDS argument. */
export const NO_FIELDS = err("Mandatory argument FIELDS is missing or not at the right position");
export const FIELDS_POSITIVE = err("Number of fields must be a positive integer");
export const FIELDS_MISMATCH = err(
  "The `numfields` parameter must match the number of arguments",
);
export const WRONG_ARGUMENT_COUNT = err("wrong number of arguments");
export const MISSING_FIELDS = err("missing FIELDS argument");
export const REPEATED_FIELDS = err("FIELDS keyword specified multiple times");
const SEVERAL_CONDITIONS = err("Multiple condition flags specified");
const FIELDS_INCOMPLETE = err("FIELDS requires at least numfields and one field argument");
export const CONDITIONS: ReadonlySet<string> = new Set(["nx", "xx", "gt", "lt"]);
export const FIELDS_ABOVE_ZERO = err("Parameter `numFields` should be greater than 0");

// The reply codes for each field, with Redis's values.
const FIELD_ABSENT = -2;
const NEVER_EXPIRES = -1;
const CONDITION_FAILED = 0;
const EXPIRY_SET = 1;
const FIELD_DELETED = 2;

/**
 * Returns the fields after FIELDS at argv[at], or an error. `notPositive`: the error for a bad
 * count.
 */
export function parseFields(
  argv: readonly Bytes[],
  at: number,
  notPositive: ErrorReply = FIELDS_POSITIVE,
): readonly Bytes[] | ErrorReply {
  if (at >= argv.length || optionName(argv[at]) !== "fields") return NO_FIELDS;
  const count = at + 1 < argv.length ? parseOffset(argv[at + 1]) : undefined;
  if (count === undefined || count < 1) return notPositive;
  const fields = argv.slice(at + 2);
  return fields.length === count ? fields : FIELDS_MISMATCH;
}

/** Parses the expiry of a field and returns it as a log time in milliseconds, or an error. */
export function parseFieldExpiry(
  context: DataContext,
  text: Bytes,
  unit: ExpiryUnit,
  command: string,
): number | ErrorReply {
  const value = parseInt64(text);
  if (value === undefined) return NOT_INTEGER;
  if (value < 0) return NEGATIVE_TIME;
  const expireAtMs = expiryTimeMs(value, unit, context);
  if (expireAtMs === undefined || context.wallTimeOf(expireAtMs) > FIELD_EXPIRY_MS_MAX) {
    return invalidExpireTime(command);
  }
  return expireAtMs;
}

/** The error for an unknown option. */
export function unknownArgument(arg: Bytes): ErrorReply {
  return errQuoting(`unknown argument: ${quoted(arg)}`);
}

/** The arguments of HEXPIRE after the time. */
interface ExpireRequest {
  readonly condition: string | undefined;
  readonly fields: readonly Bytes[];
}

/** Parses the condition and the fields of HEXPIRE, in any order. */
function parseExpire(argv: readonly Bytes[]): ExpireRequest | ErrorReply {
  const conditions = new Set<string>();
  let fields: readonly Bytes[] | undefined;
  for (const parser = new OptionParser(argv, 3); !parser.isDone;) {
    if (CONDITIONS.has(parser.name)) conditions.add(parser.takeName());
    else if (parser.accept("fields")) {
      if (fields !== undefined) return REPEATED_FIELDS;
      if (parser.remaining < 2) return FIELDS_INCOMPLETE;
      const count = parseInt32(parser.take());
      if (count instanceof ErrorReply || count < 1) return FIELDS_ABOVE_ZERO;
      if (count > parser.remaining) return WRONG_ARGUMENT_COUNT;
      fields = parser.takeMany(count);
    } else return unknownArgument(parser.word);
  }
  if (fields === undefined) return MISSING_FIELDS;
  return conditions.size > 1 ? SEVERAL_CONDITIONS : { condition: [...conditions][0], fields };
}

/** HEXPIRE key seconds [NX|XX|GT|LT] FIELDS numfields field [field ...], and its other units. */
function hexpire(unit: ExpiryUnit, command: string) {
  return (context: DataContext, argv: readonly Bytes[]): Reply => {
    const existing = context.read(argv[1], "hash");
    if (existing instanceof ErrorReply) return existing;
    const expireAtMs = parseFieldExpiry(context, argv[2], unit, command);
    if (expireAtMs instanceof ErrorReply) return expireAtMs;
    const request = parseExpire(argv);
    if (request instanceof ErrorReply) return request;
    const { condition, fields } = request;
    if (existing === undefined) return fields.map(() => FIELD_ABSENT);
    const hash = context.edit(argv[1], "hash");
    if (hash instanceof ErrorReply) return hash;
    const replies = fields.map((name) => {
      const field = findField(context, hash, name);
      if (field === undefined) return FIELD_ABSENT;
      const current = context.wallTimeOf(field.expireAtMs);
      const next = context.wallTimeOf(expireAtMs);
      if (condition !== undefined && !isMet(condition, current, next)) return CONDITION_FAILED;
      return setExpiry(context, hash, name, field, expireAtMs);
    });
    const deleted = fields.filter((_, at) => replies[at] === FIELD_DELETED);
    context.notifyFields("hdel", argv[1], deleted);
    context.notifyFields("hexpire", argv[1], fields.filter((_, at) => replies[at] === EXPIRY_SET));
    if (deleted.length > 0 && hash.size === 0) context.notify("generic", "del", argv[1]);
    return replies;
  };
}

function isMet(condition: string, currentMs: number, nextMs: number): boolean {
  switch (condition) {
    case "nx":
      return currentMs === NO_EXPIRY;
    case "xx":
      return currentMs !== NO_EXPIRY;
    case "gt":
      return currentMs !== NO_EXPIRY && nextMs > currentMs;
    default:
      return nextMs < currentMs; // LT. NO_EXPIRY is later than any time.
  }
}

/** Sets the expiry of a field. An expiry in the past removes the field. */
function setExpiry(
  context: DataContext,
  hash: HashOperations,
  name: Bytes,
  field: HashField,
  expireAtMs: number,
): number {
  if (context.isPast(expireAtMs)) {
    hash.remove(name);
    return FIELD_DELETED;
  }
  hash.set(name, field.value, expireAtMs);
  return EXPIRY_SET;
}

/** HPERSIST key FIELDS numfields field [field ...] */
function hpersist(context: DataContext, argv: readonly Bytes[]): Reply {
  const existing = context.read(argv[1], "hash");
  if (existing instanceof ErrorReply) return existing;
  const fields = parseFields(argv, 2);
  if (fields instanceof ErrorReply) return fields;
  if (existing === undefined) return fields.map(() => FIELD_ABSENT);
  const hash = context.edit(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  const replies = fields.map((name) => {
    const field = findField(context, hash, name);
    if (field === undefined) return FIELD_ABSENT;
    if (field.expireAtMs === NO_EXPIRY) return NEVER_EXPIRES;
    hash.set(name, field.value, NO_EXPIRY);
    return EXPIRY_SET;
  });
  context.notifyFields("hpersist", argv[1], fields.filter((_, at) => replies[at] === EXPIRY_SET));
  return replies;
}

/**
 * HTTL key FIELDS numfields field [field ...] and the like. `toReply` converts an expiry to the
 * reply.
 */
function fieldTimes(toReply: (expireAtMs: number, nowMs: number) => number) {
  return (context: DataContext, argv: readonly Bytes[]): Reply => {
    const hash = context.read(argv[1], "hash");
    if (hash instanceof ErrorReply) return hash;
    const fields = parseFields(argv, 2);
    if (fields instanceof ErrorReply) return fields;
    return fields.map((name) => {
      const field = findField(context, hash, name);
      if (field === undefined) return FIELD_ABSENT;
      return field.expireAtMs === NO_EXPIRY
        ? NEVER_EXPIRES
        : toReply(context.wallTimeOf(field.expireAtMs), context.wallMs);
    });
  };
}

const httl = fieldTimes((atMs, nowMs) => Math.max(0, Math.ceil((atMs - nowMs) / 1000)));
const hpttl = fieldTimes((atMs, nowMs) => Math.max(0, atMs - nowMs));
const hexpiretime = fieldTimes((atMs) => Math.ceil(atMs / 1000));
const hpexpiretime = fieldTimes((atMs) => atMs);

/** The traits of a write that changes the expiry of fields, or deletes fields. */
export const CHANGES_EXPIRIES: DataTraits = { keys: FIRST_KEY, rewrite: rewriteExpiries };

/** The commands on the expiry of hash fields. */
export const hashExpireCommands: readonly Command[] = [
  writeCommand("hexpire", -6, hexpire(EX, "hexpire"), CHANGES_EXPIRIES),
  writeCommand("hpexpire", -6, hexpire(PX, "hpexpire"), CHANGES_EXPIRIES),
  writeCommand("hexpireat", -6, hexpire(EXAT, "hexpireat"), CHANGES_EXPIRIES),
  writeCommand("hpexpireat", -6, hexpire(PXAT, "hpexpireat"), CHANGES_EXPIRIES),
  writeCommand("hpersist", -5, hpersist, CHANGES_EXPIRIES),
  readCommand("httl", -5, httl, { keys: FIRST_KEY }),
  readCommand("hpttl", -5, hpttl, { keys: FIRST_KEY }),
  readCommand("hexpiretime", -5, hexpiretime, { keys: FIRST_KEY }),
  readCommand("hpexpiretime", -5, hpexpiretime, { keys: FIRST_KEY }),
];
