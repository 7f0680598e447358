import { withBlocks } from "../../src/storage/blocks/block_table.ts";
import { ELEMENT_TABLES } from "../../src/storage/collections/element_tables.ts";
import type { SqlDatabase, SqlStatement } from "../../src/storage/sqlite/types.ts";

const OWNERS = Object.keys(ELEMENT_TABLES).map((name) => `SELECT owner FROM "${name}"`)
  .join(" UNION ");
const SIZES = (["hash", "set", "list", "zset", "stream"] as const).map((type) => {
  const counts = withBlocks(type === "stream" ? "stream_entry" : type).map((table, at) =>
    `(SELECT ${at === 0 ? "count(*)" : "total(length)"} ` +
    `FROM "${table}" AS e WHERE e.owner = k.owner)`
  );
  // If a slot is to be deleted, its elements go before its keys.
  return `SELECT owner FROM keys AS k WHERE type = '${type}' AND ` +
    "slot NOT IN (SELECT slot FROM purge) AND length(value) = 0 AND " +
    `details ->> 'size' <> ${counts.join(" + ")}`;
}).join(" UNION ALL ");

/** Errors that a state.db may have, and a query for each that finds its rows. */
const WRONG: readonly (readonly [what: string, query: string])[] = [
  [
    "nothing names or will delete the elements of",
    `SELECT owner AS found FROM (${OWNERS}) WHERE owner NOT IN ` +
    "(SELECT owner FROM keys WHERE owner IS NOT NULL AND length(value) = 0 " +
    "UNION SELECT owner FROM purge_owner)",
  ],
  ["another number of elements is there of", `SELECT owner AS found FROM (${SIZES})`],
  [
    "no database has the keys of slot",
    "SELECT slot AS found FROM keys WHERE slot NOT IN " +
    "(SELECT slot FROM database UNION SELECT slot FROM purge)",
  ],
  [
    "it is to be deleted and has a database: slot",
    "SELECT slot AS found FROM purge WHERE slot IN (SELECT slot FROM database)",
  ],
  [
    "another number of keys is there in database",
    "SELECT db AS found FROM database AS d WHERE (keys, expiring, due) <> (SELECT " +
    "count(*), count(expire_at_ms), count(due_at_ms) FROM keys AS k WHERE k.slot = d.slot)",
  ],
  [
    "a group that is gone has entries in",
    "SELECT owner AS found FROM stream_pending AS p WHERE owner IN (SELECT owner FROM keys) AND " +
    "consumer IS NOT NULL AND NOT EXISTS (SELECT 1 FROM stream_consumer AS c WHERE c.owner = p.owner AND " +
    "c.group_name = p.group_name AND c.name = p.consumer)",
  ],
  [
    "a group that is gone has consumers in",
    "SELECT owner AS found FROM stream_consumer AS c WHERE owner IN (SELECT owner FROM keys) AND " +
    "NOT EXISTS (SELECT 1 FROM stream_group AS g WHERE g.owner = c.owner AND g.name = c.group_name)",
  ],
  [
    "changes are kept that count as gone: that of",
    "SELECT log_index AS found FROM changes WHERE log_index <= " +
    "(SELECT log_index FROM changes_trimmed)",
  ],
];
const prepared = new WeakMap<SqlDatabase, readonly SqlStatement[]>();

/** The first error in a state.db, a misplaced row or a wrong count; undefined: none. */
export function disorder(state: SqlDatabase): string | undefined {
  let statements = prepared.get(state);
  if (statements === undefined) {
    statements = WRONG.map(([, query]) => state.prepare(`${query} LIMIT 1`));
    prepared.set(state, statements);
  }
  for (const [at, statement] of statements.entries()) {
    const row = statement.get();
    if (row !== undefined) return `${WRONG[at][0]} ${row.found}`;
  }
  return undefined;
}
