import { afterAll } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Prng } from "../../../src/base/prng.ts";
import { BLOCKS_VERSION } from "../../../src/storage/blocks/block_table.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { FakeFlushCheckpointer } from "../flush/fake_writer.ts";

const driver = await loadSqlite();

/** Each seed with data of an earlier version, which have a row for each element, and with blocks. */
export function inBothForms(seeds: readonly number[], earlier: number): [number, number][] {
  return seeds.flatMap((seed) => [[seed, earlier], [seed, BLOCKS_VERSION]] as [number, number][]);
}

/** Opens a new database. Its flushes run at random times, and its clock advances with each read. */
type Open = (prng: Prng, cacheBytes: number, wholeElementsMax: number) => SqlRedisOperations;

/**
 * Returns a function that opens databases for the tests of a file. They are removed after the
 * tests.
 */
export function makeOpen(): Open {
  const directory = mkdtempSync(join(tmpdir(), "balsa-sparse-"));
  afterAll(() => rmSync(directory, { recursive: true }));
  let files = 0;
  return (prng, cacheBytes, wholeElementsMax) => {
    const path = join(directory, `state${files++}.db`);
    const sql = driver.open(path, { synchronous: "normal" });
    const other = driver.open(path, { synchronous: "normal" });
    const checkpointer = new FakeFlushCheckpointer(sql, other, () => prng.below(2) === 0);
    let nowMs = 0;
    const now = () => ++nowMs;
    return new SqlRedisOperations(sql, { cacheBytes, wholeElementsMax, checkpointer, now });
  };
}
