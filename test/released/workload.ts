// Commands that make every stored form of the earlier releases, and random ones that use them.
import type { Bytes } from "../../src/base/bytes.ts";
import type { Argv, CommandMakers, Generator } from "../compat/generator.ts";

const WIDE = "18446744073709551000";

function times<T>(count: number, make: (at: number) => T | T[]): T[] {
  return Array.from({ length: count }, (_, at) => make(at)).flat() as T[];
}

/** Names of several kinds: text, binary, and long with a common start. */
function nameOf(at: number): Bytes {
  if (at === 3) return "";
  return at % 97 === 5 ? "n".repeat(5000) + at : at % 7 === 6 ? `\x00\xff${at}` : `m${at}`;
}

/** Each type as `TYPE:0` with 5 elements, `TYPE:1` with 150, and `TYPE:2` with `large`. */
export function everyForm(large: number): Argv[] {
  const commands: Argv[] = [];
  for (const [n, size] of [5, 150, large].entries()) {
    const stream = `stream:${n}`;
    commands.push(
      ["HSET", `hash:${n}`, ...times(size, (at) => [nameOf(at), nameOf(at + 1)])],
      ["HDEL", `hash:${n}`, "m1"],
      ["COPY", `hash:${n}`, `expiring:${n}`],
      ["HPEXPIRE", `expiring:${n}`, "9000000", "FIELDS", "2", "m2", "m0"],
      ["HPEXPIRE", `expiring:${n}`, "8000000", "FIELDS", "1", "m4"],
      ["SADD", `set:${n}`, ...times(size, nameOf)],
      ["SREM", `set:${n}`, "m1"],
      ["SADD", `integers:${n}`, ...times(size, (at) => `${at * 37 % size}`)],
      ["ZADD", `zset:${n}`, ...times(size, (at) => [`${at % 50 / 4 - 3}`, nameOf(at)])],
      ["ZADD", `zset:${n}`, "inf", "m0", "-inf", "m1", "-0", "m2", "1e-300", "m4"],
      ["RPUSH", `list:${n}`, ...times(size, nameOf)],
      ["LPUSH", `list:${n}`, "head"],
      ...times(12, (at) => [["LINSERT", `list:${n}`, "BEFORE", "m2", `i${at}`]]),
      ["PEXPIRE", `list:${n}`, "9000000"],
      ...times(size, (at) => [["XADD", stream, `${1 + (at >> 1)}-*`, "f", nameOf(at)]]),
      ["XDEL", stream, "2-0"],
      ["XTRIM", stream, "MAXLEN", `${size - 2}`],
      ...["g", "\xff", ""].map((group) => ["XGROUP", "CREATE", stream, group, "0"]),
      ...times(3, (at) => [
        [
          "XREADGROUP",
          "GROUP",
          "g",
          nameOf(at + 1),
          "COUNT",
          `${size >> 2}`,
          "STREAMS",
          stream,
          ">",
        ],
      ]),
      ["XREADGROUP", "GROUP", "\xff", "c", "COUNT", "2", "STREAMS", stream, ">"],
      ["XNACK", stream, "g", "FAIL", "IDS", "1", "2-1"],
      ["JSON.SET", `json:${n}`, "$", JSON.stringify({ a: times(size * 10, (at) => `s${at}`) })],
      ...times(5, (at) => [["JSON.SET", `json:${n}`, `$.b${at}`, `[${at}]`]]),
    );
  }
  commands.push(
    ["SET", "string", "\x00\xff"],
    ["SET", "empty", "", "PX", "9000000"],
    ["SETRANGE", "long:0", "1200000", "end"],
    ["SETRANGE", "long:0", "65530", "across two rows"],
    ["SET", "long:1", "0123456789a".repeat(100_000)],
    ["SETBIT", "long:2", "9000000", "0"],
    ["XADD", "wide", "5-" + WIDE, "f", "v"],
    ["XADD", "wide", WIDE + "-1", "f", "v"],
    ["XADD", "wide", WIDE + "-" + WIDE, "f", "v"],
    ["XGROUP", "CREATE", "wide", "g", "0"],
    ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "wide", ">"],
    ["XGROUP", "CREATE", "no entries", "g", "$", "MKSTREAM"],
    ...times(
      30,
      (at) => [["XADD", "produced", "IDMP", `p${at % 3}`, `i${30 - at}`, "*", "f", "v"]],
    ),
    ["COPY", "hash:1", "elsewhere", "DB", "3"],
  );
  return commands;
}

