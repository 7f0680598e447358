import { HEAD_COLUMNS } from "../checksums/checked_table.ts";
import { firstGroup, GROUP_BYTES, SHORT_NAME_BYTES } from "../groups.ts";
import type { Seek } from "../misses/types.ts";
import { sqlLength } from "../sqlite/bytes.ts";
import {
  type SqlDatabase,
  SqliteError,
  type SqlRow,
  type SqlStatement,
  type SqlValue,
} from "../sqlite/types.ts";

/**
 * Selects the key's name, but fails with SQLITE_TOOBIG for a long name without reading it: the
 * expression then asks for a blob above SQLite's size limit.
 */
const SHORT_KEY = `iif(octet_length(key) > ${SHORT_NAME_BYTES}, zeroblob(1 << 40), key) AS key`;

/**
 * The index seek that prefetches a key. `slot` is the storage slot of the key's database
 * (../row_ids.ts), not a hash slot. A long name is truncated, because the seek is only a hint, and
 * a suspended read keeps it in memory.
 */
export function nameSeek(slot: number, name: string | Uint8Array): Seek {
  const isLong = typeof name !== "string" && name.length > SHORT_NAME_BYTES;
  const start = isLong ? new Uint8Array(name.subarray(0, SHORT_NAME_BYTES)) : name;
  return { tree: "keys_by_name", from: [slot, start], count: 1 };
}

/** The connection of a query. */
export interface KeySource {
  readonly sql: SqlDatabase;
  /** Reports the short-lived allocations for long names. */
  readonly onAllocate: (bytes: number) => void;
}

/**
 * Selects a _group_ of rows of the table `keys`: a batch that is limited both by the query's LIMIT
 * and by the total size of its names (../groups.ts). The query first tries to fetch all rows in one
 * call, with a statement that accepts only short names, because reading row by row takes up to six
 * times as long.
 */
export class KeyQuery {
  readonly #selectShortNames: SqlStatement;
  readonly #selectAnyNames: SqlStatement;
  readonly #onAllocate: KeySource["onAllocate"];
  /** The number of rows in the last group, if that group was cut off by its size in bytes. */
  #rowsMax = Infinity;

  /** Rows have HEAD_COLUMNS and `moreColumns`. `clauses` must sort by `keys.key`, not by `key`. */
  constructor(
    { sql, onAllocate }: KeySource,
    clauses: string,
    moreColumns: readonly string[] = [],
  ) {
    this.#onAllocate = onAllocate;
    const select = (head: string) =>
      sql.prepare(`SELECT ${[head, ...moreColumns].join(", ")} FROM keys ${clauses}`);
    this.#selectShortNames = select(HEAD_COLUMNS.replace(/\bkey\b/, SHORT_KEY));
    this.#selectAnyNames = select(HEAD_COLUMNS);
  }

  /** How many of `count` rows are worth prefetching from a slow disk for the next group. */
  prefetchCount(count: number): number {
    return Math.min(count, this.#rowsMax);
  }

  /**
   * Returns the rows without verifying their checksums. Long names may cut the group short of
   * LIMIT, so use `isGroupFull` in ../groups.ts to tell whether more rows may follow.
   */
  group(...params: SqlValue[]): SqlRow[] {
    this.#rowsMax = Infinity;
    try {
      return this.#selectShortNames.all(...params);
    } catch (error) {
      if (!(error instanceof SqliteError) || error.code !== "SQLITE_TOOBIG") throw error;
    }
    let totalBytes = 0;
    const rows = firstGroup(this.#selectAnyNames.iterate(...params), ({ key }) => {
      const bytes = sqlLength(key);
      // Count the blob and the string that is made from it.
      this.#onAllocate(2 * bytes);
      totalBytes += bytes;
      return bytes;
    });
    if (totalBytes >= GROUP_BYTES) this.#rowsMax = rows.length;
    return rows;
  }
}
