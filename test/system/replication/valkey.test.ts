import { afterAll, expect, test } from "bun:test";
import { connect } from "node:net";
import { RdbFileReader } from "../../../src/commands/rdb/file_reader.ts";
import { readValue } from "../../../src/commands/rdb/read.ts";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

test("a Valkey gets hashes whose fields expire in its own form, and then as commands", async () => {
  const balsa = await startBalsa();
  const client = await RespClient.open(balsa.port);
  const expire = (field: string, atMs: number) =>
    client.command("HPEXPIREAT", "h", `${atMs}`, "FIELDS", "1", field);
  await client.command("HSET", "h", "f", "v", "g", "w");
  expect(await expire("f", 4e12)).toEqual([1]);

  let sent = "";
  const socket = connect(balsa.port, "127.0.0.1");
  socket.on("data", (chunk) => sent += chunk.toString("latin1"));
  socket.write(
    encodeCommand(["REPLCONF", "version", "9.1.0"]) +
      encodeCommand(["SYNC"]),
  );
  const received = (text: string) => until(() => Promise.resolve(sent.includes(text)), text);
  await received("VALKEY080");
  const [head, size] = /\$(\d+)\r\n(?=VALKEY)/.exec(sent)!;
  const start = sent.indexOf(head) + head.length;
  await until(() => Promise.resolve(sent.length >= start + Number(size)), "the whole file");
  const reader = new RdbFileReader();
  const items = [...reader.push(sent.slice(start, start + Number(size))), ...reader.end()];
  const [hash] = items.filter((item) => item.kind === "key");
  const value = readValue(hash.content, "valkey");
  expect(value?.type === "hash" && value.fields).toEqual([
    { name: "f", value: "v", expireAtMs: 4e12 },
    { name: "g", value: "w", expireAtMs: Infinity },
  ]);

  expect(await expire("g", 4e12 + 1)).toEqual([1]);
  await received(encodeCommand(["HPEXPIREAT", "h", `${4e12 + 1}`, "FIELDS", "1", "g"]));
  expect(sent).not.toContain("RESTORE");
  socket.destroy();
  client.close();
}, 300_000);
