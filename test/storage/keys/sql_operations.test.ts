import { afterAll, expect, spyOn, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PiecesTable } from "../../../src/storage/metadata/pieces.ts";
import type { SideTable } from "../../../src/storage/metadata/side_table.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { SYSTEM_DISK } from "../../../src/storage/disk.ts";
import { DiskReserve } from "../../../src/storage/reserve.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import type { SqlDatabase } from "../../../src/storage/sqlite/types.ts";
import { SqliteError } from "../../../src/storage/sqlite/types.ts";
import { FakeFlushCheckpointer } from "../flush/fake_writer.ts";
import { ModelRedisOperations } from "../model/redis_operations.ts";
import { redisOperationsSuite } from "../redis_operations_suite.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-cached-ops-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();
let files = 0;
const newPath = () => join(directory, `state${files++}.db`);

redisOperationsSuite("ModelRedisOperations", () => {
  const ops = new ModelRedisOperations();
  return { ops, settle: () => {}, close: () => {} };
});

for (const cacheBytes of [0, 4096, 1e9]) {
  redisOperationsSuite(`SqlRedisOperations, a cache of ${cacheBytes} bytes`, () => {
    const sql = driver.open(newPath(), { synchronous: "normal" });
    const ops = new SqlRedisOperations(sql, { cacheBytes, now: () => 0 });
    const settle = () => {
      ops.setApplied(ops.applied);
      ops.flushAll();
    };
    return { ops, settle, close: () => (settle(), void ops.close()) };
  });
}

redisOperationsSuite("SqlRedisOperations, a flush always under way", () => {
  let nowMs = 0;
  const sql = driver.open(newPath(), { synchronous: "normal" });
  const ops = new SqlRedisOperations(sql, { cacheBytes: 0, now: () => ++nowMs });
  const settle = () => {
    ops.setApplied(ops.applied);
    for (let i = 0; i < 3; i++) ops.flushStep(1);
    if (ops.applied.index > 0) ops.flushAll();
  };
  return { ops, settle, close: () => (settle(), void ops.close()) };
});

/** Returns operations with a stopped clock, and a function that advances the applied index. */
function make(
  cacheBytes: number,
  wrap = (sql: SqlDatabase) => sql,
  sideTables: readonly SideTable[] = [],
) {
  const clock = { nowMs: 0, stepMs: 0 };
  const sql = wrap(driver.open(newPath(), { synchronous: "normal" }));
  const ops = new SqlRedisOperations(sql, {
    cacheBytes,
    flushIdleMs: 50,
    flushAgeMs: 4000,
    now: () => clock.nowMs += clock.stepMs,
    sideTables,
  });
  const applied = () => {
    ops.setApplied({ ...ops.applied, index: ops.applied.index + 1 });
  };
  return { clock, sql, ops, applied };
}

/** A connection whose commits find no space. */
function fullWhile(isFull: () => boolean, sql: SqlDatabase): SqlDatabase {
  return {
    path: sql.path,
    prepare: (text) => sql.prepare(text),
    close: () => sql.close(),
    exec: (text) => {
      if (isFull() && text === "COMMIT") throw new SqliteError("disk is full", "SQLITE_FULL");
      sql.exec(text);
    },
  };
}

test("usage.bytes: 0 after a database is emptied, and then the size of new keys", () => {
  const { ops, applied } = make(1e9);
  for (const isWritten of [false, true, false]) {
    for (let i = 0; i < 1000; i++) ops.set(0, `k${i}`, "x".repeat(100), NO_EXPIRY);
    for (let i = 0; i < 1000; i++) ops.edit(1, "s", "set").add(`m${i}`);
    applied();
    if (isWritten) ops.flushAll();
    expect(ops.usage.bytes(0)).toBe(1000 * (64 + 100) + 3890);
    expect(ops.usage.bytes(1)).toBe(64 + 1 + 1000 * 32 + 3890);
    ops.deleteAll(0);
    ops.deleteAll(1);
    expect([ops.usage.bytes(0), ops.usage.bytes(1)]).toEqual([0, 0]);
    ops.set(0, "k", "1", NO_EXPIRY);
    expect(ops.usage.bytes(0)).toBe(66);
    ops.del(0, "k");
    expect(ops.usage.bytes(0)).toBe(0);
    applied();
  }
  void ops.close();
});

