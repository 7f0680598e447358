import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PACKED_LIMITS } from "../../../src/storage/collections/packing.ts";
import type { CollectionType } from "../../../src/storage/collections/types.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import type { SqlDatabase } from "../../../src/storage/sqlite/types.ts";

const driver = await loadSqlite();
const directory = mkdtempSync(join(tmpdir(), "balsa-packed-"));
afterAll(() => rmSync(directory, { recursive: true }));
let files = 0;

function open(): { readonly sql: SqlDatabase; readonly ops: SqlRedisOperations } {
  const sql = driver.open(join(directory, `${files++}.db`), { synchronous: "normal" });
  let nowMs = 0;
  return { sql, ops: new SqlRedisOperations(sql, { cacheBytes: 1e9, now: () => ++nowMs }) };
}

/** Small collections of each type. `\xe9` is not ASCII, so it is stored as a BLOB. */
function fill(ops: SqlRedisOperations): void {
  const hash = ops.edit(0, "ada", "hash");
  hash.set("born", "1815", NO_EXPIRY);
  hash.set("caf\xe9", "\0", NO_EXPIRY);
  const set = ops.edit(0, "s", "set");
  for (const member of ["b", "", "a"]) set.add(member);
  ops.edit(1, "l", "list").append(["x", "y", "x"]);
  ops.edit(1, "l", "list").push("head", "first");
  const scores = ops.edit(0, "z", "zset");
  for (const [member, score] of [["b", 2.5], ["a", 10], ["c", -Infinity]] as const) {
    scores.set(member, score);
  }
}

const VIEWS = ["hashes", "sets", "lists", "zsets"];
const seenIn = (sql: SqlDatabase) =>
  VIEWS.map((view) =>
    sql.prepare(`SELECT * FROM ${view}`).all().map((row) =>
      Object.values(row).map((value) =>
        value instanceof Uint8Array ? `x'${Buffer.from(value).toString("hex")}'` : value
      )
    )
  );
const rowCounts = (sql: SqlDatabase) =>
  ["hash", "set", "list", "zset"].map((table) =>
    sql.prepare(`SELECT count(*) AS n FROM "${table}"`).get()?.n
  );

test("from version 3 on, the row of a key has its few elements; views show them the same", () => {
  const [older, newer] = [2, 3].map((version) => {
    const { sql, ops } = open();
    ops.setApplied({ ...ops.applied, index: 1, version });
    fill(ops);
    ops.setApplied({ ...ops.applied, index: 2 });
    ops.flushAll();
    return sql;
  });
  expect(rowCounts(older)).toEqual([2, 3, 4, 3]);
  expect(rowCounts(newer)).toEqual([0, 0, 0, 0]);
  expect(seenIn(newer)).toEqual(seenIn(older));
  expect(seenIn(newer)[0]).toEqual([[0, "ada", "born", "1815"], [
    0,
    "ada",
    "x'636166e9'",
    "x'00'",
  ]]);
});

for (const type of ["hash", "set", "list", "zset"] as const) {
  test(`a ${type} that grows, shrinks and is read again keeps its elements`, () => {
    const { sql, ops } = open();
    let index = 0;
    const applied = () => ops.setApplied({ ...ops.applied, index: ++index, version: 3 });
    applied();
    const expected: string[] = [];
    const add = (count: number) => {
      for (let i = 0; i < count; i++) {
        const name = `element ${expected.length}`;
        expected.push(name);
        addTo(ops, type, name);
      }
      applied();
    };
    const check = (rows: number) => {
      ops.flushAll();
      expect(rowCounts(sql)).toEqual(
        ["hash", "set", "list", "zset"].map((t) => t === type ? rows : 0),
      );
      ops.reload();
      expect(namesIn(ops, type)).toEqual(expected);
    };
    add(10);
    check(0);
    // A flush that has begun writes the elements of its time.
    add(1);
    ops.flushStep(0);
    add(1);
    check(0);
    add(PACKED_LIMITS.strings);
    check(expected.length);
    add(1);
    check(expected.length);
    ops.del(0, "key");
    applied();
    expected.length = 0;
    add(3);
    ops.flushAll();
    while (ops.flushStep(1000));
    check(0);
  });
}

test("an expiry of a field, a rename and an expiry of the key keep a packed hash whole", () => {
  const { ops } = open();
  let index = 0;
  const applied = () => {
    ops.setApplied({ ...ops.applied, index: ++index, version: 3 });
    ops.flushAll();
    ops.reload();
  };
  applied();
  ops.edit(0, "h", "hash").set("a", "1", NO_EXPIRY);
  applied();
  ops.setExpiry(0, "h", 5000);
  applied();
  ops.rename(0, "h", 0, "g");
  applied();
  expect(ops.collection(0, "g", "hash")?.get("a")?.value).toBe("1");
  expect(ops.find(0, "g")?.expireAtMs).toBe(5000);
  ops.edit(0, "g", "hash").set("b", "2", 7000);
  applied();
  expect([...ops.collection(0, "g", "hash")!.entries()]).toMatchObject([
    ["a", { value: "1", expireAtMs: NO_EXPIRY }],
    ["b", { value: "2", expireAtMs: 7000 }],
  ]);
  ops.edit(0, "g", "hash").remove("b");
  applied();
  expect(ops.collection(0, "g", "hash")?.size).toBe(1);
});

function addTo(ops: SqlRedisOperations, type: CollectionType, name: string): void {
  if (type === "hash") ops.edit(0, "key", "hash").set(name, "value", NO_EXPIRY);
  else if (type === "set") ops.edit(0, "key", "set").add(name);
  else if (type === "list") ops.edit(0, "key", "list").push("tail", name);
  else ops.edit(0, "key", "zset").set(name, name.length);
}

function namesIn(ops: SqlRedisOperations, type: CollectionType): string[] {
  if (type === "hash") {
    return [...ops.collection(0, "key", "hash")!.entries()].map(([name]) => name);
  }
  if (type === "set") return [...ops.collection(0, "key", "set")!.members()];
  if (type === "list") return [...ops.collection(0, "key", "list")!.values(0)];
  const order = (name: string) => Number(name.split(" ")[1]);
  return [...ops.collection(0, "key", "zset")!.range(0, Infinity)].map(({ name }) => name)
    .sort((a, b) => order(a) - order(b));
}

test("a tiny hash takes little memory until it is busy, and has the same fields then", () => {
  const { ops } = open();
  ops.setApplied({ ...ops.applied, index: 1, version: 3 });
  const names = Array.from({ length: 20 }, (_, at) => `field${at}`);
  for (const name of names) ops.edit(0, "h", "hash").set(name, "v", NO_EXPIRY);
  const hash = ops.collection(0, "h", "hash")!;
  const fields = () => [...hash.entries()].map(([name, { value }]) => [name, value]);
  const sizes = () => [ops.memory.heldBytes, ops.usage.bytes(0)];
  expect(fields()).toEqual(names.map((name) => [name, "v"]));
  const [packedBytes, dataBytes] = sizes();
  for (let left = 1000; left > 0; left--) expect(hash.get("field7")?.value).toBe("v");
  expect(fields()).toEqual(names.map((name) => [name, "v"]));
  expect(sizes()[0]).toBeGreaterThan(4 * packedBytes);
  expect(sizes()[1]).toBe(dataBytes);
  ops.setApplied({ ...ops.applied, index: 2 });
  void ops.close();
});
