import { afterAll, beforeAll, expect, test } from "bun:test";
import { connect } from "node:net";
import { join } from "node:path";
import { TURNS } from "../../machine.ts";
import {
  ask,
  AT_MOST_ONCE,
  field,
  hold,
  largeReply,
  makeLarge,
  popUnread,
  untilField,
} from "../cluster/pops.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  runToEnd,
  scratchDirectory,
  type Server,
  startBalsa,
  until,
} from "../harness.ts";
import { encodeCommand, RespClient, textOf } from "../resp_client.ts";

let server: Server;
const run = (line: string) => ask(server.port, ...line.split(" "));
const settled = (port = server.port) => untilField(port, "held_elements", 0);

beforeAll(async () => {
  server = await startBalsa();
});
afterAll(cleanupAll);

/** Grows with each pop whose elements a server has put back, or that it has refused to run. */
async function undoneCount(port: number): Promise<number> {
  const refused = /^errorstat_CLUSTERDOWN:count=(\d+)/m.exec(`${await ask(port, "INFO")}`);
  return Number(refused?.[1] ?? 0) + await field(port, "put_back_elements");
}

/**
 * Sends a pop and closes the connection while the server is frozen, so that no reply can arrive.
 * Resolves when the server has put the elements back. If the freeze has lasted a second, the server
 * refuses the pop instead (protocol.md, A4).
 */
async function popAndLeave(server: Server, port: number, request: string): Promise<void> {
  const { pid } = server;
  const undone = await undoneCount(server.port);
  const socket = connect({ port, host: "127.0.0.1" }).on("error", () => {});
  await new Promise((resolve) => socket.once("connect", resolve));
  process.kill(pid, "SIGSTOP");
  await new Promise((resolve) => socket.write(request, resolve));
  await new Promise((resolve) => socket.once("close", resolve).destroy());
  process.kill(pid, "SIGCONT");
  await until(async () => await undoneCount(server.port) > undone, `the end of ${request}`);
}

const POPS = [
  "LPOP list",
  "RPOP list",
  "LPOP list 2",
  "RPOP list 9",
  "LMPOP 2 none list LEFT COUNT 2",
  "LMPOP 1 list right COUNT 2",
  "BLPOP none list 0",
  "BRPOP list 0",
  "BLMPOP 0 1 list RIGHT COUNT 2",
  "ZPOPMIN zset",
  "ZPOPMAX zset 2",
  "ZMPOP 2 none zset MAX COUNT 9",
  "BZPOPMIN zset 0",
  "BZPOPMAX none zset 0",
  "BZMPOP 0 1 zset MIN COUNT 2",
];

test("each pop is undone if its client has left before the reply", async () => {
  await run("RPUSH list a b c");
  await run("ZADD zset -inf a 0.1 b 1e300 c");
  const data =
    async () => [await run("LRANGE list 0 -1"), await run("ZRANGE zset 0 -1 WITHSCORES")];
  const before = await data();
  for (const pop of POPS) {
    await popAndLeave(server, server.port, encodeCommand(pop.split(" ")));
    expect([pop, await data()]).toEqual([pop, before]);
  }
  expect(await field(server.port, "held_elements")).toBe(0);
});

for (const { runtime, title, isMissing } of TURNS) {
  test.skipIf(isMissing)(
    `an element returns unless its client has read it, on ${title}`,
    async () => {
      const own = await startBalsa({ runtime });
      const { port, httpPort } = own;
      await ask(port, "RPUSH", "q", ..."abcdefg");
      await popAndLeave(own, port, "LPOP q\r\n");
      await popAndLeave(own, httpPort, "GET /lpop/q HTTP/1.1\r\nHost: localhost\r\n\r\n");
      expect(await undoneCount(port)).toBe(2);
      const putBack = await field(port, "put_back_elements") + 4;
      const reset = await hold(port, ["LPOP", "q"], ["LPOP", "q", "2"], ["RPOP", "q"]);
      await untilField(port, "held_elements", 4);
      reset();
      await untilField(port, "put_back_elements", putBack);

      // A client that stays, one that closes, QUIT, and HTTP with and without keep-alive.
      const client = await RespClient.open(port);
      expect(await client.command("LPOP", "q")).toBe("a");
      await settled(port);
      expect(await ask(port, "LPOP", "q")).toBe("b");
      expect(await client.pipeline([["LPOP", "q"], ["QUIT"]])).toEqual(["c", "OK"]);
      await client.whenClosed();
      for (const [connection, result] of [["keep-alive", "d"], ["close", "e"]]) {
        const url = `http://127.0.0.1:${httpPort}/lpop/q`;
        expect(await (await fetch(url, { headers: { connection } })).json()).toEqual({ result });
      }
      await settled(port);
      expect(await ask(port, "LRANGE", "q", "0", "-1")).toEqual(["f", "g"]);
      const metrics = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text();
      expect(metrics).toContain(`\nbalsa_put_back_elements_total ${putBack}\n`);
      expect(metrics).toMatch(/^balsa_held_elements 0$/m);
      await own.kill9();
    },
  );
}