const keyOf = (g: Generator, type: string): Bytes => `${type}:${g.prng.below(4)}`;
const name = (g: Generator): Bytes => nameOf(g.prng.below(g.chance(50) ? 12 : 1500));
const few = (g: Generator): Bytes => `${g.prng.below(12)}`;
const named = (g: Generator): Bytes => keyOf(g, g.pick(["set", "zset", "integers"]));
const TYPES = ["hash", "expiring", "set", "zset", "list", "stream", "json", "long"];

/** Results that depend on the order of elements, in one log entry with changes of that order. */
const SCRIPT = `
  local drawn = redis.call('SRANDMEMBER', KEYS[1], ARGV[1])
  for _, member in ipairs(drawn) do
    redis.call('SREM', KEYS[1], member)
    redis.call('SADD', KEYS[1], member)
  end
  local fields = redis.call('HRANDFIELD', KEYS[2], -2)
  for _, field in ipairs(fields) do
    redis.call('HDEL', KEYS[2], field)
    redis.call('HSET', KEYS[2], field, ARGV[1])
  end
  local page = redis.call('SSCAN', KEYS[1], 0, 'COUNT', 3)
  local all = redis.call('HGETALL', KEYS[2])
  local seen = redis.sha1hex(cjson.encode({drawn, fields, page, all}))
  redis.call('RPUSH', 'seen', seen)
  return seen`;

const RESTORE = "redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1]) or '', 'REPLACE')";

