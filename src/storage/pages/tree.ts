import { assert } from "../../base/assert.ts";
import { type Bytes, writeBytes } from "../../base/bytes.ts";
import type { Cache } from "../cache/cache.ts";
import { type CacheRecord, HEADER_BYTES, PAGE } from "../cache/record.ts";
import {
  type EntryColumns,
  entrySize,
  type EntryValue,
  PackedPage,
  PAGE_BYTES,
  PAGE_HEADER_BYTES,
} from "./page.ts";
import type { PageStore } from "./page_store.ts";

/** A leaf of less than this size is merged with a neighbour, if MERGED_BYTES allows it. */
const SMALL_LEAF_BYTES = PAGE_BYTES / 4;
/** Two leaves are merged only if they take at most this size together. */
const MERGED_BYTES = PAGE_BYTES * 3 / 4;
/** An inner page with fewer children is not split, however long its bounds are. */
const CHILDREN_MIN = 4;
const DEPTH_MAX = 40;
/** A root that grows gets space for a few more short entries. */
const ROOT_SPARE_BYTES_MIN = 48;

/**
 * A cursor that searches and changes a counted B+ tree: each inner entry stores the number of leaf
 * entries below it. The root is the value of a key's record. One cursor serves all trees, so a
 * position is valid only until the next seek, change or `Cache.trim`.
 *
 * Invariants:
 * - All leaves have the same depth, and the counts in inner pages are exact.
 * - An inner entry is a lower bound for its child, except that the first entry's bound is ignored.
 * - The root stays in the key's record: the tree grows by moving the root's entries to a new child.
 *
 * An insertion into a full leaf splits one page and seeks again, until the entry fits. A removal
 * merges small sibling leaves, and deletes inner pages only when they are empty. MERGED_BYTES is
 * below the page size so that a merged leaf has space for insertions before it splits again.
 */
export class TreeCursor {
  /** Increases with each change of a tree that may move an entry. */
  changes = 0;
  /** The leaf and the index of the position. */
  leaf: PackedPage;
  index = 0;
  /** Whether the last `seek` found its entry. */
  isFound = false;
  /** Called with the first and last position of entries that are set or removed. */
  onEdit: ((root: CacheRecord, from: Position, to: Position) => void) | undefined;
  readonly #store: PageStore;
  readonly #cache: Cache;
  /** The pages from the root to the leaf, and the index of the child in each inner one. */
  readonly #path = Array.from({ length: DEPTH_MAX }, () => new PackedPage());
  readonly #childIndexes = new Int32Array(DEPTH_MAX);
  #depth = 0;
  readonly #scratch = new PackedPage();
  /** What the last `seek` looked for. */
  #seekSection = 0;
  #seekKey = 0;
  #seekName: Bytes = "";
  /** The index that the last `seek` found. */
  #soughtIndex = 0;
  /**
   * `changes + cache.moves` at the last `seek`. While that sum is unchanged, the result of the seek
   * is still valid. -1 if the cursor has moved in another way since.
   */
  #seekStamp = -1;
  /**
   * `changes + cache.moves` after a `put` at the end of the tree. While that sum is unchanged,
   * `#path` leads to the last leaf, so the next append needs no search.
   */
  #appendStamp = -1;

  constructor(store: PageStore) {
    this.#store = store;
    this.#cache = store.cache;
    this.leaf = this.#path[0];
  }

