import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { Ratelimit } from "@upstash/ratelimit";
import type { Redis } from "@upstash/redis";
import { until } from "../harness.ts";
import { ask, fill, post, scanAll, sdkOf, TOKEN, urlOf, WITH_HTTP } from "./http_support.ts";
import { TestShards } from "./sharded.ts";

// The keys b, c and a belong to the shards 0, 1 and 2.
let all: TestShards;
let redis: Redis;

beforeAll(async () => {
  all = await TestShards.start(3, {
    args: [...WITH_HTTP, "--token", TOKEN, "--readonly-token", "reader"],
  });
  redis = sdkOf(all.node(0));
});
beforeEach(() => redis.flushall());
afterAll(() => all.kill());

const run = (line: string, headers = {}) => ask(all.node(0), line, headers);
const as = (token: unknown) => ({ Authorization: `Bearer ${token}` });
const onEach = (line: string) =>
  Promise.all(all.nodes.map((node) => node.command(...line.split(" "))));

test("commands and pipelines reach the owners of their keys", async () => {
  const pipeline = redis.pipeline().set("a", "é\0").incr("b").hset("c", { f: 1 }).dbsize()
    .mget("b", "none", "a", "b").hgetall("c").exists("a", "b", "a", "none").touch("a", "b").ping();
  expect<unknown>(await pipeline.exec()).toEqual([
    "OK",
    1,
    1,
    3,
    [1, null, "é\0", 1],
    { f: 1 },
    3,
    2,
    "PONG",
  ]);
  expect(await onEach("DBSIZE")).toEqual([1, 1, 1]);
  expect([await redis.del("a", "b", "a"), await redis.unlink("a", "c")]).toEqual([2, 1]);
  expect(await run("MSET a 1 b 2")).toStartWith("CROSSSLOT");
  expect(await run("MSET a 1 {a}2 2")).toBe("OK");
  for (const line of ["GET", "\0version", "SCAN x", "SCAN 0 COUNT", "FLUSHDB x", "FT._LIST"]) {
    expect(await run(line)).toStartWith("ERR");
  }
  const large = "x".repeat(3_000_000);
  await redis.set("a", large);
  expect(await redis.get("a") === large).toBe(true);
});

test("a transaction needs one slot", async () => {
  expect(await redis.multi().incr("a").incr("{a}2").echo("x").exec()).toEqual([1, 1, "x"]);
  for (const other of [["INCR", "b"], ["DBSIZE"], ["FLUSHDB"], ["ACL", "SETUSER", "x"]]) {
    const { json } = await post(all.node(0), "/multi-exec", [["INCR", "a"], other]);
    expect(json.error).toStartWith("CROSSSLOT");
  }
  expect(await run("GET a")).toBe("1");
});

test("listings and counts cover all shards", async () => {
  expect(await redis.randomkey()).toBeNull();
  await run("SET a 1", { "Balsa-Database": "3" });
  expect(await run("RANDOMKEY", { "Balsa-Database": "3" })).toBe("a");
  const keys = await fill(all.node(1), 1500);
  expect((await redis.keys("*")).sort()).toEqual(keys);
  expect(await redis.mget(...keys)).toEqual(keys);
  expect(await scanAll(redis)).toEqual(keys);
  expect(await run("INFO keyspace")).toMatch(/db0:keys=1500,.*\r\ndb3:keys=1,/);
  const names: string[] = [];
  let cursor = "0";
  do {
    const page = await run(`SCANNAMES ${cursor} COUNT 100`) as [string, string[]];
    names.push(...page[1]);
    cursor = page[0];
  } while (cursor !== "0");
  expect(names).toEqual(keys);
  await redis.flushdb();
  expect([await redis.dbsize(), await run("DBSIZE", { "Balsa-Database": "3" })]).toEqual([0, 1]);
});

test("a write runs once: with an idempotency key, and if its script answers MOVED", async () => {
  await run("SET b 1");
  for (const [line, result] of [["INCR a", 1], ["DEL a b", 2], ["FLUSHDB", "OK"]] as const) {
    for (const node of all.nodes) {
      await run("SET c 1");
      expect(await ask(node, line, { "Idempotency-Key": line })).toBe(result);
    }
  }
  const script = "redis.call('INCR', KEYS[1]) return redis.error_reply('MOVED 1')";
  await post(all.node(0), "/", ["EVAL", script, "1", "a"]);
  expect(await run("MGET a c")).toEqual(["1", "1"]);
});

