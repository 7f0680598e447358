import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { cleanupAll, type Server, sleep, startBalsa, until } from "../harness.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";

const MIB = 1024 * 1024;
const VALUE = "v".repeat(MIB);
/** The memory limit for replies in megabytes, low enough that the test reaches it. */
const LIMIT_MB = 24;
const TOO_LONG = "ERR reply exceeds the limit of 25165824 bytes (--replies-mb): ask for less";

let balsa: Server;
let client: RespClient;

async function start(...args: string[]): Promise<Server> {
  const server = await startBalsa({ args });
  const writer = await RespClient.open(server.port);
  expect(await writer.command("SET", "v:1", VALUE)).toBe("OK");
  await writer.command("RPUSH", "list", ...Array<string>(6).fill(VALUE));
  await writer.command("RPUSH", "ones", ...Array<string>(LIMIT_MB + 1).fill("1"));
  writer.close();
  return server;
}

beforeAll(async () => {
  balsa = await start("--replies-mb", String(LIMIT_MB));
  client = await RespClient.open(balsa.port);
});

afterAll(async () => {
  client.close();
  await balsa.stop();
  cleanupAll();
});

/** The server's peak memory in bytes. */
function peakBytes({ pid }: Server): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) * 1024;
}

/** Sends commands. Returns the size of the replies and how they end, without keeping the values. */
async function answerTo(
  { port }: Server,
  ...commands: string[][]
): Promise<{ bytes: number; end: string }> {
  const socket = connect(port, "127.0.0.1");
  const last = "$7\r\nthe end\r\n";
  let [bytes, end] = [0, ""];
  socket.write([...commands, ["ECHO", "the end"]].map(encodeCommand).join(""), "latin1");
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    end = (end + chunk.toString("latin1", Math.max(0, chunk.length - 300))).slice(-300);
    if (end.endsWith(last)) break;
  }
  socket.destroy();
  expect(end).toEndWith(last);
  return { bytes: bytes - last.length, end: end.slice(0, -last.length).replace(/^v+\r\n/, "") };
}

const mget = (count: number) => ["MGET", ...Array<string>(count).fill("v:1")];
const bytesOf = (count: number) =>
  count * (VALUE.length + "$1048576\r\n\r\n".length) + `*${count}\r\n`.length;

test("a reply of some hundred megabytes comes whole, and costs little memory", async () => {
  const server = await start("--replies-mb", "1000");
  const before = peakBytes(server);
  const count = 300;
  expect((await answerTo(server, mget(count))).bytes).toBe(bytesOf(count));
  expect(peakBytes(server) - before).toBeLessThan(150 * MIB);
  await server.stop();
}, 300_000);

test("a reply above the size limit is refused before its first byte", async () => {
  const sort = ["SORT", "ones", "BY", "nosort", "GET", "v:*"];
  const some = [...sort, "LIMIT", "0", "20"];
  expect((await answerTo(balsa, some)).bytes).toBe(bytesOf(20));
  expect((await answerTo(balsa, ["HELLO", "3"], some)).bytes).toBeGreaterThan(bytesOf(20));
  for (const command of [mget(LIMIT_MB + 1), sort, ["SORT_RO", ...sort.slice(1)]]) {
    expect(await client.command(...command)).toMatchObject({ text: TOO_LONG });
  }
  // A single value is always returned.
  expect(await client.command("GET", "v:1") === VALUE).toBe(true);
});

test("EXEC refuses each read for which there is no space, and answers its writes", async () => {
  const range = ["LRANGE", "list", "0", "-1"];
  const reads = Array.from({ length: 5 }, () => range);
  for (const write of [["SET", "written", "yes"], ["STRLEN", "written"]]) {
    const { bytes, end } = await answerTo(balsa, ["MULTI"], ...reads, write, ["EXEC"]);
    expect(end).toBe(`-${TOO_LONG}\r\n`.repeat(2) + (write[0] === "SET" ? "+OK\r\n" : ":3\r\n"));
    expect(Math.floor(bytes / MIB)).toBe(18);
  }
});

/** Opens a client that requests nearly as much as the limit allows, and does not read the reply. */
async function askAndWait(): Promise<Socket> {
  const socket = connect(balsa.port, "127.0.0.1");
  socket.on("error", () => {});
  await new Promise<void>((connected) => socket.once("connect", connected));
  socket.pause();
  socket.write(encodeCommand(mget(LIMIT_MB - 2)));
  await until(async () => WAITING.test(await clients()), "a reply that waits");
  return socket;
}

/** Matches a client in CLIENT LIST with megabytes of unread output whose last command was MGET. */
const WAITING = /id=(\d+) [^\n]*omem=\d{8,} [^\n]*cmd=mget/;

