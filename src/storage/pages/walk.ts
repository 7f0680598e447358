import type { Buffer, Bytes } from "../../base/bytes.ts";
import { CacheRecord } from "../cache/record.ts";
import { PackedPage, PAGE_BYTES } from "./page.ts";
import type { PagedValue } from "./paged_value.ts";

/**
 * Iterates over the entries of one section. The caller may do anything between two steps: after a
 * change or an eviction, the walk seeks again from the position of its last entry. Read `tag`,
 * `value` and `number` immediately after `next`.
 */
export class Walk {
  /** The position of the current entry. Before the first step, the position to start from. */
  key = 0;
  name: Bytes = "";
  readonly #tree: PagedValue;
  readonly #section: number;
  readonly #step: 1 | -1;
  /** The rank of the first entry, if the walk begins at one. */
  readonly #rank: number | undefined;
  #page: PackedPage | undefined;
  #index = 0;
  /** The counters of the cache and the cursor at the last seek. */
  #cacheMoves = 0;
  #cursorChanges = 0;

  /** Without `rank`, the walk begins at `key` and `name`, or just before them in reverse. */
  constructor(tree: PagedValue, section: number, reverse: boolean, rank?: number) {
    this.#tree = tree;
    this.#section = section;
    this.#step = reverse ? -1 : 1;
    this.#rank = rank;
  }

  /** Moves to the next entry. Returns false at the end. */
  next(): boolean {
    const { cursor, context: { cache } } = this.#tree;
    let page = this.#page;
    const index = this.#index += this.#step;
    if (
      page === undefined || cursor.changes !== this.#cursorChanges ||
      cache.moves !== this.#cacheMoves || index < 0 || index >= page.count
    ) {
      if (!this.#seekNext()) return false;
      const { segment, at } = cursor.leaf.record;
      this.#page ??= new PackedPage();
      page = this.#page.open(new CacheRecord(segment, at));
      this.#index = cursor.index;
      this.#cacheMoves = cache.moves;
      this.#cursorChanges = cursor.changes;
    }
    if (page.section(this.#index) !== this.#section) return false;
    this.key = page.key(this.#index);
    this.name = page.name(this.#index);
    return true;
  }

  /** Moves the cursor to the next entry of any section. Returns false if there is none. */
  #seekNext(): boolean {
    const tree = this.#tree;
    const isFirst = this.#page === undefined;
    if (isFirst && this.#rank !== undefined) return tree.seekRank(this.#rank);
    if (tree.record === undefined) return false;
    const isFound = tree.seek(this.#section, this.key, this.name);
    const { cursor } = tree;
    // Going forward, skip the entry that the previous step returned, if it still exists.
    cursor.index += this.#step < 0 ? -1 : Number(isFound && !isFirst);
    return (cursor.index >= 0 && cursor.index < cursor.leaf.count) || tree.seekRank(cursor.rank);
  }

  get tag(): number {
    return this.#page!.tag(this.#index);
  }

  get value(): Bytes {
    const value = this.#page!.value(this.#index);
    // Report the copy, because it takes memory even if it never becomes part of a reply.
    if (value.length > PAGE_BYTES) this.#tree.context.work.pressure.reportAllocation(value.length);
    return value;
  }

  /** Copies as much of the value as fits in `target`, skipping its first `skipped` bytes. */
  copyValue(skipped: number, target: Buffer, at: number): void {
    this.#page!.copyValue(this.#index, skipped, target, at);
  }

  /** The buffer that contains the value, from `valueAt` on. */
  get bytes(): Buffer {
    return this.#page!.record.segment.bytes;
  }

  get valueAt(): number {
    return this.#page!.valueAt(this.#index);
  }

  get valueLength(): number {
    return this.#page!.valueLength(this.#index);
  }

  get number(): number {
    return this.#page!.number(this.#index);
  }
}