test("scripts, functions and shared settings reach all shards", async () => {
  const sha = await redis.scriptLoad("return KEYS[1]");
  expect([await run(`EVALSHA ${sha} 1 a`), await redis.scriptExists(sha)]).toEqual(["a", [1]]);
  await all.node(2).command("SCRIPT", "FLUSH");
  expect(await redis.scriptExists(sha)).toEqual([0]);
  await redis.scriptFlush();
  expect(await run(`EVALSHA ${sha} 1 c`)).toStartWith("NOSCRIPT");
  const code = "#!lua name=lib\nredis.register_function('f', function() return 7 end)";
  await post(all.node(0), "/", ["FUNCTION", "LOAD", code]);
  expect([await run("FCALL f 1 a"), await run("FUNCTION DELETE lib")]).toEqual([7, "OK"]);
  expect(await onEach("FUNCTION LIST")).toEqual([[], [], []]);
  expect(await run("CONFIG SET maxmemory 1gb cluster-announce-hostname first")).toBe("OK");
  const values = async (name: string) =>
    (await onEach(`CONFIG GET ${name}`) as string[][]).map(([, value]) => value);
  expect(await values("maxmemory")).toEqual(Array(3).fill("1073741824"));
  expect(await values("cluster-announce-hostname")).toEqual(["first", "", ""]);
});

test("users, their tokens and read-only tokens have the same permissions everywhere", async () => {
  await run("ACL SETUSER app on >pw ~a* +@all -flushdb");
  const app = as(await ask(all.node(1), "ACL RESTTOKEN app pw"));
  for (const node of all.nodes) {
    expect([await ask(node, "ACL WHOAMI", app), await ask(node, "SET a 1", app)]).toEqual([
      "app",
      "OK",
    ]);
    for (const line of ["GET c", "DEL a c", "FLUSHDB"]) {
      expect(await ask(node, line, app)).toStartWith("NOPERM");
    }
    expect(await ask(node, "EVAL return(redis.call('GET','{a}')) 1 a", app)).toMatch(
      /permissions/i,
    );
    expect(await ask(node, "DEL a c", as("reader"))).toStartWith("NOPERM");
    expect(await ask(node, "MGET a c", as("reader"))).toEqual(["1", null]);
  }
  expect(await run("ACL DELUSER app", app)).toBe(1);
  expect(await onEach("ACL USERS")).toEqual(Array(3).fill(["default"]));
});

test("a spread tenant has its own keys on all shards, and its usage is summed", async () => {
  const { token } = (await post(all.node(1), "/tenants", { name: "shop" })).json;
  await all.spreadTenant("shop");
  await run("SET a outside");
  for (const key of "abc") await run(`SET ${key} 1`, as(token));
  expect(await run("INFO keyspace", as(token))).toContain("db0:keys=3,");
  expect(await (await fetch(`${urlOf(all.node(2))}/tenants/shop?_token=${TOKEN}`)).json())
    .toMatchObject({
      keys: 3,
    });
  const session = await post(all.node(0), "/console/api/session", { commands: [] }, as(token));
  expect(session.json.tenant.keys).toBe(3);
  await run("FLUSHALL", as(token));
  expect([await run("DBSIZE", as(token)), await run("GET a")]).toEqual([0, "outside"]);
});

test("the position of another log delays nothing", async () => {
  await run("SET a 1");
  expect(await run("GET a", { "Balsa-Min-Index": "999999999", "Balsa-Consistency": "stale" })).toBe(
    "1",
  );
});

test("a subscriber gets the messages of other shards", async () => {
  const subscriber = sdkOf(all.node(2)).subscribe("news");
  const messages: unknown[] = [];
  subscriber.on("message", ({ message }) => void messages.push(message));
  await new Promise((resolve) => subscriber.on("subscribe", resolve));
  await redis.publish("news", "hello");
  await until(() => messages.length > 0, "the message");
  await subscriber.unsubscribe();
  expect(messages).toEqual(["hello"]);
});

test("@upstash/ratelimit works with a hash tag in its identifiers", async () => {
  const long = "36500 d";
  const limiters = [
    Ratelimit.fixedWindow(2, long),
    Ratelimit.slidingWindow(2, long),
    Ratelimit.tokenBucket(2, long, 2),
  ];
  for (const [at, limiter] of limiters.entries()) {
    const limit = new Ratelimit({ redis, limiter, prefix: `p${at}`, ephemeralCache: false });
    const passes = async (id: string) => (await limit.limit(id)).success;
    // Only a sliding window has two keys.
    for (const id of at === 1 ? ["{a}", "{c}"] : ["{a}", "plain"]) {
      expect([await passes(id), await passes(id), await passes(id)]).toEqual([true, true, false]);
    }
    await limit.resetUsedTokens("{a}");
    expect(await passes("{a}")).toBe(true);
  }
  const shared = new Ratelimit({
    redis,
    limiter: limiters[1],
    prefix: "{a}",
    dynamicLimits: true,
    analytics: true,
  });
  await shared.setDynamicLimit({ limit: 7 });
  const { limit, pending } = await shared.limit("plain");
  await pending;
  expect(limit).toBe(7);
});
