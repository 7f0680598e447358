// Tenants that live on one shard, with clients that connect to the nodes.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { freePort, sleep, until } from "../harness.ts";
import type { RespClient } from "../resp_client.ts";
import { expectReplies, issue, library, login, run } from "../tenants/logins.ts";
import { fails, succeeds } from "./command_line.ts";
import { TestShards } from "./sharded.ts";

let all: TestShards;
let admin: RespClient;
let unshardedCapacity: number;
const passwords: Record<string, string> = {};

beforeAll(async () => {
  all = await TestShards.separate(2);
  admin = await all.node(0).connect();
  passwords.shop = await issue(admin, "ADD shop");
  passwords.small = await issue(admin, "ADD small maxmemory 100000");
  unshardedCapacity = await capacityAt(0);
});
afterAll(() => all.kill());

const at = (shard: number, name = "shop") => login(all.node(shard).port, passwords[name]);
const moveTo = async (shard: number, name = "shop") =>
  succeeds(all.node(0), `tenant move ${name} ${await all.idOf(shard)}`);
const MOVED = /^MOVED \d+ 127.0.0.1:\d+$/;
const SCRIPT = "return redis.call('get', 'a') .. redis.call('get', 'b')";
const LARGE_TEXT = "word ".repeat(100_000);

/** The number of values of 1 kB that fit into the empty tenant `small`. */
async function capacityAt(shard: number): Promise<number> {
  const small = await at(shard, "small");
  await run(small, "FLUSHALL");
  let count = 0;
  while (count < 200 && await run(small, `SET k${count}`, "v".repeat(1000)) === "OK") count++;
  return count;
}

/** Gives a tenant some of everything. Returns the hash of its script. */
async function furnish(client: RespClient): Promise<string> {
  await expectReplies(client, [
    ["MSET a 1 b 2", "OK"],
    ["SET session x EX 1000", "OK"],
    ["FT.CREATE items ON HASH PREFIX 1 item: SCHEMA name TEXT price NUMERIC", "OK"],
    ["FT.CREATE docs ON JSON PREFIX 1 doc: SCHEMA $.title AS title TAG", "OK"],
    ["FT.ALIASADD current items", "OK"],
    ["HSET item:1 name kettle price 30", 2],
    ["TS.CREATE temperature LABELS room hall", "OK"],
    ["IDEMPOTENT order-1 600000 INCR orders", 1],
    ["SELECT 5", "OK"],
    ["SET elsewhere 5", "OK"],
    ["SELECT 0", "OK"],
  ]);
  await run(client, "JSON.SET doc:1 $", JSON.stringify({ title: "long", text: LARGE_TEXT }));
  expect(await run(client, "FUNCTION LOAD", library("kept"))).toBe("lib");
  return String(await run(client, "SCRIPT LOAD", SCRIPT));
}

async function expectWhole(client: RespClient, sha: string): Promise<void> {
  await expectReplies(client, [
    ["MGET a b", ["1", "2"]],
    [`EVALSHA ${sha} 0`, "12"],
    ["FCALL f 0", "kept"],
    ["FT.SEARCH current kettle NOCONTENT", [1, "item:1"]],
    ["FT.SEARCH docs @title:{long} NOCONTENT", [1, "doc:1"]],
    ["TS.QUERYINDEX room=hall", ["temperature"]],
    ["IDEMPOTENT order-1 600000 INCR orders", 1],
    ["DBSIZE", 7],
    ["MULTI", "OK"],
    ["RENAME a c", "QUEUED"],
    ["RENAME c a", "QUEUED"],
    ["SELECT 5", "QUEUED"],
    ["GET elsewhere", "QUEUED"],
    ["SELECT 0", "QUEUED"],
    ["EXEC", ["OK", "OK", "OK", "5", "OK"]],
  ]);
  expect(await run(client, "TTL session")).toBeWithin(800, 1001);
  expect(await run(client, "SCAN 0 COUNT 100")).toMatchObject(["0", { length: 7 }]);
}

let sha: string;

test("adding a shard changes nothing for connected clients", async () => {
  const shop = await at(0);
  sha = await furnish(shop);
  await furnish(admin);
  const worker = await at(0);
  const job = run(worker, "BLPOP queue other 0");
  await succeeds(all.node(0), `shard add ${all.node(1).address}`);
  await run(shop, "RPUSH queue job");
  expect(await job).toEqual(["queue", "job"]);
  for (const client of [shop, admin]) await expectWhole(client, sha);
  await succeeds(all.node(0), "status --check");
});

test("another shard redirects, and shows one master with all slots", async () => {
  const shop = await at(1);
  await expectReplies(shop, [["GET a", MOVED], ["KEYS *", MOVED], ["FT._LIST", MOVED]]);
  const slots = await run(shop, "CLUSTER SLOTS");
  expect(slots).toMatchObject([[0, 16383, { 1: all.node(0).port }]]);
});

test("a tenant moves with all that it has, there and back", async () => {
  for (const [from, to] of [[0, 1], [1, 0], [0, 1]]) {
    await moveTo(to);
    await expectWhole(await at(to), sha);
    await expectReplies(await at(from), [["GET a", MOVED], [`EVALSHA ${sha} 0`, MOVED]]);
  }
  await expectWhole(admin, sha);
  expect(await succeeds(all.node(0), "tenant list")).toContain(await all.idOf(1));
  await succeeds(all.node(0), "verify");
});

