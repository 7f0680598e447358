import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Prng } from "../../../src/base/prng.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { NO_EXPIRY, NOTHING_APPLIED } from "../../../src/storage/redis_operations.ts";
import { SettingsTable } from "../../../src/storage/metadata/settings.ts";
import { StateView } from "../../../src/storage/snapshots/state_view.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { PART_BYTES } from "../../../src/storage/collections/long_string.ts";
import { LONG_STRING_BYTES_MIN } from "../../../src/storage/collections/long_string.ts";
import { LocalRunner } from "../../commands/local_runner.ts";
import { ModelRedisOperations } from "../model/redis_operations.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-long-string-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();

/** A state.db whose data have version 2, unless another one is given. */
class Store {
  readonly path: string;
  ops: SqlRedisOperations;
  #index = 0;

  readonly #cacheBytes: number;

  constructor(name: string, cacheBytes = 1e9) {
    this.#cacheBytes = cacheBytes;
    this.path = join(directory, name);
    this.ops = this.#open();
    this.apply();
  }

  #open(): SqlRedisOperations {
    const sql = driver.open(this.path, { synchronous: "normal" });
    const sideTables = [new SettingsTable()];
    return new SqlRedisOperations(sql, { now: () => 0, cacheBytes: this.#cacheBytes, sideTables });
  }

  apply(version = 2): void {
    this.ops.setApplied({ ...NOTHING_APPLIED, index: ++this.#index, version });
  }

  flush(): void {
    this.apply();
    this.ops.flushAll();
  }

  async reopen(): Promise<void> {
    await this.ops.close();
    this.ops = this.#open();
  }

  /** Returns the bytes that writing the changes adds to the -wal file. */
  writtenBytes(): number {
    const sql = driver.open(this.path, { synchronous: "normal" });
    sql.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    sql.close();
    this.flush();
    return statSync(`${this.path}-wal`).size;
  }
}

const LENGTH = 3 * LONG_STRING_BYTES_MIN + 12_345;
const ENDS = [0, 1, 7, PART_BYTES - 1, PART_BYTES, 5 * PART_BYTES, LENGTH - 1, LENGTH, LENGTH + 5];

function whole(length: number): string {
  const some = Array.from({ length: 4093 }, (_, n) => String.fromCharCode(n % 256)).join("");
  return some.repeat(Math.ceil(length / some.length)).slice(0, length);
}

/** Commands on the parts of key `s`, at places that are likely to be wrong. */
function randomCommand(prng: Prng): string[] {
  const any = (count: number) => prng.nextUint32() % count;
  const at = any(3) === 0 ? any(LENGTH) : ENDS[any(ENDS.length)];
  const text = String.fromCharCode(any(256)).repeat(
    any(4) === 0 ? any(3 * PART_BYTES) : 1 + any(9),
  );
  const bit = String(at * 8 + any(8));
  const field = `${["u8", "i64", "u1", "u63"][any(4)]}`;
  return [
    ["SETRANGE", "s", String(at), text],
    ["SETRANGE", "s", String(at), text],
    ["SETBIT", "s", bit, String(any(2))],
    ["APPEND", "s", text],
    ["BITFIELD", "s", "SET", field, bit, String(any(200)), "INCRBY", "u8", String(at * 8), "7"],
    ["BITFIELD", "s", "GET", field, bit],
    ["BITFIELD_RO", "s", "GET", field, bit],
    ["GETBIT", "s", bit],
    ["GETRANGE", "s", String(at), String(at + any(2 * PART_BYTES))],
    ["STRLEN", "s"],
    ["BITCOUNT", "s", String(at), "-3"],
    ["BITCOUNT", "s", bit, String(at * 8 + 99), "BIT"],
    ["BITPOS", "s", String(any(2)), String(at)],
    ["GET", "s"],
    ["RENAME", "s", "t"],
    ["RENAME", "t", "s"],
    ["COPY", "s", "t", "REPLACE"],
    ["EXPIREAT", "s", "99999999999"],
    ["PERSIST", "s"],
    ["OBJECT", "ENCODING", "s"],
    ["GETDEL", "t"],
    ["SET", "s", text.repeat(LONG_STRING_BYTES_MIN / text.length + 1), "PX", "99999999"],
    ["SET", "t", whole(LONG_STRING_BYTES_MIN + any(PART_BYTES))],
  ][any(23)];
}

test("a long string answers as any other one, whatever of it is in memory", async () => {
  const store = new Store("any.db");
  const model = new LocalRunner(1, new ModelRedisOperations());
  const prng = new Prng(Number(process.env.FUZZ_SEED ?? 20));
  for (let round = 0; round < 12; round++) {
    const real = new LocalRunner(1, store.ops);
    const commands = Array.from({ length: 25 }, () => randomCommand(prng));
    if (round % 4 === 0) commands.unshift(["SET", "s", whole(LENGTH)]);
    for (const argv of commands) {
      const told = argv.join(" ").slice(0, 80);
      const same = real.exec(argv, 2) === model.exec(argv, 2);
      expect(same ? "" : told).toBe("");
      if (prng.nextUint32() % 8 === 0) store.apply();
    }
    store.flush();
    if (round % 2 === 0) await store.reopen();
    else if (round % 3 === 0) store.ops.reload();
  }
  expect(store.ops.usage.bytes(0)).toBeGreaterThan(0);
  void store.ops.close();
});

test("a change of a part writes that part only, and reads no other", async () => {
  const store = new Store("part.db");
  store.ops.set(0, "s", "x".repeat(LENGTH), 5000);
  expect(store.writtenBytes()).toBeGreaterThan(LENGTH);
  for (const isNew of [false, true]) {
    if (isNew) await store.reopen();
    const before = store.ops.memory.heldBytes;
    store.ops.setRange(0, "s", LENGTH / 2 | 0, "y");
    expect(store.ops.memory.heldBytes - before).toBeLessThan(4 * PART_BYTES);
    expect(store.writtenBytes()).toBeLessThan(8 * PART_BYTES);
  }
  const record = store.ops.find(0, "s");
  expect(record?.expireAtMs).toBe(5000);
  expect(record?.value.replace("y", "x") === "x".repeat(LENGTH)).toBe(true);
  void store.ops.close();
});

test("bits are counted and found after each change", async () => {
  const store = new Store("bits.db");
  const model = new LocalRunner(1, new ModelRedisOperations());
  const both = (...argv: string[]) =>
    expect([argv[0], new LocalRunner(1, store.ops).exec(argv, 2)])
      .toEqual([argv[0], model.exec(argv, 2)]);
  const look = () => {
    both("BITCOUNT", "s");
    both("BITCOUNT", "s", `${8 * PART_BYTES + 3}`, `${8 * 30 * PART_BYTES - 1}`, "BIT");
    both("BITPOS", "s", "1", "1");
    both("BITPOS", "s", "0", `${10 * PART_BYTES}`);
  };
  both("SETRANGE", "s", `${LENGTH}`, "x");
  both("SETRANGE", "s", `${10 * PART_BYTES}`, "\xff".repeat(3 * PART_BYTES));
  look();
  store.flush();
  await store.reopen();
  look();
  expect(store.ops.memory.heldBytes).toBeLessThan(8 * PART_BYTES);
  both("SETBIT", "s", `${8 * 5 * PART_BYTES + 9}`, "1");
  both("SETBIT", "s", `${8 * 11 * PART_BYTES + 9}`, "0");
  look();
  both("APPEND", "s", "y".repeat(2 * PART_BYTES));
  look();
  both("SET", "s", whole(LENGTH));
  look();
  store.flush();
  void store.ops.close();
});

test("long strings are evicted when they exceed the cache, even if just read", () => {
  const store = new Store("cache.db", 2 * LENGTH);
  for (let n = 0; n < 8; n++) store.ops.set(0, `s${n}`, "x".repeat(LENGTH), NO_EXPIRY);
  store.flush();
  for (let n = 0; n < 24; n++) expect(store.ops.find(0, `s${n % 8}`)?.value.length).toBe(LENGTH);
  store.ops.find(0, "s0");
  expect(store.ops.memory.heldBytes).toBeLessThan(4 * LENGTH);
  void store.ops.close();
});

test("in data of version 1 no string is in parts, and an old one is when it changes", () => {
  const store = new Store("old.db");
  store.apply(1);
  store.ops.set(0, "s", "x".repeat(LENGTH), NO_EXPIRY);
  expect(store.ops.find(0, "s")?.long).toBeUndefined();
  store.flush();
  const runner = new LocalRunner(1, store.ops);
  expect(runner.exec(["SETBIT", "s", "1", "0"], 2)).toBe(":1\r\n");
  expect(store.ops.find(0, "s")?.long?.length).toBe(LENGTH);
  expect(runner.exec(["GETRANGE", "s", "0", "1"], 2)).toBe("$2\r\n8x\r\n");
  store.flush();
  void store.ops.close();
});

test("the parts of a string that is gone are deleted, and a view has the whole one", () => {
  const store = new Store("gone.db");
  const value = "x".repeat(LENGTH) + "y";
  for (const key of ["a", "b", "c"]) store.ops.set(0, key, value, NO_EXPIRY);
  store.flush();
  store.ops.set(0, "a", "short", NO_EXPIRY);
  store.ops.del(0, "b");
  store.flush();
  while (store.ops.flushStep(1000));
  const sql = driver.open(store.path, { synchronous: "normal" });
  const { count } = sql.prepare("SELECT count(DISTINCT owner) AS count FROM page").get()!;
  expect(Number(count)).toBe(1);
  sql.close();
  const view = new StateView(driver, store.path);
  const keys = [...view.ops.keys(0)].map((key) => [key, view.ops.find(0, key)?.value === value]);
  expect(keys).toEqual([["a", false], ["c", true]]);
  view.close();
  void store.ops.close();
});

test("a sparse bitmap takes memory and space for its used parts only", async () => {
  const store = new Store("sparse.db");
  const runner = new LocalRunner(1, store.ops);
  for (const bit of [2 ** 31 - 1, 5, 2 ** 30]) runner.exec(["SETBIT", "s", `${bit}`, "1"], 2);
  expect(store.ops.memory.heldBytes).toBeLessThan(8 * PART_BYTES);
  expect(store.writtenBytes()).toBeLessThan(20 * PART_BYTES);
  await store.reopen();
  const exec = (...argv: string[]) => new LocalRunner(1, store.ops).exec(argv, 2);
  expect([exec("STRLEN", "s"), exec("BITCOUNT", "s"), exec("BITPOS", "s", "1", "1")])
    .toEqual([`:${2 ** 28}\r\n`, ":3\r\n", `:${2 ** 30}\r\n`]);
  expect(store.ops.usage.bytes(0)).toBeLessThan(4 * PART_BYTES);
  expect(exec("MEMORY", "USAGE", "s")).toBe(`:${store.ops.usage.bytes(0)}\r\n`);
  await store.ops.close();
});
