/** maxmemory with the policies that evict, as clients of one node meet them. */

import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";

const OOM = new RespError("OOM command not allowed when used memory > 'maxmemory'.");
const MB = 1024 * 1024;

let balsa: Server;
let client: RespClient;

beforeAll(async () => {
  balsa = await startBalsa({ http: false });
  client = await RespClient.open(balsa.port);
});
beforeEach(async () => {
  const set = "maxmemory 0 maxmemory-policy noeviction notify-keyspace-events Ee";
  await client.command("CONFIG", "SET", ...set.split(" "));
  await client.command("FLUSHALL");
  await client.command("SELECT", "0");
});
afterAll(cleanupAll);

async function configure(words: string): Promise<void> {
  expect(await client.command("CONFIG", "SET", ...words.split(" "))).toBe("OK");
}

/** Sets keys of 1 KB each, and returns the replies that are not OK. */
async function fill(name: string, count: number, ...options: string[]): Promise<unknown[]> {
  const value = "x".repeat(1000);
  const sets = Array.from({ length: count }, (_, i) => ["SET", `${name}:${i}`, value, ...options]);
  return (await client.pipeline(sets)).filter((reply) => reply !== "OK");
}

async function info(name: string): Promise<number> {
  const text = String(await client.command("INFO"));
  return Number(new RegExp(`^${name}:(\\d+)`, "m").exec(text)?.[1]);
}

const ALL = "lru lfu lrm random".split(" ").map((by) => `allkeys-${by}`);
const VOLATILE = "lru lfu lrm random ttl".split(" ").map((by) => `volatile-${by}`);

test("each policy makes space, and writes are never refused", async () => {
  for (const policy of [...ALL, ...VOLATILE]) {
    await configure(`maxmemory 1mb maxmemory-policy ${policy}`);
    const before = await info("evicted_keys");
    const expiry = policy.startsWith("volatile") ? ["EX", "1000"] : [];
    expect([policy, await fill(policy, 3000, ...expiry)]).toEqual([policy, []]);
    await until(async () => await info("maxmemory_used") <= MB, "room");
    const size = async () => Number(await client.command("DBSIZE"));
    // The last keys may go after the last write.
    const isCounted = async () => await info("evicted_keys") - before === 3000 - await size();
    await until(isCounted, "each evicted key is counted");
    expect(await size()).toBeGreaterThan(630);
    expect(await size()).toBeLessThan(750);
    await client.command("FLUSHALL");
  }
}, 300_000);

test("keys without expiry stay with volatile policies, and then writes are refused", async () => {
  await configure("maxmemory 1mb maxmemory-policy volatile-lru");
  expect(await fill("stays", 500)).toEqual([]);
  expect(await fill("goes", 2000, "EX", "1000")).toEqual([]);
  expect(await client.command("EXISTS", ...Array.from({ length: 500 }, (_, i) => `stays:${i}`)))
    .toBe(500);
  const refused = await fill("more", 1000);
  expect(refused.length).toBeGreaterThan(300);
  expect(refused[0]).toEqual(OOM);
  expect(await client.command("SET", "k", "v", "EX", "1000")).toEqual(OOM);
  expect(await client.command("DEL", "stays:1", "stays:2", "stays:3")).toBe(3);
  expect(await client.command("SET", "k", "v", "EX", "1000")).toBe("OK");
});

test("lru, lfu, lrm and ttl each keep what they should", async () => {
  const used = Array.from({ length: 100 }, (_, i) => `old:${i}`);
  for (const policy of ["allkeys-lru", "allkeys-lfu", "allkeys-lrm", "volatile-ttl"]) {
    await configure(`maxmemory 0 maxmemory-policy ${policy}`);
    await client.command("FLUSHALL");
    await fill("old", 600, "EX", "5000");
    await fill("late", 1, "EX", "9000");
    await new Promise((resolve) => setTimeout(resolve, 2100));
    for (let i = 0; i < 20; i++) await client.pipeline(used.map((key) => ["GET", key]));
    if (policy === "allkeys-lrm") await client.pipeline(used.map((key) => ["APPEND", key, "x"]));
    await configure("maxmemory 1mb");
    expect(await fill("new", 400, "EX", "9000")).toEqual([]);
    const kept = Number(await client.command("EXISTS", ...used));
    if (policy === "volatile-ttl") {
      expect(await client.command("EXISTS", "late:0")).toBe(1);
    } else expect([policy, kept >= 95]).toEqual([policy, true]);
  }
}, 300_000);

test("an evicted key is announced, and MULTI and scripts make space, too", async () => {
  const listener = await RespClient.open(balsa.port);
  await listener.command("SUBSCRIBE", "__keyevent@0__:evicted");
  await configure("maxmemory 1mb maxmemory-policy allkeys-lru");
  await fill("k", 950);
  const value = "y".repeat(200_000);
  expect(await client.command("MULTI")).toBe("OK");
  expect(await client.command("SET", "a", value)).toBe("QUEUED");
  expect(await client.command("SET", "b", value)).toBe("QUEUED");
  expect(await client.command("EXEC")).toEqual(["OK", "OK"]);
  const script = "return redis.call('SET', KEYS[1], ARGV[1])";
  for (let i = 0; i < 9; i++) {
    expect(await client.command("EVAL", script, "1", `s${i}`, value)).toBe("OK");
  }
  const message = await listener.read() as unknown[];
  expect(message.slice(0, 2)).toEqual(["message", "__keyevent@0__:evicted"]);
  listener.close();
});

