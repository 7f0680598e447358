import { afterAll, expect } from "bun:test";
import { TestCluster } from "../system/cluster/cluster.ts";
import { cleanupAll, freePort, launch, until } from "../system/harness.ts";
import { metricOf, startProxy } from "../system/proxy/harness.ts";
import { NumberedMessages } from "../system/proxy/numbered_messages.ts";
import { RespClient, textOf } from "../system/resp_client.ts";
import { programOf, testWithRelease } from "./release.ts";
import { LAST_RELEASE, RELEASES } from "./table.ts";

afterAll(cleanupAll);

testWithRelease(
  "a node reports a proxy of 0.6.0, and a proxy reports a node of 0.8.0",
  async () => {
    const named = (wanted: string) => programOf(RELEASES.find(({ name }) => name === wanted)!);
    const current = await TestCluster.start({ nodes: 1 });
    const [node] = current.nodes;
    const flags = [`--port=${await freePort()}`, `--nodes=127.0.0.1:${node.port}`];
    launch([...named("0.6.0"), "proxy", ...flags], "", {});
    const status = async () => JSON.stringify(await node.command("RAFT.CLUSTER", "STATUS"));
    await until(async () => /upgrade_required.*a proxy at/.test(await status()), "the problem");
    expect(node.output).toMatch(/proxy refused.*upgrade it/);

    const old = await TestCluster.start({ nodes: 1, program: named("0.8.0") });
    const proxy = await startProxy([`127.0.0.1:${old.nodes[0].port}`]);
    const visitor = await RespClient.open(proxy.port);
    expect(textOf(await visitor.command("PING"))).toContain("upgrade the nodes first");
  },
  300_000,
);

testWithRelease(
  "subscribers behind the last proxy and a new one miss no script message in an upgrade",
  async () => {
    const program = programOf(LAST_RELEASE);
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
    const all = await messages.stop();
    for (const numbers of messages.received) expect([...new Set(numbers)]).toEqual(all);

    // The last proxy keeps no cursor for PUBLISH, so a crash closes its subscriber.
    const [behindOld, behindNew] = await Promise.all(
      [port, current.port].map((each) => RespClient.open(each)),
    );
    for (const each of subscribers) each.close();
    await behindOld.command("SUBSCRIBE", "later");
    const later = await NumberedMessages.start(publisher, [behindNew], { channel: "later" });
    await later.flow();
    await (await cluster.leader()).kill9();
    await later.flow();
    await later.expectEachOnce();
    await behindOld.whenClosed();
  },
  300_000,
);
