/** Time series, arrays and sketches on whole servers. */

import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { serverPath, testWithServer } from "../../machine.ts";
import { TestCluster } from "../cluster/cluster.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  runToEnd,
  scratchDirectory,
  startBalsa,
  startRedis,
  until,
} from "../harness.ts";
import { type Decoded, RespClient, RespError, textOf } from "../resp_client.ts";

afterAll(cleanupAll);

const words = (lines: readonly string[]) => lines.map((line) => line.split(" "));
const numbers = (count: number) => Array.from({ length: count }, (_, at) => at * at % 97).join(" ");
const balsa = (...argv: string[]) => runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...argv]);

const WRITES = words([
  "TS.CREATE hourly",
  "TS.ADD series 1 0.1 LABELS room 1",
  "TS.CREATERULE series hourly AGGREGATION std.s 3600000",
  "TS.MADD series 2 nan series 3 1e308 series 4 -1e308 series * 2.5",
  "ARRING array 3 a b c d",
  `CF.INSERT cuckoo CAPACITY 64 ITEMS ${numbers(150)}`,
  "CMS.INITBYPROB sketch 0.01 0.01",
  "CMS.INCRBY sketch a 3",
  "TOPK.RESERVE top 5 4 2 0.9",
  `TOPK.ADD top ${numbers(500)}`,
  "TDIGEST.CREATE digest COMPRESSION 20",
  `TDIGEST.ADD digest ${numbers(500)}`,
]);
const KEYS = ["series", "hourly", "array", "cuckoo", "sketch", "top", "digest"];
const READS = words([
  ...KEYS.map((key) => `DUMP ${key}`),
  "TS.MRANGE - + FILTER room=1",
  "TS.GET hourly LATEST",
]);

async function askAll(port: number, requests: readonly string[][]): Promise<Decoded[]> {
  const client = await RespClient.open(port);
  const replies = await client.pipeline(requests);
  client.close();
  expect(replies.filter((reply) => reply instanceof RespError)).toEqual([]);
  return replies;
}

test("nodes on two runtimes agree, also after a crash", async () => {
  const cluster = await TestCluster.start({ runtimes: [DEFAULT_RUNTIME, "deno"] });
  await askAll((await cluster.leader()).port, WRITES);
  const [first, ...others] = cluster.nodes;
  const expected = await askAll(first.port, READS);
  await others[1].kill9();
  others[1].start();
  await others[1].ready();
  await cluster.leader();
  for (const node of others) expect(await askAll(node.port, READS)).toEqual(expected);
  await Promise.all(cluster.nodes.map((node) => node.kill9()));
}, 300_000);

test("export, import, verify and salvage keep them", async () => {
  const server = await startBalsa();
  await askAll(server.port, WRITES);
  const expected = await askAll(server.port, READS);
  const file = join(scratchDirectory(), "types.rdb");
  const exported = await balsa("export", file, "-p", `${server.port}`);
  expect(exported.output).toInclude(
    "Redis 8.8 and newer (with the Time series module and the Bloom module)",
  );
  await askAll(server.port, [["FLUSHALL"]]);
  expect(await balsa("import", file, "-p", `${server.port}`)).toMatchObject({ code: 0 });
  expect(await askAll(server.port, READS)).toEqual(expected);
  const response = await fetch(`http://127.0.0.1:${server.httpPort}/`, {
    method: "POST",
    body: JSON.stringify(["TS.MGET", "FILTER", "room=1"]),
  });
  expect(await response.json()).toEqual({ result: [["series", [], [expect.any(Number), "2.5"]]] });
  await server.stop();
  expect(await balsa("verify", "--data", server.data)).toMatchObject({ code: 0 });
  const data = join(scratchDirectory(), "salvaged");
  await balsa("salvage", "--data", server.data, "--to", data);
  const salvaged = await startBalsa({ data, http: false });
  expect(await askAll(salvaged.port, READS)).toEqual(expected);
  await salvaged.kill9();
}, 300_000);

