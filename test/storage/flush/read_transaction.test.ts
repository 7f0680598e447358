import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { FakeFlushCheckpointer } from "./fake_writer.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-read-transaction-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();
const KEYS = Array.from({ length: 10 }, (_, n) => `k${n}`);

/** Keys that are only in SQL. The other thread runs only when it is waited for. */
function open(name: string) {
  const connect = () => driver.open(join(directory, name), { synchronous: "normal" });
  const [sql, other] = [connect(), connect()];
  const checkpointer = new FakeFlushCheckpointer(sql, other, () => false);
  const ops = new SqlRedisOperations(sql, { cacheBytes: 1e9, checkpointer, now: () => 0 });
  const set = (keys: readonly string[], value: string) => {
    for (const key of keys) ops.set(0, key, value, NO_EXPIRY);
    ops.setApplied({ ...ops.applied, index: ops.applied.index + 1, version: 3 });
  };
  set(KEYS, "old");
  ops.reload();
  other.exec("PRAGMA busy_timeout = 0");
  const isRead = () => other.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get()?.busy === 1;
  const values = () => KEYS.map((key) => ops.find(0, key)?.value);
  /** Sends a flush of all changes to the other thread. */
  const startFlush = () => {
    ops.schedule.isUrgent = true;
    ops.flushStep(1000);
    expect(ops.flusher.isRemote).toBe(true);
  };
  return { ops, set, isRead, values, startFlush };
}

test("the lookups of a series share a transaction, which ends with it", () => {
  const { ops, isRead, values } = open("shared.db");
  expect(() =>
    ops.readTogether(() => {
      values();
      expect(isRead()).toBe(true);
      throw new RangeError();
    })
  ).toThrow(RangeError);
  expect(isRead()).toBe(false);
  void ops.close();
});

test.each(["reload", "goBack"] as const)("after %s in a series, reads see the flush", (call) => {
  const { ops, set, values, startFlush } = open(`${call}.db`);
  set(["k0"], "new");
  startFlush();
  ops.readTogether(() => {
    values();
    ops[call]();
    expect(values().slice(0, 2)).toEqual(["new", "old"]);
  });
  void ops.close();
});

test("a command of a series may flush on this thread", () => {
  const { ops, set, values } = open("local.db");
  ops.readTogether(() => {
    values();
    set(KEYS, "new");
    ops.reload();
    expect(values()).toEqual(KEYS.map(() => "new"));
  });
  void ops.close();
});
