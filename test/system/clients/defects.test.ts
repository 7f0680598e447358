// Commands that throw while they are applied, on three nodes: they are undone and answered with an
// error.
import { afterAll, beforeAll, expect, test } from "bun:test";
import type { TestCluster } from "../cluster/cluster.ts";
import { startPreloaded } from "../preloaded.ts";
import { cleanupAll, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";

const LONG = 180_000;
const FAILED = "ERR The command failed because of a server bug: nothing was written";

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startPreloaded(new URL("plant_defects.ts", import.meta.url));
}, LONG);

afterAll(async () => {
  await cluster?.kill();
  cleanupAll();
}, LONG);

test("a command that throws is undone on all nodes, which go on", async () => {
  const clients = await Promise.all(cluster.nodes.map(({ port }) => RespClient.open(port)));
  const [a, b, c] = clients;
  const listener = await RespClient.open(cluster.nodes[0].port);
  await a.command("CONFIG", "SET", "notify-keyspace-events", "KA");
  await listener.command("PSUBSCRIBE", "__keyspace@0__:*", "news");
  const replies = await Promise.all([
    a.command("SET", "first", "1"),
    a.command("MSET", "undone", "2", "defect", "3", "undone", "4"),
    a.command("APPEND", "first", "2"),
    b.command(
      "EVAL",
      "redis.call('SET','undone',1) redis.call('PUBLISH','news','undone')" +
        " return redis.call('SET','defect',1)",
      "0",
    ),
    b.command("RPUSH", "list", "x"),
  ]);
  expect(replies.map(textOf)).toEqual(["OK", FAILED, 2, FAILED, 1]);
  await c.command("MULTI");
  await c.command("INCR", "undone");
  await c.command("SET", "defect", "1");
  expect(textOf(await c.command("EXEC"))).toBe(FAILED);
  expect(textOf(await c.command("GET", "unreadable"))).toBe(FAILED);
  // A blocked command may fail when another client's command serves it. Only the blocked client
  // gets the error.
  const moved = b.command("BLMOVE", "source", "defect", "LEFT", "RIGHT", "0");
  const isWaiting = async () => (await cluster.nodes[1].info("clients"))?.blocked_clients === "1";
  await until(isWaiting, "one that waits");
  expect(await a.command("RPUSH", "source", "x")).toBe(1);
  expect(textOf(await moved)).toBe(FAILED);
  await until(() => listener.unread.includes("source"), "the last event");
  expect(listener.unread).not.toContain("undone");
  listener.close();
  const contents = async (client: RespClient) => [
    await client.command("MGET", "first", "undone", "defect"),
    await client.command("LRANGE", "source", "0", "-1"),
    await client.command("DBSIZE"),
  ];
  for (const each of clients) {
    expect(await contents(each)).toEqual([["12", null, null], ["x"], 3]);
    each.close();
  }
  await cluster.converged();
  const info = await cluster.nodes[2].info("stats");
  expect(Number(info?.total_command_defects)).toBeGreaterThan(3);
  expect(cluster.nodes[2].output).toContain("a command threw as it was applied: it was undone");
  await cluster.kill();
  for (const node of cluster.nodes) node.start();
  await cluster.leader();
  await cluster.converged();
  for (const node of cluster.nodes) {
    expect(await contents(await node.client())).toEqual([["12", null, null], ["x"], 3]);
  }
}, LONG);