test("page: skips at most gapsMax deleted keys, and reaches the end", () => {
  const { ops, applied } = make(1e9);
  for (let i = 0; i < 1000; i++) ops.set(0, `k${i}`, "", NO_EXPIRY);
  for (let i = 0; i < 1000; i++) ops.edit(0, "s", "set").add(`m${i}`);
  applied();
  ops.flushAll();
  ops.reload();
  for (let i = 5; i < 1000; i++) ops.del(0, `k${i}`);
  for (let i = 5; i < 1000; i++) ops.edit(0, "s", "set").remove(`m${i}`);
  applied();
  const set = ops.collection(0, "s", "set")!;
  const pages = [
    (before: number) => ops.page(0, { before, count: 10, gapsMax: 300 }),
    (before: number) => set.page({ before, count: 10, gapsMax: 300 }),
  ];
  for (const [i, page] of pages.entries()) {
    const sizes = [];
    for (let before = Infinity; before !== 0;) {
      const { next, found } = page(before);
      sizes.push(found.length);
      before = next;
    }
    // Collections have no deleted rows to skip.
    expect(sizes).toEqual(i === 0 ? [1, 0, 0, 5] : [5]);
  }
  void ops.close();
});

test("flushWaitMs: idle, age, bytes and nothing to do", () => {
  const { clock, ops, applied } = make(100_000);
  expect(ops.flushWaitMs()).toBe(Infinity);
  ops.set(0, "k", "v", NO_EXPIRY);
  applied();
  expect(ops.flushWaitMs()).toBe(50);
  for (clock.nowMs = 40; clock.nowMs < 3980; clock.nowMs += 40) {
    applied();
    expect(ops.flushWaitMs()).toBe(Math.min(50, 4000 - clock.nowMs));
    expect(ops.flushStep(1)).toBe(false);
  }
  clock.nowMs = 4000;
  expect(ops.flushWaitMs()).toBe(0);
  expect(ops.flushStep(1)).toBe(false);
  expect([ops.durable.index, ops.flushWaitMs()]).toEqual([ops.applied.index, Infinity]);
  ops.set(0, "k", "v".repeat(30_000), NO_EXPIRY);
  applied();
  expect(ops.flushWaitMs()).toBe(0);
  void ops.close();
});

test("flushWaitMs: the time of applying entries counts for a replay, that of reads does not", () => {
  const { clock, ops, applied } = make(100_000);
  ops.readTogether(() => clock.nowMs += 5000);
  ops.readTogether(applied);
  expect(ops.flushWaitMs()).toBe(50);
  ops.flushAll();
  ops.readTogether(() => {
    clock.nowMs += 4000;
    applied();
  });
  expect(ops.flushWaitMs()).toBe(0);
  void ops.close();
});

test("flushWaitMs: a flush waits a limited time for the last chunk of a large command", () => {
  const pieces = new PiecesTable();
  const { clock, sql, ops, applied } = make(1e6, undefined, [pieces]);
  const rows = () => Number(sql.prepare("SELECT COUNT(*) AS n FROM piece").get()?.n);
  const waitFor = (ms: number) => {
    ops.flushWaitMs();
    clock.nowMs += ms;
    while (ops.flushWaitMs() === 0) ops.flushStep(1);
  };
  pieces.add(1, 0, 20, "0123456789");
  applied();
  waitFor(15_000);
  expect([ops.durable.index, rows()]).toEqual([0, 0]);
  expect(pieces.add(1, 10, 20, "0123456789")).toEqual(["0123456789", "0123456789"]);
  applied();
  waitFor(50);
  expect([ops.durable.index, rows()]).toEqual([2, 0]);
  // The rest does not come: the log must not grow for ever.
  pieces.add(1, 0, 20, "0123456789");
  applied();
  waitFor(16_000);
  expect([ops.durable.index, rows()]).toEqual([3, 1]);
  applied();
  waitFor(50);
  expect([ops.durable.index, rows()]).toEqual([4, 1]);
  void ops.close();
});

