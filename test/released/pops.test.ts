import { afterAll, expect } from "bun:test";
import { SINCE } from "../../src/state_versions.ts";
import { orThrow, TestCluster } from "../system/cluster/cluster.ts";
import { AT_LEAST_ONCE, hold, untilField } from "../system/cluster/pops.ts";
import { cleanupAll, until } from "../system/harness.ts";
import { RespClient, RespError } from "../system/resp_client.ts";
import { programOf, testWithRelease } from "./release.ts";
import { releaseWith } from "./table.ts";

afterAll(cleanupAll);

testWithRelease("pops are held once every node of 0.4.0 is upgraded", async () => {
  const program = programOf(releaseWith(SINCE.heldPops - 1));
  const cluster = await TestCluster.start({ program });
  const { nodes } = cluster;
  const modeOf = async (node: typeof nodes[0]) => (await node.info("everything"))?.pop_delivery;
  for (const node of nodes) {
    expect(await node.stop()).toBe(0);
    node.program = undefined;
    node.args = [...node.args, ...AT_LEAST_ONCE];
    node.start();
    await node.ready();
    await cluster.converged();
    if (node !== nodes.at(-1)) {
      const reply = await node.command("CONFIG", "SET", "pop-delivery", "at-least-once");
      expect(reply).toBeInstanceOf(RespError);
      expect(await node.info("everything")).toHaveProperty("no_effect_pop_delivery");
    }
    // Workers on nodes of both releases get each job once, in their order.
    const popped = [];
    for (const { port } of nodes) {
      popped.push((await RespClient.open(port)).command("BRPOP", "jobs", "0"));
      await untilField(port, "blocked_clients", 1);
      await cluster.converged();
    }
    orThrow(await node.command("LPUSH", "jobs", "a", "b", "c", "d"));
    expect(await Promise.all(popped)).toEqual(["a", "b", "c"].map((job) => ["jobs", job]));
    expect(await node.command("RPOP", "jobs", "5")).toEqual(["d"]);
  }
  await until(async () => await modeOf(nodes[0]) === "at-least-once", "the mode of the flag");
  orThrow(await nodes[0].command("RPUSH", "kept", "job"));
  await hold(nodes[0].port, ["LPOP", "kept"]);
  await nodes[0].kill9();
  await until(async () => await nodes[1].command("LLEN", "kept") === 1, "the job");
  await cluster.kill();
}, 180_000);
