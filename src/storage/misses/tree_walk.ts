import type { BtreePage, Column } from "./btree_page.ts";
import type { FilePages, OnPage } from "./file_pages.ts";
import type { Seek, SeekValue } from "./types.ts";

/** SQLite's own depth limit. A page that changes while it is read could create a cycle. */
const DEPTH_MAX = 20;
/** The maximum number of leaves of a range that are read ahead in parallel. */
const LEAVES_AHEAD_MAX = 32;
/** More than the overflow pages of the longest value in a row. */
const OVERFLOW_PAGES_MAX = 1024;
/** The file cache pages that a load may read synchronously in a row. Each deepens the stack. */
const CACHED_PAGES_MAX = 32;
/** Columns of `keys`: see ../flush/schema.ts. */
const COLUMN = { slot: 1, key: 2, dueAtMs: 7 } as const;

/** An open state.db: its pages, and the first page of each table and index. */
export interface Trees {
  readonly pages: Pick<FilePages, "recentInnerPage" | "readIfCached" | "read" | "keep" | "release">;
  readonly roots: ReadonlyMap<string, number>;
}

/** The shared state of one walk and of all the walks and reads that it starts. */
interface Load extends Trees {
  readonly isUrgent: boolean;
  readonly done: () => void;
  /** The walks and reads that have not ended. */
  pendingCount: number;
  /** The pages that it may still take from the file cache. */
  cachedPagesLeft: number;
}

/** An inner page on the path to the current leaf. */
interface Level {
  readonly page: BtreePage;
  readonly parent: Level | undefined;
  readonly depth: number;
  child: number;
  /** The number of following children that have already been read ahead. */
  ahead: number;
}

/**
 * Reads the pages that SQLite will read for a seek. Returns true if all were in the file cache, and
 * otherwise calls `done` asynchronously. The walk stops at an invalid page, because the statement
 * itself will read that page and report any damage.
 */
export function walk(
  { pages, roots }: Trees,
  seek: Seek,
  isUrgent: boolean,
  done: () => void,
): boolean {
  const load = { pages, roots, isUrgent, done, pendingCount: 1, cachedPagesLeft: CACHED_PAGES_MAX };
  new TreeWalk(load, seek, /* withRows */ true).begin();
  return --load.pendingCount === 0;
}

/** Calls `onPage` synchronously if the page is in the file cache. */
function readPage(load: Load, number: number, onPage: OnPage): void {
  const page = load.cachedPagesLeft-- > 0 ? load.pages.readIfCached(number) : undefined;
  if (page !== undefined) return onPage(page);
  load.pages.read(number, load.isUrgent, (page) => {
    // The stack is empty again, and the OS has probably read ahead in a long value too.
    load.cachedPagesLeft = CACHED_PAGES_MAX;
    onPage(page);
  });
}

/** Walks one B-tree. It uses callbacks, because promises would double a request's garbage. */
class TreeWalk {
  readonly #load: Load;
  readonly #seek: Seek;
  /** Whether to also load the row that each index entry refers to. */
  readonly #withRows: boolean;
  readonly #step: number;
  /** The entries that are still to be visited. */
  #entriesLeft: number;
  /** The number of entries in the last leaf; 0 before the first. */
  #leafEntries = 0;
  #level: Level | undefined;
  /** The page that is being read. */
  #pageNumber = 0;
  /** Whether an index entry has matched the seek's key exactly. */
  #isFound = false;

  constructor(load: Load, seek: Seek, withRows: boolean) {
    this.#load = load;
    this.#seek = seek;
    this.#withRows = withRows;
    this.#step = seek.count < 0 ? -1 : 1;
    this.#entriesLeft = Math.abs(seek.count);
  }

  begin(): void {
    this.#load.pendingCount++;
    this.#descend(this.#load.roots.get(this.#seek.tree) ?? 0);
  }

  #descend(number: number): void {
    const page = this.#load.pages.recentInnerPage(number);
    if (page !== undefined) return this.#enter(page);
    this.#pageNumber = number;
    readPage(this.#load, number, this.#onPage);
  }

