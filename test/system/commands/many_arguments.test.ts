/** Requests that are longer, or nested deeper, than the stack of an engine is large. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { commands } from "../../../src/commands/table.ts";
import { TURNS } from "../../machine.ts";
import { balsaCommand, cleanupAll, type Server, startBalsa } from "../harness.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";
import { sample } from "../../sample.ts";

afterAll(cleanupAll);

/** With its default stack, V8 takes about 125,000 arguments in a call. */
const TOO_MANY = 140_000;
/** With this stack it takes about 17,000, so that shorter lists overflow it. */
const SMALL_STACK = { DENO_V8_FLAGS: "--stack-size=140" };
const COUNT = 20_000;
const DEPTH = 100_000;

/**
 * A valid request of each command that takes a list. `{…}` is repeated for COUNT words, with `#` as
 * a counter, and `N` is the number of repetitions. Keys of one type stay for the later rows.
 */
const LISTS = `
  MSET {k# v}; MGET {k#}; EXISTS {k#}; TOUCH {k#}; WATCH {k#}; UNWATCH; MSETEX N {k# v} EX 1000
  DEL {k#}; MSETNX {k# v}; UNLINK {k#}; BITOP OR b {k#}; BITFIELD b {SET u8 # 1}
  BITFIELD_RO b {GET u8 #}; PFADD p {#}; PFCOUNT {k#}; PFMERGE p {k#}; SFLUSH {1 1}
  RPUSH l {#}; LPUSH l {#}; SORT l LIMIT 0 ${COUNT} STORE l2; LPUSHX l2 {#}; RPUSHX l2 {#}
  LMOVEM l l2 LEFT LEFT COUNT ${COUNT} BULK; LPOP l2 ${COUNT}; DEL l l2; RPUSH l a b c d e
  SORT l ALPHA LIMIT 0 1 {GET k*}; LMPOP N {l} LEFT; BLMPOP 0 N {l} LEFT; BLPOP {l} 0; BRPOP {l} 0
  SADD s {m#}; SMISMEMBER s {m#}; SRANDMEMBER s -${COUNT}; SREM s {m#}; SINTER {k#}; SUNION {k#}
  SDIFF {k#}; SINTERSTORE d {k#}; SUNIONSTORE d {k#}; SDIFFSTORE d {k#}; SINTERCARD N {k#}
  HSET h {f# v}; HMSET h {f# w}; HMGET h {f#}; HEXPIRE h 1000 FIELDS N {f#}
  HPEXPIRE h 1000000 FIELDS N {f#}; HEXPIREAT h 4000000000 FIELDS N {f#}
  HPEXPIREAT h 4000000000000 FIELDS N {f#}; HTTL h FIELDS N {f#}; HPTTL h FIELDS N {f#}
  HEXPIRETIME h FIELDS N {f#}; HPEXPIRETIME h FIELDS N {f#}; HPERSIST h FIELDS N {f#}
  HGETEX h EX 1000 FIELDS N {f#}; HSETEX h FIELDS N {f# v}; HGETDEL h FIELDS N {f#}; HDEL h {f#}
  ZADD z {# m#}; ZMSCORE z {m#}; ZREM z {m#}; ZUNION N {k#}; ZINTER N {k#}; ZDIFF N {k#}
  ZUNIONSTORE d N {k#}; ZINTERSTORE d N {k#}; ZDIFFSTORE d N {k#}; ZINTERCARD N {k#}
  ZADD z 1 a 2 b 3 c 4 d; ZMPOP N {z} MIN; BZMPOP 0 N {z} MIN; BZPOPMIN {z} 0; BZPOPMAX {z} 0
  GEOADD g {1 1 m#}; GEOPOS g {m#}; GEOHASH g {m#}; DEL g
  XADD x 1-1 {f# v}; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >
  XCLAIM x g c 0 {#-1} JUSTID
  XNACK x g FAIL IDS N {#-1}; XACK x g {#-1}; XACKDEL x g IDS N {#-1}; XDELEX x IDS N {#-1}
  XDEL x {#-1}; XREAD STREAMS {k#} {0}; XREADGROUP GROUP g c STREAMS {x} {>}
  JSON.SET j $ []; JSON.ARRAPPEND j $ {#}; JSON.ARRINSERT j $ 1 {#}; JSON.GET j {$[#]}
  JSON.MGET {k#} $; JSON.MSET {j $ #}
  BF.INSERT f CAPACITY ${COUNT} ITEMS {#}; BF.MADD f {#}; BF.MEXISTS f {#}
  EVAL return(#KEYS) N {k#}; EVAL_RO return(ARGV) 0 {#}; SCRIPT EXISTS {#}; PUBSUB NUMSUB {#}
  PUBSUB SHARDNUMSUB {#}; COMMAND INFO {c#}; COMMAND GETKEYS DEL {k#}; CLIENT LIST ID {1#}
  ACL DELUSER {u#}; IDEMPOTENT once 1000 DEL {k#}
`.trim().split(/; |\n */);

