/** Scripts, transactions and stream consumers that poll, and find nothing to do. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { backedUp, FAST } from "../backups/backed_up.ts";
import { cleanupAll, scratchDirectory, sleep, until } from "../harness.ts";
import { startProxy } from "../proxy/harness.ts";
import { RespClient } from "../resp_client.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";
import { field } from "./pops.ts";

/** Moves the due jobs to a queue, and returns their number. */
const PROMOTE = `
  local due = redis.call('ZRANGEBYSCORE', KEYS[1], 0, 5)
  redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, 5)
  for _, id in ipairs(due) do redis.call('LPUSH', KEYS[2], id) end
  return #due`;
/** More runs than a node needs to expect no effect. */
const LEARNING_RUNS = 5;

const backups = scratchDirectory();
let cluster: TestCluster;
let leader: ClusterNode;
const ports = { leader: 0, follower: 0, proxy: 0 };

beforeAll(async () => {
  cluster = await TestCluster.start({ args: ["--backup-to", `file://${backups}`, ...FAST] });
  leader = await cluster.leader();
  ports.leader = leader.port;
  ports.follower = (await cluster.followers())[0].port;
  ports.proxy = (await startProxy([leader.port])).port;
});
afterAll(async () => {
  await cluster.kill();
  cleanupAll();
});

const applied = () => field(leader.port, "raft_applied");

/** Repeats a poll, and expects this reply. Returns the entries that its later runs have caused. */
async function entriesOf(poll: () => Promise<unknown>, reply: unknown): Promise<number> {
  for (let left = LEARNING_RUNS; left > 0; left--) expect(await poll()).toEqual(reply);
  const before = await applied();
  for (let left = 20; left > 0; left--) expect(await poll()).toEqual(reply);
  return await applied() - before;
}

/** A node logs the confirmation or the end of a proxy's earlier client by itself. */
const FEW = 3;

test.each(["leader", "follower", "proxy"] as const)(
  "at a %s, a script without effect is a read, and takes a job as soon as there is one",
  async (way) => {
    const client = await RespClient.open(ports[way]);
    const keys = ["2", `later ${way}`, `now ${way}`];
    const library = `#!lua name=${way}\nredis.register_function('Promote_${way}', ` +
      `function(KEYS) ${PROMOTE} end)`;
    await client.command("FUNCTION", "LOAD", library);
    const sha1 = String(await client.command("SCRIPT", "LOAD", `${PROMOTE} -- loaded`));
    for (const call of [["EVAL", PROMOTE], ["EVALSHA", sha1], ["FCALL", `promote_${way}`]]) {
      const poll = () => client.command(...call, ...keys);
      expect(await entriesOf(poll, 0)).toBeLessThan(FEW);
      await leader.command("ZADD", keys[1], "1", "a", "2", "b", "9", "c");
      expect(await Promise.all([poll(), poll(), client.command("DEL", keys[2])])).toEqual([
        2,
        0,
        1,
      ]);
    }
    client.close();
  },
);

test.each(["leader", "follower", "proxy"] as const)(
  "at a %s, a transaction without effect is a read",
  async (way) => {
    const client = await RespClient.open(ports[way]);
    const key = `queue ${way}`;
    const commands = [["LLEN", key], ["LPOP", key], ["EVAL", PROMOTE, "2", "none", key]];
    const poll = async () => {
      await client.command("MULTI");
      for (const argv of commands) await client.command(...argv);
      return await client.command("EXEC");
    };
    expect(await entriesOf(poll, [0, null, 0])).toBeLessThan(FEW);
    await leader.command("RPUSH", key, "job");
    expect(await poll()).toEqual([1, "job", 0]);
    await client.command("WATCH", "watched");
    await leader.command("INCR", "watched");
    expect(await poll()).toBeNull();
    client.close();
  },
);

test.each([
  "math.random() > 2",
  "redis.call('SRANDMEMBER', 'choices') == 'c'",
])("a script that decides by chance has one draw, in the log: %s", async (condition) => {
  await leader.command("SADD", "choices", "a", "b");
  const script = `if ${condition} then return redis.call('INCR', 'hits') end return 0`;
  expect(await entriesOf(() => leader.command("EVAL", script, "0"), 0)).toBeGreaterThanOrEqual(20);
});