test("flushStep: a state is written in steps, later changes in the next flush", () => {
  const { clock, sql, ops, applied } = make(1e7);
  const old = "old".repeat(300);
  for (let i = 0; i < 1000; i++) ops.set(0, `k${i}`, old, NO_EXPIRY);
  applied();
  ops.flushWaitMs();
  clock.nowMs = 100;
  clock.stepMs = 1;
  let steps = 0;
  while (ops.flushStep(1)) {
    if (++steps > 1) continue;
    for (let i = 0; i < 1000; i += 2) ops.set(0, `k${i}`, "new", NO_EXPIRY);
    ops.del(0, "k1");
    applied();
  }
  expect(steps).toBeGreaterThan(3);
  expect(ops.durable.index).toBe(1);
  const values = sql.prepare("SELECT value, count(*) AS n FROM redis GROUP BY value").all();
  expect(values).toEqual([{ value: old, n: 1000 }]);
  expect([ops.find(0, "k2")?.value, ops.find(0, "k3")?.value, ops.size(0)]).toEqual([
    "new",
    old,
    999,
  ]);
  ops.flushAll();
  expect(sql.prepare("SELECT count(*) AS n FROM redis WHERE value = 'new'").get()).toEqual({
    n: 500,
  });
  expect(ops.durable.index).toBe(2);
  void ops.close();
});

test("memory stays near cacheBytes once flushed, backlogged before", () => {
  const cacheBytes = 100_000;
  const { ops, applied } = make(cacheBytes);
  for (let i = 0; i < 2000; i++) ops.set(0, `k${i}`, "v".repeat(100), NO_EXPIRY);
  applied();
  expect(ops.unwritten.needsThrottling).toBe(true);
  expect(ops.memory.dirtyBytes).toBeGreaterThan(cacheBytes);
  ops.flushAll();
  expect(ops.unwritten.needsThrottling).toBe(false);
  for (let i = 0; i < 4000; i++) expect(ops.find(0, `k${i % 2000}`)?.value).toBe("v".repeat(100));
  expect(ops.memory.heldBytes).toBeLessThan(cacheBytes + 1000);
  expect(ops.memory.dirtyBytes).toBe(0);
  void ops.close();
});

test("a value and a key larger than the whole cache", () => {
  const { ops, applied } = make(10_000);
  const large = "\xff\0".repeat(100_000);
  ops.set(0, large, large, NO_EXPIRY);
  ops.set(0, "k", "v", NO_EXPIRY);
  applied();
  ops.flushAll();
  for (let i = 0; i < 3; i++) {
    expect(ops.find(0, large)?.value === large).toBe(true);
    for (let j = 0; j < 100; j++) ops.find(0, `absent${j}`);
    expect(ops.memory.heldBytes).toBeLessThan(10_000 + 2 * large.length);
  }
  void ops.close();
});

test("the file shrinks after its keys are gone, by FLUSHDB or one by one, in short steps", () => {
  for (const byFlush of [true, false]) {
    const { clock, sql, ops, applied } = make(1e8);
    for (let i = 0; i < 3000; i++) ops.set(0, `k${i}`, "v".repeat(6000), NO_EXPIRY);
    ops.set(1, "stays", "v", NO_EXPIRY);
    applied();
    ops.flushAll();
    if (byFlush) ops.deleteAll(0);
    else for (let i = 0; i < 3000; i++) ops.del(0, `k${i}`);
    applied();
    ops.flushAll();
    clock.stepMs = 1;
    let steps = 0;
    while (ops.flushWaitMs() === 0) steps += Number(ops.flushStep(2)) + 1;
    expect(steps).toBeGreaterThan(10);
    expect(sql.prepare("SELECT count(*) AS n FROM keys").get()).toEqual({ n: 1 });
    expect(Number(sql.prepare("PRAGMA page_count").get()!.page_count)).toBeLessThan(1300);
    expect(ops.find(1, "stays")?.value).toBe("v");
    void ops.close();
  }
});

