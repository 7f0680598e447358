/** Tenants of one node follow real servers, and are followed by them, each for itself. */

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { runBalsa } from "../../cli/run_balsa.ts";
import {
  cleanupAll,
  runToEnd,
  scratchDirectory,
  type Server,
  sleep,
  startBalsa,
  startRedis,
  until,
} from "../harness.ts";
import { encodeCommand, type RespClient } from "../resp_client.ts";
import { ADMIN, PROTECTED, succeeds } from "../tenants/cli_support.ts";
import { expectReplies, issue, library, login, run } from "../tenants/logins.ts";
import { AT_ONCE, caughtUp, connect, contentsOf, infoOf } from "./contents.ts";
import { PEERS, REDIS_7 } from "./peers.ts";

setDefaultTimeout(300_000);

let balsa: Server;
let admin: RespClient;
beforeAll(async () => {
  balsa = await startBalsa({ args: PROTECTED });
  admin = await login(balsa.port, ADMIN);
});
afterAll(cleanupAll);

/** Adds a tenant. `client` has its password, and `operator` is an administrator who has entered it. */
async function addTenant(name: string, limits = "") {
  const { port } = balsa;
  const password = await issue(admin, `add ${name} ${limits}`.trim());
  const [client, operator] = await Promise.all([login(port, password), login(port, ADMIN)]);
  await run(operator, `tenant use ${name}`);
  const follow = async (source: Server) =>
    expect(await run(operator, `replicaof 127.0.0.1 ${source.port}`)).toBe("OK");
  return { port, password, client, operator, follow };
}

async function replicaOf({ password }: { password: string }, peer = REDIS_7): Promise<Server> {
  return await peer.start(["--replicaof", `127.0.0.1 ${balsa.port}`, "--masterauth", password]);
}

function untilReply(client: RespClient, line: string, reply: unknown): Promise<void> {
  return until(async () => await run(client, line) === reply, `${line} gives ${reply}`);
}

