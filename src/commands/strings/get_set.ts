import type { Bytes } from "../../base/bytes.ts";
import {
  ErrorReply,
  OK,
  type Reply,
  SYNTAX_ERROR,
  WRONG_TYPE,
  wrongArity,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { type KeyRecord, NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { CHANGES, type FoundKey, OVERWRITES, READS_AND_WRITES } from "../found_key.ts";
import {
  ALL_KEYS,
  FIRST_KEY,
  ifMissing,
  KEY_VALUE_PAIRS,
  readCommand,
  writeCommand,
} from "../define.ts";
import {
  EX,
  EXAT,
  expireKey,
  type ExpiryUnit,
  parseExpiry,
  PX,
  PXAT,
} from "../keys/expiry_time.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName } from "../parse.ts";
import { compareValue, type Comparison, comparisonOf } from "./compare.ts";
import { lengthOf } from "./parts.ts";
import { type Commands, verbatim } from "../rewrite.ts";

/** The conditions of SET on whether the key exists. */
const NX_OR_XX = /^[nx]x$/i;

/** GET key */
function get(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.find(argv[1]);
  if (record === undefined) return null;
  return record.type === "string" ? record.value : WRONG_TYPE;
}

/**
 * SET key value [NX|XX|IFEQ value|IFNE value|IFDEQ digest|IFDNE digest] [GET]
 * [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL]
 */
function set(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length === 3) {
    overwrite(context, argv[1], argv[2], NO_EXPIRY);
    context.notify("string", "set", argv[1]);
    return OK;
  }
  const options = parseOptions(argv, 3, /* getex */ false);
  if (options instanceof ErrorReply) return options;
  let expireAtMs = NO_EXPIRY;
  if (options.unit !== undefined) {
    const parsed = parseExpiry(options.expiry, options.unit, context, "set");
    if (parsed instanceof ErrorReply) return parsed;
    expireAtMs = parsed;
  }
  const ignoresOldValue = !options.get && !options.keepTtl && options.condition === undefined;
  const record = ignoresOldValue ? undefined : context.find(argv[1]);
  const needsString = options.get || options.operand !== undefined;
  if (needsString && record !== undefined && record.type !== "string") return WRONG_TYPE;
  const oldValueOrOk = options.get ? record?.value ?? null : OK;
  const isMet = meetsCondition(record, options);
  if (isMet instanceof ErrorReply) return isMet;
  if (!isMet) return options.get ? oldValueOrOk : null;
  if (options.keepTtl && record !== undefined) {
    overwrite(context, argv[1], argv[2], record.expireAtMs);
  } else setUntil(context, argv[1], argv[2], expireAtMs);
  context.notify("string", "set", argv[1]);
  if (options.unit !== undefined) notifyExpiry(context, argv[1], expireAtMs);
  return oldValueOrOk;
}

/** The no-op check of SET: its condition is not met, as when another client holds a lock. */
function setNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  if (!argv.some((arg, at) => at > 2 && NX_OR_XX.test(arg))) return undefined;
  const options = parseOptions(argv, 3, /* getex */ false);
  if (options instanceof ErrorReply) return options;
  const { condition, get, unit, expiry } = options;
  if (condition !== "nx" && condition !== "xx") return undefined;
  const record = context.find(argv[1]);
  if (meetsCondition(record, options)) return undefined;
  if (unit !== undefined && parseExpiry(expiry, unit, context, "set") instanceof ErrorReply) {
    return undefined;
  }
  if (!get || record === undefined) return null;
  return record.type === "string" ? record.value : WRONG_TYPE;
}

/** Whether the condition of SET is true for the key. */
function meetsCondition(
  record: KeyRecord | undefined,
  { condition, operand }: StringOptions,
): boolean | ErrorReply {
  if (condition === undefined) return true;
  if (condition === "nx") return record === undefined;
  if (condition === "xx") return record !== undefined;
  return compareValue(record?.value, condition, operand ?? "");
}

/** Whether SET has a comparison, such as IFEQ. */
export function hasComparison(argv: readonly Bytes[]): boolean {
  for (let index = 3; index + 1 < argv.length; index++) {
    if (comparisonOf(optionName(argv[index])) === undefined) continue;
    const options = parseOptions(argv, 3, /* getex */ false);
    return !(options instanceof ErrorReply) && options.operand !== undefined;
  }
  return false;
}

/** Sets a value. If its expiry has already passed, the key is deleted instead. */
export function setUntil(
  context: DataContext,
  key: Bytes,
  value: Bytes,
  expireAtMs: number,
): void {
  if (!context.isPast(expireAtMs)) return overwrite(context, key, value, expireAtMs);
  context.ops.del(context.db, key);
  context.countExpired();
}

/** Sets a value, and sends the events of an overwritten key. */
export function overwrite(
  context: DataContext,
  key: Bytes,
  value: Bytes,
  expireAtMs: number,
): void {
  const oldType = context.typeToOverwrite(key);
  context.ops.set(context.db, key, value, expireAtMs);
  context.notifyOverwritten(key, oldType);
}

