import { afterAll, beforeAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { Cluster, Redis } from "ioredis";
import { createCluster, createSentinel } from "redis";
import { cleanupAll, sleep, until } from "../harness.ts";
import { type Decoded, RespClient } from "../resp_client.ts";
import { announcedLeader } from "./announced_leader.ts";
import { TestCluster } from "./cluster.ts";

/** Clients that find the leader by the protocols of Redis Sentinel and Redis Cluster. */

const LONG = 120_000;
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await TestCluster.start();
}, LONG);
afterAll(cleanupAll);

const places = () => cluster.nodes.map(({ host, port }) => ({ host, port }));

/** Ends the leader while `write` is called again and again; all that it acknowledged is there. */
async function writeThroughFailover(write: (i: number) => Promise<unknown>): Promise<number[]> {
  const acknowledged: number[] = [];
  let isOver = false;
  const writing = (async () => {
    for (let i = 0; !isOver; i++) {
      await write(i).then(() => acknowledged.push(i), () => sleep(20));
    }
  })();
  await until(() => acknowledged.length > 50, "some writes");
  const leader = await cluster.leader();
  await leader.kill9();
  const { length } = acknowledged;
  await until(() => acknowledged.length > length + 50, "writes after the failover");
  isOver = true;
  await writing;
  leader.start();
  await leader.ready();
  return acknowledged;
}

async function expectAll(prefix: string, acknowledged: readonly number[]): Promise<void> {
  const reader = await RespClient.open(cluster.nodes[0].port);
  const values = await reader.pipeline(acknowledged.map((i) => ["GET", `${prefix}:${i}`]));
  expect(values).toEqual(acknowledged.map(String));
  reader.close();
}

test("a client that asks for the leader gets no dead one while the next is elected", async () => {
  const leader = await cluster.leader();
  const [{ port }] = await cluster.followers();
  const client = await RespClient.open(port);
  await leader.kill9();
  await until(async () => {
    const members = await client.command("RAFT.NODE", "LIST") as (string | number)[][];
    return members.some((each) => each[each.indexOf("connected") + 1] === 0);
  }, "the lost connection");
  const isThere = async (isRight: (reply: Decoded) => boolean, ...argv: string[]) => {
    const askedMs = performance.now();
    const isNew = isRight(await client.command("SENTINEL", ...argv));
    // An answer without a leader comes only after a time that suffices on most machines.
    if (!isNew) expect(performance.now() - askedMs).toBeGreaterThan(800);
    return isNew;
  };
  const isOther = (reply: Decoded) =>
    Array.isArray(reply) && reply.length === 2 && reply[1] !== `${leader.port}`;
  await until(() => isThere(isOther, "GET-MASTER-ADDR-BY-NAME", "mymaster"), "the next leader");
  const isListed = (reply: Decoded) => !String(reply).includes(`,${leader.port},`);
  await until(() => isThere(isListed, "MASTERS"), "the next leader in the list");
  client.close();
  leader.start();
  await leader.ready();
}, LONG);

test(
  "SENTINEL names the leader at every node, and notifies subscribers of the next",
  async () => {
    const leader = await announcedLeader(cluster);
    const told: unknown[] = [];
    const [follower] = await cluster.followers();
    const subscriber = new Redis(follower.port);
    await subscriber.subscribe("+switch-master");
    subscriber.on("message", (_channel, text) => told.push(text));
    for (const node of cluster.nodes) {
      const client = await RespClient.open(node.port);
      const ask = (...argv: string[]) => client.command("SENTINEL", ...argv);
      const address = ["127.0.0.1", `${leader.port}`];
      await until(
        async () => String(await ask("GET-MASTER-ADDR-BY-NAME", "mymaster")) === String(address),
        "the leader's address",
      );
      await until(
        async () => (await ask("REPLICAS", "mymaster") as Decoded[]).length === 2,
        "both replicas",
      );
      expect(await ask("GET-PRIMARY-ADDR-BY-NAME", "mymaster")).toEqual(address);
      expect(await ask("PRIMARY", "mymaster")).toEqual(await ask("MASTER", "mymaster"));
      expect(await ask("PRIMARIES")).toEqual(await ask("MASTERS"));
      expect(await ask("SENTINELS", "mymaster")).toHaveLength(2);
      await until(
        async () => String(await ask("CKQUORUM", "mymaster")).startsWith("OK 3 usable Sentinels"),
        "three usable Sentinels",
      );
      client.close();
    }
    expect(await leader.command("SENTINEL", "FAILOVER", "mymaster")).toBe("OK");
    await until(() => told.length > 0, "the switch");
    const next = await cluster.leader();
    expect(next.port).not.toBe(leader.port);
    expect(told[0]).toBe(`mymaster 127.0.0.1 ${leader.port} 127.0.0.1 ${next.port}`);
    subscriber.disconnect();
  },
  LONG,
);

test("ioredis in Sentinel mode goes on through a kill of the leader", async () => {
  const client = new Redis({ sentinels: places(), name: "mymaster", maxRetriesPerRequest: null });
  const acknowledged = await writeThroughFailover((i) => client.set(`sentinel:${i}`, i));
  client.disconnect();
  await expectAll("sentinel", acknowledged);
}, LONG);

test("node-redis in Sentinel mode goes on through a kill of the leader", async () => {
  const client = createSentinel({ name: "mymaster", sentinelRootNodes: places() });
  client.on("error", () => {});
  await client.connect();
  const acknowledged = await writeThroughFailover((i) => client.set(`node:${i}`, String(i)));
  client.destroy();
  await expectAll("node", acknowledged);
}, LONG);

test("ioredis in cluster mode goes on through a kill of the leader", async () => {
  const client = new Cluster(places(), { clusterRetryStrategy: () => 50 });
  client.on("error", () => {});
  const acknowledged = await writeThroughFailover((i) => client.set(`cluster:${i}`, i));
  client.disconnect();
  await expectAll("cluster", acknowledged);
}, LONG);

test("node-redis in cluster mode reads and writes", async () => {
  const rootNodes = places().map(({ host, port }) => ({ url: `redis://${host}:${port}` }));
  const client = createCluster({ rootNodes });
  client.on("error", () => {});
  await client.connect();
  expect(await client.set("a", "1")).toBe("OK");
  expect(await client.get("a")).toBe("1");
  client.destroy();
}, LONG);

test("redis-cli --cluster check passes", async () => {
  const { host, port } = cluster.nodes[0];
  const check = ["--cluster", "check", `${host}:${port}`];
  const verdicts = [
    "[OK] All nodes agree about slots configuration.",
    "[OK] All 16384 slots covered.",
  ];
  // A node that was just started again is missing for a moment.
  await until(() => {
    const { stdout } = spawnSync("redis-cli", check, { encoding: "utf8" });
    return Promise.resolve(verdicts.every((verdict) => stdout.includes(verdict)));
  }, "a cluster without fault");
}, LONG);
