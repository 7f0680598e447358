import { afterAll, expect } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, sleep, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import {
  DISK_MIB,
  MIB,
  smallDisk,
  SPACE_MS,
  takeAll,
  testWithMount as test,
  unmountAll,
} from "./small_disk.ts";

afterAll(() => {
  unmountAll();
  cleanupAll();
});

const VALUE = "x".repeat(200_000);
/** This part of each disk is used from the start. */
const TAKEN_MIB = 40;
/** The expected number of elections on a slow machine. An unstable cluster has two per second. */
const ELECTIONS_MAX = 4;

/** Three nodes, each with its own small disk. */
interface Volumes {
  readonly cluster: TestCluster;
  readonly clients: readonly RespClient[];
  diskOf(node: ClusterNode): string;
  /** Returns the latest term that any node knows. */
  term(): Promise<number>;
}

async function startOnVolumes(): Promise<Volumes> {
  const disks = [smallDisk(), smallDisk(), smallDisk()];
  for (const disk of disks) writeFileSync(join(disk, "taken"), Buffer.alloc(TAKEN_MIB * MIB));
  const data = disks.map((disk) => join(disk, "data"));
  const cluster = await TestCluster.start({ data, args: ["--request-timeout", "3s"] });
  const { nodes } = cluster;
  return {
    cluster,
    clients: await Promise.all(nodes.map(({ port }) => RespClient.open(port))),
    diskOf: (node) => disks[nodes.indexOf(node)],
    async term() {
      const infos = await Promise.all(nodes.map((node) => node.info()));
      return Math.max(...infos.map((info) => Number(info?.raft_term ?? 0)));
    },
  };
}

/** Waits until all nodes accept writes. */
async function allTakeData(clients: readonly RespClient[]): Promise<void> {
  for (const client of clients) {
    const isWritable = async () => await client.command("SET", "after", "1") === "OK";
    await until(isWritable, "all nodes to take writes again", SPACE_MS);
  }
}

test("a full disk affects only its node, which recovers when space is freed", async () => {
  const volumes = await startOnVolumes();
  const { cluster, clients, diskOf, term } = volumes;
  const full = await cluster.leader();
  const filler = takeAll(diskOf(full));
  const others = clients.filter((_, i) => cluster.nodes[i] !== full);
  await until(async () => {
    const leader = await cluster.findLeader();
    return leader !== undefined && leader !== full;
  }, "a leader with room");
  const before = await term();

  // Writes more than fits on a disk, but to few keys. Only the log entries kept for the lagging
  // node could fill the other disks.
  const replies = new Set<unknown>();
  for (let i = 0; i * VALUE.length < 1.5 * (DISK_MIB - TAKEN_MIB) * MIB; i += others.length) {
    const writes = others.map((client, at) => client.command("SET", `key:${(i + at) % 10}`, VALUE));
    for (const reply of await Promise.all(writes)) replies.add(reply);
  }
  expect([...replies]).toEqual(["OK"]);
  expect(await term() - before).toBeLessThanOrEqual(ELECTIONS_MAX);
  const [other] = cluster.nodes.filter((node) => node !== full);
  expect(String(await other.command("RAFT.CLUSTER", "STATUS"))).toContain("disk_full,1");
  expect(await full.info("persistence")).toMatchObject({ disk_full: "1", cluster_disk_full: "0" });

  // The node must start on its full disk and know at least its earlier state.
  await full.kill9();
  full.start();
  await full.ready();
  expect(await full.command("ECHO", "served")).toBe("served");
  rmSync(filler);
  clients[cluster.nodes.indexOf(full)].close();
  await allTakeData([...others, await full.client()]);
  await cluster.converged();
  await cluster.kill();
}, 300_000);

test("with all disks full the leader stays, and clients can make space", async () => {
  const volumes = await startOnVolumes();
  const { cluster, clients, diskOf, term } = volumes;
  for (let i = 0; i < 30; i++) await clients[i % 3].command("SET", `key:${i % 10}`, VALUE);
  const fillers = cluster.nodes.map((node) => takeAll(diskOf(node)));
  // It may be accepted before the disks are measured. The reserve covers one such value, not three.
  await clients[0].command("SET", "a", VALUE);
  const isFull = async () => {
    // Nodes free space that they do not need, so fill the disks again.
    for (const node of cluster.nodes) fillers.push(takeAll(diskOf(node)));
    const refusals = await Promise.all(clients.map((client) => client.command("SET", "a", "1")));
    return refusals.every((reply) => reply instanceof RespError && reply.text.startsWith("MISC"));
  };
  await until(isFull, "refusals everywhere");
  const whenFull = await term();
  // A disk that others have filled at once refuses these too, for a moment.
  const takes = (client: RespClient, reply: unknown, ...argv: string[]) =>
    until(async () => await client.command(...argv) === reply, `${argv[0]} to be taken`, SPACE_MS);
  await takes(clients[0], 1, "DEL", "key:1");
  await takes(clients[1], 1, "EXPIRE", "key:2", "1000");
  await takes(clients[2], "OK", "FLUSHDB");
  await sleep(3000);
  expect(await term() - whenFull).toBeLessThanOrEqual(ELECTIONS_MAX);
  for (const path of fillers) rmSync(path, { force: true });
  await allTakeData(clients);
  await cluster.converged();
  await cluster.kill();
}, 300_000);

test(
  "concurrent writes on all nodes leave each disk the space that deletions need",
  async () => {
    const volumes = await startOnVolumes();
    const { cluster } = volumes;
    const writers = await Promise.all(
      [...cluster.nodes, ...cluster.nodes, ...cluster.nodes].map(({ port }) =>
        RespClient.open(port)
      ),
    );
    const sets = (by: number) =>
      Array.from({ length: 30 }, (_, i) => ["SET", `key:${by}:${i}`, VALUE]);
    const replies = (await Promise.all(writers.map((each, by) => each.pipeline(sets(by))))).flat();
    expect(replies.filter((reply) => reply === "OK").length).toBeGreaterThan(10);
    const refused = replies.filter((reply) => reply instanceof RespError) as RespError[];
    expect(refused.some(({ text }) => text.startsWith("MISCONF"))).toBe(true);
    for (const each of writers) each.close();
    const [client] = volumes.clients;
    const isEmpty = async () => await client.command("FLUSHALL") === "OK";
    await until(isEmpty, "a deletion to be taken", SPACE_MS);
    await allTakeData(volumes.clients);
    for (const each of volumes.clients) each.close();
    await cluster.stop();
  },
  300_000,
);
