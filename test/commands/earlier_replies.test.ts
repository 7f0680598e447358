/** Entries of the log from before version 6 keep the replies and effects that they had. */

import { expect, test } from "bun:test";
import { denialReply, scriptDenialReply } from "../../src/commands/acl/denial.ts";
import { DIFFERENCES } from "../../src/commands/legacy.ts";
import { legacyTable } from "../../src/commands/scripting/legacy.ts";
import { arityFits, findCommand } from "../../src/commands/table.ts";
import { splitInline } from "../../src/resp/inline.ts";
import { LocalRunner } from "./local_runner.ts";
import { storedRunners } from "./typed_runner.ts";

const STREAM = "XADD s 1 f v; XADD s 2 f v; XADD s 3 f v; XGROUP CREATE s g 0";
const TRIMMED = `${STREAM}; XREADGROUP GROUP g c COUNT 1 STREAMS s >; XTRIM s MAXLEN 1; ` +
  "XREADGROUP GROUP g c STREAMS s >";
const LIBRARY = `"#!lua name=l\\nserver.register_function('f', function() return 1 end)"`;

/** Commands, and a part of the last reply at version 5 and at version 6. */
const CASES: readonly (readonly [commands: string, before: string, now: string])[] = [
  ["ZINCRBY z 0.1 a", "\n0.10000000000000001\r", "\n0.1\r"],
  ["ZADD z 0.1 a; ZPOPMIN z", "\n0.10000000000000001\r", "\n0.1\r"],
  ["ZADD z 0.1 a; ZSCAN z 0", "\n0.10000000000000001\r", "\n0.1\r"],
  ['EVAL "return {double=0.1}" 0', "\n0.10000000000000001\r", "\n0.1\r"],
  ["GEOADD g 13.361389 38.115556 a; GEOPOS g a", "13.36138933897018433", "13.361389338970184\r"],
  ["ZADD z 5 a; ZUNIONSTORE u 1 z AGGREGATE COUNT", "syntax error", ":1"],
  ["ZADD z 5 a; ZSCAN z 0 NOSCORES", "syntax error", "*1\r\n$1\r\na"],
  ["GEOSEARCHSTORE d g BYPOLYGON 3 0 0 1 0 0 1", "syntax error", ":0"],
  [`${TRIMMED}; XINFO GROUPS s`, "lag\r\n:1", "lag\r\n:0"],
  [`${STREAM}; XDEL s 3; XSETID s 2`, "+OK", "smaller than current max_deleted_entry_id"],
  [`${STREAM}; XGROUP SETID s g 1 ENTRIESREAD 9; XINFO GROUPS s`, "read\r\n:9", "read\r\n:3"],
  [`${STREAM}; XINFO STREAM s`, "*20\r\n", "*32\r\n"],
  ["XREAD STREAMS a b 0", "an ID or '$'", "an ID, '+', or '$'"],
  ["HSET h f v; HEXPIRE h 9 FIELDS 1 f NX", "must match the number", ":1"],
  ["HGETEX h FOO FIELDS 1 f", "Mandatory argument", "unknown argument"],
  ["HSETEX h NX FIELDS 1 f v", "unknown argument", ":1"],
  ["BITCOUNT none x y", ":0", "not an integer"],
  ["BITPOS none 1 x", ":-1", "not an integer"],
  ["LREM none -9223372036854775808 a", ":0", "out of range"],
  ['RPUSH l ""; SORT l STORE d', ":1", "can't be converted"],
  ['SCAN ""', "*2", "invalid cursor"],
  ['SSCAN s " 0"', "invalid cursor", "*2"],
  ["ZSCAN z -1", "*2", "invalid cursor"],
  ["SCAN 0 WITHTYPE NOVALUES", "syntax error", "only be used in HSCAN"],
  ["HSET h f v; HSCAN h 0 NOVALUES COUNT 5", "syntax error", "*1\r\n$1\r\nf"],
  ['HSET h f v; HSCAN h "" COUNT 5 NOVALUES', "*1\r\n$1\r\nf", "invalid cursor"],
  ["HSET h f v; HSCAN h 0 MATCH novalues", "syntax error", "*0"],
  ["ZADD z 5 a; ZINTER 1 z AGGREGATE COUNT", "syntax error", "*1"],
  ["SET a 1; BITCOUNT a -1 -2 x", ":0", "syntax error"],
  ["RPUSH l a; BITPOS l 1 x", "WRONGTYPE", "not an integer"],
  ["HPEXPIREAT h 9 FOO 1 f", "Mandatory argument", "unknown argument"],
  ["HPEXPIRE h x FOO 1 f", "not an integer", "not an integer"],
  ["HGETEX h FIELDS 2 f", "must match the number", "wrong number"],
  ["HGETEX h FIELDS 1 f EX", "wrong number", "missing expire time"],
  ["HGETEX h EX x FOO 1 f", "not an integer", "not an integer"],
  ["SET a 1; HGETEX a FOO 1 f", "WRONGTYPE", "WRONGTYPE"],
  ["HSETEX h FIELDS 1 f v FOO", "wrong number", "unknown argument"],
  ["JSON.SET j $ [1]; JSON.CLEAR j $ x", ":1", "wrong number"],
  ["JSON.SET j $ 2; JSON.NUMPOWBY j $ 2", "needs version 6", "[4]"],
  [`SET a ${"x".repeat(44)}; OBJECT ENCODING a`, "embstr", "raw"],
  ["EVAL \"return redis.call('WAITAOF',0,0,0)\" 0", "not allowed", "*2"],
  ["EVAL \"return redis.call('VCARD','v')\" 0", "not allowed", ":0"],
  ["SET a 1; OBJECT REFCOUNT a", ":2147483647", ":1\r"],
  ["SET a 1; DELIFEQ a 1", "needs version 6", ":1"],
  ["EVAL \"return server.call('PING')\" 0", "nonexistent global variable 'server'", "+PONG"],
  ['EVAL "return type(os)" 0', "nonexistent global variable 'os'", "table"],
  ['EVAL "return redis.REDIS_VERSION" 0', "7.2.0", "8.8.0"],
  ['EVAL "error({})" 0', "- script:", "-ERR unknown error script:"],
  ["EVAL \"return redis.call('XREAD','BLOCK',0,'STREAMS','s',0)\" 0", "not allowed", "$-1"],
  [`FUNCTION LOAD ${LIBRARY}`, "nonexistent global variable 'server'", "$1\r\nl"],
];