  readonly #onPage = (page: BtreePage): void => {
    if (page.isValid && !page.isLeaf) this.#load.pages.keep(this.#pageNumber, page);
    this.#enter(page);
  };

  #enter(page: BtreePage): void {
    let next: number | undefined;
    try {
      next = page.isValid ? this.#visit(page) : undefined;
    } catch {
      // An offset in the page is wrong.
    }
    if (next !== undefined) this.#descend(next);
    else this.#end();
  }

  /** Returns the next page, if there is one. */
  #visit(page: BtreePage): number | undefined {
    const step = this.#step;
    const parent = this.#level;
    const { count } = page;
    // Search on the way to the first leaf. After that, enter each page at its edge.
    const edge = step > 0 ? 0 : count;
    const at = this.#leafEntries === 0 ? page.search(this.#seek.from) : edge;
    if (!page.isLeaf) {
      const depth = (parent?.depth ?? 0) + 1;
      this.#level = { page, parent, depth, child: at, ahead: 0 };
      return depth > DEPTH_MAX ? undefined : page.child(at);
    }
    this.#leafEntries = Math.max(1, count);
    for (let cell = step > 0 ? at : at - 1; cell >= 0 && cell < count; cell += step) {
      if (this.#entriesLeft <= 0) break;
      this.#visitEntry(page, cell);
    }
    this.#load.pages.release(page);
    // Only a root can be empty.
    return count === 0 ? undefined : this.#nextChild(parent);
  }

  /** Moves on from a leaf below `parent`, unless the walk is complete. */
  #nextChild(parent: Level | undefined): number | undefined {
    for (let level = parent; level !== undefined && this.#entriesLeft > 0; level = level.parent) {
      const { page } = level;
      const cell = this.#step > 0 ? level.child : level.child - 1;
      if (cell < 0 || cell >= page.count) {
        this.#load.pages.release(page);
        this.#level = level.parent;
        continue;
      }
      // An inner page of an index has entries too.
      if (!page.isTable) this.#visitEntry(page, cell);
      level.child += this.#step;
      if (level === parent) this.#readAhead(level);
      return page.child(level.child);
    }
    return undefined;
  }

  /** Brings the following leaves into the file cache, as many as the range will probably need. */
  #readAhead(level: Level): void {
    const count = Math.min(LEAVES_AHEAD_MAX, Math.ceil(this.#entriesLeft / this.#leafEntries) - 1);
    for (level.ahead = Math.max(0, level.ahead - 1); level.ahead < count; level.ahead++) {
      const child = level.child + this.#step * (level.ahead + 1);
      if (child < 0 || child > level.page.count) return;
      this.#readChain(level.page.child(child), 1);
    }
  }

  #visitEntry(page: BtreePage, cell: number): void {
    const { tree, from, isDeletion } = this.#seek;
    this.#entriesLeft--;
    const overflow = page.overflow(cell);
    if (overflow !== undefined) {
      this.#readChain(overflow.first, Math.min(overflow.count, OVERFLOW_PAGES_MAX));
    }
    if (page.isTable) {
      if (isDeletion) this.#followRow((column) => page.column(cell, column), page.rowId(cell));
    } else if (this.#withRows) {
      this.#isFound ||= page.compare(cell, from) === 0;
      const table = tree === "page_by_owner" ? "page" : "keys";
      // The row id is the last column of an index entry.
      const rowId = page.column(cell, table === "page" ? 1 : 2);
      if (rowId !== null) this.#follow({ tree: table, from: [rowId], count: 1, isDeletion });
    }
  }

  /** Reads the index entries of a row of `keys`. */
  #followRow(row: (column: number) => Column, rowId: SeekValue): void {
    const slot = row(COLUMN.slot) ?? 0;
    const key = row(COLUMN.key);
    const dueAtMs = row(COLUMN.dueAtMs);
    if (key !== null) {
      this.#follow({ tree: "keys_by_name", from: [slot, key], count: 1 }, /* withRows */ false);
    }
    if (dueAtMs === null) return;
    this.#follow(
      { tree: "keys_by_due", from: [slot, dueAtMs, rowId], count: 1 },
      /* withRows */ false,
    );
  }

  #follow(seek: Seek, withRows = true): void {
    new TreeWalk(this.#load, seek, withRows).begin();
  }

  /** Reads a chain of `count` pages, each of which points to the next. */
  #readChain(number: number, count: number): void {
    const load = this.#load;
    load.pendingCount++;
    readPage(load, number, (page) => {
      if (count > 1 && page.nextOverflowPage !== 0) {
        this.#readChain(page.nextOverflowPage, count - 1);
      }
      load.pages.release(page);
      if (--load.pendingCount === 0) load.done();
    });
  }

  #end(): void {
    const load = this.#load;
    for (let level = this.#level; level !== undefined; level = level.parent) {
      load.pages.release(level.page);
    }
    const { tree, from, count } = this.#seek;
    // A missing name is verified with the rows on both sides, so load the previous row too.
    if (tree === "keys_by_name" && count === 1 && this.#withRows && !this.#isFound) {
      this.#follow({ tree, from, count: -1 });
    }
    if (--load.pendingCount === 0) load.done();
  }
}
