/** What ordinary programs do, and the smallest machine must serve without an error. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { encodeCommand, type RespClient } from "../resp_client.ts";
import { times } from "./consumers.ts";

type Open = () => Promise<RespClient>;
type Commands = readonly (readonly string[])[];

/** Each client writes all its commands before it reads, as redis-py does. No reply is an error. */
export async function together(open: Open, count: number, commandsOf: (at: number) => Commands) {
  const clients: RespClient[] = [];
  while (clients.length < count) clients.push(await open());
  await Promise.all(clients.map(async (client, at) => {
    const commands = commandsOf(at);
    client.pause();
    await client.send(commands.map(encodeCommand).join(""));
    client.resume();
    for (const _ of commands) assert.equal(/^-.*/m.exec(await client.readRaw())?.[0], undefined);
    client.close();
  }));
}

function text(bytes: number): string {
  return randomBytes(bytes).toString("base64").slice(0, bytes);
}

const READ = ["HGETALL", "catalog"];
const WRITE = ["INCR", "n"];
const PARTS = times(100, (at) => `part:${at}`);
const SESSION = `session:${"a".repeat(36)}`;

/** They run in this order, on one node. */
export const ORDINARY_LOADS: Readonly<Record<string, (open: Open) => Promise<void>>> = {
  "30,000 keys fill the cache": (open) =>
    together(open, 1, () => times(30_000, (i) => ["SET", `key:${i}`, text(500)])),
  "a hash grows to 3 MB": (open) =>
    together(
      open,
      1,
      () =>
        times(
          60,
          (i) => ["HSET", "catalog", ...times(500, (k) => [`${i}:${k}`, text(100)]).flat()],
        ),
    ),
  "the node writes an RDB file": (open) => together(open, 1, () => [["SAVE"]]),
  "30 clients read it: alone, in a transaction, or after a write": (open) =>
    together(
      open,
      30,
      (at) => [[READ], [["MULTI"], READ, ["EXEC"]], [WRITE, READ]][at % 3],
    ),
  "24 clients read it before a write: in a transaction, or after another write": (open) =>
    together(open, 24, (at) => [[["MULTI"], READ, WRITE, ["EXEC"]], [WRITE, READ, WRITE]][at % 2]),
  "200 clients store 200 kB each": (open) => storePages(open, 200),
  "40 clients store 2 MB each in a transaction": (open) =>
    together(
      open,
      40,
      () => [["MULTI"], ...PARTS.map((key) => ["SET", key, text(20_000)]), ["EXEC"]],
    ),
  "40 clients read those by MGET, in a transaction with a write": (open) =>
    together(open, 40, () => [["MULTI"], ["MGET", ...PARTS], WRITE, ["EXEC"]]),
  "a transaction has 50,000 SETs": (open) =>
    together(
      open,
      1,
      () => [["MULTI"], ...times(50_000, (i) => ["SET", `user:${i}`, text(100)]), ["EXEC"]],
    ),
  "a pipeline has 300,000 GETs": (open) =>
    together(
      open,
      1,
      () => [["SET", SESSION, text(100)], ...times(300_000, () => ["GET", SESSION])],
    ),
  "a pipeline has 3,000 pairs of SET and GET of 10 kB": (open) =>
    together(
      open,
      1,
      () => times(3000, (i) => [["SET", `${i}`, text(10_000)], ["GET", `${i}`]]).flat(),
    ),
  "4 clients store and read 4 MB each": (open) => storeFiles(open, 4e6),
};

export function storePages(open: Open, clients: number): Promise<void> {
  return together(open, clients, (at) => [["SET", `page:${at}`, text(200_000)]]);
}

export function storeFiles(open: Open, bytes: number): Promise<void> {
  return together(open, 4, (at) => [["SET", `file:${at}`, text(bytes)], ["GET", `file:${at}`]]);
}
