// Real processes behind a thin link. The simulator's busy.test.ts has the bursts.
import { afterEach, expect } from "bun:test";
import { randomBytes } from "node:crypto";
import { canRelayPackets, PacketNetwork, RELAY_NEEDS } from "../../soak/network/packet_network.ts";
import { testWhere } from "../../machine.ts";
import { cleanupAll, DEFAULT_RUNTIME, scratchDirectory, sleep, until } from "../harness.ts";
import { metricOf, startProxy } from "../proxy/harness.ts";
import { RespClient } from "../resp_client.ts";
import { ClusterNode, TestCluster } from "./cluster.ts";

const page = () => randomBytes(50_000).toString("hex");
let network: PacketNetwork | undefined;

afterEach(() => {
  cleanupAll();
  network?.close();
  network = undefined;
});

function nodeOn(at: number, args: string[], env = {}): ClusterNode {
  const { address: host, wrapper } = network!.hosts[at];
  args = [...args, "--insecure", "--cluster-secret=the-secret-of-these-tests"];
  const data = `${scratchDirectory()}/data`;
  return new ClusterNode({
    host,
    wrapper,
    port: 6379,
    peerPort: 16379,
    data,
    args,
    env,
    runtime: DEFAULT_RUNTIME,
  });
}

const onLinks = testWhere(canRelayPackets(), RELAY_NEEDS);

onLinks("a distant replica needs one snapshot, though the log is purged meanwhile", async () => {
  network = await PacketNetwork.open(2);
  network.shape(network.hosts[0], network.hosts[1], { roundTripMs: 30, bytesPerSecond: 3e6 });
  const leader = nodeOn(0, [], { BALSA_TEST_LOG_BYTES: "1000000" });
  leader.start();
  await leader.ready();
  for (let at = 0; at < 180; at++) await leader.command("SET", `old${at}`, page());
  await leader.command("RAFT.SNAPSHOT");
  const replica = nodeOn(1, ["--replica", "--join", leader.address]);
  replica.start();
  const snapshots = () => replica.output.split("snapshot installed").length - 1;
  await until(async () => {
    const before = Number((await leader.info())!.raft_applied);
    for (const key of "abc") await leader.command("SET", key, page());
    await sleep(170);
    return snapshots() > 1 || Number((await replica.info())?.raft_applied) >= before;
  }, "the replica to catch up");
  expect(snapshots()).toBe(1);
});

async function threeOnLinks(): Promise<TestCluster> {
  const { hosts } = network = await PacketNetwork.open(3);
  const founding = [
    "--bootstrap-expect=3",
    `--join=${hosts.map(({ address }) => `${address}:16379`)}`,
  ];
  return new TestCluster([0, 1, 2].map((at) => nodeOn(at, founding)));
}

onLinks("subscribers of a lagging node stay open, and lose no message", async () => {
  const cluster = await threeOnLinks();
  const { hosts } = network!;
  for (const node of cluster.nodes) node.start();
  await cluster.formed();
  const proxy = await startProxy(hosts.map(({ address }) => `${address}:6379`));
  const serving = () => metricOf(proxy, "serving_nodes");
  await until(async () => await serving() === 3, "the proxy to reach all nodes");
  const subscriber = await RespClient.open(proxy.port);
  await subscriber.command("SUBSCRIBE", "news");
  const [lagging, leader] = await cluster.leaderFirst();
  await until(async () => {
    await lagging.command("RAFT.TRANSFER_LEADER", (await leader.info())!.raft_node_id);
    return await cluster.leader() === leader;
  }, "a transfer of leadership");
  const link = [leader, lagging].map((node) => hosts[cluster.nodes.indexOf(node)]);
  network!.shape(link[0], link[1], { bytesPerSecond: 300_000 });
  await (await leader.client()).pipeline(Array(40).fill(["SET", "page", page()]));
  const sent: string[] = [];
  for (let lagged = 0; lagged < 10; await sleep(200)) {
    await leader.command("PUBLISH", "news", sent[sent.length] = `${sent.length}`);
    if (lagged > 0 || await serving() < 3) lagged++;
  }
  // The leader's answer to this subscription must overtake the backlog.
  const late = await lagging.connect();
  await leader.command("PUBLISH", "other", "not forwarded");
  await late.command("SUBSCRIBE", "late");
  await leader.command("PUBLISH", "late", "first");
  network!.shape(link[0], link[1], {});
  await leader.command("PUBLISH", "news", "end");
  const seen = new Set();
  while (!seen.has("end")) seen.add((await subscriber.read() as string[])[2]);
  expect([...seen]).toEqual([...sent, "end"]);
  expect(await late.read()).toEqual(["message", "late", "first"]);
  expect((await lagging.info("stats"))!.pubsub_missed_message_disconnections).toBe("0");
});

onLinks("a planned stop of any other voter waits for a lagging one, and says so", async () => {
  const cluster = await threeOnLinks();
  const { hosts } = network!;
  for (const role of [0, 1]) {
    for (const node of cluster.nodes) if (!node.isRunning) node.start();
    await cluster.formed();
    await cluster.converged();
    const nodes = await cluster.leaderFirst();
    const [leader, , lagging] = nodes;
    // A node does not wait for a voter to which it has no connection yet.
    const isConnected = async () =>
      (await nodes[role].info("clients"))?.cluster_connections === "2";
    await until(isConnected, "the connections of the restarted node");
    const link = [leader, lagging].map((node) => hosts[cluster.nodes.indexOf(node)]);
    network!.shape(link[0], link[1], { bytesPerSecond: 100_000 });
    await (await leader.client()).pipeline(Array(40).fill(["SET", "page", page()]));
    const written = Number((await leader.info())!.raft_commit);
    network!.shape(link[0], link[1], { bytesPerSecond: 800_000 });
    const before = nodes[role].output.length;
    expect(await nodes[role].stop()).toBe(0);
    expect(nodes[role].output.slice(before)).toContain("the stop waits for a lagging voter");
    expect(Number((await lagging.info())!.raft_commit)).toBeGreaterThanOrEqual(written);
    network!.shape(link[0], link[1], {});
  }
});
