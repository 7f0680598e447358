/** Scripts and libraries whose memory is not that of their data. */

import { expect } from "bun:test";
import { withFooter } from "../../../src/commands/rdb/footer.ts";
import { writeLength } from "../../../src/commands/rdb/writer.ts";
import { startBalsa } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { issue, login } from "../tenants/logins.ts";
import { MIB } from "./consumers.ts";
import { sweepInMb } from "./small_node.ts";

const testIn256Mb = sweepInMb(256);

/** Returns the kinds of replies to a series of commands: "ok", or the code of an error. */
type Send = (count: number, make: (at: number) => string[]) => Promise<string[]>;

function test(title: string, run: (send: Send, client: RespClient) => Promise<void>): void {
  testIn256Mb(title, async (options) => {
    const args = ["--request-timeout=100s"];
    const server = await startBalsa({ ...options, args });
    const client = await RespClient.open(server.port);
    await run(async (count, make) => {
      const kinds = new Set<string>();
      for (let at = 0; at < count; at++) {
        const reply = await client.command(...make(at));
        kinds.add(reply instanceof RespError ? reply.text.split(" ")[0] : "ok");
      }
      return [...kinds];
    }, client);
    const libraries = await client.command("FUNCTION", "STATS");
    await server.kill9();

    const restarted = await startBalsa({ ...options, args, data: server.data });
    const next = await RespClient.open(restarted.port);
    expect(await next.command("FUNCTION", "STATS")).toEqual(libraries);
    await restarted.kill9();
  });
}

function load(at: number, code: string): string[] {
  const head = `#!lua name=l${at}\nlocal name, f = 'f${at}', function() return 1 end`;
  return ["FUNCTION", "LOAD", `${head} ${code}`];
}

/** Lua that makes a string `s` of 2 ** `power` bytes. */
function doubled(power: number): string {
  return `local s = 'x' for i = 1, ${power} do s = s .. s end`;
}

test("compiling a script counts", async (send) => {
  const script = (at: number, mib: number) => `return #'${at}${"x".repeat(mib * MIB)}'`;
  expect(await send(3, (at) => ["EVAL", script(at, 11), "0"])).toEqual(["OOM"]);
  expect(await send(3, (at) => ["EVAL_RO", script(at, 11), "0"])).toEqual(["OOM"]);
  expect(await send(3, (at) => ["SCRIPT", "LOAD", script(at, 11)])).toEqual(["OOM"]);
  expect(await send(8, (at) => ["EVAL", script(at, 5), "0"])).toEqual(["ok"]);
});

test("the heap of a library counts while it loads", async (send) => {
  const code = (power: number) => `${doubled(power)} redis.register_function(name, f)`;
  expect(await send(3, (at) => load(at, code(25)))).toEqual(["OOM"]);
  expect(await send(12, (at) => load(at, code(22)))).toEqual(["ok"]);
  expect(await send(24, (at) => ["FCALL", `f${at % 12}`, "0"])).toEqual(["ok"]);
});

test("a stopped script is freed before earlier ones run again", async (send, client) => {
  const script = (mb: number) =>
    `redis.call('INCR', 'n') local t = {} for i = 1, ${mb} do t[i] = string.rep('y', 1e6) .. i end`;
  await send(20, (at) => ["SET", `k${at}`, "x".repeat(MIB)]);
  await send(5, (at) => load(at, `redis.register_function(name, f) --${"x".repeat(3 * MIB)}`));
  for (let round = 1; round <= 3; round++) {
    const replies = await client.pipeline([55, 80].map((mb) => ["EVAL", script(mb), "0"]));
    expect(replies).toMatchObject([null, { text: expect.stringMatching(/^OOM /) }]);
    expect(await client.command("GET", "n")).toBe(`${round}`);
  }
});

test("a compressed library counts before it is unpacked", async (send) => {
  // In LZF, one literal byte, and then references that each repeat it 264 times.
  const packed = `\0x${"\xe0\xff\0".repeat(MIB)}`;
  const dump = `\xf5\xc3${writeLength(packed.length)}${writeLength(1 + 264 * MIB)}${packed}`;
  expect(await send(1, () => ["FUNCTION", "RESTORE", withFooter(dump)])).toEqual(["OOM"]);
});

test("the functions that libraries register count", async (send) => {
  const many = (count: number) =>
    `for i = 1, ${count} do redis.register_function(name .. '_' .. i, f) end`;
  const described = `${doubled(20)} ` +
    "redis.register_function{function_name = name, callback = f, description = s}";
  expect(await send(2, (at) => load(at, many(120_000)))).toEqual(["OOM"]);
  for (const code of [described, many(5000)]) {
    expect(await send(1, () => ["FUNCTION", "FLUSH"])).toEqual(["ok"]);
    expect(await send(30, (at) => load(at, code))).toEqual(["ok", "OOM"]);
  }
});

testIn256Mb("the functions of many tenants are registered again on demand", async (options) => {
  const server = await startBalsa(options);
  const admin = await RespClient.open(server.port);
  const code = "for i = 1, 6000 do redis.register_function('F' .. i, f) end";
  const clients: RespClient[] = [];
  for (let at = 0; at < 100; at++) {
    clients.push(await login(server.port, await issue(admin, `add t${at}`)));
    expect(await clients[at].command(...load(at, code))).toBe(`l${at}`);
  }
  expect(await clients[0].command("FCALL", "F6000", "0")).toBe(1);
  expect(await clients[1].command("FUNCTION", "DELETE", "l1")).toBe("OK");
  expect(await clients[1].command("FUNCTION", "LIST")).toEqual([]);
  await server.kill9();
});