async function clients(): Promise<string> {
  return await client.command("CLIENT", "LIST") as string;
}

test("a long reply shows one state of the data, and later replies follow it", async () => {
  for (let i = 0; i < 2; i++) await client.command("RPUSH", "long", ...Array(10).fill(VALUE));
  const slow = await RespClient.open(balsa.port);
  slow.pause();
  const behind = [["HELLO", "3"], ["RESET"], ["ECHO", "last"]];
  await slow.send([["LRANGE", "long", "0", "-1"], ...behind].map(encodeCommand).join(""));
  await until(async () => /omem=\d{7,} .*cmd=lrange/.test(await clients()), "the reply");
  await client.command("LSET", "long", "19", "changed");
  await client.command("DEL", "long");
  slow.resume();
  const values = await slow.read() as string[];
  expect(values.length === 20 && values.every((value) => value === VALUE)).toBe(true);
  expect(await slow.read()).toContain("proto");
  expect([await slow.read(), await slow.read()]).toEqual(["RESET", "last"]);
  slow.close();
});

test("a read waits for memory, which CLIENT KILL frees during a long reply", async () => {
  const idle = await askAndWait();
  const next = answerTo(balsa, mget(10));
  expect(await Promise.race([next, sleep(300)])).toBeUndefined();
  expect(await client.command("GET", "v:1") === VALUE).toBe(true);
  const id = WAITING.exec(await clients())![1];
  expect(await client.command("CLIENT", "KILL", "ID", id)).toBe(1);
  expect((await next).bytes).toBe(bytesOf(10));
  idle.destroy();
});

test("a reply with the elements that a write removed is always sent", async () => {
  for (let i = 0; i < 2; i++) await client.command("RPUSH", "queue", ...Array(13).fill(VALUE));
  expect((await answerTo(balsa, ["LPOP", "queue", "26"])).bytes).toBe(bytesOf(26));
  expect(await client.command("EXISTS", "queue")).toBe(0);
});

async function post(path: string, body: unknown): Promise<Response> {
  const url = `http://127.0.0.1:${balsa.httpPort}${path}`;
  return await fetch(url, { method: "POST", body: JSON.stringify(body) });
}

test("HTTP streams long replies, and replaces an oversized one with an error", async () => {
  const { result } = await (await post("/", mget(20))).json() as { result: string[] };
  expect(result.length === 20 && result.every((value) => value === VALUE)).toBe(true);
  const tooLong = await post("/", mget(LIMIT_MB + 1));
  expect([tooLong.status, await tooLong.json()]).toEqual([400, { error: TOO_LONG }]);
  for (const path of ["/pipeline", "/multi-exec"]) {
    const batch = await post(path, [["SET", "a", "1"], mget(LIMIT_MB + 1), ["GET", "a"]]);
    expect(await batch.json()).toEqual([{ result: "OK" }, { error: TOO_LONG }, { result: "1" }]);
  }
});

test("an unread HTTP response releases its memory to other clients", async () => {
  const keys = mget(LIMIT_MB - 2).slice(1).join("/");
  const url = `http://127.0.0.1:${balsa.httpPort}/mget/${keys}`;
  for (let i = 0; i < 3; i++) {
    expect((await fetch(url, { method: "HEAD" })).status).toBe(200);
    const left = new AbortController();
    await fetch(url, { signal: left.signal });
    left.abort();
  }
  expect((await answerTo(balsa, mget(LIMIT_MB - 2))).bytes).toBe(bytesOf(LIMIT_MB - 2));
});

test("a write whose reply finds no memory is UNKNOWN, over RESP and HTTP", async () => {
  const server = await startBalsa({ args: ["--replies-mb", "8"] });
  const writer = await RespClient.open(server.port);
  await writer.command("RPUSH", "large", ...Array<string>(30).fill(VALUE));
  await writer.command("RPUSH", "jobs", VALUE, VALUE);
  const slow = await RespClient.open(server.port);
  slow.pause();
  await slow.send(encodeCommand(["LPOP", "large", "30"]));
  await until(async () => await writer.command("LLEN", "large") === 0, "an unread reply");
  const unknown = expect.stringMatching(/^UNKNOWN The command was executed/);
  expect(await writer.command("LPOP", "jobs")).toMatchObject({ text: unknown });
  const response = await fetch(`http://127.0.0.1:${server.httpPort}/lpop/jobs`);
  expect(await response.json()).toEqual({ error: unknown });
  expect(await writer.command("LLEN", "jobs")).toBe(0);
  slow.close();
  writer.close();
  await server.stop();
});