/** `setUntil`, which also sends the event. */
function setAndNotify(context: DataContext, key: Bytes, value: Bytes, expireAtMs: number): void {
  setUntil(context, key, value, expireAtMs);
  context.notify("string", "set", key);
}

/** Sends the event of a new expiry, and that of the expired key if the time has already passed. */
function notifyExpiry(context: DataContext, key: Bytes, expireAtMs: number): void {
  context.notify("generic", "expire", key);
  if (context.isPast(expireAtMs)) context.notify("expired", "expired", key);
}

interface StringOptions {
  condition: "nx" | "xx" | Comparison | undefined;
  /** The operand of a comparison. */
  operand: Bytes | undefined;
  get: boolean;
  keepTtl: boolean;
  persist: boolean;
  /** Undefined without an expiry option. */
  unit: ExpiryUnit | undefined;
  expiry: Bytes;
}

/** Parses the options of SET or (`getex`) GETEX from argv[start] on. */
export function parseOptions(
  argv: readonly Bytes[],
  start: number,
  getex: boolean,
): StringOptions | ErrorReply {
  const options: StringOptions = {
    condition: undefined,
    operand: undefined,
    get: false,
    keepTtl: false,
    persist: false,
    unit: undefined,
    expiry: "",
  };
  for (const parser = new OptionParser(argv, start); !parser.isDone;) {
    const name = parser.takeName();
    const unit = expiryUnit(name);
    if (unit !== undefined) {
      const hasOtherUnit = options.unit !== undefined && options.unit !== unit;
      if (hasOtherUnit || options.keepTtl || options.persist || parser.isDone) return SYNTAX_ERROR;
      options.unit = unit;
      options.expiry = parser.take();
    } else if (getex) {
      if (name !== "persist" || options.unit !== undefined) return SYNTAX_ERROR;
      options.persist = true;
    } else if (comparisonOf(name) !== undefined) {
      const hasOtherCondition = options.condition !== undefined && options.condition !== name;
      if (hasOtherCondition || parser.isDone) return SYNTAX_ERROR;
      options.condition = comparisonOf(name);
      options.operand = parser.take();
    } else if (!parseSetFlag(name, options)) return SYNTAX_ERROR;
  }
  return options;
}

/** Stores an option of SET. Returns false when it is unknown or conflicts with earlier options. */
function parseSetFlag(name: string, options: StringOptions): boolean {
  switch (name) {
    case "nx":
    case "xx":
      if (options.condition !== undefined && options.condition !== name) return false;
      options.condition = name;
      return true;
    case "get":
      options.get = true;
      return true;
    case "keepttl":
      options.keepTtl = true;
      return options.unit === undefined;
    default:
      return false;
  }
}

function expiryUnit(name: string): ExpiryUnit | undefined {
  switch (name) {
    case "ex":
      return EX;
    case "px":
      return PX;
    case "exat":
      return EXAT;
    case "pxat":
      return PXAT;
    default:
      return undefined;
  }
}

/** The key of the request. SET reads it only with the option GET. */
function setKeys(argv: readonly Bytes[]): readonly FoundKey[] {
  const names = argv.slice(3).map(optionName);
  if (names.includes("get")) return [{ key: argv[1], flags: READS_AND_WRITES }];
  const comparesValue = names.some((name) => comparisonOf(name) !== undefined);
  return [{ key: argv[1], flags: comparesValue ? CHANGES : OVERWRITES }];
}

/** SETNX key value */
function setnx(context: DataContext, argv: readonly Bytes[]): Reply {
  if (context.find(argv[1]) !== undefined) return 0;
  context.ops.set(context.db, argv[1], argv[2], NO_EXPIRY);
  context.notify("string", "set", argv[1]);
  return 1;
}

/** The no-op check of SETNX and MSETNX: one of the keys already exists. */
function setnxNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  if (argv.length % 2 === 0) return undefined;
  for (let i = 1; i < argv.length; i += 2) if (context.find(argv[i]) !== undefined) return 0;
  return undefined;
}

/** SETEX key seconds value */
function setex(context: DataContext, argv: readonly Bytes[]): Reply {
  return setWithExpiry(context, argv, EX, "setex");
}

/** PSETEX key milliseconds value */
function psetex(context: DataContext, argv: readonly Bytes[]): Reply {
  return setWithExpiry(context, argv, PX, "psetex");
}

function setWithExpiry(
  context: DataContext,
  argv: readonly Bytes[],
  unit: ExpiryUnit,
  command: string,
): Reply {
  const expireAtMs = parseExpiry(argv[2], unit, context, command);
  if (expireAtMs instanceof ErrorReply) return expireAtMs;
  setAndNotify(context, argv[1], argv[3], expireAtMs);
  notifyExpiry(context, argv[1], expireAtMs);
  return OK;
}

/** GETSET key value */
function getset(context: DataContext, argv: readonly Bytes[]): Reply {
  const oldValue = get(context, argv);
  if (oldValue === WRONG_TYPE) return oldValue;
  overwrite(context, argv[1], argv[2], NO_EXPIRY);
  context.notify("string", "set", argv[1]);
  return oldValue;
}

