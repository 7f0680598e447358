/** What commands of Redis 8 do over time, and what they tell of a node. */

import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

let balsa: Server;
let client: RespClient;
let other: RespClient;

beforeAll(async () => {
  balsa = await startBalsa({ http: false });
  [client, other] = [await RespClient.open(balsa.port), await RespClient.open(balsa.port)];
});
afterEach(() => run("FLUSHALL"));
afterAll(cleanupAll);

const run = (line: string, by = client) => by.command(...line.split(" "));
const isWaiting = () =>
  until(async () => String(await run("INFO clients")).includes("blocked_clients:1"), "it waits");

test("XNACK wakes a client that waits in XREADGROUP CLAIM", async () => {
  await run("XADD s 1-0 f v");
  await run("XGROUP CREATE s g 0");
  await run("XREADGROUP GROUP g a STREAMS s >");
  const reading = run("XREADGROUP GROUP g b BLOCK 0 CLAIM 1000000 STREAMS s >", other);
  await isWaiting();
  expect(await run("XNACK s g FAIL IDS 1 1-0")).toBe(1);
  const [[key, [[id, words, , deliveries]]]] = await reading as [[string, unknown[][]]];
  expect([key, id, words, deliveries]).toEqual(["s", "1-0", ["f", "v"], 1]);
  expect(await run("XPENDING s g")).toEqual([1, "1-0", "1-0", [["b", "1"]]]);
});

test("XREADGROUP CLAIM takes an entry as soon as it is idle for long enough", async () => {
  await run("XADD s 1-0 f v");
  await run("XGROUP CREATE s g 0");
  const started = performance.now();
  const reading = run("XREADGROUP GROUP g b BLOCK 0 CLAIM 700 STREAMS s >", other);
  expect(await reading).toBeArray();
  const claiming = run("XREADGROUP GROUP g c BLOCK 0 CLAIM 700 STREAMS s >", other);
  const [[, [[id, , idleMs]]]] = await claiming as [[string, unknown[][]]];
  expect(id).toBe("1-0");
  expect(Number(idleMs)).toBeGreaterThanOrEqual(700);
  expect(performance.now() - started).toBeGreaterThan(600);
  // The time of an entry that comes later counts, too.
  const waiting = run("XREADGROUP GROUP g d BLOCK 0 CLAIM 600000 STREAMS s >", other);
  await isWaiting();
  await run("XACK s g 1-0");
  await run("XADD s 2-0 f v");
  expect(await waiting).toBeArray();
  expect(await run("XREADGROUP GROUP g e BLOCK 0 CLAIM 300 STREAMS s >", other)).toBeArray();
});

test("BLMOVEM waits for as many elements as requested", async () => {
  await run("RPUSH a 1");
  const moving = run("BLMOVEM a b LEFT RIGHT 0 EXACTLY 3 BULK", other);
  await isWaiting();
  await run("RPUSH a 2");
  expect(await run("LLEN a")).toBe(2);
  await run("RPUSH a 3 4");
  expect(await moving).toEqual(["1", "2", "3"]);
  expect(await run("LRANGE b 0 -1")).toEqual(["1", "2", "3"]);
});

test("HOTKEYS counts what the keys cost, from START to STOP", async () => {
  const get = async () => {
    const found = await run("HOTKEYS GET") as unknown[][] | null;
    if (found === null) return null;
    const flat = found[0];
    return Object.fromEntries(flat.flatMap((name, i) => i % 2 === 0 ? [[name, flat[i + 1]]] : []));
  };
  expect(await get()).toBe(null);
  expect(await run("HOTKEYS START METRICS 2 CPU NET COUNT 2")).toBe("OK");
  await run(`SET big ${"x".repeat(1000)}`);
  for (let i = 0; i < 20; i++) await run("INCR busy");
  await run("GET none");
  const counted = await get();
  expect(counted).toMatchObject({ "tracking-active": 1, "sample-ratio": 1 });
  expect((counted?.["by-net-bytes"] as unknown[]).filter((_, i) => i % 2 === 0)).toEqual([
    "big",
    "busy",
  ]);
  expect(await run("INFO hotkeys")).toContain("hotkeys-tracking-active:1");
  expect(await run("INFO")).toContain("hotkeys-tracking-active:1");
  expect(await run("HOTKEYS STOP")).toBe("OK");
  await run(`SET later ${"x".repeat(5000)}`);
  const { "by-net-bytes": bytes, "tracking-active": isActive } = (await get())!;
  expect([isActive, bytes]).toEqual([0, counted?.["by-net-bytes"]]);
  expect(await run("HOTKEYS RESET")).toBe("OK");
  expect(await get()).toBe(null);
});

test("INFO keysizes counts keys by size", async () => {
  await run("SET empty ");
  await run("SET five 12345");
  await run("SET six 123456");
  await run(`SET long ${"x".repeat(2000)}`);
  await run("RPUSH list 1 2 3");
  await run("XADD stream * f v");
  const lines = String(await run("INFO keysizes")).split("\r\n").filter((line) => line !== "");
  expect(lines).toEqual([
    "# Keysizes",
    "db0_distrib_strings_sizes:0=1,4=2,1K=1",
    "db0_distrib_lists_items:2=1",
  ]);
  expect(await run("INFO all")).not.toContain("# Keysizes");
});
