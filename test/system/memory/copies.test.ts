/** Events and replies that a node copies before it sends them, in 256 MB. */

import { afterEach, expect } from "bun:test";
import { existsSync } from "node:fs";
import { killsIn, makeGroup, type MemoryGroup, removeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import type { RespClient } from "../resp_client.ts";
import { post, WITH_HTTP } from "../shards/http_support.ts";
import { TestShards } from "../shards/sharded.ts";
import { MIB, Visitor } from "./consumers.ts";

const probe = existsSync("/proc/self/cgroup") ? makeGroup(256) : undefined;
if (probe !== undefined) removeGroup(probe.path);
const test = testWhere(probe !== undefined, "cgroups");
const groups: MemoryGroup[] = [];
let stop: () => unknown = () => {};

afterEach(async () => {
  await stop();
  await cleanupAll();
  const kills = groups.reduce((sum, group) => sum + killsIn(group), 0);
  for (const { path } of groups.splice(0)) removeGroup(path);
  expect(kills).toBe(0);
});

function wrapper(): readonly string[] {
  groups.push(makeGroup(256)!);
  return groups.at(-1)!.wrapper;
}

async function start(): Promise<{ visitor: Visitor; client: RespClient }> {
  const server = await startBalsa({ runtime: "bun", wrapper: wrapper() });
  const visitor = new Visitor(server);
  stop = () => {
    visitor.leave();
    return server.kill9();
  };
  return { visitor, client: await visitor.client() };
}

const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;

async function messageBytes(client: RespClient): Promise<number> {
  return Number(/account_messages:\D*(\d+)/.exec(`${await client.command("INFO", "memory")}`)![1]);
}

/** Opens a stream that does not read, and has it dropped within a message of 12 MB. */
async function dropWithin(visitor: Visitor, client: RespClient, letter: string) {
  await client.command("CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 0 0");
  const publish = (text: string) => client.command("PUBLISH", "late", text);
  const socket = visitor.send(get("/subscribe/late"), false, "httpPort");
  await until(async () => await publish("") === 1, "the subscriber");
  await until(async () => await publish(letter.repeat(12 * MIB)) === 1, "the large message");
  await until(async () => await publish("") === 0, "the end of the subscription");
  return socket;
}

test("a dropped event stream finishes its event, which counts until then", async () => {
  const { visitor, client } = await start();
  const socket = await dropWithin(visitor, client, "#");
  expect(await messageBytes(client)).toBeGreaterThan(12 * MIB);
  let text = "";
  socket.on("data", (chunk) => text += chunk).resume();
  await until(() => text.includes("event: dropped"), "the last event");
  expect(text.replace(/[^#]+/g, "").length).toBe(12 * MIB);
  expect(await messageBytes(client)).toBe(0);
});

test("dropped event streams lose their connections when the memory is needed", async () => {
  const { visitor, client } = await start();
  let closed = 0;
  const sockets = [];
  for (const letter of "abcdefghijklmn") sockets.push(await dropWithin(visitor, client, letter));
  for (const socket of sockets) socket.on("close", () => closed++).resume();
  await until(async () => closed > 0 && await messageBytes(client) === 0, "the end of the streams");
});

test("readers of the change feed share the events of a large entry", async () => {
  const { visitor, client } = await start();
  const received = Array.from({ length: 200 }, () => 0);
  for (const at of received.keys()) {
    visitor.send(get("/changes"), true, "httpPort").on(
      "data",
      ({ length }) => received[at] += length,
    );
  }
  await until(() => received.every((bytes) => bytes > 0), "the readers");
  const pairs = Array.from({ length: 1500 }, (_, at) => [`${at}`.padEnd(1000, "k"), "v"]);
  expect(await client.command("MSET", ...pairs.flat())).toBe("OK");
  await until(() => received.every((bytes) => bytes > 1_500_000), "the events", 50_000);
});

test("a shard refuses binary replies that it has no memory to forward", async () => {
  const all = await TestShards.start(2, { args: WITH_HTTP, wrapper });
  stop = () => all.kill();
  // The second shard has the key a.
  await all.node(1).command("SET", "a", "\x01".repeat(10 * MIB));
  expect((await post(all.node(0), "/", ["GET", "a"])).json.error).toMatch(/^ERR .*free memory/);
  const read = () => post(all.node(0), "/", ["GETRANGE", "a", 1, 400_000]);
  for (const { json } of await Promise.all(Array.from({ length: 6 }, read))) {
    expect(json.error ?? json.result.length).toBe(400_000);
  }
});
