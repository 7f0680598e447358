import { createHash } from "node:crypto";
import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import { DEFECT_KEY } from "./commands.ts";
import { JSON_READS, jsonCommand } from "./json_commands.ts";
import { LARGE_LETTERS, largeCommand } from "./large_values.ts";
import {
  ARRAY_READS,
  arrayCommand,
  SERIES_READS,
  seriesCommand,
  SKETCH_READS,
  sketchCommand,
} from "./type_commands.ts";
import { sizedScript } from "./sized_scripts.ts";

/**
 * The letters of keys: list, hash, set, sorted set, stream, bits, HyperLogLog, number, JSON, time
 * series, array, sketch.
 */
const TYPE_LETTERS = ["l", "h", "s", "z", "x", "x", "b", "p", "n", "j", "t", "r", "e"];
/**
 * All keys of the _free_ databases, which the reference does not model (oracle/free_databases.ts).
 */
export const FREE_KEYS: readonly Bytes[] = [...new Set(TYPE_LETTERS)]
  .flatMap((letter) => [`${letter}0`, `${letter}1`]);
const EXPIRE_ALL = "for _,k in ipairs(KEYS) do redis.call('PEXPIRE',k,ARGV[1]) end";
const EXPIRE_ALL_AT = "local t=redis.call('TIME') local at=t[1]*1000+t[2]/1000+ARGV[1] " +
  "for _,k in ipairs(KEYS) do redis.call('PEXPIREAT',k,at) " +
  "redis.pcall('HPEXPIREAT',k,at-50,'FIELDS','1','e2') end";
const CALL = "return redis.pcall(unpack(ARGV))";
const CALL_MANY = "for _,c in ipairs(ARGV) do local w={} " +
  "for x in c:gmatch('%S+') do w[#w+1]=x end redis.pcall(unpack(w)) end";
const CALL_SHA = createHash("sha1").update(CALL).digest("hex");
const CALL_LIBRARY = "#!lua name=free\n" +
  "redis.register_function('call', function(keys, argv) return redis.pcall(unpack(argv)) end)";
/** Parts of names and options by which a command that may block is recognized. */
export const BLOCKING_NAMES: readonly string[] = [
  "BLPOP",
  "BRPOP",
  "BLMOVE",
  "BLMPOP",
  "BZPOP",
  "BZMPOP",
  "BLOCK",
  "XREAD",
];
const GROUPS = ["g0", "g1"];
/** Reads that a script calls, so that the digest has their replies. "|" separates arguments. */
const READS: Readonly<Record<string, readonly string[]>> = {
  l: ["LRANGE|1|4", "LINDEX|-2", "LPOS|e3", "LLEN"],
  h: ["HGETALL", "HGET|e3", "HSCAN|0|COUNT|3", "HPTTL|FIELDS|1|e2", "HLEN", "HRANDFIELD"],
  s: ["SMEMBERS", "SISMEMBER|e3", "SSCAN|0|COUNT|3", "SCARD", "SRANDMEMBER|2"],
  z: [
    "ZRANGE|1|4|WITHSCORES",
    "ZRANK|e3",
    "ZCOUNT|2|(5",
    "ZRANGEBYSCORE|-inf|4",
    "ZREVRANGE|0|2",
    "ZSCAN|0|COUNT|3",
    "ZSCORE|e2",
    "ZRANDMEMBER|2",
  ],
  x: [
    "XRANGE|-|+|COUNT|5",
    "XREVRANGE|+|-|COUNT|3",
    "XLEN",
    "XINFO|STREAM",
    "XPENDING|g0",
    "XPENDING|g1|-|+|9",
    "XINFO|GROUPS",
  ],
  b: ["BITCOUNT", "BITPOS|1", "GETRANGE|2|9", "GETBIT|11"],
  p: ["PFCOUNT"],
  n: ["GET", "STRLEN"],
  j: JSON_READS,
  t: SERIES_READS,
  r: ARRAY_READS,
  e: SKETCH_READS,
};

/** The letter of the keys that most commands of a run use. */
export function drawFocus(random: Prng): string {
  return random.pick(TYPE_LETTERS);
}

