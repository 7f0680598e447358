import { INDEX_DATABASE } from "../storage/databases.ts";
import {
  CONSUMER_PENDING,
  CONSUMERS,
  DELIVERIES,
  GROUPS,
  PENDING,
} from "../storage/streams/layout.ts";
import { type StoredEntry, storedTrees } from "./stored_trees.ts";
import { type SqlDatabase, SqliteError, type SqlStatement } from "../storage/sqlite/types.ts";
import { messageOf } from "../base/errors.ts";

/**
 * Possible inconsistencies in a state.db, each with a query that finds the affected rows. A `slot`
 * is not a hash slot: it holds the keys of one database (storage/flush/schema.ts).
 */
const INCONSISTENCIES: readonly (readonly [what: string, query: string])[] = [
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
    "SELECT db AS found FROM database AS d WHERE (keys, expiring, due, expiring_hashes) <> " +
    "(SELECT count(*), count(expire_at_ms), count(due_at_ms), " +
    "count(json_extract(details, '$.elements_due_ms')) FROM keys AS k WHERE k.slot = d.slot)",
  ],
  [
    "trimmed changes are still stored, at index",
    "SELECT log_index AS found FROM changes WHERE log_index <= " +
    "(SELECT log_index FROM changes_trimmed)",
  ],
];
/** The trees of indexes have the type of streams too. */
const STREAMS_QUERY = "SELECT owner FROM keys JOIN database USING (slot) " +
  `WHERE type = 'stream' AND db <> ${INDEX_DATABASE}`;
const prepared = new WeakMap<SqlDatabase, Map<string, SqlStatement>>();

function statementOf(state: SqlDatabase, text: string): SqlStatement {
  const statements = prepared.get(state) ?? new Map<string, SqlStatement>();
  prepared.set(state, statements);
  if (!statements.has(text)) statements.set(text, state.prepare(text));
  return statements.get(text)!;
}

/** The first error in a state.db, a misplaced row or a wrong count; undefined: none. */
export function findInconsistency(state: SqlDatabase): string | undefined {
  for (const [what, query] of INCONSISTENCIES) {
    const row = statementOf(state, `${query} LIMIT 1`).get();
    if (row !== undefined) return `${what} ${row.found}`;
  }
  try {
    const trees = storedTrees((text) => statementOf(state, text).all());
    const owner = statementOf(state, STREAMS_QUERY).all().map(({ owner }) => Number(owner))
      .find((owner) => hasOrphans(trees.get(owner) ?? []));
    return owner === undefined
      ? undefined
      : `a group or consumer that is gone has entries in ${owner}`;
  } catch (error) {
    if (error instanceof SqliteError) throw error;
    return messageOf(error);
  }
}

/**
 * Whether a stream has entries of a group or consumer that it does not have. A group or consumer
 * has its number as `tag`, and the entries that belong to it have that number as `key`.
 */
function hasOrphans(entries: readonly StoredEntry[]): boolean {
  const groupsAndConsumers = entries.filter(({ section }) =>
    section === GROUPS || section === CONSUMERS
  );
  const numbers = groupsAndConsumers.map(({ tag }) => tag);
  const sections = [CONSUMERS, PENDING, CONSUMER_PENDING, DELIVERIES];
  return entries.some(({ section, key }) => sections.includes(section) && !numbers.includes(key));
}
