/** Ordinary load waits for memory, instead of getting errors. */

import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { chmodSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { balsaCommand, freePort, launch, scratchDirectory, startBalsa, until } from "../harness.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";
import { startProxy } from "../proxy/harness.ts";
import { Listeners, WAYS_IN } from "../ways_in.ts";
import { MIB, times } from "./consumers.ts";
import { ORDINARY_LOADS, storeFiles, storePages, together } from "./ordinary_loads.ts";
import { sweepInMb, testIn256Mb } from "./small_node.ts";

const VALUE = "v".repeat(10_000);
const PAIR = encodeCommand(["SET", "k", VALUE]) + encodeCommand(["GET", "k"]);

testIn256Mb("ordinary loads pass beside a process of 60 MB", async ({ runtime, wrapper }) => {
  const [folder, port] = [scratchDirectory(), await freePort()];
  // The pages of a cached executable would be charged to another cgroup.
  const copy = join(folder, "balsa");
  execFileSync("dd", [
    `if=${balsaCommand(runtime)![0]}`,
    `of=${copy}`,
    "bs=1M",
    "conv=fsync",
    "oflag=nocache",
    "status=none",
  ]);
  execFileSync("dd", [`if=${copy}`, "iflag=nocache", "count=0", "status=none"]);
  chmodSync(copy, 0o755);
  const idle = 'BEGIN { while (n++ < 15000) held[n] = sprintf("%4000d", n); getline < ARGV[1] }';
  execFileSync("mkfifo", [join(folder, "never")]);
  launch([...wrapper, "awk", idle, join(folder, "never")], "", {});
  const flags = [`--data=${folder}/data`, `--port=${port}`, "--http-port=0", "--peer-port=0"];
  await launch([...wrapper, copy, "serve", ...flags], "", {}).waitFor(/ready to accept/);
  for (const [name, load] of Object.entries(ORDINARY_LOADS)) {
    await load(() => RespClient.open(port)).catch((cause) =>
      Promise.reject(new Error(name, { cause }))
    );
  }
  await storeFiles(() => RespClient.open(port), 8e6);
  const info = await (await RespClient.open(port)).command("INFO", "memory") as string;
  expect(Number(/budget_available:(\d+)/.exec(info)![1]) / MIB).toBeWithin(180, 210);
}, ["binary"]);

testIn256Mb("ordinary loads pass behind a proxy with 64 MB of buffers", async (options) => {
  const node = await startBalsa({ ...options, args: ["--memory-mb=213"] });
  const { port } = await startProxy([node.port], ["--buffer-mb=64"]);
  for (const [name, load] of Object.entries(ORDINARY_LOADS)) {
    await load(() => RespClient.open(port)).catch((cause) =>
      Promise.reject(new Error(name, { cause }))
    );
  }
  await storeFiles(() => RespClient.open(port), 8e6);
  await node.kill9();
}, ["binary"]);

const testBurst = sweepInMb(256);

testBurst("600 uploads wait in a proxy that has more memory than its node", async (options) => {
  const node = await startBalsa({ ...options, args: ["--memory-mb=213"] });
  const { port, httpPort } = await startProxy([node.port], ["--buffer-mb=512"]);
  await storePages(() => RespClient.open(port), 600);
  const head = "POST /set/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n";
  const post = `${head}Content-Length: 200000\r\n\r\n${VALUE.repeat(20)}`;
  const clients = [];
  while (clients.length < 600) clients.push(await RespClient.open(httpPort));
  await Promise.all(clients.map((client) => client.send(post).then(() => client.whenClosed())));
  for (const { unread } of clients) expect(unread).toEndWith('{"result":"OK"}');
  await node.kill9();
}, ["binary"]);

testBurst("uploads take turns when both the proxy and its node are short", async (options) => {
  const node = await startBalsa({ ...options, args: ["--memory-mb=213"] });
  const { port } = await startProxy([node.port], ["--buffer-mb=32"]);
  await together(() => RespClient.open(port), 50, () => [["SET", "k", VALUE.repeat(200)]]);
  await node.kill9();
}, ["binary"]);

testBurst("900 pipelines of medium writes wait", async (options) => {
  const node = await startBalsa({ ...options, args: ["--memory-mb=213"] });
  const set = ["SET", "k", VALUE.repeat(5)];
  await together(() => RespClient.open(node.port), 900, () => [set, set]);
  await node.kill9();
}, ["binary"]);

test("blocked clients with long pipelines delay no upload through their proxy", async () => {
  const { port } = await startProxy([(await startBalsa()).port]);
  for (let at = 0; at < 30; at++) {
    await (await RespClient.open(port)).send("BLPOP none 0\r\n" + PAIR.repeat(24));
  }
  await storePages(() => RespClient.open(port), 20);
});

test("an idle transaction yields to large requests, and stays open", async () => {
  const node = await startBalsa({ args: ["--memory-mb=256"] });
  const clients = await Promise.all(times(4, () => RespClient.open(node.port)));
  for (const client of clients) {
    await client.pipeline([["MULTI"], ...times(700, () => ["SET", "k", VALUE])]);
  }
  for (const client of clients) expect(await client.command("EXEC")).toHaveLength(700);
  await node.kill9();
}, 300_000);

test.each(["node", "proxy"])("idle transactions at a %s leave the queue together", async (way) => {
  const node = await startBalsa({ args: ["--memory-mb=256"] });
  const { port } = way === "node" ? node : await startProxy([node.port]);
  const [observer, ...clients] = await Promise.all(times(11, () => RespClient.open(port)));
  for (const client of clients) {
    await client.pipeline([["MULTI"], ...times(100, () => ["SET", "k", VALUE])]);
  }
  const bytesOf = async (account: string) => {
    const info = `${await observer.command("INFO", "memory")}`;
    return Number(new RegExp(`account_${account}:\\D*(\\d+)`).exec(info)![1]);
  };
  await until(async () => await bytesOf("requests") === 0, "an empty queue", 30_000);
  expect(await bytesOf("clients")).toBeGreaterThan(1000 * VALUE.length);
  for (const client of clients) expect(await client.command("EXEC")).toHaveLength(100);
  await node.kill9();
}, 300_000);

test("the log says that a client was closed for memory", async () => {
  const node = await startBalsa();
  const client = await RespClient.open(node.port);
  await client.command("CONFIG", "SET", "maxmemory-clients", "1mb");
  await client.send("MULTI\r\n" + PAIR.repeat(110));
  await until(() => node.output().includes("closed a client for memory"), "the warning");
  await node.kill9();
});

test.each(["bun", "deno"] as const)(
  "%s: each listener serves a pipeline that is written before it is read",
  async (runtime) => {
    const { args, ports, path } = await Listeners.make();
    const server = await startBalsa({ runtime, args });
    const body = JSON.stringify(["ECHO", VALUE]);
    const post =
      `POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
    for (const { name, listener, protocol } of WAYS_IN.filter(({ proxy }) => proxy === undefined)) {
      const at = listener === "unix" ? { path } : { host: "127.0.0.1", port: ports[listener] };
      const isSecure = listener === "tls" || listener === "https";
      const socket = isSecure ? connectTls({ ...at, rejectUnauthorized: false }) : connect(at);
      await new Promise((done) => socket.once(isSecure ? "secureConnect" : "connect", done));
      await new Promise((done) =>
        socket.pause().write((protocol === "resp" ? PAIR : post).repeat(3000), done)
      );
      let bytes = 0;
      socket.on("data", (chunk) => bytes += chunk.length).resume();
      await until(() => bytes > 3000 * VALUE.length, `the replies over ${name}`, 30_000);
      socket.destroy();
    }
    await server.stop();
  },
  300_000,
);

test("a pipeline beyond --memory-mb gets its first replies, and then the reason", async () => {
  const client = await RespClient.open((await startBalsa({ args: ["--memory-mb=256"] })).port);
  client.pause();
  for (let sent = 0; sent < 200; sent++) await client.send(PAIR.repeat(100));
  client.resume();
  await client.whenClosed();
  expect(client.unread.slice(0, 11)).toBe("+OK\r\n$10000");
  expect(client.unread.slice(-200)).toMatch(/\r\n-ERR Protocol error: too long pipeline .*\r\n$/);
}, 300_000);
