/** Latencies, keyspace hits and the sizes of keys. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { serverPath, testWithServer } from "../../machine.ts";
import { blocked } from "../conversation.ts";
import { cleanupAll, type Server, startBalsa, startRedis } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

let balsa: Server;
let client: RespClient;

beforeAll(async () => {
  balsa = await startBalsa({ http: false });
  client = await RespClient.open(balsa.port);
});
afterAll(cleanupAll);

const argvsOf = (lines: string) => lines.split(/\s*[;\n]\s*/).map((line) => line.split(" "));

test("latencies leave out the time for which a client asks to wait", async () => {
  await client.pipeline(argvsOf("XGROUP CREATE s g 0 MKSTREAM; CONFIG RESETSTAT"));
  const served = argvsOf("BLPOP pushed 0; XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
  const timed = argvsOf(`BRPOP never 1.5; BZPOPMIN never 1.5; WAIT 5 1500
    XREAD BLOCK 1500 STREAMS never $; WAITAOF 0 5 1500`);
  const startMs = performance.now();
  const workers = await Promise.all(served.map((argv) => blocked(balsa.port, ...argv)));
  const replies = timed.map(async (argv) => {
    const worker = await RespClient.open(balsa.port);
    await worker.command(...argv).finally(() => worker.close());
  });
  await Bun.sleep(1500);
  await client.pipeline(argvsOf("RPUSH pushed a; XADD s * f v"));
  await Promise.all([...replies, ...workers.map((each) => each.read().then(() => each.close()))]);
  // Each command has waited for 1500 ms of this time. The histogram may round a latency up.
  const limitMs = Math.max(1000, 2 * (performance.now() - startMs - 1500));
  const info = String(await client.command("INFO", "latencystats"));
  for (const [name] of [...served, ...timed]) {
    const [, usec] = new RegExp(`usec_${name}:.*p99=([\\d.]+)`, "i").exec(info)!;
    expect(Number(usec) / 1000, name).toBeLessThanOrEqual(limitMs);
  }
});

const DATA = argvsOf(
  `FLUSHALL; SET k 1; SADD a 1; ZADD z 1 a; RPUSH l 2 1; GEOADD g 1 1 a; PFADD p a
  HSET h f 1; XADD x 1-1 f v; XGROUP CREATE x g 0`,
);
const REQUESTS = argvsOf(`GETEX k; GETEX k EX 9; GETEX none; GETDEL k; GETDEL none; GETSET k 2
  SET k 2; SET k 2 EX 9; SET k 2 GET; SET none 2 NX GET; SET k 2 IFEQ 1; DELEX k; DELEX k IFEQ 1
  INCR k; COPY k d; BITOP AND d k none; BITFIELD k GET u8 0; BITFIELD k SET u8 0 1; PFMERGE p none
  SORT l STORE d; SINTERSTORE d a none; SUNIONSTORE d a; SDIFFSTORE d a none; ZRANGESTORE d z 0 1
  ZUNIONSTORE d 2 z none WEIGHTS 1 2; ZINTERSTORE d 1 z; ZDIFFSTORE d 1 z; ZUNION 2 z a; HSCAN h 0
  GEORADIUS g 1 1 1 m; GEOSEARCHSTORE d g FROMMEMBER a BYRADIUS 1 km; XACK x g 1-1; LPOP l
  XCLAIM x g c 0 1-1; XAUTOCLAIM x g c 0 0; EVAL return(redis.call('getdel','k')) 0`);

testWithServer("REDIS8")("writes that read count as hits and misses, as in Redis", async () => {
  const redis = await RespClient.open((await startRedis([], serverPath("REDIS8"))).port);
  const countsOn = async (server: RespClient, requests: readonly string[][]) => {
    await server.pipeline([...DATA, ["CONFIG", "RESETSTAT"]]);
    await server.pipeline(requests);
    const info = String(await server.command("INFO", "stats"));
    return `${requests.join(" ")} ${/keyspace_hits:\d+\s+keyspace_misses:\d+/.exec(info)![0]}`;
  };
  for (const argv of REQUESTS) {
    for (const requests of [[argv], [["MULTI"], argv, ["EXEC"]]]) {
      expect(await countsOn(client, requests)).toBe(await countsOn(redis, requests));
    }
  }
  redis.close();
});

test("MEMORY USAGE counts every element of an uneven collection", async () => {
  const values = Array.from({ length: 600 }, (_, i) => `${i}`.padEnd(i < 500 ? 1 : 10_000, "x"));
  await client.pipeline([
    ["RPUSH", "list", ...values],
    ["SADD", "set", ...values],
    ["HSET", "hash", ...values.flatMap((value, i) => [`${i}`, value])],
    ["ZADD", "zset", ...values.flatMap((value, i) => [`${i}`, value])],
    ...values.map((value) => ["XADD", "stream", "*", "f", value]),
  ]);
  for (const key of ["list", "set", "hash", "zset", "stream"]) {
    const bytes = await client.command("MEMORY", "USAGE", key);
    expect(bytes).toBeWithin(1_000_000, 1_060_000);
    expect(await client.command("MEMORY", "USAGE", key, "SAMPLES", "1")).toBe(bytes);
  }
});
