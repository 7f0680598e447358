import { afterAll, beforeAll, expect, test } from "bun:test";
import { keySlot } from "../../../src/base/slots.ts";
import { until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { TestShards } from "./sharded.ts";

let all: TestShards;
const open: RespClient[] = [];

beforeAll(async () => void (all = await TestShards.start(2)));
afterAll(async () => {
  for (const client of open) client.close();
  await all.kill();
});

const on = async (shard: number, line: string) =>
  textOf(await all.node(shard).command(...line.split(" ")));
const moved = (key: string, shard: number) =>
  `MOVED ${keySlot(key)} 127.0.0.1:${all.node(shard).port}`;

async function connect(shard: number, ...lines: string[]): Promise<RespClient> {
  const client = await RespClient.open(all.node(shard).port);
  open.push(client);
  for (const line of lines) await client.command(...line.split(" "));
  return client;
}

// The keys b, c and f belong to shard 0, and a to shard 1.
test.each([
  "GET a",
  "SET a 1",
  "DEL a",
  "MGET a {a}2",
  "WATCH a",
  "OBJECT ENCODING a",
  "MEMORY USAGE a",
  "DEBUG OBJECT a",
  "BLPOP a 0",
  "BLMPOP 0 1 a LEFT",
  "XREAD BLOCK 0 STREAMS a $",
  "XREADGROUP GROUP g c STREAMS a >",
  "ZUNION 1 a",
  "SORT a",
  "MSETEX 1 a 1",
  "EVAL return 1 a",
  "FCALL f 1 a",
  "IDEMPOTENT i 1000 INCR a",
  "SPUBLISH a m",
  "SSUBSCRIBE a",
  "JSON.GET a",
  "JSON.DEBUG MEMORY a",
  "BF.ADD a x",
  "VSIM a ELE e",
  "VLINKS a e",
  "HIMPORT SET a s v",
  "SUNIONCARD 1 a",
  "MIGRATE 127.0.0.1 1 a 0 100",
])("%s is redirected", async (line) => {
  expect(await on(0, line)).toBe(moved("a", 1));
});

test.each([
  "MGET b c",
  "MSET b 1 a 2",
  "RENAME b c",
  "ZUNIONSTORE b 1 c",
  "SORT b STORE c",
  "EVAL return 2 b c",
  "BLPOP b c 0",
  "SSUBSCRIBE b c",
  "GEORADIUS b 0 0 1 m STORE c",
  "BITOP OR b c",
  "PFMERGE b c",
  "JSON.MGET b c $",
  "JSON.MSET b $ 1 c $ 1",
  "COPY b c",
  "LCS b c",
])("%s crosses slots", async (line) => {
  expect(await on(0, line)).toBe("CROSSSLOT Keys in request don't hash to the same slot");
});

test.each([
  ["FT.CREATE i SCHEMA f TEXT", "only one of several shards"],
  ["SEARCH.LISTINDEXES", "only one of several shards"],
  ["TS.MRANGE - + FILTER a=b", "only one of several shards"],
  ["TS.QUERYINDEX a=b", "only one of several shards"],
  ["SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "use a Redis Cluster client"],
  ["REPLICAOF 127.0.0.1 1", "balsa import"],
  ["PSYNC ? -1", "balsa export"],
  ["SWAPDB 0 1", "not allowed in cluster mode"],
  ["SORT b BY w*", "BY option of SORT denied"],
  ["EVAL return(redis.call('get','a')) 0", "non local key"],
  ["CLUSTER SETSLOT 1 STABLE", "CLUSTER MIGRATESLOTS"],
  ["CLUSTER MIGRATESLOTS SLOTSRANGE 1 2 NODE nobody", "Unknown node"],
  ["CLUSTER MIGRATESLOTS SLOTSRANGE 1 16384 NODE x", "out of range"],
  ["CLUSTER MIGRATESLOTS SLOTSRANGE 1 2 2 3 NODE x", "overlap"],
  ["CLUSTER CANCELSLOTMIGRATIONS", "No migrations"],
])("%s is refused with the reason", async (line, reason) => {
  expect(await on(0, line)).toContain(reason);
});

test("a transaction has one slot", async () => {
  const client = await connect(0, "MULTI", "SET b 1", "GET c");
  expect(textOf(await client.command("EXEC"))).toStartWith("CROSSSLOT");
  expect((await client.pipeline([["MULTI"], ["GET", "a"], ["EXEC"], ["GET", "b"]])).map(textOf))
    .toEqual(["OK", moved("a", 1), expect.stringContaining("EXECABORT"), null]);
});

test("a node says that it is in a cluster, and describes all shards", async () => {
  expect(await on(1, "INFO server")).toContain("redis_mode:cluster");
  expect(await on(1, "CLUSTER INFO")).toMatch(
    /state:ok[^]*slots_ok:16384[^]*known_nodes:2[^]*size:2/,
  );
  expect(await on(1, "CLUSTER NODES")).toMatch(
    /myself,master .* 8192-16383\n.* master .* 0-8191\n/,
  );
  expect(await on(1, "CLUSTER SHARDS")).toMatchObject(
    [{ 1: [8192, 16383] }, { 1: [0, 8191] }].map((each) => expect.objectContaining(each)),
  );
});

test("PUBLISH reaches other shards once, also from a script", async () => {
  const subscriber = await connect(1, "SUBSCRIBE news");
  await on(0, "EVAL redis.call('publish','news','1') 0");
  await on(0, "PUBLISH news 2");
  for (const text of "12") expect(await subscriber.read()).toEqual(["message", "news", text]);
});

test("clients of a slot are redirected or invalidated when it moves", async () => {
  await on(0, "SET f 1");
  await on(0, "CONFIG SET notify-keyspace-events AE");
  const events = await connect(0, "PSUBSCRIBE *");
  const popping = (await connect(0)).command("BLPOP", "{f}list", "0");
  const reading = (await connect(0)).command("XREAD", "BLOCK", "0", "STREAMS", "{f}x", "$");
  const watching = await connect(0, "WATCH {f}missing", "MULTI", "SET f 2");
  const queueing = await connect(0, "MULTI", "GET f");
  const tracking = await connect(0, "HELLO 3", "CLIENT TRACKING ON", "GET f");
  const subscribed = await connect(0, "SSUBSCRIBE f");
  await until(
    async () => (await all.node(0).info("clients"))?.blocked_clients === "2",
    "blocked clients",
  );
  await all.move(0, 1, keySlot("f"));
  for (const reply of [popping, reading, queueing.command("EXEC")]) {
    expect(textOf(await reply)).toBe(moved("f", 1));
  }
  expect(await tracking.read()).toEqual(["invalidate", ["f"]]);
  expect(await subscribed.read()).toEqual(["sunsubscribe", "f", 0]);
  expect(await on(1, `CLUSTER GETKEYSINSLOT ${keySlot("f")} 9`)).toEqual(["f"]);
  expect(await on(0, `CLUSTER COUNTKEYSINSLOT ${keySlot("f")}`)).toBe(0);
  await all.move(1, 0, keySlot("f"));
  expect(await watching.command("EXEC")).toBeNull();
  expect(await events.command("PING")).toEqual(["pong", ""]);
});

test("the flags of scripts and functions limit their slots", async () => {
  const run = async (...argv: string[]) => textOf(await all.node(0).command(...argv));
  const two = "\nredis.call('GET', 'b') redis.call('GET', 'c') return 'ran'";
  const SECOND = "keys that do not hash to the same slot";
  for (const name of ["EVAL", "EVAL_RO"]) {
    const script = (flags: string, body: string, ...keys: string[]) =>
      run(name, `#!lua flags=no-writes${flags}${body}`, `${keys.length}`, ...keys);
    expect(await script(",no-cluster", two)).toContain("'no-cluster' flag is set");
    expect(await script("", two)).toContain(SECOND);
    expect(await script("", "\nreturn redis.call('GET', 'c')", "b")).toContain(SECOND);
    expect(await script(",allow-cross-slot-keys", two, "b")).toBe("ran");
    expect(await run(name, two, "0")).toBe("ran");
    expect(await run(name, "return redis.call('MGET', 'b', 'c')", "0"))
      .toContain("Command 'mget' in script attempted to access keys that don't hash");
  }
  const register = (name: string, flags: string) =>
    `redis.register_function{function_name='${name}', flags={${flags}}, ` +
    `callback=function() ${two} end}\n`;
  const code = register("one", "") + register("any", "'allow-cross-slot-keys'") +
    register("none", "'no-cluster'");
  await run("FUNCTION", "LOAD", `#!lua name=slots\n${code}`);
  expect(await run("FCALL", "one", "0")).toContain(SECOND);
  expect(await run("FCALL", "any", "0")).toBe("ran");
  expect(await run("FCALL", "none", "0")).toContain("'no-cluster' flag is set");
});