/** GETDEL key */
function getdel(context: DataContext, argv: readonly Bytes[]): Reply {
  const oldValue = get(context, argv);
  if (oldValue !== null && oldValue !== WRONG_TYPE) {
    context.ops.del(context.db, argv[1]);
    context.notify("generic", "del", argv[1]);
  }
  return oldValue;
}

/** GETEX key [EX s|PX ms|EXAT s|PXAT ms|PERSIST] */
function getex(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseOptions(argv, 2, /* getex */ true);
  if (options instanceof ErrorReply) return options;
  const record = context.find(argv[1]);
  if (record === undefined) return null;
  if (record.type !== "string") return WRONG_TYPE;
  // Read the value before any change, because assembling a long string may exceed the memory limit.
  const value = context.version >= SINCE.refusalBeforeChanges ? record.value : undefined;
  if (options.unit !== undefined) {
    const expireAtMs = parseExpiry(options.expiry, options.unit, context, "getex");
    if (expireAtMs instanceof ErrorReply) return expireAtMs;
    expireKey(context, argv[1], expireAtMs);
  } else if (options.persist && record.expireAtMs !== NO_EXPIRY) {
    context.ops.setExpiry(context.db, argv[1], NO_EXPIRY);
    context.notify("generic", "persist", argv[1]);
  }
  return value ?? record.value;
}

/** The no-op check of GETEX: the request has no option, so it only reads. */
function getexNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  return argv.length === 2 ? get(context, argv) : undefined;
}

/** MGET key [key ...] */
function mget(context: DataContext, argv: readonly Bytes[]): Reply {
  const values: Reply[] = [];
  // Assemble a long string from its parts only once, even if its key is named several times.
  let assembled: Map<Bytes, Bytes> | undefined;
  for (let index = 1; index < argv.length; index++) {
    const key = argv[index];
    const record = context.find(key);
    if (record !== undefined) context.chargeReply(lengthOf(record));
    if (record?.long !== undefined) {
      assembled ??= new Map();
      values.push(assembled.getOrInsertComputed(key, () => record.value));
      continue;
    }
    values.push(record !== undefined && record.type === "string" ? record.value : null);
  }
  return values;
}

/** MSET key value [key value ...] */
function mset(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length % 2 === 0) return wrongArity("mset");
  setPairs(context, argv);
  return OK;
}

/** MSETNX key value [key value ...] */
function msetnx(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length % 2 === 0) return wrongArity("msetnx");
  for (let index = 1; index < argv.length; index += 2) {
    if (context.find(argv[index]) !== undefined) return 0;
  }
  setPairs(context, argv);
  return 1;
}

function setPairs(context: DataContext, argv: readonly Bytes[]): void {
  const pairs: [Bytes, Bytes][] = [];
  for (let index = 1; index < argv.length; index += 2) pairs.push([argv[index], argv[index + 1]]);
  if (context.notifier === undefined) return context.ops.mset(context.db, pairs);
  const types = new Map(pairs.map(([key]) => [key, context.typeToOverwrite(key)]));
  context.ops.mset(context.db, pairs);
  for (const [key] of pairs) {
    context.notifyOverwritten(key, types.get(key));
    context.notify("string", "set", key);
    // If the key is repeated, its next pair overwrites a string.
    types.set(key, "string");
  }
}

/** SET is replicated verbatim unless an option depends on time or on the previous value. */
function rewriteSet(argv: readonly Bytes[]): Commands | undefined {
  const isPlain = argv.length === 3 || (argv.length === 4 && argv[3].toLowerCase() === "keepttl");
  return isPlain ? [argv] : undefined;
}

/** The commands on whole string values. */
export const stringCommands: readonly Command[] = [
  readCommand("get", 2, get, { keys: FIRST_KEY }),
  writeCommand("set", -3, set, {
    keys: FIRST_KEY,
    denyOom: true,
    rewrite: rewriteSet,
    noopReply: setNoop,
    keysAndFlags: setKeys,
  }),
  writeCommand("setnx", 3, setnx, {
    keys: FIRST_KEY,
    denyOom: true,
    noopReply: setnxNoop,
  }),
  writeCommand("setex", 4, setex, { keys: FIRST_KEY, denyOom: true }),
  writeCommand("psetex", 4, psetex, { keys: FIRST_KEY, denyOom: true }),
  writeCommand("getset", 3, getset, { keys: FIRST_KEY, denyOom: true }),
  writeCommand("getdel", 2, getdel, { keys: FIRST_KEY, noopReply: ifMissing(null) }),
  writeCommand("getex", -2, getex, {
    keys: FIRST_KEY,
    changesExpiryOnly: true,
    noopReply: getexNoop,
  }),
  readCommand("mget", -2, mget, { keys: ALL_KEYS }),
  writeCommand("mset", -3, mset, { keys: KEY_VALUE_PAIRS, denyOom: true, rewrite: verbatim }),
  writeCommand("msetnx", -3, msetnx, {
    keys: KEY_VALUE_PAIRS,
    denyOom: true,
    rewrite: verbatim,
    noopReply: setnxNoop,
  }),
];
