import { readFileSync, rmdirSync } from "node:fs";
import { type ClusterOptions, orThrow } from "../system/cluster/cluster.ts";
import { freePort, sleep, startRedis, until } from "../system/harness.ts";
import { RespClient, RespError } from "../system/resp_client.ts";
import { succeeds } from "../system/shards/command_line.ts";
import { TestShards } from "../system/shards/sharded.ts";
import { drive, request } from "./driver.ts";
import { capture, median } from "./load.ts";
import { makeGroup } from "./memory_group.ts";
import { slowDisk } from "./overview/deployments.ts";
import { limitProcessor } from "./processor_group.ts";
import { table } from "./report.ts";

const VALUE = "x".repeat(64);
/** The share of a core that each node gets. */
const SHARE = 0.2;
const FSYNC_MS = 20;
const ROUNDS = 5;

/** The tables of `bench --shards`. */
export const SHARD_BENCHMARKS = {
  writes: benchWrites,
  move: benchMove,
  "large-key": benchLargeKey,
};

/** A cluster with a whole tenant on each shard. */
interface Side {
  readonly all: TestShards;
  /** Of each shard's tenant. */
  readonly passwords: readonly string[];
}

async function startSide(shardCount: number, options?: ClusterOptions): Promise<Side> {
  const all = await TestShards.separate(shardCount, options);
  await all.join();
  const passwords: string[] = [];
  for (const shard of all.shards.keys()) {
    const name = `tenant${shard}`;
    passwords.push(JSON.parse(await succeeds(all.node(0), `tenant add ${name} --json`)).password);
    if (shard > 0) await succeeds(all.node(0), `tenant move ${name} ${await all.idOf(shard)}`);
  }
  return { all, passwords };
}

/** SETs a second of all tenants, each with 50 clients and 25,000 keys. */
async function writeRate(
  { all, passwords }: Side,
  requests: number,
  depth: number,
): Promise<number> {
  const startMs = performance.now();
  // redis-benchmark fails at the first error reply, such as MOVED.
  await Promise.all(all.nodes.map(({ port }, shard) => {
    const flags = ["-p", port, "-a", passwords[shard], "-n", requests, "-r", 25_000, "-P", depth];
    return capture("redis-benchmark", [...flags.map(String), "-q", "SET", "__rand_int__", VALUE]);
  }));
  return requests * all.shards.length / (performance.now() - startMs) * 1000;
}

/** The median rates of one shard and of four, and their ratio. Ends the nodes. */
async function compare(sides: readonly Side[], requests: number, depth: number) {
  const samples: number[][] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    for (const [at, side] of sides.entries()) {
      samples[at].push(await writeRate(side, requests, depth));
    }
  }
  for (const { all } of sides) await all.kill();
  const [one, four] = samples.map(median);
  return [one.toFixed(0), four.toFixed(0), (four / one).toFixed(2)];
}

async function withLimitedProcessor(scale: number): Promise<string[]> {
  const sides = [await startSide(1), await startSide(4)];
  for (const side of sides) await writeRate(side, 800_000 * scale, 16);
  const groups = sides.flatMap(({ all }) => all.nodes.map(({ pid }) => limitProcessor(pid, SHARE)));
  const cells = await compare(sides, 100_000 * scale, 16);
  for (const path of groups) rmdirSync(path);
  return ["a fifth of a core, pipelines of 16", ...cells];
}

async function withSlowDisk(scale: number): Promise<string[]> {
  const env = await slowDisk(FSYNC_MS);
  const sides = [await startSide(1, { env }), await startSide(4, { env })];
  return [`fsyncs ${FSYNC_MS} ms longer`, ...await compare(sides, 5000 * scale, 1)];
}

async function benchWrites(scale: number): Promise<string> {
  return table(["SET, limit of each node", "one shard/s", "four shards/s", "ratio"], [
    await withSlowDisk(scale),
    await withLimitedProcessor(scale),
  ]);
}