/** Commands on the keys of `everyForm`. */
export const ON_EVERY_FORM: CommandMakers = ([
  (g) => ["EVAL", SCRIPT, "2", keyOf(g, "set"), keyOf(g, "hash"), few(g)],
  (g) => ["SPOP", keyOf(g, g.pick(["set", "integers"])), ...g.chance(50) ? [few(g)] : []],
  (g) => ["SRANDMEMBER", keyOf(g, "set"), g.pick(["3", "-3", "140", "1000"])],
  (g) => [g.pick(["SADD", "SREM"]), keyOf(g, "set"), name(g), name(g)],
  (g) => ["SMOVE", keyOf(g, "set"), keyOf(g, "set"), name(g)],
  (g) => [g.pick(["SUNION", "SINTER", "SDIFF"]), keyOf(g, "set"), keyOf(g, "set")],
  (g) => [g.pick(["SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE"]), "set:3", named(g), keyOf(g, "set")],
  (g) => [g.pick(["ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE"]), "zset:3", "2", named(g), named(g)],
  (g) => ["ZRANGESTORE", "zset:3", keyOf(g, "zset"), few(g), "-2"],
  (g) => ["ZADD", keyOf(g, "zset"), few(g), name(g)],
  (g) => ["ZREM", keyOf(g, "zset"), name(g)],
  (g) => [g.pick(["ZPOPMIN", "ZPOPMAX", "ZRANDMEMBER"]), keyOf(g, "zset"), few(g)],
  (g) => ["ZREMRANGEBYRANK", keyOf(g, "zset"), few(g), few(g)],
  (g) => ["HSET", keyOf(g, g.pick(["hash", "expiring"])), name(g), name(g)],
  (g) => ["HDEL", keyOf(g, g.pick(["hash", "expiring"])), name(g)],
  (g) => ["HPEXPIRE", keyOf(g, "expiring"), `${1 + g.prng.below(900)}`, "FIELDS", "1", name(g)],
  (g) => ["HRANDFIELD", keyOf(g, g.pick(["hash", "expiring"])), g.pick(["3", "-3", "140"])],
  (g) => {
    const [command, type] = g.pick([["HSCAN", "hash"], ["SSCAN", "set"], ["ZSCAN", "zset"]]);
    return [command, keyOf(g, type), g.chance(50) ? "0" : few(g), "COUNT", "5"];
  },
  (g) => ["SCAN", "0", "COUNT", `1${few(g)}`],
  () => ["RANDOMKEY"],
  (g) => ["LINSERT", keyOf(g, "list"), g.pick(["BEFORE", "AFTER"]), "m2", name(g)],
  (g) => [g.pick(["LPUSH", "RPUSH"]), keyOf(g, "list"), name(g), "m2"],
  (g) => [g.pick(["LPOP", "RPOP"]), keyOf(g, "list"), few(g)],
  (g) => ["LREM", keyOf(g, "list"), g.pick(["0", "1", "-1"]), name(g)],
  (g) => ["LTRIM", keyOf(g, "list"), few(g), "-2"],
  (g) => ["LSET", keyOf(g, "list"), few(g), name(g)],
  (g) => ["SORT", keyOf(g, "set"), "BY", "nosort", "LIMIT", "0", "300", "STORE", "list:3"],
  (g) => ["XADD", keyOf(g, "stream"), "MAXLEN", "~", "1000", "*", "f", name(g)],
  (g) => ["XADD", "produced", "IDMP", `p${g.prng.below(4)}`, `i${few(g)}`, "*", "f", "v"],
  (g) => ["XREADGROUP", "GROUP", "g", name(g), "COUNT", "2", "STREAMS", keyOf(g, "stream"), ">"],
  (g) => ["XAUTOCLAIM", keyOf(g, "stream"), "g", name(g), "0", few(g), "COUNT", "2"],
  (g) => ["XACK", keyOf(g, "stream"), "g", `${few(g)}-0`],
  (g) => ["XDEL", keyOf(g, "stream"), `${few(g)}-1`],
  (g) => ["XGROUP", "DELCONSUMER", keyOf(g, "stream"), "g", name(g)],
  (g) => ["JSON.SET", keyOf(g, "json"), `$.b${few(g)}`, `[${few(g)}]`],
  (g) => ["JSON.ARRPOP", keyOf(g, "json"), "$.a"],
  (g) => ["SETRANGE", keyOf(g, "long"), `${g.prng.below(1_300_000)}`, name(g)],
  (g) => ["SETBIT", keyOf(g, "long"), `${g.prng.below(10_000_000)}`, g.pick(["0", "1"])],
  (g) => ["BITFIELD", keyOf(g, "long"), "SET", "u8", "9000000", few(g), "INCRBY", "u8", "0", "1"],
  (g) => ["BITOP", "OR", "long:3", keyOf(g, "long"), keyOf(g, "long")],
  (g) => ["SET", "long:3", "x".repeat(2 ** 20), ...g.pick([[], ["KEEPTTL"], ["PX", `1${few(g)}`]])],
  (g) => {
    const type = g.pick(TYPES);
    return ["EVAL", RESTORE, "2", keyOf(g, type), `${type}:3`];
  },
  (g) => ["APPEND", keyOf(g, "long"), name(g)],
  (g) => {
    const type = g.pick(TYPES);
    return ["COPY", keyOf(g, type), `${type}:3`, "REPLACE"];
  },
  (g) => ["RENAME", `${g.pick(TYPES)}:3`, "renamed"],
  (g) => ["MOVE", `${g.pick(TYPES)}:3`, few(g)],
  (g) => ["PEXPIRE", `${g.pick(TYPES)}:3`, `${few(g)}00`],
] satisfies ((g: Generator) => Argv)[]).map((make) => [1, make]);

/** The commands that read all of a key of this type. */
export function readsOf(key: Bytes, type: string): Argv[] {
  const reads: Readonly<Record<string, Argv[]>> = {
    "string": [["GET", key], ["BITCOUNT", key]],
    "hash": [["HGETALL", key], ["HPEXPIRETIME", key, "FIELDS", "3", "m0", "m2", "m4"]],
    "set": [["SMEMBERS", key]],
    "zset": [["ZRANGE", key, "0", "-1", "WITHSCORES"], ["ZSCORE", key, "m4"]],
    "list": [["LRANGE", key, "0", "-1"]],
    "stream": [["XINFO", "STREAM", key, "FULL", "COUNT", "0"]],
    "ReJSON-RL": [["JSON.GET", key]],
  };
  return reads[type];
}
