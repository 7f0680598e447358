import { afterAll, beforeAll, expect, test } from "bun:test";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, type Server, startBalsa, startRedis, until } from "../harness.ts";
import { encodeCommand, RespClient, RespError } from "../resp_client.ts";

/** What redis_exporter and RedisInsight read, beside a redis-server. */

/** Lines of INFO that tell how redis-server was built. */
const BUILD = new Set(["monotonic_clock", "atomicvar_api", "gcc_version"]);
/** Lines that a node with clients, data and calls has a figure in. */
const DRAWN = [
  ...["connected_clients", "client_recent_max_input_buffer", "uptime_in_seconds", "maxclients"],
  ...["used_memory", "used_memory_rss", "used_memory_peak", "used_memory_dataset"],
  ...["mem_clients_normal", "mem_fragmentation_ratio", "total_system_memory"],
  ...["total_connections_received", "total_commands_processed", "total_net_input_bytes"],
  ...["total_net_output_bytes", "expired_keys", "keyspace_hits", "keyspace_misses"],
  ...["total_error_replies", "used_cpu_sys", "used_cpu_user", "rdb_changes_since_last_save"],
];

let balsa: Server;
let redis: Server;

beforeAll(async () => {
  [balsa, redis] = await Promise.all([startBalsa({ http: false }), startRedis()]);
});
afterAll(cleanupAll);

async function infoOf(client: RespClient): Promise<Map<string, string>> {
  const text = String(await client.command("INFO", "everything"));
  const lines = text.split("\r\n").filter((line) => line.includes(":"));
  return new Map(lines.map((line) => {
    const at = line.indexOf(":");
    return [line.slice(0, at), line.slice(at + 1)];
  }));
}

test("INFO has each line of redis-server's, with values where they exist", async () => {
  const clients = await Promise.all([balsa, redis].map(({ port }) => RespClient.open(port)));
  for (const client of clients) {
    for (const line of ["SET a 1", "SET short 1 PX 1", "GET a", "GET none", "LPUSH a x"]) {
      await client.command(...line.split(" "));
    }
  }
  const [client, real] = clients;
  await until(async () => (await infoOf(client)).get("expired_keys") === "1", "an expired key");
  await until(async () => (await infoOf(client)).get("uptime_in_seconds") !== "0", "a second");
  const info = await infoOf(client);
  const names = [...(await infoOf(real)).keys()].filter((name) => !BUILD.has(name));
  expect(names.filter((name) => !info.has(name))).toEqual([]);
  expect(DRAWN.filter((name) => !(parseFloat(info.get(name)!) > 0))).toEqual([]);
  for (const name of ["set", "get", "lpush"]) {
    expect(info.get(`cmdstat_${name}`)).toMatch(/^calls=[1-9]\d*,usec=[1-9]/);
  }
  const [allocated, active, resident] = ["allocated", "active", "resident"]
    .map((name) => Number(info.get(`allocator_${name}`)));
  expect(allocated).toBeLessThanOrEqual(active);
  expect(active).toBeLessThanOrEqual(resident);
});

test("INFO counts waits, watched keys and clients that were disconnected for their memory", async () => {
  const client = await RespClient.open(balsa.port);
  const others = await Promise.all([1, 2, 3].map(() => RespClient.open(balsa.port)));
  await client.command("XGROUP", "CREATE", "jobs", "g", "$", "MKSTREAM");
  await others[0].command("WATCH", "k1", "k2");
  await others[1].command("WATCH", "k2", "k3");
  void others[0].send(encodeCommand(["BLPOP", "q1", "q2", "0"]));
  const read = ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "jobs", ">"];
  void others[1].send(encodeCommand(read));
  const isBlocked = async () => (await infoOf(client)).get("total_blocking_keys") === "3";
  await until(isBlocked, "both waits");
  await client.command("CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0");
  await client.command("SETRANGE", "long", "2000000", "x");
  void others[2].send(encodeCommand(["GET", "long"]));
  await until(
    async () => (await infoOf(client)).get("client_output_buffer_limit_disconnections") === "1",
    "a client that is disconnected",
  );
  const info = await infoOf(client);
  expect(info.get("total_watched_keys")).toBe("3");
  expect(info.get("total_blocking_keys_on_nokey")).toBe("1");
  await client.command("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0");
  for (const each of others) each.close();
});