/** A write to a free database, where no reference needs to know its effect. */
export function freeCommand(random: Prng, db: number, focus: string): Bytes[] {
  const letter = random.next() < 0.6 ? focus : drawFocus(random);
  const at = random.below(2);
  const key = `${letter}${at}`;
  const other = random.next() < 0.01 ? DEFECT_KEY : `${letter}${1 - at}`;
  // The thresholds are cumulative. Commands on elements take the rest.
  const chance = random.next();
  if (chance < 0.13) return wholeKeyCommand(random, db, key, other);
  if (chance < 0.28) return readingScript(random, letter, key);
  if (chance < 0.34) return fillingScript(random, letter, key);
  if (chance < 0.35) return sizedScript(random, key);
  if (chance < 0.37) return repeatingScript(random, letter, key, other);
  if (chance < 0.38) return blockingCommand(random, key, other);
  if (chance < 0.42) {
    return storedScriptCommand(random, key, elementCommand(random, letter, key, other));
  }
  if (chance < 0.52) return batchScript(random, letter, key, other);
  if (chance < 0.72 && LARGE_LETTERS.includes(letter)) return largeCommand(random, letter, key);
  return elementCommand(random, letter, key, other);
}

/** A transaction. Its reads may use randomness too, and it may select another database. */
export function freeTransaction(random: Prng, db: number, focus: string): Bytes[][] {
  const queue: Bytes[][] = [];
  for (let left = 1 + random.below(5); left > 0; left--) {
    let letter = focus;
    if (random.next() >= 0.5) letter = random.next() < 0.5 ? "s" : drawFocus(random);
    const at = random.below(2);
    const key = `${letter}${at}`;
    const other = `${letter}${1 - at}`;
    const chance = random.next();
    if (chance < 0.3) queue.push(directRead(random, letter, key));
    else if (chance < 0.4) queue.push(["SRANDMEMBER", "s0"], ["SPOP", "s0"]);
    else if (chance < 0.5) {
      queue.push(["SELECT", String(random.next() < 0.5 ? db : otherFreeDb(db))]);
    } else if (chance < 0.6) queue.push(blockingCommand(random, key, other));
    else queue.push(elementCommand(random, letter, key, other));
  }
  return [["MULTI"], ...queue, ["EXEC"]];
}

/** The free databases are 2 and 3. */
function otherFreeDb(db: number): number {
  return db === 2 ? 3 : 2;
}

/** Commands on whole keys of any type, or on a whole database. */
function wholeKeyCommand(random: Prng, db: number, key: Bytes, other: Bytes): Bytes[] {
  const otherDb = String(otherFreeDb(db));
  // Some keys expire at the same time.
  const ms = String(100 * (1 + random.below(6)));
  switch (random.below(18)) {
    case 0:
    case 16:
    case 17:
      return random.next() < 0.3 ? ["FLUSHDB"] : ["SWAPDB", String(db), otherDb];
    case 1:
      return ["RENAMENX", key, other];
    case 2:
      return ["COPY", key, other, "DB", otherDb, "REPLACE"];
    case 3:
      return ["MOVE", key, otherDb];
    case 4:
      return ["COPY", key, other, "REPLACE"];
    case 5:
      return [random.next() < 0.5 ? "UNLINK" : "DEL", key, other];
    case 6:
      // The key is replaced by one of another type.
      return ["SET", key, ms, "PX", ms];
    case 7:
    case 8:
      return ["PERSIST", key];
    case 9:
      return [
        "EVAL",
        random.next() < 0.5 ? EXPIRE_ALL : EXPIRE_ALL_AT,
        String(FREE_KEYS.length),
        ...FREE_KEYS,
        ms,
      ];
    case 10:
    case 11:
      return ["RENAME", key, other];
    default: {
      const condition = random.pick(["NX", "XX", "GT", "LT"]);
      return random.next() < 0.7 ? ["PEXPIRE", key, ms] : ["PEXPIRE", key, ms, condition];
    }
  }
}

function readingScript(random: Prng, letter: string, key: Bytes): Bytes[] {
  return ["EVAL", CALL, "1", key, ...directRead(random, letter, key)];
}