function lastReply(version: number, commands: string): string {
  const runner = new LocalRunner(1_800_000_000_000);
  runner.context.version = version;
  return commands.split("; ").map((line) => runner.exec(splitInline(line)!, 2)).at(-1)!;
}

for (const [commands, before, now] of CASES) {
  test(commands.split("; ").at(-1)!, () => {
    // Twice, as a compiled script is kept.
    for (let round = 0; round < 2; round++) {
      expect(lastReply(5, commands)).toContain(before);
      expect(lastReply(6, commands)).toContain(now);
    }
  });
}

test.each([
  ["SET a 1; SET a 2 IFEQ 1", "syntax error", "+OK"],
  ["BITOP DIFF d a b", "syntax error", ":0"],
  ["XREAD MAXCOUNT 1 STREAMS s 0", "syntax error", "*-1"],
  ["JSON.SET j $ 1", "needs version 2", "+OK"],
  ["EVAL \"return redis.call('BLPOP','l',0)\" 0", "not allowed", "$-1"],
  ["EVAL \"return redis.call('WAIT',0,0)\" 0", "not allowed", ":0"],
])("at versions 1 and 2: %s", (commands, before, now) => {
  expect(lastReply(1, commands)).toContain(before);
  expect(lastReply(2, commands)).toContain(now);
});

