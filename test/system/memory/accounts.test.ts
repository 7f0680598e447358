/** Each account is filled, and compared with the growth of the process's heap and buffers. */

import { afterEach, expect, test } from "bun:test";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { cleanupAll, freePort, type Server, sleep, startBalsa, until } from "../harness.ts";
import { DOCUMENT, encoded, MIB, SHORT_POST, times, Visitor, withNames } from "./consumers.ts";
import type { AccountName } from "../../../src/server/memory/plan.ts";
import { connect as connectTls } from "node:tls";
import { RespClient } from "../resp_client.ts";
import { Network, startProxy } from "../proxy/harness.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import { stallable, stallAppends } from "../cluster/stalled_log.ts";
import { sample } from "../../sample.ts";

const PRELOAD = fileURLToPath(new URL("live_bytes.ts", import.meta.url).href);

afterEach(cleanupAll);

/** The process after a collection: its heap with the buffers, and its resident size. */
async function measure(server: Server): Promise<{ live: number; resident: number }> {
  const from = server.output().length;
  const found = () => /live (\d+) resident (\d+)\n/.exec(server.output().slice(from));
  process.kill(server.pid, "SIGUSR2");
  await until(() => found() !== null, "a collection");
  return { live: Number(found()![1]), resident: Number(found()![2]) };
}

const ENV = { BUN_OPTIONS: `--preload=${PRELOAD}` };
const text = (at: number, bytes: number) => `${at}`.padEnd(bytes, "x");

/** Sends commands on a connection that stays open, and waits until the node has read them. */
function kept(visitor: Visitor, commands: readonly string[][]): Promise<void> {
  return new Promise((resolve) => {
    visitor.send(encoded([...commands, ["the end"]]))
      .on("data", (chunk) => chunk.includes("the end") && resolve());
  });
}