function directRead(random: Prng, letter: string, key: Bytes): Bytes[] {
  const reads = READS[letter];
  const [name, ...args] = random.pick(reads).split("|");
  const keyAt = name === "XINFO" || name === "JSON.DEBUG" ? 1 : 0;
  return [name, ...args.slice(0, keyAt), key, ...args.slice(keyAt)];
}

/**
 * Repeats a command that visits whole keys. Too many calls exceed the work limit, which must happen
 * on all nodes or on none.
 */
function repeatingScript(random: Prng, letter: string, key: Bytes, other: Bytes): Bytes[] {
  const visits: Readonly<Record<string, string>> = {
    l: "'SORT',KEYS[1],'ALPHA','STORE',KEYS[2]",
    h: "'HGETALL',KEYS[1]",
    s: "'SUNIONSTORE',KEYS[1],KEYS[1],KEYS[2]",
    z: "'ZRANGESTORE',KEYS[2],KEYS[1],0,-1",
    x: "'XPENDING',KEYS[1],'g0','IDLE',9,'-','+',9",
    b: "'BITOP','XOR',KEYS[2],KEYS[1]",
    p: "'PFMERGE',KEYS[1],KEYS[2]",
    n: "'LCS',KEYS[1],KEYS[2]",
    j: "'JSON.GET',KEYS[1],'$..a'",
    t: "'TS.RANGE',KEYS[1],'-','+'",
    r: "'ARSCAN',KEYS[1],0,99",
    e: "'CF.COUNT',KEYS[1],i",
  };
  const script = `for i=1,ARGV[1] do redis.pcall(${visits[letter]}) end`;
  return ["EVAL", script, "2", key, other, String(2 ** random.below(12))];
}

/** Adds many elements at a time, to get large collections. */
function fillingScript(random: Prng, letter: string, key: Bytes): Bytes[] {
  const call: Readonly<Record<string, string>> = {
    l: "'RPUSH',KEYS[1],'e'..i",
    h: "'HSET',KEYS[1],'e'..i,i",
    s: "'SADD',KEYS[1],'e'..i",
    z: "'ZADD',KEYS[1],i%7,'e'..i",
    x: "'XADD',KEYS[1],'*','f',string.rep('x',ARGV[2])",
    b: "'SETBIT',KEYS[1],i*5,1",
    p: "'PFADD',KEYS[1],'e'..i",
    n: "'INCR',KEYS[1]",
    j: `'JSON.ARRAPPEND',KEYS[1],'$.a','"'..string.rep('x',ARGV[2])..'"'`,
    t: "'TS.ADD',KEYS[1],ARGV[2]+i,i",
    r: "'ARSET',KEYS[1],i*3,'e'..i",
    e: "'CF.ADD',KEYS[1],'e'..i",
  };
  // Some take several pages, or more rows than are deleted at a time.
  const isLarge = "hszx".includes(letter) && random.next() < 0.08;
  const count = String(1 + random.below(isLarge ? 300 : 30));
  const script = `for i=1,ARGV[1] do redis.pcall(${call[letter]}) end`;
  return ["EVAL", script, "1", key, count, String(random.below(isLarge ? 9 : 600))];
}

