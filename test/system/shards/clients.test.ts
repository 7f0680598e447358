import { GlideClusterClient } from "@valkey/valkey-glide";
import { Queue, Worker } from "bullmq";
import { afterAll, beforeAll, expect, test } from "bun:test";
import { Cluster } from "ioredis";
import { spawn, spawnSync } from "node:child_process";
import { text } from "node:stream/consumers";
import { createCluster } from "redis";
import { testWhere, testWith } from "../../machine.ts";
import { sleep, until } from "../harness.ts";
import { TestShards } from "./sharded.ts";

const host = "127.0.0.1";
const PYTHON = "/usr/bin/python3";
let all: TestShards;
let port: number;

beforeAll(async () => {
  all = await TestShards.start(2, { nodes: 3 });
  port = (await all.shards[0].followers())[0].port;
});
afterAll(() => all.kill());

/** Moves most slots of the first shard away, and back. */
async function moveTwice(): Promise<void> {
  for (const [from, to] of [[0, 1], [1, 0]]) {
    await sleep(200);
    await all.move(from, to, 100, 8191);
  }
  await all.settled();
}

/** Calls `work` with 0, 1, … while slots move. Returns how often. */
async function whileMoving(work: (count: number) => Promise<unknown>): Promise<number> {
  let [count, isMoving] = [0, true];
  const moving = moveTwice().finally(() => isMoving = false);
  while (isMoving || count < 40) await work(count++);
  await moving;
  return count;
}

function countWith(name: string, client: { incr(key: string): Promise<number> }): Promise<number> {
  return whileMoving(async (count) =>
    expect(await client.incr(`${name}:${count % 20}`)).toBe(Math.floor(count / 20) + 1)
  );
}

test("ioredis, with reads from replicas", async () => {
  const client = new Cluster([{ host, port }], { scaleReads: "slave" });
  const count = await countWith("ioredis", client);
  expect(await client.get("ioredis:0")).toBe(`${Math.ceil(count / 20)}`);
  expect(await client.multi().set("{b}1", "x").get("{b}1").exec()).toEqual([[null, "OK"], [
    null,
    "x",
  ]]);
  client.disconnect();
});

test("node-redis, whose shard subscription follows its slot", async () => {
  const client = await createCluster({ rootNodes: [{ socket: { host, port } }] }).connect();
  const messages: string[] = [];
  await client.sSubscribe("b", (message) => messages.push(message));
  await countWith("node-redis", client);
  await until(async () => await client.sPublish("b", "m") === 1, "the new subscription");
  await until(() => messages.length > 0, "the message");
  client.destroy();
});

test("valkey-glide, in database 3", async () => {
  const client = await GlideClusterClient.createClient({
    addresses: [{ host, port }],
    databaseId: 3,
    requestTimeout: 20_000,
  });
  await countWith("glide", client);
  await client.mset({ a: "1", b: "2" });
  expect([await client.mget(["a", "b"]), await client.dbsize()]).toEqual([["1", "2"], 22]);
  client.close();
});

testWhere(spawnSync(PYTHON, ["-I", "-c", "import redis.cluster"]).status === 0, "python3-redis")(
  "redis-py",
  async () => {
    const child = spawn(PYTHON, ["-I", `${import.meta.dir}/redis_py.py`, `${port}`], {
      stdio: ["pipe", "pipe", "ignore"],
    });
    await until(async () => await all.command("EXISTS", "redis-py:19") === 1, "its first writes");
    await moveTwice();
    child.stdin.end();
    expect(Number(await text(child.stdout))).toBeGreaterThan(20);
  },
);

test("BullMQ runs each job of a moving queue once", async () => {
  const connection = new Cluster([{ host, port }], {
    redisOptions: { maxRetriesPerRequest: null },
  });
  const done: number[] = [];
  const queue = new Queue("{b}", { connection });
  const worker = new Worker("{b}", (job) => Promise.resolve(done.push(job.data.count)), {
    connection,
  });
  const count = await whileMoving((count) => queue.add("job", { count }));
  await until(() => done.length >= count, "all jobs");
  expect(done).toEqual([...Array(count).keys()]);
  await worker.close();
  connection.disconnect();
});

testWith("redis-cli")("redis-cli -c, and --cluster check, info and call", () => {
  const cli = (line: string) =>
    spawnSync("redis-cli", line.split(" "), { encoding: "utf8" }).stdout;
  expect(cli(`-c -p ${port} SET a 1`)).toContain("OK");
  expect(cli(`--cluster check ${host}:${port}`)).toMatch(
    /All nodes agree[^]*All 16384 slots covered/,
  );
  expect(cli(`--cluster info ${host}:${port}`)).toMatch(
    /8192 slots \| 2 slaves[^]*keys in 2 masters/,
  );
  expect(cli(`--cluster call ${host}:${port} PING`).match(/PONG/g)).toHaveLength(6);
});
