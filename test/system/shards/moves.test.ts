import { afterEach, expect, test } from "bun:test";
import { keySlot } from "../../../src/base/slots.ts";
import type { ShardsStatus } from "../../../src/commands/shards_view.ts";
import { drive, request } from "../../bench/driver.ts";
import { orThrow } from "../cluster/cluster.ts";
import { until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { TestShards } from "./sharded.ts";

let all: TestShards;
afterEach(() => all.kill());

const on = async (shard: number, line: string) =>
  textOf(await all.node(shard).command(...line.split(" ")));
const many = (count: number, make: (i: number) => string) =>
  Array.from({ length: count }, (_, i) => make(i)).join(" ");
const add = (shard: number, to = 0) => on(to, `RAFT.SHARD ADD ${all.node(shard).address}`);
const status = async (shard = 0): Promise<ShardsStatus> =>
  JSON.parse(String(await on(shard, "RAFT.SHARD STATUS")));
const purged = () =>
  until(async () => (await status()).shards.every((each) => !each.isPurging), "the purge");

async function fill(count: number): Promise<void> {
  let next = 0;
  await drive(
    all.node(0).port,
    2,
    200,
    () => next < count ? request("SET", `k${next++}`, "v".repeat(100)) : undefined,
  );
}

test("each type moves with its times, in any database, there and back", async () => {
  all = await TestShards.separate(2);
  const writes = [
    "SELECT 9",
    "SET string 12 PXAT 4000000000123",
    "SET ttl v EX 1000",
    "SETRANGE long 3000000 end",
    "PFADD hll a b",
    `HSET hash ${many(9000, (i) => `f${i} ${"v".repeat(i % 99 + 1)}`)}`,
    "HPEXPIREAT hash 4000000000456 FIELDS 1 f1",
    "HEXPIRE hash 1000 FIELDS 1 f2",
    `RPUSH list ${many(20_000, String)}`,
    "SADD set 3 1 2",
    `ZADD zset -0 zero inf top ${many(9000, (i) => `${i % 7} m${i}`)}`,
    `JSON.SET json $ [${many(90_000, String).replaceAll(" ", ",")}]`,
    "JSON.ARRAPPEND json $ 1",
    "BF.MADD bloom a b",
    "TS.CREATE series LABELS a b",
    `TS.MADD ${many(9000, (i) => `series ${i} ${i / 7}`)}`,
    `ARINSERT array ${many(9000, String)}`,
    "CF.ADD cuckoo a",
    "CMS.INITBYDIM cms 9 2",
    "TOPK.RESERVE top 2",
    "TOPK.ADD top a b c",
    "TDIGEST.CREATE digest",
    "VADD vectors VALUES 2 1 2 e",
    "XADD stream 1 f v",
    "XADD stream 2 f v",
    "XGROUP CREATE stream g 0",
    "XREADGROUP GROUP g c COUNT 1 STREAMS stream >",
    "XCLAIM stream g c 0 1 IDLE 500000",
    "XGROUP CREATE empty g 0 MKSTREAM",
  ];
  for (const line of writes) orThrow(await all.node(0).command(...line.split(" ")));
  const reads = [
    "SELECT 9",
    "IDEMPOTENT once 600000 INCR counter",
    "XADD stream IDMP producer 1 * f v",
    "DBSIZE",
    "PEXPIRETIME string",
    "HPEXPIRETIME hash FIELDS 1 f1",
    "HGETALL hash",
    "XPENDING stream g",
    "XINFO GROUPS stream",
    "XRANGE stream - +",
    "ZSCORE zset zero",
    "VSIM vectors ELE e",
    ..."string long hll list set zset json bloom empty series array cuckoo cms top digest".split(
      " ",
    ).flatMap((
      key,
    ) => [`DUMP ${key}`, `OBJECT ENCODING ${key}`, `MEMORY USAGE ${key}`]),
  ].map((line) => line.split(" "));
  const expected = (await (await all.node(0).client()).pipeline(reads)).map(orThrow);
  await all.join();
  expect(await on(0, "RAFT.SHARD SPREAD default")).toBe("OK");
  for (const [from, to] of [[0, 1], [1, 0]]) {
    await all.move(from, to, 0, 16_383);
    expect([await on(from, "DBSIZE"), await on(from, "KEYS *"), await on(from, "RANDOMKEY")])
      .toEqual([0, [], null]);
    await all.node(to).kill9();
    all.nodes[to].start();
    await all.node(to).ready();
    expect(await (await all.node(to).client()).pipeline(reads)).toEqual(expected);
    expect(Number(await on(to, "TTL ttl"))).toBeWithin(900, 1010);
    expect(Number(await on(to, "HTTL hash FIELDS 1 f2"))).toBeWithin(900, 1010);
    expect((await on(to, "XPENDING stream g - + 1") as number[][])[0][2]).toBeWithin(
      490_000,
      600_000,
    );
  }
  expect(await on(0, "XACK stream g 1")).toBe(1);
  expect(await on(0, "HPERSIST hash FIELDS 2 f1 f2")).toEqual([1, 1]);
  await purged();
  expect((await status()).shards[1].bytes).toBe(0);
});

test("keys are invisible while they arrive, and a cancelled move leaves none", async () => {
  all = await TestShards.separate(2);
  await fill(60_000);
  await all.join();
  expect(await on(0, "RAFT.SHARD SPREAD default")).toBe("OK");
  await all.beginMove(0, 1, 0, 16_383);
  await until(async () => (await status(1)).shards[1].bytes! > 0, "the first keys");
  all.node(0).signal("SIGSTOP");
  for (
    const [line, reply] of [["DBSIZE", 0], ["KEYS *", []], ["RANDOMKEY", null], [
      "INFO keyspace",
      "# Keyspace\r\n",
    ]]
  ) {
    expect(await on(1, `${line}`)).toEqual(reply);
  }
  const cancelling = (await all.node(0).client()).command("CLUSTER", "CANCELSLOTMIGRATIONS");
  all.node(0).signal("SIGCONT");
  expect(await cancelling).toBe("OK");
  expect(await all.moveEnded(0)).toMatchObject({
    operation: "EXPORT",
    slot_ranges: "0-16383",
    state: "cancelled",
  });
  expect(await all.moveEnded(1)).toMatchObject({ operation: "IMPORT", state: "failed" });
  await purged();
  expect((await status()).shards.map(({ keys, bytes }) => [keys, bytes! > 0])).toEqual([[
    60_000,
    true,
  ], [0, false]]);

  await on(1, "CONFIG SET maxmemory 1mb");
  await all.beginMove(0, 1, 0, 16_383);
  expect(await all.moveEnded(0)).toMatchObject({
    state: "failed",
    message: "the target has reached maxmemory",
  });
  expect(await on(0, "DBSIZE")).toBe(60_000);
});

test("a lost shard makes only its own slots unavailable, also after a restart of the others", async () => {
  all = await TestShards.start(2);
  await all.beginMove(0, 1, 1);
  await all.shards[1].kill();
  await all.shards[0].kill();
  all.nodes[0].start();
  await all.node(0).ready();
  await until(
    async () => `${await on(0, "RAFT.CLUSTER STATUS")}`.includes("shard_down"),
    "a health problem",
  );
  expect(await on(0, "SET b 1")).toBe("OK");
  expect(await on(0, "CLUSTER NODES")).toMatch(/master,fail .* 8192-16383/);
  all.nodes[1].start();
  await until(
    async () => `${await on(0, "CLUSTER INFO")}`.includes("slots_ok:16384"),
    "the shard's return",
  );
});

test("a new shard takes over users, tenants, functions and settings; the last one accepts all slots", async () => {
  all = await TestShards.separate(3);
  await all.node(0).command(
    "FUNCTION",
    "LOAD",
    "#!lua name=l\nredis.register_function('f', function() return 7 end)",
  );
  for (
    const line of [
      "ACL SETUSER ann on >pw +@all ~*",
      "CONFIG SET hash-max-listpack-entries 9",
      "TENANT ADD one",
      "FT.CREATE i SCHEMA f TEXT",
    ]
  ) await on(0, line);
  await on(1, "SET left over");
  expect(await add(1)).toContain("not empty");
  expect(await on(0, "MSET a 1 b 2")).toBe("OK");
  await on(1, "FLUSHALL");
  await add(1);
  await add(2, 1);
  // A program for Redis Cluster moves single slots, which spreads the default tenant.
  const migrate = `CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE ${await on(1, "CLUSTER MYID")}`;
  expect(await on(0, migrate)).toContain("search indexes");
  await on(0, "FT.DROPINDEX i");
  await all.move(0, 1, keySlot("a"));
  expect([
    await on(2, "FCALL f 0"),
    await on(2, "ACL USERS"),
    await on(2, "CONFIG GET hash-max-listpack-entries"),
  ])
    .toEqual([7, ["ann", "default"], ["hash-max-listpack-entries", "9"]]);

  await on(2, "TENANT ADD two");
  const inTenant = async (shard: number, ...argv: string[]) => {
    const client = await RespClient.open(all.node(shard).port);
    const replies = await client.pipeline([["TENANT", "USE", "two"], argv]);
    client.close();
    return replies.map(textOf);
  };
  expect(await inTenant(0, "SET", "a", "its own")).toEqual(["OK", "OK"]);
  await all.spreadTenant("two");
  expect(await inTenant(2, "GET", "a")).toEqual(["OK", "its own"]);

  expect((await status()).problems).toEqual([]);
  await on(2, "ACL DELUSER ann");
  await until(
    async () => `${await on(0, "RAFT.CLUSTER STATUS")}`.includes("different users"),
    "a health problem",
  );
  expect(await on(0, "RAFT.SHARD SYNC")).toBe("OK");
  expect((await status()).problems).toEqual([]);

  const [first, , third] = (await status()).shards;
  expect(await on(0, `RAFT.SHARD REMOVE ${first.id}`)).toContain("has slots");
  await all.empty(0, 1);
  await all.empty(2, 1);
  expect(await on(0, `RAFT.SHARD REMOVE ${first.id}`)).toBe("OK");
  expect(await on(1, "MGET a b")).toStartWith("CROSSSLOT");
  expect(await on(1, `RAFT.SHARD REMOVE ${third.id}`)).toBe("OK");
  expect(await on(1, "MGET a b")).toEqual(["1", "2"]);
  expect(await on(0, "SET b 3")).toStartWith("MOVED");
});

test("a cluster with another secret cannot be added", async () => {
  const groups = await Promise.all(
    ["a", "b"].map((letter) =>
      TestShards.separate(1, { args: ["--cluster-secret", letter.repeat(32)] })
    ),
  );
  all = new TestShards(groups.flatMap(({ shards }) => shards));
  expect(await add(1)).toContain("--cluster-secret");
  expect(await on(0, "RAFT.SHARD ADD nonsense")).toStartWith("ERR ");
  expect(await on(0, "MGET a b")).toEqual([null, null]);
});

test("a queued move ends when its target is removed", async () => {
  all = await TestShards.separate(3);
  await all.join();
  const { id } = (await status()).shards[2];
  const stopped = await on(1, "CLUSTER MYID");
  await all.shards[1].kill();
  await on(0, `CLUSTER MIGRATESLOTS SLOTSRANGE 1 1 NODE ${stopped}`);
  await all.beginMove(0, 2, 2);
  expect(await on(0, `RAFT.SHARD REMOVE ${id}`)).toBe("OK");
  expect(await all.lastMove(0)).toMatchObject({ slot_ranges: "2-2", state: "failed" });
});
