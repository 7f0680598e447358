// Two clusters that were meant to be one: one of them stops when they meet. Others never do.
import { afterEach, expect, test } from "bun:test";
import { readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runBalsa } from "../../cli/run_balsa.ts";
import { DnsServer } from "../dns_server.ts";
import { cleanupAll, DEFAULT_RUNTIME, freePort, scratchDirectory, until } from "../harness.ts";
import { remedyOf } from "../remedies.ts";
import { ClusterNode, orThrow, TestCluster } from "./cluster.ts";

afterEach(cleanupAll);

const STOPPED = { text: expect.stringContaining("CLUSTERDOWN This node has stopped") };
const SECRET = ["--cluster-secret", "secret"];

async function newNode(args: string[], place: { host?: string; peerPort?: number } = {}) {
  const [port, peerPort] = [await freePort(), await freePort()];
  const data = join(scratchDirectory(), "data");
  return new ClusterNode({ port, peerPort, data, runtime: DEFAULT_RUNTIME, args, ...place });
}

/** Starts nodes, and waits until they listen. */
async function start(...nodes: ClusterNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => {
    const { length } = node.output;
    node.start();
    return until(() => node.output.includes("peers on", length), "the listeners");
  }));
}

async function serve(...nodes: ClusterNode[]): Promise<void> {
  await start(...nodes);
  for (const node of nodes) await node.ready();
}

function kill(...nodes: ClusterNode[]): Promise<unknown> {
  return Promise.all(nodes.map((node) => node.kill9()));
}

async function balsa(...args: string[]): Promise<void> {
  expect(await runBalsa(args)).toMatchObject({ code: 0 });
}

async function holds(node: ClusterNode, holder: string): Promise<void> {
  const read = () => node.command("GET", "lock").catch(() => undefined);
  await until(async () => await read() === holder, `the lock of ${holder}`);
}

async function stops(...nodes: ClusterNode[]): Promise<void> {
  for (const node of nodes) {
    await until(async () => {
      const reply = await node.command("CONFIG", "GET", "port").catch(() => undefined);
      return reply !== undefined && node.output.includes("this cluster has stopped serving");
    }, "the stop");
    expect(await node.command("SET", "lock", "late")).toMatchObject(STOPPED);
    expect(await node.command("GET", "lock")).toMatchObject(STOPPED);
  }
}

/** Three voters, of which the first has founded the cluster alone. They hold the lock "old". */
async function grownCluster(...args: string[]): Promise<ClusterNode[]> {
  const first = await newNode(args);
  await serve(first);
  const joining = [...args, "--join", first.address];
  const others = [await newNode(joining), await newNode(joining)];
  await serve(...others);
  await until(async () => (await first.info())?.raft_voters === "3", "three voters");
  orThrow(await first.command("SET", "lock", "old"));
  await new TestCluster([first, ...others]).converged();
  return [first, ...others];
}

test("a first node without its disk joins, or stops for good if it was written to", async () => {
  const [first, ...others] = await grownCluster(...SECRET);
  await first.wipe();
  const { length } = first.output;
  await serve(first);
  expect(first.output.slice(length)).not.toContain("cluster founded");
  await holds(first, "old");
  const isReplaced = async () => {
    const list = JSON.stringify(await first.command("RAFT.NODE", "LIST"));
    return list.split(first.address).length === 2 && !list.includes("learner");
  };
  await until(isReplaced, "the removal of its former identity");

  await Promise.all([first.wipe(), kill(...others)]);
  await serve(first);
  expect(await first.command("SET", "lock", "new", "NX")).toBe("OK");
  await start(...others);
  await stops(first);
  await holds(others[0], "old");
  for (const node of others) await remedyOf(node, "second_cluster", first.address);

  await kill(first, ...others);
  await start(first);
  await stops(first);
  expect(await remedyOf(first, "cluster_stopped", "address of a member")).toContain("resume");
  const saved = scratchDirectory();
  await balsa("export", join(saved, "dump.rdb"), "-p", `${first.port}`);
  await balsa("backup", join(saved, "backup"), "-p", `${first.port}`);

  await balsa("resume", "-p", `${first.port}`);
  await first.kill9();
  await serve(first, ...others);
  await until(() => others[0].output.includes("belongs to another cluster"), "a meeting");
  await holds(others[0], "old");
  expect(await first.command("GET", "lock")).toBe("new");
  expect((await runBalsa(["resume", "-p", `${first.port}`])).code).toBe(1);
}, 300_000);

test(
  "a local first node without its disk founds a cluster immediately, and then joins",
  async () => {
    const [first] = await grownCluster();
    await first.wipe();
    const { length } = first.output;
    await start(first);
    await holds(first, "old");
    expect(first.output.slice(length)).toMatch(/cluster founded[^]*resetting the unused node/);
  },
  300_000,
);

