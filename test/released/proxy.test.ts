import { afterAll, expect } from "bun:test";
import { consuming, copying, counting, producing } from "../../src/simulator/workload/exchanges.ts";
import { SINCE } from "../../src/state_versions.ts";
import { TestCluster } from "../system/cluster/cluster.ts";
import { cleanupAll, freePort, launch, until } from "../system/harness.ts";
import { startProxy, StrictClients } from "../system/proxy/harness.ts";
import { RespClient, textOf } from "../system/resp_client.ts";
import { programOf, testWithRelease } from "./release.ts";
import { releaseWith } from "./table.ts";

afterAll(cleanupAll);

testWithRelease(
  "a proxy of 0.6.0 serves through an upgrade, and a new one from its first node on",
  async () => {
    const program = programOf(releaseWith(SINCE.proxySessions));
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
