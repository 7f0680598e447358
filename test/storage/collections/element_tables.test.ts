import { expect, test } from "bun:test";
import {
  createElementIndexes,
  createElementTables,
  deleteFirst,
  ELEMENT_TABLES,
  namesOf,
} from "../../../src/storage/collections/element_tables.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";

const driver = await loadSqlite();
const keyed = Object.entries(ELEMENT_TABLES).filter(([, { key }]) => key.length > 0);

// Otherwise each step of a purge would pass all entries of one millisecond, or of one group.
test.each(keyed)("the first rows of %s are deleted by a range of whole keys", (table, { key }) => {
  const sql = driver.open(":memory:", { memory: true, synchronous: "normal" });
  sql.exec(createElementTables() + createElementIndexes());
  const names = namesOf(key);
  const plan = sql.prepare(`EXPLAIN QUERY PLAN ${deleteFirst(table, names, "TRUE")}`).all(1, 1, 9);
  const range = names.length === 1 ? `${names[0]}<?` : `(${names})<(${names.map(() => "?")})`;
  expect(plan[0].detail).toMatch(/ USING (PRIMARY KEY|(COVERING )?INDEX sqlite_autoindex)/);
  expect(plan[0].detail).toContain(`(owner=? AND ${range})`);
  sql.close();
});