const FILLS:
  readonly (readonly [string, AccountName, (visitor: Visitor, server: Server) => unknown])[] = [
    [
      "values",
      "cache",
      (visitor) => visitor.run(times(20_000, (at) => ["SET", `k${at}`, "v".repeat(900)])),
    ],
    [
      "JSON",
      "documents",
      (visitor) => visitor.run(times(20, (at) => ["JSON.SET", `d${at}`, "$", DOCUMENT])),
    ],
    [
      "scripts",
      "scripts",
      (visitor) =>
        visitor.run(
          times(150, (at) => ["SCRIPT", "LOAD", `return ${at} --${"x".repeat(100_000)}`]),
        ),
    ],
    [
      "tracked keys",
      "tracking",
      (visitor) =>
        kept(visitor, [["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ...withNames("EXISTS", 300)]),
    ],
    [
      "incomplete requests",
      "requests",
      (visitor) => visitor.send(encoded([["SET", "k", "x".repeat(12 * MIB)]]).subarray(0, -10)),
    ],
    ["an unread reply", "replies", async (visitor) => {
      await visitor.run([["RPUSH", "list", ...times(2000, (at) => `${at}`.padEnd(500))]]);
      visitor.send(
        encoded([["MULTI"], ...times(20, () => ["LRANGE", "list", "0", "-1"]), ["EXEC"]]),
        false,
      );
    }],
    ["messages for RESP and HTTP", "messages", async (visitor) => {
      times(5, () => visitor.send("SUBSCRIBE news\r\n", false));
      times(
        5,
        () =>
          visitor.send(
            "GET /subscribe/news HTTP/1.1\r\nHost: localhost\r\n\r\n",
            false,
            "httpPort",
          ),
      );
      const client = await visitor.client();
      await until(async () => await client.command("PUBLISH", "news", "") === 10, "subscribers");
      await visitor.run(times(70, (at) => ["PUBLISH", "news", `${at}`.padEnd(300_000)]));
    }],
    ["reads behind an unread reply", "clients", async (visitor) => {
      await visitor.run([["SET", "long", "x".repeat(8 * MIB)]]);
      const reads = encoded([["GET", "long"], ...withNames("EXISTS", 3)]);
      times(150, () => visitor.send(reads, false));
    }],
    ["watched keys", "clients", (visitor) => kept(visitor, withNames("WATCH", 40))],
    ["subscriptions", "clients", (visitor) => kept(visitor, withNames("SUBSCRIBE", 40))],
    [
      "a transaction",
      "requests",
      (visitor) =>
        kept(visitor, [
          ["MULTI"],
          ...times(70_000, (at) => ["SET", `key:${at}`, `value number ${at}`]),
        ]),
    ],
    [
      "short HTTP bodies",
      "clients",
      (visitor) => times(300, () => visitor.send(SHORT_POST, true, "httpPort")),
    ],
    ["blocked commands", "blocked", async (visitor) => {
      times(50, (at) => visitor.send(encoded([["BLPOP", text(at, 100_000), "0"]])));
      const client = await visitor.client();
      const info = async () => String(await client.command("INFO", "clients"));
      await until(async () => /^blocked_clients:50\b/m.test(await info()), "blocked clients");
      // The account includes each command's row, which exists only once it is written.
      await client.command("RAFT.SNAPSHOT");
    }],
    [
      "users",
      "definitions",
      (visitor) =>
        visitor.run(times(150, (at) => ["ACL", "SETUSER", `u${at}`, `~${text(at, 100_000)}`])),
    ],
    [
      "indexes",
      "definitions",
      (visitor) =>
        visitor.run(
          times(
            150,
            (at) => ["FT.CREATE", `i${at}`, "PREFIX", "1", text(at, 100_000), "SCHEMA", "f", "TAG"],
          ),
        ),
    ],
    ...[1, 1000].map((count) =>
      [
        `libraries of ${count} functions`,
        "definitions",
        (visitor: Visitor) =>
          visitor.run(times(Math.floor(40_000 / (count + 2)), (at) => [
            "FUNCTION",
            "LOAD",
            `#!lua name=l${at}\nlocal function f() end ` +
            `for i = 1, ${count} do redis.register_function('f${at}_' .. i, f) end`,
          ])),
      ] as const
    ),
    ["slow commands", "slowlog", (visitor) =>
      visitor.run([
        ["CONFIG", "SET", "slowlog-log-slower-than", "0", "slowlog-max-len", "9999"],
        ...times(3000, (at) => ["EXISTS", ...times(31, (word) => text(at * 31 + word, 100))]),
      ])],
    ["aggregations", "cursors", (visitor) =>
      visitor.run([
        ["FT.CREATE", "index", "SCHEMA", "n", "NUMERIC"],
        ...times(500, (at) => ["HSET", `h${at}`, "n", `${at}`, "text", text(at, 2000)]),
        ...times(20, () =>
          "FT.AGGREGATE index * LOAD * SORTBY 1 @n MAX 500 WITHCURSOR COUNT 1".split(" ")),
      ])],
    ["popped elements", "pops", async (visitor) => {
      await visitor.run([
        ["CONFIG", "SET", "pop-delivery", "at-least-once"],
        ...times(100, (at) => ["RPUSH", "jobs", text(at, 200_000)]),
      ]);
      visitor.send("LPOP jobs 100\r\n", false);
      const client = await visitor.client();
      await until(async () => await client.command("LLEN", "jobs") === 0, "the pop");
      // Until it is written, a row shares the texts of its elements.
      await client.command("RAFT.SNAPSHOT");
    }],
    ["the stream for replicas", "backlog", async (visitor) => {
      await visitor.run([["CONFIG", "SET", "repl-backlog-size", "16mb"]]);
      await new Promise((resolve) =>
        visitor.send("PSYNC ? -1\r\n").on(
          "data",
          (chunk) => chunk.includes("REDIS") && resolve(chunk),
        )
      );
      await visitor.run(times(300, (at) => ["SET", "key", text(at, 100_000)]));
    }],
    ["replies that a proxy has not confirmed", "sessions", async (visitor, server) => {
      const network = await Network.to(server.port);
      const proxy = await startProxy([network.port], ["--request-timeout=60s"]);
      const clients = await Promise.all(times(40, () => RespClient.open(proxy.port)));
      await visitor.run(times(40, (at) => ["SET", `k${at}`, text(at, 400_000)]));
      await Promise.all(clients.map((client) => client.command("INCR", "count")));
      network.loseReplies();
      network.isDown = true;
      for (const [at, client] of clients.entries()) {
        client.command("GETDEL", `k${at}`).catch(() => {});
      }
    }],
  ];

/** Fills an account. Returns the growth of the process, as a multiple of that of all accounts. */
async function growthOf(
  server: Server,
  name: AccountName,
  fill: (visitor: Visitor, server: Server) => unknown,
) {
  const visitor = new Visitor(server);
  const client = await visitor.client();
  const counted = async (pattern: string) => {
    const info = String(await client.command("INFO", "memory"));
    return [...info.matchAll(new RegExp(`account_${pattern}:(\\d+)`, "g"))]
      .reduce((sum, [, bytes]) => sum + Number(bytes), 0);
  };
  await client.command("SET", "first", "write");
  // Some garbage of the start survives the first collection.
  await measure(server);
  const before = await measure(server);
  await fill(visitor, server);
  await until(async () => await counted(name) > 11 * MIB, "a filled account");
  let [bytes, after] = [0, before];
  await until(async () => {
    bytes = await counted("[a-z]+");
    after = await measure(server);
    return Math.abs(await counted("[a-z]+") - bytes) < MIB / 4;
  }, "accounts that have stopped growing");
  visitor.leave();
  await server.kill9();
  return {
    live: (after.live - before.live) / bytes,
    resident: (after.resident - before.resident) / bytes,
  };
}

/** The heap's size lacks the allocator's overhead, which accounts of small objects include. */
function expectTrue(ratio: number): void {
  expect(ratio).toBeGreaterThan(0.4);
  expect(ratio).toBeLessThan(1.6);
}

const OPTIONS = { runtime: "bun", args: ["--log-writer", "inline"], env: ENV } as const;

test.each(sample(FILLS, 2))("the memory of %s is in the account %s", async (_, name, fill) => {
  expectTrue((await growthOf(await startBalsa(OPTIONS), name, fill)).live);
});

test.each(["plain", "tls"])("the memory of %s connections is in their account", async (kind) => {
  const env = {
    ...ENV,
    ...(await TestCertificates.make("localhost")).environmentOf("localhost", "off"),
  };
  const port = await freePort();
  const server = await startBalsa({
    ...OPTIONS,
    env,
    args: ["--tls-port", `${port}`, "--tls-auth-clients", "no"],
  });
  const { resident } = await growthOf(server, "connections", async (visitor) => {
    const open = () =>
      kind === "plain"
        ? visitor.send("")
        : connectTls({ host: "127.0.0.1", port, rejectUnauthorized: false }).on("error", () => {});
    for (let round = 0; round < (kind === "plain" ? 60 : 15); round++) {
      await Promise.all(
        times(100, () => new Promise((done) => open().on("data", done).write("PING\r\n"))),
      );
    }
  });
  // Sockets are outside the heap.
  expectTrue(resident);
});

test("the memory of a dump is in the account threads", async () => {
  const server = await startBalsa(OPTIONS);
  const client = await RespClient.open(server.port);
  for (let at = 0; at < 8; at++) await client.command("SETRANGE", `${at}`, `${4 * MIB}`, "x");
  await client.command("RAFT.SNAPSHOT");
  const before = await measure(server);
  let [counted, resident] = [0, 0];
  await client.command("BGSAVE");
  for (let isSaving = true; isSaving; await sleep(5)) {
    const info = String(await client.command("INFO", "memory", "persistence"));
    const field = (name: string) => Number(new RegExp(`${name}:(\\d+)`).exec(info)![1]);
    counted = Math.max(counted, field("account_threads"));
    // The garbage of these requests grows with the duration, and is not the thread's.
    resident = Math.max(resident, (await measure(server)).resident);
    isSaving = field("rdb_bgsave_in_progress") === 1;
  }
  expectTrue((resident - before.resident) / counted);
});

test("the memory of another node's subscriptions is in the account peers", async () => {
  const peerPort = await freePort();
  const server = await startBalsa({
    ...OPTIONS,
    args: [...OPTIONS.args, "--peer-port", `${peerPort}`],
  });
  const other = await startBalsa({ args: ["--join", `127.0.0.1:${peerPort}`] });
  const commands = times(150, (at) => ["SUBSCRIBE", text(at, 100_000)]);
  expectTrue((await growthOf(server, "peers", () => kept(new Visitor(other), commands))).live);
});

test("the memory of writes that wait for the disk is in the account writes", async () => {
  const args = ["--log-writer", "worker", "--request-timeout", "60s"];
  const server = await startBalsa({ ...OPTIONS, args, env: { ...ENV, ...await stallable() } });
  const { live } = await growthOf(server, "writes", async (visitor) => {
    await stallAppends(server);
    times(4, (at) => visitor.send(encoded([["SET", "key", text(at, 5 * MIB)]])));
  });
  expectTrue(live);
});

test("subscribers share a message, also with different patterns, and while a node is silent", async () => {
  const peerPort = await freePort();
  const server = await startBalsa({ args: ["--peer-port", `${peerPort}`] });
  const silent = await startBalsa({ args: ["--join", `127.0.0.1:${peerPort}`, "--replica"] });
  const visitor = new Visitor(server);
  const client = await visitor.client();
  // Messages are held back until that node knows of the subscriptions, or for half a second.
  process.kill(silent.pid, "SIGSTOP");
  for (let at = 0; at < 10; at++) {
    const pattern = `news${"*".repeat(at)}`;
    visitor.send("SUBSCRIBE news\r\n", false);
    visitor.send(`PSUBSCRIBE ${pattern}\r\n`, false);
    visitor.send(
      `GET /psubscribe/${pattern} HTTP/1.1\r\nHost: localhost\r\n\r\n`,
      false,
      "httpPort",
    );
  }
  await until(async () => await client.command("PUBLISH", "news", "") === 30, "subscribers");
  await client.pipeline(times(4, (at) => ["PUBLISH", "news", text(at, 3 * MIB)]));
  await (await visitor.client()).command("SUBSCRIBE", "confirmed after all others");
  const bytes = Number(
    /account_messages:(\d+)/.exec(`${await client.command("INFO", "memory")}`)![1],
  );
  visitor.leave();
  await silent.kill9();
  expect(bytes).toBeGreaterThan(3 * MIB);
  expect(bytes).toBeLessThan(25 * MIB);
});
