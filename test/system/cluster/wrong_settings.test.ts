// The mistakes of a first cluster: a write before the nodes have joined, and copied settings.
import { afterEach, expect, test } from "bun:test";
import { join } from "node:path";
import { runBalsa } from "../../cli/run_balsa.ts";
import { cleanupAll, DEFAULT_RUNTIME, freePort, scratchDirectory, until } from "../harness.ts";
import { remedyOf } from "../remedies.ts";
import { ClusterNode } from "./cluster.ts";

afterEach(cleanupAll);

const REFUSED = { text: expect.stringContaining("CLUSTERDOWN This node has stopped") };

async function newNode(): Promise<ClusterNode> {
  const [port, peerPort] = [await freePort(), await freePort()];
  const data = join(scratchDirectory(), "data");
  return new ClusterNode({ port, peerPort, data, runtime: DEFAULT_RUNTIME, args: [] });
}

/** Starts a node again with these flags, and waits until it listens. */
async function restart(node: ClusterNode, ...args: string[]): Promise<void> {
  await node.kill9();
  const { length } = node.output;
  node.args = args;
  node.start();
  await until(() => node.output.includes("peers on", length), "the listeners");
}

function logs(node: ClusterNode, text: string): Promise<void> {
  return until(() => node.output.includes(text), text);
}

test("of two lone nodes with --join, one stops when it finds the other", async () => {
  const [a, b] = [await newNode(), await newNode()];
  const flags = ["--bootstrap-expect", "2", "--join", `${a.address},${b.address}`];
  await restart(a);
  await restart(b, "--cluster-secret", "of a stranger");
  for (const node of [a, b]) expect(await node.command("SET", "own", node.address)).toBe("OK");
  await restart(a, ...flags, "--always-master");
  expect(await a.command("INCR", "n")).toBe(1);

  await restart(b, ...flags, "--always-master");
  expect(await b.command("SET", "lock", "b", "NX")).toMatchObject(REFUSED);
  expect(await remedyOf(b, "cluster_stopped", "NOT joined")).toContain("empty --data");
  expect(await b.command("EVAL", "return redis.call('INCR', 'n')", "0")).toMatchObject(REFUSED);
  expect(await b.command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")).toBeNull();
  expect((await b.info("replication"))?.role).toBe("slave");

  await b.wipe();
  await restart(b, ...flags);
  await Promise.all([a.ready(), b.ready()]);
  expect(await a.command("INCR", "n")).toBe(2);
  expect(await b.command("GET", "own")).toBe(a.address);

  // A recovered node serves, although a member of its former cluster runs.
  const backup = join(scratchDirectory(), "backup");
  expect((await runBalsa(["backup", backup, "-p", `${a.port}`])).code).toBe(0);
  await a.kill9();
  expect((await runBalsa(["recover", "--data", a.data, "--force-new-cluster"])).code).toBe(0);
  await restart(a, ...flags);
  expect(await a.command("INCR", "n")).toBe(3);

  // A restored one does not, while its --join names a cluster that serves.
  await b.wipe();
  expect((await runBalsa(["restore", backup, "--data", b.data])).code).toBe(0);
  await restart(b, ...flags);
  expect(await b.command("INCR", "n")).toMatchObject(REFUSED);
  expect(await a.command("INCR", "n")).toBe(4);
}, 300_000);

test("nodes do not share an address, and a wrong one is reported", async () => {
  const [a, b, c] = [await newNode(), await newNode(), await newNode()];
  const flags = ["--bootstrap-expect", "2", "--join", `${a.address},${b.address}`];
  await Promise.all([
    ...[a, b].map((node) => restart(node, ...flags, "--advertise", a.address)),
    restart(c, "--join", `${a.address},127.0.0.1:${await freePort()}`),
  ]);
  await logs(a, `two nodes have the address ${a.address}`);
  await logs(c, "--host 0.0.0.0");
  await logs(c, "start each with --bootstrap-expect");
  await c.wipe();
  await restart(b, ...flags);
  await b.ready();

  await restart(c, "--join", a.address, "--advertise", b.address);
  await logs(c, "another node answers at this node's address");
  await c.kill9();
  await restart(b, ...flags, "--advertise", a.address);
  expect(await remedyOf(a, "address_unreachable", "answers there")).toContain("--advertise");
  expect(JSON.stringify(await a.command("RAFT.NODE", "LIST"))).toContain(b.address);
}, 300_000);
