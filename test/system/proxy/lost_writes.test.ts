// A proxy hides a crash, but not that the crash may have lost writes.

import { afterAll, expect, test } from "bun:test";
import { cleanupAll, freePort, startBalsa, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { Network, startProxy } from "./harness.ts";

afterAll(cleanupAll);

const run = async (at: RespClient, text: string) =>
  `${(await at.pipeline(text.split("; ").map((line) => line.split(" ")))).map(textOf)}`;

test("WAIT and WAITAOF do not confirm `memory` writes from before a crash", async () => {
  const args = ["--port", `${await freePort()}`, "--durability", "memory"];
  let node = await startBalsa({ args });
  const proxy = await startProxy([node.port], ["--request-timeout=60s"]);
  const open = async (text: string) => {
    const client = await RespClient.open(proxy.port);
    await run(client, text);
    return client;
  };
  const waits = [
    "WAITAOF 1 0 0",
    "WAIT 0 0",
    "SELECT 1; SET b 1; WAITAOF 1 0 0",
    "MULTI; WAIT 0 0",
  ];
  const writers = await Promise.all(waits.map(() => open("SET a 1")));
  const others = [await open("GET a"), await open("CLIENT DURABILITY disk; SET a 2")];

  await node.stop();
  node = await startBalsa({ args, data: node.data });
  expect(await run(writers[0], "WAITAOF 1 0 0; SET a 3")).toBe("1,0,OK");

  await node.kill9();
  await startBalsa({ args, data: node.data });
  for (const [at, client] of writers.entries()) {
    expect(await run(client, waits[at])).toMatch(/^(OK,)*UNKNOWN .* may have been lost/);
    await client.whenClosed();
  }
  for (const client of others) expect(await run(client, "SET c 1; WAITAOF 1 0 0")).toBe("OK,1,0");
});

test("a write after a login is UNKNOWN if the password has changed during the move", async () => {
  const node = await startBalsa({ args: ["--password", "first"] });
  const network = await Network.to(node.port);
  const proxy = await startProxy([network.port], ["--request-timeout=60s"]);
  const [direct, client] = [await RespClient.open(node.port), await RespClient.open(proxy.port)];
  await run(direct, "AUTH first");
  await run(client, "PING");
  network.loseReplies();
  const replies = run(client, "AUTH first; INCR n");
  await until(async () => await run(direct, "GET n") === "1", "the write");
  await run(direct, "CONFIG SET requirepass second");
  network.break();
  expect(await replies).toMatch(/^WRONGPASS .*,UNKNOWN /);
  expect(await run(client, "AUTH second; GET n")).toBe("OK,1");
});
