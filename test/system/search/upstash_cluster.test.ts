/** SEARCH.* through @upstash/redis: at a follower, after kills and backups, and during writes. */

import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Redis, s } from "@upstash/redis";
import { TestCluster } from "../cluster/cluster.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  runToEnd,
  scratchDirectory,
  startBalsa,
  until,
} from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

const TOKEN = "the-token";
const sdk = (port: number) =>
  new Redis({ url: `http://127.0.0.1:${port}`, token: TOKEN, enableTelemetry: false });
const create = (name: string) =>
  `SEARCH.CREATE ${name} ON STRING PREFIX 1 k SCHEMA n U64 FAST`.split(" ");
const writes = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, at) => ["SET", `k${from + at}`, `{"n":${from + at}}`]);

/** Checks an index of the numbers below `count` with each kind of read. */
async function check(redis: Redis, name: string, count: number): Promise<void> {
  const index = redis.search.index({ name, schema: s.object({ n: s.number("U64") }) });
  expect(await index.count({ filter: { n: { $gte: 10 } } })).toEqual({ count: count - 10 });
  const [last] = await index.query({ orderBy: { n: "DESC" }, limit: 1 });
  expect(last.data).toEqual({ n: count - 1 });
  expect(await index.aggregate({ aggregations: { sum: { $sum: { field: "n" } } } }))
    .toEqual({ sum: { value: count * (count - 1) / 2 } });
}

test("a follower has the indexes of a snapshot, sees each write, and survives a kill", async () => {
  const cluster = await TestCluster.start();
  const leader = await cluster.leader();
  const writer = await leader.client();
  const aliases = ["idx", "next"].map((name) => ["SEARCH.ALIASADD", `to-${name}`, name]);
  await writer.pipeline([...writes(0, 2000), create("idx"), ...aliases]);
  expect(await leader.command("RAFT.SNAPSHOT")).not.toHaveProperty("text");
  const port = await freePort();
  const follower = await cluster.add(["--http-port", `${port}`, "--token", TOKEN]);
  await follower.ready();
  const redis = sdk(port);
  for (let count = 2001; count <= 2010; count++) {
    await writer.pipeline(writes(count - 1, count));
    await check(redis, "to-idx", count);
  }
  expect(await redis.search.alias.list()).toEqual({ "to-idx": "idx", "to-next": "next" });

  const schema = s.object({ n: s.number("U64") });
  await redis.search.createIndex({ name: "next", dataType: "string", prefix: "k", schema });
  await redis.search.index({ name: "idx" }).drop();
  await follower.kill9();
  await writer.pipeline(writes(2010, 2500));
  follower.start();
  await follower.ready();
  await check(redis, "to-next", 2500);
  expect(await redis.search.index({ name: "to-idx" }).describe()).toBeNull();
  expect(await redis.search.alias.list()).toEqual({ "to-idx": "idx", "to-next": "next" });
  await cluster.converged();
  await cluster.stop();
}, 240_000);

test("indexes and aliases survive a kill, and are restored from a backup", async () => {
  const location = pathToFileURL(scratchDirectory()).href;
  const source = join(scratchDirectory(), "source");
  let server = await startBalsa({ data: source });
  let client = await RespClient.open(server.port);
  await client.pipeline([...writes(0, 2000), create("idx"), ["SEARCH.ALIASADD", "live", "next"]]);
  await server.kill9();

  server = await startBalsa({ data: source, args: ["--backup-to", location] });
  await check(sdk(server.httpPort), "idx", 2000);
  await until(async () => {
    const { backups } = await (await fetch(`http://127.0.0.1:${server.httpPort}/backups`)).json();
    return backups.length > 0;
  }, "the first snapshot");
  client = await RespClient.open(server.port);
  await client.pipeline([...writes(2000, 2500), create("next")]);
  await server.stop();

  const data = join(scratchDirectory(), "restored");
  const restore = [...balsaCommand(DEFAULT_RUNTIME)!, "restore", location, "--data", data];
  expect(await runToEnd(restore)).toMatchObject({ code: 0 });
  server = await startBalsa({ data });
  for (const name of ["idx", "live"]) await check(sdk(server.httpPort), name, 2500);
  await server.stop();
}, 300_000);

test("reads in many slices are right while a client writes and rebuilds the index", async () => {
  const server = await startBalsa({ args: ["--request-timeout", "60s"] });
  const writer = await RespClient.open(server.port);
  const [count, redis] = [5000, sdk(server.httpPort)];
  await writer.pipeline([create("idx"), ...writes(0, count)]);
  for (let round = 0; round < 3; round++) {
    let isDone = false;
    const checking = check(redis, "idx", count).finally(() => isDone = true);
    // The writes change no value, and each round rebuilds the index at another moment.
    for (let at = 0; !isDone; at++) {
      const first = 50 * at % count;
      await writer.pipeline(writes(first, first + 50));
      if (at === 4 * round) expect(await writer.command("SEARCH.REINDEX", "idx")).toBe(1);
    }
    await checking;
  }
  await server.stop();
}, 300_000);
