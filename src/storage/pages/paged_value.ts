import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import type { Cache } from "../cache/cache.ts";
import type { CacheRecord } from "../cache/record.ts";
import { assertStored } from "../errors.ts";
import type { SignalKind } from "../metadata/change_recorder.ts";
import { FREE_NAME_BYTES, ITEM_BYTES } from "../meters/memory_meter.ts";
import type { WorkMeter } from "../meters/work_meter.ts";
import { ELEMENT_BYTES, type KeyType } from "../types.ts";
import {
  type EntryColumns,
  type EntryValue,
  PackedPage,
  PAGE_BYTES,
  sizeInColumns,
} from "./page.ts";
import type { PageStore } from "./page_store.ts";
import { RUN, type Run } from "./run.ts";
import type { Position, TreeCursor } from "./tree.ts";
import { Walk } from "./walk.ts";

/** `visitLeaves` counts a leaf as one more leaf for each multiple of this size. */
const LARGE_LEAF_BYTES = 64 * 1024;

/** What all values of one state share. */
export interface ValueContext {
  readonly cache: Cache;
  readonly pages: PageStore;
  readonly cursor: TreeCursor;
  readonly work: WorkMeter;
  /** The version of the state machine. */
  readonly stateVersion: number;
  /**
   * The names that the running log entry has removed, by owner. Only old state machine versions use
   * this.
   */
  readonly removedNames: Map<number, Set<Bytes>>;
}

/** The keyspace of a value. */
export interface ValueHost {
  readonly context: ValueContext;
  /** The record of a key, read from state.db if necessary. Undefined if the key does not exist. */
  recordOf(key: Bytes): CacheRecord | undefined;
  /** The record of a key, marked dirty. A missing key is created with an empty tree. */
  editTree(key: Bytes, type: KeyType, encoding: Bytes): CacheRecord;
  /** Records a change of a dirty tree. Deletes the key if its collection is now empty. */
  treeChanged(key: Bytes, record: CacheRecord, change: TreeChange): void;
  /** Charges the work of one additional change that the next `treeChanged` will cover. */
  countChange(key: Bytes): void;
  setNextExpiry(record: CacheRecord, nextExpiryMs: number): void;
  /** Records that the labels of a time series have changed. */
  labelsChanged(key: Bytes): void;
}

/** The entries of a section and key whose names are in [from, to). */
export interface EntryRange {
  readonly section: number;
  readonly key: number;
  readonly from: Bytes;
  readonly to: Bytes;
}

export interface TreeChange {
  /** The number of added elements. Negative if elements were removed. */
  readonly elements: number;
  /** The change in the size of the elements, as maxmemory counts it. */
  readonly bytes: number;
  /** The increment of the key's version. It must be the same in every release. */
  readonly versions: number;
  readonly kind: "set" | SignalKind;
}

/**
 * A value that is a tree of pages. It is a handle without data of its own: each call finds the
 * key's record, so the cache may evict anything between two calls. A missing key is an empty value.
 */
export abstract class PagedValue {
  // Constants are getters, because every command creates a handle. CacheRecord explains why fields
  // use `declare`.
  abstract get type(): KeyType;
  /** The encoding of a new key. */
  protected get firstEncoding(): Bytes {
    return "raw";
  }
  declare readonly context: ValueContext;
  declare readonly cursor: TreeCursor;
  declare protected readonly host: ValueHost;
  declare protected readonly key: Bytes;

  constructor(host: ValueHost, key: Bytes) {
    this.host = host;
    this.key = key;
    this.context = host.context;
    this.cursor = host.context.cursor;
  }

  /** The key's record. It is valid until the next seek. */
  get record(): CacheRecord | undefined {
    return this.host.recordOf(this.key);
  }

  /** The number of elements. */
  get size(): number {
    return this.record?.size ?? 0;
  }

  /** The size of the elements, as maxmemory counts it. */
  get elementBytes(): number {
    return this.record?.elementBytes ?? 0;
  }

  get work(): WorkMeter {
    return this.context.work;
  }

  /** The size of all elements as the memory meter counts it. */
  get countedBytes(): number {
    const { record } = this;
    return record === undefined
      ? 0
      : record.elementBytes + record.size * (ITEM_BYTES - ELEMENT_BYTES);
  }

  /** Charges memory for `count` average elements before they are collected. Returns the bytes. */
  protected chargeForCollecting(count: number): number {
    const bytes = count * Math.floor(this.countedBytes / (this.size || 1));
    this.work.memory.hold(bytes);
    return bytes;
  }

  /** Collects items in an array. Throws TooMuchMemory if they exceed the command's limit. */
  collectWithinLimit<T extends { readonly name: Bytes }>(items: Iterable<T>): T[] {
    if (this.context.stateVersion < SINCE.groupsByBytes) return [...items];
    let bytes = 0;
    return Array.from(items, (item) => {
      bytes += ITEM_BYTES + item.name.length;
      this.work.memory.need(bytes);
      return item;
    });
  }

