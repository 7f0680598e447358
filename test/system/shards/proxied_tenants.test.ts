// Applications behind one proxy, while the cluster grows, moves their tenants, and shrinks.

import { freeBase } from "../../cli/dev/run_dev.ts";
import { afterAll, beforeAll, expect, test } from "bun:test";
import { Cluster } from "ioredis";
import {
  consuming,
  copying,
  counting,
  producing,
} from "../../../src/simulator/workload/exchanges.ts";
import { cleanupAll, type Server, sleep, until } from "../harness.ts";
import { startProxy, StrictClients } from "../proxy/harness.ts";
import { NumberedMessages } from "../proxy/numbered_messages.ts";
import { RespClient } from "../resp_client.ts";
import { expectReplies, issue, library, login, run } from "../tenants/logins.ts";
import { fails, succeeds } from "./command_line.ts";
import { TestShards } from "./sharded.ts";

const NAMES = ["default", "shop"] as const;
let all: TestShards;
let proxy: Server;
let shardPort: number;
const passwords: Record<string, string> = {};
const applications: { clients: StrictClients; messages: NumberedMessages; idle: RespClient }[] = [];

const connect = (name: string) =>
  name === "default" ? RespClient.open(proxy.port) : login(proxy.port, passwords[name]);
const moveTo = async (shard: number, name: string) =>
  succeeds(proxy, `tenant move ${name} ${await all.idOf(shard)}`);

beforeAll(async () => {
  all = await TestShards.separate(2, { nodes: 3 });
  shardPort = await freeBase();
  proxy = await startProxy(all.shards[0].nodes.map(({ port }) => port), [
    `--shard-port=${shardPort}`,
    "--request-timeout=60s",
  ]);
  const admin = await connect("default");
  for (const name of ["shop", "wide"]) passwords[name] = await issue(admin, `ADD ${name}`);
  for (const name of NAMES) {
    const clients = new StrictClients(20);
    clients.password = passwords[name];
    for (const each of [counting("n"), copying("c"), producing("q"), consuming("q")]) {
      await clients.converse(proxy.port, each);
    }
    const messages = await NumberedMessages.start(await connect(name), [await connect(name)]);
    const idle = await connect(name);
    await run(idle, "FUNCTION LOAD", library(name));
    await run(idle, "FT.CREATE items ON HASH PREFIX 1 item: SCHEMA name TEXT");
    await run(idle, "HSET item:1 name kettle");
    await run(idle, "CLIENT SETNAME idle");
    applications.push({ clients, messages, idle });
  }
}, 300_000);
afterAll(() => {
  for (const { clients } of applications) clients.stop();
  cleanupAll();
});

async function expectUndisturbed(): Promise<void> {
  for (const [at, { clients, messages, idle }] of applications.entries()) {
    await clients.goOn();
    await messages.flow();
    await expectReplies(idle, [
      ["FCALL f 0", NAMES[at]],
      ["FT.SEARCH items kettle NOCONTENT", [1, "item:1"]],
      ["CLIENT GETNAME", "idle"],
    ]);
  }
}

async function restartLeader(shard: number): Promise<void> {
  const leader = await all.shards[shard].leader();
  await leader.kill9();
  await all.shards[shard].leader();
  leader.start();
  await leader.ready();
}

function clusterClient(name: string, port = proxy.port): Cluster {
  return new Cluster([{ host: "127.0.0.1", port }], {
    redisOptions: { password: passwords[name] },
    slotsRefreshTimeout: 60_000,
    // Any failure must show.
    retryDelayOnFailover: 0,
    retryDelayOnClusterDown: 0,
    clusterRetryStrategy: () => null,
  });
}

test("adding a shard interrupts nobody", async () => {
  await expectUndisturbed();
  const early = clusterClient("wide", shardPort);
  expect(await early.incr("early")).toBe(1);
  await succeeds(proxy, `shard add ${all.node(1).address}`);
  await expectUndisturbed();
  await succeeds(proxy, "status --check");
  expect(await early.incr("early")).toBe(2);
  early.disconnect();
});

test.each(NAMES)("the tenant %s moves there and back", async (name) => {
  for (const shard of [1, 0]) {
    const worker = await connect(name);
    const job = run(worker, "BLPOP rare 0");
    await moveTo(shard, name);
    await expectUndisturbed();
    await run(await connect(name), "RPUSH rare job");
    expect(await job).toEqual(["rare", "job"]);
  }
});

