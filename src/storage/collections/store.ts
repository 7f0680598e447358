import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { detailsOf } from "../keys/cached_key.ts";
import { isAside, type TouchKind } from "../beside_keys/change_recorder.ts";
import type { Collection } from "./collection.ts";
import type { CollectionChange, CollectionHost } from "./collection_host.ts";
import type { ElementTables } from "./element_tables.ts";
import type { Keyspace } from "../keys/keyspace.ts";
import { ITEM_BYTES, SMALL_BYTES } from "../keys/memory_meter.ts";
import type { WorkMeter } from "../keys/work_meter.ts";
import { makeCollection } from "./make.ts";
import { NamedCollection } from "./named_collection.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import type { FrozenElements } from "../flush/frozen_state.ts";
import { CachedString } from "../strings/long_string.ts";
import type { LongValue } from "../strings/long_value.ts";
import type { KeyType } from "../types.ts";

export interface CollectionStoreOptions {
  readonly elements: ElementTables;
  readonly work: WorkMeter;
  readonly keyspaces: () => readonly Keyspace[];
  /** Collections with more elements are not loaded completely, if their type allows that. */
  readonly wholeElementsMax: number;
  readonly cacheBytes: number;
  /** Returns a number greater than all before. Each call increases it by `count` (1). */
  readonly nextVersion: (count?: number) => number;
  /** The same as CollectionHost.entry. */
  readonly entry: () => number;
  /** The same as CollectionHost.isPacking. */
  readonly isPacking: () => boolean;
  /** Called at each change of a key. */
  readonly changed: (kind: TouchKind, db: number, key: Bytes) => void;
}

/**
 * A collection that must be read whole counts with this share of its size, and in full only when it
 * grows. So it never becomes too large to be read and made smaller.
 */
const LOADED_SHARE = 1 / 2;

/** The collections of the working set. It tracks changed collections and updates their keys. */
export class CollectionStore implements CollectionHost {
  readonly elements: ElementTables;
  readonly work: WorkMeter;
  readonly #options: CollectionStoreOptions;
  /** Collections with changed elements since the last freeze. */
  #changed: Collection[] = [];
  /** Those that the running entry has opened for changes. */
  #edited: Collection[] = [];

  constructor(options: CollectionStoreOptions) {
    this.#options = options;
    this.elements = options.elements;
    this.work = options.work;
  }

  get copiedAbove(): number {
    return this.#options.wholeElementsMax;
  }

  get cacheBytes(): number {
    return this.#options.cacheBytes;
  }

  get isPacking(): boolean {
    return this.#options.isPacking();
  }

  get entry(): number {
    return this.#options.entry();
  }

  /** Creates an empty collection without a key. */
  make(type: KeyType): Collection {
    return makeCollection(this, type);
  }

  /** The collection of a key, to be changed. An empty one when the key does not exist. */
  edit(db: number, key: Bytes, type: KeyType): Collection {
    const record = this.#options.keyspaces()[db].find(key);
    if (record !== undefined) {
      assert(record.collection?.type === type, "a key to edit has that type");
      this.#open(record.collection);
      const collection = this.load(record.collection);
      collection.willChange();
      return collection;
    }
    const collection = this.make(type);
    collection.place = { db, key };
    this.#open(collection);
    return collection;
  }

  #open(collection: Collection): void {
    collection.openedBytes = collection.dataBytes;
    this.work.memory.keepValue(collection.owner, collection.residentBytes * LOADED_SHARE);
    if (collection.isEdited) return;
    collection.isEdited = true;
    this.#edited.push(collection);
  }

  /** An entry is applied. Returns whether it has opened collections for changes. */
  endEntry(): boolean {
    if (this.#edited.length === 0) return false;
    for (const collection of this.#edited) collection.isEdited = false;
    this.#edited = [];
    return true;
  }

  /** Gives a key that does not exist the elements of a loaded collection. */
  copy(source: Collection, db: number, key: Bytes): void {
    this.work.spend(source.elementCount / 8);
    // Whether the copy can share rows with its source differs between nodes.
    const { memory } = this.work;
    memory.keep(ITEM_BYTES + key.length + source.countedBytes);
    const copy = this.edit(db, key, source.type);
    memory.aside(Infinity, () => source.copyTo(copy));
    copy.dataBytes = source.dataBytes;
    copy.keyspace?.measure(copy);
  }

  /** Stores a long string. The parts of one that it replaces are overwritten. */
  setString(db: number, key: Bytes, value: LongValue, expireAtMs: number): void {
    const { keyspaces, nextVersion } = this.#options;
    const before = keyspaces()[db].find(key);
    if (before?.long === undefined) {
      const long = new CachedString(this);
      long.place = { db, key, expireAtMs };
      return long.assign(value);
    }
    before.long.assign(value);
    if (before.expireAtMs === expireAtMs) return;
    keyspaces()[db].put(key, "string", "", expireAtMs, nextVersion(), detailsOf(before.long));
  }

  /** Prepares a collection for use. */
  load(collection: Collection): Collection {
    this.work.memory.needValue(collection.owner, collection.residentBytes * LOADED_SHARE);
    collection.prepare(collection.wholeElementsMax(this.#options.wholeElementsMax));
    return collection;
  }

  /** Has the next flush write what changed, and the packed elements with the row of their key. */
  list(collection: Collection): void {
    if (collection.isListed) return;
    collection.isListed = true;
    this.#changed.push(collection);
  }

  changed(collection: Collection, change: CollectionChange): void {
    const { heldBytes, writtenBytes, rows, kind, count } = change;
    const { changed, keyspaces, nextVersion } = this.#options;
    this.list(collection);
    const { memory } = this.work;
    // Lists and streams note a range of removed elements as one row.
    if (collection instanceof NamedCollection) memory.keep(count * ITEM_BYTES);
    const { keyspace, record } = collection;
    if (record === undefined || keyspace === undefined) {
      assert(collection.place !== undefined, "a new collection has a place");
      const { db, key, expireAtMs = NO_EXPIRY } = collection.place;
      changed("set", db, key);
      collection.owner = nextVersion();
      const target = keyspaces()[db];
      target.put(key, collection.type, "", expireAtMs, nextVersion(count), detailsOf(collection));
      memory.keepKey(db, key, 0);
      this.#countGrowth(collection);
      return target.changeElements(rows, writtenBytes);
    }
    this.#countGrowth(collection);
    keyspace.hold(heldBytes);
    keyspace.changeElements(rows, writtenBytes);
    const db = keyspaces().indexOf(keyspace);
    const { key } = record;
    if (!collection.isGone) {
      changed(kind, db, key);
      return keyspace.touch(record, isAside(kind) ? record.version : nextVersion(count));
    }
    changed("del", db, key);
    collection.place = { db, key };
    keyspace.remove(key);
  }

  #countGrowth(collection: Collection): void {
    if (collection.dataBytes <= collection.openedBytes) return;
    const bytes = collection.residentBytes;
    if (bytes > SMALL_BYTES) this.work.memory.keepValue(collection.owner, bytes);
  }

  /** Returns all changes since the last freeze, except those of collections without a key. */
  freeze(): FrozenElements[] {
    const frozen: FrozenElements[] = [];
    for (const collection of this.#changed) {
      const taken = collection.takeChanges();
      if (collection.keyspace === undefined || collection.keyspace.isDead) {
        collection.settled();
        continue;
      }
      if (!collection.isPacked) collection.hasRows = true;
      const { type, owner } = collection;
      frozen.push({ type, owner, collection, ...taken });
    }
    this.#changed = [];
    return frozen;
  }
}