for (const peer of PEERS) {
  peer.describe(peer.name, () => {
    test("a tenant moves in and back, and the others notice nothing", async () => {
      const name = `shop-${peer.name}`;
      const redis = await peer.start(["--requirepass", "sesame"]);
      const source = { port: redis.port, password: "sesame" };
      const shop = await addTenant(name, "max-work 1 max-rate 1000");
      const other = await addTenant(`other-${peer.name}`);
      const from = await connect(source);
      const items = Array.from({ length: 20_000 }, (_, i) => `item ${i}`);
      await run(from, "sadd set", ...items);
      await run(from, "function load", library("source"));
      await expectReplies(from, [["set k 0", "OK"], ["select 9", "OK"], ["set k 9", "OK"]]);
      for (const client of [shop.client, other.client, admin]) {
        await run(client, "function load replace", library("own"));
        await run(client, "set own 1");
      }
      const [ended, waiting, listener] = await Promise.all([shop, other, shop].map(connect));
      const pops = [ended, waiting].map((client) => run(client, "blpop queue 0"));
      await run(listener, "subscribe news");

      const cli = ["cli", "-p", String(balsa.port), "-a", ADMIN, "--tenant", name];
      const inShop = (line: string) => succeeds(runBalsa([...cli, ...line.split(" ")]));
      await inShop("CONFIG SET masterauth sesame");
      await inShop(`REPLICAOF 127.0.0.1 ${redis.port}`);
      expect(await pops[0]).toMatch(/^UNBLOCKED/);
      await caughtUp(source, shop);
      // This command needs more than the tenant's max-work.
      await run(from, "sadd set", ...items);
      await run(from, "swapdb 9 3");
      await run(from, "publish news hello");
      await caughtUp(source, shop);
      expect(await listener.read()).toEqual(["message", "news", "hello"]);
      await expectReplies(shop.client, [["set a 1", /^READONLY/], ["del none", /^READONLY/], [
        "get own",
        null,
      ]]);
      await run(admin, `tenant set ${name} max-work 300`);
      expect(await run(shop.client, "fcall_ro f 0")).toMatch(/Can not execute a script with write/);
      expect(await contentsOf(shop)).toEqual(await contentsOf(source));
      expect(await run(shop.client, "role")).toMatchObject({ 0: "slave", 2: redis.port });
      for (const client of [other.client, admin]) {
        await expectReplies(client, [["incr own", 2], ["dbsize", 1], ["fcall f 0", "own"]]);
        expect(await run(client, "role")).toMatchObject({ 0: "master" });
        expect(await run(client, "info")).not.toContain("master_port");
        expect(String(await run(client, "config get *"))).not.toContain("sesame");
      }
      await run(other.client, "rpush queue job");
      expect(await pops[1]).toEqual(["queue", "job"]);

      await inShop("REPLICAOF NO ONE");
      await expectReplies(shop.client, [["set a 1", "OK"], ["fcall f 0", "source"]]);

      // The way back: the former source follows the tenant.
      await run(from, "config set masterauth", shop.password);
      await run(from, `replicaof 127.0.0.1 ${balsa.port}`);
      await caughtUp(shop, source);
      await run(from, "subscribe news");
      await run(other.client, "publish news secret");
      await run(other.client, "flushall");
      await run(admin, "flushall");
      for (
        const line of [
          "spop set 5",
          "select 4",
          "set b 2 px 900000",
          "swapdb 4 5",
          "incr n",
          "move n 6",
          "set gone 1 px 1",
          "publish news back",
        ]
      ) {
        await run(shop.client, line);
      }
      expect(await from.read()).toEqual(["message", "news", "back"]);
      await untilReply(shop.client, "dbsize", 0);
      expect(await run(shop.client, "wait 1 10000")).toBe(1);
      await caughtUp(shop, source);
      expect(await contentsOf(source, 16, 1e4)).toEqual(await contentsOf(shop, 16, 1e4));
      expect(await infoOf(shop)).toMatchObject({ connected_slaves: "1" });
      for (const endpoint of [other, { port: balsa.port, password: ADMIN }]) {
        expect(await infoOf(endpoint)).toMatchObject({
          connected_slaves: "0",
          repl_backlog_active: "0",
        });
      }

      // Cutting back pauses this tenant alone.
      await inShop("CLIENT PAUSE 60000 WRITE");
      const paused = run(shop.client, "incr late");
      for (const client of [other.client, admin]) expect(await run(client, "set k 1")).toBe("OK");
      await caughtUp(shop, source);
      await expectReplies(await connect(source), [["replicaof no one", "OK"], ["select 4", "OK"], [
        "incr late",
        1,
      ]]);
      await inShop("CLIENT UNPAUSE");
      expect(await paused).toBe(1);
      await run(admin, "flushall");
      await redis.stop();
    });
  });
}

