/** What commands announce to the budget, and what they do if it has no space. */

import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { DataCommand } from "../../../src/commands/command.ts";
import { resolve } from "../../../src/commands/table.ts";
import {
  NO_SPACE_NOW,
  readWithin,
  UnreadReplies,
} from "../../../src/server/clients/unread_replies.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { LocalRunner } from "../../commands/local_runner.ts";
import { SINCE } from "../../../src/state_versions.ts";

const driver = await loadSqlite();
const LONG = "x".repeat(400_000);

let directory: string;
let ops: SqlRedisOperations;
let runner: LocalRunner;
const run = (...argv: string[]) => runner.exec(argv, 2);

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "balsa-copies-"));
  const sql = driver.open(join(directory, "state.db"), { synchronous: "normal" });
  ops = new SqlRedisOperations(sql, { now: () => 0, cacheBytes: 1e8 });
  ops.setApplied({ ...ops.applied, version: SINCE.groupsByBytes });
  runner = new LocalRunner(1000, ops);
});
afterEach(() => {
  ops.setApplied({ ...ops.applied, index: 2 });
  ops.close();
  rmSync(directory, { recursive: true });
});

test("the readers of a long stream entry share one copy", () => {
  run("XADD", "s", "1", "f", LONG);
  let announced = 0;
  ops.work.pressure.onAllocate = (bytes) => (announced += bytes) > 0;
  const id = { ms: 1, seq: 0 };
  for (let reader = 0; reader < 100; reader++) {
    const [entry] = ops.collection(0, "s", "stream")!.range(id, id);
    expect(entry.words[1] === LONG).toBe(true);
  }
  expect(announced).toBeWithin(LONG.length, 2 * LONG.length);
});

test("another entry with the same ID is not taken for the shared one", () => {
  const fieldOf = (key: string) => run("XRANGE", key, "-", "+").split("\r\n")[6];
  for (const key of ["a", "b", "c"]) run("XADD", key, "1", key, LONG);
  expect(["a", "b", "a"].map(fieldOf)).toEqual(["a", "b", "a"]);
  run("RENAME", "b", "a");
  expect(fieldOf("a")).toBe("b");
  run("COPY", "c", "a", "REPLACE");
  expect(fieldOf("a")).toBe("c");
  run("XTRIM", "a", "MAXLEN", "0");
  run("XSETID", "a", "0-1");
  run("XADD", "a", "1", "again", LONG);
  expect(fieldOf("a")).toBe("again");
});

test.each([
  [["JSON.SET", "k", "$", `"${LONG}"`], ["JSON.STRLEN", "k"]],
  [["SETRANGE", "k", "2000000", "x"], ["GET", "k"]],
  [["RPUSH", "k", ...Array(5000).fill("x".repeat(500))], ["LRANGE", "k", "0", "-1"]],
])("without space a write runs, and a long read in a transaction is refused: %#", (write, read) => {
  ops.work.pressure.onAllocate = () => false;
  expect(run(...write)).toMatch(/^[+:]/);
  ops.setApplied({ ...ops.applied, index: 1 });
  ops.flushAll();
  ops.cache.dropDerived();
  const unread = new UnreadReplies();
  unread.bytesMax = runner.context.memoryBytes = 1e8;
  const reply = () => readWithin(unread, runner.context, resolve(read) as DataCommand, read);
  expect(reply() === NO_SPACE_NOW).toBe(true);
  ops.work.pressure.onAllocate = () => true;
  expect(reply()).not.toBe(NO_SPACE_NOW);
});

test("the copies of long names in the cache are announced", () => {
  const names = Array.from({ length: 20 }, (_, at) => at + LONG);
  for (const name of names) run("SET", name, "v");
  let announced = 0;
  ops.work.pressure.onAllocate = (bytes) => (announced += bytes) > 0;
  for (const name of names) expect(ops.find(0, name)?.value).toBe("v");
  expect(announced).toBeGreaterThanOrEqual(names.length * LONG.length);
});