  /** Moves to an entry, or to where it would be inserted. Returns whether it exists. */
  seek(root: CacheRecord, section: number, key: number, name: Bytes): boolean {
    if (this.#isAt(root, section, key, name)) return this.isFound;
    const found = this.#isAppend(root, section, key, name)
      ? ~this.leaf.count
      : this.#search(root, section, key, name);
    this.#seekSection = section;
    this.#seekKey = key;
    this.#seekName = name;
    this.index = this.#soughtIndex = found < 0 ? ~found : found;
    this.#seekStamp = this.changes + this.#cache.moves;
    return this.isFound = found >= 0;
  }

  /** Moves to the leaf of an entry. Returns the result of its `search`. */
  #search(root: CacheRecord, section: number, key: number, name: Bytes): number {
    let page = this.#begin(root);
    let depth = 0;
    while (page.level > 0) {
      // The first child has no lower bound.
      const found = page.search(section, key, name, 1);
      page = this.#descend(depth++, found < 0 ? ~found - 1 : found);
    }
    page.prefetch();
    this.#depth = depth;
    this.leaf = page;
    return page.search(section, key, name, 0);
  }

  /** Whether the last `put` added the last entry of this tree, and this position is after it. */
  #isAppend(root: CacheRecord, section: number, key: number, name: Bytes): boolean {
    const { leaf } = this;
    return this.#appendStamp === this.changes + this.#cache.moves && root === this.root &&
      leaf.search(section, key, name, leaf.count - 1) === ~leaf.count;
  }

  /** Whether the last seek was for this position. Commands often read an entry, then change it. */
  #isAt(root: CacheRecord, section: number, key: number, name: Bytes): boolean {
    return this.#seekStamp === this.changes + this.#cache.moves && root === this.root &&
      key === this.#seekKey && section === this.#seekSection && name === this.#seekName &&
      this.index === this.#soughtIndex;
  }

  /** Moves to the entry that has `rank` others before it. Returns false if there is none. */
  seekRank(root: CacheRecord, rank: number): boolean {
    let page = this.#begin(root);
    let depth = 0;
    // The number of entries below the current page. The root's total is not stored.
    let total = Infinity;
    while (page.level > 0) {
      let child = 0;
      // Count through the children from the nearer end.
      if (2 * rank < total) {
        for (let count; child < page.count - 1 && rank >= (count = page.number(child)); child++) {
          rank -= count;
        }
      } else {
        // Counted from the end, the rank is negative until the child with the entry is added.
        rank -= total;
        for (child = page.count - 1; (rank += page.number(child)) < 0 && child > 0;) child--;
      }
      total = page.number(child);
      page = this.#descend(depth++, child);
    }
    this.#depth = depth;
    this.leaf = page;
    // Force an int32. Counts are f64, and an f64 index would slow down all page code on Bun.
    this.index = rank | 0;
    return rank >= 0 && rank < page.count;
  }

  /** Moves to the first entry of the next leaf. Returns false if there is none. */
  nextLeaf(): boolean {
    let depth = this.#depth - 1;
    while (depth >= 0 && this.#childIndexes[depth] + 1 === this.#path[depth].count) depth--;
    if (depth < 0) return false;
    let page = this.#descend(depth, this.#childIndexes[depth] + 1);
    while (page.level > 0) page = this.#descend(++depth, 0);
    this.leaf = page;
    this.index = 0;
    this.#seekStamp = -1;
    return true;
  }

  /** Starts a new path at the root. Invalidates the old path first, because a read may throw. */
  #begin(root: CacheRecord): PackedPage {
    this.#seekStamp = this.#appendStamp = -1;
    return this.#path[0].open(root);
  }

  #descend(depth: number, child: number): PackedPage {
    this.#childIndexes[depth] = child;
    const parent = this.#path[depth];
    const record = this.#store.find(this.root, parent.tag(child), parent, child);
    return this.#path[depth + 1].open(record);
  }

  /** The record of the tree's key. */
  get root(): CacheRecord {
    return this.#path[0].record;
  }

  /** The position of an entry of the leaf. */
  positionAt(index: number): Position {
    return [this.leaf.section(index), this.leaf.key(index), this.leaf.name(index)];
  }

  /** The number of entries before the position. */
  get rank(): number {
    let rank = this.index;
    for (let depth = 0; depth < this.#depth; depth++) {
      const page = this.#path[depth];
      const child = this.#childIndexes[depth];
      // The parent stores the page's total, so sum whichever side of the child is shorter.
      rank += depth > 0 && 2 * child > page.count
        ? this.#path[depth - 1].number(this.#childIndexes[depth - 1]) -
          page.sumNumbers(child, page.count)
        : page.sumNumbers(0, child);
    }
    return rank;
  }

  /** Sets the entry that the last `seek` looked for. The root must be dirty. */
  put(tag: number, value: EntryValue): void {
    if (this.onEdit !== undefined) {
      const position = [this.#seekSection, this.#seekKey, this.#seekName] as const;
      this.onEdit(this.root, position, position);
    }
    this.changes++;
    const isNew = !this.isFound;
    this.#cache.markDirty(this.leaf.record);
    if (!isNew) {
      if (this.leaf.overwrite(this.index, tag, value)) return;
      this.leaf.remove(this.index, this.index + 1);
    }
    const size = entrySize(this.#seekName, tag, value);
    if (this.#mustSplit(size)) {
      if (!isNew) this.#addToCounts(-1);
      do {
        this.#split(this.#depth, this.#splitIndex(size));
        this.changes++;
        this.seek(this.root, this.#seekSection, this.#seekKey, this.#seekName);
      } while (this.#mustSplit(size));
      this.#addToCounts(1);
    } else if (isNew) this.#addToCounts(1);
    this.changes++;
    this.#reserve(this.leaf, size);
    this.leaf.insert(this.index, this.#seekSection, this.#seekKey, this.#seekName, tag, value);
    if (this.#isAtLastEntry) this.#appendStamp = this.changes + this.#cache.moves;
  }

  /** Overwrites the value at the position from byte `from` on. The root must be dirty. */
  patch(from: number, bytes: Bytes): void {
    const { leaf, index } = this;
    assert(from + bytes.length <= leaf.valueLength(index), "a patch lies within its value");
    this.onEdit?.(this.root, this.positionAt(index), this.positionAt(index));
    this.#cache.markDirty(leaf.record);
    writeBytes(leaf.record.segment.bytes, bytes, leaf.valueAt(index) + from);
  }

  /**
   * After a `put` of the last entry of the tree, appends the positions [from, to) of `entries.order`
   * to its leaf. They take `bytes`, which must fit into the page.
   */
  append(entries: EntryColumns, from: number, to: number, bytes: number): void {
    assert(this.#isAtLastEntry, "entries are appended at the end of a tree");
    const { leaf } = this;
    const first = leaf.count;
    this.changes++;
    this.#addToCounts(to - from);
    this.#reserve(leaf, bytes);
    leaf.appendColumns(entries, from, to);
    this.onEdit?.(this.root, this.positionAt(first), this.positionAt(leaf.count - 1));
    this.#appendStamp = this.changes + this.#cache.moves;
  }

  get #isAtLastEntry(): boolean {
    let isLast = this.index === this.leaf.count - 1;
    for (let depth = 0; isLast && depth < this.#depth; depth++) {
      isLast = this.#childIndexes[depth] === this.#path[depth].count - 1;
    }
    return isLast;
  }

  /**
   * Sets an entry without a tag, in a dirty root. It needs no seek if the entry is still at `hint`
   * and keeps its size. Otherwise `hint` is updated. The cursor has no position afterwards.
   */
  putAt(
    hint: SeekHint,
    root: CacheRecord,
    section: number,
    key: number,
    name: Bytes,
    value: EntryValue,
  ): void {
    const record = this.onEdit === undefined ? this.#store.inMemory(root, hint.pageId) : undefined;
    if (record !== undefined && this.#scratch.open(record).hasAt(hint.index, section, key, name)) {
      this.#cache.markDirty(record);
      if (this.#scratch.overwrite(hint.index, 0, value)) return;
    }
    this.seek(root, section, key, name);
    this.put(0, value);
    hint.pageId = this.#depth === 0 ? 0 : this.leaf.record.id;
    hint.index = this.index;
  }

  /** Whether the leaf must split first. A non-root leaf may hold a single oversized entry. */
  #mustSplit(size: number): boolean {
    const { length, count } = this.leaf;
    return length + size > PAGE_BYTES && (count > 0 || this.#depth === 0);
  }

  /** Removes `count` entries of the leaf, from the position on. The root must be dirty. */
  remove(count: number): void {
    this.onEdit?.(this.root, this.positionAt(this.index), this.positionAt(this.index + count - 1));
    this.changes++;
    const { leaf } = this;
    this.#cache.markDirty(leaf.record);
    leaf.remove(this.index, (this.index + count) | 0);
    this.#addToCounts(-count);
    if (this.#depth === 0 || leaf.length >= SMALL_LEAF_BYTES) return;
    if (leaf.count === 0) this.#unlink(this.#depth);
    else this.#merge();
    this.#collapseRoot();
  }

  #addToCounts(count: number): void {
    for (let depth = 0; depth < this.#depth; depth++) {
      const page = this.#path[depth];
      const child = this.#childIndexes[depth];
      this.#cache.markDirty(page.record);
      page.setNumber(child, page.number(child) + count);
    }
  }

  /** Makes a page dirty, with space for `bytes` more. */
  #reserve(page: PackedPage, bytes: number): void {
    const { record } = page;
    this.#cache.markDirty(record);
    const needed = record.length + bytes;
    if (needed <= record.capacity) return;
    // Most roots stay small, so they grow in steps.
    const spare = Math.max(ROOT_SPARE_BYTES_MIN, page.length >> 1);
    const usualCapacity = record.has(PAGE) ? HEADER_BYTES + PAGE_BYTES : needed + spare;
    this.#cache.resize(record, Math.max(needed, usualCapacity));
    page.open(record);
  }

  /**
   * Where to split a full leaf. An insertion at either end of a section tends to be followed by
   * more, so split at the insertion point and leave the existing entries in a full page.
   */
  #splitIndex(size: number): number {
    const { leaf, index } = this;
    const isAtEnd = index === leaf.count || leaf.section(index) !== this.#seekSection;
    const isAtStart = index === 0 || leaf.section(index - 1) !== this.#seekSection;
    return isAtEnd || isAtStart || size > PAGE_BYTES / 2 ? index : leaf.count >> 1;
  }

  /**
   * Moves the entries from `at` on to a new page. If the parent is full, it splits that instead.
   * The caller must seek again in either case.
   */
  #split(depth: number, at: number): void {
    if (depth === 0) return this.#growRoot();
    const page = this.#path[depth];
    const parent = this.#path[depth - 1];
    const child = this.#childIndexes[depth - 1];
    const [section, key, name] = this.#boundAt(page, at);
    const size = entrySize(name, Number.MAX_SAFE_INTEGER, 0);
    if (parent.length + size > PAGE_BYTES && parent.count >= CHILDREN_MIN) {
      return this.#split(depth - 1, parent.count >> 1);
    }
    const root = this.root;
    const total = parent.number(child);
    // Reserve 8 more bytes, because the existing entry may get a longer page id below.
    this.#reserve(parent, size + 8);
    if (at === 0) {
      // Put the new, empty page on the left, so that no entries are copied.
      const { id } = this.#scratch.clear(this.#store.create(root, 0), 0).record;
      const oldBound = [parent.section(child), parent.key(child), parent.name(child)] as const;
      parent.remove(child, child + 1);
      parent.insert(child, ...oldBound, id, 0);
      return parent.insert(child + 1, section, key, name, page.record.id, total);
    }
    const record = this.#store.create(root, PAGE_HEADER_BYTES + page.sizeOf(at, page.count));
    const right = this.#scratch.clear(record, page.level);
    if (at < page.count) {
      right.append(page, at, page.count);
      this.#cache.markDirty(page.record);
      page.remove(at, page.count);
    }
    const movedEntries = countOf(right);
    parent.setNumber(child, total - movedEntries);
    parent.insert(child + 1, section, key, name, record.id, movedEntries);
  }

  /** A separator for the entries from `at` on. For a leaf, the shortest possible one. */
  #boundAt(page: PackedPage, at: number): Position {
    if (page.level > 0) return [page.section(at), page.key(at), page.name(at)];
    // At either end of the leaf, the entry to insert stands in for the missing neighbour.
    const isSought = (index: number) => index < 0 || index === page.count;
    const [[lowerSection, lowerKey], [section, key]] = [at - 1, at].map((index) =>
      isSought(index) ? [this.#seekSection, this.#seekKey] : [page.section(index), page.key(index)]
    );
    if (lowerSection !== section || lowerKey !== key) return [section, key, ""];
    // Names may be megabytes long, so copy them only when section and key are equal.
    const [lowerName, name] = [at - 1, at].map((index) =>
      isSought(index) ? this.#seekName : page.name(index)
    );
    return [section, key, separatorBetween(lowerName, name)];
  }

  /** Moves the entries of the root to its new, only child. */
  #growRoot(): void {
    const root = this.#path[0];
    assert(root.level + 2 < DEPTH_MAX, "the depth of a tree is limited");
    const child = this.#scratch.clear(this.#store.create(root.record, root.length), root.level);
    child.append(root, 0, root.count);
    root.clear(root.record, child.level + 1);
    this.#reserve(root, entrySize("", child.record.id, 0));
    root.insert(0, 0, 0, "", child.record.id, countOf(child));
  }

  /** While the root has a single small child, moves the child's entries up into the root. */
  #collapseRoot(): void {
    const root = this.#path[0];
    if (root.count === 0) root.clear(root.record, 0);
    while (root.level > 0 && root.count === 1) {
      const child = this.#scratch.open(this.#store.find(root.record, root.tag(0)));
      if (child.length > PAGE_BYTES / 2) return;
      root.clear(root.record, child.level);
      this.#reserve(root, child.length);
      root.append(child, 0, child.count);
      this.#store.delete(child.record);
    }
  }

  /** Deletes an empty page, and the inner pages that this leaves empty. */
  #unlink(depth: number): void {
    for (; depth > 0 && this.#path[depth].count === 0; depth--) {
      const child = this.#childIndexes[depth - 1];
      this.#store.delete(this.#path[depth].record);
      this.#path[depth - 1].remove(child, child + 1);
    }
  }

  /** Merges the leaf with a neighbour that has the same parent, if both are small. */
  #merge(): void {
    const parent = this.#path[this.#depth - 1];
    const child = this.#childIndexes[this.#depth - 1];
    for (const neighbour of [child - 1, child + 1]) {
      if (neighbour < 0 || neighbour === parent.count) continue;
      const other = this.#scratch.open(this.#store.find(this.root, parent.tag(neighbour)));
      if (other.length + this.leaf.length > MERGED_BYTES) continue;
      const [left, right] = neighbour < child ? [other, this.leaf] : [this.leaf, other];
      const first = Math.min(child, neighbour);
      this.#reserve(left, right.length);
      left.append(right, 0, right.count);
      parent.setNumber(first, left.count);
      parent.remove(first + 1, first + 2);
      return this.#store.delete(right.record);
    }
  }
}

/** Where an entry is in its tree. */
export type Position = readonly [section: number, key: number, name: Bytes];

/** The leaf and the index at which an entry was last seen. No page has the id 0. */
export interface SeekHint {
  pageId: number;
  index: number;
}

/** The shortest name that is greater than `lower` and not greater than `upper`. */
export function separatorBetween(lower: Bytes, upper: Bytes): Bytes {
  let common = 0;
  while (lower.charCodeAt(common) === upper.charCodeAt(common)) common++;
  return upper.slice(0, common + 1);
}

/** The number of leaf entries in a page and below it. */
export function countOf(page: PackedPage): number {
  return page.level === 0 ? page.count : page.sumNumbers(0, page.count);
}
