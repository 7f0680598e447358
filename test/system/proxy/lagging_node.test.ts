// What a subscriber receives when it moves to or from a node that lags.
import { afterAll, beforeAll, expect } from "bun:test";
import { join } from "node:path";
import { ProxyNetwork } from "../../chaos/proxy_network.ts";
import { testWhere } from "../../machine.ts";
import { ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { VariableDisk } from "../disks/variable_disk.ts";
import {
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  hasProgram,
  scratchDirectory,
  type Server,
  sleep,
  until,
} from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { metricOf, Network, startProxy } from "./harness.ts";
import { NumberedMessages } from "./numbered_messages.ts";

const canDelay = process.platform === "linux" && process.arch === "x64" && hasProgram("cc");
const test = testWhere(canDelay, "Linux on x86-64, and cc");
/** Far below the time after which a node counts its disk as stalled, and closes its clients. */
const SYNC_MS = 500;

const peers = new ProxyNetwork();
let cluster: TestCluster;
let disks: VariableDisk[];
let networks: Network[];
let proxy: Server;

beforeAll(async () => {
  if (!canDelay) return;
  const options = [];
  for (const place of [0, 1, 2].map((n) => peers.place(n))) {
    const [port, peerPort] = [await freePort(), await freePort()];
    const [data, args] = [join(scratchDirectory(), "data"), await place.args(peerPort)];
    options.push({ port, peerPort, data, args, address: place.address(peerPort) });
  }
  const addresses = options.map(({ address }) => address).join();
  const flags = ["--bootstrap-expect=3", `--join=${addresses}`, "--log-writer=worker"];
  cluster = new TestCluster(
    options.map((each) =>
      new ClusterNode({ ...each, runtime: DEFAULT_RUNTIME, args: [...each.args, ...flags] })
    ),
  );
  disks = cluster.nodes.map(({ data }) => new VariableDisk(data));
  for (const [i, node] of cluster.nodes.entries()) node.start(disks[i].env);
  await cluster.formed();
  // The delay makes each move take time, in which messages are published.
  networks = await Promise.all(cluster.nodes.map(({ port }) => Network.to(port, 50)));
  for (const [i, node] of cluster.nodes.entries()) {
    await node.command("CONFIG", "SET", "replica-announce-port", `${networks[i].port}`);
  }
  proxy = await startProxy(networks.map(({ port }) => port), ["--request-timeout=60s"]);
}, 300_000);
afterAll(async () => {
  await cleanupAll();
  peers.close();
});

/** Lets the proxy reach only these nodes. */
function cutAllBut(nodes: readonly ClusterNode[]): void {
  for (const [i, network] of networks.entries()) {
    network.isDown = !nodes.includes(cluster.nodes[i]);
    if (network.isDown) network.break();
  }
}

async function reach(nodes: readonly ClusterNode[]): Promise<void> {
  cutAllBut(nodes);
  await until(async () => await metricOf(proxy, "serving_nodes") === nodes.length, "the proxy");
}

const hasSubscriber = async (node: ClusterNode) =>
  (await node.info("clients"))?.pubsub_clients === "1";

test("a node that lags does not repeat the messages that a moved subscriber has", async () => {
  const [leader, slow] = await cluster.leaderFirst();
  const disk = disks[cluster.nodes.indexOf(slow)];
  await reach([leader]);
  const subscriber = await RespClient.open(proxy.port);
  const messages = await NumberedMessages.start(await leader.connect(), [subscriber]);
  await reach(cluster.nodes);
  disk.set({ syncMs: SYNC_MS });
  for (let i = 0; i < 10; i++) await messages.flow();
  cutAllBut([slow]);
  await until(() => hasSubscriber(slow), "the move");
  disk.set();
  await messages.flow();
  await messages.expectEachOnce();
  subscriber.close();
});

test("a subscriber gets each PUBLISH once when it leaves a node that hears no leader", async () => {
  await cluster.converged();
  const [leader, leaderless, other] = await cluster.leaderFirst();
  await reach([leaderless]);
  const subscriber = await RespClient.open(proxy.port);
  await subscriber.command("SUBSCRIBE", "news");
  await reach(cluster.nodes);
  peers.cut(cluster.nodes.indexOf(leader), cluster.nodes.indexOf(leaderless));
  let [published, isPublishing] = [0, true];
  const publishing = (async () => {
    // The leader's messages cannot reach the subscriber's node.
    for (; isPublishing; await sleep(10)) await leader.command("PUBLISH", "news", `${++published}`);
    await leader.command("PUBLISH", "news", "end");
  })();
  const hasMoved = async () =>
    !await hasSubscriber(leaderless) && (await hasSubscriber(leader) || await hasSubscriber(other));
  await until(hasMoved, "the move");
  isPublishing = false;
  await publishing;
  for (let number = 1; number <= published; number++) {
    expect(await subscriber.read()).toEqual(["message", "news", `${number}`]);
  }
  expect(await subscriber.read()).toEqual(["message", "news", "end"]);
  subscriber.close();
  peers.heal();
});
