import type { Bytes } from "../../base/bytes.ts";
import { addInt64, parseInt64 } from "../../base/int64.ts";
import {
  err,
  ErrorReply,
  MapReply,
  NOT_FLOAT,
  NOT_INTEGER,
  OK,
  type Reply,
  wrongArity,
} from "../../resp/reply.ts";
import type { HashOperations } from "../../storage/collections/types.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { ADDS_TO_KEY, CHANGES_KEY, FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import { formatLongDouble } from "../numbers/format_float.ts";
import { NOT_FINITE, OVERFLOW } from "../strings/numbers.ts";
import { findField, livingFields } from "./living_field.ts";
import { addLongDoubles, isInfinite, parseLongDouble, ZERO } from "../numbers/long_double.ts";
import { rewriteIncrement } from "./rewrites.ts";

const HASH_NOT_INTEGER = err("hash value is not an integer");
const HASH_NOT_FLOAT = err("hash value is not a float");
const INFINITE_VALUE = err("value is NaN or Infinity");
const EMPTY_MAP = new MapReply([]);

/** HSET key field value [field value ...] */
function hset(context: DataContext, argv: readonly Bytes[]): Reply {
  return setFields(context, argv, "hset");
}

/** HMSET key field value [field value ...] */
function hmset(context: DataContext, argv: readonly Bytes[]): Reply {
  const reply = setFields(context, argv, "hmset");
  return reply instanceof ErrorReply ? reply : OK;
}

function setFields(
  context: DataContext,
  argv: readonly Bytes[],
  command: string,
): number | ErrorReply {
  if (argv.length % 2 !== 0) return wrongArity(command);
  const hash = context.edit(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  const created = setAll(context, hash, argv);
  if (context.notifier !== undefined) {
    context.notifyFields("hset", argv[1], argv.filter((_, at) => at > 0 && at % 2 === 0));
  }
  return created;
}

/** Returns the number of new fields. */
function setAll(context: DataContext, hash: HashOperations, argv: readonly Bytes[]): number {
  let created = 0;
  for (let index = 2; index < argv.length; index += 2) {
    // A field that has expired and is not deleted yet counts as new.
    const isMissing = hash.nextExpiryMs !== NO_EXPIRY &&
      findField(context, hash, argv[index]) === undefined;
    if (hash.set(argv[index], argv[index + 1], NO_EXPIRY) || isMissing) created++;
  }
  return created;
}

/** HSETNX key field value */
function hsetnx(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.edit(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  if (findField(context, hash, argv[2]) !== undefined) return 0;
  hash.set(argv[2], argv[3], NO_EXPIRY);
  context.notifyFields("hset", argv[1], [argv[2]]);
  return 1;
}

/** The no-op check of HSETNX: the field already exists. */
function hsetnxNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  return findField(context, hash, argv[2]) === undefined ? undefined : 0;
}

/** HGET key field */
function hget(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  return findField(context, hash, argv[2])?.value ?? null;
}

/** HMGET key field [field ...] */
function hmget(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  return argv.slice(2).map((name) => {
    const field = findField(context, hash, name);
    return field === undefined ? null : context.chargeLongText(field.value);
  });
}

/** HDEL key field [field ...] */
function hdel(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.edit(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  const removed: Bytes[] = [];
  for (let index = 2; index < argv.length && hash.size > 0; index++) {
    const isAlive = findField(context, hash, argv[index]) !== undefined;
    if (hash.remove(argv[index]) && isAlive) removed.push(argv[index]);
  }
  context.notifyFields("hdel", argv[1], removed);
  if (removed.length > 0 && hash.size === 0) context.notify("generic", "del", argv[1]);
  return removed.length;
}

/** The no-op check of HDEL: none of the fields exists. */
function hdelNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  for (let i = 2; i < argv.length; i++) if (hash?.get(argv[i]) !== undefined) return undefined;
  return 0;
}

/** HEXISTS key field */
function hexists(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  return findField(context, hash, argv[2]) === undefined ? 0 : 1;
}

/** HLEN key */
function hlen(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  return hash === undefined ? 0 : context.livingSize(hash);
}

/** HSTRLEN key field */
function hstrlen(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  return findField(context, hash, argv[2])?.value.length ?? 0;
}

/** HKEYS key */
function hkeys(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  return hash === undefined ? [] : livingFields(context, hash, "names");
}

/** HVALS key */
function hvals(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  return hash === undefined ? [] : livingFields(context, hash, "values");
}

/** HGETALL key */
function hgetall(context: DataContext, argv: readonly Bytes[]): Reply {
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  return hash === undefined ? EMPTY_MAP : livingFields(context, hash, "both");
}

/** HINCRBY key field increment */
function hincrby(context: DataContext, argv: readonly Bytes[]): Reply {
  const delta = parseInt64(argv[3]);
  if (delta === undefined) return NOT_INTEGER;
  const hash = context.edit(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  const field = findField(context, hash, argv[2]);
  const value = field === undefined ? 0 : parseInt64(field.value);
  if (value === undefined) return HASH_NOT_INTEGER;
  const sum = addInt64(value, delta);
  if (sum === undefined) return OVERFLOW;
  hash.set(argv[2], String(sum), field?.expireAtMs ?? NO_EXPIRY);
  context.notifyFields("hincrby", argv[1], [argv[2]]);
  return sum;
}

/** HINCRBYFLOAT key field increment */
function hincrbyfloat(context: DataContext, argv: readonly Bytes[]): Reply {
  const delta = parseLongDouble(argv[3]);
  if (delta === undefined) return NOT_FLOAT;
  if (isInfinite(delta)) return INFINITE_VALUE;
  const hash = context.edit(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  const field = findField(context, hash, argv[2]);
  const value = field === undefined ? ZERO : parseLongDouble(field.value);
  if (value === undefined) return HASH_NOT_FLOAT;
  const sum = addLongDoubles(value, delta);
  if (sum === undefined) return NOT_FINITE;
  const text = formatLongDouble(sum);
  hash.set(argv[2], text, field?.expireAtMs ?? NO_EXPIRY);
  context.notifyFields("hincrbyfloat", argv[1], [argv[2]]);
  return text;
}

/** The commands on hashes, except iteration and field expiry. */
export const hashCommands: readonly Command[] = [
  writeCommand("hset", -4, hset, ADDS_TO_KEY),
  writeCommand("hmset", -4, hmset, ADDS_TO_KEY),
  writeCommand("hsetnx", 4, hsetnx, { ...ADDS_TO_KEY, noopReply: hsetnxNoop }),
  readCommand("hget", 3, hget, { keys: FIRST_KEY }),
  readCommand("hmget", -3, hmget, { keys: FIRST_KEY }),
  writeCommand("hdel", -3, hdel, { ...CHANGES_KEY, noopReply: hdelNoop }),
  readCommand("hexists", 3, hexists, { keys: FIRST_KEY }),
  readCommand("hlen", 2, hlen, { keys: FIRST_KEY }),
  readCommand("hstrlen", 3, hstrlen, { keys: FIRST_KEY }),
  readCommand("hkeys", 2, hkeys, { keys: FIRST_KEY }),
  readCommand("hvals", 2, hvals, { keys: FIRST_KEY }),
  readCommand("hgetall", 2, hgetall, { keys: FIRST_KEY }),
  writeCommand("hincrby", 4, hincrby, ADDS_TO_KEY),
  writeCommand("hincrbyfloat", 4, hincrbyfloat, {
    keys: FIRST_KEY,
    denyOom: true,
    rewrite: rewriteIncrement,
  }),
];
