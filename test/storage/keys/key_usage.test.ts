import { afterAll, expect, spyOn, test } from "bun:test";
import { StateTables } from "../../../src/storage/flush/tables.ts";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Prng } from "../../../src/base/prng.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-key-usage-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();
let files = 0;

function open(path: string, cacheBytes: number) {
  const sql = driver.open(path, { synchronous: "normal" });
  const ops = new SqlRedisOperations(sql, { cacheBytes, now: () => 0 });
  const applied = () => ops.setApplied({ ...ops.applied, index: ops.applied.index + 1 });
  return { ops, sql, applied };
}

const newPath = () => join(directory, `state${files++}.db`);

/** Counts a database anew: 64 bytes a key, 32 an element, and all strings. */
function countedBytes(ops: SqlRedisOperations, db: number): number {
  let bytes = 0;
  for (const key of ops.keys(db)) {
    const { type, value } = ops.find(db, key)!;
    bytes += 64 + key.length + value.length;
    const strings: string[][] = type === "hash"
      ? [...ops.collection(db, key, type)!.entries()].map(([name, { value }]) => [name, value])
      : type === "set"
      ? [...ops.collection(db, key, type)!.members()].map((name) => [name])
      : type === "zset"
      ? [...ops.collection(db, key, type)!.range(0, Infinity)].map(({ name }) => [name])
      : type === "list"
      ? [...ops.collection(db, key, type)!.values(0)].map((each) => [each])
      : [];
    for (const element of strings) bytes += 32 + element.join("").length;
  }
  return bytes;
}

/** Makes a random change. */
function change(ops: SqlRedisOperations, prng: Prng): void {
  const db = prng.below(2);
  const text = () => "x".repeat(prng.below(50)) + prng.below(20);
  const kind = prng.below(7);
  const key = `${kind}:${prng.below(10)}`;
  if (kind === 0) ops.set(db, key, text(), prng.below(2) ? NO_EXPIRY : 1e12);
  else if (kind === 1) {
    const hash = ops.edit(db, key, "hash");
    if (prng.below(3) > 0) hash.set(text(), text(), NO_EXPIRY);
    else hash.remove(text());
  } else if (kind === 2) {
    const set = ops.edit(db, key, "set");
    if (prng.below(3) > 0) set.add(text());
    else set.remove(text());
  } else if (kind === 3) {
    const zset = ops.edit(db, key, "zset");
    if (prng.below(3) > 0) zset.set(text(), prng.below(9));
    else zset.remove(text());
  } else if (kind === 4) {
    const list = ops.edit(db, key, "list");
    if (prng.below(3) > 0 || list.length === 0) list.push(prng.below(2) ? "head" : "tail", text());
    else if (prng.below(2)) list.pop("head");
    else list.replace(0, text());
  } else if (kind === 5) {
    const [type, other] = [prng.below(5), prng.below(10)];
    const from = `${type}:${prng.below(10)}`;
    if (prng.below(2)) ops.copy(db, from, prng.below(2), `${type}:${other}`);
    else ops.rename(db, from, db, `${type}:${other}`);
  } else if (prng.below(20) === 0) ops.deleteAll(db);
  else ops.del(db, `${prng.below(5)}:${prng.below(10)}`);
}

for (const [cacheBytes, wholeElementsMax] of [[1e9, 4096], [0, 4096], [0, 2]]) {
  test(`bytes is the sum of all keys: ${cacheBytes} bytes, ${wholeElementsMax} elements`, () => {
    const prng = new Prng(cacheBytes + wholeElementsMax);
    const path = newPath();
    let { ops, sql, applied } = open(path, cacheBytes);
    for (let round = 0; round < 60; round++) {
      for (let i = 0; i < 20; i++) change(ops, prng);
      applied();
      if (prng.below(2)) ops.flushAll();
      if (prng.below(8) === 0) {
        void ops.close();
        ({ ops, sql, applied } = open(path, cacheBytes));
      }
      for (const db of [0, 1]) {
        expect([round, ops.usage.bytes(db)]).toEqual([round, countedBytes(ops, db)]);
      }
    }
    void ops.close();
    void sql;
  });
}

test("draw finds all keys about equally often, in memory or not", () => {
  for (const [cacheBytes, keys] of [[1e9, 100], [1e9, 10_000], [0, 1000], [200_000, 1000]]) {
    const { ops, applied } = open(newPath(), cacheBytes);
    ops.usage.use.configure(true, false);
    for (let i = 0; i < 4 * keys; i++) ops.set(0, `key${i}`, "x", i % 2 ? NO_EXPIRY : 1e12 + i);
    applied();
    ops.flushAll();
    // Most of the older keys are gone, as in a cache.
    for (let i = 0; i < 4 * keys; i++) if (i % 4 > 1 || i % 8 > 3) ops.del(0, `key${i}`);
    applied();
    ops.flushAll();
    while (ops.flushStep(1));
    const prng = new Prng(1);
    const random = () => prng.next();
    for (const expires of [false, true]) {
      const expected = expires ? ops.sizeWithExpiry(0) : ops.size(0);
      const drawn = new Map<string, number>();
      for (let i = 0; i < 20 * expected; i++) {
        const sample = ops.usage.sampler(0).draw(random, expires);
        if (sample !== undefined) drawn.set(sample.key, (drawn.get(sample.key) ?? 0) + 1);
      }
      expect(drawn.size).toBe(expected);
      expect(Math.max(...drawn.values())).toBeLessThan(100);
    }
    void ops.close();
  }
});

