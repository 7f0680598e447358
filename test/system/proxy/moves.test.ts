// What a move must not cost a client, on the manual's cluster.

import { afterAll, beforeAll, expect, test } from "bun:test";
import type { ClusterNode } from "../cluster/cluster.ts";
import { cleanupAll, DEFAULT_RUNTIME, sleep, until } from "../harness.ts";
import { ManualCluster } from "../manual_cluster.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";
import { metricOf, Network, startProxy } from "./harness.ts";
import { NumberedMessages } from "./numbered_messages.ts";

let cluster: ManualCluster;

beforeAll(async () => {
  cluster = await ManualCluster.start({
    runtimes: ["deno", DEFAULT_RUNTIME, DEFAULT_RUNTIME],
    proxies: [DEFAULT_RUNTIME],
  });
}, 300_000);
afterAll(cleanupAll);

const times = <T>(length: number, make: (at: number) => T) =>
  Array.from({ length }, (_, at) => make(at));
const readAll = (client: RespClient, count: number) =>
  Promise.all(times(count, () => client.read()));

async function lead(node: ClusterNode): Promise<void> {
  await until(async () => {
    await node.command("RAFT.TRANSFER_LEADER", (await node.info())!.raft_node_id);
    return await cluster.leader() === node;
  }, "a transfer of leadership");
}

test("a connection that always has a request open follows the leader, and each runs once", async () => {
  const client = await cluster.connect();
  const [next] = await cluster.followers();
  const { run_id } = (await next.info("server"))!;
  const request = encodeCommand(["INCR", "n"]) + encodeCommand(["INFO", "server"]);
  await client.send(request.slice(0, 9));
  await lead(next);
  let count = 0;
  await until(async () => {
    await client.send(request.slice(9) + request.slice(0, 9));
    expect(await client.read()).toBe(++count);
    return `${await client.read()}`.includes(run_id);
  }, "the move");
  client.close();
});

test.each([...new Set([DEFAULT_RUNTIME, "deno"] as const)])(
  "a distant proxy on %s carries large values on bulk connections",
  async (runtime) => {
    await lead(cluster.nodes[runtime === "deno" ? 0 : 1]);
    const links = await Promise.all(cluster.nodes.map(({ port }) => Network.to(port, 20)));
    const flags = [
      ...links.slice(1).map(({ port }) => `--nodes=127.0.0.1:${port}`),
      "--tls",
      "--cacert",
      cluster.caFile,
    ];
    const proxy = await startProxy([links[0].port], flags, runtime);
    const clients = await Promise.all(times(4, () => cluster.connect(proxy)));
    const round = () =>
      Promise.all(clients.map(async (client, at) => {
        const value = crypto.randomUUID().repeat(10_000);
        const replies = await client.pipeline([["SET", `k${at}`, value], ["GET", `k${at}`], [
          "PING",
        ]]);
        expect(`${replies}` === `OK,${value},PONG`).toBe(true);
      }));
    await until(
      async () => await round() && await metricOf(proxy, "bulk_connections") >= 4,
      "bulk connections",
    );
    await round();
    const broken = round();
    await sleep(30);
    for (const link of links) link.break();
    await broken;
    await proxy.kill9();
  },
);

test("a node stops sending to a client that has gone", async () => {
  const leader = await cluster.leader();
  const sent = async () => Number((await leader.info("stats"))!.total_net_output_bytes);
  const client = await cluster.connect();
  await client.pipeline([["CLIENT", "SETNAME", "gone"], ["SET", "large", "v".repeat(1e6)]]);
  const before = await sent();
  await client.send(encodeCommand(["GET", "large"]).repeat(200));
  await client.read();
  client.close();
  await until(
    async () => !`${await leader.command("CLIENT", "LIST")}`.includes("name=gone"),
    "its end",
  );
  expect(await sent() - before).toBeLessThan(50e6);
});

