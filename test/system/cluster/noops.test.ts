/** Writes that change nothing: they need no entry of the log, and answer as in Redis. */

import { afterAll, expect, test } from "bun:test";
import { TestCluster } from "./cluster.ts";
import { cleanupAll, startBalsa, startRedis } from "../harness.ts";
import { type Decoded, RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

/** The leader may add an entry of its own meanwhile, as for a clock that was set. */
const OWN_ENTRIES_MAX = 5;
const TIMES = 50;

/** Each changes nothing behind `SETUP`. */
const NOOPS: readonly (readonly [request: string, reply: Decoded])[] = [
  ["SADD set a b", 0],
  ["SREM set c", 0],
  ["SPOP none", null],
  ["LPOP none", null],
  ["RPOPLPUSH none list", null],
  ["LMPOP 2 none no LEFT", null],
  ["ZADD zset 1 a", 0],
  ["ZPOPMIN none", []],
  ["ZREMRANGEBYSCORE zset 5 9", 0],
  ["HSETNX hash f x", 0],
  ["HDEL hash g", 0],
  ["SETNX lock me", 0],
  ["SET lock me NX PX 1000", null],
  ["GETDEL none", null],
  ["DEL none no", 0],
  ["EXPIRE none 10", 0],
  ["XREADGROUP GROUP group me STREAMS stream >", null],
];
const SETUP = [
  "SADD set a b",
  "ZADD zset 1 a",
  "HSET hash f v",
  "SET lock other",
  "XADD stream 1-1 f v",
  "XGROUP CREATE stream group $",
];

async function info(client: RespClient, field: string): Promise<string | undefined> {
  const text = String(await client.command("INFO", "everything"));
  return new RegExp(`^${field}:(.*?)\\r?$`, "m").exec(text)?.[1];
}

test("no-op writes add no log entry on any node, and see the writes of others", async () => {
  const cluster = await TestCluster.start();
  const clients = await Promise.all(cluster.nodes.map(({ port }) => RespClient.open(port)));
  for (const line of SETUP) await clients[0].command(...line.split(" "));
  // A node tries a write on its own data first.
  for (const client of clients) await client.command("EXISTS", "stream");
  const startMs = performance.now();
  const before = Number(await info(clients[0], "raft_applied"));
  const misses = await info(clients[1], "keyspace_misses");
  for (const client of clients) {
    for (const [request, reply] of NOOPS) {
      const words = request.split(" ");
      const replies = Array.from({ length: TIMES }, () => client.command(...words));
      expect([request, await Promise.all(replies)]).toEqual([request, Array(TIMES).fill(reply)]);
    }
  }
  const after = Number(await info(clients[0], "raft_applied"));
  // A poll of a group renews the time at which its consumer was seen.
  const renewals = (performance.now() - startMs) / 1000;
  expect(after - before).toBeLessThan(OWN_ENTRIES_MAX + renewals);
  // As in Redis, only GETDEL counts as a read.
  expect(Number(await info(clients[1], "keyspace_misses"))).toBe(Number(misses) + TIMES);
  expect(await info(clients[1], "cmdstat_lpop")).toStartWith(`calls=${TIMES},`);
  // What one node has acknowledged is found by a poll at any other.
  for (let i = 0; i < 30; i++) {
    const [writer, reader] = [clients[i % 3], clients[(i + 1) % 3]];
    expect(await reader.command("LPOP", "queue")).toBe(null);
    expect(await writer.command("RPUSH", "queue", `job ${i}`)).toBe(1);
    expect(await reader.command("LPOP", "queue")).toBe(`job ${i}`);
    expect(await writer.command("SET", "lock", "w", "NX")).toBe(i % 2 === 0 ? null : "OK");
    expect(await reader.command("DEL", "lock")).toBe(1);
    if (i % 2 !== 0) expect(await writer.command("SET", "lock", "w", "NX")).toBe("OK");
  }
  await cluster.kill();
}, 300_000);

test("no-op writes among other pipelined writes are answered in order, as in Redis", async () => {
  const servers = await Promise.all([startBalsa({ http: false }), startRedis()]);
  const requests = Array.from({ length: 2000 }, (_, i) => {
    const [key, member] = [`k${i % 3}`, String((i * 7919) % 23)];
    const kinds = [
      ["SADD", `s${key}`, member],
      ["SREM", `s${key}`, member],
      ["RPUSH", `l${key}`, member],
      ["LPOP", `l${key}`],
      ["LPOP", `l${key}`],
      ["SCARD", `s${key}`],
      ["SET", key, member, "NX"],
      ["GETDEL", key],
      ["ZADD", `z${key}`, "NX", member, member],
      ["ZPOPMIN", `z${key}`],
    ];
    return kinds[(i * 31 + (i >> 3)) % kinds.length];
  });
  const [ours, theirs] = await Promise.all(servers.map(async ({ port }) => {
    const client = await RespClient.open(port);
    return await Promise.all(requests.map((words) => client.command(...words)));
  }));
  expect(ours).toEqual(theirs);
  await Promise.all(servers.map((server) => server.stop()));
}, 300_000);