test("a lock of another program: the flush is tried again, the disk is not full", () => {
  let locked = false;
  const { clock, ops, applied } = make(1e6, (sql) => ({
    path: sql.path,
    prepare: (text) => sql.prepare(text),
    close: () => sql.close(),
    exec: (text) => {
      if (locked && text.startsWith("BEGIN")) throw new SqliteError("is locked", "SQLITE_BUSY");
      sql.exec(text);
    },
  }));
  locked = true;
  ops.set(0, "a", "1", NO_EXPIRY);
  applied();
  ops.flushWaitMs();
  clock.nowMs = 60;
  expect(ops.flushStep(10)).toBe(false);
  expect([ops.retry.isLocked, ops.diskFull, ops.flushWaitMs()]).toEqual([true, false, 4000]);
  locked = false;
  clock.nowMs = 4060;
  ops.flushStep(10);
  expect([ops.retry.isLocked, ops.durable.index]).toEqual([false, 1]);
  locked = true;
  ops.set(0, "a", "2", NO_EXPIRY);
  applied();
  void ops.close();
});

test("a full disk: the flush is tried again, nothing is lost", () => {
  let full = false;
  const { clock, ops, applied } = make(1e6, (sql) => fullWhile(() => full, sql));
  ops.set(0, "a", "1", NO_EXPIRY);
  applied();
  ops.flushAll();
  full = true;
  for (const key of ["a", "b"]) ops.set(0, key, "2", 500);
  applied();
  ops.flushWaitMs();
  clock.nowMs = 60;
  expect(ops.flushStep(10)).toBe(false);
  expect([ops.diskFull, ops.durable.index, ops.flushWaitMs()]).toEqual([true, 1, 1000]);
  ops.set(0, "b", "3", NO_EXPIRY);
  applied();
  full = false;
  clock.nowMs = 1060;
  expect(ops.flushStep(10)).toBe(false);
  // Includes the changes made in the meantime.
  expect([ops.diskFull, ops.durable.index, ops.nextExpiryMs()]).toEqual([false, 3, 500]);
  ops.reload();
  expect([...ops.keys(0)].map((key) => ops.find(0, key)?.value)).toEqual(["2", "3"]);
  ops.set(0, "a", "4", NO_EXPIRY);
  applied();
  full = true;
  void ops.close();
  expect(ops.durable.index).toBe(3);
});

test("a change within an entry is never flushed before its end", () => {
  const { ops, applied } = make(0);
  ops.set(0, "a", "1", NO_EXPIRY);
  expect(ops.flushWaitMs()).toBe(Infinity);
  expect(ops.flushStep(10)).toBe(false);
  expect(ops.durable.index).toBe(0);
  expect(() => ops.flushAll()).toThrow("as of an applied entry");
  applied();
  expect(ops.flushWaitMs()).toBe(0);
  void ops.close();
});

test("another program reads the keys while the database is open", () => {
  const { sql, ops, applied } = make(1e6);
  ops.set(3, "greeting", "hello", 1_700_000_000_500);
  ops.set(0, "it's", "\0\xff", NO_EXPIRY);
  applied();
  ops.flushAll();
  const reader = `const { Database } = require("bun:sqlite");
    const database = new Database(${JSON.stringify(sql.path)}, { readonly: true });
    const rows = (query) => database.query(query).values();
    console.log(JSON.stringify([
      ...rows("SELECT db, key, type, expires_utc, hex(value) FROM redis ORDER BY db"),
      ...rows("SELECT value FROM keys WHERE key = 'greeting'"),
    ]));`;
  const { stdout } = spawnSync(process.execPath, ["-e", reader], { encoding: "utf8" });
  void ops.close();
  expect(JSON.parse(stdout)).toEqual([
    [0, "it's", "string", null, "00FF"],
    [3, "greeting", "string", "2023-11-14 22:13:20.500", "68656C6C6F"],
    ["hello"],
  ]);
});

test("idleSeconds counts from the last use, and findWithoutUse is not a use", () => {
  const { ops, applied } = make(0);
  ops.setClock(5000);
  ops.set(0, "key", "value", NO_EXPIRY);
  ops.setClock(8000);
  expect(ops.idleSeconds(0, "key")).toBe(3);
  expect(ops.findWithoutUse(0, "key")?.value).toBe("value");
  expect(ops.idleSeconds(0, "key")).toBe(3);
  ops.find(0, "key");
  expect(ops.idleSeconds(0, "key")).toBe(0);
  expect(ops.idleSeconds(0, "absent")).toBe(0);
  applied();
  ops.flushAll();
  // A cache without space marks the key and may evict it. Then the idle time starts again.
  ops.setClock(12_000);
  ops.findWithoutUse(0, "key");
  expect([0, 4]).toContain(ops.idleSeconds(0, "key"));
  void ops.close();
});

