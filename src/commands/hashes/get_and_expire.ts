import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, wrongArity } from "../../resp/reply.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, writeCommand } from "../define.ts";
import { EXPIRY_UNITS } from "../keys/expiry_time.ts";
import {
  CHANGES_EXPIRIES,
  MISSING_FIELDS,
  parseFieldExpiry,
  parseFields,
  REPEATED_FIELDS,
  unknownArgument,
  WRONG_ARGUMENT_COUNT,
} from "./expire.ts";
import { findField } from "./living_field.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { rewriteSetFields } from "./rewrites.ts";

const ONE_OF_GETEX = err("Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified");
const ONE_OF_SETEX = err("Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified");
const ONE_CONDITION = err("Only one of FXX or FNX arguments can be specified");
export const BAD_COUNT = err("invalid number of fields");
const ONE_KEY_CONDITION = err("Only one of NX or XX arguments can be specified");
export const MISSING_TIME = err("missing expire time");

/** HGETDEL key FIELDS numfields field [field ...] */
function hgetdel(context: DataContext, argv: readonly Bytes[]): Reply {
  const existing = context.read(argv[1], "hash");
  if (existing instanceof ErrorReply) return existing;
  const fields = parseFields(argv, 2);
  if (fields instanceof ErrorReply) return fields;
  if (existing === undefined) return fields.map(() => null);
  const hash = context.edit(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  const removed: Bytes[] = [];
  const values = fields.map((name) => {
    const field = findField(context, hash, name);
    if (field === undefined) return null;
    const value = context.chargeLongText(field.value);
    hash.remove(name);
    removed.push(name);
    return value;
  });
  context.notifyFields("hdel", argv[1], removed);
  if (removed.length > 0 && hash.size === 0) context.notify("generic", "del", argv[1]);
  return values;
}

/** The no-op check of HGETDEL: none of the fields exists. */
function hgetdelNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  const fields = parseFields(argv, 2);
  if (fields instanceof ErrorReply) return fields;
  // A field that has expired counts as present, because the command deletes it.
  return fields.some((name) => hash?.get(name) !== undefined) ? undefined : fields.map(() => null);
}

interface Options {
  /** Undefined without such an option. */
  expireAtMs: number | undefined;
  /** Whether the option without a time was given: PERSIST for HGETEX, KEEPTTL for HSETEX. */
  hasTimelessOption: boolean;
  condition: "fnx" | "fxx" | undefined;
  /** Valkey's condition on whether the key exists. */
  keyCondition: "nx" | "xx" | undefined;
  /** The arguments after the number of fields. */
  fields: readonly Bytes[] | undefined;
}

/** Parses the options of HGETEX or HSETEX in any order. */
export function parseOptions(
  context: DataContext,
  argv: readonly Bytes[],
  command: string,
  isSetEx: boolean,
): Options | ErrorReply {
  const options: Options = {
    expireAtMs: undefined,
    hasTimelessOption: false,
    condition: undefined,
    keyCondition: undefined,
    fields: undefined,
  };
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    const { word } = parser;
    const name = parser.takeName();
    const unit = EXPIRY_UNITS.get(name);
    if (unit !== undefined || name === (isSetEx ? "keepttl" : "persist")) {
      if (options.hasTimelessOption || options.expireAtMs !== undefined) {
        return isSetEx ? ONE_OF_SETEX : ONE_OF_GETEX;
      }
      if (unit === undefined) {
        options.hasTimelessOption = true;
        continue;
      }
      if (parser.isDone) return MISSING_TIME;
      const expireAtMs = parseFieldExpiry(context, parser.take(), unit, command);
      if (expireAtMs instanceof ErrorReply) return expireAtMs;
      options.expireAtMs = expireAtMs;
    } else if (isSetEx && (name === "fnx" || name === "fxx")) {
      if (options.condition !== undefined) return ONE_CONDITION;
      options.condition = name;
    } else if (isSetEx && (name === "nx" || name === "xx")) {
      if (options.keyCondition !== undefined) return ONE_KEY_CONDITION;
      options.keyCondition = name;
    } else if (name === "fields") {
      if (options.fields !== undefined) return REPEATED_FIELDS;
      if (parser.isDone) return wrongArity(command);
      const count = parseOffset(parser.take());
      if (count === undefined || count < 1 || count >= 2 ** 31) return BAD_COUNT;
      const argumentCount = count * (isSetEx ? 2 : 1);
      if (argumentCount > parser.remaining) return WRONG_ARGUMENT_COUNT;
      options.fields = parser.takeMany(argumentCount);
    } else return unknownArgument(word);
  }
  return options.fields === undefined ? MISSING_FIELDS : options;
}

