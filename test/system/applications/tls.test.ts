import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { Cluster, Redis } from "ioredis";
import { cleanupAll, freePort, sleep, until } from "../harness.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import { announcedLeader } from "../cluster/announced_leader.ts";
import { TestCluster } from "../cluster/cluster.ts";

const HOST = "127.0.0.1";

afterAll(cleanupAll);

test("clients with TLS find the next leader by Sentinel's and Cluster's commands", async () => {
  const { folder } = await TestCertificates.make(HOST);
  const files = [
    "--tls-cert-file",
    folder.pathOf(HOST),
    "--tls-key-file",
    folder.pathOf(HOST, "key"),
  ];
  const cluster = await TestCluster.start();
  const ports: number[] = [];
  for (const node of cluster.nodes) {
    await node.stop();
    ports.push(await freePort());
    node.args = [...node.args, "--tls-port", `${ports.at(-1)}`, ...files];
    node.start();
    await node.ready();
    await announcedLeader(cluster);
  }
  const tls = { ca: readFileSync(folder.pathOf("ca")) };
  const places = ports.map((port) => ({ host: HOST, port }));
  const bySentinel = new Redis({
    name: "mymaster",
    sentinels: places,
    enableTLSForSentinelMode: true,
    sentinelTLS: tls,
    tls,
  });
  const byCluster = new Cluster(places, { redisOptions: { tls } });
  const told: unknown[] = [];
  const subscribers = await Promise.all(ports.map(async (port) => {
    const subscriber = new Redis(port, HOST, { tls });
    subscriber.on("message", (_channel, text) => told.push(text));
    subscriber.on("error", () => {});
    await subscriber.subscribe("+switch-master");
    return subscriber;
  }));
  const clients = [bySentinel, byCluster];
  for (const client of clients) client.on("error", () => {});
  const written = [0, 0];
  const writeAll = () =>
    Promise.all(clients.map(async (client, i) => {
      for (const until = written[i] + 50; written[i] < until;) {
        await client.set(`${i}:${written[i]}`, "x").then(() => written[i]++, () => sleep(20));
      }
    }));
  await writeAll();
  const leader = await cluster.leader();
  await leader.kill9();
  await writeAll();
  const next = await cluster.leader();
  const [from, to] = [leader, next].map((node) => ports[cluster.nodes.indexOf(node)]);
  await until(() => told.length >= 2, "the messages");
  expect(new Set(told)).toEqual(new Set([`mymaster ${HOST} ${from} ${HOST} ${to}`]));
  for (const [i, client] of clients.entries()) {
    const keys = Array.from({ length: written[i] }, (_, n) => `${i}:${n}`);
    expect(await client.exists(...keys)).toBe(written[i]);
  }
  for (const client of [...clients, ...subscribers]) client.disconnect();
  leader.start();
  await leader.ready();
  await cluster.stop();
}, 240_000);
