/** Each account is filled, and compared with the growth of the process's heap and buffers. */

import { afterAll, expect, test } from "bun:test";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { DOCUMENT, encoded, MIB, times, Visitor, withNames } from "./consumers.ts";
import type { AccountName } from "../../../src/server/memory/plan.ts";

const PRELOAD = fileURLToPath(new URL("live_bytes.ts", import.meta.url).href);

afterAll(cleanupAll);

async function liveBytes(server: Server): Promise<number> {
  const from = server.output().length;
  const found = () => /live (\d+) /.exec(server.output().slice(from));
  process.kill(server.pid, "SIGUSR2");
  await until(() => found() !== null, "a collection");
  return Number(found()![1]);
}

/** Sends commands on a connection that stays open, and waits until the node has read them. */
function kept(visitor: Visitor, commands: readonly string[][]): Promise<void> {
  return new Promise((resolve) => {
    visitor.send(encoded([...commands, ["the end"]]))
      .on("data", (chunk) => chunk.includes("the end") && resolve());
  });
}

const FILLS: readonly (readonly [string, AccountName, (visitor: Visitor) => unknown])[] = [
  [
    "values",
    "cache",
    (visitor) => visitor.run(times(20_000, (at) => ["SET", `k${at}`, "v".repeat(900)])),
  ],
  [
    "JSON",
    "documents",
    (visitor) => visitor.run(times(20, (at) => ["JSON.SET", `d${at}`, "$", DOCUMENT])),
  ],
  [
    "scripts",
    "scripts",
    (visitor) =>
      visitor.run(times(150, (at) => ["SCRIPT", "LOAD", `return ${at} --${"x".repeat(100_000)}`])),
  ],
  [
    "tracked keys",
    "tracking",
    (visitor) =>
      kept(visitor, [["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ...withNames("EXISTS", 150)]),
  ],
  [
    "incomplete requests",
    "requests",
    (visitor) => visitor.send(encoded([["SET", "k", "x".repeat(12 * MIB)]]).subarray(0, -10)),
  ],
  ["an unread reply", "replies", async (visitor) => {
    await visitor.run([["RPUSH", "list", ...times(2000, (at) => `${at}`.padEnd(500))]]);
    visitor.send(
      encoded([["MULTI"], ...times(20, () => ["LRANGE", "list", "0", "-1"]), ["EXEC"]]),
      false,
    );
  }],
  ["messages for RESP and HTTP", "messages", async (visitor) => {
    times(5, () => visitor.send("SUBSCRIBE news\r\n", false));
    times(
      5,
      () =>
        visitor.send("GET /subscribe/news HTTP/1.1\r\nHost: localhost\r\n\r\n", false, "httpPort"),
    );
    const client = await visitor.client();
    await until(async () => await client.command("PUBLISH", "news", "") === 10, "subscribers");
    await visitor.run(times(70, (at) => ["PUBLISH", "news", `${at}`.padEnd(300_000)]));
  }],
  ["watched keys", "clients", (visitor) => kept(visitor, withNames("WATCH", 40))],
  ["subscriptions", "clients", (visitor) => kept(visitor, withNames("SUBSCRIBE", 40))],
  [
    "a transaction",
    "clients",
    (visitor) =>
      kept(visitor, [
        ["MULTI"],
        ...times(70_000, (at) => ["SET", `key:${at}`, `value number ${at}`]),
      ]),
  ],
];

test.each(FILLS)("the memory of %s is in the account %s", async (_, name, fill) => {
  const server = await startBalsa({
    runtime: "bun",
    args: ["--log-writer", "inline"],
    env: { BUN_OPTIONS: `--preload=${PRELOAD}` },
  });
  const visitor = new Visitor(server);
  const client = await visitor.client();
  const counted = async (pattern: string) => {
    const info = String(await client.command("INFO", "memory"));
    return [...info.matchAll(new RegExp(`account_${pattern}:(\\d+)`, "g"))]
      .reduce((sum, [, bytes]) => sum + Number(bytes), 0);
  };
  await client.command("SET", "first", "write");
  const before = await liveBytes(server);
  await fill(visitor);
  await until(async () => await counted(name) > 11 * MIB, "a filled account");
  const ratio = (await liveBytes(server) - before) / await counted("[a-z]+");
  visitor.leave();
  await server.kill9();
  // The heap's figure lacks the allocator's overhead, which accounts of small objects include.
  expect(ratio).toBeGreaterThan(0.4);
  expect(ratio).toBeLessThan(1.6);
});
