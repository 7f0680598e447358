import { afterAll, expect } from "bun:test";
import { cleanupAll, until } from "../system/harness.ts";
import { startProxy } from "../system/proxy/harness.ts";
import { succeeds } from "../system/shards/command_line.ts";
import { TestShards } from "../system/shards/sharded.ts";
import { expectReplies, issue, library, login, run } from "../system/tenants/logins.ts";
import { programOf, testWithRelease } from "./release.ts";
import { RELEASES } from "./table.ts";

afterAll(cleanupAll);

testWithRelease("the tenants of sharded 0.9.0 stay spread, and later ones are whole", async () => {
  const program = programOf(RELEASES.find(({ name }) => name === "0.9.0")!);
  const all = await TestShards.start(2, { program });
  const password = await issue(await all.node(0).client(), "ADD old");
  for (const shard of [0, 1]) {
    const old = await login(all.node(shard).port, password);
    await run(old, `SET ${all.keyOn(shard)} v`);
    await run(old, "FUNCTION LOAD", library("old"));
  }
  const expectSpread = async () => {
    for (const shard of [0, 1]) {
      await expectReplies(await login(all.node(shard).port, password), [
        [`GET ${all.keyOn(shard)}`, "v"],
        [`GET ${all.keyOn(1 - shard)}`, /^MOVED/],
        ["FCALL f 0", "old"],
      ]);
    }
  };
  for (const node of all.nodes) {
    await node.kill9();
    node.program = undefined;
    node.start();
    await node.ready();
    await all.announced(node);
    await expectSpread();
  }
  await until(async () => (await all.status(1)).placement !== undefined, "the tenants' blocks");
  const proxy = await startProxy([all.node(1).port]);
  const late = await login(proxy.port, await issue(await all.node(1).client(), "ADD late"));
  await expectReplies(late, [["MSET a 1 b 2", "OK"]]);
  await succeeds(proxy, `tenant move late ${await all.idOf(1)}`);
  await expectReplies(late, [["MGET a b", ["1", "2"]]]);
  await expectSpread();
  await succeeds(proxy, `shard remove ${await all.idOf(0)}`);
  expect(await run(await login(proxy.port, password), "DBSIZE")).toBe(2);
}, 300_000);