test("MEMORY STATS has the fields of redis-server's", async () => {
  const fieldsOf = async ({ port }: Server) => {
    const client = await RespClient.open(port);
    await client.command("SET", "a", "1");
    const stats = await client.command("MEMORY", "STATS") as string[];
    return stats.filter((_, i) => i % 2 === 0);
  };
  const ours = await fieldsOf(balsa);
  expect((await fieldsOf(redis)).filter((name) => !ours.includes(name))).toEqual([]);
});

test("CLIENT LIST reports the memory of a connection and of its transaction", async () => {
  const client = await RespClient.open(balsa.port);
  const other = await RespClient.open(balsa.port);
  const id = String(await other.command("CLIENT", "ID"));
  const fieldOf = async (name: string) => {
    const line = String(await client.command("CLIENT", "LIST", "ID", id));
    return Number(new RegExp(` ${name}=(-?\\d+)`).exec(line)?.[1]);
  };
  const idle = await fieldOf("tot-mem");
  expect(idle).toBeGreaterThan(1000);
  await other.command("MULTI");
  await other.command("SET", "a", "x".repeat(5000));
  expect(await fieldOf("multi-mem")).toBeGreaterThan(5000);
  expect(await fieldOf("tot-mem")).toBeGreaterThan(idle + 5000);
});

test("a user without SENTINEL and CLUSTER sees a standalone server", async () => {
  const asked = [["SENTINEL", "MASTERS"], ["CLUSTER", "INFO"]];
  const client = await RespClient.open(balsa.port);
  for (const words of asked) expect(await client.command(...words)).not.toBeInstanceOf(RespError);
  const rules = ["on", ">secret", "~*", "&*", "+@all", "-sentinel", "-cluster"];
  expect(await client.command("ACL", "SETUSER", "insight", ...rules)).toBe("OK");
  expect(await client.command("AUTH", "insight", "secret")).toBe("OK");
  for (const words of asked) expect(await client.command(...words)).toBeInstanceOf(RespError);
  expect(await client.command("SET", "seen", "1")).toBe("OK");
});

test(
  "INFO replication reports how long nodes have not heard from each other, in seconds",
  async () => {
    const cluster = await TestCluster.start();
    const leader = await cluster.leader();
    for (const node of cluster.nodes) await untilServing(node);
    for (let i = 0; i < 100; i++) await leader.command("SET", `k${i}`, "v");
    const led = await leader.info("replication");
    const lags = [led?.slave0, led?.slave1].map((line) => Number(/lag=(\d+)/.exec(line!)?.[1]));
    expect(Math.max(...lags)).toBeLessThan(60);
    const follower = cluster.nodes.find((node) => node !== leader)!;
    const info = await follower.info("replication");
    expect(info).toMatchObject({ master_link_status: "up", master_sync_in_progress: "0" });
    expect(Number(info?.master_last_io_seconds_ago)).toBeWithin(0, 60);
    for (const node of cluster.nodes) if (node !== follower) await node.kill9();
    await until(
      async () => (await follower.info("replication"))?.master_link_status === "down",
      "a link that is down",
    );
    const alone = await follower.info("replication");
    expect(alone?.master_last_io_seconds_ago).toBe("-1");
    expect(Number(alone?.master_link_down_since_seconds)).toBeWithin(0, 60);
    await cluster.kill();
  },
  300_000,
);

test("the link of a follower stays up while its disk is behind the leader's", async () => {
  const cluster = await TestCluster.start({ args: ["--log-writer", "worker"] });
  const leader = await cluster.leader();
  const [follower] = await cluster.followers();
  await untilServing(follower);
  const states = new Set();
  for (let i = 0; i < 200; i++) {
    await leader.command("SET", "k", "v".repeat(10_000));
    const info = await follower.info("replication");
    states.add(`${info?.master_link_status} ${info?.master_sync_in_progress}`);
  }
  expect([...states]).toEqual(["up 0"]);
  await cluster.kill();
});

function untilServing(node: ClusterNode) {
  return until(async () => Number((await node.info())?.raft_applied) > 0, "a node that serves");
}
