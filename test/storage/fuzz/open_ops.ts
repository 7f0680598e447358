import { afterAll } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Prng } from "../../../src/base/prng.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { FakeFlushCheckpointer } from "../flush/fake_writer.ts";

const driver = await loadSqlite();

/** Opens a new database. Its flushes run at random times, and its clock advances with each read. */
type Open = (prng: Prng, cacheBytes: number) => SqlRedisOperations;

/**
 * Returns a function that opens databases for the tests of a file. They are removed after the
 * tests.
 */
export function makeOpen(): Open {
  const directory = mkdtempSync(join(tmpdir(), "balsa-ops-"));
  afterAll(() => rmSync(directory, { recursive: true }));
  let files = 0;
  return (prng, cacheBytes) => {
    const path = join(directory, `state${files++}.db`);
    const sql = driver.open(path, { synchronous: "normal" });
    const other = driver.open(path, { synchronous: "normal" });
    const checkpointer = new FakeFlushCheckpointer(sql, other, () => prng.below(2) === 0);
    let nowMs = 0;
    const now = () => ++nowMs;
    return new SqlRedisOperations(sql, { cacheBytes, checkpointer, now });
  };
}
