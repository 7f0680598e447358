// max-work stops what would hold up other tenants, and not what applications need.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { cleanupAll, type Server, sleep, startBalsa } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { expectReplies, issue, login, run } from "./logins.ts";

let server: Server;
let admin: RespClient;

beforeAll(async () => {
  server = await startBalsa();
  admin = await RespClient.open(server.port);
});
afterAll(cleanupAll);

const LIMIT = /has max-work/;
const added = async (line: string) => login(server.port, await issue(admin, `add ${line}`));
const lua = (client: RespClient, text: string) =>
  run(client, "eval", `local r = redis.call ${text}`, "0");

/** A tenant with a hundredth of the default limit, and keys that `fill` creates for each `i`. */
async function filled(name: string, count: number, fill: string): Promise<RespClient> {
  const client = await added(`${name} max-work 10000`);
  expect(await lua(client, `for i = 1, ${count} do ${fill} end`)).toBeNull();
  await run(admin, `tenant set ${name} max-work 3`);
  return client;
}

test("a cache is listed and cleared, also by a script", async () => {
  const client = await filled("cache", 10_000, "r('set', 'k' .. i, i, 'ex', 999)");
  expect(await run(client, "keys k*")).toHaveLength(10_000);
  expect(await lua(client, "for i = 1, 9 do r('keys', 'none*') end")).toMatch(LIMIT);
  const clear = "for _, key in ipairs(r('keys', 'k*')) do r('del', key) end return r('dbsize')";
  expect(await lua(client, clear)).toBe(0);
});

test("a command that only removes always runs", async () => {
  const fill = "r('zadd', 'z', i, i) r('sadd', 's', i) r('set', i, 1) r('rpush', 'l', i % 2) " +
    "r('xadd', 'x', i, 'f', 'v')";
  const client = await filled("freeing", 10_000, fill);
  const keys = Array.from({ length: 10_000 }, (_, i) => `${i + 1}`);
  expect(await lua(client, "for i = 1, 99 do r('lrem', 'l', 0, 'x') end")).toMatch(LIMIT);
  const removals = [
    ["zremrangebyscore", "z", "2", "+inf"],
    ["spop", "s", "9999"],
    ["lrem", "l", "0", "1"],
    ["xtrim", "x", "maxlen", "1", "acked"],
    ["del", ...keys],
  ];
  const replies = await client.pipeline([["multi"], ...removals, ["exec"]]);
  expect(replies.at(-1)).toEqual([9999, expect.any(Array), 5000, 9999, 10_000]);
  // Also if it finds nothing, and others have used up the batch.
  expect(await client.pipeline([["set", "k", "1"], ...Array(4).fill(["del", ...keys])]))
    .toEqual(["OK", 0, 0, 0, 0]);
});

test("one command on a large value runs, and a loop of them is stopped", async () => {
  const client = await filled("large", 4000, "r('xadd', 'x', i, 'f', 'v')");
  expect(await run(client, "xrange x - +")).toHaveLength(4000);
  expect(await lua(client, "r('xrange', 'x', '-', '+') r('xlen', 'x')")).toMatch(LIMIT);
});

test("indexing counts by the size of the text", async () => {
  const client = await added("articles max-work 30");
  await run(client, "ft.create i schema body text");
  const article = (i: number) => {
    const words = Array.from({ length: 600 }, (_, j) => `word${i * 600 + j}`);
    return ["hset", `a${i}`, "body", words.join(" ")];
  };
  const articles = Array.from({ length: 30 }, (_, i) => article(i));
  expect(textOf((await client.pipeline([["multi"], ...articles, ["exec"]])).at(-1)!)).toMatch(
    LIMIT,
  );
  expect(await run(client, "dbsize")).toBe(0);
  expect(await client.pipeline(articles)).toEqual(Array(30).fill(1));
  expect(await lua(client, "for i = 0, 9 do r('hincrby', 'a' .. i, 'views', 1) end")).toBeNull();
  expect(await lua(client, "for i = 0, 29 do r('copy', 'a' .. i, 'b' .. i) end")).toMatch(LIMIT);
});

test.each([
  ["r('xadd', 'x', i, 'f', 'v')", "r('xtrim', 'x', 'minid', 0) r('dump', 'x')"],
  [
    "r('geoadd', 'g', 1, 1, i)",
    "r('geosearch', 'g', 'frommember', 1, 'byradius', 1, 'm', 'count', 1)",
  ],
  ["", "for j = 1, 100 do pcall(error) end"],
])("a loop is stopped: %#", async (fill, each) => {
  const client = await filled(`loop${each.length}`, 1000, fill);
  expect(await lua(client, `for i = 1, 20 do ${each} end`)).toMatch(LIMIT);
});

test("messages to many subscribers arrive in order, while others are served", async () => {
  const password = await issue(admin, "add news");
  const [publisher, ...subscribers] = await Promise.all(
    Array.from({ length: 51 }, () => login(server.port, password)),
  );
  for (const subscriber of subscribers) await subscriber.command("subscribe", "c");
  const written = async () =>
    /total_net_output_bytes:(\d+)/.exec(`${await run(admin, "info")}`)![1];
  const before = Number(await written());
  await lua(publisher, "for i = 1, 2000 do r('publish', 'c', i) end");
  const early = Number(await written()) - before;
  expect(await run(publisher, "publish c 2001")).toBe(50);
  expect(early).toBeLessThan((Number(await written()) - before) * 0.9);
  for (let i = 1; i <= 2001; i++) {
    expect(await subscribers[49].read()).toEqual(["message", "c", `${i}`]);
  }
});

test("a transaction may have more commands than max-rate, and later commands wait", async () => {
  const client = await added("rated max-rate 2");
  const replies = await client.pipeline([["multi"], ...Array(999).fill(["incr", "n"]), ["exec"]]);
  expect(replies.at(-1)).toHaveLength(999);
  await expectReplies(client, [
    ["get n", /max-rate 2/],
    ["multi", "OK"],
    ["incr n", /max-rate 2/],
    ["exec", /^EXECABORT/],
  ]);
});

test("workers that begin to wait on an idle node leave their tenant its share", async () => {
  const password = await issue(admin, "add waiting");
  const producer = await login(server.port, password);
  const workers: RespClient[] = [];
  while (workers.length < 300) workers.push(await login(server.port, password));
  const jobs = Promise.all(workers.map((worker) => run(worker, "blpop queue 0")));
  // Any reply would renew the share.
  await sleep(500);
  const pushed = run(producer, "rpush queue", ...workers.map(() => "job"));
  expect(await Promise.race([pushed, sleep(30_000)])).toBe(workers.length);
  expect(await jobs).toEqual(workers.map(() => ["queue", "job"]));
  for (const worker of workers) worker.close();
}, 300_000);

test("INFO has the machine's memory, which dashboards divide by", async () => {
  expect(await run(await added("board"), "info memory")).toMatch(/total_system_memory:[1-9]/);
});
