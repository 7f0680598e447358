/** Local commands between the writes of a pipeline. */

import { afterAll, expect, test } from "bun:test";
import { field } from "../backups/backed_up.ts";
import { cleanupAll, startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

test("pipelined commands run in order, and the writes share a few entries", async () => {
  const server = await startBalsa({ args: ["--notify-keyspace-events", "E$"] });
  const [client, subscriber] = [
    await RespClient.open(server.port),
    await RespClient.open(server.port),
  ];
  await subscriber.command("PSUBSCRIBE", "*");
  const numbers = Array.from({ length: 100 }, (_, at) => at);
  const before = Number(await field(server, "raft_commit"));
  const replies = await client.pipeline(numbers.flatMap((n) => [
    ["INCR", `k${n}`],
    ["PUBLISH", "news", `${n}`],
    ["CLIENT", "SETNAME", `c${n}`],
    ["TIME"],
    ["CLIENT", "GETNAME"],
    ["PUBSUB", "NUMPAT"],
  ]));
  expect(replies).toEqual(numbers.flatMap((n) => [1, 1, "OK", expect.any(Array), `c${n}`, 1]));
  expect(Number(await field(server, "raft_commit")) - before).toBeLessThan(50);
  for (const expected of numbers.flatMap((n) => [`k${n}`, `${n}`])) {
    expect((await subscriber.read() as string[])[3]).toBe(expected);
  }

  await client.send(
    "SET a 1\r\nCLIENT REPLY SKIP\r\nPUBLISH news 1\r\nSET a 2\r\nPUBLISH news 2\r\n",
  );
  expect([await client.read(), await client.read(), await client.read()]).toEqual(["OK", "OK", 1]);
  for (const each of [client, subscriber]) each.close();
  await server.stop();
}, 300_000);