/** Stores keys with these TTLs, none of which stays in the cache. Null stands for a deleted key. */
function storedWith(ttlsMs: readonly (number | null)[]) {
  const { ops, applied } = open(newPath(), 0);
  ttlsMs.forEach((ttlMs, i) => ops.set(0, `key${i}`, "x", ttlMs ?? NO_EXPIRY));
  ttlsMs.forEach((ttlMs, i) => ttlMs === null && ops.del(0, `key${i}`));
  applied();
  ops.flushAll();
  while (ops.flushStep(1));
  return ops;
}

const times = (count: number, ttlMs: number | null) => Array(count).fill(ttlMs);

test.each([
  ["the oldest keys expire first", [...times(100, 600), ...times(4900, 86_400)]],
  ["the newest keys expire first", [...times(4900, 86_400), ...times(100, 600)]],
  ["few keys expire", [...times(9000, NO_EXPIRY), ...times(30, 600), ...times(300, 86_400)]],
  ["most ids are unused", [...times(50, 600), ...times(20_000, null), ...times(950, 86_400)]],
])("the average TTL of stored keys is about right if %s", (_, ttlsMs) => {
  const ops = storedWith(ttlsMs);
  const expiring = ttlsMs.filter((ttlMs) => ttlMs !== null && ttlMs !== NO_EXPIRY);
  const average = expiring.reduce((sum, ttlMs) => sum + ttlMs) / expiring.length;
  expect(ops.usage.averageTtlMs(0, 0)).toBeWithin(0.8 * average, 1.2 * average);
  void ops.close();
});

test("the average TTL does not read through the rows of keys that were just deleted", () => {
  const { ops, applied } = open(newPath(), 0);
  for (let i = 0; i < 10_000; i++) ops.set(0, `key${i}`, "x", 100_000);
  applied();
  ops.flushAll();
  for (let i = 0; i < 9000; i++) ops.del(0, `key${i}`);
  applied();
  const reads = spyOn(StateTables.prototype, "ids");
  expect(ops.usage.averageTtlMs(0, 0)).toBe(100_000);
  expect(reads.mock.results.flatMap(({ value }) => value).length).toBeLessThan(100);
  reads.mockRestore();
  void ops.close();
});

test("the average TTL is estimated again only after a tenth of it has passed", () => {
  const ops = storedWith(times(1000, 100_000));
  expect(ops.usage.averageTtlMs(0, 0)).toBe(100_000);
  const reads = spyOn(ops.misses, "read");
  expect(ops.usage.averageTtlMs(0, 9000)).toBe(100_000);
  expect(reads).not.toHaveBeenCalled();
  expect(ops.usage.averageTtlMs(0, 11_000)).toBe(89_000);
  void ops.close();
});

test("the use of a key outlives its cache entry", () => {
  const { ops, applied } = open(newPath(), 0);
  ops.usage.use.configure(true, true);
  const at = (seconds: number) => ops.setClock(seconds * 1000);
  at(0);
  for (let i = 0; i < 500; i++) ops.set(0, `key${i}`, "x", NO_EXPIRY);
  applied();
  ops.flushAll();
  at(30);
  for (let i = 0; i < 40; i++) ops.find(0, "key7");
  at(60);
  for (let i = 100; i < 500; i++) ops.find(0, `key${i}`);
  expect(ops.idleSeconds(0, "key7")).toBe(30);
  expect(ops.usage.frequency(0, "key7")).toBeGreaterThan(6);
  expect(ops.usage.frequency(0, "key8")).toBeLessThan(6);
  ops.usage.use.isReported = true;
  void ops.close();
});

test("reads of other nodes count, by hashes", () => {
  const [one, other] = [open(newPath(), 1e9), open(newPath(), 1e9)];
  for (const { ops, applied } of [one, other]) {
    ops.usage.use.configure(true, false);
    ops.setClock(0);
    for (const key of ["a", "b"]) ops.set(0, key, "x", NO_EXPIRY);
    applied();
    ops.setClock(50_000);
  }
  one.ops.usage.use.recordRead("a");
  other.ops.usage.recordRemoteReads(one.ops.usage.use.takeReads());
  expect(one.ops.usage.use.takeReads().length).toBe(0);
  const idle = new Map<string, number>();
  const prng = new Prng(3);
  for (let i = 0; i < 50; i++) {
    const sample = other.ops.usage.sampler(0).draw(() => prng.next(), false)!;
    idle.set(sample.key, sample.idleS);
  }
  expect([idle.get("a"), idle.get("b")]).toEqual([0, 50]);
  for (const { ops } of [one, other]) void ops.close();
});