test("a worker that closes its connection while it waits keeps its last job", async () => {
  await run("RPUSH jobs a");
  const worker = await RespClient.open(server.port);
  expect(await worker.command("BRPOP", "jobs", "0")).toEqual(["jobs", "a"]);
  await worker.send("BRPOP jobs 0\r\n");
  worker.half();
  await worker.whenClosed();
  await settled();
  expect(await run("EXISTS jobs")).toBe(0);
});

test("an element that is put back wakes a blocked client, as a push", async () => {
  await run("RPUSH woken a");
  const reset = await hold(server.port, ["RPOP", "woken"]);
  await run("CONFIG SET notify-keyspace-events Kl");
  const subscriber = await RespClient.open(server.port);
  await subscriber.command("SUBSCRIBE", "__keyspace@0__:woken");
  const blocked = run("BLPOP woken 0");
  await untilField(server.port, "blocked_clients", 1);
  reset();
  expect(await blocked).toEqual(["woken", "a"]);
  expect(await subscriber.read()).toEqual(["message", "__keyspace@0__:woken", "rpush"]);
  subscriber.close();
  await settled();
});

test("held elements follow their key's database, expiry and type", async () => {
  const { port } = server;
  const cases: [change: string, check: string, expected: unknown, discarded: number][] = [
    ["PING", "PERSIST k", 1, 0],
    ["FLUSHDB", "EXISTS k", 0, 0],
    ["FLUSHALL", "EXISTS k", 0, 0],
    ["SFLUSH 7000 8000", "EXISTS k", 0, 0],
    ["SET k other", "GET k", "other", 1],
    ["SWAPDB 0 1", "EVAL redis.call('select',1)return(redis.call('rpop','k')) 0", "a", 0],
  ];
  for (const [change, check, expected, discarded] of cases) {
    await run("FLUSHALL");
    await run("CONFIG RESETSTAT");
    await run("RPUSH k a");
    await run("EXPIRE k 1000");
    const reset = await hold(port, ["LPOP", "k"]);
    await run(change);
    reset();
    await settled();
    expect([change, await run(check)]).toEqual([change, expected as string]);
    expect([change, await field(port, "discarded_elements")]).toEqual([change, discarded]);
  }
  expect(server.output()).toContain("discarded undelivered elements");
});

test("pops in transactions and scripts are not held", async () => {
  const { port } = server;
  const script = [...largeReply(), ["EVAL", "return redis.call('lpop', 'final')", "0"]];
  const transaction = [["MULTI"], ...largeReply(), ["LPOP", "final"], ["EXEC"]];
  for (const commands of [script, transaction]) {
    await run("RPUSH final a");
    await ask(port, ...makeLarge());
    const reset = await popUnread(port, ...commands);
    await until(async () => await run("LLEN final") === 0, "the pop");
    expect(await field(port, "held_elements")).toBe(0);
    reset();
  }
});

