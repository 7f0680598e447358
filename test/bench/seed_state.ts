import { CheckedTable } from "../../src/storage/checksums/checked_table.ts";
import { StateTables } from "../../src/storage/flush/tables.ts";
import { startBalsa } from "../system/harness.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { join } from "node:path";

const KEYS_PER_COMMIT = 50_000;

/** Creates a data directory without any keys. */
export async function makeData(data: string): Promise<void> {
  const server = await startBalsa({ data, http: false });
  await server.stop();
}

/**
 * Writes the strings `key:${from + 1}` to `key:${to}` directly into state.db, where only the keys
 * up to `from` exist. The server must be stopped. Writing through the server would take several
 * times as long.
 */
export async function seedState(data: string, from: number, to: number, value: string) {
  const driver = await loadSqlite();
  const sql = driver.open(join(data, "state.db"), { synchronous: "normal" });
  const tables = new StateTables(sql);
  const database = tables.databases().get(0)!;
  const { slot } = database;
  const keys = new CheckedTable(sql, "keys");
  for (let n = from + 1; n <= to;) {
    sql.exec("BEGIN IMMEDIATE");
    for (const end = Math.min(to, n + KEYS_PER_COMMIT - 1); n <= end; n++) {
      keys.put(
        n,
        slot,
        `key:${n}`,
        "string",
        n,
        null,
        value,
        null,
        null,
        null,
      );
    }
    sql.exec("COMMIT");
  }
  tables.setDatabase(0, { ...database, keys: to, lastId: to });
  const { applied, version } = tables.applied();
  tables.setApplied(applied, version + to);
  sql.close();
}