test("a script that is tried as a read leaves no trace of that attempt", async () => {
  const [client, subscriber, monitor] = await Promise.all(
    [0, 1, 2].map(() => RespClient.open(leader.port)),
  );
  await subscriber.command("SUBSCRIBE", "news");
  const effects = {
    message: "redis.call('PUBLISH', 'news', 'once')",
    log: "redis.log(redis.LOG_WARNING, 'logged by a script')",
    "endless retry": "while type(redis.pcall('INCR', 'runs')) ~= 'number' do end",
  };
  for (const [name, effect] of Object.entries(effects)) {
    const script = `if redis.call('GET', KEYS[1]) then ${effect} return 1 end return 0`;
    const poll = () => client.command("EVAL", script, "1", name);
    expect(await entriesOf(poll, 0)).toBeLessThan(FEW);
    await client.command("SET", name, "due");
    await client.command("CONFIG", "RESETSTAT");
    if (name === "endless retry") await monitor.command("MONITOR");
    expect(await poll()).toBe(1);
    const info = String(await client.command("INFO", "everything"));
    expect(info).toMatch(/^cmdstat_get:calls=1,/m);
    expect(info).toMatch(/^keyspace_hits:1\r$/m);
    expect(info).toMatch(/^total_error_replies:0\r$/m);
  }
  const shown = [await monitor.read(), await monitor.read(), await monitor.read()];
  expect(shown.map((line) => /\] "(\w+)"/.exec(JSON.stringify(line).replaceAll("\\", ""))?.[1]))
    .toEqual(["EVAL", "GET", "INCR"]);
  await client.command("PUBLISH", "news", "end");
  expect([await subscriber.read(), await subscriber.read()])
    .toEqual([["message", "news", "once"], ["message", "news", "end"]]);
  expect(await client.command("GET", "runs")).toBe("1");
  await until(() => leader.output.includes("logged by a script"), "the script's line");
  expect(leader.output.split("logged by a script")).toHaveLength(2);
  for (const each of [client, subscriber, monitor]) each.close();
});

test("a restricted user's script is tried with the user's rules", async () => {
  await leader.command("ACL", "SETUSER", "poller", "on", ">secret", "~mine:*", "+@all");
  const client = await RespClient.open(leader.port);
  await client.command("AUTH", "poller", "secret");
  const poll = (key: string) =>
    client.command("EVAL", "return redis.call('DEL', ARGV[1])", "0", key);
  expect(await entriesOf(() => poll("mine:1"), 0)).toBeLessThan(FEW);
  expect(await poll("other")).toMatchObject({ text: expect.stringContaining("No permissions") });
  const [entry] = await leader.command("ACL", "LOG") as unknown[][];
  expect(entry.slice(0, 2)).toEqual(["count", 1]);
  client.close();
});

test("a script that was flushed from the cache is cached again by its next EVAL", async () => {
  const script = "return redis.call('LPOP', 'none')";
  const sha1 = String(await leader.command("SCRIPT", "LOAD", script));
  expect(await entriesOf(() => leader.command("EVAL", script, "0"), null)).toBeLessThan(FEW);
  await leader.command("SCRIPT", "FLUSH");
  expect(await leader.command("EVAL", script, "0")).toBeNull();
  const [follower] = await cluster.followers();
  expect(await follower.command("SCRIPT", "EXISTS", sha1)).toEqual([1]);
});

test("the polls of a consumer renew its idle time, and are logged only while it has entries", async () => {
  await leader.command("XGROUP", "CREATE", "events", "group", "$", "MKSTREAM");
  const read = () =>
    leader.command(..."XREADGROUP GROUP group me BLOCK 100 STREAMS events >".split(" "));
  const pollForSomeSeconds = async () => {
    await read();
    const before = await applied();
    for (let left = 22; left > 0; left--) expect(await read()).toBeNull();
    const entries = await applied() - before;
    const [consumer] = await leader.command("XINFO", "CONSUMERS", "events", "group") as unknown[][];
    expect(consumer[consumer.indexOf("idle") + 1]).toBeLessThan(2000);
    return entries;
  };
  expect(await pollForSomeSeconds()).toBeLessThan(2);
  await leader.command("XADD", "events", "*", "field", "value");
  expect(await pollForSomeSeconds()).toBeGreaterThanOrEqual(2);
});

test("the logged waits of a follower's client cause no backup file and no flush", async () => {
  const files = () =>
    readdirSync(backups, { recursive: true }).filter((name) => /\/log\//.test(`${name}`));
  const client = await RespClient.open(ports.follower);
  // The first snapshot of the backup causes a flush.
  await backedUp(leader);
  await client.command("SET", "last", "change");
  const index = await backedUp(leader);
  const flushed = () => field(leader.port, "durable_applied_index");
  await until(async () => await flushed() >= index, "the flush");
  const before = files();
  expect(await client.command("BLPOP", "none", "0.1")).toBeNull();
  // Longer than the pause after which changes are flushed.
  await sleep(2500);
  expect(await applied()).toBeGreaterThan(index);
  expect(files()).toEqual(before);
  expect(await flushed()).toBeLessThan(await applied());
  expect(String(await leader.command("INFO", "persistence"))).toMatch(/^backup_last_status:ok/m);
  await client.command("SET", "next", "change");
  await backedUp(leader);
  client.close();
});
