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
import { ORDINARY_LOADS, storeFiles } from "./ordinary_loads.ts";
import { testIn256Mb } from "./small_node.ts";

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
}, 90_000);

testIn256Mb("HTTP bodies wait for their turn, with or without a length", async (options) => {
  const { httpPort } = await startBalsa(options);
  const value = new Blob(["v".repeat(2 * MIB)]);
  const replies = await Promise.all(times(40, async (at) => {
    const body = at % 4 === 0 ? value : value.stream().pipeThrough(new TransformStream());
    return (await fetch(`http://127.0.0.1:${httpPort}/set/${at}`, { method: "POST", body })).text();
  }));
  expect(new Set(replies)).toEqual(new Set(['{"result":"OK"}']));
});