test("held elements are bounded, and count as data", async () => {
  const { port } = await startBalsa({ args: ["--command-memory-limit", "32mb"] });
  const element = "x".repeat(9 << 20);
  for (let i = 0; i < 3; i++) await ask(port, "RPUSH", "q", element);
  const resets = [await popUnread(port, ["LPOP", "q"]), await popUnread(port, ["LPOP", "q"])];
  await untilField(port, "held_elements", 2);
  expect(textOf(await ask(port, "BLPOP", "q", "0"))).toMatch(/^OOM Too many popped elements/);
  await ask(port, "CONFIG", "SET", "maxmemory", "20mb");
  expect(textOf(await ask(port, "SET", "k", "v"))).toMatch(/^OOM command not allowed/);
  for (const reset of resets) reset();
  await settled(port);
  expect(await ask(port, "LLEN", "q")).toBe(3);
  expect(await ask(port, "LPOP", "q") === element).toBe(true);
});

test("CONFIG SET and a tenant's setting choose the mode, also for blocked clients", async () => {
  const { port } = await startBalsa({ args: AT_MOST_ONCE });
  expect(await ask(port, "INFO", "clients")).toContain("pop_delivery:at-most-once");
  const added = await ask(port, "TENANT", "ADD", "jobs", "pop-delivery", "at-least-once");
  const tenant = await RespClient.open(port);
  const auth = ["AUTH", String([added].flat().at(-1))];
  expect(await tenant.pipeline([auth, ["RPUSH", "q", "a"]])).toEqual(["OK", 1]);
  await tenant.command(...makeLarge());
  await ask(port, "RPUSH", "q", "a");
  await ask(port, ...makeLarge());
  const lengths = async () => [await ask(port, "LLEN", "q"), await tenant.command("LLEN", "q")];
  const pop = [...largeReply(), ["LPOP", "q"]];
  const resets = [await popUnread(port, ...pop), await popUnread(port, auth, ...pop)];
  await until(async () => (await lengths()).every((length) => length === 0), "both pops");
  expect(await field(port, "held_elements")).toBe(1);
  for (const reset of resets) reset();
  await untilField(port, "put_back_elements", 1);
  expect(await lengths()).toEqual([0, 1]);

  const reset = await popUnread(port, ["BLPOP", "q", "0"]);
  await untilField(port, "blocked_clients", 1);
  expect(await ask(port, "CONFIG", "SET", "pop-delivery", "at-least-once")).toBe("OK");
  await ask(port, "RPUSH", "q", "x".repeat(12 << 20));
  reset();
  await untilField(port, "put_back_elements", 2);
});

test("held elements survive kill -9 and are in backups, and no stop repeats a delivered one", async () => {
  const first = await startBalsa();
  await ask(first.port, "RPUSH", "q", ..."abcd");
  await hold(first.port, ["LPOP", "q"], ["LPOP", "q"]);
  const [file, restored] = ["backup", "data"].map((name) => join(scratchDirectory(), name));
  const balsa = (...words: string[]) => runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...words]);
  expect(await balsa("backup", file, "-p", String(first.port))).toMatchObject({ code: 0 });
  await first.kill9();
  expect(await balsa("restore", file, "--data", restored)).toMatchObject({ code: 0 });
  const copy = await startBalsa({ data: restored });
  expect(await ask(copy.port, "LRANGE", "q", "0", "-1")).toEqual([..."abcd"]);

  const second = await startBalsa({ data: first.data });
  const client = await RespClient.open(second.port);
  expect(await client.command("LPOP", "q")).toBe("a");
  expect(await second.stop()).toMatchObject({ code: 0 });
  const third = await startBalsa({ data: first.data });
  await settled(third.port);
  expect(await ask(third.port, "LRANGE", "q", "0", "-1")).toEqual([..."bcd"]);
  // The kill comes before the releases, which are batched.
  const worker = await RespClient.open(third.port);
  expect(await worker.pipeline([["LPOP", "q"], ["BRPOP", "q", "0"]])).toEqual(["b", ["q", "d"]]);
  await worker.command("PING");
  await third.kill9();
  const fourth = await startBalsa({ data: first.data });
  await settled(fourth.port);
  expect(await ask(fourth.port, "LRANGE", "q", "0", "-1")).toEqual(["c"]);
  expect(await ask(fourth.port, "CONFIG", "SET", "pop-delivery", "at-most-once")).toBe("OK");
  await fourth.stop();
  const fifth = await startBalsa({ data: first.data });
  expect(await ask(fifth.port, "INFO", "clients")).toContain("pop_delivery:at-most-once");
});