test("at another shard, the command line reaches the tenant's home", async () => {
  const inShop = (line: string) => succeeds(all.node(0), `cli --tenant shop ${line}`);
  expect(await inShop("INFO keyspace")).toContain("db0:keys=7");
  const elsewhere = await all.node(0).connect();
  await expectReplies(elsewhere, [["TENANT USE shop", "OK"], ["CLIENT PAUSE 1 WRITE", MOVED]]);
  await inShop("CLIENT PAUSE 100000 WRITE");
  const write = run(await at(1), "SET a 1");
  expect(await Promise.race([write, sleep(200)])).toBeUndefined();
  await inShop("CLIENT UNPAUSE");
  expect(await write).toBe("OK");
  const { url } = JSON.parse(await succeeds(all.node(0), "tenant rotate shop --keep-old --json"));
  expect(url).toEndWith(`@127.0.0.1:${all.node(1).port}`);
});

test("a removal is refused before it begins if one of its tenants follows a server", async () => {
  const inShop = (line: string) => succeeds(all.node(0), `cli --tenant shop ${line}`);
  await inShop(`REPLICAOF 127.0.0.1 ${await freePort()}`);
  expect(await fails(all.node(0), `shard remove ${await all.idOf(1)} --dry-run`))
    .toContain("REPLICAOF NO ONE in tenant shop");
  await inShop("REPLICAOF NO ONE");
});

test("what a tenant has deleted does not return with a move", async () => {
  const password = passwords.blog = await issue(admin, "ADD blog");
  await moveTo(0, "blog");
  const first = await login(all.node(0).port, password);
  await furnish(first);
  await moveTo(1, "blog");
  await expectReplies(await at(1, "blog"), [
    ["FUNCTION FLUSH", "OK"],
    ["SCRIPT FLUSH", "OK"],
    ["FT.DROPINDEX items DD", "OK"],
    ["DEL a", 1],
  ]);
  await moveTo(0, "blog");
  await expectReplies(await at(0, "blog"), [
    ["FUNCTION LIST", []],
    [`SCRIPT EXISTS ${sha}`, [0]],
    ["FT._LIST", ["docs"]],
    ["EXISTS a item:1 b", 1],
  ]);
});

test("a moved tenant survives a restart of both shards", async () => {
  for (const node of all.nodes) {
    await node.kill9();
    node.start();
  }
  await Promise.all(all.shards.map((shard) => shard.leader()));
  admin = await all.node(0).connect();
  await expectWhole(await at(1), sha);
});

test("a SCAN that spans a move misses no key", async () => {
  const keys = Array.from({ length: 300 }, (_, i) => `scanned:${i}`);
  await run(await at(0, "blog"), `MSET ${keys.join(" v ")} v`);
  let [cursor, found] = await run(await at(0, "blog"), "SCAN 0 COUNT 100") as [string, string[]];
  await moveTo(1, "blog");
  const blog = await at(1, "blog");
  while (cursor !== "0") {
    const [next, more] = await run(blog, `SCAN ${cursor} COUNT 100`) as [string, string[]];
    [cursor, found] = [next, [...found, ...more]];
  }
  expect(found).toEqual(expect.arrayContaining(keys));
});

test("a limit counts all of a tenant's keys on its shard", async () => {
  await moveTo(1, "small");
  expect(unshardedCapacity).toBeWithin(50, 100);
  expect(await capacityAt(1)).toBe(unshardedCapacity);
});

test("a rebalance asks before it spreads the default tenant, and can keep it whole", async () => {
  const refusal = await fails(all.node(0), "shard rebalance");
  expect(refusal).toContain("search indexes, which are dropped: 2");
  expect(refusal).toContain("may lack Cluster mode");
  await expectWhole(admin, sha);
  await succeeds(all.node(0), "shard rebalance --keep-whole");
  await succeeds(all.node(0), "shard rebalance");
  await moveTo(0, "default");
  await expectWhole(await all.node(0).connect(), sha);
});

test("a spread tenant is a Redis Cluster, and the others stay whole", async () => {
  await moveTo(1);
  await moveTo(1, "blog");
  expect(await fails(all.node(0), "tenant spread blog")).toContain("search indexes");
  await run(await at(1, "blog"), "DEL doc:1");
  await run(await at(1, "blog"), "FUNCTION LOAD", library("everywhere"));
  await succeeds(all.node(0), "tenant spread blog --yes");
  const parts = await Promise.all([0, 1].map((shard) => at(shard, "blog")));
  let keyCount = 0;
  for (const part of parts) {
    await expectReplies(part, [["MGET a b", /^CROSSSLOT/], ["FCALL f 0", "everywhere"]]);
    const count = Number(await run(part, "DBSIZE"));
    expect(count).toBeGreaterThan(50);
    keyCount += count;
  }
  expect(keyCount).toBe(304);
  expect(await succeeds(all.node(0), "shard list")).toMatch(/blog \(\d+ slots\)[^]*blog \(/);
  expect(await fails(all.node(0), `tenant move blog ${await all.idOf(0)}`)).toContain("is spread");
  await expectWhole(await at(1), sha);
});

test("removing a shard moves its tenants", async () => {
  await succeeds(all.node(0), `shard remove ${await all.idOf(1)} --yes`);
  await expectWhole(await at(0), sha);
  await until(async () => await run(await at(0, "blog"), "DBSIZE") === 304, "all keys");
  await succeeds(all.node(0), "verify");
});

test("replacing a lost shard leaves the tenants of the others where they are", async () => {
  const spare = await TestShards.separate(1);
  all = new TestShards([...all.shards, ...spare.shards]);
  await succeeds(all.node(0), `shard add ${all.node(1).address}`);
  await moveTo(1, "small");
  const lost = await all.idOf(1);
  await all.shards[1].kill();
  await succeeds(all.node(0), `shard add ${all.node(2).address} --replace ${lost} --yes`);
  await expectWhole(await at(0), sha);
  await expectReplies(await at(2, "small"), [["DBSIZE", 0], ["MSET a 1 b 2", "OK"]]);
});
