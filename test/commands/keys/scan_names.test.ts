import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Bytes } from "../../../src/base/bytes.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import type { SqlDatabase } from "../../../src/storage/sqlite/types.ts";
import { LocalRunner } from "../local_runner.ts";

let sql: SqlDatabase;
let ops: SqlRedisOperations;
let runner: LocalRunner;
beforeAll(async () => {
  const driver = await loadSqlite();
  sql = driver.open("", { synchronous: "normal", memory: true });
  ops = new SqlRedisOperations(sql, {
    cacheBytes: 1e8,
    now: () => 0,
  });
  runner = new LocalRunner(1000, ops);
  runner.context.isLocal = true;
});
afterAll(() => {
  settle();
  return ops.close();
});

/** The reply in RESP2, as an array of lines. */
function ask(...argv: Bytes[]): Bytes[] {
  return runner.exec(argv, 2).split("\r\n").filter((line) => line !== "" && !/^[*$]/.test(line));
}

/** All names of an iteration, and how many pages it had. */
function all(...options: Bytes[]): { names: Bytes[]; pages: number } {
  const names: Bytes[] = [];
  let pages = 0;
  for (let cursor = "0"; cursor !== "0" || pages === 0; pages++) {
    const [next, ...found] = ask("scannames", cursor, ...options);
    names.push(...found);
    cursor = next;
  }
  return { names, pages };
}

function settle(): void {
  ops.setApplied({ ...ops.applied, index: ops.applied.index + 1 });
  ops.flushAll();
}

test("a pattern that begins with letters reads only the keys that do", () => {
  for (let i = 0; i < 3001; i++) ops.set(0, `user:${i}:name`, "", Infinity);
  settle();
  ops.set(0, "user:42:mail", "", Infinity);
  ops.set(0, "user:42:Zo\xc3\xab", "", Infinity);
  ops.edit(0, "user:42:tags", "set").add("x");
  ops.del(0, "user:42:name");
  const found = ["user:42:Zo\xc3\xab", "user:42:mail", "user:42:tags"];
  expect(all("MATCH", "user:42:*", "COUNT", "10")).toEqual({ names: found, pages: 1 });
  expect(all("MATCH", "user:42:*", "TYPE", "set").names).toEqual(["user:42:tags"]);
  expect(all("MATCH", "user:4[12]:[a-n]*").names).toEqual(["user:41:name", "user:42:mail"]);
  expect(all("MATCH", "*:tags", "COUNT", "1000")).toEqual({ names: ["user:42:tags"], pages: 4 });
  expect(all("MATCH", "user:42:mail")).toEqual({ names: ["user:42:mail"], pages: 1 });
  settle();
  expect(all("MATCH", "user:42:*", "COUNT", "1").names).toEqual(found);
  expect(ask("scannames", ">user:42:n", "MATCH", "user:42:*")).toEqual(["0", "user:42:tags"]);
});

test("a level of the tree has its folders and keys, whatever is in them", () => {
  ops.set(0, "user:", "", Infinity);
  ops.set(0, "visits", "", Infinity);
  expect(ask("scannames", "0", "DELIMITER", ":")).toEqual(["0", "user:", "visits"]);
  expect(ask("scannames", "0", "MATCH", "user:300*", "DELIMITER", ":")).toEqual([
    "0",
    "user:3000:",
    "user:300:",
  ]);
  const { names, pages } = all("MATCH", "user:*", "DELIMITER", ":", "COUNT", "500");
  expect([names.length, pages, names[0], names[1]]).toEqual([3002, 7, "user:", "user:0:"]);
});

test("expired keys are left out", () => {
  ops.set(0, "old", "", 900);
  ops.set(0, "young", "", 2000);
  expect(all("MATCH", "[oy]*").names).toEqual(["young"]);
});

test("wrong requests", () => {
  const cases: [Bytes, ...Bytes[]][] = [
    ["-ERR invalid cursor", "5"],
    ["-ERR syntax error", "0", "COUNT", "0"],
    ["-ERR syntax error", "0", "DELIMITER"],
    ["-ERR syntax error", "0", "DELIMITER", ""],
    ["-ERR syntax error", "0", "WITHTYPE"],
    ["-ERR syntax error", "0", "DELIMITER", ":", "TYPE", "set"],
    ["-ERR DELIMITER needs a pattern whose only wildcard is a * at its end", "0"].concat([
      ...["MATCH", "*a*", "DELIMITER", ":"],
    ]) as [Bytes, ...Bytes[]],
  ];
  for (const [reply, ...argv] of cases) expect(ask("scannames", ...argv)).toEqual([reply]);
  runner.context.isLocal = false;
  expect(ask("scannames", "0")[0]).toContain("cannot run in a script");
  runner.context.isLocal = true;
});
