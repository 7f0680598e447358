/** INFO's totals follow clients that it has stopped visiting, as they were inactive. */

import { afterAll, expect, test } from "bun:test";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

test("INFO sees inactive clients that are served, send more or leave", async () => {
  const { port } = await startBalsa({ http: false });
  const [admin, watcher, subscriber, tracker, ...consumers] = await Promise.all(
    Array.from({ length: 7 }, () => RespClient.open(port)),
  );
  const field = async (name: string) =>
    Number(new RegExp(`^${name}:(\\d+)`, "m").exec(await admin.command("INFO") as string)![1]);
  const reaches = (name: string, value: number) =>
    until(async () => await field(name) === value, `${name}:${value}`);
  await admin.command("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM");
  await watcher.command("WATCH", "k");
  await subscriber.command("PSUBSCRIBE", "news.*");
  await tracker.command("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "a", "PREFIX", "b");
  const replies = [];
  for (const [at, consumer] of consumers.entries()) {
    replies.push(consumer.command(...`XREADGROUP GROUP g c${at} BLOCK 0 STREAMS s >`.split(" ")));
    await reaches("blocked_clients", at + 1);
  }
  await reaches("active_clients", 1);
  expect(await field("watching_clients")).toBe(1);
  expect(await field("pubsub_clients")).toBe(1);
  expect(await field("tracking_total_prefixes")).toBe(2);

  for (const [at, reply] of replies.entries()) {
    const id = await admin.command("XADD", "s", "*", "f", "v");
    expect(await reply).toEqual([["s", [[id, ["f", "v"]]]]]);
    expect(await field("blocked_clients")).toBe(replies.length - at - 1);
  }
  await watcher.command("UNWATCH");
  expect(await field("watching_clients")).toBe(0);
  const bytes = await field("account_clients");
  await tracker.send(`*2\r\n$4\r\nECHO\r\n$9000\r\n${"x".repeat(8000)}`);
  await until(async () => await field("account_clients") > bytes + 4000, "the incomplete request");
  for (const client of [watcher, subscriber, tracker, ...consumers]) client.close();
  await reaches("connected_clients", 1);
  expect(await field("pubsub_clients")).toBe(0);
  expect(await field("tracking_total_prefixes")).toBe(0);
  expect(await field("account_clients")).toBeLessThan(100);
  admin.close();
});
