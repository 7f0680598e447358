/** A node in 256 MB whose key names alone do not fit in its free memory. */

import { afterAll, expect } from "bun:test";
import { existsSync } from "node:fs";
import { killsIn, makeGroup, removeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { cleanupAll, type Server, sleep, startBalsa } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { MIB } from "./consumers.ts";

const KEYS = 110;
const nameOf = (at: number) => `${at}`.padEnd(MIB, "x");
const group = existsSync("/proc/self/cgroup") ? makeGroup(256) : undefined;
let server: Server | undefined;

afterAll(async () => {
  await server?.kill9();
  await cleanupAll();
  if (group !== undefined) removeGroup(group.path);
});

testWhere(group !== undefined, "cgroups")(
  "long names are listed, evicted and expired",
  async () => {
    server = await startBalsa({
      wrapper: group!.wrapper,
      args: ["--request-timeout", "60s"],
    });
    const client = await RespClient.open(server.port);
    const shrinksTo = async (keys: number) => {
      while (!(Number(await client.command("DBSIZE")) <= keys)) await sleep(100);
    };
    for (let at = 0; at < KEYS; at++) {
      expect(await client.command("SET", nameOf(at), "v", "EX", "1000")).toBe("OK");
    }
    expect(`${await client.command("RANDOMKEY")}`.length).toBe(MIB);
    expect(await client.command("SCAN", "0", "COUNT", "1000", "MATCH", "*zz*")).toEqual(["0", []]);
    expect(await client.command("KEYS", "*zz*")).toEqual([]);
    expect(await client.command("KEYS", "?")).toEqual([]);
    expect(textOf(await client.command("SFLUSH", "0", "16000"))).toMatch(/OOM /);
    await client.command("CONFIG", "SET", "maxmemory-policy", "volatile-ttl", "maxmemory", "50mb");
    await shrinksTo(50);
    const atMs = `${Date.now() + 5000}`;
    for (let at = 0; at < KEYS; at++) await client.command("PEXPIREAT", nameOf(at), atMs);
    await shrinksTo(0);
    expect(killsIn(group!)).toBe(0);
  },
  300_000,
);
