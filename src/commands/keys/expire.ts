import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply } from "../../resp/reply.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command, DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { CHANGES_KEY, type DataRun, FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import {
  EX,
  EXAT,
  expireKey,
  EXPIRY_MS_MAX,
  expiryTimeMs,
  type ExpiryUnit,
  invalidExpireTime,
  PX,
  PXAT,
} from "./expiry_time.ts";
import { errQuoting, quoted } from "../help.ts";
import { OptionParser } from "../option_parser.ts";

const NX_CONFLICT = err("NX and XX, GT or LT options at the same time are not compatible");
const GT_LT_CONFLICT = err("GT and LT options at the same time are not compatible");

/**
 * EXPIRE key seconds [NX|XX|GT|LT], and the same with another unit: PEXPIRE (milliseconds),
 * EXPIREAT (Unix time in seconds) and PEXPIREAT (Unix time in milliseconds).
 */
function expire(
  context: DataContext,
  argv: readonly Bytes[],
  unit: ExpiryUnit,
  command: string,
): Reply {
  const condition = argv.length > 3 ? parseCondition(argv) : NO_CONDITION;
  if (condition instanceof ErrorReply) return condition;
  const value = parseInt64(argv[2]);
  if (value === undefined) return NOT_INTEGER;
  const expireAtMs = expiryTimeMs(value, unit, context);
  if (expireAtMs === undefined) return invalidExpireTime(command);
  const record = context.find(argv[1]);
  if (record === undefined) return 0;
  const current = context.wallTimeOf(record.expireAtMs);
  if (!isMet(condition, context.wallTimeOf(expireAtMs), current)) return 0;
  expireKey(context, argv[1], expireAtMs);
  return 1;
}

interface Condition {
  nx: boolean;
  xx: boolean;
  gt: boolean;
  lt: boolean;
}

const NO_CONDITION: Readonly<Condition> = { nx: false, xx: false, gt: false, lt: false };

function parseCondition(argv: readonly Bytes[]): Condition | ErrorReply {
  const condition: Condition = { ...NO_CONDITION };
  for (const parser = new OptionParser(argv, 3); !parser.isDone;) {
    if (parser.accept("nx")) condition.nx = true;
    else if (parser.accept("xx")) condition.xx = true;
    else if (parser.accept("gt")) condition.gt = true;
    else if (parser.accept("lt")) condition.lt = true;
    else return errQuoting(`Unsupported option ${quoted(parser.word)}`);
  }
  if (condition.nx && (condition.xx || condition.gt || condition.lt)) return NX_CONFLICT;
  return condition.gt && condition.lt ? GT_LT_CONFLICT : condition;
}

/** Whether the condition allows a change from `currentMs` (NO_EXPIRY: never) to `nextMs`. */
function isMet(condition: Readonly<Condition>, nextMs: number, currentMs: number): boolean {
  if (condition.nx && currentMs !== NO_EXPIRY) return false;
  if (condition.xx && currentMs === NO_EXPIRY) return false;
  if (condition.gt && nextMs <= currentMs) return false;
  return !(condition.lt && nextMs >= currentMs);
}

/** TTL key */
function ttl(context: DataContext, argv: readonly Bytes[]): Reply {
  return toSeconds(remainingMs(context, argv[1]));
}

/** PTTL key */
function pttl(context: DataContext, argv: readonly Bytes[]): Reply {
  return remainingMs(context, argv[1]);
}

/** EXPIRETIME key */
function expiretime(context: DataContext, argv: readonly Bytes[]): Reply {
  return toSeconds(expiryOf(context, argv[1]));
}

/** PEXPIRETIME key */
function pexpiretime(context: DataContext, argv: readonly Bytes[]): Reply {
  return expiryOf(context, argv[1]);
}

/** The Unix time in milliseconds when a key expires; -1: never, -2: the key does not exist. */
function expiryOf(context: DataContext, key: Bytes): number {
  const record = context.findWithoutUse(key);
  if (record === undefined) return -2;
  if (record.expireAtMs === NO_EXPIRY) return -1;
  return Math.min(EXPIRY_MS_MAX, context.wallTimeOf(record.expireAtMs));
}

function remainingMs(context: DataContext, key: Bytes): number {
  const wallMs = expiryOf(context, key);
  return wallMs < 0 ? wallMs : Math.max(0, wallMs - context.wallMs);
}

/** Converts to seconds, rounded as in Redis. Negative replies stay unchanged. */
function toSeconds(milliseconds: number): number {
  return milliseconds < 0 ? milliseconds : Math.floor((milliseconds + 500) / 1000);
}

/** PERSIST key */
function persist(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.find(argv[1]);
  if (record === undefined || record.expireAtMs === NO_EXPIRY) return 0;
  context.ops.setExpiry(context.db, argv[1], NO_EXPIRY);
  context.notify("generic", "persist", argv[1]);
  return 1;
}

/** The no-op check of PERSIST: the key has no expiry. */
function persistNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  return (context.find(argv[1])?.expireAtMs ?? NO_EXPIRY) === NO_EXPIRY ? 0 : undefined;
}

/** Defines EXPIRE or a variant of it. A request for a missing key is a no-op. */
function expireCommand(name: string, unit: ExpiryUnit): DataCommand {
  const run: DataRun = (context, argv) => expire(context, argv, unit, name);
  return writeCommand(name, -3, run, {
    keys: FIRST_KEY,
    changesExpiryOnly: true,
    noopReply: (context, argv) =>
      context.find(argv[1]) === undefined ? run(context, argv) : undefined,
  });
}

/** The commands on the expiry of keys. */
export const expireCommands: readonly Command[] = [
  expireCommand("expire", EX),
  expireCommand("pexpire", PX),
  expireCommand("expireat", EXAT),
  expireCommand("pexpireat", PXAT),
  readCommand("ttl", 2, ttl, { keys: FIRST_KEY }),
  readCommand("pttl", 2, pttl, { keys: FIRST_KEY }),
  readCommand("expiretime", 2, expiretime, { keys: FIRST_KEY }),
  readCommand("pexpiretime", 2, pexpiretime, { keys: FIRST_KEY }),
  writeCommand("persist", 2, persist, { ...CHANGES_KEY, noopReply: persistNoop }),
];
