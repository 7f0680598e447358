import { afterAll, afterEach, expect } from "bun:test";
import { cpSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { BACKLOG_MAX } from "../../../src/server/admission/session_order.ts";
import { testWhere, TURNS } from "../../machine.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { edit } from "../damage/support.ts";
import { cleanupAll, scratchDirectory, type Server, sleep, startBalsa, until } from "../harness.ts";
import { type Decoded, RespClient, type RespError } from "../resp_client.ts";
import { slowReads } from "./slow_reads.ts";
import { Generator } from "../../compat/generator.ts";
import { testSeed } from "../../seeds.ts";
import { ON_EVERY_FORM } from "../../released/workload.ts";

const IS_POSSIBLE = process.platform === "linux" && process.arch === "x64";
const test = testWhere(IS_POSSIBLE, "Linux on x86-64");
const STALL = join(scratchDirectory(), "stall");
const env = IS_POSSIBLE ? await slowReads({ readMs: 1, stall: STALL }) : {};

afterAll(cleanupAll);
afterEach(() => rmSync(STALL, { force: true }));

const times = <T>(count: number, each: (at: number) => T) =>
  Array.from({ length: count }, (_, at) => each(at));
/** Each of these values has its own page. */
const valueOf = (at: number) => `${at}`.padEnd(2500, ".");
const STRINGS = times(600, (at) => ["SET", `k${at}`, valueOf(at)]);
const element = (at: number) => `e${at}`.padEnd(100, ".");
const COLLECTIONS = [
  ["HSET", "hash", ...times(2000, (at) => [`f${at}`, element(at)]).flat()],
  ["SADD", "set", ...times(1000, element)],
  ["ZADD", "zset", ...times(1000, (at) => [`${at}`, element(at)]).flat()],
  ["RPUSH", "list", ...times(1000, element)],
  ["RPUSH", "queue", "job", "next job"],
  ["JSON.SET", "json", "$", JSON.stringify(times(1000, element))],
  ["BF.MADD", "bloom", ...times(5000, (at) => `${at}`)],
  ["ARSET", "array", "0", ...times(1000, element)],
  ["SETRANGE", "long", "1200000", "end"],
  ...times(500, (at) => ["XADD", "stream", `${at + 1}-0`, "f", element(at)]),
  ...times(300, (at) => ["VADD", "vectors", "VALUES", "2", `${at}`, "7", element(at)]),
];
const READS = [
  ["GET", "k300"],
  ["GET", "missing"],
  ["MGET", ...times(40, (at) => `k${310 + at}`)],
  ["HGETALL", "hash"],
  ["SMISMEMBER", "set", element(5), element(900), "none"],
  ["ZRANGE", "zset", "100", "700", "REV", "WITHSCORES"],
  ["LRANGE", "list", "0", "-1"],
  ["JSON.GET", "json", "$[990]"],
  ["BF.MEXISTS", "bloom", "17", "4000"],
  ["ARGET", "array", "500"],
  ["GETRANGE", "long", "1199999", "-1"],
  ["XRANGE", "stream", "100", "400"],
  ["VSIM", "vectors", "VALUES", "2", "1", "1", "COUNT", "1"],
  ["SCAN", "0", "COUNT", "200"],
  ["EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "k360"],
  ["WATCH", "k370", "k371"],
];

let seed: { data: string; replies: Decoded[] } | undefined;
/** A new copy of a data directory with these keys, and the replies to READS. */
async function seeded() {
  if (seed === undefined) {
    const data = join(scratchDirectory(), "data");
    const server = await startBalsa({ data });
    const client = await RespClient.open(server.port);
    await client.pipeline([...STRINGS, ...COLLECTIONS]);
    seed = { data, replies: await client.pipeline(READS) };
    await server.stop();
  }
  const data = join(scratchDirectory(), "data");
  cpSync(seed.data, data, { recursive: true });
  return { data, replies: seed.replies };
}

async function metric({ httpPort }: Server, name: string) {
  const text = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text();
  return Number(new RegExp(`^balsa_${name} (\\S+)`, "m").exec(text)![1]);
}

/** Reads keys until the node has noticed that its disk is slow. */
async function findSlow(client: RespClient) {
  for (let at = 0; at < 30; at++) expect(await client.command("GET", `k${at}`)).toBe(valueOf(at));
}

/** Sends a pipeline on a connection of its own. */
async function send({ port }: Server, ...commands: string[][]) {
  const client = await RespClient.open(port);
  const sent = { client, commands, isAnswered: false, replies: client.pipeline(commands) };
  sent.replies.then(() => sent.isAnswered = true, () => {});
  return sent;
}

const untilStalled = (count: number) =>
  until(() => statSync(STALL).size >= count, `${count} reads`);

for (const { runtime, isMissing, title } of TURNS) {
  const onRuntime = IS_POSSIBLE && isMissing ? test.skip : test;
  onRuntime(`cached keys are served while others wait for the disk: ${title}`, async () => {
    const { data, replies } = await seeded();
    const server = await startBalsa({ data, env, runtime, args: ["--request-timeout", "100s"] });
    const hot = await RespClient.open(server.port);
    await findSlow(hot);
    // These have their keys in the cache, and not their pages.
    await hot.command("EXISTS", "hash", "zset", "list");

    writeFileSync(STALL, "");
    const reads = await Promise.all(READS.map((read) => send(server, read)));
    const pipeline = await send(server, ["GET", "k400"], ["GET", "k1"], ["PING"], [
      "GET",
      "k401",
    ]);
    const writes = await send(
      server,
      ["APPEND", "k410", "a"],
      ["APPEND", "k3", "b"],
      ["APPEND", "k410", "c"],
      ["STRLEN", "k410"],
    );
    const pop = await send(server, ["BLPOP", "no queue", "queue", "0"]);
    const http = fetch(`http://127.0.0.1:${server.httpPort}/get/k402`);
    await untilStalled(3);
    expect(await hot.pipeline([["GET", "k2"], ["APPEND", "k2", "x"]])).toEqual([
      valueOf(2),
      2501,
    ]);
    const answered = [...reads, pipeline, writes, pop].filter(({ isAnswered }) => isAnswered);
    expect(answered.map(({ commands }) => commands)).toEqual([]);

    rmSync(STALL);
    expect(await writes.replies).toEqual([2501, 2501, 2502, 2502]);
    expect(await pop.replies).toEqual([["queue", "job"]]);
    expect(await pipeline.replies).toEqual([valueOf(400), valueOf(1), "PONG", valueOf(401)]);
    expect(await (await http).json()).toEqual({ result: valueOf(402) });
    for (const [at, read] of reads.entries()) expect(await read.replies).toEqual([replies[at]]);
    expect(await metric(server, "disk_read_wait_seconds_count")).toBeGreaterThan(READS.length);
    expect(await server.stop()).toMatchObject({ code: 0 });
  });
}

test("a command that waits for the disk times out, and its connection goes on", async () => {
  const server = await startBalsa({ ...await seeded(), env, args: ["--request-timeout", "1s"] });
  const client = await RespClient.open(server.port);
  await findSlow(client);
  writeFileSync(STALL, "");
  const gone = await send(server, ["GET", "k300"]);
  await untilStalled(1);
  gone.client.close();
  const writes = await send(server, ["APPEND", "k400", "x"], ["APPEND", "k1", "x"]);
  const search = await send(server, ["VSIM", "vectors", "ELE", element(1)]);
  const reads = await client.pipeline([["GET", "k400"], ["GET", "k1"]]);
  for (const reply of [...reads, ...await writes.replies, ...await search.replies]) {
    expect((reply as RespError).text).toStartWith("TRYAGAIN The disk");
  }
  expect(await client.command("GET", "k1")).toBe(valueOf(1));
  expect(await metric(server, "disk_read_wait_seconds_count")).toBeGreaterThan(1);
  rmSync(STALL);
  expect(await client.command("GET", "k400")).toBe(valueOf(400));
  expect(await server.stop()).toMatchObject({ code: 0 });
});

test("many long pipelines that wait for the disk are not all buffered", async () => {
  const server = await startBalsa({ ...await seeded(), env, args: ["--request-timeout", "100s"] });
  const hot = await RespClient.open(server.port);
  await findSlow(hot);
  writeFileSync(STALL, "");
  const sent = [];
  for (const command of [["STRLEN", "k400"], ["APPEND", "k401", ""], ["STRLEN", "k402"]]) {
    for (let n = 0; n < 2; n++) sent.push(await send(server, ...times(4000, () => command)));
  }
  const begun = async () => {
    const list = String(await hot.command("CLIENT", "LIST"));
    const counts = list.matchAll(/cmd=(?:strlen|append) .*avg-pipeline-len-sum=(\d+)/g);
    return [...counts].map(([, count]) => Number(count));
  };
  await until(async () => (await begun()).length === sent.length, "the pipelines");
  expect(await hot.pipeline(times(100, () => ["APPEND", "k1", ""]))).toEqual(Array(100).fill(2500));
  const total = (await begun()).reduce((sum, count) => sum + count);
  expect(total).toBeLessThan(BACKLOG_MAX + 200);
  rmSync(STALL);
  for (const { replies } of sent) expect(await replies).toEqual(Array(4000).fill(2500));
  await server.kill9();
});

test("keys on the disk expire without delaying a client", async () => {
  const { data } = await seeded();
  const first = await startBalsa({ data });
  const writer = await RespClient.open(first.port);
  const size = Number(await writer.command("DBSIZE"));
  await writer.pipeline(times(300, (at) => ["EXPIRE", `k${300 + at}`, "4"]));
  const dueMs = performance.now() + 4000;
  await first.stop();
  const server = await startBalsa({ data, env });
  const hot = await RespClient.open(server.port);
  await findSlow(hot);
  writeFileSync(STALL, "");
  await sleep(Math.max(0, dueMs + 200 - performance.now()));
  expect(await hot.pipeline([["SET", "k1", "x"], ["GET", "k1"]])).toEqual(["OK", "x"]);
  rmSync(STALL);
  await until(async () => await hot.command("DBSIZE") === size - 300, "the expiry");
  await server.kill9();
});

const DAMAGE = {
  "a bad checksum": (data: string) =>
    edit(data, "state.db", "UPDATE keys SET checksum = checksum + 1 WHERE key = 'k400'"),
  "a page of other bytes": (data: string) => {
    const path = join(data, "state.db");
    const file = readFileSync(path);
    const page = Math.floor(file.indexOf(valueOf(400)) / 4096);
    // It keeps the type of the page, so that a load goes on to its cells.
    writeFileSync(path, file.fill(0xa7, page * 4096 + 1, (page + 1) * 4096), { flag: "r+" });
  },
};

for (const [name, damage] of Object.entries(DAMAGE)) {
  test(`${name} behind a load stops the node, as it does on a fast disk`, async () => {
    const { data } = await seeded();
    const server = await startBalsa({ data, env, args: ["--verify-interval", "0"] });
    damage(data);
    await findSlow(await RespClient.open(server.port));
    writeFileSync(STALL, "");
    const read = await send(server, ["GET", "k400"]);
    await untilStalled(1);
    rmSync(STALL);
    await expect(read.replies).rejects.toThrow();
    expect(await server.exited).toMatchObject({ code: 1 });
    expect(server.output()).toMatch(/state\.db.* is (damaged|malformed).*balsa restore/);
  });
}

test("a replay loads its keys in parallel, and ends before the node listens", async () => {
  const { data } = await seeded();
  const first = await startBalsa({ data });
  const client = await RespClient.open(first.port);
  for (let at = 0; at < 30; at++) await client.command("APPEND", `k${at}`, "x");
  await client.pipeline([
    ...times(100, (at) => ["APPEND", `k${100 + at}`, "x"]),
    ["ZADD", "zset", "900.5", element(3)],
  ]);
  await first.kill9();

  const second = await startBalsa({ data, env });
  expect(await metric(second, "disk_loads_total")).toBeGreaterThan(50);
  const again = await RespClient.open(second.port);
  await again.command("CLIENT", "CONSISTENCY", "STALE");
  expect(await again.pipeline([["STRLEN", "k199"], ["ZRANK", "zset", element(3)]]))
    .toEqual([2501, 900]);
  await second.kill9();
});

test("a follower whose reads hang stays in the cluster, and then catches up", async () => {
  const cluster = await TestCluster.start({ env });
  const leader = await cluster.leader();
  const writer = await RespClient.open(leader.port);
  await writer.pipeline(STRINGS);
  const [follower] = await cluster.followers();
  await until(async () => await follower.command("EXISTS", "k599") === 1, "the keys");
  await follower.stop();
  follower.start();
  await until(async () => await follower.command("PING").catch(() => {}) === "PONG", "its start");
  const reader = await RespClient.open(follower.port);
  await findSlow(reader);
  await reader.command("CLIENT", "CONSISTENCY", "STALE");

  writeFileSync(STALL, "");
  await writer.pipeline(times(100, (at) => ["APPEND", `k${100 + at}`, "x"]));
  await untilStalled(1);
  await writer.command("SET", "last", "1");
  expect(await writer.command("WAIT", "2", "0")).toBe(2);
  expect(await reader.command("GET", "k1")).toBe(valueOf(1));
  rmSync(STALL);
  expect(await follower.command("STRLEN", "k199")).toBe(2501);
  await cluster.kill();
});

test("a write that waits for the disk obeys CLIENT PAUSE and WATCH", async () => {
  const server = await startBalsa({ data: (await seeded()).data, env });
  const hot = await RespClient.open(server.port);
  await findSlow(hot);
  writeFileSync(STALL, "");
  const write = await send(server, ["APPEND", "k410", "a"]);
  await untilStalled(1);
  await hot.command("CLIENT", "PAUSE", "60000", "WRITE");
  rmSync(STALL);
  await sleep(200);
  expect([await hot.command("STRLEN", "k410"), write.isAnswered]).toEqual([2500, false]);
  await hot.command("CLIENT", "UNPAUSE");
  expect(await write.replies).toEqual([2501]);

  await write.client.command("WATCH", "absent");
  writeFileSync(STALL, "");
  const exec = write.client.pipeline([["MULTI"], ["APPEND", "k500", "a"], ["GET", "k1"], ["EXEC"]]);
  await untilStalled(1);
  const changed = hot.pipeline([["SET", "absent", "1"], ["DEL", "absent"], ["SET", "k1", "later"]]);
  await sleep(200);
  rmSync(STALL);
  await changed;
  // The transaction comes before these changes.
  expect((await exec)[3]).toEqual([2501, valueOf(1)]);
});

test("no random command stops a node whose reads are slow", async () => {
  const seed = testSeed(5);
  const cluster = await TestCluster.start({ env });
  const [leader, cold] = await cluster.leaderFirst();
  await (await cold.client()).pipeline(STRINGS);
  const generator = new Generator(seed, ON_EVERY_FORM, Date.now());
  const names = ["full", "as", "counts", "exec", "evict", "piece", "release", "settings"].map((
    name,
  ) => `\0${name}`);
  const odd = () =>
    generator.pick([...names, "IDEMPOTENT", "Infinity", "1e99", "-1", "write", "GET"]);
  const next = (at: number) => {
    const argv = generator.chance(25)
      ? [generator.pick(names), ...times(at % 5, odd)]
      : [...generator.next()];
    const sent = generator.chance(50) ? ["IDEMPOTENT", `${at}`, "1", ...argv] : argv;
    return generator.chance(20) ? [["MULTI"], sent, ["EXEC"]] : [sent];
  };
  for (const node of [leader, cold, leader, cold]) {
    // This empties the cache.
    expect(await cold.command("DEBUG", "RELOAD")).toBe("OK");
    await findSlow(await cold.client());
    await (await node.client()).pipeline([["SELECT", "1"], ...times(400, next).flat(), [
      "SELECT",
      "0",
    ]]);
    await cluster.converged();
    expect([seed, cluster.nodes.every(({ isRunning }) => isRunning)]).toEqual([seed, true]);
  }
  expect((await cold.info("stats"))!.total_command_defects).toBe("0");
  await cluster.kill();
});
