import { afterAll, expect, test } from "bun:test";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, sleep, startRedis, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { caughtUp, contentsOf, infoOf } from "./contents.ts";

afterAll(cleanupAll);

/** Writes to one node after the other until `isStopped`. Returns how often each write was acknowledged. */
async function write(ports: readonly number[], name: string, isStopped: () => boolean) {
  let acknowledged = 0;
  for (let turn = 0; !isStopped(); turn++) {
    try {
      const client = await RespClient.open(ports[turn % ports.length]);
      while (!isStopped()) {
        const [reply] = await client.pipeline([
          ["INCR", `counter ${name}`],
          ["RPUSH", `list ${name}`, String(acknowledged)],
          ["SADD", "set", `${name} ${acknowledged}`],
          ["SPOP", "set"],
          ["SET", `key ${acknowledged % 300}`, name, "PX", "90000"],
        ]);
        if (reply instanceof RespError) break;
        acknowledged++;
      }
      client.close();
    } catch {
      await sleep(50);
    }
  }
  return acknowledged;
}

test("a redis-server goes on at another node when its own is killed", async () => {
  const cluster = await TestCluster.start();
  const ports = cluster.nodes.map(({ port }) => port);
  let isStopped = false;
  const writers = ["a", "b"].map((name) => write(ports, name, () => isStopped));
  const leader = await cluster.leader();
  const redis = await startRedis(["--replicaof", `127.0.0.1 ${leader.port}`]);
  await until(async () => (await infoOf(redis.port)).master_link_status === "up", "the full sync");
  await sleep(3000);
  expect((await infoOf(redis.port)).master_link_status).toBe("up");
  await leader.kill9();
  const next = await cluster.leader();
  // After a read, it has applied all that the former leader has sent to Redis.
  expect(await next.command("DBSIZE")).toBeNumber();
  const replica = await RespClient.open(redis.port);
  expect(await replica.command("REPLICAOF", "127.0.0.1", String(next.port))).toBe("OK");
  await sleep(3000);
  isStopped = true;
  const counts = await Promise.all(writers);
  await caughtUp(next.port, redis.port);
  expect(Number((await infoOf(next.port, "stats")).sync_partial_ok)).toBe(1);
  // A time to live counts elapsed time, whatever the clocks of the leaders say: see consistency.md.
  const expected = await contentsOf(next.port, 1, 1e9);
  expect(await contentsOf(redis.port, 1, 1e9)).toEqual(expected);
  const [, , counter] = expected.get("0 counter a") as string[];
  expect(Number(counter)).toBeGreaterThanOrEqual(counts[0]);
  // Whoever leaves ends it there.
  expect(await replica.command("REPLICAOF", "NO", "ONE")).toBe("OK");
  expect(await replica.command("INCR", "counter a")).toBe(Number(counter) + 1);
  replica.close();
  await cluster.kill();
}, 300_000);