/** Moves all slots, while one client writes. Returns the seconds, its longest wait and its writes. */
async function timeMove(ports: readonly number[], write: (count: number) => string[]) {
  const [admin, ...clients] = await Promise.all(
    [ports[0], ...ports].map((port) => RespClient.open(port)),
  );
  const id = String(await clients[1].command("CLUSTER", "MYID"));
  const result = { seconds: 0, waitMs: 0, writes: 0 };
  const writing = (async () => {
    for (let at = 0; result.seconds === 0; result.writes++) {
      const startMs = performance.now();
      for (
        let reply;
        (reply = await clients[at].command(...write(result.writes))) instanceof RespError;
        at = 1 - at
      ) {
        if (!reply.text.startsWith("MOVED")) orThrow(reply);
      }
      result.waitMs = Math.max(result.waitMs, performance.now() - startMs);
      await sleep(1);
    }
  })();
  const startMs = performance.now();
  orThrow(await admin.command("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "1", "16383", "NODE", id));
  await until(
    async () => {
      const state = String(await admin.command("CLUSTER", "GETSLOTMIGRATIONS"));
      if (state.includes("state,failed")) throw new Error(state);
      return state.includes("state,success");
    },
    "the move",
    600_000,
  );
  result.seconds = (performance.now() - startMs) / 1000;
  await writing;
  for (const client of [admin, ...clients]) client.close();
  return result;
}

async function fill(port: number, count: number, make: (i: number) => string): Promise<void> {
  let next = 0;
  const { errors, error } = await drive(
    port,
    4,
    100,
    () => next < count ? make(next++) : undefined,
  );
  if (errors > 0) throw new Error(error);
}

/** Two nodes of Valkey that sync each write. The first has all slots. */
async function startValkeyCluster(program: string) {
  const busPorts = [await freePort(), await freePort()];
  const args = ["--cluster-enabled", "yes", "--appendonly", "yes", "--appendfsync", "always"];
  const servers = await Promise.all(
    busPorts.map((port) => startRedis([...args, "--cluster-port", `${port}`], program)),
  );
  const clients = await Promise.all(servers.map(({ port }) => RespClient.open(port)));
  await clients[0].command("CLUSTER", "ADDSLOTSRANGE", "0", "16383");
  await clients[0].command("CLUSTER", "MEET", "127.0.0.1", `${servers[1].port}`, `${busPorts[1]}`);
  for (const client of clients) {
    await until(
      async () => `${await client.command("CLUSTER", "INFO")}`.includes("state:ok"),
      "Valkey's cluster",
    );
    client.close();
  }
  return servers;
}

async function benchMove(scale: number): Promise<string> {
  if (!process.env.VALKEY) throw new Error("Set VALKEY to the valkey-server of Valkey 9");
  const balsa = await TestShards.separate(2);
  await balsa.join();
  const results = [];
  for (const nodes of [balsa.nodes, await startValkeyCluster(process.env.VALKEY)]) {
    await fill(nodes[0].port, 1_000_000 * scale, (i) => request("SET", `key:${i}`, VALUE));
    await sleep(5000);
    results.push(await timeMove(nodes.map(({ port }) => port), () => ["INCR", "counter"]));
    for (const node of nodes) await node.kill9();
  }
  const row = (
    title: string,
    [own, other]: number[],
  ) => [title, own.toFixed(1), other.toFixed(1), (own / other).toFixed(1)];
  return table([`a move of ${1_000_000 * scale} keys`, "Balsa", "Valkey", "ratio"], [
    row("seconds", results.map(({ seconds }) => seconds)),
    row("longest write, ms", results.map(({ waitMs }) => waitMs)),
  ]);
}

async function benchLargeKey(scale: number): Promise<string> {
  const groups = [makeGroup(256)!, makeGroup(256)!];
  const unused = [...groups];
  const all = await TestShards.separate(2, { wrapper: () => unused.pop()!.wrapper });
  await all.join();
  const fields = 200_000 * scale;
  await fill(all.node(0).port, fields, (i) => request("HSET", "hash", i, "x".repeat(1000)));
  const { seconds, waitMs, writes } = await timeMove(
    all.nodes.map(({ port }) => port),
    (count) => ["HSET", "hash", `new${count}`, VALUE],
  );
  const missing = fields + writes - Number(await all.node(1).command("HLEN", "hash"));
  const peaks = all.nodes.map(({ pid }) =>
    Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "latin1"))![1]) >> 10
  );
  await all.kill();
  for (const { path } of groups) rmdirSync(path);
  return table(["nodes of 256 MB", "seconds", "longest write, ms", "missing fields", "peak MB"], [
    [
      `a hash of ${fields / 1000} MB`,
      seconds.toFixed(1),
      waitMs.toFixed(0),
      `${missing}`,
      peaks.join(" / "),
    ],
  ]);
}
