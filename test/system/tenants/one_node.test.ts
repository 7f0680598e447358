import { afterAll, beforeAll, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { expectReplies, issue, library, login, run } from "./logins.ts";

afterAll(cleanupAll);

const ENDLESS = "while true do end";
let server: Server;
let admin: RespClient;

beforeAll(async () => {
  server = await startBalsa();
  admin = await RespClient.open(server.port);
});

async function added(line: string): Promise<RespClient> {
  return await login(server.port, await issue(admin, `add ${line}`));
}

test("each form of AUTH and HELLO selects the tenant, and RESET leaves it", async () => {
  const password = await issue(admin, "add forms");
  await run(await login(server.port, password), "set k own");
  await run(admin, "set k default");
  for (const line of ["auth", "auth forms", "auth default", "hello 3 auth default"]) {
    const client = await RespClient.open(server.port);
    await run(client, line, password);
    await expectReplies(client, [["get k", "own"], ["reset", "RESET"], ["get k", "default"]]);
  }
  // The default user of this node accepts any other password.
  await expectReplies(await RespClient.open(server.port), [
    [`auth another ${password}`, /^WRONGPASS/],
    [`auth default balsa_${"0".repeat(40)}`, /^WRONGPASS/],
    ["multi", "OK"],
    [`auth ${password}`, /not allowed inside a transaction/],
    ["discard", "OK"],
    ["tenant use forms", "OK"],
    ["get k", "own"],
    ["tenant list", /^NOPERM/],
  ]);
  await run(admin, "raft.snapshot");
  const files = readdirSync(server.data).filter((name) => name.includes(".db"));
  const stored = files.map((name) => readFileSync(join(server.data, name), "latin1")).join();
  expect([stored.includes("forms"), stored.includes(password)]).toEqual([true, false]);
});

test("a wrong password does not move a client to a default tenant without password", async () => {
  await expectReplies(await added("typo"), [
    ["set k own", "OK"],
    ["auth wrong", /^WRONGPASS/],
    ["auth default wrong", /^WRONGPASS/],
    ["get k", "own"],
  ]);
});

test("CONFIG GET shows the length of the slow log that is in effect", async () => {
  await expectReplies(await added("slow"), [
    ["config set slowlog-max-len 1000", "OK"],
    ["config get slowlog-max-len", ["slowlog-max-len", "128"]],
  ]);
});

test("bad input is refused, and changes nothing", async () => {
  await issue(admin, "add taken");
  const before = await run(admin, "tenant list");
  await expectReplies(admin, [
    ["tenant add taken", /already exists/],
    ["tenant add default", /name has 1 to 64/],
    ["tenant remove #1", /name has 1 to 64/],
    ["tenant add x maxmemory", /has no value/],
    ["tenant set taken max-rate 1 maxmemory much", /Invalid maxmemory/],
    ["tenant set taken colour red", /no parameter 'colour': use maxmemory/],
    ["tenant rotate nobody", /No such tenant/],
    ["tenant replace taken taken", /itself/],
    ["tenant replace taken nobody", /No such tenant/],
    ["tenant list", before],
  ]);
});

test("a user who is limited to some keys or databases cannot administer tenants", async () => {
  for (const rules of ["~app:*", "~* db=0"]) {
    await run(admin, `acl setuser app reset on >pw +@all ${rules}`);
    await expectReplies(await RespClient.open(server.port), [
      ["auth app pw", "OK"],
      ["tenant use taken", /^NOPERM/],
      ["tenant rotate taken", /^NOPERM/],
    ]);
  }
});

test("a rotation can overlap, and a revoked password ends its connections", async () => {
  const first = await issue(admin, "add rotated");
  const old = await login(server.port, first);
  const current = await login(server.port, await issue(admin, "rotate rotated keep"));
  const reader = await login(server.port, await issue(admin, "rotate rotated readonly"));
  expect(await run(old, "set k v")).toBe("OK");
  expect(await run(admin, "tenant revoke rotated old")).toBe(1);
  await old.whenClosed();
  await expectReplies(current, [[`auth ${first}`, /^WRONGPASS/], ["get k", "v"]]);
  await issue(admin, "rotate rotated");
  await current.whenClosed();
  await expectReplies(reader, [
    ["get k", "v"],
    ["sort none", []],
    ["eval_ro return(redis.call('get','k')) 0", "v"],
    ["eval_ro redis.call('publish','c','m') 0", /not allowed from read-only/],
    ...["del k", "sort none store k", "eval return 0", "publish c m", "script flush"]
      .map((line): [string, RegExp] => [line, /^NOPERM A read-only password/]),
  ]);
});

test("a tenant has its own settings, notifications, tracking, monitor and slow log", async () => {
  const password = await issue(admin, "add own");
  const [client, subscriber, tracker, monitor] = await Promise.all(
    [0, 1, 2, 3].map(() => login(server.port, password)),
  );
  await expectReplies(client, [
    ["config set notify-keyspace-events KA slowlog-log-slower-than 0", "OK"],
    ["config set timeout 0", "OK"],
    ["config set timeout 1", /^NOPERM/],
    ["config get requirepass dir", []],
    ["select 16", /out of range/],
    ["select 15", "OK"],
  ]);
  await run(subscriber, "psubscribe *");
  await tracker.pipeline([["hello", "3"], ["client", "tracking", "on"], ["get", "k"]]);
  await run(monitor, "monitor");
  await run(admin, "set k other");
  await run(client, "set k v");
  expect(await subscriber.read()).toEqual(["pmessage", "*", "__keyspace@15__:k", "set"]);
  expect(await tracker.read()).toEqual(["invalidate", ["k"]]);
  expect(await monitor.read()).toMatch(/\[15 .*"set" "k" "v"/);
  expect(JSON.stringify(await run(client, "slowlog get 1"))).toContain('["set","k","v"]');
  expect(await run(client, "info keyspace")).toMatch(/^# Keyspace\r\ndb15:keys=1,.*\r\n$/);
  expect(await run(admin, "config get notify-keyspace-events")).toContain("");
});

test("each limit refuses with its name", async () => {
  const password = await issue(admin, "add small maxclients 1 max-indexes 1 maxmemory 10kb");
  const client = await login(server.port, password);
  const second = await RespClient.open(server.port);
  expect(await run(second, "auth", password)).toMatch(/tenant 'small' has maxclients 1/);
  await second.whenClosed();
  await expectReplies(client, [
    ["ft.create a schema f text", "OK"],
    ["ft.create b schema f text", /tenant 'small' has max-indexes 1/],
    [`append k ${"x".repeat(20_000)}`, 20_000],
    ["set more x", /^OOM .*tenant 'small' has maxmemory 10240/],
    ["del k", 1],
    ["set more x", "OK"],
  ]);
  await run(admin, "tenant set small max-rate 5");
  const replies = (await client.pipeline(Array(50).fill(["get", "more"]))).map(textOf);
  expect(replies.slice(0, 5)).toEqual(Array(5).fill("x"));
  expect(replies.join()).toMatch(/BUSY .*tenant 'small' has max-rate 5/);
  await until(async () => await run(client, "get more") === "x", "the rate allows more");
  await run(client, "quit");
  await client.whenClosed();
  await login(server.port, password);
});

test("a tenant evicts by its own policy, and only its own keys", async () => {
  const cache = await added("cache maxmemory 200kb maxmemory-policy allkeys-lru");
  const other = await added("other maxmemory 200kb maxmemory-policy allkeys-lru");
  const sets = (count: number) =>
    Array.from({ length: count }, (_, i) => ["set", `k${i}`, "x".repeat(1000)]);
  await other.pipeline(sets(100));
  expect(new Set(await cache.pipeline(sets(2000)))).toEqual(new Set(["OK"]));
  expect(await run(cache, "dbsize")).toBeWithin(50, 200);
  expect(await run(cache, "info stats")).toMatch(/evicted_keys:1\d{3}/);
  expect(await run(other, "dbsize")).toBe(100);
});

test("max-work limits a script, a command, a transaction and a pipeline", async () => {
  const client = await added("busy max-work 2");
  const limit = /tenant 'busy' has max-work 2/;
  await run(client, "mset a", "a".repeat(2000), "b", "b".repeat(2000));
  await expectReplies(client, [
    ["lcs a b", limit],
    ["eval redis.call('set','undone',1)redis.call('lcs','a','b') 0", limit],
    ["exists undone", 0],
  ]);
  expect(await run(client, "function load", `#!lua name=x\n${ENDLESS}`)).toMatch(limit);
  for (const name of ["eval", "eval_ro"]) {
    const scripts = Array(20).fill([name, ENDLESS, "0"]);
    const replies = (await client.pipeline(scripts)).map(textOf);
    for (const reply of replies) expect(reply).toMatch(limit);
    const exec = await client.pipeline([["multi"], ...scripts, ["exec"]]);
    const whole = JSON.stringify(exec.at(-1)).match(/stopped after [1-9]/g);
    expect(whole?.length).toBeWithin(1, 3);
  }
  await run(admin, "tenant set busy max-work 1000");
  expect(await run(client, "lcs a b")).toBe("");
});

test("a flood on many connections does not starve another tenant", async () => {
  const password = await issue(admin, "add flood");
  const victim = await added("victim");
  const clients = await Promise.all(Array.from({ length: 20 }, () => login(server.port, password)));
  const script = ["eval", "for i = 1, 1e5 do end", "0"];
  await clients[0].pipeline(Array(50).fill(script));
  let isOver = false;
  const flood = Promise.all(clients.map((client) => client.pipeline(Array(100).fill(script))))
    .finally(() => isOver = true);
  let turns = 0;
  while (!isOver) turns = Number(await run(victim, "incr turns"));
  expect(new Set((await flood).flat())).toEqual(new Set([null]));
  expect(turns).toBeGreaterThan(20);
});

test("REPLACE and REMOVE end the connections, and leave nothing for a tenant of the same name", async () => {
  const password = await issue(admin, "add shop");
  const [old, copy] = [await login(server.port, password), await added("copy")];
  await run(old, "set old 1");
  await run(copy, "function load", library("copied"));
  const once = "idempotent once 60000 hincrby h f 1";
  await expectReplies(copy, [["ft.create i schema f text", "OK"], [once, 1]]);
  expect(await run(admin, "tenant replace shop copy")).toBe("OK");
  await Promise.all([old.whenClosed(), copy.whenClosed()]);
  const replaced = await login(server.port, password);
  await expectReplies(replaced, [["keys *", ["h"]], ["fcall f 0", "copied"], ["ft._list", ["i"]]]);
  await replaced.send("blpop queue 0\r\n");
  const isBlocked = async () => /total_blocking_keys:1/.test(String(await run(admin, "info")));
  await until(isBlocked, "the client is blocked");
  expect(await run(admin, "tenant remove shop")).toBe("OK");
  await replaced.whenClosed();
  await until(async () => !await isBlocked(), "its command has ended");
  await expectReplies(await added("shop"), [
    ["function list", []],
    ["ft._list", []],
    ["hset h f 5", 1],
    [once, 6],
  ]);
});