testWithServer("REDIS8")(
  "redis-server loads exported arrays, and its own are imported",
  async () => {
    const server = await startBalsa({ http: false });
    const fill = words(["ARRING a 3 x 1.5 -7 y", "ARSET a 18446744073709551614 last"]);
    const reads = words(["ARSCAN a 0 18446744073709551614", "ARNEXT a"]);
    const expected = (await askAll(server.port, [...fill, ...reads])).slice(fill.length);
    const directory = scratchDirectory();
    const file = join(directory, "dump.rdb");
    await balsa("export", file, "-p", `${server.port}`);
    const redis = await startRedis(["--dir", directory], serverPath("REDIS8"));
    expect((await askAll(redis.port, [["SAVE"], ...reads])).slice(1)).toEqual(expected);
    await askAll(server.port, [["FLUSHALL"]]);
    expect((await balsa("import", file, "-p", `${server.port}`)).output).toInclude("1  array");
    expect(await askAll(server.port, reads)).toEqual(expected);
    await Promise.all([server.kill9(), redis.kill9()]);
  },
  300_000,
);

test("long queries, transactions, scripts, permissions, events, expiry and eviction", async () => {
  const server = await startBalsa({ http: false });
  const [client, other] = await Promise.all([
    RespClient.open(server.port),
    RespClient.open(server.port),
  ]);
  const run = async (line: string, by = client) => textOf(await by.command(...line.split(" ")));
  const fill =
    "for i = 1, 50000 do redis.call('TS.ADD', KEYS[1], i, i % 10, 'LABELS', 'l', 'v') end";
  await client.command("EVAL", fill, "1", "long");
  const query = "TS.RANGE long - + AGGREGATION sum 100000";
  const sums = [[0, "225000"]];
  expect(await run(query)).toEqual(sums);
  expect(await client.command("EVAL", "return #redis.call(unpack(ARGV))", "0", ...query.split(" ")))
    .toBe(1);
  const transaction = ["MULTI", "TS.CREATE new LABELS l v", "TS.QUERYINDEX l=v", query, "EXEC"];
  expect((await client.pipeline(words(transaction))).at(-1)).toEqual(["OK", ["long", "new"], sums]);
  await run("CONFIG SET command-memory-limit 16mb");
  await run("TS.ADD new 0 1");
  await run("TS.ADD new 1000000000 1");
  expect(await run("TS.MRANGE - + AGGREGATION sum 1 EMPTY FILTER l=v")).toStartWith("OOM ");

  await run("ACL SETUSER u on nopass ~long ~m +@timeseries +@cms +multi +exec");
  await run("AUTH u x", other);
  expect(await run(query, other)).toEqual(sums);
  expect(await run("TS.MGET FILTER l=v", other)).toInclude("NOPERM TSDB: current user doesn't");
  expect(await run("CMS.MERGE m 1 secret", other)).toStartWith("NOPERM");
  expect(await run("ARGET long 0", other)).toStartWith("NOPERM");
  const queued = await other.pipeline(words(["MULTI", "TS.MGET FILTER l=v", "EXEC"]));
  expect(textOf(queued[1])).toStartWith("NOPERM");
  await run("PEXPIRE new 1");
  await until(async () => await run("EXISTS new") === 0, "the expiry");
  expect(await run("TS.QUERYINDEX l=v", other)).toEqual(["long"]);

  const listener = await RespClient.open(server.port);
  await run("CONFIG SET notify-keyspace-events Kda");
  await listener.command("PSUBSCRIBE", "__keyspace@0__:*");
  await client.pipeline(words(["TS.ADD s 1 1", "ARSET a 0 x", "CF.ADD c x"]));
  for (const event of ["ts.add", "arset", "cf.add"]) {
    expect((await listener.read() as Decoded[])[3]).toBe(event);
  }

  await run("CONFIG SET maxmemory-policy allkeys-random maxmemory 1");
  await run("SET trigger 1");
  await until(async () => await run("EXISTS long") === 0, "the eviction");
  expect(await run("TS.QUERYINDEX l=v")).toEqual([]);
  for (const each of [client, other, listener]) each.close();
  await server.kill9();
}, 300_000);
