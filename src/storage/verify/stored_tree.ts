import { CacheRecord, detachedRecord, HEADER_BYTES } from "../cache/record.ts";
import { assertStored } from "../errors.ts";
import { isWholePage, PackedPage, PAGE_BYTES } from "../pages/page.ts";
import type { SqlValue } from "../sqlite/types.ts";

/** Reads the trees of state.db without a cache, and verifies their levels and counts. */
export class StoredTrees {
  /** The memory for the open page of each level. */
  readonly #records: CacheRecord[] = [];

  /**
   * Calls `visit` with each leaf below `root`, in order. Returns the number of their entries.
   * Throws DamagedStateError.
   */
  walk(
    root: SqlValue | undefined,
    pageOf: (id: number) => Uint8Array | undefined,
    visit: (leaf: PackedPage) => void,
  ): number {
    assertStored(root instanceof Uint8Array && root.length > 0, "a tree has a root");
    const page = this.#open(root);
    if (page.level === 0) {
      visit(page);
      return page.count;
    }
    let entries = 0;
    for (let at = 0; at < page.count; at++) {
      const child = pageOf(page.tag(at));
      assertStored(child?.[0] === page.level - 1, "a tree has all its pages");
      const count = this.walk(child, pageOf, visit);
      assertStored(count === page.number(at), "a page has as many entries as its parent counts");
      entries += count;
    }
    return entries;
  }

  #open(data: Uint8Array): PackedPage {
    const [level] = data;
    let record = this.#records[level];
    if (record === undefined || record.segment.bytes.length < HEADER_BYTES + data.length) {
      record = this.#records[level] = detachedRecord(Math.max(PAGE_BYTES, data.length));
    }
    record.valueLength = data.length;
    record.segment.bytes.set(data, record.valueAt);
    assertStored(isWholePage(record), "a page has all its entries");
    return new PackedPage().open(record);
  }
}