function elementCommand(random: Prng, letter: string, key: Bytes, other: Bytes): Bytes[] {
  const element = () => `e${random.below(30)}`;
  const number = () => String(random.below(9));
  const elements = [element(), element(), element()].slice(random.below(3));
  const side = () => random.next() < 0.5 ? "LEFT" : "RIGHT";
  const oneOf = (...commands: Bytes[][]) => random.pick(commands);
  switch (letter) {
    case "l":
      return oneOf(
        ["RPUSH", key, ...elements],
        ["LPUSH", key, ...elements],
        ["LMOVE", key, other, side(), side()],
        ["LPOP", key, number()],
        ["LINSERT", key, "BEFORE", element(), element()],
        ["LREM", key, "0", element()],
        ["LSET", key, number(), element()],
        ["LTRIM", key, "1", "-2"],
        ["SORT", key, "ALPHA", "STORE", other],
      );
    case "h":
      return oneOf(
        ["HSET", key, ...elements.flatMap((each) => [each, number()])],
        ["HSETNX", key, element(), number()],
        ["HDEL", key, ...elements],
        ["HPEXPIRE", key, String(1 + random.below(500)), "FIELDS", "1", element()],
        ["HPEXPIRE", key, String(1 + random.below(500)), "FIELDS", "2", element(), element()],
        ["HPERSIST", key, "FIELDS", "1", element()],
        ["HINCRBY", key, element(), number()],
        ["HGETDEL", key, "FIELDS", "1", element()],
      );
    case "s":
      return oneOf(
        ["SADD", key, ...elements],
        ["SADD", key, ...elements, element(), element()],
        ["SREM", key, ...elements],
        ["SMOVE", key, other, element()],
        ["SPOP", key],
        ["SPOP", key, number()],
        ["SUNIONSTORE", key, key, other],
        ["SDIFFSTORE", other, key, other],
      );
    case "z":
      return oneOf(
        ["ZADD", key, ...elements.flatMap((each) => [number(), each])],
        ["ZADD", key, "GT", number(), element()],
        ["ZINCRBY", key, "-1.5", element()],
        ["ZREM", key, ...elements],
        ["ZPOPMIN", key],
        ["ZPOPMAX", key, "2"],
        ["ZREMRANGEBYRANK", key, "1", "2"],
        ["ZREMRANGEBYSCORE", key, number(), "(4"],
        ["ZUNIONSTORE", key, "2", key, other],
        ["ZRANGESTORE", other, key, "0", "5"],
      );
    case "x":
      return streamCommand(random, key);
    case "j":
      return jsonCommand(random, key, other);
    case "t":
      return seriesCommand(random, key, other);
    case "r":
      return arrayCommand(random, key);
    case "e":
      return sketchCommand(random, key, other);
    case "b":
      return oneOf(
        ["SETBIT", key, String(random.below(200)), "1"],
        ["SETRANGE", key, number(), element()],
        ["BITFIELD", key, "INCRBY", "u5", number(), "3"],
        ["BITOP", "XOR", key, key, other],
        ["APPEND", key, element()],
        ["GETDEL", key],
      );
    case "p": {
      const add = ["PFADD", key, ...elements];
      return oneOf(add, add, ["PFMERGE", key, other]);
    }
  }
  return oneOf(
    ["INCRBY", key, number()],
    ["INCRBYFLOAT", key, "0.25"],
    ["GETEX", key, "PX", String(1 + random.below(500))],
    ["GETEX", key, "PERSIST"],
    ["SET", key, number(), "KEEPTTL"],
    ["MSETNX", key, number(), other, number()],
    ["GETSET", key, number()],
    ["DECR", key],
  );
}

/** Ids start again, after those of the remaining entries. */
const RESTART_IDS = "redis.pcall('XTRIM',KEYS[1],'MAXLEN',ARGV[1]) " +
  "redis.pcall('XSETID',KEYS[1],'0-1') " +
  "for i=2,ARGV[2] do redis.pcall('XADD',KEYS[1],'0-'..i,'f','v') end";

function streamCommand(random: Prng, key: Bytes): Bytes[] {
  const group = random.pick(GROUPS);
  const consumer = `c${random.below(3)}`;
  const below = (max: number) => String(random.below(max));
  const trim = random.next() < 0.5 ? ["MAXLEN", "~", below(30)] : ["MAXLEN", below(20)];
  switch (random.below(20)) {
    case 0:
      return ["XTRIM", key, ...trim];
    case 1:
      return ["XADD", key, ...trim, "*", "f", "v"];
    case 2:
    case 12:
      return ["XGROUP", "CREATE", key, group, random.next() < 0.5 ? "0" : "$", "MKSTREAM"];
    case 3:
      return random.next() < 0.5
        ? ["XGROUP", "DESTROY", key, group]
        : ["XGROUP", "SETID", key, group, random.next() < 0.5 ? "0" : "$"];
    case 4:
      return random.next() < 0.3
        ? ["XGROUP", "DELCONSUMER", key, group, consumer]
        : ["XGROUP", "CREATECONSUMER", key, group, consumer];
    case 5:
    case 6:
    case 7:
      return ["XREADGROUP", "GROUP", group, consumer, "COUNT", "3", "STREAMS", key, ">"];
    case 8:
      return ["XAUTOCLAIM", key, group, consumer, below(300), "0", "COUNT", "2"];
    case 9:
      return onFirstEntries(key, `'XACK',KEYS[1],'${group}'`);
    case 10:
      return onFirstEntries(key, `'XDEL',KEYS[1]`);
    case 11:
      return ["XREADGROUP", "GROUP", group, consumer, "STREAMS", key, "0"];
    case 13:
      return ["XADD", key, "IDMP", consumer, below(4), ...trim, "*", "f", "v"];
    case 14:
      return ["XREADGROUP", "GROUP", group, consumer, "CLAIM", below(300), "STREAMS", key, ">"];
    case 15:
      return onFirstEntries(key, `'XNACK',KEYS[1],'${group}','FAIL','IDS',1`);
    case 16:
      return onFirstEntries(key, `'XDEL',KEYS[1]`, /* count */ 1);
    case 17:
      return random.next() < 0.4
        ? ["XGROUP", "DELCONSUMER", key, group, consumer]
        : ["EVAL", RESTART_IDS, "1", key, below(2), below(6)];
    default:
      return ["XADD", key, "*", "f", "v".repeat(random.below(40))];
  }
}

