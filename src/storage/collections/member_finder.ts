import { type Buffer, sliceBytes } from "../../base/bytes.ts";
import { PackedPage } from "../pages/page.ts";
import type { PagedValue } from "../pages/paged_value.ts";
import { BY_NAME } from "./layout.ts";
import type { MemberFinder } from "./types.ts";

/**
 * Looks up many members in a set or sorted set that does not change meanwhile. A lookup stays in
 * the leaf of the previous one if that leaf covers the hash, and otherwise seeks from the root.
 * Dense lookups in hash order therefore act as a merge, and sparse ones skip the leaves in between.
 */
export class LeafFinder implements MemberFinder {
  readonly #tree: PagedValue;
  readonly #hasScores: boolean;
  readonly #leaf = new PackedPage();
  /** The number of members in the leaf. */
  #count = 0;
  /** The index at which the last search ended. */
  #next = 0;
  /** The leaf has all members whose hashes are strictly between these bounds. */
  #lowHash = Infinity;
  #highHash = -Infinity;
  /** `Cache.moves` when the leaf was opened. A later move may have made `#leaf` invalid. */
  #moves = 0;

  constructor(tree: PagedValue) {
    this.#tree = tree;
    this.#hasScores = tree.type === "zset";
  }

  score(hash: number, source: Buffer, start: number, end: number): number {
    const isCovered = hash > this.#lowHash && hash < this.#highHash &&
      this.#tree.context.cache.moves === this.#moves;
    const index = isCovered
      ? this.#search(hash, source, start, end)
      : this.#seek(hash, source, start, end);
    if (index < 0) return NaN;
    return this.#hasScores ? this.#leaf.number(index) : 1;
  }

  /** Searches the current leaf. Returns the index of the member, or -1. */
  #search(hash: number, source: Buffer, start: number, end: number): number {
    const leaf = this.#leaf;
    const count = this.#count;
    // Start again at the leaf's first member if the hash is not beyond the last search.
    const goesBack = this.#next > 0 && leaf.key(this.#next - 1) >= hash;
    this.#next = leaf.skipKeysBelow(hash, goesBack ? 0 : this.#next, count);
    for (let index = this.#next; index < count && leaf.key(index) === hash; index++) {
      if (leaf.compareName(index, source, start, end) === 0) return index;
    }
    return -1;
  }

  /** Like `#search`, but moves to the leaf of the member first. */
  #seek(hash: number, source: Buffer, start: number, end: number): number {
    const { cursor, context: { cache } } = this.#tree;
    const isFound = this.#tree.seek(BY_NAME, hash, sliceBytes(source, start, end));
    const leaf = this.#leaf.open(cursor.leaf.record);
    // Count only the entries of BY_NAME. `search` returns the complement of an insertion index.
    const endsInOtherSection = leaf.count > 0 && leaf.section(leaf.count - 1) !== BY_NAME;
    const count = this.#count = endsInOtherSection
      ? ~leaf.search(BY_NAME, Infinity, "", 0)
      : leaf.count;
    // A root that is the only leaf covers all hashes. Any other leaf without members covers none.
    if (cursor.leaf.record === cursor.root) {
      this.#lowHash = -Infinity;
      this.#highHash = Infinity;
    } else {
      this.#lowHash = count === 0 ? Infinity : leaf.key(0);
      this.#highHash = count === 0 ? -Infinity : leaf.key(count - 1);
    }
    this.#next = cursor.index;
    this.#moves = cache.moves;
    return isFound ? cursor.index : -1;
  }
}
