// A read replica beside the proxy, and a distant voter.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, type Server, sleep, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { metricOf, Network, startProxy } from "./harness.ts";

let leader: ClusterNode;
let replica: ClusterNode;
let far: Network;
let near: Network;
let stale: Server;

const portOf = async (client: RespClient) =>
  Number(/tcp_port:(\d+)/.exec(`${await client.command("INFO", "server")}`)?.[1]);
const untilAt = (client: RespClient, node: ClusterNode) =>
  until(async () => await portOf(client) === node.port, `the node at ${node.port}`);
const start = (...args: string[]) =>
  startProxy([far.port, near.port], ["--request-timeout=3s", ...args]);
const get = (proxy: Server) => fetch(`http://127.0.0.1:${proxy.httpPort}/get/n`);

beforeAll(async () => {
  const cluster = await TestCluster.start({ nodes: 1 });
  [leader, replica] = [cluster.nodes[0], await cluster.add(["--replica"])];
  await replica.ready();
  [far, near] = [await Network.to(leader.port, 50), await Network.to(replica.port)];
  for (const [node, { port }] of [[leader, far], [replica, near]] as const) {
    expect(await node.command("CONFIG", "SET", "replica-announce-port", `${port}`)).toBe("OK");
  }
  stale = await start("--route=nearest", "--consistency=stale");
}, 300_000);
afterAll(cleanupAll);

test("the default route is the leader", async () => {
  const proxy = await start();
  expect(await portOf(await RespClient.open(proxy.port))).toBe(leader.port);
  expect(await metricOf(proxy, "serving_nodes")).toBe(1);
  await proxy.stop();
});

test("a connection returns to the nearest node, and never goes back in time", async () => {
  const client = await RespClient.open(stale.port);
  await untilAt(client, replica);
  expect(await client.pipeline([["INCR", "n"], ["GET", "n"]])).toEqual([1, "1"]);
  await replica.stop();
  expect(await client.command("INCR", "n")).toBe(2);
  // The replica cannot learn of that write.
  leader.signal("SIGSTOP");
  replica.start();
  const other = await RespClient.open(stale.port);
  await untilAt(other, replica);
  expect(await other.command("GET", "n")).toBe("1");
  expect(textOf(await client.command("GET", "n"))).toMatch(/^(UNKNOWN|CLUSTERDOWN) /);
  leader.signal("SIGCONT");
  await untilAt(client, replica);
  expect(await client.command("GET", "n")).toBe("2");
});

test("while the region is cut off, stale reads go on, and no others", async () => {
  const strict = await start("--route=nearest");
  const [reader, other] = [await RespClient.open(stale.port), await RespClient.open(strict.port)];
  for (const each of [reader, other]) await untilAt(each, replica);
  expect(await other.command("CLIENT", "CONSISTENCY")).toBe("linearizable");
  expect(await reader.command("SET", "n", "7")).toBe("OK");
  leader.signal("SIGSTOP");
  const [refused, response] = [other.command("GET", "n"), get(strict)];
  for (const endMs = Date.now() + 6000; Date.now() < endMs; await sleep(50)) {
    expect(await reader.command("GET", "n")).toBe("7");
  }
  expect(textOf(await refused)).toMatch(/^(UNKNOWN|CLUSTERDOWN) /);
  expect((await response).status).toBeGreaterThanOrEqual(500);
  expect(textOf(await reader.command("INCR", "m"))).toMatch(/^(UNKNOWN|CLUSTERDOWN) /);
  expect(await reader.command("GET", "n")).toBe("7");
  const [read, write] = [["GET", "n"], ["INCR", "m"]];
  const mixed = await reader.pipeline([read, read, write, read, read, write, read, read]);
  expect(mixed.map((each) => `${textOf(each)}`.replace(/^(UNKNOWN|CLUSTERDOWN) .*/, "-")).join(""))
    .toBe("77-77-77");
  expect(await (await RespClient.open(stale.port)).command("GET", "n")).toBe("7");
  expect(await (await get(stale)).json()).toEqual({ result: "7" });
  const ready = [stale, strict].map(({ httpPort }) => fetch(`http://127.0.0.1:${httpPort}/ready`));
  expect((await Promise.all(ready)).map(({ status }) => status)).toEqual([200, 503]);
  leader.signal("SIGCONT");
  await until(async () => await metricOf(stale, "serving_nodes") === 2, "both nodes");
  expect(await reader.command("INCR", "n")).toBe(8);
});
