// Files with a copy of the data are private, and have nothing that was deleted before they were made.
import { afterAll, expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { listChains, listSnapshots } from "../../../src/node/backups/layout.ts";
import { openBackups } from "../../../src/node/backups/open_store.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import { cleanupAll, scratchDirectory, sleep, startBalsa } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { backedUp, call, FAST } from "./backed_up.ts";

afterAll(cleanupAll);

/** For each type: the command that adds element `i`, and the one that deletes it. */
const TYPES: Readonly<Record<string, (text: string, i: string) => readonly string[][]>> = {
  string: (text, i) => [["SET", `s${i}`, text], ["DEL", `s${i}`]],
  overwritten: (text, i) => [["SET", `o${i}`, text], ["SET", `o${i}`, "x"]],
  name: (text) => [["SET", text, "x"], ["UNLINK", text]],
  expired: (text, i) => [["SET", `e${i}`, text], ["PEXPIRE", `e${i}`, "1"]],
  field: (text) => [["HSET", "hash", text, text], ["HDEL", "hash", text]],
  ttl: (text, i) => [["HSET", "ttl", i, text], ["HPEXPIRE", "ttl", "1", "FIELDS", "1", i]],
  set: (text) => [["SADD", "set", text], ["SREM", "set", text]],
  sorted: (text) => [["ZADD", "sorted", "0", text], ["ZREM", "sorted", text]],
  list: (text) => [["RPUSH", "list", text], ["LREM", "list", "1", text]],
  stream: (text, i) => [["XADD", "stream", `1-${i}`, "f", text], ["XDEL", "stream", `1-${i}`]],
  json: (text, i) => [
    ["JSON.SET", `j${i}`, "$", JSON.stringify({ a: text.slice(0, 99), b: "x".repeat(999) })],
    ["JSON.DEL", `j${i}`, "$.a"],
  ],
  array: (text, i) => [["ARSET", "array", i, text], ["ARDEL", "array", i]],
  vector: (text, i) => [["VADD", "vector", "VALUES", "2", i, "1", text], ["VREM", "vector", text]],
  indexed: (text, i) => [["HSET", `doc:${i}`, "t", text, "g", text], ["DEL", `doc:${i}`]],
};

/** The kinds of deleted data that a file has. */
function remainsIn(content: Buffer): string[] {
  const text = content.toString("latin1");
  expect(text.includes("stays")).toBe(true);
  return [...new Set(text.match(/(?<=erased)[a-z]+?(?=zz)/g))];
}

test("backups, exports and dumps are private, and have no deleted data", async () => {
  const folder = scratchDirectory();
  const node = await startBalsa();
  const client = await RespClient.open(node.port);
  const send = async (commands: readonly string[][]) => {
    const replies = await client.pipeline(commands);
    expect(replies.filter((reply) => reply instanceof RespError)).toEqual([]);
  };
  const steps = Object.entries(TYPES).flatMap(([type, commands]) =>
    Array.from({ length: 150 }, (_, i) => {
      const text = `${i}${i % 3 ? "erased" : "stays"}${type}zz${"x".repeat(i % 10 ? 60 : 6000)}`;
      const [add, remove] = commands(text, String(i + 1));
      return { add, remove: i % 3 ? [remove] : [] };
    })
  );
  const many = (type: string) => Array.from({ length: 30_000 }, (_, i) => `${i}erased${type}zz`);
  await send([
    ["FT.CREATE", "index", "PREFIX", "1", "doc:", "SCHEMA", "t", "TEXT", "g", "TAG"],
    ...steps.map(({ add }) => add),
    ["RPUSH", "large", ...many("large")],
    ["SELECT", "1"],
    ["MSET", ...many("flushed")],
    ["RAFT.SNAPSHOT"],
    ["FLUSHDB"],
    ["SELECT", "0"],
  ]);
  await send([...steps.flatMap(({ remove }) => remove), ["DEL", "large"]]);
  client.close();
  await sleep(5);

  const response = await fetch(`http://127.0.0.1:${node.httpPort}/backup`);
  expect(remainsIn(Buffer.from(await response.arrayBuffer()))).toEqual([]);
  for (const command of ["backup", "export"]) {
    const saved = await runBalsa([command, join(folder, command), "-p", `${node.port}`]);
    expect(saved).toMatchObject({ code: 0 });
  }
  await call(node, "SAVE");
  for (
    const path of [join(folder, "backup"), join(folder, "export"), join(node.data, "dump.rdb")]
  ) {
    expect(statSync(path).mode & 0o077).toBe(0);
    expect(remainsIn(readFileSync(path))).toEqual([]);
  }
  expect(await runBalsa(["backup-check", join(folder, "backup")])).toMatchObject({ code: 0 });

  await node.stop();
  const url = `file://${folder}/continuous`;
  await backedUp(await startBalsa({ data: node.data, args: ["--backup-to", url, ...FAST] }));
  const objects = await openBackups({ url });
  const [{ parts }] = await listSnapshots(objects.store, (await listChains(objects.store))[0]);
  const opened = parts.map(async ({ name }) => await objects.open(await objects.fetch(name)));
  expect(remainsIn(Buffer.concat(await Promise.all(opened)))).toEqual([]);
});
