import { afterAll, expect, test } from "bun:test";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, sleep, startRedis, until } from "../harness.ts";
import { AT_ONCE, caughtUp, contentsOf, infoOf } from "./contents.ts";
import { write } from "./writer.ts";

afterAll(cleanupAll);

test("an application moves under load, with the leader killed amid it", async () => {
  const [redis, cluster] = await Promise.all([
    startRedis([...AT_ONCE, "--repl-backlog-size", "200mb"]),
    TestCluster.start(),
  ]);
  let isStopped = false;
  const writers = [1, 2, 3].map((writer) => write(redis.port, writer, () => isStopped));
  const first = await cluster.leader();
  expect(await first.command("REPLICAOF", "127.0.0.1", String(redis.port))).toBe("OK");
  await until(async () => (await infoOf(first.port)).master_link_status === "up", "the full sync");
  for (let round = 0; round < 3; round++) {
    await sleep(1500);
    const leader = await cluster.leader();
    await leader.kill9();
    await cluster.leader();
    leader.start();
    await leader.ready();
  }
  await sleep(1000);
  isStopped = true;
  const counts = await Promise.all(writers);
  const leader = await cluster.leader();
  await caughtUp(redis.port, leader.port);
  const expected = await contentsOf(redis.port, 1);
  expect(expected.get("0 counter 1")).toEqual(["string", -1, String(counts[0])]);
  expect(await contentsOf(leader.port, 1)).toEqual(expected);
  // A new leader goes on where the former was.
  const { sync_full: full, sync_partial_ok: partial } = await infoOf(redis.port, "stats");
  expect(Number(partial)).toBeGreaterThan(0);
  expect(Number(full)).toBe(1);
  expect(await leader.command("REPLICAOF", "NO", "ONE")).toBe("OK");
  expect(await leader.command("INCR", "counter 1")).toBe(counts[0] + 1);
  await cluster.converged();
  await cluster.stop();
}, 300_000);