/** A command that is blocked for a moment, or for longer. */
function blockingCommand(random: Prng, key: Bytes, other: Bytes): Bytes[] {
  const isLong = random.next() < 0.2;
  const seconds = `${isLong ? 1 : 0}.${1 + random.below(4)}`;
  const side = () => random.next() < 0.5 ? "LEFT" : "RIGHT";
  const group = ["GROUP", random.pick(GROUPS), `c${random.below(3)}`];
  const oneOf = (...commands: Bytes[][]) => random.pick(commands);
  switch (key[0]) {
    case "l":
      return oneOf(
        ["BLPOP", key, other, seconds],
        ["BRPOP", other, key, seconds],
        ["BLMOVE", key, other, side(), side(), seconds],
        ["BLMOVE", key, key, side(), side(), seconds],
        ["BRPOPLPUSH", key, other, seconds],
        ["BLMPOP", seconds, "2", key, other, side(), "COUNT", "3"],
      );
    case "z":
      return oneOf(
        ["BZPOPMIN", key, other, seconds],
        ["BZPOPMAX", key, seconds],
        ["BZMPOP", seconds, "2", key, other, "MIN", "COUNT", "2"],
      );
  }
  const stream = `x${random.below(2)}`;
  const ms = String((isLong ? 1000 : 50) + random.below(300));
  const claim = random.next() < 0.3 ? ["CLAIM", String(random.below(400))] : [];
  return random.next() < 0.3
    ? ["XREAD", "BLOCK", ms, "STREAMS", stream, "$"]
    : ["XREADGROUP", ...group, "COUNT", "2", "BLOCK", ms, ...claim, "STREAMS", stream, ">"];
}

/** Calls a command through a stored script or function, which may not be loaded yet. */
function storedScriptCommand(random: Prng, key: Bytes, argv: readonly Bytes[]): Bytes[] {
  const chance = random.next();
  if (chance < 0.1) return ["SCRIPT", "LOAD", CALL];
  if (chance < 0.2) return ["FUNCTION", "LOAD", "REPLACE", CALL_LIBRARY];
  return chance < 0.6
    ? ["EVALSHA", CALL_SHA, "1", key, ...argv]
    : ["FCALL", "call", "1", key, ...argv];
}

/** Several commands in one script. EVAL is left out, because its arguments contain spaces. */
function batchScript(random: Prng, letter: string, key: Bytes, other: Bytes): Bytes[] {
  const commands = Array.from(
    { length: 2 + random.below(8) },
    () => elementCommand(random, letter, key, other),
  ).filter(([name]) => name !== "EVAL").map((argv) => argv.join(" "));
  return ["EVAL", CALL_MANY, "1", key, ...commands];
}

/** Calls a command with the first ids of a stream, which only the stream knows. */
function onFirstEntries(key: Bytes, call: string, count = 3): Bytes[] {
  const first = `redis.pcall('XRANGE',KEYS[1],'-','+','COUNT',${count})`;
  const script = `local r=${first} for _,e in ipairs(r) do redis.pcall(${call},e[1]) end`;
  return ["EVAL", script, "1", key];
}
