import { afterEach, expect, test } from "bun:test";
import { orThrow } from "../cluster/cluster.ts";
import { sleep, until } from "../harness.ts";
import { ask, fill, post, scanAll, sdkOf, urlOf, WITH_HTTP } from "./http_support.ts";
import { TestShards } from "./sharded.ts";

// Of two shards, the first has the key b, and the second a.
let all: TestShards;
afterEach(() => all.kill());

const get = (shard: number, path: string) => fetch(urlOf(all.node(shard)) + path);

/** Repeats each of the tasks while the slot of a moves back and forth. */
async function duringMoves(tasks: readonly ((round: number) => Promise<void>)[]): Promise<void> {
  let isMoving = true;
  const move = async () => {
    for (let i = 0; i < 8; i++) await all.move(1 - i % 2, i % 2, 12_000, 16_383);
  };
  await Promise.all([
    move().finally(() => isMoving = false),
    ...tasks.map(async (task) => {
      for (let round = 0; isMoving; round++) await task(round);
    }),
  ]);
}

test("while slots move, no request fails, overtakes another or misses a key", async () => {
  all = await TestShards.start(2, { nodes: 2, args: WITH_HTTP });
  const keys = await fill(all.node(0), 300);
  await duringMoves(all.nodes.flatMap((node, n) => {
    const redis = sdkOf(node);
    const db = { "Balsa-Database": "1" };
    return [async (round) => {
      const counters = [`{a}${n}`, `{b}${n}`];
      const commands = Array.from(
        { length: 40 },
        (_, i) => [i % 4 < 2 ? "INCR" : "GET", counters[i % 2]],
      );
      const { json } = await post(node, "/pipeline", commands, db);
      expect(json.map((each: { error?: string; result: string }) => each.error ?? +each.result))
        .toEqual(commands.map((_, i) => round * 10 + (i >> 2) + 1));
    }, async (round) => {
      const { json } = await post(node, "/multi-exec", [["INCR", `{a}t${n}`], ["PING"]], db);
      expect(json).toEqual([{ result: round + 1 }, { result: "PONG" }]);
    }, async () => {
      expect(await redis.dbsize()).toBe(300);
      expect((await redis.keys("*")).sort()).toEqual(keys);
      expect(await redis.mget(...keys)).toEqual(keys);
    }];
  }));
});

test("SCAN and FLUSHDB miss no key of slots that move meanwhile", async () => {
  all = await TestShards.start(2, { args: WITH_HTTP });
  const keys = await fill(all.node(0), 300);
  let moves = 0;
  const found = await scanAll(
    sdkOf(all.node(0)),
    () => all.move(1, 0, 16_000 - ++moves * 400, 16_399 - moves * 400),
  );
  expect([...new Set(found)]).toEqual(keys);
  expect(moves).toBeGreaterThan(1);
  for (let i = 0; i < 6; i++) {
    await fill(all.node(0), 100);
    await all.beginMove(i % 2, 1 - i % 2, 0, 4000);
    await sleep(i * 10);
    expect(await ask(all.node(0), "FLUSHDB")).toBe("OK");
    expect(await all.moveEnded(i % 2)).toMatchObject({ state: "success" });
    expect(await ask(all.node(1), "KEYS *")).toEqual([]);
  }
});

test("a shard that is down fails its own keys and the commands for all shards", async () => {
  all = await TestShards.start(2, { args: WITH_HTTP });
  const [node, other] = all.nodes;
  await ask(node, "SET a 0");
  other.signal("SIGSTOP");
  const lost = post(node, "/pipeline", [["INCR", "a"], ["GET", "a"], ["PING"], ["INCR", "a"]]);
  await until(
    async () => /balsa_shard_up\S+ 0/.test(await (await get(0, "/metrics")).text()),
    "the metric",
  );
  const codes = (await lost).json.map(({ error }: { error?: string }) => error?.split(" ")[0]);
  expect(codes).toEqual(["UNKNOWN", "CLUSTERDOWN", undefined, "CLUSTERDOWN"]);
  other.signal("SIGCONT");
  // The write with the unknown outcome runs at most once, and the refused one never.
  await until(async () => /^\d+$/.test(String(await ask(node, "GET a"))), "the shard's return");
  // For a moment, the shard cannot tell new writes from those that have waited in its sockets.
  let reply: unknown;
  await until(
    async () => !/^CLUSTERDOWN This node was/.test(`${reply = await ask(node, "INCR a")}`),
    "a write",
    10_000,
  );
  expect(reply).toBeOneOf([1, 2]);
  await ask(node, "TENANT ADD app");

  await other.kill9();
  expect(await ask(node, "SET b 1")).toBe("OK");
  expect(String(await ask(node, "TENANT LIST"))).toContain("missing-shards");
  for (
    const line of ["GET a", "MGET a b", "DBSIZE", "KEYS *", "SCAN 0", "FLUSHDB", "ACL SETUSER x"]
  ) {
    expect(await post(node, "/", line.split(" ")))
      .toEqual({ status: 503, json: { error: expect.stringMatching(/^CLUSTERDOWN/) } });
  }
  expect([await ask(node, "GET b"), await ask(node, "ACL USERS")]).toEqual(["1", ["default"]]);
  expect(await ask(node, "DEL a b")).toStartWith("UNKNOWN");
  expect((await get(0, "/ready")).status).toBe(200);
  other.start();
  await other.ready();
  expect(await ask(node, "DBSIZE")).toBe(1);
});

test("the change feed and SCAN, from one shard to two and back", async () => {
  all = await TestShards.separate(2, { args: WITH_HTTP });
  const keys = await fill(all.node(0), 100);
  const stream = await get(0, "/changes");
  await all.join();
  await all.spread();
  expect(await stream.text()).toMatch(/event: dropped\ndata: .*several shards/);
  const statuses = ["/changes", "/backup", "/ready", "/health"].map(async (path) =>
    (await get(1, path)).status
  );
  expect(await Promise.all(statuses)).toEqual([409, 409, 200, 200]);
  const during = await get(0, "/metrics");
  expect((await during.text()).match(/^balsa_shard_slots\S+ 8192$/gm)).toHaveLength(2);
  const [cursor] = await ask(all.node(0), "SCAN 0") as [string];

  await all.empty(1, 0);
  const { shards } = await (await get(0, "/shards")).json();
  orThrow(await all.node(0).command("RAFT.SHARD", "REMOVE", shards[1].id));
  const [, rest] = await ask(all.node(0), `SCAN ${cursor} COUNT 1000`) as [string, string[]];
  expect(rest.sort()).toEqual(keys);
  for (const { headers } of [stream, during]) {
    expect((await get(0, `/changes?since=${headers.get("balsa-index")}`)).status).toBe(410);
  }
  const again = await get(0, "/changes");
  expect(again.status).toBe(200);
  await again.body!.cancel();
  expect([await ask(all.node(0), "MSET a 1 b 2"), await ask(all.node(1), "DBSIZE")]).toEqual([
    "OK",
    102,
  ]);
  expect(await ask(all.node(0), "ACL SETUSER x")).toBe("OK");
  expect(await ask(all.node(1), "GET a")).toContain("was removed");
});