test("a recovery or a restore replaces a cluster that is down, but none that serves", async () => {
  const [first, ...others] = await grownCluster();
  const backup = join(scratchDirectory(), "backup");
  await balsa("backup", backup, "-p", `${first.port}`);
  await first.kill9();
  renameSync(first.data, `${first.data}-member`);
  const restore = async () => {
    rmSync(first.data, { recursive: true, force: true });
    await balsa("restore", backup, "--data", first.data);
    await serve(first);
    orThrow(await first.command("SET", "lock", "copy"));
  };

  // A copy for staging takes the address of a member that is down.
  await holds(others[0], "old");
  await restore();
  await kill(first, ...others);
  await serve(first, ...others);
  await Promise.all([holds(others[0], "old"), holds(first, "copy")]);

  await kill(first, ...others);
  await restore();
  await start(...others);
  await stops(...others);
  expect(await others[0].command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")).toBeNull();
  await remedyOf(others[0], "cluster_stopped", "to replace it");
  await remedyOf(first, "second_cluster", "has stopped");
  await balsa("resume", "-p", `${others[0].port}`);
  await holds(others[1], "old");

  await Promise.all([first.wipe(), kill(...others)]);
  renameSync(`${first.data}-member`, first.data);
  await balsa("recover", "--data", first.data, "--force-new-cluster");
  await serve(first);
  // One old machine has no majority, and stops nevertheless.
  await start(others[0]);
  await remedyOf(others[0], "cluster_stopped", "to replace it");
  await others[0].wipe();
  await serve(others[0]);
  await holds(others[0], "old");
}, 300_000);

test(
  "of two clusters under one DNS name the younger stops, and its empty nodes rejoin",
  async () => {
    const dns = await DnsServer.start();
    const peerPort = await freePort();
    const flags = [
      "--dns-server",
      dns.address,
      "--join",
      "dns:app.internal",
      "--bootstrap-expect=2",
    ];
    const nodes: ClusterNode[] = [];
    for (const i of [2, 3, 4, 5]) {
      nodes.push(
        await newNode(flags, { host: `127.0.0.${i}`, peerPort }),
      );
    }
    const [old, young] = [nodes.slice(0, 2), nodes.slice(2)];
    const list = (listed: ClusterNode[]) =>
      dns.records.set("app.internal", listed.map((n) => n.host));
    for (const [pair, holder] of [[old, "old"], [young, "young"]] as const) {
      await kill(...old);
      list(pair);
      await serve(...pair);
      expect(await pair[0].command("SET", "lock", holder, "NX")).toBe("OK");
    }
    list([...young, ...old]);
    await start(...old);
    await stops(...young);
    await holds(old[0], "old");
    for (const { host, port } of young) {
      await balsa("backup", join(scratchDirectory(), "backup"), "-h", host, "-p", `${port}`);
    }
    await young[1].wipe();
    await serve(young[1]);
    await holds(young[1], "old");
    await kill(...nodes);
    dns.stop();
  },
  300_000,
);

test("another cluster with the same secret may reuse a member's address", async () => {
  const [first, ...others] = await grownCluster(...SECRET);
  await first.wipe();
  const partner = await newNode([]);
  first.args = partner.args = [
    ...SECRET,
    ...["--bootstrap-expect=2", "--join", `${first.address},${partner.address}`],
  ];
  await serve(first, partner);
  expect(await first.command("SET", "lock", "other", "NX")).toBe("OK");
  await until(() => others[0].output.includes("belongs to another cluster"), "a meeting");
  await kill(...others);
  await serve(...others);
  await Promise.all([holds(others[0], "old"), holds(first, "other")]);
  expect([first, ...others].map(({ output }) => output).join()).not.toContain("stopped serving");
}, 300_000);

test("nodes found no empty cluster while the backup location holds a lost one", async () => {
  const place = join(scratchDirectory(), "backups");
  const flags = ["--backup-to", `file://${place}`];
  const [lost, beside] = [await newNode(flags), await newNode(flags)];
  await serve(lost);
  orThrow(await lost.command("SET", "lock", "old"));
  await until(async () => Number((await lost.info("all"))?.backup_snapshot_index) > 0, "a backup");
  const { raft_cluster_id: id } = (await lost.info())!;
  // A cluster that runs may share its location.
  await serve(beside);
  await lost.stop();
  await Promise.all([rmSync(lost.data, { recursive: true }), beside.wipe()]);
  for (const name of readdirSync(place).filter((each) => /^[0-9a-f]{32}/.test(each))) {
    if (!name.startsWith(id)) rmSync(join(place, name), { recursive: true });
  }

  lost.start();
  await until(() => !lost.isRunning, "the refusal");
  expect(lost.lastExit?.code).toBe(1);
  expect(lost.output).toMatch(new RegExp(`balsa restore \\S+ --cluster ${id}.*To start anew`));

  const pair = [lost, beside];
  const together = ["--bootstrap-expect=2", "--join", pair.map(({ address }) => address).join()];
  lost.args = beside.args = [...flags, ...together];
  await start(...pair);
  await until(() => beside.output.includes("refusing to start an empty cluster"), "the refusal");
  await lost.wipe();
  await balsa("restore", `file://${place}`, "--cluster", id, "--data", lost.data);
  await serve(lost);
  await holds(beside, "old");

  // The location cannot be read at first.
  await Promise.all(pair.map((node) => node.wipe()));
  renameSync(place, `${place}-away`);
  writeFileSync(place, "");
  lost.args = flags;
  await serve(lost);
  rmSync(place);
  renameSync(`${place}-away`, place);
  await stops(lost);

  // A change of the verdict applies to the very next command.
  const client = await lost.client();
  const replies = await client.pipeline([["RAFT.CLUSTER", "RESUME"], ["SET", "lock", "new"]]);
  // The location may also hold the restored cluster, whose ID has the same second half.
  expect(replies).toEqual([expect.stringContaining(id.slice(16)), "OK"]);
}, 300_000);
