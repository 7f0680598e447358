import { afterEach, beforeEach, expect, test } from "bun:test";
import { ElementTables, rangeRow } from "../../../src/storage/collections/element_tables.ts";
import { FlushRunner } from "../../../src/storage/flush/runner.ts";
import { RecordedDatabase } from "../../../src/storage/sqlite/recorded_database.ts";
import { prepareSchema } from "../../../src/storage/flush/schema.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import type { SqlDatabase } from "../../../src/storage/sqlite/types.ts";
import { WorkerOutcome } from "../../../src/storage/workers/outcome.ts";

let sql: SqlDatabase;

beforeEach(async () => {
  sql = (await loadSqlite()).open(":memory:", { synchronous: "normal", memory: true });
  prepareSchema(sql);
});

afterEach(() => sql.close());

/** The elements by their index of places, which a write must change with the row. */
function byPlace(table: "hash" | "set" | "zset", owner: number): unknown[] {
  return new ElementTables(sql).page(table, owner, 0, 100);
}

/** Writes as a flush on another thread does: recorded, then run in its own order. */
function writeRemotely(write: (tables: ElementTables) => void): void {
  const recorder = new RecordedDatabase(sql);
  const tables = new ElementTables(recorder);
  recorder.isOn = true;
  write(tables);
  const runner = new FlushRunner(sql, new WorkerOutcome());
  const { texts } = recorder;
  runner.run({ kind: "write", texts, first: true, last: true }, recorder.take());
}

const ways = [
  ["this", (write: (tables: ElementTables) => void) => write(new ElementTables(sql))],
  ["another", writeRemotely],
] as const;

test.each(ways)("elements written on %s thread keep or change their places", (_, write) => {
  write((tables) => {
    tables.write("hash", 1, ["b", 1, "old", null]);
    tables.write("hash", 1, ["a", 2, "old", 5]);
    tables.write("zset", 1, ["b", 1, 10]);
    tables.write("zset", 1, ["a", 2, 20]);
    tables.write("set", 1, ["b", 1]);
    tables.write("set", 1, ["a", 2]);
  });
  write((tables) => {
    // "b" keeps its place, and "a" was removed and added again.
    tables.write("hash", 1, ["b", 1, "new", 7]);
    tables.write("hash", 1, ["a", 9, "new", null]);
    tables.write("zset", 1, ["b", 1, 30]);
    tables.write("zset", 1, ["a", 9, 20]);
    tables.write("set", 1, ["b", 1]);
    tables.write("set", 1, ["a", 9]);
  });
  expect(byPlace("hash", 1)).toEqual([["b", 1, "new", 7], ["a", 9, "new", null]]);
  expect(byPlace("zset", 1)).toEqual([["b", 1, 30], ["a", 9, 20]]);
  expect(byPlace("set", 1)).toEqual([["b", 1], ["a", 9]]);
  expect(new ElementTables(sql).one("hash", 1, "a")).toEqual(["a", 9, "new", null]);
  const scores = "SELECT member FROM zset INDEXED BY zset_by_score WHERE owner = 1 ORDER BY score";
  expect(sql.prepare(scores).all()).toEqual([{ member: "a" }, { member: "b" }]);
});

test.each(ways)("the last write of an element counts on %s thread", (_, write) => {
  const names = ["z", "\xff", "m", "\0", "a".repeat(2000), "é", ""];
  write((tables) => {
    for (const owner of [2, 1]) {
      for (const [at, name] of names.entries()) {
        tables.write("hash", owner, [name, at + 1, "first", null]);
        tables.write("list", owner, [at, name]);
      }
      for (const name of names.slice(0, 4)) tables.write("hash", owner, [name]);
      for (const name of names.slice(0, 2)) tables.write("hash", owner, [name, 20, "last", null]);
      tables.write("hash", owner, [names[0]]);
      tables.write("list", owner, [0]);
    }
  });
  for (const owner of [1, 2]) {
    expect(byPlace("hash", owner)).toEqual([
      ...names.slice(4).map((name, at) => [name, at + 5, "first", null]),
      [names[1], 20, "last", null],
    ]);
    expect(new ElementTables(sql).rows("list", owner).map(([, value]) => value))
      .toEqual(names.slice(1));
  }
});

test.each(ways)("many rows on %s thread are written as each by itself", (_, write) => {
  const numbers = Array.from({ length: 100 }, (_, at) => at + 1);
  const nameOf = (n: number) => `name${1000 + n}`;
  const valueOf = (n: number) => n === 70 ? "long".repeat(2000) : `value${n}`;
  const placeOf = (n: number) => n === 40 ? 500 : n;
  write((tables) => {
    for (const n of numbers) tables.write("hash", 1, [nameOf(n), n, "old", null]);
    for (const n of numbers) tables.write("list", 1, [n, "old"]);
  });
  write((tables) => {
    for (const n of numbers) tables.write("hash", 1, [nameOf(n), placeOf(n), valueOf(n), null]);
    // One element twice in a group, with two places.
    tables.write("hash", 1, [nameOf(5), 600, "last", null]);
    for (const n of numbers) tables.write("list", 1, [n, valueOf(n)]);
    tables.write("list", 1, rangeRow(3, 99));
    tables.write("list", 1, [50, "again"]);
  });
  const hash = numbers.map((n) =>
    n === 5 ? [nameOf(n), 600, "last", null] : [nameOf(n), placeOf(n), valueOf(n), null]
  );
  expect(byPlace("hash", 1)).toEqual(hash.sort((a, b) => Number(a[1]) - Number(b[1])));
  expect(new ElementTables(sql).rows("list", 1))
    .toEqual([[1, "value1"], [2, "value2"], [50, "again"], [100, "value100"]]);
});
