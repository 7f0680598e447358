/** A small node serves a cache of pages and long queues, at a cost that follows their changes. */

import { afterEach, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { Queue } from "bullmq";
import { slowDisk } from "../../bench/overview/deployments.ts";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { ManualCluster } from "../manual_cluster.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";
import { times } from "./consumers.ts";
import { together } from "./ordinary_loads.ts";
import { testIn256Mb } from "./small_node.ts";

const PAGE = randomBytes(50_000).toString("hex");

afterEach(cleanupAll);

async function field(client: RespClient, name: string): Promise<number> {
  const info = `${await client.command("INFO", "everything")}`;
  return Number(new RegExp(`\n${name}:\\D*(\\d+)`).exec(info)![1]);
}

testIn256Mb("one transaction renews and renames 150 MB of pages", async (options) => {
  const node = await startBalsa({ ...options, args: ["--request-timeout=100s"] });
  const keys = times(1500, (at) => `page:${at}`);
  await together(() => RespClient.open(node.port), 1, () => keys.map((k) => ["SET", k, k + PAGE]));
  const client = await RespClient.open(node.port);
  const renewals = keys.map((key) => ["EXPIRE", key, "9000"]);
  expect(await client.pipeline(renewals.slice(0, 300))).toEqual(times(300, () => 1));
  const renames = keys.slice(0, 300).map((key) => ["RENAME", key, `old:${key}`]);
  const replies = await client.pipeline([["MULTI"], ...renewals, ...renames, ["EXEC"]]);
  expect(replies.at(-1)).toHaveLength(1800);
  await node.kill9();
  const again = await startBalsa({ ...options, data: node.data });
  const reader = await RespClient.open(again.port);
  for (const [at, key] of keys.entries()) {
    if (at % 25 !== 0) continue;
    const name = at < 300 ? `old:${key}` : key;
    expect(await reader.command("GET", name) === key + PAGE).toBe(true);
    expect(await reader.command("TTL", name)).toBeGreaterThan(8000);
  }
  await again.kill9();
}, ["binary"]);

testIn256Mb("BullMQ drains a queue of 100,000 jobs", async (options) => {
  const node = await startBalsa(options);
  const client = await RespClient.open(node.port);
  const fill =
    "for i = ARGV[1] + 1, ARGV[1] + 1000 do redis.call('LPUSH', 'bull:images:wait', i) " +
    "redis.call('HSET', 'bull:images:' .. i, 'name', 'resize', 'data', ARGV[2]) end";
  for (let at = 0; at < 100_000; at += 1000) {
    await client.command("EVAL", fill, "0", `${at}`, PAGE.slice(0, 150));
  }
  const queue = new Queue("images", { connection: { host: "127.0.0.1", port: node.port } });
  await queue.drain().finally(() => queue.close());
  expect(await client.command("KEYS", "*")).toEqual(["bull:images:meta"]);
  await node.kill9();
}, ["binary"]);

test("large changes that arrive together all run, once and in order, on each path", async () => {
  const cluster = await ManualCluster.start();
  const clients = [await cluster.connect()];
  for (const node of cluster.nodes) clients.push(await node.client());
  await clients[0].command("CONFIG", "SET", "command-memory-limit", "1mb");
  await until(async () => await field(clients[0], "command_memory_limit") === 2 ** 20, "the limit");
  await clients[0].command("SET", "page", PAGE);
  await Promise.all(clients.map(async (client, id) => {
    const pairs = times(40, (at) => [["COPY", "page", `${id}:${at}`], ["INCR", `n${id}`]]);
    expect(await client.pipeline(pairs.flat())).toEqual(times(40, (at) => [1, at + 1]).flat());
  }));
  await cluster.converged();
  await cluster.kill();
});

test("a pipeline of writes and long reads is split only for memory", async () => {
  const node = await startBalsa({ args: ["--memory-mb=256"] });
  const client = await RespClient.open(node.port);
  await client.command("SET", "page", PAGE.repeat(3));
  const entriesFor = async (pairs: number) => {
    const before = await field(client, "raft_applied");
    const commands = times(pairs, () => [["INCR", "hits"], ["GET", "page"]]).flat();
    await together(() => RespClient.open(node.port), 1, () => commands);
    return await field(client, "raft_applied") - before;
  };
  expect(await entriesFor(20)).toBeLessThan(4);
  expect(await entriesFor(200)).toBeGreaterThan(6);
  await node.kill9();
});

test("stalled uploads lose their turns together, and can still finish", async () => {
  const node = await startBalsa({ args: ["--memory-mb=256"] });
  const value = PAGE.repeat(10);
  const post = "POST /set/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n" +
    `Content-Length: ${value.length}\r\n\r\n${value}`;
  const uploads = await Promise.all(times(40, async (at) => {
    const client = await RespClient.open(at % 2 === 0 ? node.port : node.httpPort);
    const request = at % 2 === 0 ? encodeCommand(["SET", "k", value]) + "QUIT\r\n" : post;
    await client.send(request.slice(0, 100_000));
    return { client, rest: request.slice(100_000) };
  }));
  await together(() => RespClient.open(node.port), 20, () => [["SET", "k", value]]);
  await until(() => node.output().includes("a stalled client lost its turn"), "the log line");
  await Promise.all(uploads.map(async ({ client, rest }) => {
    await client.send(rest);
    await client.whenClosed();
    expect(client.unread).toMatch(/^\+OK\r\n\+OK\r\n$|{"result":"OK"}$/);
  }));
  await node.kill9();
});

test("a single node whose disk is overloaded does not say that it has no leader", async () => {
  const node = await startBalsa({ env: await slowDisk(300), args: ["--request-timeout=200ms"] });
  const clients = await Promise.all(times(80, () => RespClient.open(node.port)));
  const replies = await Promise.all(clients.map(async (client) => {
    await client.send(encodeCommand(["SET", "k", PAGE.repeat(2)]));
    return await client.readRaw();
  }));
  expect(replies.join("")).toContain("-BUSY");
  expect(replies.join("")).not.toContain("No leader");
  await node.kill9();
});
