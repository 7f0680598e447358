import { afterAll, expect } from "bun:test";
import { consuming, copying, counting, producing } from "../../src/simulator/workload/exchanges.ts";
import { TestCluster } from "../system/cluster/cluster.ts";
import { cleanupAll, freePort, launch, until } from "../system/harness.ts";
import { metricOf, startProxy, StrictClients } from "../system/proxy/harness.ts";
import { NumberedMessages } from "../system/proxy/numbered_messages.ts";
import { RespClient, textOf } from "../system/resp_client.ts";
import { programOf, testWithRelease } from "./release.ts";
import { RELEASES, releaseWith } from "./table.ts";

afterAll(cleanupAll);

testWithRelease(
  "a proxy of 0.6.0 serves through an upgrade, and a new one from its first node on",
  async () => {
    const program = programOf(releaseWith(10));
    const cluster = await TestCluster.start({ program });
    const [port, nodes] = [await freePort(), cluster.nodes.map(({ port }) => `127.0.0.1:${port}`)];
    await launch(
      [...program, "proxy", `--port=${port}`, `--nodes=${nodes}`, "--request-timeout=60s"],
      "",
      {},
    )
      .waitFor(/ready to accept/);
    const current = await startProxy(nodes, ["--request-timeout=60s"]);
    const visitor = await RespClient.open(current.port);
    expect(textOf(await visitor.command("PING"))).toContain("upgrade the nodes first");
    const clients = new StrictClients(500);
    for (const each of [counting("a"), copying("b"), producing("q"), consuming("q")]) {
      await clients
        .converse(port, each);
    }
    for (const node of await cluster.leaderFirst()) {
      await clients.goOn();
      expect(await node.stop()).toBe(0);
      node.program = undefined;
      node.start();
      await node.ready();
      await until(async () => await visitor.command("PING") === "PONG", "an upgraded node");
      await clients.converse(current.port, counting(`n${node.port}`));
    }
    await clients.goOn();
    await (await cluster.leader()).kill9();
    await clients.goOn();
    clients.stop();
    const [large, value] = [await RespClient.open(port), "v".repeat(8_000_000)];
    expect((await large.pipeline([["SET", "k", value], ["GET", "k"]]))[1] === value).toBe(true);
  },
  300_000,
);

testWithRelease(
  "subscribers behind a proxy of 0.8.0 and a new one miss no script message in an upgrade",
  async () => {
    const program = programOf(RELEASES.find(({ name }) => name === "0.8.0")!);
    const cluster = await TestCluster.start({ program });
    const [port, nodes] = [await freePort(), cluster.nodes.map(({ port }) => `127.0.0.1:${port}`)];
    const flags = [`--port=${port}`, `--nodes=${nodes}`, "--request-timeout=60s"];
    await launch([...program, "proxy", ...flags], "", {}).waitFor(/ready to accept/);
    const current = await startProxy(nodes, ["--request-timeout=60s"]);
    const allServe = () =>
      until(async () => await metricOf(current, "serving_nodes") === 3, "three nodes");
    await allServe();
    const [publisher, ...subscribers] = await Promise.all(
      [current.port, port, current.port].map((each) => RespClient.open(each)),
    );
    const messages = await NumberedMessages.start(publisher, subscribers);
    for (const node of await cluster.leaderFirst()) {
      await messages.flow();
      expect(await node.stop()).toBe(0);
      node.program = undefined;
      node.start();
      await node.ready();
      await allServe();
    }
    await messages.flow();
    const before = messages.received.map(({ length }) => length);
    const infos = await Promise.all(cluster.nodes.map((each) => each.info("clients")));
    await cluster.nodes[infos.findIndex((each) => each!.pubsub_clients !== "0")].kill9();
    await messages.flow();
    const all = await messages.stop();
    for (const [i, numbers] of messages.received.entries()) {
      expect([...new Set(numbers)]).toEqual(all);
      // The new nodes repeat nothing in a crash, whichever proxy asks.
      const later = numbers.slice(before[i] - 1);
      expect(later).toEqual(all.slice(later[0] - 1));
    }
  },
  300_000,
);
