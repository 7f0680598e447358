/**
 * A full disk: writes are refused, reads work, nothing is lost, and writes resume when there is
 * space.
 */

import { afterAll, expect } from "bun:test";
import { rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { type Decoded, RespClient, RespError } from "../resp_client.ts";
import {
  DISK_MIB,
  MIB,
  smallDisk,
  SPACE_MS,
  takeAll,
  testWithMount as test,
  unmountAll,
} from "./small_disk.ts";

const FILLER_MIB = 44;

afterAll(() => {
  unmountAll();
  cleanupAll();
});

test(
  "a full disk: writes are refused, reads served, nothing lost, writes again with space",
  async () => {
    const disk = smallDisk();
    const filler = join(disk, "filler");
    writeFileSync(filler, Buffer.alloc(FILLER_MIB * MIB));
    const data = join(disk, "data");
    const server = await startBalsa({ data });
    const client = await RespClient.open(server.port);
    const acknowledged: number[] = [];
    const valueOf = (i: number): string =>
      `${i}.`.padEnd(64 * 1024, String.fromCharCode(97 + i % 26));
    let refusal = "";
    for (let i = 0; refusal === "" && i < 1000; i++) {
      const reply = await client.command("SET", `key:${i}`, valueOf(i));
      if (!(reply instanceof RespError)) acknowledged.push(i);
      // A write that fails because of the full disk has an unknown outcome, so it is not reported
      // as refused.
      else if (!reply.text.startsWith("UNKNOWN")) refusal = reply.text;
    }
    expect(refusal).toMatch(/disk|full|space/i);
    expect(acknowledged.length).toBeGreaterThan(5);
    const checkAll = async (reader: RespClient): Promise<void> => {
      for (const i of acknowledged) {
        if (await reader.command("GET", `key:${i}`) !== valueOf(i)) {
          throw new Error(
            `key:${i} is lost`,
          );
        }
      }
    };
    await checkAll(client);
    expect(await client.command("PING")).toBe("PONG");
    expect((await fetch(`http://127.0.0.1:${server.httpPort}/health`)).status).toBe(200);
    // The node may still be freeing space.
    const fillers = [filler];
    let ready = new Response();
    await until(async () => {
      fillers.push(takeAll(disk));
      ready = await fetch(`http://127.0.0.1:${server.httpPort}/ready`);
      return ready.status === 503;
    }, "a node that is not ready");
    expect(await ready.json()).toEqual({ error: "not ready: disk full" });
    for (const path of fillers) rmSync(path);
    await until(
      async () => await client.command("SET", "after", "room") === "OK",
      "a write to succeed once there is room",
    );
    await checkAll(client);
    client.close();
    await server.kill9();
    const again = await startBalsa({ data, http: false });
    const reader = await RespClient.open(again.port);
    await checkAll(reader);
    expect(await reader.command("GET", "after")).toBe("room");
    reader.close();
    expect((await again.stop()).code).toBe(0);
  },
  300_000,
);

const VALUE = "x".repeat(100_000);
const NUMBERS = Array.from({ length: 100 }, (_, i) => i);

/** Fills the disk after the node has created its reserve, which takes up to a second. */
async function fill(disk: string): Promise<void> {
  const reserve = join(disk, "data/reserve");
  const isWhole = () => (statSync(reserve, { throwIfNoEntry: false })?.size ?? 0) > 3 * MIB;
  await until(isWhole, "the reserve");
  takeAll(disk);
}

test("a node killed on a full disk starts there, serves reads, and can be emptied", async () => {
  const disk = smallDisk();
  const data = join(disk, "data");
  const server = await startBalsa({ data, http: false });
  const client = await RespClient.open(server.port);
  for (const i of NUMBERS) await client.command("SET", `key:${i}`, VALUE);
  await fill(disk);
  client.close();
  await server.kill9();
  // Start once more, as the first start may have used space that the earlier process had reserved.
  await (await startBalsa({ data, http: false })).kill9();
  takeAll(disk);
  const again = await startBalsa({ data, http: false });
  const reader = await RespClient.open(again.port);
  const lengths = await reader.pipeline(NUMBERS.map((i) => ["STRLEN", `key:${i}`]));
  expect(new Set(lengths)).toEqual(new Set([VALUE.length]));
  const isRefused = async () => {
    // The node frees space that it does not need, so fill the disk again.
    takeAll(disk);
    const reply = await reader.command("SET", "key:99", VALUE);
    return reply instanceof RespError && reply.text.startsWith("MISCONF");
  };
  await until(isRefused, "a refusal");
  expect(await reader.command("DEL", "key:0", "key:1")).toBe(2);
  expect(await reader.command("PEXPIRE", "key:2", "1")).toBe(1);
  expect(await reader.command("FLUSHALL")).toBe("OK");
  const isWritable = async () => await reader.command("SET", "more", VALUE) === "OK";
  await until(isWritable, "room where the data was");
  reader.close();
  expect((await again.stop()).code).toBe(0);
}, 300_000);

test("a client that has filled a disk makes space by deleting, also within MULTI", async () => {
  const disk = smallDisk();
  writeFileSync(join(disk, "filler"), Buffer.alloc(30 * MIB));
  const server = await startBalsa({ data: join(disk, "data"), http: false });
  const client = await RespClient.open(server.port);
  const value = VALUE.repeat(4);
  let count = 0;
  let reply: Decoded = "OK";
  for (; reply === "OK"; count++) reply = await client.command("SET", `key:${count}`, value);
  expect(reply instanceof RespError && reply.text).toMatch(/^MISCONF/);
  // The rest is for the log, for flushes, and the free reserve.
  expect(count * value.length).toBeGreaterThan((DISK_MIB - 30) * 0.3 * MIB);
  const half = Array.from({ length: count / 2 }, (_, i) => `key:${i}`);
  await client.command("MULTI");
  await client.command("UNLINK", ...half.slice(0, 10));
  expect(await client.command("EXEC")).toEqual([10]);
  expect(await client.command("DEL", ...half)).toBe(half.length - 10);
  const isWritable = async () => await client.command("SET", "more", value) === "OK";
  await until(isWritable, "room where the data was");
  client.close();
  await server.kill9();
}, 300_000);

test("many clients at once fill a disk no further than their deletions need", async () => {
  const disk = smallDisk();
  writeFileSync(join(disk, "filler"), Buffer.alloc(30 * MIB));
  const server = await startBalsa({ data: join(disk, "data"), http: false });
  const clients = await Promise.all(Array.from({ length: 20 }, () => RespClient.open(server.port)));
  // What all clients send is more than the disk has space for.
  const sets = (by: number) => NUMBERS.slice(0, 20).map((i) => ["SET", `key:${by}:${i}`, VALUE]);
  const replies = (await Promise.all(clients.map((client, by) => client.pipeline(sets(by)))))
    .flat();
  const refused = replies.filter((reply) => reply !== "OK") as RespError[];
  expect(refused.length).toBeGreaterThan(0);
  expect(refused.filter(({ text }) => !text.startsWith("MISCONF"))).toEqual([]);
  const [client] = clients;
  expect(await client.command("DBSIZE")).toBe(replies.length - refused.length);
  const keys = await client.command("KEYS", "*") as string[];
  expect(await client.command("DEL", ...keys)).toBe(keys.length);
  const isWritable = async () => await client.command("SET", "more", VALUE) === "OK";
  await until(isWritable, "room where the data was");
  for (const each of clients) each.close();
  expect((await server.stop()).code).toBe(0);
}, 300_000);

test("a value that the disk has no space for is refused, and nothing else is", async () => {
  const disk = smallDisk();
  writeFileSync(join(disk, "filler"), Buffer.alloc(30 * MIB));
  const server = await startBalsa({ data: join(disk, "data"), http: false });
  const client = await RespClient.open(server.port);
  const other = await RespClient.open(server.port);
  const large = client.command("SET", "large", "x".repeat(30 * MIB));
  expect(await other.command("SET", "small", "1")).toBe("OK");
  const reply = await large as RespError;
  expect(reply.text).toBe("MISCONF The disk has no space for a command of this size.");
  expect(await client.command("SET", "large", VALUE)).toBe("OK");
  client.close();
  other.close();
  expect((await server.stop()).code).toBe(0);
}, 300_000);

test("copies that state.db has no space for can be deleted, and then there is space", async () => {
  const disk = smallDisk();
  writeFileSync(join(disk, "filler"), Buffer.alloc(30 * MIB));
  const server = await startBalsa({ data: join(disk, "data"), http: false });
  const client = await RespClient.open(server.port);
  for (let i = 0; i < 4; i++) await client.command("APPEND", "long", "x".repeat(3 * MIB));
  for (let i = 0; i < 8; i++) await client.command("COPY", "long", `copy:${i}`);
  expect(await client.command("FLUSHALL")).toBe("OK");
  const isWritable = async () => await client.command("SET", "more", VALUE) === "OK";
  await until(isWritable, "room where the data was", SPACE_MS);
  client.close();
  expect((await server.stop()).code).toBe(0);
}, 300_000);
