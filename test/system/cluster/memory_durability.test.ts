import { afterEach, expect, test } from "bun:test";
import { slowDisk } from "../../bench/overview/deployments.ts";
import { balsa, problemsAt, whole } from "../damage/support.ts";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { ask, SseReader } from "../http_client.ts";
import { commandIn, remedyOf, runAt } from "../remedies.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";

afterEach(cleanupAll);

const MEMORY = ["--durability", "memory"];
/** With such a disk, a kill right after a reply comes before the end of the fsync. */
const slow = () => slowDisk(40);

async function start(args = MEMORY) {
  const cluster = await TestCluster.start({ args, env: await slow() });
  const path = async () => (await (await cluster.leader()).info())?.raft_write_path;
  const expected = args === MEMORY ? "memory" : "disk";
  await until(async () => await path() === expected, "the path of writes");
  const isHealthy = async () => (await problemsAt(await cluster.leader())).length === 0;
  await until(isHealthy, "a healthy cluster");
  const leader = await cluster.leader();
  return { cluster, leader, followers: cluster.nodes.filter((node) => node !== leader) };
}

/** Increments `n`. Returns its value, and whether the reply came before a majority had synced it. */
async function increment(client: RespClient): Promise<{ n: number; isEarly: boolean }> {
  const n = Number(await client.command("INCR", "n"));
  const info = String(await client.command("INFO", "raft"));
  const field = (name: string) => Number(new RegExp(`^raft_${name}:(\\d+)`, "m").exec(info)![1]);
  return { n, isEarly: field("durable_commit") < field("applied") };
}

async function incrementEarly(client: RespClient): Promise<number> {
  let last = { n: 0, isEarly: false };
  await until(async () => (last = await increment(client)).isEarly, "a reply before the fsync");
  return last.n;
}

/** Writes without a pause, so that the last writes are in no fsync yet, and then kills the nodes. */
async function killAmidWrites(client: RespClient, nodes: readonly ClusterNode[]): Promise<number> {
  await incrementEarly(client);
  let n = 0;
  for (let left = 30; left > 0; left--) n = Number(await client.command("INCR", "n"));
  for (const { pid } of nodes) process.kill(pid, "SIGKILL");
  await until(() => nodes.every(({ isRunning }) => !isRunning), "the end of the processes");
  return n;
}

async function counted(node: ClusterNode): Promise<number> {
  let reply: unknown;
  await until(async () => {
    reply = await node.command("GET", "n").catch(() => undefined);
    return reply !== undefined && !(reply instanceof RespError);
  }, "a read");
  return Number(reply);
}

test("the crash of a minority and a clean stop of all lose nothing, and report nothing", async () => {
  const { cluster } = await start();
  for (let round = 0; round < 2; round++) {
    const leader = await cluster.leader();
    const [victim, other] = await cluster.followers();
    const n = await killAmidWrites(await RespClient.open(leader.port), [victim]);
    // The node that has forgotten the writes is a part of the only majority.
    leader.signal("SIGSTOP");
    victim.start();
    expect(await counted(other)).toBe(n);
    leader.signal("SIGCONT");
    await whole(cluster);
  }
  const n = await incrementEarly(await RespClient.open((await cluster.leader()).port));
  await cluster.stop();
  for (const node of cluster.nodes) node.start();
  expect(await counted(cluster.nodes[0])).toBe(n);
  await until(async () => (await problemsAt(cluster.nodes[0])).length === 0, "a healthy cluster");
});

test("with a voter down, writes wait for the disks of a majority", async () => {
  const { cluster, leader, followers: [follower] } = await start();
  await follower.kill9();
  const client = await RespClient.open(leader.port);
  for (let left = 5; left > 0; left--) expect((await increment(client)).isEarly).toBe(false);
  expect((await leader.info())?.raft_write_path).toBe("disk");
  expect((await balsa("status", "-p", leader.port)).output).toContain("take the disk path");
  follower.start();
  await whole(cluster);
  await incrementEarly(client);
});

test("after the crash of all, the cluster returns with its disk writes, and warns", async () => {
  const { cluster, leader } = await start();
  const [memory, disk] = [await RespClient.open(leader.port), await RespClient.open(leader.port)];
  await memory.command("SET", "waited", "1");
  expect(await memory.command("WAITAOF", "1", "1", "0")).toEqual([1, expect.any(Number)]);
  await disk.command("CLIENT", "DURABILITY", "DISK");
  await disk.command("SET", "disk", "1");
  const n = await killAmidWrites(memory, cluster.nodes);
  for (const node of cluster.nodes) node.start();
  await whole(cluster);
  expect(await counted(leader)).toBeLessThanOrEqual(n);
  expect(await leader.command("MGET", "waited", "disk")).toEqual(["1", "1"]);
  await cluster.converged();
  expect(await problemsAt(await cluster.leader())).toContain("writes_possibly_lost");
  await until(async () => `${await problemsAt(leader)}` === "writes_possibly_lost", "the warning");
  await runAt(leader, commandIn(await remedyOf(leader, "writes_possibly_lost"), "balsa clear"));
  await until(async () => (await problemsAt(leader)).length === 0, "a healthy cluster");
});