test("the default tenant's users and settings move with it", async () => {
  await expectReplies(await connect("default"), [
    ["ACL SETUSER ann on >secret ~* +@all", "OK"],
    ["CONFIG SET notify-keyspace-events Ex", "OK"],
  ]);
  const ann = await connect("default");
  await run(ann, "AUTH ann secret");
  await moveTo(1, "default");
  await expectReplies(ann, [
    ["ACL WHOAMI", "ann"],
    ["CONFIG GET notify-keyspace-events", ["notify-keyspace-events", "xE"]],
  ]);
  await moveTo(0, "default");
});

test("PUBLISH loses no message in a move", async () => {
  const [publisher, subscriber] = [await connect("shop"), await connect("shop")];
  await run(subscriber, "PSUBSCRIBE news*");
  let isMoved = false;
  const moving = moveTo(1, "shop").then(() => isMoved = true);
  let count = 0;
  for (let left = 20; left > 0; left -= Number(isMoved)) {
    await run(publisher, `PUBLISH news ${count++}`);
    await sleep(1);
  }
  await moving;
  for (let at = 0; at < count; at++) {
    expect(await subscriber.read()).toEqual(["pmessage", "news*", "news", `${at}`]);
  }
});

test("the leader of each shard fails", async () => {
  for (const shard of [0, 1]) {
    await restartLeader(shard);
    await expectUndisturbed();
  }
});

test.each(["source", "target"])(
  "the leader of a move's %s fails",
  async (role) => {
    const shop = await connect("shop");
    const pairs = Array.from({ length: 10_000 }, (_, i) => [`k${i}`, "v".repeat(500)]).flat();
    await shop.command("MSET", ...pairs);
    const [from, to] = role === "source" ? [1, 0] : [0, 1];
    const moving = moveTo(to, "shop");
    const movesOf = async () => String(await all.node(from).command("RAFT.SHARD", "MOVES"));
    await until(async () => /"(copying|paused)"/.test(await movesOf()), "the copy", 20_000);
    await restartLeader(role === "source" ? from : to);
    await moving;
    await expectUndisturbed();
    expect(await run(shop, "EXISTS k0 k9999")).toBe(2);
  },
);

test("a lost shard affects only its own tenants, and health reports it", async () => {
  passwords.lost = await issue(await connect("default"), "ADD lost");
  await moveTo(1, "lost");
  await moveTo(0, "shop");
  const health = async () => (await fetch(`http://127.0.0.1:${proxy.httpPort}/health`)).text();
  for (const node of all.shards[1].nodes) await node.kill9();
  await expectUndisturbed();
  await expectReplies(await connect("shop"), [["EXISTS k0", 1]]);
  await until(async () => /no node of shard/.test(await health()), "the proxy's health");
  await fails(all.node(0), "status --check");
  const reply = run(await connect("lost"), "INCR n");
  for (const node of all.shards[1].nodes) node.start();
  expect(await reply).toBe(1);
  await all.shards[1].converged();
});

test("a Cluster client sees one master for a whole tenant, and no failover", async () => {
  expect(await run(await connect("shop"), "CLUSTER SLOTS"))
    .toMatchObject([[0, 16383, { 1: shardPort }]]);
  await succeeds(proxy, "tenant spread wide");
  const slots = await run(await connect("wide"), "CLUSTER SLOTS") as [number, number, string[]][];
  const ports = new Set(slots.map(([, , [, port]]) => Number(port)));
  expect(ports.size).toBe(2);
  for (const { port } of all.nodes) expect(ports).not.toContain(port);
  const strict = new StrictClients(20);
  const clients = ["shop", "wide"].map((name) => clusterClient(name));
  for (const client of clients) {
    for (const key of [all.keyOn(0, "counter"), all.keyOn(1, "counter")]) {
      let count = 0;
      strict.repeat(async () => expect(await client.incr(key)).toBe(++count));
    }
  }
  for (const shard of [0, 1]) {
    await strict.goOn();
    await restartLeader(shard);
  }
  await moveTo(1, "shop");
  await strict.goOn();
  await succeeds(proxy, `shard remove ${await all.idOf(0)} --yes`);
  await strict.goOn();
  strict.stop();
  await sleep(100);
  for (const client of clients) client.disconnect();
});

test("the shard that the proxy was given is removed and stopped", async () => {
  await expectUndisturbed();
  await all.shards[0].kill();
  await expectUndisturbed();
  await expectReplies(await connect("shop"), [["EXISTS k0", 1]]);
  for (const { messages } of applications) await messages.expectEachOnce();
});