test("OBJECT FREQ counts uses with LFU, OBJECT IDLETIME reports the idle time", async () => {
  const startMs = Date.now();
  await client.command("SET", "k", "v");
  expect(await client.command("OBJECT", "FREQ", "k")).toBeInstanceOf(RespError);
  // As in Redis, it counts the seconds that have begun since.
  const idleSeconds = await client.command("OBJECT", "IDLETIME", "k");
  expect(idleSeconds).toBeWithin(0, 2 + Math.floor((Date.now() - startMs) / 1000));
  await configure("maxmemory-policy allkeys-lfu lfu-log-factor 0");
  await client.command("SET", "new", "v");
  for (let i = 0; i < 10; i++) await client.command("GET", "new");
  expect(await client.command("OBJECT", "FREQ", "new")).toBe(15);
  expect(await client.command("OBJECT", "FREQ", "none")).toBe(null);
  expect(await client.command("OBJECT", "IDLETIME", "k")).toBeInstanceOf(RespError);
  const dump = await client.command("DUMP", "new") as string;
  await client.command("RESTORE", "again", "0", dump, "FREQ", "99");
  expect(await client.command("OBJECT", "FREQ", "again")).toBe(99);
  await configure("maxmemory-policy allkeys-lru lfu-log-factor 10");
  await client.command("RESTORE", "idle", "0", dump, "IDLETIME", "100000");
  expect(await client.command("OBJECT", "IDLETIME", "idle")).toBeGreaterThanOrEqual(100_000);
});

test("after FLUSHALL all of the limit is free", async () => {
  await configure("maxmemory 1mb");
  for (let round = 0; round < 3; round++) {
    expect(await fill("k", 700)).toEqual([]);
    expect((await fill("more", 300)).length).toBeGreaterThan(200);
    expect(await client.command("FLUSHALL")).toBe("OK");
    expect(await info("maxmemory_used")).toBe(1024);
    expect(await info("used_memory")).toBe(1024);
  }
});

test("a lower limit evicts at once", async () => {
  await configure("maxmemory-policy allkeys-random");
  await fill("k", 3000);
  await configure("maxmemory 500kb");
  await until(async () => await info("maxmemory_used") <= 500 * 1024, "room");
  expect(await client.command("DBSIZE")).toBeGreaterThan(300);
});

test("--db gives databases limits and policies of their own", async () => {
  const args = ["--db", "1:maxmemory=1mb,policy=allkeys-lru", "--db", "2:maxmemory=100kb"];
  const server = await startBalsa({ http: false, args });
  const one = client;
  client = await RespClient.open(server.port);
  try {
    const limits = "1:maxmemory=1048576,policy=allkeys-lru 2:maxmemory=102400";
    expect(await client.command("CONFIG", "GET", "db")).toEqual(["db", limits]);
    expect(await fill("stays", 3000)).toEqual([]);
    await client.command("SELECT", "1");
    expect(await fill("cached", 3000)).toEqual([]);
    await until(async () => Number(await client.command("DBSIZE")) < 1000, "evictions");
    await client.command("SELECT", "2");
    expect((await fill("full", 200)).at(-1)).toEqual(OOM);
    await client.command("SELECT", "0");
    expect(await client.command("DBSIZE")).toBe(3000);
    await configure("db 2:maxmemory=0");
    expect(await client.command("CONFIG", "GET", "db"))
      .toEqual(["db", "1:maxmemory=1048576,policy=allkeys-lru"]);
    // With a limit for all, only databases with a policy make space.
    await configure("maxmemory 2mb maxmemory-policy allkeys-lru db 0:policy=noeviction");
    await until(async () => {
      await client.command("SELECT", "1");
      return await client.command("DBSIZE") === 0;
    }, "an empty cache");
    await client.command("SELECT", "0");
    expect(await client.command("DBSIZE")).toBe(3000);
    expect(await client.command("SET", "k", "v")).toEqual(OOM);
  } finally {
    client.close();
    client = one;
    await server.stop();
  }
}, 300_000);

test("a wrong --db is refused with the reason", async () => {
  for (
    const [value, reason] of [
      ["1", "must be like 1:maxmemory=100mb,policy=allkeys-lru"],
      ["16384:maxmemory=1mb", "databases are numbered from 0 to 16383"],
      ["1:maxmemory=1xb", "maxmemory of database 1: argument must be a memory value"],
      ["1:policy=lru", "policy of database 1: argument(s) must be one of"],
      ["1:size=3", "a database takes maxmemory=SIZE and policy=NAME"],
    ]
  ) {
    const reply = await client.command("CONFIG", "SET", "db", value) as RespError;
    expect(reply.text).toContain(reason);
    const started = startBalsa({ http: false, args: ["--db", value] });
    expect(await started.then(() => "", String)).toContain(reason.replace(/argument\S* /, ""));
  }
}, 300_000);