/** Words in the encoding of a request. */
interface Words {
  readonly count: number;
  readonly text: string;
}

const bulk = (word: string) => `$${word.length}\r\n${word}\r\n`;
const lists = new Map<string, Words>();

/** Most lists are in several requests, so each is encoded once. */
function listOf(pattern: string, times: number): Words {
  const name = `${times} ${pattern}`;
  if (!lists.has(name)) {
    const words = pattern.split(" ");
    const item = (i: number) => words.map((word) => bulk(word.replace("#", `${i}`))).join("");
    const text = Array.from({ length: times }, (_, i) => item(i)).join("");
    lists.set(name, { count: times * words.length, text });
  }
  return lists.get(name)!;
}

/** Returns the encoded request for a row in the notation of LISTS. */
function expanded(row: string): string {
  const parts = row.match(/\{.*?\}|\S+/g)!;
  const width = Math.max(...parts.map((part) => part.split(" ").length));
  const times = Math.ceil(COUNT / width);
  const all = parts.map((part) =>
    part.startsWith("{")
      ? listOf(part.slice(1, -1), times)
      : { count: 1, text: bulk(part === "N" ? String(times) : part) }
  );
  const count = all.reduce((sum, words) => sum + words.count, 0);
  return `*${count}\r\n${all.map(({ text }) => text).join("")}`;
}

/** Commands that end the server or the connection's usual replies, or wait for other servers. */
const NOT_SENT =
  /^(shutdown|quit|psync|replconf|failover|debug|migrate|[ps]?(un)?subscribe|raft\..*|client\|kill)$/;

const VARIADIC = [...commands.values()]
  .flatMap((command) =>
    command.path === "container" ? [...command.subcommands.values()] : [command]
  )
  .filter(({ name, arity }) => arity < 0 && !NOT_SENT.test(name))
  .map(({ name }) => name.toUpperCase().replace("|", " "));

const nested = (open: string, inner: string, close: string) =>
  open.repeat(DEPTH) + inner + close.repeat(DEPTH);
const lua = (text: string) => ["EVAL", text, "0"];
const DEEP_TABLE = `local t = {} for i = 1, ${DEPTH} do t = {t} end `;