/** HGETEX key [EX s|PX ms|EXAT s|PXAT ms|PERSIST] FIELDS numfields field [field ...] */
function hgetex(context: DataContext, argv: readonly Bytes[]): Reply {
  const existing = context.read(argv[1], "hash");
  if (existing instanceof ErrorReply) return existing;
  const options = parseOptions(context, argv, "hgetex", /* isSetEx */ false);
  if (options instanceof ErrorReply) return options;
  const { fields = [], expireAtMs, hasTimelessOption: persists } = options;
  if (existing === undefined) return fields.map(() => null);
  const hash = context.edit(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  const isPast = expireAtMs !== undefined && context.isPast(expireAtMs);
  const changed: Bytes[] = [];
  const values = fields.map((name) => {
    const field = findField(context, hash, name);
    if (field === undefined) return null;
    const value = context.chargeLongText(field.value);
    const losesExpiry = persists && field.expireAtMs !== NO_EXPIRY;
    if (expireAtMs === undefined && !losesExpiry) return value;
    if (isPast) hash.remove(name);
    else hash.set(name, value, expireAtMs ?? NO_EXPIRY);
    changed.push(name);
    return value;
  });
  const expiryEvent = persists ? "hpersist" : "hexpire";
  context.notifyFields(isPast ? "hdel" : expiryEvent, argv[1], changed);
  if (hash.size === 0) context.notify("generic", "del", argv[1]);
  return values;
}

/**
 * HSETEX key [NX|XX] [FNX|FXX] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL]
 * FIELDS numfields field value [field value ...]
 */
function hsetex(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseOptions(context, argv, "hsetex", /* isSetEx */ true);
  if (options instanceof ErrorReply) return options;
  const hash = context.edit(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  const { fields = [], expireAtMs, hasTimelessOption: keepsTtl, condition, keyCondition } = options;
  if (keyCondition === "xx" && hash.size === 0) return 0;
  if (keyCondition === "nx" && hash.size > 0) return 0;
  for (let at = 0; condition !== undefined && at < fields.length; at += 2) {
    const exists = findField(context, hash, fields[at]) !== undefined;
    if (exists !== (condition === "fxx")) return 0;
  }
  const isPast = expireAtMs !== undefined && context.isPast(expireAtMs);
  for (let at = 0; at < fields.length; at += 2) {
    const keptExpiryMs = keepsTtl ? findField(context, hash, fields[at])?.expireAtMs : undefined;
    if (isPast) hash.remove(fields[at]);
    else hash.set(fields[at], fields[at + 1], expireAtMs ?? keptExpiryMs ?? NO_EXPIRY);
  }
  const names = fields.filter((_, at) => at % 2 === 0);
  context.notifyFields("hset", argv[1], names);
  if (expireAtMs !== undefined) context.notifyFields(isPast ? "hdel" : "hexpire", argv[1], names);
  if (hash.size === 0) context.notify("generic", "del", argv[1]);
  return 1;
}

/** The commands that get or set fields together with their expiry. */
export const hashGetSetCommands: readonly Command[] = [
  writeCommand("hgetdel", -5, hgetdel, { ...CHANGES_EXPIRIES, noopReply: hgetdelNoop }),
  writeCommand("hgetex", -5, hgetex, CHANGES_EXPIRIES),
  writeCommand("hsetex", -6, hsetex, { keys: FIRST_KEY, denyOom: true, rewrite: rewriteSetFields }),
];
