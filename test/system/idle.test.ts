import { afterAll, expect, test } from "bun:test";
import { setTimeout as sleep } from "node:timers/promises";
import { cleanupAll, startBalsa, until } from "./harness.ts";
import { RespClient } from "./resp_client.ts";

afterAll(cleanupAll);

test("an idle node wakes a few times a second, also with a blocked client and a TTL", async () => {
  const { port, httpPort } = await startBalsa({});
  const [client, blocked] = [await RespClient.open(port), await RespClient.open(port)];
  await client.command("SET", "key", "value", "EX", "1000");
  const popped = blocked.command("BLPOP", "queue", "0");
  const isBlocked = async () =>
    String(await client.command("INFO", "clients")).includes("blocked_clients:1");
  await until(isBlocked, "the client is blocked");
  await client.command("RAFT.SNAPSHOT");
  const wakeUps = async () => {
    const page = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text();
    return Number(/^balsa_loop_delay_seconds_count (\d+)/m.exec(page)![1]);
  };
  const startMs = performance.now();
  const before = await wakeUps();
  await sleep(3000);
  const perSecond = (await wakeUps() - before) * 1000 / (performance.now() - startMs);
  expect(perSecond).toBeLessThan(15);
  await client.command("RPUSH", "queue", "job");
  expect(await popped).toEqual(["queue", "job"]);
});
