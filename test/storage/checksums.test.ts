import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CheckedTable, tablesIn } from "../../src/storage/checksums/checked_table.ts";
import { keyChecksum, keyHead } from "../../src/storage/checksums/checksum.ts";
import { convertState } from "../../src/storage/conversion/convert.ts";
import { damageOf } from "../../src/storage/errors.ts";
import { StateTables } from "../../src/storage/flush/tables.ts";
import { SqlRedisOperations } from "../../src/storage/keys/sql_operations.ts";
import { NO_EXPIRY } from "../../src/storage/redis_operations.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { scanState } from "../../src/storage/verify/scan.ts";
import { openNodeStorage } from "../../src/server/node_storage.ts";
import { TABLES } from "../../src/storage/table_catalog.ts";

const driver = await loadSqlite();
const directory = mkdtempSync(join(tmpdir(), "balsa-checksums-"));
afterAll(() => rmSync(directory, { recursive: true }));

const open = (name: string) => driver.open(join(directory, name), { synchronous: "normal" });
const OPTIONS = { cacheBytes: 1e7, now: () => 0 };

function filled(name: string, keys: number) {
  const sql = open(name);
  const ops = new SqlRedisOperations(sql, OPTIONS);
  for (let n = 0; n < keys; n++) ops.set(0, `key${n}`, `value${n}`, n % 2 ? NO_EXPIRY : 2 ** 60);
  ops.setApplied({ ...ops.applied, index: 1 });
  ops.reload();
  return { sql, ops };
}

test("the stored checksums never change", () => {
  const head = keyHead(0, 1, "k", "string", null, 0.5);
  expect(keyChecksum(head, 2, new Uint8Array(3), null, "x".repeat(40))).toBe(3930048626203226);
});

test("each column of each table of a node is covered", async () => {
  await openNodeStorage(driver, { path: join(directory, "node"), cacheBytes: 1e6 }).close();
  const sql = open("node/state.db");
  const names = (query: string) => sql.prepare(query).all().map(({ name }) => String(name));
  expect([...tablesIn(sql), "backfill"].sort())
    .toEqual(names("SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name"));
  for (const table of tablesIn(sql)) {
    const columns = names(`SELECT name FROM pragma_table_info('${table}')`);
    const row = Object.fromEntries(columns.map((name) => [name, name]));
    expect([...new CheckedTable(sql, table).valuesOf(row), "checksum"]).toEqual(columns);
    expect(columns).toEqual(expect.arrayContaining([...TABLES[table].compared]));
  }
  sql.close();
});

test.each(["keys", "keys_by_name"])(
  "no changed byte in a cell of %s gives a wrong lookup",
  (tree) => {
    const { sql } = filled(`${tree}.db`, 12);
    const lookUp = (tables: StateTables, n: number) => tables.find(0, `key${n}`);
    const expected = Array.from({ length: 13 }, (_, n) => lookUp(new StateTables(sql), n));
    const root = Number(
      sql.prepare("SELECT rootpage FROM sqlite_schema WHERE name = ?").get(tree)?.rootpage,
    );
    sql.close();
    const whole = readFileSync(sql.path);
    const start = (root - 1) * 4096;
    let found = 0;
    for (let at = start + whole.readUInt16BE(start + 5); at < start + 4096; at++) {
      writeFileSync(sql.path, whole.with(at, whole[at] ^ 1 << at % 8));
      const damaged = open(`${tree}.db`);
      const tables = new StateTables(damaged);
      for (const [n, row] of expected.entries()) {
        try {
          expect(lookUp(tables, n), `byte ${at}`).toEqual(row);
        } catch (error) {
          if (damageOf(error) === undefined) throw error;
          found++;
        }
      }
      damaged.close();
    }
    expect(found).toBeGreaterThan(50);
  },
);

test("rows of 0.2.0 are readable immediately, and get their checksums in the background", () => {
  const { sql } = filled("old.db", 3000);
  const { digest } = scanState(sql, { withDigest: true });
  for (const { name } of sql.prepare("SELECT name FROM sqlite_schema WHERE type = 'view'").all()) {
    sql.exec(`DROP VIEW "${name}"`);
  }
  for (const table of tablesIn(sql)) sql.exec(`ALTER TABLE ${table} DROP COLUMN checksum`);
  sql.exec("DROP TABLE backfill; PRAGMA user_version = 6");
  convertState(sql);
  const unchecked = () => sql.prepare("SELECT 1 FROM keys WHERE checksum IS NULL").all().length;
  expect(unchecked()).toBeGreaterThan(2500);
  for (let restarts = 0; unchecked() > 0; restarts++) {
    const ops = new SqlRedisOperations(sql, OPTIONS);
    expect([restarts < 10, ops.find(0, "key2999")?.value]).toEqual([true, "value2999"]);
    expect(scanState(sql, { withDigest: true }).digest).toBe(digest);
    for (let step = 0; step < 20; step++) ops.flushStep(0);
  }
  sql.exec("UPDATE keys SET checksum = NULL WHERE key = 'key7'");
  expect(() => new StateTables(sql).find(0, "key7")).toThrow(/wrong checksum/);
  sql.close();
});

test("a row with another checksum is refused when its key is read", () => {
  const { sql } = filled("changed.db", 10);
  sql.exec("UPDATE keys SET checksum = checksum + 1 WHERE key = 'key7'");
  expect(() => new StateTables(sql).find(0, "key7")).toThrow(/wrong checksum/);
  sql.close();
});
