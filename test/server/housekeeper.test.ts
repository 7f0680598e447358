import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SYSTEM_CLOCK } from "../../src/base/clock.ts";
import { SearchCatalog } from "../../src/commands/search/index/catalog.ts";
import { Housekeeper, type HousekeeperOptions } from "../../src/server/housekeeper.ts";
import { SqlRedisOperations } from "../../src/storage/keys/sql_operations.ts";
import { NO_EXPIRY } from "../../src/storage/redis_operations.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-housekeeper-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();

test("memory is released after a period without key accesses, and after a start", () => {
  let nowMs = 0;
  const sql = driver.open(join(directory, "state.db"), { synchronous: "normal" });
  const ops = new SqlRedisOperations(sql, { cacheBytes: 1e9, now: () => nowMs });
  const givenBack: number[] = [];
  const timers: (() => void)[] = [];
  const after = (_delayMs: number, run: () => void) => {
    timers.push(run);
    return { cancel: () => {} };
  };
  const paces = new Map<number, boolean>();
  const collected: number[] = [];
  const log = { endBytes: 0 };
  const housekeeper = new Housekeeper({
    storage: {
      ops,
      log,
      scans: { setPace: (has: boolean) => paces.set(nowMs, has) },
      metadata: { search: new SearchCatalog() },
    },
    clock: { ...SYSTEM_CLOCK, after },
    purger: { run: () => Promise.resolve(), isTidy: true },
    users: { diskState: () => "ample" },
    onStep: () => {},
    onIdle: () => givenBack.push(nowMs),
    onStillIdle: () => collected.push(nowMs),
  } as unknown as HousekeeperOptions);
  const run = (toMs: number, use?: () => void) => {
    for (; nowMs < toMs; nowMs += 1000) {
      use?.();
      housekeeper.tick(nowMs);
      for (const timer of timers.splice(0)) timer();
    }
  };
  run(10_000);
  expect(givenBack).toEqual([5000]);
  run(60_000, () => {
    for (let i = 0; i < 100; i++) ops.set(0, `k${i}`, `${nowMs}`, NO_EXPIRY);
    ops.setApplied({ ...ops.applied, index: ops.applied.index + 1 });
  });
  run(120_000);
  expect(givenBack).toEqual([5000, 100_000]);
  // Scans yield only while keys are used.
  expect([9000, 30_000, 70_000].map((ms) => paces.get(ms))).toEqual([false, true, false]);
  for (let i = 0; i < 100; i++) expect(ops.find(0, `k${i}`)?.value).toBe("59000");
  // A few uses, as those of a program that watches the node, keep nothing awake.
  run(180_000, () => void ops.find(0, "k1"));
  expect(givenBack).toEqual([5000, 100_000, 160_000]);
  run(420_000);
  expect([givenBack.length, collected]).toEqual([3, [280_000, 400_000]]);
  housekeeper.stop();
  void ops.close();
});
