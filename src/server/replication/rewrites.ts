import type { Bytes } from "../../base/bytes.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { PairsReply, type Reply, SetReply } from "../../resp/reply.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { StreamId } from "../../storage/streams/id.ts";
import { RETIME_NAME } from "../writes/late_keys.ts";
import { rewrittenExpiries, rewrittenFields, rewrittenSetFields } from "./hash_rewrites.ts";
import {
  rewrittenAdd,
  rewrittenAutoClaim,
  rewrittenClaim,
  rewrittenDeletion,
  rewrittenReadOfGroup,
  rewrittenRelease,
  rewrittenSetId,
  rewrittenTrim,
} from "./stream_rewrites.ts";

export type Commands = readonly (readonly Bytes[])[];

/** Commands of equal effect for a replica; undefined if the keys' new content says it better. */
export type Rewrite = (
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
  changes: Changes,
) => Commands | undefined;

/** What a command has done that neither its reply nor the data show. */
export interface Changes {
  /** Whether no value has changed, but groups of streams and the like. */
  readonly isOfGroups: boolean;
  /** The entries that it has trimmed by DELREF or ACKED. */
  readonly trimmed: readonly StreamId[];
}

/**
 * Commands that depend on nothing but their words and the keys: no time, no chance, and no option
 * that Redis 7.0 lacks. Replicas get them as they are.
 */
const AS_THEY_ARE = (
  "mset msetnx append setrange setbit bitfield incr decr incrby decrby del unlink rename renamenx copy move " +
  "persist flushdb flushall swapdb " +
  "lpush rpush lpushx rpushx lpop rpop linsert lset lrem ltrim lmove rpoplpush " +
  "sadd srem smove sunionstore sinterstore sdiffstore " +
  "zadd zincrby zrem zremrangebyrank zremrangebyscore zremrangebylex zpopmin zpopmax zrangestore geoadd " +
  "hset hsetnx hmset hdel hincrby " +
  "xdel xack xgroup|create xgroup|destroy xgroup|createconsumer xgroup|delconsumer xgroup|setid"
).split(" ");

/** These change no key. */
const FUNCTIONS = ["load", "delete", "flush", "restore"].map((name) => `function|${name}`);

const asItIs: Rewrite = (argv) => [argv];

/** The stream is a part of the state, so the rewrites of a version of the state machine are fixed. */
const REWRITES = new Map<string, Rewrite>([
  ...each([...AS_THEY_ARE, ...FUNCTIONS], asItIs),
  ["set", (argv) => isPlainSet(argv) ? [argv] : undefined],
  ["incrbyfloat", ([, key], reply) => [["SET", key, reply as Bytes, "KEEPTTL"]]],
  ["spop", ([, key], reply) => [["SREM", key, ...textsOf(reply)]]],
  ["blpop", (_, reply) => [["LPOP", textsOf(reply)[0]]]],
  ["brpop", (_, reply) => [["RPOP", textsOf(reply)[0]]]],
  ["blmove", (argv) => [["LMOVE", ...argv.slice(1, 5)]]],
  ["brpoplpush", (argv) => [["RPOPLPUSH", ...argv.slice(1, 3)]]],
  ["bzpopmin", (_, reply) => [["ZREM", ...textsOf(reply).slice(0, 2)]]],
  ["bzpopmax", (_, reply) => [["ZREM", ...textsOf(reply).slice(0, 2)]]],
  ["lmpop", (argv, reply) => poppedSome(argv.slice(1), reply)],
  ["zmpop", (argv, reply) => poppedSome(argv.slice(1), reply)],
  ["blmpop", (argv, reply) => poppedSome(argv.slice(2), reply)],
  ["bzmpop", (argv, reply) => poppedSome(argv.slice(2), reply)],
  ["restore", restored],
  ["hincrbyfloat", incremented],
  ["xadd", rewrittenAdd],
  ["xtrim", rewrittenTrim],
  ["xreadgroup", rewrittenReadOfGroup],
  ["xnack", rewrittenRelease],
  // Redis 7.0 has no place for this.
  ["xcfgset", () => []],
  ["xidmprecord", () => []],
]);

const JSON_WRITES = (
  "set mset merge del forget clear arrappend arrinsert arrpop arrtrim numincrby nummultby strappend toggle"
).split(" ").map((name) => `json.${name}`);

