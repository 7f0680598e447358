/** Texts that grow when they are escaped, on a node in 256 MB. */

import { afterAll, beforeAll, expect } from "bun:test";
import { existsSync } from "node:fs";
import { makeGroup, removeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { type RespClient, textOf } from "../resp_client.ts";
import { MIB, Visitor } from "./consumers.ts";

const group = existsSync("/proc/self/cgroup") ? makeGroup(256) : undefined;
const test = testWhere(group !== undefined, "cgroups");
let server: Server;
let visitor: Visitor;
let client: RespClient;

beforeAll(async () => {
  server = await startBalsa({ runtime: "bun", wrapper: group?.wrapper });
  visitor = new Visitor(server);
  client = await visitor.client();
});

afterAll(async () => {
  visitor.leave();
  await server.kill9();
  await cleanupAll();
  if (group !== undefined) removeGroup(group.path);
});

/** What a listener receives for a command, up to the text `last`. */
async function heard(request: string, port: "port" | "httpPort", command: string[], last: string) {
  let text = "";
  const socket = visitor.send(request, true, port).on("data", (chunk) => text += chunk);
  await until(() => /\+OK|data: subscribe/.test(text), "the listener");
  await client.command(...command);
  await until(() => text.includes(last), last);
  socket.destroy();
  return text;
}

test("an event stream ends with its reason at a message that it cannot convert", async () => {
  const request = "GET /subscribe/news HTTP/1.1\r\nHost: localhost\r\n\r\n";
  const command = ["PUBLISH", "news", "\x01\x01\xff\n".repeat(15 * MIB / 4)];
  expect(await heard(request, "httpPort", command, "event: dropped")).toContain(
    "too large for the free memory",
  );
});

test("MONITOR shortens only a command for which there is no memory", async () => {
  const lineOf = (value: string) =>
    heard("MONITOR\r\n", "port", ["SET", "k", value, "EX", "5"], '"EX" "5"\r\n');
  expect((await lineOf("x".repeat(2 * MIB))).length).toBeGreaterThan(2 * MIB);
  expect((await lineOf("\xff".repeat(15 * MIB))).slice(-80)).toEndWith(
    `\\xff... (${15 * MIB - 4096} more bytes)" "EX" "5"\r\n`,
  );
});

test("a JSON string may have millions of escapes", async () => {
  const text = JSON.stringify('\n\t"\x01'.repeat(500_000));
  expect(await client.command("JSON.SET", "lines", "$", text)).toBe("OK");
  expect(await client.command("JSON.GET", "lines") === text).toBe(true);
});

test("an error may repeat an argument with a million line breaks", async () => {
  const reply = await client.command("CONFIG", "SET", "\n".repeat(MIB), "1");
  expect(`${textOf(reply)}`.replace(/ +/g, " ")).toEndWith("CONFIG SET - ' '");
});
