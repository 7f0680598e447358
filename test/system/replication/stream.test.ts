/** The commands that replicas get, word for word: readers of Redis's stream know these. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { connect } from "node:net";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

let balsa: Server;
let client: RespClient;
beforeAll(async () => {
  balsa = await startBalsa({ http: false });
  client = await RespClient.open(balsa.port);
});
afterAll(cleanupAll);

/** Runs the commands while a replica follows. Returns what it gets, without the first SELECT. */
async function streamOf(...commands: readonly string[]): Promise<string[]> {
  let text = "";
  const socket = connect(balsa.port, "127.0.0.1", () => socket.write("SYNC\r\n"));
  socket.on("data", (chunk) => text += chunk.toString("latin1"));
  const stream = () => {
    const [head = "", length] = /^\n*\$(\d+)\r\n/.exec(text) ?? [];
    return text.slice(head.length + Number(length ?? Infinity));
  };
  const follows = async () => String(await client.command("INFO")).includes("state=online");
  await until(follows, "the replica follows");
  for (const command of commands) await client.command(...command.split(" "));
  await client.command("SET", "end", "1");
  await until(() => Promise.resolve(stream().endsWith("$3\r\nend\r\n$1\r\n1\r\n")), "the end");
  socket.destroy();
  await until(async () => !await follows(), "the replica has left");
  return stream().split(/^\*\d+\r\n/m).slice(2, -1)
    .map((words) => words.replace(/\$\d+\r\n/g, "").trim().replaceAll("\r\n", " "));
}

test("commands are replicated unchanged, or as Redis rewrites them", async () => {
  expect(
    await streamOf(
      "MSET a 1 b 2",
      "SET a 2 KEEPTTL",
      "INCRBYFLOAT a 1.5",
      "SADD s x",
      "SPOP s",
      "GET a",
      "MULTI",
      "INCR b",
      "DEL none",
      "INCR b",
      "EXEC",
    ),
  ).toEqual([
    "MSET a 1 b 2",
    "SET a 2 KEEPTTL",
    "SET a 3.5 KEEPTTL",
    "SADD s x",
    "SREM s x",
    "MULTI",
    "INCR b",
    "INCR b",
    "EXEC",
  ]);
}, 300_000);

test("expired and evicted keys are replicated one by one", async () => {
  await client.command("FLUSHALL");
  const limit = ["CONFIG SET maxmemory-policy allkeys-lru", "CONFIG SET maxmemory 1"];
  const sent = await streamOf(
    "MSET a 1 b 2",
    ...limit,
    "DEBUG SLEEP 0.3",
    "CONFIG SET maxmemory 0",
    "MSET c 3 d 4",
    "PEXPIREAT c 1",
  );
  expect(sent.slice(0, 1)).toEqual(["MSET a 1 b 2"]);
  expect(sent.slice(1, 3).sort()).toEqual(["DEL a", "DEL b"]);
  expect(sent.slice(3)).toEqual(["MSET c 3 d 4", "DEL c"]);
}, 300_000);