REDIS_7.describe("with redis-server", () => {
  test("only an administrator starts or ends it, and sees its settings", async () => {
    const { client, operator } = await addTenant("guarded");
    await run(admin, "config set masterauth of-default");
    await expectReplies(operator, [
      ["config get masterauth", ["masterauth", ""]],
      ["config set primaryauth sesame masteruser mover", "OK"],
      ["config get masterauth", ["masterauth", "sesame"]],
      ["config set requirepass x", /^NOPERM/],
    ]);
    await expectReplies(client, [
      [`replicaof 127.0.0.1 ${balsa.port}`, /^NOPERM/],
      ["slaveof no one", /^NOPERM/],
      ["client pause 1", /^NOPERM/],
      ["config set masterauth sesame", /^NOPERM/],
      ["config set tls-replication no", /^NOPERM/],
      ["config get master*", []],
    ]);
    await expectReplies(admin, [
      ["config get masterauth", ["masterauth", "of-default"]],
      ["config set masterauth ", "OK"],
      ["acl setuser helper on >pw ~* &* +@all -replicaof -config", "OK"],
    ]);
    const helper = await login(balsa.port, ADMIN);
    await expectReplies(helper, [
      ["auth helper pw", "OK"],
      ["tenant use guarded", "OK"],
      ["config get master*", []],
      [`replicaof 127.0.0.1 ${balsa.port}`, /^NOPERM/],
    ]);
    const reader = await login(balsa.port, await issue(admin, "rotate guarded readonly"));
    expect(await run(reader, "psync ? -1")).toMatch(/^NOPERM/);
  });

  test.each(["default", "named"])(
    "while the %s tenant follows, only the others expire and evict",
    async (kind) => {
      const redis = await startRedis([...AT_ONCE, "--enable-debug-command", "yes"]);
      const from = await connect(redis.port);
      const limits = "maxmemory 100kb maxmemory-policy allkeys-random";
      const other = await addTenant(`beside-${kind}`, limits);
      const named = await addTenant(`follower-${kind}`, limits);
      const follower = kind === "named"
        ? named
        : { port: balsa.port, password: ADMIN, operator: admin };
      await run(follower.operator, `replicaof 127.0.0.1 ${redis.port}`);
      await caughtUp(redis.port, follower);
      const large = Array.from({ length: 300 }, (_, i) => ["SET", `large ${i}`, "x".repeat(1000)]);
      await from.pipeline([
        ["DEBUG", "SET-ACTIVE-EXPIRE", "0"],
        ["SET", "brief", "1", "PX", "50"],
        ...large,
      ]);
      await caughtUp(redis.port, follower);
      await run(other.client, "set brief 1 px 100");
      await untilReply(other.client, "dbsize", 0);
      for (const argv of large) expect(await other.client.command(...argv)).toBe("OK");
      expect(await run(other.client, "dbsize")).toBeLessThan(100);
      await expectReplies(follower.operator, [["get brief", null], ["dbsize", 301]]);
      // The expired key that stays causes no entries.
      const { raft_last_index: before } = await infoOf(
        { port: balsa.port, password: ADMIN },
        "raft",
      );
      await sleep(300);
      const { raft_last_index: after } = await infoOf(
        { port: balsa.port, password: ADMIN },
        "raft",
      );
      expect(Number(after) - Number(before)).toBeLessThan(5);

      await run(follower.operator, "replicaof no one");
      const keysMax = kind === "named" ? 100 : 300;
      await until(
        async () => Number(await run(follower.operator, "dbsize")) <= keysMax,
        "deletions",
      );
      await run(follower.operator, "flushall");
      await redis.stop();
    },
  );

  test("the end of one full sync leaves another tenant's incomplete one alone", async () => {
    const [slow, fast] = await Promise.all([
      REDIS_7.start(["--rdb-key-save-delay", "2000", "--rdbcompression", "no"]),
      REDIS_7.start(),
    ]);
    const keys = Array.from({ length: 1500 }, (_, i) => ["SET", `key ${i}`, "x".repeat(2000)]);
    await (await connect(slow.port)).pipeline(keys);
    await run(await connect(fast.port), "set fast 1");
    const [a, b, removed] = [
      await addTenant("slow"),
      await addTenant("fast"),
      await addTenant("removed"),
    ];
    await a.follow(slow);
    await until(async () => (await infoOf(a)).master_link_state === "sync", "the full sync");
    await sleep(1000);
    await b.follow(fast);
    await removed.follow(fast);
    await caughtUp(fast.port, b);
    await run(b.operator, "replicaof no one");
    await run(admin, "tenant remove removed");
    expect(await run(a.client, "dbsize")).toBe(0);
    expect(String(await run(admin, "raft.cluster status"))).toContain("to tenant 'slow'");
    await caughtUp(slow.port, a);
    expect(await contentsOf(a)).toEqual(await contentsOf(slow.port));
    expect([...(await contentsOf(b)).keys()]).toEqual(["0 fast"]);
    await run(admin, "tenant remove slow");
    await Promise.all([slow.stop(), fast.stop()]);
  });

  test("a removal ends both directions, and the replica keeps its data", async () => {
    const [redis, tenant] = await Promise.all([REDIS_7.start(), addTenant("chained")]);
    await addTenant("target");
    await run(await connect(redis.port), "set k v");
    await tenant.follow(redis);
    await caughtUp(redis.port, tenant);
    const replica = await replicaOf(tenant);
    await caughtUp(tenant, replica.port);
    await expectReplies(admin, [
      ["tenant replace target chained", /follows another server/],
      ["tenant remove chained", "OK"],
    ]);
    await until(
      async () => (await infoOf(redis.port)).connected_slaves === "0",
      "the source is left",
    );
    await until(async () => (await infoOf(replica.port)).master_link_status === "down", "the end");
    expect(await run(await connect(replica.port), "get k")).toBe("v");
    const again = await addTenant("chained");
    await expectReplies(again.client, [["dbsize", 0], ["set k 1", "OK"]]);
    expect(balsa.output()).not.toContain("replication has stopped");
    await Promise.all([redis.stop(), replica.stop()]);
  });

  test("a command that fails stops only its tenant", async () => {
    const [redis, failing, healthy] = [
      await REDIS_7.start(),
      await addTenant("failing"),
      await addTenant("healthy"),
    ];
    const [from, large] = [await connect(redis.port), await REDIS_7.start(["--databases", "32"])];
    await healthy.follow(redis);
    await failing.follow(large);
    await caughtUp(large.port, failing);
    // A named tenant has only 16 databases.
    await expectReplies(await connect(large.port), [["set k 1", "OK"], ["move k 20", 1]]);
    await until(async () => (await infoOf(failing)).master_link_state === "stopped", "the stop");
    await run(from, "set k 2");
    await caughtUp(redis.port, healthy);
    await expectReplies(healthy.client, [["get k", "2"], ["set k 3", /^READONLY/]]);
    expect(await run(failing.client, "set k 3")).toMatch(/^READONLY/);
    for (const name of ["failing", "healthy"]) await run(admin, `tenant remove ${name}`);
    await Promise.all([redis.stop(), large.stop()]);
  });

  test("a tenant follows another Balsa tenant, and its searches hide expired keys", async () => {
    const [from, to] = [await addTenant("old"), await addTenant("new")];
    await run(to.client, "ft.create index schema t text");
    await run(from.client, "hset a t word");
    await run(from.client, "hset b t word");
    await run(from.client, "pexpire b 3000");
    await run(to.operator, "config set masterauth", from.password);
    await to.follow(balsa);
    await caughtUp(from, to);
    // Without its link, the tenant gets no deletion.
    await issue(admin, "rotate old");
    await untilReply(to.client, "exists b", 0);
    await expectReplies(to.client, [["dbsize", 2], ["ft.search index word nocontent", [1, "a"]]]);
    await run(admin, "tenant remove new");
  });

  test("a stream ends with the password that has started it", async () => {
    const [tenant, other] = [await addTenant("rotated"), await addTenant("next")];
    await tenant.client.send(encodeCommand(["SYNC"]));
    await until(() => tenant.client.unread.includes("REDIS"), "the file");
    await tenant.client.send(encodeCommand(["AUTH", other.password]));
    await issue(admin, "rotate rotated");
    await tenant.client.whenClosed();
  });

  test("redis-cli --rdb gets the tenant alone", async () => {
    const { password, client } = await addTenant("dumped");
    await run(client, "set of-tenant 1");
    await run(admin, "set of-default 1");
    const path = join(scratchDirectory(), "dump.rdb");
    const words = ["redis-cli", "-p", String(balsa.port), "-a", password, "--rdb", path];
    expect(await runToEnd(words)).toMatchObject({ code: 0 });
    expect(readFileSync(path, "latin1").match(/of-[a-z]{6}/g)).toEqual(["of-tenant"]);
  });
});
