import { CheckedTable } from "../checksums/checked_table.ts";
import { CacheMisses } from "../misses/cache_misses.ts";
import type { Seek } from "../misses/types.ts";
import type { StoredPages } from "../pages/page_store.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";

/** A sequential read prefetches this many pages for each page that it has loaded so far. */
const AHEAD_FACTOR = 4;

/** Reads the table `page`, and deletes the pages of deleted values. It opens no transaction. */
export class PageRows implements StoredPages {
  readonly #misses: CacheMisses;
  readonly #onAllocate: (bytes: number) => void;
  readonly #pages: CheckedTable;
  readonly #purges: CheckedTable;
  readonly #find: SqlStatement;
  readonly #purge: SqlStatement;
  readonly #dropPurge: SqlStatement;

  /** `onAllocate` is told the memory needed for a page and its copies. */
  constructor(
    sql: SqlDatabase,
    misses: CacheMisses = new CacheMisses(),
    onAllocate: (bytes: number) => void = () => {},
  ) {
    this.#onAllocate = onAllocate;
    this.#misses = misses;
    this.#pages = new CheckedTable(sql, "page");
    this.#purges = new CheckedTable(sql, "purge_owner");
    this.#find = sql.prepare("SELECT id, data, checksum FROM page WHERE id = ?");
    this.#purge = sql.prepare(
      "DELETE FROM page WHERE id IN (SELECT id FROM page WHERE owner = ? LIMIT +?)",
    );
    this.#dropPurge = sql.prepare("DELETE FROM purge_owner WHERE owner = ?");
  }

  lastPageId(): number {
    return Number(this.#pages.select("ORDER BY id DESC LIMIT 1")[0]?.id ?? 0);
  }

  page(id: number, owner: number): Uint8Array | undefined {
    const row = this.#misses.read(pageSeek(id), () => this.#find.get(id));
    if (row === undefined) return undefined;
    this.#pages.verify(row, this.#pages.checksumOf([id, owner, row.data]));
    if (!(row.data instanceof Uint8Array)) return undefined;
    this.#onAllocate(2 * row.data.length);
    return row.data;
  }

  /** If an adjacent page was loaded before, prefetches further pages in the same direction. */
  readAhead(id: number, neighbor: (distance: number) => number | undefined): void {
    // `attempt` is the running read that may be suspended for a slow disk (../misses/README.md).
    const attempt = this.#misses.currentAttempt;
    if (attempt === undefined || attempt.load(pageSeek(id))) return;
    for (const step of [1, -1]) {
      const previous = neighbor(-step);
      if (previous === undefined || !attempt.hasLoaded(pageSeek(previous))) continue;
      const count = AHEAD_FACTOR * attempt.loadCount;
      for (let ahead = 1; ahead <= count; ahead++) {
        const next = neighbor(step * ahead);
        if (next === undefined) break;
        attempt.load(pageSeek(next));
      }
    }
  }

  /** The pages that the next `purge` deletes; undefined if there are none. */
  nextPurgeSeek(limit: number): Seek | undefined {
    const [row] = this.#purges.select("LIMIT 1");
    return row && { tree: "page_by_owner", from: [Number(row.owner)], count: limit };
  }

  /** Marks the pages of an owner for deletion. */
  addPurge(owner: number): void {
    this.#purges.put(owner);
  }

  /** Whether pages of deleted values are still to be deleted. */
  get hasPurges(): boolean {
    return this.#purges.select("LIMIT 1").length > 0;
  }

  /** Deletes up to `limit` pages of deleted values. Returns true when none is left. */
  purge(limit: number): boolean {
    const [row] = this.#purges.select("LIMIT 1");
    if (row === undefined) return true;
    if (this.#purge.run(row.owner, limit) < limit) this.#dropPurge.run(row.owner);
    return false;
  }
}

function pageSeek(id: number): Seek {
  return { tree: "page", from: [id], count: 1 };
}