test("earlier scripts see PFMERGE without its key, and PFDEBUG as adding no data", () => {
  const { find } = legacyTable({ find: findCommand, arityFits }, 5);
  expect([find("pfmerge")?.keysAndFlags, find("pfdebug")?.denyOom]).toEqual([undefined, false]);
  expect(find("pfadd")).toBe(findCommand("pfadd")!);
});

test("denials have the texts of Redis 7.0 before version 6", () => {
  const denial = { reason: "key", object: "k", at: 1 } as const;
  expect(denialReply(denial, "ann", 5).text).toContain("one of the keys used as arguments");
  expect(scriptDenialReply(denial, "ann", 5).text).toContain("can't access at least one");
});

test("each difference of an earlier version names a command on data", () => {
  for (const name of DIFFERENCES.flatMap(({ names }) => names)) {
    const [first, second] = name.split("|");
    const found = findCommand(first);
    const command = found?.path === "container" ? found.subcommands.get(second) : found;
    expect(command?.path, name).toMatch(/^(read|write)$/);
  }
});

test("a script sees the addresses and the memory that it saw before version 6", () => {
  const script = "EVAL \"return tostring({}) .. ' ' .. collectgarbage('count')\" 0";
  expect(lastReply(5, script)).toContain("table: 0x40f548 19.7314453125");
});

const eval0 = (expression: string) => `EVAL "return tostring(${expression})" 0`;

test.each([
  [eval0("tonumber('100000000', 16)"), "4294967295", "4294967296"],
  [eval0("string.find('abc', 'b', 2^32 + 1)"), "\n2\r", "\nnil\r"],
  [eval0("string.byte('abc', 1, 2^32 + 1)"), "slice too long", "\n97\r"],
  [eval0("struct.unpack('b', 'abc', 2^32 + 1)"), "\n97\r", "too short"],
  [eval0("struct.unpack('i1c0', struct.pack('b', -1))"), "$0\r", "too short"],
  [eval0("struct.size('c2147483647c2147483647c2147483647')"), "2147483645", "6442450941"],
  [eval0("cmsgpack.unpack(string.char(207) .. string.char(255):rep(8))"), "e+19", "\n-1\r"],
  [eval0("string.dump(function() end):byte(9)"), "\n4\r", "\n8\r"],
  [eval0("redis.call('INFO', 'server')"), "not allowed", "redis_version:8.8.0"],
  [eval0("redis.call('CLUSTER', 'KEYSLOT', 'a')"), "not allowed", "15495"],
  ["MSET a 1 b 2 c 3; SCAN 0 COUNT 1", "*2\r\n$16\r\n", "*2\r\n$11\r\n"],
])("at versions 7 and 8: %s", (commands, before, now) => {
  expect(lastReply(7, commands)).toContain(before);
  expect(lastReply(8, commands)).toContain(now);
});

test("a script sees the addresses and the memory that it saw at version 7", () => {
  const script = "EVAL \"return tostring({}) .. ' ' .. collectgarbage('count')\" 0";
  expect(lastReply(7, script)).toContain("table: 0x40f6a8 19.953125");
});

test("a JSON write takes a marked path from version 14 on", () => {
  const commands = `JSON.SET j $ '{"n":1,"o":{"n":2}}'; JSON.NUMINCRBY j "\\x00$..n" 1`;
  expect(lastReply(13, commands)).toStartWith("-");
  expect(lastReply(14, commands)).toContain("[3,2]");
});

const openStored = storedRunners();

test("in a script, MEMORY USAGE samples five elements before version 14", () => {
  const { ask, runner } = openStored();
  ask(`RPUSH l a a a a a ${"b".repeat(601)}`);
  const replies = [13, 14].map((version) => {
    runner.context.version = version;
    return ask("EVAL return(redis.call('MEMORY','USAGE','l')) 0");
  });
  expect(replies).toEqual([176, 776]);
});
