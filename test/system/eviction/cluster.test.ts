/** Evictions in a cluster: one node decides, and all know how keys are used. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { equalStates, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await TestCluster.start();
}, 300_000);
afterAll(async () => {
  await cluster.kill();
  cleanupAll();
}, 300_000);

test("keys that clients read on followers stay, and all nodes have the same data", async () => {
  const clients = await Promise.all(cluster.nodes.map(({ port }) => RespClient.open(port)));
  const roles = await Promise.all(clients.map((each) => each.command("ROLE")));
  const followers = clients.filter((_, i) => (roles[i] as unknown[])[0] === "slave");
  expect(followers.length).toBe(2);
  const [reader, writer] = followers;
  await writer.command("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1mb");
  const value = "x".repeat(1000);
  const names = (name: string, count: number) =>
    Array.from({ length: count }, (_, i) => `${name}:${i}`);
  const fill = async (name: string, count: number) => {
    const replies = await writer.pipeline(names(name, count).map((key) => ["SET", key, value]));
    expect(replies.filter((reply) => reply !== "OK")).toEqual([]);
  };
  await fill("old", 600);
  const read = names("old", 100);
  await new Promise((resolve) => setTimeout(resolve, 2100));
  await reader.pipeline(read.map((key) => ["GET", key]));
  // The follower reports these reads on a timer that is due before this timeout. Its next write
  // reaches the leader after the report.
  await reader.command("WAIT", "9", "2000");
  await reader.command("SET", "reported", "1");
  await fill("new", 400);
  expect(await writer.command("EXISTS", ...read)).toBeGreaterThanOrEqual(90);
  await until(async () => {
    const sizes = await Promise.all(clients.map((each) => each.command("DBSIZE")));
    return new Set(sizes).size === 1 && Number(sizes[0]) < 1000;
  }, "the same number of keys");
  // The leader may still be freeing space ahead, which a stopping follower would miss.
  await writer.command("CONFIG", "SET", "maxmemory", "0");
  await writer.command("SET", "last", "1");
  await cluster.converged();
  for (const client of clients) client.close();
  await cluster.stop();
  expect(equalStates(cluster.nodes)).toBeDefined();
}, 300_000);
