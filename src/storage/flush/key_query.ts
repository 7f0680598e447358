import { HEAD_COLUMNS } from "../checksums/checked_table.ts";
import { firstGroup, GROUP_BYTES, SHORT_NAME_BYTES } from "../groups.ts";
import type { Seek } from "../misses/types.ts";
import {
  type SqlDatabase,
  SqliteError,
  type SqlRow,
  type SqlStatement,
  type SqlValue,
} from "../sqlite/types.ts";

/** Fails with SQLITE_TOOBIG at a long name, without reading it: no blob may have that size. */
const SHORT_KEY = `iif(octet_length(key) > ${SHORT_NAME_BYTES}, zeroblob(1 << 40), key) AS key`;

/** The seek for a key. It is only a hint, and attempts remember it, so a long name is cut. */
export function nameSeek(slot: number, name: string | Uint8Array): Seek {
  const isLong = typeof name !== "string" && name.length > SHORT_NAME_BYTES;
  const start = isLong ? new Uint8Array(name.subarray(0, SHORT_NAME_BYTES)) : name;
  return { tree: "keys_by_name", from: [slot, start], count: 1 };
}

/** The connection of a query. */
export interface KeySource {
  readonly sql: SqlDatabase;
  /** Announces the memory for long names, which soon is garbage. */
  readonly onAllocate: (bytes: number) => void;
}

/**
 * Selects a group of rows of `keys`. Reading row by row takes up to six times as long, so it first
 * tries to read all at once, with a statement that accepts only short names.
 */
export class KeyQuery {
  readonly #short: SqlStatement;
  readonly #any: SqlStatement;
  readonly #onAllocate: KeySource["onAllocate"];
  /** The rows of the last group, if it ended at its size. */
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
    this.#short = select(HEAD_COLUMNS.replace(/\bkey\b/, SHORT_KEY));
    this.#any = select(HEAD_COLUMNS);
  }

  /** How many of `count` rows are worth loading from a slow disk for the next group. */
  likely(count: number): number {
    return Math.min(count, this.#rowsMax);
  }

  /** The rows, not verified. They may end before their LIMIT: see `isFull`. */
  group(...params: SqlValue[]): SqlRow[] {
    this.#rowsMax = Infinity;
    try {
      return this.#short.all(...params);
    } catch (error) {
      if (!(error instanceof SqliteError) || error.code !== "SQLITE_TOOBIG") throw error;
    }
    let totalBytes = 0;
    const rows = firstGroup(this.#any.iterate(...params), ({ key }) => {
      const bytes = typeof key === "string" || key instanceof Uint8Array ? key.length : 0;
      // The blob, and the string that is made of it.
      this.#onAllocate(2 * bytes);
      totalBytes += bytes;
      return bytes;
    });
    if (totalBytes >= GROUP_BYTES) this.#rowsMax = rows.length;
    return rows;
  }
}
