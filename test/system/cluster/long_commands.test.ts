import { afterAll, expect, test } from "bun:test";
import { cleanupAll, DEFAULT_RUNTIME, sleep, until } from "../harness.ts";
import { metricOf, startProxy } from "../proxy/harness.ts";
import { RespClient } from "../resp_client.ts";
import { TestCluster } from "./cluster.ts";

const LONG = 120_000;
const SUBSCRIBERS = 5000;

afterAll(cleanupAll);

const LOOP = "local n = 0 for i = 1, tonumber(ARGV[1]) do n = n + math.sin(i) end return 1";

/** The size of each collection, more than is loaded into memory for use. */
const ELEMENTS = 20_000;

test("small writes complete while other commands copy and store large collections", async () => {
  const cluster = await TestCluster.start({ runtimes: [DEFAULT_RUNTIME, DEFAULT_RUNTIME, "deno"] });
  const { port } = await cluster.leader();
  const [large, small] = [await RespClient.open(port), await RespClient.open(port)];
  const all = <T>(each: (n: number) => T) => Array.from({ length: ELEMENTS }, (_, n) => each(n));
  expect(await large.command("RPUSH", "list", ...all(String))).toBe(ELEMENTS);
  expect(await large.command("SADD", "set", ...all((n) => `a${n}`))).toBe(ELEMENTS);
  const fields = all((n) => [`f${n}`, `v${n}`]).flat();
  expect(await large.command("HSET", "hash", ...fields)).toBe(ELEMENTS);
  const scored = all((n) => [String(n % 100), `b${n}`]).flat();
  expect(await large.command("ZADD", "zset", ...scored)).toBe(ELEMENTS);
  let isOver = false;
  const replies = new Map<unknown, number>();
  const beside = (async () => {
    while (!isOver) {
      const reply = await small.command("SET", "small", "value");
      replies.set(reply, (replies.get(reply) ?? 0) + 1);
    }
  })();
  const dump = await large.command("DUMP", "hash") as string;
  for (
    const [reply, ...argv] of [
      [1, "COPY", "list", "list:copy"],
      [1, "COPY", "set", "set:copy"],
      [1, "COPY", "hash", "hash:copy"],
      [1, "COPY", "zset", "zset:copy"],
      [ELEMENTS, "SORT", "list", "STORE", "list:sorted"],
      [2 * ELEMENTS, "SUNIONSTORE", "set:union", "set", "set:copy", "list:members"],
      [2 * ELEMENTS, "ZUNIONSTORE", "zset:union", "2", "set", "zset"],
      ["OK", "RESTORE", "hash:restored", "0", dump],
      ["OK", "RENAME", "list", "list:renamed"],
      [2, "DEL", "list:renamed", "set:copy"],
    ] as const
  ) {
    if (argv[0] === "SUNIONSTORE") await large.command("SADD", "list:members", ...all(String));
    expect([argv[0], await large.command(...argv)]).toEqual([argv[0], reply]);
  }
  isOver = true;
  await beside;
  expect([...replies.keys()]).toEqual(["OK"]);
  expect(await large.command("HLEN", "hash:restored")).toBe(ELEMENTS);
  for (const client of [large, small]) client.close();
  // Rows of deleted collections leave the disks later, at other times on each node.
  expect(await cluster.converged(LONG)).not.toBe("");
  await cluster.stop();
}, LONG);

test("a burst of thousands of subscribers through a proxy deposes no leader", async () => {
  const cluster = await TestCluster.start();
  const leader = await cluster.leader();
  const proxy = await startProxy(cluster.nodes.map(({ port }) => port));
  const clients: RespClient[] = [];
  while (clients.length < SUBSCRIBERS) clients.push(await RespClient.open(proxy.port));
  const before = await leader.info();
  const replies = Promise.all(clients.map((client) => client.command("SUBSCRIBE", "news")));
  expect(new Set((await replies).map(String))).toEqual(new Set(["subscribe,news,1"]));
  expect(await leader.command("PUBLISH", "news", "hello")).toBe(SUBSCRIBERS);
  for (const client of clients) client.close();
  await until(async () => await leader.command("PUBLISH", "news", "") === 0, "their end");
  const after = await leader.info();
  expect([after?.raft_role, after?.raft_term]).toEqual(["leader", before?.raft_term]);
  await cluster.stop();
}, LONG);

test("a leader goes on serving proxies while its followers take longer for a write", async () => {
  const cluster = await TestCluster.start();
  const [leader, followers] = [await cluster.leader(), await cluster.followers()];
  const proxy = await startProxy(cluster.nodes.map(({ port }) => port));
  await until(async () => await metricOf(proxy, "serving_nodes") === 3, "the proxy");
  let rounds = 2e6;
  for (let pass = 0; pass < 2; pass++) {
    const startMs = performance.now();
    await leader.command("EVAL_RO", LOOP, "0", `${rounds}`);
    rounds = Math.ceil(rounds * 700 / (performance.now() - startMs));
  }
  let isOver = false;
  // The followers run for a fifth of the time.
  const throttled = followers.map(async ({ pid }) => {
    for (; !isOver; await sleep(20)) {
      process.kill(pid, "SIGSTOP");
      await sleep(80);
      process.kill(pid, "SIGCONT");
    }
  });
  expect(await leader.command("EVAL", `redis.call('SET', 'k', 'v') ${LOOP}`, "0", `${rounds}`))
    .toBe(1);
  const reads = Promise.all(followers.map((follower) => follower.command("GET", "k")))
    .finally(() => isOver = true);
  const pages = new Set<string>();
  for (; !isOver; await sleep(50)) {
    pages.add(await (await fetch(`http://127.0.0.1:${proxy.httpPort}/health`)).text());
  }
  await Promise.all(throttled);
  expect(await reads).toEqual(["v", "v"]);
  expect([...pages].filter((page) => page.includes(`:${leader.port}: it has no leader`))).toEqual(
    [],
  );
  await cluster.stop();
}, LONG);