  /** The key's record, marked dirty. Creates the key if it is missing. */
  edit(): CacheRecord {
    return this.host.editTree(this.key, this.type, this.firstEncoding);
  }

  /** Reports a change after its last entry is written. This may delete the key. */
  changed(elements: number, bytes: number, versions = 1): void {
    this.host.treeChanged(this.key, this.edit(), { elements, bytes, versions, kind: "set" });
  }

  /** Like `changed`, for a change that adds and removes no element, and keeps the key's version. */
  signal(kind: SignalKind, bytes = 0): void {
    this.host.treeChanged(this.key, this.edit(), { elements: 0, bytes, versions: 1, kind });
  }

  /** Moves the cursor to an entry. Returns whether it exists. */
  seek(section: number, key: number, name: Bytes): boolean {
    const record = this.#trimAndFindRecord();
    return record !== undefined && this.cursor.seek(record, section, key, name);
  }

  /** Like `seek`, but `cursor.put` or `cursor.remove` may follow. It creates a missing key. */
  seekToEdit(section: number, key: number, name: Bytes): boolean {
    this.context.cache.trim();
    return this.cursor.seek(this.edit(), section, key, name);
  }

  /** Moves the cursor to the entry with this rank among all sections, if there is one. */
  seekRank(rank: number): boolean {
    const record = this.#trimAndFindRecord();
    return record !== undefined && this.cursor.seekRank(record, rank);
  }

  /** The number of entries of all sections before a position. */
  rankOf(section: number, key = -Infinity, name: Bytes = ""): number {
    const record = this.#trimAndFindRecord();
    if (record === undefined) return 0;
    this.cursor.seek(record, section, key, name);
    return this.cursor.rank;
  }

  /** The value of an entry. */
  valueAt(section: number, key: number, name: Bytes): Bytes | undefined {
    if (!this.seek(section, key, name)) return undefined;
    const value = this.cursor.leaf.value(this.cursor.index);
    if (value.length > PAGE_BYTES) this.work.pressure.reportAllocation(value.length);
    return value;
  }

  /** Sets an entry. Returns whether it is new. */
  put(section: number, key: number, name: Bytes, tag: number, value: EntryValue): boolean {
    if (name.length > FREE_NAME_BYTES) checkLongName(this, [section, key, name]);
    const isNew = !this.seekToEdit(section, key, name);
    this.cursor.put(tag, value);
    return isNew;
  }

  /** Removes an entry. Returns whether it existed. */
  delete(section: number, key: number, name: Bytes): boolean {
    if (!this.seek(section, key, name)) return false;
    this.removeFound();
    return true;
  }

  /** Removes the entry at the cursor. */
  removeFound(): void {
    this.edit();
    this.cursor.remove(1);
  }

  /** Removes `count` entries from a rank on. Returns the size of their values. */
  deleteRanks(rank: number, count: number): number {
    let valueBytes = 0;
    while (count > 0) {
      assertStored(this.seekRank(rank), "a value has as many elements as it counts");
      const { leaf, index } = this.cursor;
      const countInLeaf = Math.min(count, leaf.count - index);
      for (let at = index; at < index + countInLeaf; at++) valueBytes += leaf.valueLength(at);
      this.edit();
      this.cursor.remove(countInLeaf);
      this.work.step(countInLeaf);
      count -= countInLeaf;
    }
    return valueBytes;
  }

  /**
   * Reads `count` entries of one section, one leaf at a time, starting at a rank among all
   * sections. Between two runs, the caller may do anything but change the value. For `units` and
   * `isHeld`, see `Run.meter`.
   */
  *runsFrom(
    rank: number,
    count: number,
    reverse = false,
    units = 0,
    isHeld = false,
  ): Iterable<Run> {
    const step = reverse ? -1 : 1;
    while (count > 0) {
      assertStored(this.seekRank(rank), "a value has as many elements as it counts");
      const { leaf, index } = this.cursor;
      const countInLeaf = Math.min(count, reverse ? index + 1 : leaf.count - index) | 0;
      leaf.read(RUN.clear(units, isHeld), index, countInLeaf, step);
      this.work.step(countInLeaf);
      yield RUN;
      rank += step * countInLeaf;
      count -= countInLeaf;
    }
  }

  /** The entries of a section, from a rank among all sections on. */
  walk(section: number, rank: number, reverse = false): Walk {
    return new Walk(this, section, reverse, rank);
  }

  /** The entries of a section from a position on. */
  walkFrom(section: number, key = -Infinity, name: Bytes = ""): Walk {
    return this.#walkAt(section, key, name, /* reverse */ false);
  }

  /**
   * The entries of a section before a position, in descending order. By default: all whose key is
   * less than Infinity.
   */
  walkBefore(section: number, key = Infinity, name: Bytes = ""): Walk {
    return this.#walkAt(section, key, name, /* reverse */ true);
  }

