import { afterAll, beforeAll, expect, test } from "bun:test";
import type { RespError } from "../resp_client.ts";
import { ask, WITH_HTTP } from "./http_support.ts";
import { TestShards } from "./sharded.ts";

const KEYS = [...Array.from({ length: 300 }, (_, i) => `key:${i}`), "{b}1", "{b}2"];

let all: TestShards;
beforeAll(async () => {
  all = await TestShards.start(2, { args: WITH_HTTP });
  for (const key of KEYS) await all.command("SET", key, "1");
  await all.command("RPUSH", "{a}list", "1");
});
afterAll(() => all.kill());

async function scan(options: string, onPage?: (page: number) => Promise<void>): Promise<string[]> {
  const keys: string[] = [];
  for (let cursor = "0", page = 0; page === 0 || cursor !== "0"; page++) {
    const reply = await all.command("CLUSTERSCAN", cursor, ...options.split(" "));
    const [next, found] = reply as [string, string[]];
    keys.push(...found);
    cursor = next;
    await onPage?.(page);
  }
  return keys.sort();
}

test("CLUSTERSCAN returns each key of all shards once, and filters as Valkey does", async () => {
  expect(await scan("COUNT 20")).toEqual([...KEYS, "{a}list"].sort());
  expect(await scan("TYPE list")).toEqual(["{a}list"]);
  expect(await scan("MATCH key:29? COUNT 100")).toEqual(KEYS.slice(290, 300));
  for (const options of ["SLOT 3300", "MATCH {b}*", "MATCH {b}* SLOT 3300"]) {
    expect(await scan(options)).toEqual(["{b}1", "{b}2"]);
  }
  expect(await scan("MATCH {b}* SLOT 3")).toEqual([]);
  expect(JSON.stringify(await ask(all.node(0), "CLUSTERSCAN 0-{a}-0 SLOT 15495 COUNT 999")))
    .toContain("{a}list");
});

test.each([
  ["5", "Invalid cursor"],
  ["x-{b}-z", "Invalid cursor"],
  ["0 SLOT 16384", "out of range slot"],
  ["0 SLOT 1 SLOT 2", "only be specified once"],
  ["0-{b}-0 SLOT 3", "slot mismatch"],
  ["0 TYPE foo", "unknown type name 'foo'"],
  ["0 COUNT 0", "syntax error"],
])("CLUSTERSCAN %s is refused", async (line, error) => {
  expect((await all.command("CLUSTERSCAN", ...line.split(" ")) as RespError).text).toContain(error);
});

test("the cursor is no key for ACL rules", async () => {
  const client = await all.node(0).client();
  await client.command("ACL", "SETUSER", "lister", "on", "nopass", "~key:*", "+@read");
  expect(await client.command("ACL", "DRYRUN", "lister", "CLUSTERSCAN", "0-{b}-0")).toBe("OK");
});

test("no key is missed if slots move away and back during a scan", async () => {
  const keys = await scan("MATCH key:* COUNT 20", async (page) => {
    if (page !== 3) return;
    await all.move(0, 1, 1000, 5000);
    await all.move(1, 0, 1000, 5000);
  });
  expect([...new Set(keys)]).toEqual(KEYS.slice(0, 300).sort());
});
