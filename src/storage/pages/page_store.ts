import { freeMemory } from "../../base/bytes.ts";
import type { Cache } from "../cache/cache.ts";
import { type CacheRecord, PAGE, SPILLED, STORED } from "../cache/record.ts";
import { assertStored } from "../errors.ts";
import { isWholePage, type PackedPage, PAGE_BYTES } from "./page.ts";

/** Reads the pages of state.db. */
export interface StoredPages {
  /** The highest id of a page, or 0. */
  lastPageId(): number;
  /** Throws DamagedStateError if the page's checksum does not match its id, owner and data. */
  page(id: number, owner: number): Uint8Array | undefined;
  /**
   * A hint that the leaf `id` is read next. If the reads are sequential, the following leaves may
   * be prefetched. `neighbor` returns the id of the sibling leaf at a given distance, if any.
   */
  readAhead?(id: number, neighbor: (distance: number) => number | undefined): void;
}

/** The values of `usedAtS` for a page, of which only the sign matters: it is the CLOCK bit. */
const USED = 1;
const UNUSED = -1;

/** The pages below the roots of all trees: in the cache, in the spill file, or in state.db. */
export class PageStore {
  readonly cache: Cache;
  readonly #storedPages: StoredPages;
  /**
   * The highest page id assigned so far. Page ids differ between nodes, and no reply shows them.
   */
  #lastId: number;

  constructor(cache: Cache, stored: StoredPages) {
    this.cache = cache;
    this.#storedPages = stored;
    this.#lastId = stored.lastPageId();
  }

  /**
   * Returns a page of the tree with this root, without invalidating pointers to other records. A
   * search also passes `parent` and the page's index in it, for read-ahead.
   */
  find(root: CacheRecord, id: number, parent?: PackedPage, child = 0): CacheRecord {
    const page = this.cache.findById(hashOfId(id), root.space, id, PAGE);
    if (page === undefined) {
      if (parent?.level === 1) this.#readAhead(parent, child);
      return this.#load(root, id);
    }
    if (page.has(SPILLED)) {
      if (this.cache.isClean(page)) {
        this.cache.remove(page);
        return this.#load(root, id);
      }
      this.cache.unspill(page);
    }
    page.usedAtS = USED;
    return page;
  }

  /** Like `find`, but undefined unless the page is in memory and still belongs to the tree. */
  inMemory(root: CacheRecord, id: number): CacheRecord | undefined {
    const page = this.cache.findById(hashOfId(id), root.space, id, PAGE);
    if (page === undefined || page.has(SPILLED) || page.pageOwner !== root.owner) return undefined;
    page.usedAtS = USED;
    return page;
  }

  /** Adds a dirty page without a value to a tree, with space for at least `bytes`. */
  create(root: CacheRecord, bytes: number): CacheRecord {
    const page = this.#add(root, ++this.#lastId, PAGE, Math.max(bytes, PAGE_BYTES));
    page.usedAtS = USED;
    this.cache.markDirty(page);
    return page;
  }

  delete(page: CacheRecord): void {
    this.cache.markDirty(page);
    this.cache.delete(page);
  }

  #readAhead(parent: PackedPage, child: number): void {
    this.#storedPages.readAhead?.(parent.tag(child), (distance) => {
      const at = child + distance;
      return at >= 0 && at < parent.count ? parent.tag(at) : undefined;
    });
  }

  #load(root: CacheRecord, id: number): CacheRecord {
    const data = this.#storedPages.page(id, root.owner);
    assertStored(data !== undefined, "a tree has all its pages");
    const page = this.#add(root, id, PAGE | STORED, data.length);
    page.segment.bytes.set(data, page.valueAt);
    page.valueLength = data.length;
    freeMemory(data);
    // Mark the page unused, so that a page that a scan reads once is evicted at the next pass.
    page.usedAtS = UNUSED;
    if (!isWholePage(page)) {
      this.cache.remove(page);
      assertStored(false, "a page has all its entries");
    }
    return page;
  }

  #add(root: CacheRecord, id: number, flags: number, bytes: number): CacheRecord {
    const page = this.cache.add(hashOfId(id), root.space, flags, "", bytes);
    page.id = id;
    page.pageOwner = root.owner;
    page.spillAt = -1;
    return page;
  }
}

/** Fibonacci hashing. The result is never 0. */
function hashOfId(id: number): number {
  const hash = Math.imul(id | 0, 0x9e3779b1);
  return hash ^ (hash >>> 15) | 1;
}