  #walkAt(section: number, key: number, name: Bytes, reverse: boolean): Walk {
    const walk = new Walk(this, section, reverse);
    walk.key = key;
    walk.name = name;
    return walk;
  }

  /**
   * Visits the entries of a section and key whose names are in [from, to), in at most `leavesMax`
   * leaves. `visit` must not access any PagedValue. Returns the name to continue from, or undefined
   * at the end.
   */
  visitLeaves(
    { section, key, from, to }: EntryRange,
    leavesMax: number,
    visit: (page: PackedPage, from: number, to: number) => void,
  ): Bytes | undefined {
    const { cursor } = this;
    const record = this.#trimAndFindRecord();
    if (record === undefined) return undefined;
    cursor.seek(record, section, key, from);
    for (;; leavesMax--) {
      const { leaf, index } = cursor;
      const found = leaf.search(section, key, to, index);
      const end = found < 0 ? ~found : found;
      if (index < end) {
        if (leavesMax <= 0) return leaf.name(index);
        visit(leaf, index, end);
        // Nothing is evicted during the visit, so an oversized leaf counts as several.
        leavesMax -= Math.floor(leaf.length / LARGE_LEAF_BYTES);
      }
      if (end < leaf.count || !cursor.nextLeaf()) return undefined;
    }
  }

  /** Copies this value to `other`, whose key must not exist. */
  copyTo(other: this): void {
    const { size, elementBytes, lastInsertion, nextExpiryMs, encoding } = this.record!;
    copyTree(this.context.pages, () => this.record!, () => other.edit(), this.work);
    const record = other.edit();
    record.lastInsertion = lastInsertion;
    record.encoding = encoding;
    other.host.setNextExpiry(record, nextExpiryMs);
    other.changed(size, elementBytes, this.copyVersions);
  }

  /** The increment of the destination's version in a copy. */
  protected get copyVersions(): number {
    return this.size;
  }

  #trimAndFindRecord(): CacheRecord | undefined {
    this.context.cache.trim();
    return this.record;
  }
}

/** Throws NameTooLong if a new entry exceeds the limits for names. */
function checkLongName(value: PagedValue, [section, key, name]: Position): void {
  if (value.seek(section, key, name)) return;
  value.work.memory.checkSortedName(name, (prefix) => {
    const walk = value.walkFrom(section, key, prefix);
    return walk.next() && walk.key === key && walk.name.startsWith(prefix);
  });
}

/** Looks up the root of a tree. It is a function because eviction may move the record. */
type RootLookup = () => CacheRecord;

/** Copies a tree page by page to an empty one, whose root is dirty. */
function copyTree(store: PageStore, from: RootLookup, to: RootLookup, work: WorkMeter): void {
  const { cache } = store;

  /** `create` returns the dirty record for the copy, with space for a page of this size. */
  const copy = (source: RootLookup, create: (bytes: number) => CacheRecord): number => {
    cache.trim();
    const page = new PackedPage().open(source());
    const { level, count, length } = page;
    work.step(count);
    if (level === 0) {
      const target = new PackedPage().clear(create(length), 0);
      target.append(page, 0, count);
      return target.record.id;
    }
    const children = Array.from({ length: count }, (_, at) => {
      const bound = [page.section(at), page.key(at), page.name(at)] as const;
      return { bound, id: page.tag(at), entries: page.number(at) };
    });
    for (const child of children) {
      child.id = copy(() => store.find(from(), child.id), (bytes) => store.create(to(), bytes));
    }
    // Reserve extra space, because the page ids of the copies may need more bytes.
    const target = new PackedPage().clear(create(length + 8 * count), level);
    for (const [at, { bound, id, entries }] of children.entries()) {
      target.insert(at, ...bound, id, entries);
    }
    return target.record.id;
  };

  copy(from, (bytes) => {
    const root = to();
    cache.resize(root, root.length + bytes);
    return root;
  });
}

/**
 * Adds entries that sort after all entries of a tree, by filling its leaves from left to right.
 *
 * The first entry of each leaf is inserted as usual, which creates the leaf and its parents. The
 * other entries are written without a search. So the tree is valid after each leaf, and the cache
 * can spill the leaves that are full.
 */
export function appendEntries(tree: PagedValue, entries: EntryColumns): void {
  const { section, order, keys, names, tags, numbers, texts } = entries;
  const { cursor, work } = tree;
  for (let next = 0; next < order.length;) {
    const first = order[next++];
    tree.seekToEdit(section, keys[first], names?.name(first) ?? "");
    cursor.put(tags?.[first] ?? 0, numbers?.[first] ?? texts?.[first] ?? "");
    const from = next;
    const freeBytes = PAGE_BYTES - cursor.leaf.length;
    let bytes = 0;
    for (; next < order.length; next++) {
      const size = sizeInColumns(entries, order[next]);
      if (bytes + size > freeBytes) break;
      bytes += size;
    }
    if (next > from) cursor.append(entries, from, next, bytes);
    work.step(1 + next - from);
  }
}
