import type { Bytes } from "../../base/bytes.ts";
import type { Cache } from "../cache/cache.ts";
import { CacheRecord } from "../cache/record.ts";
import { PackedPage } from "./page.ts";
import type { TreeCursor } from "./tree.ts";

/** The tree that a Walk reads. */
interface Walked {
  readonly context: { readonly cache: Cache };
  readonly cursor: TreeCursor;
  seek(section: number, key: number, name: Bytes): boolean;
  seekRank(rank: number): boolean;
  rankOf(section: number, key: number, name: Bytes): number;
}

/**
 * Iterates over the entries of one section. Any call may come between two steps: after a change or
 * an eviction it continues from the position of its last entry. Read `tag`, `value` and `number`
 * right after `next`.
 */
export class Walk {
  key = 0;
  name: Bytes = "";
  readonly #tree: Walked;
  readonly #section: number;
  readonly #step: 1 | -1;
  /** The rank of the present entry. */
  #rank: number;
  #page: PackedPage | undefined;
  #index = 0;
  /** The counters of the cache and the cursor at the last step. */
  #moves = 0;
  #changes = 0;

  constructor(tree: Walked, section: number, rank: number, reverse: boolean) {
    this.#tree = tree;
    this.#section = section;
    this.#step = reverse ? -1 : 1;
    this.#rank = rank - this.#step;
  }

  /** Moves to the next entry. Returns false at the end. */
  next(): boolean {
    const { cursor, context: { cache } } = this.#tree;
    let page = this.#page;
    this.#rank += this.#step;
    this.#index += this.#step;
    const isChanged = page !== undefined && cursor.changes !== this.#changes;
    if (isChanged) {
      // No name comes between a name and itself with a zero byte.
      this.#rank = this.#step === 1
        ? this.#tree.rankOf(this.#section, this.key, this.name + "\0")
        : this.#tree.rankOf(this.#section, this.key, this.name) - 1;
    }
    if (
      page === undefined || isChanged || cache.moves !== this.#moves || this.#index < 0 ||
      this.#index >= page.count
    ) {
      if (!this.#tree.seekRank(this.#rank)) return false;
      const { segment, at } = cursor.leaf.record;
      page = (this.#page ??= new PackedPage()).open(new CacheRecord(segment, at));
      this.#index = cursor.index;
      this.#moves = cache.moves;
      this.#changes = cursor.changes;
    }
    if (page.section(this.#index) !== this.#section) return false;
    this.key = page.key(this.#index);
    this.name = page.name(this.#index);
    return true;
  }

  get tag(): number {
    return this.#page!.tag(this.#index);
  }

  get value(): Bytes {
    return this.#page!.value(this.#index);
  }

  get valueLength(): number {
    return this.#page!.valueLength(this.#index);
  }

  get number(): number {
    return this.#page!.number(this.#index);
  }
}
