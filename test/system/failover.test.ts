import { afterAll, expect, test } from "bun:test";
import { cleanupAll } from "./harness.ts";
import { ManualCluster } from "./manual_cluster.ts";

afterAll(cleanupAll);

test("three nodes keep a write when their leader is killed, and it catches up", async () => {
  const cluster = await ManualCluster.start();
  const first = await cluster.leader();
  const application = await cluster.connect();
  expect(await application.command("SET", "before", "1")).toBe("OK");
  await first.kill9();
  expect(await application.command("GET", "before")).toBe("1");
  expect(await application.command("SET", "after", "2")).toBe("OK");
  first.start();
  await first.ready();
  expect(await first.command("MGET", "before", "after")).toEqual(["1", "2"]);
  await cluster.healthy();
  await cluster.kill();
});