test("pipelined changes of subscriptions share one wait, and survive a planned stop", async () => {
  const [leader, frozen, other] = await cluster.leaderFirst();
  const [direct, proxied] = [await leader.connect(), await cluster.connect()];
  const requests = [...times(300, (at) => ["subscribe", `c${at}`]), ["unsubscribe", "c0"], [
    "psubscribe",
    "p*",
  ]];
  frozen.signal("SIGSTOP");
  for (const client of [direct, proxied]) {
    await client.send(requests.map(encodeCommand).join(""));
    const first = await readAll(client, 5);
    // A busy node may split the pipeline. With a wait for each command, it would take 150 s.
    const counts = `c299,${client === direct ? 1 : 2}`;
    const haveRun = async () => `${await leader.command("PUBSUB", "NUMSUB", "c299")}` === counts;
    await until(haveRun, "the last subscription", /* timeoutMs */ 10_000);
    expect([...first, ...await readAll(client, 297)])
      .toEqual(requests.map((words, at) => [...words, at < 300 ? at + 1 : at - 1]));
  }
  frozen.signal("SIGCONT");
  await cluster.allServe();
  await leader.stop();
  for (const channel of ["c0", "c299", "p"]) await other.command("PUBLISH", channel, "m");
  expect(await readAll(proxied, 2)).toEqual([["message", "c299", "m"], [
    "pmessage",
    "p*",
    "p",
    "m",
  ]]);
  proxied.close();
  leader.start();
  await cluster.allServe();
});

test("a planned stop hands over many subscribers without a gap", async () => {
  const [publisher, ...subscribers] = await Promise.all(times(400, () => cluster.connect()));
  await Promise.all(subscribers.map((each) => each.command("SUBSCRIBE", "news")));
  const leader = await cluster.leader();
  const stopped = leader.stop();
  let count = 0;
  for (; leader.isRunning; await sleep(100)) {
    await publisher.command("PUBLISH", "news", `${count++}`);
  }
  await stopped;
  await publisher.command("PUBLISH", "news", "end");
  for (const each of subscribers) {
    const seen = new Set();
    while (!seen.has("end")) seen.add((await each.read() as string[])[2]);
    expect(seen.size).toBe(count + 1);
    each.close();
  }
  leader.start();
  await cluster.allServe();
});

test("each message of a script arrives once, through a planned stop and a crash", async () => {
  // The first node runs on Deno.
  await lead(cluster.nodes[0]);
  const admin = await cluster.connect();
  const [, , , password] = await admin.command("TENANT", "ADD", "feed") as string[];
  const clients = await Promise.all(times(5, () => cluster.connect()));
  const ofTenant = await Promise.all(times(61, () => RespClient.open(cluster.proxies[0].port)));
  await Promise.all(ofTenant.map((each) => each.command("AUTH", password)));
  const streams = [
    await NumberedMessages.start(clients[0], clients.slice(1)),
    // A node needs more than one iteration of its loop to deliver such a batch of a tenant.
    await NumberedMessages.start(ofTenant[0], ofTenant.slice(1), { batch: 100 }),
  ];
  for (const end of ["stop", "kill9"] as const) {
    for (const each of streams) await each.flow();
    const infos = await Promise.all(cluster.nodes.map((each) => each.info("clients")));
    const counts = infos.map((each) => Number(each!.pubsub_clients));
    await cluster.nodes[counts.indexOf(Math.max(...counts))][end]();
    for (const each of streams) await each.flow();
    await cluster.heal();
  }
  for (const each of streams) await each.expectEachOnce();
  for (const each of [admin, ...clients, ...ofTenant]) each.close();
});

test("moved workers do not count against max-rate again", async () => {
  const admin = await cluster.connect();
  const [, , , password] = await admin.command("TENANT", "ADD", "shop") as string[];
  const [producer, ...workers] = await Promise.all(
    times(21, () => RespClient.open(cluster.proxies[0].port)),
  );
  await Promise.all([producer, ...workers].map((each) => each.command("AUTH", password)));
  const jobs = Promise.all(workers.map((each) => each.command("BRPOP", "jobs", "0")));
  const allWait = () =>
    until(async () => {
      const infos = await Promise.all(
        cluster.nodes.filter((each) => each.isRunning).map((each) => each.info("clients")),
      );
      return infos.reduce((sum, each) => sum + Number(each?.blocked_clients), 0) === 20;
    }, "blocked workers");
  await allWait();
  await admin.command("TENANT", "SET", "shop", "max-rate", "2");
  await cluster.killLeader();
  await allWait();
  expect(await producer.command("RPUSH", "jobs", ...times(20, () => "job"))).toBe(20);
  expect(await jobs).toEqual(times(20, () => ["jobs", "job"]));
});
