// What subscribers and client-side caches learn when their connection moves.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, type Server, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { metricOf, Network, startProxy } from "./harness.ts";

const INVALIDATIONS = "__redis__:invalidate";

let cluster: TestCluster;
let networks: Network[];
let proxy: Server;

beforeAll(async () => {
  cluster = await TestCluster.start();
  networks = await Promise.all(cluster.nodes.map(({ port }) => Network.to(port)));
  // The proxy learns these addresses too, and must find no way around the networks.
  for (const [i, node] of cluster.nodes.entries()) {
    const port = `${networks[i].port}`;
    expect(await node.command("CONFIG", "SET", "replica-announce-port", port)).toBe("OK");
  }
  proxy = await startProxy(networks.map(({ port }) => port), ["--request-timeout=60s"]);
  await reach(cluster.nodes);
});
afterAll(cleanupAll);

/** Ends the proxy's connections, and lets it reach only these nodes. */
async function reach(nodes: readonly ClusterNode[]): Promise<void> {
  for (const [i, network] of networks.entries()) {
    network.isDown = !nodes.includes(cluster.nodes[i]);
    if (network.isDown) network.break();
  }
  await until(async () => await metricOf(proxy, "serving_nodes") === nodes.length, "the proxy");
}

async function connect(...requests: readonly string[]): Promise<RespClient> {
  const client = await RespClient.open(proxy.port);
  await client.pipeline(requests.map((request) => request.split(" ")));
  return client;
}

test("a moved subscriber gets the messages of scripts and the keyspace events that it missed", async () => {
  const [leader, follower] = await cluster.leaderFirst();
  // The follower has applied a command when it answers.
  const publish = (channel: string, payload: string, command = "PUBLISH") =>
    follower.command("EVAL", "redis.call(unpack(ARGV))", "0", command, channel, payload);
  await leader.command("CONFIG", "SET", "notify-keyspace-events", "E$");
  await reach([leader]);
  const client = await connect("SUBSCRIBE lock", "PSUBSCRIBE __keyevent@*", "SSUBSCRIBE part");
  await publish("lock", "before");
  expect(await client.read()).toEqual(["message", "lock", "before"]);
  const later = await connect("SUBSCRIBE lock");

  await reach([]);
  await publish("lock", "first");
  await publish("other", "unwanted");
  await publish("lock", "unwanted", "SPUBLISH");
  await follower.command("SET", "key", "value");
  await publish("part", "sharded", "SPUBLISH");
  await publish("lock", "second");
  await reach([follower]);
  await publish("lock", "after");
  const missed = [
    ["message", "lock", "first"],
    ["pmessage", "__keyevent@*", "__keyevent@0__:set", "key"],
    ["smessage", "part", "sharded"],
    ["message", "lock", "second"],
    ["message", "lock", "after"],
  ];
  for (const message of missed) expect(await client.read()).toEqual(message);
  expect(await later.read()).toEqual(missed[0]);
});

test("a cache is invalidated while its proxy is cut off, and its connection goes on", async () => {
  await reach(cluster.nodes);
  const client = await connect("HELLO 3", "CLIENT TRACKING ON", "GET cached");
  const listener = await connect(`SUBSCRIBE ${INVALIDATIONS}`);
  for (const network of networks) network.loseReplies();
  expect(await client.read()).toEqual(["invalidate", null]);
  await listener.whenClosed();
  await reach([]);
  await reach(cluster.nodes);
  let reply = await client.command("ECHO", "open");
  // Each node that restores the connection invalidates the cache again.
  while (Array.isArray(reply)) reply = await client.read();
  expect(reply).toBe("open");
});

test.each([
  ["its node fails", () => reach([])],
  ["new connections go to another node", () => reach(cluster.nodes)],
])("the receiver of redirected invalidations is closed when %s", async (_, change) => {
  await reach((await cluster.followers()).slice(0, 1));
  const listeners = [await connect(`SUBSCRIBE ${INVALIDATIONS}`), await connect("HELLO 3")];
  const id = await listeners[1].command("CLIENT", "ID");
  const reader = await connect(`CLIENT TRACKING ON REDIRECT ${id}`);
  expect(await reader.command("CLIENT", "GETREDIR")).toBe(id);
  await change();
  for (const client of [...listeners, reader]) await client.whenClosed();
});

test("a client ID of one node names no client of another", async () => {
  const idsAt = ({ port }: ClusterNode) =>
    Promise.all(Array.from({ length: 200 }, async () => {
      return await (await RespClient.open(port)).command("CLIENT", "ID");
    }));
  const [here, there] = [await idsAt(cluster.nodes[0]), await idsAt(cluster.nodes[1])];
  expect(here.filter((id) => there.includes(id))).toEqual([]);
  const reader = await RespClient.open(cluster.nodes[1].port);
  const reply = await reader.command("CLIENT", "TRACKING", "ON", "REDIRECT", `${here[100]}`);
  expect(reply).toEqual(new RespError("ERR The client ID you want redirect to does not exist"));
});