test("a JSON document larger than the cache is parsed once while it is in use", () => {
  const { ops, applied } = make(1000);
  ops.setClock(0);
  ops.edit(0, "big", "ReJSON-RL").assign(Array.from({ length: 30 }, () => "x".repeat(100_000)));
  for (let i = 0; i < 300; i++) ops.set(0, `k${i}`, "v", NO_EXPIRY);
  applied();
  ops.flushAll();
  const rootAt = (second: number) => {
    ops.setClock(second * 1000);
    for (let i = 0; i < 600; i++) ops.find(0, `k${i % 300}`);
    ops.find(0, "big");
    return ops.collection(0, "big", "ReJSON-RL")?.root;
  };
  const first = rootAt(0);
  for (const second of [1, 4, 7]) expect(rootAt(second) === first).toBe(true);
  const again = rootAt(12);
  expect([again === first, again]).toEqual([false, first]);
  void ops.close();
});

test("refuses a file of another program, and another format", () => {
  const foreign = driver.open(newPath(), { synchronous: "normal" });
  const options = { cacheBytes: 0, now: () => 0 };
  foreign.exec("CREATE TABLE theirs(x)");
  expect(() => new SqlRedisOperations(foreign, options)).toThrow("database of another program");
  foreign.close();
  const { sql } = make(0);
  sql.exec("PRAGMA user_version = 99");
  expect(() => new SqlRedisOperations(sql, options)).toThrow("its format is 99");
  sql.close();
});

test("deletions shrink a flush that failed on a full disk", () => {
  let room = 0;
  const written: number[] = [];
  const { clock, ops, applied } = make(1e6, (sql) => ({
    path: sql.path,
    close: () => sql.close(),
    exec: (text) => sql.exec(text),
    prepare: (text) => {
      const statement = sql.prepare(text);
      if (!text.startsWith("INSERT OR IGNORE INTO keys")) return statement;
      return {
        ...statement,
        get: (...words) => statement.get(...words),
        all: (...words) => statement.all(...words),
        run: (...words) => {
          if (written.push(1) > room) throw new SqliteError("disk is full", "SQLITE_FULL");
          return statement.run(...words);
        },
      };
    },
  }));
  const flush = () => {
    written.length = 0;
    clock.nowMs += 1060;
    ops.flushWaitMs();
    clock.nowMs += 60;
    while (ops.flushStep(10));
    return ops.durable.index;
  };
  for (let i = 0; i < 20; i++) ops.set(0, `key:${i}`, "x", NO_EXPIRY);
  applied();
  room = 5;
  expect([flush(), ops.diskFull]).toEqual([0, true]);
  for (let i = 0; i < 16; i++) ops.del(0, `key:${i}`);
  applied();
  expect([flush(), ops.diskFull, written.length]).toEqual([2, false, 4]);
  expect([...ops.keys(0)].length).toBe(4);
});

test("a failed flush asks the reserve for no space for the keys of an emptied database", () => {
  const { clock, sql, ops, applied } = make(1e8);
  const asked: number[] = [];
  const reserve = new DiskReserve(SYSTEM_DISK, directory);
  reserve.release = (_, bytes = 0) => (asked.push(bytes), false);
  ops.retry.reserve = reserve;
  const exec = sql.exec.bind(sql);
  sql.exec = (text) => {
    if (text === "COMMIT") throw new SqliteError("disk is full", "SQLITE_FULL");
    return exec(text);
  };
  const flush = () => {
    applied();
    ops.flushWaitMs();
    clock.nowMs += 1e6;
    while (ops.flushStep(10));
    return asked.at(-1);
  };
  for (let i = 0; i < 20; i++) ops.set(0, `key:${i}`, "x".repeat(20_000), NO_EXPIRY);
  expect(flush()).toBeGreaterThan(400_000);
  ops.deleteAll(0);
  expect(flush()).toBeLessThan(20_000);
});