const DEEP: Readonly<Record<string, readonly string[]>> = {
  "JSON value": ["JSON.SET", "deep", "$", nested("[", "1", "]")],
  "JSON path": ["JSON.SET", "text", `$${".a".repeat(DEPTH)}`, "1"],
  "JSON filter": ["JSON.GET", "text", `$[?${nested("(", "@", ")")}]`],
  "filters in filters": ["JSON.GET", "text", `$${nested("[?@", "", "]")}`],
  "groups of a pattern": ["JSON.GET", "text", `$[?(@ =~ "${nested("(", "a", ")")}")]`],
  "repetitions of a pattern": ["JSON.GET", "text", `$[?(@ =~ "a${"*".repeat(DEPTH)}")]`],
  "alternatives of a pattern": ["JSON.GET", "text", `$[?(@ =~ "b${"|".repeat(10 * DEPTH)}")]`],
  "glob": ["KEYS", "a*".repeat(DEPTH)],
  "ACL selectors": ["ACL", "SETUSER", "deep", nested("(", "+get", ")")],
  "Lua table": lua(`${DEEP_TABLE} return t`),
  "Lua table in itself": lua("local t = {} t[1] = {map = {a = t}} return t"),
  "Lua source": lua(`return ${nested("(", "1", ")")}`),
  "Lua calls": lua("local function f() return 1 + f() end return f()"),
  "Lua pattern": lua(`return string.find(('a'):rep(${DEPTH}), ('a?'):rep(${DEPTH}))`),
  "Lua arguments": lua(`local t = {} for i = 1, ${TOO_MANY} do t[i] = i end return unpack(t)`),
  "cjson.encode": lua(`${DEEP_TABLE} return cjson.encode(t)`),
  "cjson.decode": lua(`return cjson.decode(('['):rep(${DEPTH}))`),
  "cmsgpack.pack": lua(`${DEEP_TABLE} return cmsgpack.pack(t)`),
  "cmsgpack.unpack": lua(`return cmsgpack.unpack(('\\145'):rep(${DEPTH}) .. '\\1')`),
  "IDEMPOTENT": `${"IDEMPOTENT k 1 ".repeat(Math.ceil(TOO_MANY / 3))}SET k v`.split(" "),
};

/** Returns the beginning of the reply, which must not be that to a defect. */
async function ask(client: RespClient, what: string, request: string): Promise<string> {
  void client.send(request);
  const reply = (await client.readRaw()).slice(0, 200);
  expect(`${what}: ${reply}`).not.toMatch(/server bug|call stack/);
  return reply;
}

// Deno and Node.js have the same engine, and that of Bun takes several times as many arguments.
describe("deno with a small stack", () => {
  let balsa: Server;
  beforeAll(async () => {
    balsa = await startBalsa({ runtime: "deno", http: false, env: SMALL_STACK });
  }, 300_000);
  afterAll(() => balsa.stop());

  test("the lists are too long for the arguments of a call", () => {
    const [deno] = balsaCommand("deno")!;
    const options = { env: { ...process.env, ...SMALL_STACK }, encoding: "utf8" } as const;
    const { stderr } = spawnSync(deno, ["eval", `[].push(...Array(${COUNT}).fill(0))`], options);
    expect(stderr).toContain("call stack");
  });

  test("long lists are accepted", async () => {
    const client = await RespClient.open(balsa.port);
    for (const row of LISTS) {
      expect(`${row}: ${await ask(client, row, expanded(row))}`).not.toMatch(/: -/);
    }
    client.close();
  }, 600_000);

  test("each variadic command answers a long list of arbitrary arguments", async () => {
    const client = await RespClient.open(balsa.port);
    for (const name of sample(VARIADIC, 2)) {
      await ask(client, "DEL", expanded("DEL 1"));
      await ask(client, name, expanded(`${name} {1}`));
    }
    expect(await client.command("PING")).toBe("PONG");
    expect(balsa.output()).not.toContain("threw");
    client.close();
  }, 600_000);
});

const DENO = { runtime: "deno", title: "deno", isMissing: false } as const;

for (const { runtime, title, isMissing } of [DENO, ...TURNS.filter((t) => t.runtime !== "deno")]) {
  describe.skipIf(isMissing)(title, () => {
    let balsa: Server;
    beforeAll(async () => {
      balsa = await startBalsa({ runtime, http: false });
    }, 300_000);
    afterAll(() => balsa.stop());

    test("deep nesting is answered", async () => {
      const client = await RespClient.open(balsa.port);
      await client.pipeline([
        ["JSON.SET", "text", "$", '["a"]'],
        ["SET", "a".repeat(DEPTH), "1"],
        // A user with rules takes the path of the permission checks too.
        ["ACL", "SETUSER", "limited", "on", ">pw", "~*", "+@all", "-shutdown"],
        ["AUTH", "limited", "pw"],
      ]);
      for (const [what, argv] of Object.entries(DEEP)) {
        await ask(client, what, encodeCommand(argv)).catch((cause) => {
          throw new Error(`${what}: ${balsa.output()}`, { cause });
        });
      }
      expect(await client.command("PING")).toBe("PONG");
      expect(balsa.output()).not.toContain("threw");
      client.close();
    }, 600_000);
  });
}
