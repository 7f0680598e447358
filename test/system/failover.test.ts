import { afterAll, expect, test } from "bun:test";
import { TestCluster } from "./cluster/cluster.ts";
import { cleanupAll } from "./harness.ts";

afterAll(cleanupAll);

test("three nodes keep a write when their leader is killed, and it catches up", async () => {
  const cluster = await TestCluster.start();
  const first = await cluster.leader();
  expect(await first.command("SET", "before", "1")).toBe("OK");
  await first.kill9();
  const second = await cluster.leader();
  expect(await second.command("GET", "before")).toBe("1");
  expect(await second.command("SET", "after", "2")).toBe("OK");
  first.start();
  await first.ready();
  expect(await first.command("MGET", "before", "after")).toEqual(["1", "2"]);
  await cluster.kill();
});
