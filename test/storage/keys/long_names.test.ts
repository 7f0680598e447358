/** Groups of long names end at a size, and at the same name whatever a node has flushed. */

import { afterEach, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import type { DataCommand } from "../../../src/commands/command.ts";
import { DataContext } from "../../../src/commands/data_context.ts";
import { resolve } from "../../../src/commands/table.ts";
import { SINCE } from "../../../src/state_versions.ts";
import { GROUP_BYTES } from "../../../src/storage/groups.ts";
import { KeptNames } from "../../../src/storage/keys/kept_names.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { TooMuchMemory } from "../../../src/storage/meters/memory_meter.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { plainReply } from "../../resp/plain_reply.ts";

const driver = await loadSqlite();
const NUMBERS = Array.from({ length: 40 }, (_, at) => 10 + at);
/** Four of them fill a group, and 16 a page. */
const nameOf = (number: number) => `${number}`.padEnd(GROUP_BYTES / 4, "x");
const numberOf = (name: string) => parseInt(name);
const opened: SqlRedisOperations[] = [];
afterEach(async () => {
  for (const ops of opened.splice(0)) {
    ops.setApplied(ops.applied);
    await ops.close();
  }
});

/** Runs `fill` for each number, and flushes after the first `flushed`. $ is its name, # itself. */
function make(fill: string, flushed = 40, version: number = SINCE.groupsByBytes) {
  const sql = driver.open("names", { synchronous: "normal", memory: true });
  const ops = new SqlRedisOperations(sql, { cacheBytes: 0, now: () => 0 });
  opened.push(ops);
  ops.setApplied({ ...ops.applied, version });
  const context = new DataContext(ops, new Prng(1));
  const run = (line: string, number = 0) => {
    const argv = line.replace("#", `${number}`).replace("$", nameOf(number)).split(" ");
    return plainReply((resolve(argv) as DataCommand).run(context, argv));
  };
  for (const [at, number] of NUMBERS.entries()) {
    for (const line of fill.split("; ")) run(line, number);
    ops.setApplied(ops.applied);
    if (at + 1 === flushed) ops.flushAll();
  }
  const pages = (command: string, options = "") => {
    const found: number[][] = [];
    let [cursor, names] = ["0", [""]];
    do {
      [cursor, names] = run(`${command} ${cursor} COUNT 1000${options}`) as [string, string[]];
      found.push(names.map(numberOf));
    } while (cursor !== "0");
    return found;
  };
  return { ops, context, run, pages };
}

test.each([0, 29, 40])("pages of keys, of which %d are flushed", (flushed) => {
  const { ops, context, run, pages } = make("SET $ v", flushed);
  run("DEL $", 36);
  const left = NUMBERS.filter((number) => number !== 36);
  const down = left.toReversed();
  expect(pages("SCAN")).toEqual([down.slice(0, 16), down.slice(16, 32), down.slice(32)]);
  expect(pages("SCAN", " MATCH *xx*")).toEqual([down.slice(0, 32), down.slice(32)]);
  expect([...ops.keys(0)].map(numberOf)).toEqual(left);
  expect(numberOf(ops.randomKey(0, 0.01)!)).toBe(10);
  context.isLocal = true;
  expect(pages("SCANNAMES").flat()).toEqual(left);
  expect(pages("SCANNAMES", " DELIMITER :").flat()).toEqual(left);
});

test.each([0, 29, 40])("the expiry of keys in ten databases, %d flushed", (flushed) => {
  const { ops } = make("DBSIZE");
  for (const [at, number] of NUMBERS.entries()) {
    ops.set(at % 10, nameOf(number), "v", number);
    ops.setApplied(ops.applied);
    if (at + 1 === flushed) ops.flushAll();
  }
  for (let at = 0; at <= NUMBERS.length; at += 4) {
    const due = ops.expired(100, 256);
    expect(due.map(({ key }) => numberOf(key))).toEqual(NUMBERS.slice(at, at + 4));
    for (const { db, key } of due) ops.del(db, key);
    ops.setApplied(ops.applied);
  }
});

test("earlier versions count only the names", () => {
  const { ops, pages } = make("SET $ v EX 9", 29, SINCE.groupsByBytes - 1);
  expect(pages("SCAN")).toEqual([NUMBERS.toReversed()]);
  expect(ops.expired(1e15, 256).length).toBe(40);
});

test("long fields keep their order, and are scanned and expired in groups", () => {
  const { ops, context, run, pages } = make("HSETEX k EX 9 FIELDS 1 $ v");
  context.isLocal = true;
  expect((run("HKEYS k") as string[]).map(numberOf)).toEqual(NUMBERS);
  expect(pages("HSCAN k", " NOVALUES").map(({ length }) => length)).toEqual([16, 16, 8]);
  expect(ops.edit(0, "k", "hash").expired(1e15, 256).map(numberOf)).toEqual([10, 11, 12, 13]);
});

test.each([
  ["SET $ v", "SFLUSH 0 16000"],
  ["SADD k $", "SRANDMEMBER k -99; SRANDMEMBER k 30"],
  ["HSET k # $", "HRANDFIELD k -99 WITHVALUES; HSCAN k 0"],
  ["XGROUP CREATE k $ 0 MKSTREAM", "XINFO GROUPS k; XTRIM k MAXLEN 0 ACKED"],
  [
    "XADD k # f v; XGROUP CREATE k g 0; XREADGROUP GROUP g $ STREAMS k >",
    "XINFO CONSUMERS k g; XPENDING k g - + 99",
  ],
])("after %s, names count as memory: %s", (fill, commands) => {
  const { ops, run } = make(fill);
  for (const command of commands.split("; ")) {
    ops.work.memory.begin(GROUP_BYTES, true);
    expect(() => void run(command)).toThrow(TooMuchMemory);
  }
});

test("KeptNames: the oldest readers drop their names", () => {
  const kept = new KeptNames();
  const dropped: number[] = [];
  for (let at = 0; at < 8; at++) {
    kept.recordBytes({ dropNames: () => dropped.push(at) }, at === 0 ? 1000 : GROUP_BYTES);
  }
  expect(dropped).toEqual([1, 2]);
});
