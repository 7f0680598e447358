import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { ProxyNetwork } from "../../chaos/proxy_network.ts";
import { ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { DEFAULT_RUNTIME, freePort, scratchDirectory, sleep, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { TestShards } from "./sharded.ts";

const network = new ProxyNetwork();
let all: TestShards;

afterAll(async () => {
  await all.kill();
  network.close();
});

async function startShard(shard: number): Promise<TestCluster> {
  const places = [0, 1, 2].map((at) => network.place(3 * shard + at));
  const nodes: ClusterNode[] = [];
  for (const place of places) {
    const [port, peerPort, data] = [
      await freePort(),
      await freePort(),
      join(scratchDirectory(), "data"),
    ];
    nodes.push(
      new ClusterNode({
        port,
        peerPort,
        data,
        runtime: DEFAULT_RUNTIME,
        args: await place.args(peerPort),
      }),
    );
  }
  for (const node of nodes) {
    node.args = [
      ...node.args,
      "--bootstrap-expect",
      "3",
      "--join",
      places.map((place) => place.address(0)).join(),
    ];
    node.start();
  }
  await Promise.all(nodes.map((node) => node.ready()));
  return new TestCluster(nodes);
}

/** Appends 0, 1, … to a list through one node after the other, and notes each outcome. */
async function append(key: string, isOver: () => boolean) {
  const ledger = { key, acknowledged: [] as string[], unknown: new Set<string>() };
  for (let [turn, count] = [Number(key), 0]; !isOver(); await sleep(10)) {
    const client = await RespClient.open(all.nodes[turn++ % 6].port).catch(() => undefined);
    for (; client !== undefined && !isOver(); await sleep(5)) {
      const value = `${count++}`;
      const reply = await client.command("RPUSH", key, value).catch(() => new RespError("UNKNOWN"));
      if (reply instanceof RespError && reply.text.startsWith("UNKNOWN")) ledger.unknown.add(value);
      if (reply instanceof RespError) break;
      ledger.acknowledged.push(value);
    }
    client?.close();
  }
  return ledger;
}

const FAULTS = {
  async killed(node: ClusterNode) {
    await node.kill9();
    return () => (node.start(), node.ready());
  },
  paused(node: ClusterNode) {
    node.signal("SIGSTOP");
    return () => node.signal("SIGCONT");
  },
  cutOff(node: ClusterNode) {
    const at = all.nodes.indexOf(node);
    for (const other of all.nodes.keys()) network.cut(at, other), network.cut(other, at);
    return () => network.heal();
  },
};

test(
  "no write is lost or doubled while slots move and both leaders are killed, paused and cut off",
  async () => {
    all = new TestShards([await startShard(0), await startShard(1)]);
    await all.node(0).command(
      "EVAL",
      "for i = 1, 10000 do redis.call('set', 'k' .. i, i) end",
      "0",
    );
    await all.join();
    let [owner, isOver] = [0, false];
    const writers = [..."012345"].map((key) => append(key, () => isOver));
    for (const fault of Object.values(FAULTS)) {
      for (const victim of ["source", "target"]) {
        const leader = await all.shards[victim === "source" ? owner : 1 - owner].leader();
        await all.beginMove(owner, 1 - owner, 0, 16_383);
        await sleep(Math.random() * 400);
        const heal = await fault(leader);
        await sleep(1500);
        await heal();
        await until(async () => await all.node(owner).command("DBSIZE") === 0, "the release");
        expect(await all.moveEnded(owner)).toMatchObject({ state: "success" });
        owner = 1 - owner;
      }
    }
    isOver = true;
    for (const { key, acknowledged, unknown } of await Promise.all(writers)) {
      const stored = await all.node(owner).command("LRANGE", key, "0", "-1") as string[];
      expect(stored.filter((value) => !unknown.delete(value))).toEqual(acknowledged);
      expect(acknowledged.length).toBeGreaterThan(20);
    }
    expect(await all.node(owner).command("DBSIZE")).toBe(10_006);
    for (const shard of all.shards) await shard.converged();
  },
  300_000,
);
