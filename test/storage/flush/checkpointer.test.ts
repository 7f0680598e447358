import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  type Checkpointer,
  InlineCheckpointer,
  WorkerCheckpointer,
} from "../../../src/storage/flush/checkpointer.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import type { SqlDatabase } from "../../../src/storage/sqlite/types.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-checkpointer-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();
const FLUSH_BYTES = 4_000_000;

const kinds: [string, (sql: SqlDatabase) => Checkpointer][] = [
  ["InlineCheckpointer", (sql) => new InlineCheckpointer(sql)],
  ["WorkerCheckpointer", (sql) => new WorkerCheckpointer(sql, driver.name)],
];

for (const [name, make] of kinds) {
  test(`${name}: the -wal file stays as long as one flush`, async () => {
    const path = join(directory, `${name}.db`);
    const sql = driver.open(path, { synchronous: "normal" });
    const checkpointer = make(sql);
    const ops = new SqlRedisOperations(sql, { cacheBytes: 1e8, now: () => 0, checkpointer });
    for (let round = 1; round <= 10; round++) {
      for (let i = 0; i < 40; i++) {
        ops.set(0, `k${i}`, `${round % 10}`.repeat(FLUSH_BYTES / 40), NO_EXPIRY);
      }
      ops.setApplied({ ...ops.applied, index: round });
      // The flush is not due yet, as the clock stands still.
      ops.flushAll();
      checkpointer.afterCommit();
      while (checkpointer.isBusy) {
        expect(ops.flushWaitMs()).toBeGreaterThan(0);
        await new Promise((resolve) => setTimeout(resolve, 1));
      }
      const left = sql.prepare("PRAGMA wal_checkpoint(NOOP)").get()!;
      expect(left.log).toBe(left.checkpointed);
    }
    expect(statSync(`${path}-wal`).size).toBeLessThan(2 * FLUSH_BYTES);
    await ops.close();
    expect(existsSync(`${path}-wal`)).toBe(false);
  });
}

test("WorkerCheckpointer: an idle worker ends, and another one writes the next flush", async () => {
  const sql = driver.open(join(directory, "idle.db"), { synchronous: "normal" });
  const checkpointer = new WorkerCheckpointer(sql, driver.name, { flushRowsMin: 10, idleMs: 20 });
  const ops = new SqlRedisOperations(sql, { cacheBytes: 1e8, now: () => 0, checkpointer });
  const pause = () => new Promise((resolve) => setTimeout(resolve, 1));
  for (let round = 1; round <= 3; round++) {
    for (let i = 0; i < 100; i++) ops.set(0, `k${i}`, `${round} of ${i}`, NO_EXPIRY);
    ops.setApplied({ ...ops.applied, index: round });
    ops.schedule.isUrgent = true;
    let hadWorker = false;
    for (; ops.durable.index < round; await pause()) {
      ops.flushStep(5);
      hadWorker ||= checkpointer.hasWorker;
    }
    expect(hadWorker).toBe(true);
    const row = sql.prepare("SELECT count(*) AS n FROM keys WHERE value LIKE ?").get(`${round} %`);
    expect(row?.n).toBe(100);
    while (checkpointer.hasWorker) await pause();
  }
  await ops.close();
});

test("a -wal file that has grown beside a reader is shortened by a later flush", async () => {
  const path = join(directory, "grown.db");
  const sql = driver.open(path, { synchronous: "normal" });
  const checkpointer = new InlineCheckpointer(sql);
  const ops = new SqlRedisOperations(sql, { cacheBytes: 1e8, now: () => 0, checkpointer });
  const flush = (index: number): number => {
    for (let i = 0; i < 40; i++) ops.set(0, `k${i}`, `${index}`.repeat(200_000), NO_EXPIRY);
    ops.setApplied({ ...ops.applied, index });
    ops.flushAll();
    checkpointer.afterCommit();
    return statSync(`${path}-wal`).size;
  };
  const reader = driver.open(path, { synchronous: "normal" });
  reader.exec("BEGIN");
  reader.prepare("SELECT count(*) FROM keys").get();
  expect([1, 2, 3, 4, 5].map(flush).at(-1)).toBeGreaterThan(40e6);
  reader.exec("COMMIT");
  reader.close();
  expect([6, 7].map(flush).at(-1)).toBeLessThanOrEqual(32 * 2 ** 20);
  await ops.close();
});
