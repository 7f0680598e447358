// What cluster clients add up over all nodes, and PUBLISH between shards.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { keySlot } from "../../../src/base/slots.ts";
import { until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { issue, login } from "../tenants/logins.ts";
import { TestShards } from "./sharded.ts";

let all: TestShards;

beforeAll(async () => {
  all = await TestShards.start(2);
  await (await all.shards[1].add()).ready();
  await all.shards[1].converged();
  await all.settled();
});
afterAll(() => all.kill());

const on = async (shard: number, line: string) =>
  textOf(await all.node(shard).command(...line.split(" ")));

async function subscribed(port: number, channel: string): Promise<RespClient> {
  const client = await RespClient.open(port);
  await client.command("SUBSCRIBE", channel);
  return client;
}

test("each node counts its own subscribers, and all get a long pipeline of messages", async () => {
  const subscriber = await subscribed(all.nodes[2].port, "burst");
  const counts = await Promise.all(
    all.nodes.map((node) => node.command("PUBSUB", "NUMSUB", "burst")),
  );
  expect(counts).toEqual([["burst", 0], ["burst", 0], ["burst", 1]]);
  expect((await all.nodes[1].info("stats"))?.pubsub_channels).toBe("0");
  const messages = Array.from({ length: 20_000 }, (_, i) => `${i}`.padEnd(1000));
  await (await all.node(0).client()).pipeline(messages.map((each) => ["PUBLISH", "burst", each]));
  const received: string[] = [];
  while (received.length < messages.length) received.push((await subscriber.read() as string[])[2]);
  expect(received).toEqual(messages);
  subscriber.close();
});

test("subscribers are closed if their shard has missed a message", async () => {
  const { nodes } = all.shards[1];
  const [missing, other] = await Promise.all(
    ["lost", "quiet"].map((name) => subscribed(nodes[1].port, name)),
  );
  for (const node of nodes) node.signal("SIGSTOP");
  // The publisher waits, until the first batch has had no answer.
  const messages = Array(8).fill(["PUBLISH", "lost", "x".repeat(2 ** 20)]);
  await (await all.node(0).client()).pipeline(messages);
  expect((await all.node(0).info("stats"))?.pubsub_delayed_commands).not.toBe("0");
  for (const node of nodes) node.signal("SIGCONT");
  await missing.whenClosed();
  expect(await other.command("PING")).toEqual(["pong", ""]);
  other.close();
  await all.shards[1].converged();
  await until(async () => `${await on(0, "CLUSTER INFO")}`.includes("slots_fail:0"), "the shard");
});

test("CLUSTER SLOT-STATS counts the keys of this shard's slots", async () => {
  await on(0, "MSET b 1 {b}2 1");
  await on(0, "SET c 1");
  const row = (slot: number, keys: number) => [slot, ["key-count", keys]];
  expect(await on(0, "CLUSTER SLOT-STATS ORDERBY key-count LIMIT 3"))
    .toEqual([row(keySlot("b"), 2), row(keySlot("c"), 1), row(0, 0)]);
  expect(await on(0, "CLUSTER SLOT-STATS ORDERBY KEY-COUNT ASC")).toHaveLength(16);
  expect(await on(0, "CLUSTER SLOT-STATS SLOTSRANGE 8191 9000")).toEqual([row(8191, 0)]);
  expect(await on(0, "CLUSTER SLOT-STATS ORDERBY cpu-usec")).toMatch(/Unrecognized sort metric/);
  expect(await on(0, "CLUSTER SLOT-STATS SLOTSRANGE 2 1")).toMatch(/greater than end slot/);
});

test("a move raises the epochs, and a tenant that it takes above maxmemory evicts", async () => {
  const epoch = async () => Number(/my_epoch:(\d+)/.exec(`${await on(1, "CLUSTER INFO")}`)![1]);
  const line = "ADD cache maxmemory 1mb maxmemory-policy allkeys-lru";
  const password = await issue(await all.node(0).client(), line);
  await all.spreadTenant("cache");
  const clients = await Promise.all([0, 1].map((shard) => login(all.node(shard).port, password)));
  const fill = "for i = 1, 150 do redis.call('SET', KEYS[1] .. i, string.rep('v', 4000)) end";
  await clients[0].command("EVAL", fill, "1", "{b}");
  await clients[1].command("EVAL", fill, "1", "{a}");
  const before = await epoch();
  await all.empty(0, 1);
  await all.settled();
  expect(await epoch()).toBeGreaterThan(before);
  expect(await clients[1].command("SET", "{a}new", "1")).toBe("OK");
  expect(await clients[1].command("DBSIZE")).toBeWithin(100, 300);
  for (const client of clients) client.close();
});

test("the subscribers of a removed shard are closed", async () => {
  const subscriber = await subscribed(all.nodes[2].port, "news");
  await all.empty(1, 0);
  const id = (await all.node(1).info())!.raft_cluster_id;
  await until(async () => await on(0, `RAFT.SHARD REMOVE ${id}`) === "OK", "the removal");
  await subscriber.whenClosed();
  expect(textOf(await all.nodes[2].command("SUBSCRIBE", "news"))).toMatch(/shard was removed/);
});

test("COMMAND GETKEYS finds the keys of the command within IDEMPOTENT", async () => {
  expect(await on(0, "COMMAND GETKEYS IDEMPOTENT i 1000 MSET a 1 b 2")).toEqual(["a", "b"]);
});