test("a checkpoint waits for the space that state.db grows by", () => {
  let freeBytes = 0;
  const disk = { ...SYSTEM_DISK, freeBytes: () => freeBytes };
  const { clock, sql, ops, applied } = make(1e6);
  ops.retry.reserve = new DiskReserve(disk, directory);
  const flush = (value: string) => {
    ops.set(0, "a", value.repeat(2e6), NO_EXPIRY);
    applied();
    ops.flushWaitMs();
    clock.nowMs += 1e6;
    while (ops.flushStep(10));
    return { index: ops.durable.index, growth: ops.growthBytes > 0, size: disk.size(sql.path) };
  };
  const { size } = flush("x");
  expect(flush("y")).toEqual({ index: 2, growth: true, size });
  freeBytes = 1e9;
  const after = flush("z");
  expect([after.index, after.growth]).toEqual([3, false]);
  expect(after.size).toBeGreaterThan(2e6);
  void ops.close();
});

test("a value that replaces another in the same record has none of its elements", () => {
  const { ops, applied } = make(1e9);
  const replacements = {
    del: () => ops.del(0, "key"),
    "set and del": () => (ops.set(0, "key", "x".repeat(99), NO_EXPIRY), ops.del(0, "key")),
  };
  for (const [name, replace] of Object.entries(replacements)) {
    ops.edit(0, "key", "hash").set("field", "old", NO_EXPIRY);
    applied();
    ops.flushAll();
    expect(ops.collection(0, "key", "hash")?.get("field")?.value).toBe("old");
    replace();
    const hash = ops.edit(0, "key", "hash");
    hash.set("field", "new", NO_EXPIRY);
    expect([name, hash.size, hash.get("field")?.value]).toEqual([name, 1, "new"]);
  }
});

test("a key is due at an earlier expiry that it gets before a flush", () => {
  const { ops, applied } = make(1e6);
  ops.set(0, "other", "v", 700);
  ops.set(0, "k", "v", 900);
  applied();
  ops.setExpiry(0, "k", 500);
  applied();
  expect([ops.nextExpiryMs(), ops.expired(600, 10)]).toMatchObject([500, [{ key: "k" }]]);
  void ops.close();
});

test("a stored key is still due when its value has changed", () => {
  const { ops, applied } = make(1e6);
  ops.edit(0, "k", "set").add("a");
  ops.setExpiry(0, "k", 500);
  applied();
  ops.reload();
  ops.edit(0, "k", "set").add("b");
  applied();
  expect(ops.expired(600, 10)).toMatchObject([{ key: "k" }]);
  void ops.close();
});

test("stored keys are due behind one that was deleted since", () => {
  const { ops, applied } = make(1e6);
  for (const [i, key] of ["a", "b", "c"].entries()) ops.set(0, key, "v", 500 + i);
  applied();
  ops.reload();
  ops.del(0, "b");
  applied();
  expect(ops.expired(600, 10).map(({ key }) => key)).toEqual(["a", "c"]);
  void ops.close();
});

test("after a flush, the keys that have expired during it are not read again", () => {
  const { clock, ops, applied } = make(1e9);
  for (let i = 0; i < 5000; i++) ops.set(0, `k${i}`, "v", 500 + i);
  applied();
  ops.reload();
  for (let i = 0; i < 5000; i++) ops.set(0, `other${i}`, "v", NO_EXPIRY);
  ops.set(0, "flushed", "v", 3000);
  applied();
  ops.flushWaitMs();
  Object.assign(clock, { nowMs: 5000, stepMs: 1 });
  expect(ops.flushStep(0)).toBe(true);
  for (let i = 0; i < 2000; i++) ops.del(0, `k${i}`);
  applied();
  const reads = spyOn(ops.misses, "read");
  while (ops.flusher.isActive) ops.flushStep(0);
  ops.del(0, "k2000");
  applied();
  expect(ops.nextExpiryMs()).toBe(2501);
  expect(reads.mock.calls.filter(([{ tree }]) => tree === "keys_by_due")).toHaveLength(1);
  expect(ops.expired(3000, 1000).slice(-2)).toMatchObject([{ key: "k2500" }, { key: "flushed" }]);
  void ops.close();
});

