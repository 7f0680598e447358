// No command takes more memory than a small machine has. This is the test at full size: add cases
// to test/server/state_machine/memory_limit.test.ts, which has a small limit.
import { afterAll, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { killsIn, makeGroup, removeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { IS_EXHAUSTIVE, sample } from "../../sample.ts";

const MIB = 2 ** 20;
const LONG = 800_000;
const OOM = "OOM command needs more memory than 'command-memory-limit'";

afterAll(cleanupAll);

const probe = existsSync("/proc/self/cgroup") ? makeGroup(256) : undefined;
if (probe !== undefined) removeGroup(probe.path);
const testInGroup = testWhere(probe !== undefined, "cgroups that limit memory");

/** The reply as text, or the message of an error. */
async function run(client: RespClient, ...argv: string[]): Promise<string> {
  const reply = await client.command(...argv);
  return reply instanceof RespError ? reply.text : String(reply).slice(0, 200);
}

const script = (text: string) => ["EVAL", text, "0"];
const loop = (count: number, body: string) => script(`for i = 1, ${count} do ${body} end return 1`);
const limitOf = async (client: RespClient) =>
  Number(/command_memory_limit:(\d+)/.exec(String(await client.command("INFO", "memory")))![1]) /
  MIB;

/** The sample leaves out these keys, and the commands that use them. */
const LEFT_OUT = IS_EXHAUSTIVE ? [] : ["set", "zset", "stream", "few", "wide list"];
const isSampled = (argv: readonly string[]) => !argv.some((word) => LEFT_OUT.includes(word));

/** Keys of 60 to 100 MB each: no node of 256 MB can hold one several times. */
async function fill(client: RespClient): Promise<void> {
  const send = async (commands: readonly (readonly string[])[]) => {
    const replies = await client.pipeline(commands.filter(isSampled));
    expect(replies.filter((reply) => reply instanceof RespError)).toEqual([]);
  };
  for (let j = 0; j < 60; j++) {
    const names = Array.from({ length: 1000 }, (_, i) => `${j}:${i}`);
    const elements = names.map((name) => name + "x".repeat(1000));
    await send([
      ["RPUSH", "list", ...elements],
      ["SADD", "set", ...elements],
      ["HSET", "hash", ...names.flatMap((name, i) => [name, elements[i]])],
      ["ZADD", "zset", ...elements.flatMap((element, i) => [String(i), element])],
      ...elements.map((element) => ["XADD", "stream", "*", "f", element]),
    ]);
  }
  const value = "y".repeat(500_000);
  for (let i = 1; i <= 200; i++) {
    await send([
      ["APPEND", "string", value],
      ["HSET", "few", String(i), value],
      ["SET", `value:${i}`, value],
      ["RPUSH", "wide list", value],
      ["XADD", "wide stream", "*", "f", value],
    ]);
  }
  await send([["XGROUP", "CREATE", "stream", "g", "0"]]);
  expect(await run(client, "JSON.SET", "json", "$", JSON.stringify(Array(5000).fill(0)))).toBe(
    "OK",
  );
}

const REFUSED: readonly (readonly string[])[] = [
  loop(100_000, "redis.call('SETBIT', 'new', i * 40000, 1)"),
  ["SET", "new", "x".repeat(24 * MIB)],
  ["BITOP", "NOT", "new", "string"],
  ...["string", "few", "stream"].map((key) => ["COPY", key, "new"]),
  ["GETDEL", "string"],
  ["GET", "string"],
  ["LCS", "string", "string"],
  ["LPOP", "list", "60000"],
  ["SPOP", "set", "50000"],
  ["SPOP", "set", "60000"],
  ["ZPOPMIN", "zset", "60000"],
  ["ZRANGESTORE", "new", "zset", "0", "-1"],
  ["SUNIONSTORE", "new", "set", "set"],
  ["ZUNIONSTORE", "new", "2", "zset", "set"],
  ["SUNION", "set", "set"],
  ["SORT", "list", "ALPHA", "STORE", "new"],
  ["SORT", "set", "ALPHA", "LIMIT", "0", "1"],
  ["SORT_RO", "zset", "ALPHA", "LIMIT", "0", "1"],
  ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">"],
  ["JSON.SET", "json", "$[*]", JSON.stringify("x".repeat(50_000))],
  ["JSON.SET", "new", "$", `[${"{},".repeat(2_000_000)}1]`],
  ...["list", "set", "hash", "zset", "stream", "string"].map((key) => ["DUMP", key]),
  script("return #string.rep('z', 200000000)"),
  script("local t = {} for i = 1, 1e8 do t[i] = 'x' .. i end"),
  script("return #redis.call('HGETALL', 'hash')"),
  ["EVAL_RO", "return #redis.call('LRANGE', 'list', 0, -1)", "0"],
  loop(1_000_000, "redis.call('SET', 'new' .. i, i)"),
  loop(1_000_000, "redis.call('SADD', 'new', i)"),
  loop(1000, "redis.call('RPUSH', 'new', string.rep('v', 500000))"),
  loop(200, "redis.call('PERSIST', 'value:' .. i) redis.call('EXPIRE', 'value:' .. i, 1000)"),
  loop(1000, "redis.call('PUBLISH', 'c', string.rep('v', 500000))"),
];

const SERVED: readonly (readonly [readonly string[], string])[] = [
  // Parts of a long string that are all zeros are not stored.
  [["SETBIT", "sparse", "1000000000", "1"], "0"],
  [["SETRANGE", "sparse", "500000000", "x"], "500000001"],
  [["BITCOUNT", "sparse"], "5"],
  [["BITFIELD", "sparse field", "INCRBY", "u8", "4000000000", "7"], "7"],
  [["HEXPIRE", "hash", "1000", "FIELDS", "1", "0:1"], "1"],
  [["SETBIT", "string", "7", "1"], "1"],
  [["BITCOUNT", "string"], "500000000"],
  [["HSET", "few", "a", "b"], "1"],
  [["HSTRLEN", "few", "7"], "500000"],
  [["SINTERCARD", "2", "set", "set", "LIMIT", "5"], "5"],
  [["SDIFFSTORE", "none", "set", "set"], "0"],
  [["LREM", "list", "0", "nothing"], "0"],
  [
    script(
      "redis.call('HSET', 'h', 1, 1) local n = 0 for i = 1, 200 do n = n + redis.call('STRLEN', 'value:' .. i) end return n",
    ),
    "100000000",
  ],
  [loop(30_000, "redis.call('SET', 'small' .. i, i)"), "1"],
  [loop(200_000, "redis.call('INCR', 'counter')"), "1"],
  [["SET", "large", "x".repeat(15 * MIB)], "OK"],
  [["SETBIT", "bits", String(15 * MIB * 8), "1"], "0"],
  [["ZREMRANGEBYSCORE", "zset", "0", "900"], "54060"],
  [["SINTERCARD", "2", "set", "set"], "60000"],
  [["LTRIM", "list", "0", "15000"], "OK"],
  [["XTRIM", "stream", "MAXLEN", "10"], "59990"],
  [["RPUSH", "wide list", "a"], "201"],
  [["LSET", "wide list", "100", "a"], "OK"],
  [["LPOS", "wide list", "a"], "100"],
  [["LTRIM", "wide list", "99", "101"], "OK"],
  [["XLEN", "wide stream"], "200"],
  [["XDEL", "wide stream", "1-1"], "0"],
  [["XTRIM", "wide stream", "MAXLEN", "10"], "190"],
];

testInGroup("in 256 MB, each command runs or is refused, and the node starts again", async () => {
  const group = makeGroup(256)!;
  const start = (data?: string) => startBalsa({ data, http: false, wrapper: group.wrapper });
  // With the default cache, the fill would write the pages of the collections many times.
  let server: Server = await startBalsa({ http: false, args: ["--cache-mb", "1024"] });
  try {
    await fill(await RespClient.open(server.port));
    await server.stop();
    server = await start(server.data);
    let client = await RespClient.open(server.port);
    await until(async () => await limitOf(client) === 16, "the limit of the smaller machine");
    const shown = (argv: readonly string[]) => argv.join(" ").slice(0, 80);
    const answer = async (argv: readonly string[]) => await run(client, ...argv).catch(String);
    for (const argv of sample(REFUSED.filter(isSampled), 2)) {
      expect([shown(argv), (await answer(argv)).slice(0, OOM.length)]).toEqual([shown(argv), OOM]);
    }
    await run(client, "SETBIT", "zeros", "7000000", "1");
    await run(client, "MULTI");
    for (let i = 0; i < 100; i++) await run(client, "BITOP", "NOT", `new${i}`, "zeros");
    expect(await run(client, "EXEC")).toStartWith(OOM);
    await run(client, "MULTI");
    const queued = new Set<string>();
    for (let i = 0; i < 300; i++) queued.add(await run(client, "SET", "new", "x".repeat(MIB)));
    expect([...queued]).toEqual(["QUEUED", expect.stringContaining(OOM)]);
    expect(await run(client, "EXEC")).toStartWith("EXECABORT");
    expect(await run(client, "EXISTS", "new", "new1")).toBe("0");
    for (const [argv, reply] of SERVED.filter(([argv]) => isSampled(argv))) {
      expect([shown(argv), await answer(argv)]).toEqual([shown(argv), reply]);
    }

    // Commands that fit one by one take several entries, which wait for the flush.
    const replies = await Promise.all(
      Array.from({ length: 300 }, (_, i) => run(client, "BITOP", "NOT", `bits${i}`, "zeros")),
    );
    expect(replies.filter((reply) => !/^(875001|BUSY .*)$/.test(reply))).toEqual([]);
    const written = replies.filter((reply) => reply === "875001").length;
    const keys = replies.map((_, i) => `bits${i}`);
    await server.kill9();
    server = await start(server.data);
    client = await RespClient.open(server.port);
    expect(await run(client, "EXISTS", ...keys)).toBe(String(written));
    expect(killsIn(group)).toBe(0);
  } finally {
    await server.kill9();
    removeGroup(group.path);
  }
}, LONG);

testInGroup("the limit follows the smallest member, also while that is down", async () => {
  const group = makeGroup(256)!;
  const cluster = await TestCluster.start();
  const [node] = cluster.nodes;
  const client = await node.client();
  expect(await run(client, ...script("return #string.rep('z', 24000000)"))).toBe("24000000");
  // It sets a bit in each part of a string of 30 MB.
  const setBits = loop(7500, "redis.call('SETBIT', 'k', i * 32000, 1)");
  const args = ["--join", node.address, "--replica"];
  const small = await startBalsa({ args, http: false, wrapper: group.wrapper });
  try {
    await until(async () => await limitOf(client) === 16, "the limit of the smallest member");
    expect(await run(client, ...setBits)).toStartWith(OOM);
  } finally {
    await small.kill9();
    removeGroup(group.path);
  }
  const leader = await cluster.leader();
  await leader.kill9();
  const other = await (await cluster.leader()).client();
  await until(async () => await run(other, "SET", "k", "") === "OK", "a write");
  expect(await limitOf(other)).toBe(16);
  expect(await run(other, "CONFIG", "SET", "command-memory-limit", "40mb")).toBe("OK");
  await until(async () => await limitOf(other) === 40, "the configured limit");
  expect(await run(other, ...setBits)).toBe("1");
  await cluster.kill();
}, LONG);

test("a node that was killed while it applied an entry says so at its next start", async () => {
  let server = await startBalsa({ http: false });
  const client = await RespClient.open(server.port);
  const busy =
    "for i = 1, 2500 do redis.call('SETBIT', 'k', i * 32000, 1) end for i = 1, 5e7 do end";
  const reply = run(client, ...script(busy)).catch(String);
  const marker = join(server.data, "applying");
  await until(() => existsSync(marker), "the note of the entry");
  await server.kill9();
  await reply;
  server = await startBalsa({ data: server.data, http: false });
  expect(server.output()).toContain("was killed while it applied a large log entry");
  await until(() => !existsSync(marker), "the flush of the entry");
  await server.stop();
  server = await startBalsa({ data: server.data, http: false });
  expect(server.output()).not.toContain("was killed");
  expect(await run(await RespClient.open(server.port), "GETBIT", "k", "80000000")).toBe("1");
}, LONG);
