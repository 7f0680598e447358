import { expect, test } from "bun:test";
import { UINT64_MAX } from "../../../src/base/int64.ts";
import { parseJson } from "../../../src/storage/json/parse.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { bytesFromSql } from "../../../src/storage/sqlite/bytes.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";

const driver = await loadSqlite();

test.each([3, 3000])("the views show all elements of collections of %d", (size) => {
  const sql = driver.open(":memory:", { synchronous: "normal", memory: true });
  const ops = new SqlRedisOperations(sql, { cacheBytes: 1e9, now: () => 0 });
  ops.setApplied({ ...ops.applied, index: 1, version: 6 });
  const odd = ["", "caf\xe9\0", "n".repeat(5000)];
  const names = Array.from({ length: size }, (_, at) => odd[at] ?? `name:${at}`);
  const scores = [-Infinity, -2.5, -5e-324, 0, 0.1, 7, 2 ** 62, 1e300, Infinity];
  const scoreOf = (at: number) => scores[at] ?? 10 + at / 3;
  const ids = names.map((_, at) => ({
    ms: at === size - 1 ? UINT64_MAX : 1798303008399 + (at >> 4),
    seq: at,
  }));
  const stream = ops.edit(0, "x", "stream");
  for (const [at, name] of names.entries()) {
    ops.edit(0, "h", "hash").set(name, names[size - 1 - at], at % 2 === 0 ? NO_EXPIRY : 5000);
    ops.edit(1, "s", "set").add(name);
    ops.edit(0, "l", "list").push(at % 2 === 0 ? "head" : "tail", name);
    ops.edit(0, "z", "zset").set(name, scoreOf(at));
    stream.append({ ...ids[at], words: ["field", name] }, { entries: 100, bytes: 4096 });
  }
  stream.addGroup("g", ids[0], 0);
  stream.group("g")!.touchConsumer("ann", 1);
  for (const id of ids) {
    stream.group("g")!.setPending({ ...id, consumer: "ann", deliveredAtMs: 5, deliveries: 3 });
  }
  stream.group("g")!.release(ids[0], 1);
  ops.setApplied({ ...ops.applied, index: 2 });
  ops.flushAll();
  const rows = (view: string) =>
    sql.prepare(`SELECT * FROM ${view}`).all().map((row) =>
      Object.values(row).map((value) => value instanceof Uint8Array ? bytesFromSql(value) : value)
    );
  expect(rows("hashes")).toEqual(names.map((name, at) => [0, "h", name, names[size - 1 - at]]));
  expect(rows("sets")).toEqual(names.map((name) => [1, "s", name]));
  expect(rows("lists")).toEqual(
    [...ops.collection(0, "l", "list")!.values(0)].map((value) => [0, "l", value]),
  );
  expect(rows("zsets")).toEqual(
    [...ops.collection(0, "z", "zset")!.range(0, Infinity)].map((
      { name, score },
    ) => [0, "z", name, score]),
  );
  const texts = ids.map(({ ms, seq }) => `${ms}-${seq}`);
  expect(rows("streams")).toEqual(
    names.map((name, at) => [0, "x", texts[at], JSON.stringify(["field", name])]),
  );
  expect(rows("streams_pending")).toEqual(
    texts.map((id, at) => [0, "x", "g", id, at === 0 ? null : "ann", at === 0 ? 1 : 3]),
  );
  expect(sql.prepare("SELECT count(*) AS n FROM sets WHERE member = 'name:7'").get()?.n).toBe(
    Number(size > 7),
  );
  void ops.close();
});

test("the views show long strings, JSON documents and the expiries of fields", () => {
  const sql = driver.open(":memory:", { synchronous: "normal", memory: true });
  const ops = new SqlRedisOperations(sql, { cacheBytes: 1e9, now: () => 0 });
  ops.setApplied({ ...ops.applied, index: 1, version: 6 });
  const long = "caf\xe9".repeat(1500) + "\0".repeat(2 ** 20) + "end";
  ops.set(0, "long", long, NO_EXPIRY);
  const text = JSON.stringify({ a: "x".repeat(9000) });
  const document = ops.edit(0, "j", "ReJSON-RL");
  document.assign(parseJson(text), text);
  document.change({ kind: "set", location: ["b"], value: "new" });
  ops.edit(0, "h", "hash").set("lasting", "1", NO_EXPIRY);
  ops.edit(0, "h", "hash").set("expiring", "2", 1798303008399);
  ops.setApplied({ ...ops.applied, index: 2 });
  ops.flushAll();
  const rows = (view: string) => sql.prepare(`SELECT * FROM ${view}`).all();
  const bytes = (value: unknown) => bytesFromSql(value as string | Uint8Array);

  let joined = "";
  for (const { start, value } of rows("long_strings")) {
    joined = joined.padEnd(Number(start), "\0") + bytes(value);
  }
  expect(joined === long).toBe(true);
  const parts = (kind: string) =>
    rows("json_documents").filter((row) => row.kind === kind).map(({ value }) => bytes(value));
  expect(parts("text").join("")).toBe(text);
  expect(parts("change")).toEqual(['["set",["b"],"new"]']);
  expect(rows("hash_expiries")).toEqual([
    { db: 0, key: "h", field: "expiring", expires_utc: "2026-12-26 16:36:48.399" },
  ]);
  void ops.close();
});