test("a flushed key is due before the stored ones that were read already", () => {
  const { ops, applied } = make(1e6);
  ops.set(0, "late", "v", 900);
  applied();
  ops.reload();
  ops.set(0, "early", "v", 500);
  applied();
  ops.flushAll();
  expect(ops.expired(1000, 10).map(({ key }) => key)).toEqual(["early", "late"]);
  void ops.close();
});

test("a key that is deleted after its flush does not come back", () => {
  const { ops, applied } = make(1e6);
  for (const key of ["deleted", "kept"]) ops.set(0, key, "v", NO_EXPIRY);
  applied();
  ops.flushAll();
  ops.del(0, "deleted");
  applied();
  ops.reload();
  expect([...ops.keys(0)]).toEqual(["kept"]);
  void ops.close();
});

test("a key that is deleted during its flush does not come back", () => {
  const { clock, ops, applied } = make(1e9);
  for (let i = 0; i < 5000; i++) ops.set(0, `k${i}`, "v", NO_EXPIRY);
  applied();
  ops.flushWaitMs();
  Object.assign(clock, { nowMs: 5000, stepMs: 1 });
  expect(ops.flushStep(0)).toBe(true);
  // The flush has written the first key, but not the last.
  const deleted = ["k0", "k4999"];
  for (const key of deleted) ops.del(0, key);
  applied();
  ops.reload();
  expect([...ops.keys(0)].filter((key) => deleted.includes(key))).toEqual([]);
  void ops.close();
});

test("the keys and their applied index are committed together", () => {
  let onCommit = () => {};
  const { sql, ops, applied } = make(1e6, (sql) => ({
    path: sql.path,
    prepare: (text) => sql.prepare(text),
    close: () => sql.close(),
    exec: (text) => {
      sql.exec(text);
      if (text === "COMMIT") onCommit();
    },
  }));
  // What a start finds after a crash that follows the commit.
  const committed: unknown[] = [];
  onCommit = () => committed.push(sql.prepare("SELECT log_index, value FROM applied, redis").get());
  for (const value of ["first", "second"]) {
    ops.set(0, "k", value, NO_EXPIRY);
    applied();
    ops.flushAll();
  }
  expect(committed).toEqual([{ log_index: 1, value: "first" }, { log_index: 2, value: "second" }]);
  void ops.close();
});

test("keys that are written while a flush stores FLUSHDB are not purged with the old ones", () => {
  const { clock, ops, applied } = make(1e9);
  const fill = (prefix: string) => {
    for (let i = 0; i < 5000; i++) ops.set(0, `${prefix}${i}`, "v", NO_EXPIRY);
    applied();
  };
  fill("old");
  ops.flushAll();
  ops.deleteAll(0);
  fill("between");
  ops.flushWaitMs();
  Object.assign(clock, { nowMs: 5000, stepMs: 1 });
  expect(ops.flushStep(0)).toBe(true);
  ops.deleteAll(0);
  fill("new");
  ops.flushAll();
  while (ops.flushStep(1000));
  ops.reload();
  expect([...ops.keys(0)].filter((key) => key.startsWith("new"))).toHaveLength(5000);
  void ops.close();
});

test("a flush whose commit fails on the other thread is not durable, and is repeated", () => {
  let [isFull, nowMs] = [true, 0];
  const sql = driver.open(newPath(), { synchronous: "normal" });
  const other = driver.open(sql.path, { synchronous: "normal" });
  const checkpointer = new FakeFlushCheckpointer(sql, fullWhile(() => isFull, other), () => true);
  const ops = new SqlRedisOperations(sql, { cacheBytes: 1e6, checkpointer, now: () => nowMs });
  const flush = () => {
    ops.flushWaitMs();
    nowMs += 10_000;
    while (ops.flushStep(10));
  };
  ops.set(0, "k", "v", NO_EXPIRY);
  ops.setApplied({ ...ops.applied, index: 1 });
  flush();
  expect([ops.diskFull, ops.durable.index]).toEqual([true, 0]);
  isFull = false;
  flush();
  expect([ops.diskFull, ops.durable.index]).toEqual([false, 1]);
  void ops.close();
});