const REWRITES_SINCE_5 = new Map<string, Rewrite>([
  ...REWRITES,
  ...each([...JSON_WRITES, "pfadd", "pfmerge", "pfdebug", "zdiffstore"], asItIs),
  ["bitop", (argv) => /^(and|or|xor|not)$/i.test(argv[1]) ? [argv] : undefined],
  ...each(["zunionstore", "zinterstore"], combined),
  // Elements with equal texts have no defined order.
  [
    "sort",
    (argv) => hasWord(argv, 2, /^by$/i) && hasWord(argv, 2, /^alpha$/i) ? undefined : [argv],
  ],
  // Servers differ in the last digits of distances, and in which of equally near members they take.
  ...each(
    ["geosearchstore", "georadius", "georadiusbymember"],
    (argv) => hasWord(argv, 2, /^(count|storedist|bypolygon)$/i) ? undefined : [argv],
  ),
  // The client's payload may have a form that the replica does not read.
  ["restore", () => undefined],
  ...each(["lmovem", "blmovem"], movedSome),
  ...each(
    ["hexpire", "hpexpire", "hexpireat", "hpexpireat", "hpersist", "hgetex", "hgetdel"],
    rewrittenExpiries,
  ),
  ["hsetex", rewrittenSetFields],
  ["hincrbyfloat", ([, key, field], _, context) => rewrittenFields(context, key, [field])],
  ["xclaim", rewrittenClaim],
  ["xautoclaim", rewrittenAutoClaim],
  ["xsetid", rewrittenSetId],
  ...each(["xdelex", "xackdel"], rewrittenDeletion),
]);

function each(names: readonly string[], rewrite: Rewrite): [string, Rewrite][] {
  return names.map((name) => [name, rewrite]);
}

/** Returns what a replica gets for a command that has changed something here. */
export function rewritten(name: string, ...request: Parameters<Rewrite>): Commands | undefined {
  const [argv, , { version }] = request;
  // It changes how expiries are stored, and not their time of day.
  if (argv[0] === RETIME_NAME && version >= 5) return [];
  // Words that only the log has.
  if (argv[0].charCodeAt(0) === 0) return undefined;
  return (version >= 5 ? REWRITES_SINCE_5 : REWRITES).get(name)?.(...request);
}

/** Whether a command changes the libraries of functions. */
export function isOfFunctions(name: string): boolean {
  return FUNCTIONS.includes(name);
}

/** SET without options that depend on time or on the former value. */
function isPlainSet({ length, 3: option }: readonly Bytes[]): boolean {
  return length === 3 || (length === 4 && option.toLowerCase() === "keepttl");
}

function hasWord(argv: readonly Bytes[], from: number, pattern: RegExp): boolean {
  return argv.some((word, at) => at >= from && pattern.test(word));
}

/** ZUNIONSTORE and ZINTERSTORE. A sum of three scores depends on their order, which servers choose. */
function combined(argv: readonly Bytes[]): Commands | undefined {
  const count = Number(argv[2]);
  const aggregate = argv.slice(3 + count).findLast((word) => /^(sum|min|max|count)$/i.test(word));
  const kind = aggregate?.toLowerCase() ?? "sum";
  const isKnown = !hasWord(argv, 3 + count, /^count$/i);
  return isKnown && (kind !== "sum" || count <= 2) ? [argv] : undefined;
}

/** LMOVEM and BLMOVEM have answered the moved elements in their new order. */
function movedSome(
  [, source, target, from, to]: readonly Bytes[],
  reply: Reply,
  { ops, db }: DataContext,
): Commands | undefined {
  const moved = textsOf(reply);
  // Popping all elements would delete the key and its expiry.
  if (source === target && ops.findWithoutUse(db, source)?.size === moved.length) return undefined;
  return [
    [POPS[from.toLowerCase()], source, String(moved.length)],
    to.toLowerCase() === "left"
      ? ["LPUSH", target, ...moved.toReversed()]
      : ["RPUSH", target, ...moved],
  ];
}

const POPS: Readonly<Record<string, Bytes>> = {
  left: "LPOP",
  right: "RPOP",
  min: "ZPOPMIN",
  max: "ZPOPMAX",
};

/** `numkeys key … LEFT|RIGHT|MIN|MAX …` has answered `[key, elements]`. */
function poppedSome(words: readonly Bytes[], reply: Reply): Commands {
  const [key, elements] = reply as readonly [Bytes, PairsReply | readonly Reply[]];
  const count = elements instanceof PairsReply ? elements.pairs.length : elements.length;
  return [[POPS[words[1 + Number(words[0])].toLowerCase()], key, String(count)]];
}

/** HINCRBYFLOAT as HSET, which would end the field's time to live. */
function incremented(
  [, key, field]: readonly Bytes[],
  reply: Reply,
  { ops, db }: DataContext,
): Commands | undefined {
  const expires = ops.collection(db, key, "hash")?.get(field)?.expireAtMs !== NO_EXPIRY;
  return expires || typeof reply !== "string" ? undefined : [["HSET", key, field, reply]];
}

/** RESTORE with the time of day at which the key expires. */
function restored(argv: readonly Bytes[], _reply: Reply, context: DataContext): Commands {
  const [name, key, ttl, payload, ...options] = argv;
  const { expireAtMs = NO_EXPIRY } = context.ops.findWithoutUse(context.db, key) ?? {};
  if (ttl === "0" || options.some((word) => word.toLowerCase() === "absttl")) return [argv];
  const atMs = Math.floor(context.wallTimeOf(expireAtMs));
  return [[name, key, String(atMs), payload, ...options, "ABSTTL"]];
}

function textsOf(reply: Reply): readonly Bytes[] {
  const items = reply instanceof SetReply ? reply.items : Array.isArray(reply) ? reply : [reply];
  return items.filter((item) => typeof item === "string");
}