test("the level of a connection overrides that of its tenant, and that one the cluster's", async () => {
  const { cluster, leader, followers: [follower] } = await start([]);
  const client = await RespClient.open(leader.port);
  const levels = (each: RespClient) =>
    each.pipeline([["CLIENT", "DURABILITY"], ["CLIENT", "CONSISTENCY"]]);
  expect(await levels(client)).toEqual(["disk", "linearizable"]);
  expect((await increment(client)).isEarly).toBe(false);
  await follower.command("CONFIG", "SET", "durability", "memory", "consistency", "lease");
  await cluster.converged();
  expect(await levels(client)).toEqual(["memory", "lease"]);
  await incrementEarly(await RespClient.open(follower.port));

  const added = await client.command("TENANT", "ADD", "bank", "durability", "disk") as string[];
  const { raft_applied, raft_durable_commit } = (await leader.info())!;
  expect(raft_durable_commit).toBe(raft_applied);
  const tenant = await RespClient.open(leader.port);
  await tenant.command("AUTH", added[added.indexOf("password") + 1]);
  expect(await levels(tenant)).toEqual(["disk", "lease"]);
  expect((await balsa("tenant", "list", "-p", leader.port)).output).toMatch(/ disk +default /);
  await balsa("tenant", "set", "bank", "--durability", "default", "-p", leader.port);
  expect(await levels(tenant)).toEqual(["memory", "lease"]);
  await client.command("TENANT", "SET", "bank", "durability", "disk");
  await tenant.command("CLIENT", "DURABILITY", "MEMORY");
  expect(await levels(tenant)).toEqual(["memory", "lease"]);
  expect(await tenant.command("CLIENT", "DURABILITY", "tape")).toBeInstanceOf(RespError);
  await client.command("CLIENT", "DURABILITY", "DISK");
  expect((await increment(client)).isEarly).toBe(false);

  const addresses = cluster.nodes.map(({ port }) => `127.0.0.1:${port}`).join();
  const checked = await balsa("check", "--addr", addresses, "--seconds", 2, ...MEMORY);
  expect(checked).toMatchObject({ code: 0 });
});

test("CONFIG SET weakens the default levels only once it is committed", async () => {
  const { leader, followers } = await start([]);
  const [admin, client] = [await RespClient.open(leader.port), await RespClient.open(leader.port)];
  const levels = () => client.pipeline([["CLIENT", "DURABILITY"], ["CLIENT", "CONSISTENCY"]]);
  const shown = async () => `${await client.command("CONFIG", "GET", "durability")}`;
  for (const node of followers) node.signal("SIGSTOP");
  const changed = admin.command("CONFIG", "SET", "durability", "memory", "consistency", "lease");
  await until(async () => await shown() === "durability,memory", "the start of CONFIG SET");
  expect(await levels()).toEqual(["disk", "linearizable"]);
  for (const node of followers) node.signal("SIGCONT");
  expect(await changed).toBe("OK");
  expect(await levels()).toEqual(["memory", "lease"]);
});

test("a single node takes the level of a request, and feeds only synced changes", async () => {
  const server = await startBalsa({ env: await slow() });
  const post = (path: string, level: string) =>
    ask(server.httpPort, path, { headers: { "balsa-durability": level } });
  expect((await post("/incr/n", "tape")).status).toBe(400);
  const since = (await post("/incr/n", "disk")).headers.get("balsa-index");
  const reader = new SseReader(server.httpPort, `/changes?since=${since}`, {});
  await until(async () => {
    await post("/incr/n", "memory");
    const metrics = await (await fetch(`http://127.0.0.1:${server.httpPort}/metrics`)).text();
    return Number(/^balsa_raft_unsynced_age_seconds (\S+)/m.exec(metrics)![1]) > 0;
  }, "an unsynced write");
  while (reader.events.length < 20) await post("/incr/n", "memory");
  await server.kill9();
  const fed = reader.events.length;
  reader.close();
  const again = await startBalsa({ data: server.data });
  const client = await RespClient.open(again.port);
  expect(Number(await client.command("GET", "n"))).toBeGreaterThanOrEqual(1 + fed);
  await until(async () => `${await problemsAt(again)}` === "writes_possibly_lost", "the warning");
});

test("a voter that stops cleanly amid writes keeps all that it has confirmed", async () => {
  const { cluster, leader, followers } = await start();
  const client = await RespClient.open(leader.port);
  let acknowledged = await incrementEarly(client);
  const writing = (async () => {
    for (;;) {
      const reply = await client.command("INCR", "n").catch(() => undefined);
      if (typeof reply !== "number") return;
      acknowledged = reply;
    }
  })();
  await followers[0].stop();
  await Promise.all([leader.kill9(), followers[1].kill9()]);
  await writing;
  for (const node of followers) node.start();
  expect(await counted(followers[0])).toBeGreaterThanOrEqual(acknowledged);
  leader.start();
  await whole(cluster);
  expect(await problemsAt(followers[0])).not.toContain("writes_possibly_lost");
});

test("a blocked client of the disk level is served only by what the disks have", async () => {
  const { leader } = await start();
  const [memory, disk] = [await RespClient.open(leader.port), await RespClient.open(leader.port)];
  await disk.command("CLIENT", "DURABILITY", "DISK");
  for (let left = 3; left > 0; left--) {
    const popped = disk.command("BLPOP", "jobs", "0");
    const isBlocked = async () =>
      /^blocked_clients:1/m.test(`${await memory.command("INFO", "clients")}`);
    await until(isBlocked, "a blocked client");
    // A write of its key sends the wait to the log. The push then has an entry of its own.
    await memory.command("SET", "other", "x");
    await memory.command("DEL", "jobs", "other");
    const pushed = memory.command("RPUSH", "jobs", "a");
    expect(await popped).toEqual(["jobs", "a"]);
    const { raft_durable_commit, raft_applied } = (await leader.info())!;
    expect(Number(raft_durable_commit)).toBeGreaterThanOrEqual(Number(raft_applied));
    await pushed;
  }
});
