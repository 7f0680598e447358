/** The limits of what every node keeps in memory for the clients of all nodes. */

import { afterAll, expect, test } from "bun:test";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { times } from "./consumers.ts";

afterAll(cleanupAll);

const LONG = "x".repeat(200_000);
const OOM = expect.stringMatching(/^-?OOM /);

test.each([
  ["users", (name: string) => ["ACL", "SETUSER", name, `~${LONG}`], ["ACL", "DELUSER", "0"], [
    "ACL",
    "SETUSER",
    "1",
    "off",
    "-get",
  ]],
  ["indexes", (name: string) => ["FT.CREATE", name, "PREFIX", "1", LONG, "SCHEMA", "f", "TAG"], [
    "FT.DROPINDEX",
    "0",
  ], ["FT.CREATE", "small", "SCHEMA", "f", "TAG"]],
])("the definitions of %s have a limit, also after a restart", async (_, add, remove, small) => {
  const server = await startBalsa();
  let client = await RespClient.open(server.port);
  await client.command("CONFIG", "SET", "command-memory-limit", "16mb");
  const replies = await client.pipeline(times(21, (at) => add(`${at}`)));
  expect(replies.map(textOf)).toEqual([...times(20, () => "OK"), OOM]);
  await server.stop();
  client = await RespClient.open((await startBalsa({ data: server.data })).port);
  const [refused, changed, , added] = await client.pipeline([add("a"), small, remove, add("b")]);
  expect([textOf(refused), changed, added]).toEqual([OOM, "OK", "OK"]);
});

test("large blocked commands have a limit, which does not stop small ones", async () => {
  const { port } = await startBalsa();
  const [client, worker] = await Promise.all(times(2, () => RespClient.open(port)));
  await client.command("CONFIG", "SET", "command-memory-limit", "4mb");
  const key = "k".repeat(2 ** 20 - 200);
  const popped = worker.command("BLPOP", key, "0");
  await until(async () => /blocked_clients:1/.test(`${await client.command("INFO")}`), "the wait");
  expect(textOf(await client.command("BLPOP", LONG, "0.01"))).toEqual(OOM);
  expect(await client.command("BLPOP", ...times(40, (i) => `queue:name${i}`), "0.01")).toBe(null);
  await client.command("RPUSH", key, "job");
  expect(await popped).toEqual([key, "job"]);
  expect(await client.command("BLPOP", LONG, "0.01")).toBe(null);
});
