import { afterEach, expect, test } from "bun:test";
import { join } from "node:path";
import { keySlot } from "../../../src/base/slots.ts";
import { backedUp } from "../backups/backed_up.ts";
import { type ClusterNode, orThrow, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, until } from "../harness.ts";
import { commandIn, remedyOf, runAt } from "../remedies.ts";
import { RespError } from "../resp_client.ts";
import {
  backupFlags,
  balsa,
  expectWhole,
  fill,
  idOf,
  KEYS,
  restored,
  startCopy,
} from "./restored.ts";
import { TestShards } from "./sharded.ts";

afterEach(cleanupAll);

async function textOf(node: ClusterNode, ...argv: string[]): Promise<string> {
  const reply = await node.command(...argv);
  return reply instanceof RespError ? reply.text : String(reply);
}

function replace(node: ClusterNode, ...pairs: [by: TestCluster, lost: string][]): Promise<string> {
  const words = pairs.flatMap(([{ nodes }, lost]) => [nodes[0].address, "REPLACE", lost]);
  return textOf(node, "RAFT.SHARD", "ADD", ...words);
}

test("an outdated copy of the first shard is detached, and then replaces it", async () => {
  const location = scratchDirectory();
  const all = await TestShards.start(2, { args: backupFlags(location) });
  const [first, live] = all.nodes;
  const lost = await idOf(first);
  await fill(all);
  await backedUp(first);
  const { data, output } = await restored(location, "--shard", lost.slice(0, 8));
  expect(output).toContain(`--replace ${lost}`);
  const copy = await startCopy(data, backupFlags(location));
  const [node] = copy.nodes;
  const remedy = await remedyOf(node, "shard_detached");
  expect(await textOf(node, "GET", all.keyOn(1))).toStartWith("CLUSTERDOWN");
  expect(await textOf(node, "TENANT", "ADD", "stray")).toContain("copy of a shard");
  expect(await textOf(node, "RAFT.SHARD", "ADD", live.address)).toContain("copy of a shard");
  expect(await textOf(live, "RAFT.SHARD", "ADD", node.address)).toContain("--replace");
  expect(await replace(node, [copy, lost])).toContain("on a live shard");
  expect(await replace(live, [copy, lost])).toContain("still answers");
  expect(await replace(first, [copy, lost])).toContain("still answers");
  expect(await replace(live, [copy, "nobody"])).toContain("Unknown shard");
  expect(await textOf(live, "RAFT.SHARD", "ADD", node.address, "REPLACE")).toContain("syntax");

  await all.move(0, 1, 0, 3000);
  orThrow(await all.command("TENANT", "ADD", "later"));
  orThrow(await live.command("ACL", "SETUSER", "ann", "on"));
  const target = await textOf(first, "CLUSTER", "MYID");
  await first.kill9();
  orThrow(await live.command("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "9", "NODE", target));
  const add = commandIn(remedy, "balsa shard add", { "HOST:PEERPORT": node.address });
  await runAt(live, [...add, "--yes"]);
  expect(await textOf(node, "RAFT.CLUSTER", "STATUS")).not.toContain("shard_detached");
  const healed = new TestShards([copy, all.shards[1]]);
  await expectWhole(healed);
  expect((await healed.lastMove(1)).state).toBe("failed");
  expect(await textOf(node, "TENANT", "LIST")).toContain("later");

  await healed.move(0, 1, 3001, 5000);
  expect(await replace(live, [copy, lost])).toBe(await idOf(node));
  orThrow(await live.command("TENANT", "REMOVE", "later"));
  await node.kill9();
  node.start();
  await copy.leader();
  await expectWhole(healed);
  await Promise.all(healed.nodes.map(backedUp));
  expect(await balsa("backup-check", location)).toMatch(/60 keys as of .* in 2 shards/);

  first.start();
  await first.ready();
  const key = KEYS.find((key) => keySlot(key) > 5000 && keySlot(key) < 8192)!;
  await until(
    async () => (await textOf(first, "GET", key)).endsWith(`:${node.port}`),
    "the replaced shard to give up its slots",
  );
}, 300_000);

test("two lost shards are replaced together, one of them by an empty cluster", async () => {
  const all = await TestShards.start(3);
  const [live, second, third] = all.nodes;
  const ids = await Promise.all(all.nodes.map(idOf));
  await fill(all);
  const gone = await third.command("KEYS", "*") as string[];
  await Promise.all([second.stop(), third.kill9()]);
  const data = join(scratchDirectory(), "salvaged");
  expect(await balsa("salvage", "--data", second.data, "--to", data)).toContain(ids[1]);
  const [copy, empty] = [await startCopy(data), await TestCluster.start({ nodes: 1 })];
  expect(await replace(live, [copy, ids[1]])).toContain("replace it in the same command");
  expect(await replace(live, [copy, ids[2]], [empty, ids[1]])).toContain("copy of a shard");
  expect(await replace(live, [empty, ids[1]], [empty, ids[2]])).toContain("of its own");
  expect(await replace(live, [copy, ids[1]], [empty, ids[2]])).toBe(await idOf(copy.nodes[0]));
  const healed = new TestShards([all.shards[0], copy, empty]);
  await expectWhole(healed, KEYS.filter((key) => !gone.includes(key)));
  await fill(healed);
  await expectWhole(healed);
}, 300_000);

test("all shards return after balsa recover, and one after a change of its address", async () => {
  const all = await TestShards.start(2);
  const ids = await Promise.all(all.nodes.map(idOf));
  await fill(all);
  for (const [at, node] of all.nodes.entries()) {
    await node.stop();
    expect(await balsa("recover", "--force-new-cluster", "--data", node.data)).toContain(ids[at]);
    node.start();
    await all.shards[at].leader();
  }
  await until(
    async () => (await textOf(all.node(0), "GET", all.keyOn(1))).startsWith("CLUSTERDOWN"),
    "the copy to forget the other shard",
  );
  const id = await idOf(all.node(0));
  const pairs = all.nodes.flatMap(({ address }, at) => [address, "--replace", ids[at]]);
  await balsa("shard", "add", ...pairs, "--yes", "-p", String(all.node(1).port));
  await expectWhole(all);

  await all.kill();
  const moved = new TestShards([
    await startCopy(all.nodes[1].data),
    await startCopy(all.nodes[0].data),
  ]);
  expect(await textOf(moved.node(0), "RAFT.SHARD", "ADD", moved.node(1).address)).toBe(id);
  await expectWhole(moved);
}, 300_000);
