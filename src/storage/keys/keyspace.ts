import { type Bytes, writeBytes } from "../../base/bytes.ts";
import { isSignalOnly, type TouchKind } from "../metadata/change_recorder.ts";
import type { Cache } from "../cache/cache.ts";
import { ABSENT, type CacheRecord, DETAILS_BYTES, SPILLED, STORED, TREE } from "../cache/record.ts";
import { assertStored } from "../errors.ts";
import { NO_DETAILS, setDetails } from "../flush/details.ts";
import type { StateTables, StoredDatabase, StoredExpiry } from "../flush/tables.ts";
import { hashOf } from "../../base/name_hash.ts";
import { SINCE } from "../../state_versions.ts";
import { clearPage, hasChildren, isWholePage, PAGE_HEADER_BYTES } from "../pages/page.ts";
import type { TreeChange, ValueContext, ValueHost } from "../pages/paged_value.ts";
import { NO_EXPIRY, PREFETCH_MAX } from "../redis_operations.ts";
import { takeFromSql } from "../sqlite/bytes.ts";
import { TIME_SERIES } from "../time_series/series.ts";
import { KEY_BYTES, type KeyType } from "../types.ts";
import { type CachedKeys, CreatedKeys } from "./created_keys.ts";
import { ExpiryQueue } from "./expiry_queue.ts";
import { ExpiryWindow, FIRST_POSITION } from "./expiry_window.ts";
import type { KeptNames } from "./kept_names.ts";
import { KeyPages } from "./key_pages.ts";
import { USES_OF_NEW_KEY } from "./key_use.ts";
import type { Ledger } from "./ledger.ts";
import { StoredNames } from "./stored_names.ts";
import { firstGroup, GROUP_BYTES } from "../groups.ts";

/** Redis's LAZYFREE_THRESHOLD: collections with more elements are worth freeing later. */
const LAZY_ELEMENTS_MIN = 64;
/** A longer value is attached as a string, because copying it in and out would take too long. */
const INLINE_BYTES_MAX = 1024;

/** What the keyspaces of one state share. */
export interface KeyspaceContext extends ValueContext {
  readonly tables: StateTables;
  readonly ledger: Ledger;
  readonly keptNames: KeptNames;
  readonly keyspaces: { noteChange(keyspace: Keyspace): void };
  readonly labels: Record<"changed" | "renamed", (keyspace: Keyspace, key: Bytes) => void>;
  /** Called before a key changes. `isReplaced`: it is created, overwritten or deleted. */
  readonly willChange?: (db: number, record: CacheRecord, isReplaced: boolean) => void;
  /** Called at each change of a key. */
  changed(kind: TouchKind, keyspace: Keyspace, key: Bytes): void;
  /** Counts the work that `changed` counts, and notifies no listener. */
  countChange(keyspace: Keyspace, key: Bytes): void;
}

const prefetchHashes = new Int32Array(PREFETCH_MAX);

/**
 * The keys of one database's storage slot (../row_ids.ts; not a hash slot): records in the cache,
 * and rows in SQL.
 *
 * The cache takes precedence. It has a record for each key that differs from SQL. A change stays in
 * the cache until the transaction that writes it is committed, so a read never needs to know
 * whether a flush is running. For a key without a record, SQL is current.
 */
export class Keyspace implements ValueHost, CachedKeys {
  readonly context: KeyspaceContext;
  readonly slot: number;
  /** Identifies this keyspace's records. A later keyspace in the same slot gets another value. */
  readonly space: number;
  /** The id of its database. */
  db = 0;
  /** Whether this keyspace is in the list of changed keyspaces: see `Keyspaces.noteChange`. */
  isChanged = false;
  /** The last result of `nextExpiryMs`. Keyspaces maintains it. */
  earliestExpiryMs: number = NO_EXPIRY;
  /** The number of keys, in memory and SQL together. */
  keys: number;
  /** The number of keys with an expiry. */
  expiring: number;
  /** The number of keys that expire or have elements that do. */
  due: number;
  /** The number of hashes with a field that expires. */
  expiringHashes: number;
  /** How often all keys of the database were replaced together, which invalidates SCAN cursors. */
  cursorEpoch: number;
  /** The size of all keys, as maxmemory counts it. */
  dataBytes: number;
  /** The number of existing keys with a record. If it equals `keys`, no lookup needs SQL. */
  residentKeys = 0;
  /** No key without a record was used after this time, on the cache's clock. */
  uncachedUseS: number;
  /** Whether SQL may have rows of this slot, or will when the current flush commits. */
  hasRows: boolean;
  readonly created: CreatedKeys;
  readonly pages: KeyPages;
  readonly #cache: Cache;
  readonly #seed: number;
  /** The expiries of dirty keys. */
  #expiries: ExpiryQueue;
  /** The expiries of frozen keys, which a flush is writing. */
  #frozenExpiries: ExpiryQueue;
  /** The expiries of all other keys, read from SQL. */
  #storedExpiries: ExpiryWindow;
  /** A filter of the keys that have no record, which lets most lookups of missing keys skip SQL. */
  readonly #storedNames: StoredNames;
  /** Caches the last lookup until a record moves, because a command repeats it several times. */
  #lastKey: Bytes | undefined;
  #lastHash = 0;
  #lastRecord: CacheRecord | undefined;
  #lastMoves = 0;

  constructor(context: KeyspaceContext, row: Readonly<StoredDatabase>, space: number) {
    this.context = context;
    const { cache, tables, ledger } = context;
    this.#cache = cache;
    this.uncachedUseS = cache.nowS;
    this.slot = row.slot;
    this.space = space;
    this.#seed = ledger.hashSeed ^ Math.imul(space, 0x9e3779b1);
    this.keys = row.keys;
    this.expiring = row.expiring;
    this.due = row.due;
    this.expiringHashes = row.expiringHashes;
    this.cursorEpoch = row.cursorEpoch;
    this.dataBytes = row.dataBytes;
    this.hasRows = row.lastId > 0;
    this.created = new CreatedKeys(row.lastId, this.#findById);
    this.pages = new KeyPages(context, this);
    this.#expiries = new ExpiryQueue(this.#findById);
    this.#frozenExpiries = new ExpiryQueue(this.#findById);
    const isOverlaid = (key: Bytes) => {
      const record = this.peek(key);
      return record !== undefined && !cache.isClean(record);
    };
    const firstPosition = row.due === 0 ? undefined : FIRST_POSITION;
    this.#storedExpiries = new ExpiryWindow(context, row.slot, isOverlaid, firstPosition);
    this.#storedNames = new StoredNames(tables, this, (name) => hashOf(name, this.#seed));
  }

  readonly #findById = (hash: number, id: number): CacheRecord | undefined => {
    this.context.work.step();
    return this.#cache.findById(hash, this.space, id, /* kind: a key */ 0);
  };

  /** The keyspace's row in `database`. */
  get row(): StoredDatabase {
    const { slot, keys, expiring, due, cursorEpoch, dataBytes, expiringHashes } = this;
    const { lastId } = this.created;
    return { slot, keys, expiring, due, lastId, cursorEpoch, dataBytes, expiringHashes };
  }

  // --- lookups -------------------------------------------------------------------------------

  peek(key: Bytes): CacheRecord | undefined {
    const cache = this.#cache;
    if (key !== this.#lastKey) {
      this.context.work.step();
      this.#lastKey = key;
      this.#lastHash = hashOf(key, this.#seed);
    } else if (cache.moves === this.#lastMoves) return this.#lastRecord;
    this.#lastMoves = cache.moves;
    return this.#lastRecord = cache.findKey(this.#lastHash, this.space, key);
  }

  /** The record of an existing key, from the cache or else from SQL. */
  recordOf(key: Bytes): CacheRecord | undefined {
    const record = this.peek(key) ?? this.#load(key);
    if (record === undefined || !record.has(ABSENT | SPILLED)) return record;
    return record.has(ABSENT) ? undefined : this.#unspill(key, record);
  }

  #unspill(key: Bytes, record: CacheRecord): CacheRecord | undefined {
    if (!this.#cache.isClean(record)) {
      this.#cache.unspillText(record);
      return record;
    }
    // Reload a clean key from SQL, because the spill file is removed after the flush.
    this.onEvict(record);
    this.#cache.remove(record);
    return this.recordOf(key);
  }

  /** Like `recordOf`, and counts as a use of the key. (The sign of `usedAtS` is the CLOCK bit.) */
  use(key: Bytes): CacheRecord | undefined {
    const { ledger } = this.context;
    const { nowS } = this.#cache;
    ledger.lookups++;
    const record = this.recordOf(key);
    if (record === undefined) return undefined;
    if (ledger.use.isCounted) {
      record.uses = ledger.use.afterUse(record.uses, nowS - Math.abs(record.usedAtS));
    }
    record.usedAtS = nowS;
    return record;
  }

  /** See Cache.prefetch. */
  prefetch(keys: readonly Bytes[]): void {
    for (let i = 0; i < keys.length; i++) prefetchHashes[i] = hashOf(keys[i], this.#seed);
    this.#cache.prefetch(prefetchHashes, keys.length);
  }

  /** Reads the key of the last `peek` from SQL, if it may be there. */
  #load(key: Bytes): CacheRecord | undefined {
    if (this.residentKeys === this.keys) return undefined;
    if (!this.#storedNames.mayHave(this.#lastHash)) return undefined;
    const { tables, ledger } = this.context;
    const row = tables.find(this.slot, key);
    ledger.misses++;
    if (row === undefined) {
      this.#storedNames.recordMiss();
      return this.#addAbsentRecord(key, /* valueBytes */ 0);
    }
    const { value, details } = row;
    const isTree = details !== undefined && details.owner !== 0;
    const isInline = isTree || value.length <= INLINE_BYTES_MAX;
    if (!isInline) {
      // Count the value twice, for SQLite's blob and the string made from it, and a step per KiB.
      this.context.work.pressure.reportAllocation(2 * value.length);
      this.context.work.step(value.length >> 10);
    }
    const valueBytes = (isTree ? DETAILS_BYTES : 0) + (isInline ? value.length : 0);
    const record = this.#addAbsentRecord(key, valueBytes);
    record.flags = isTree ? STORED | TREE : STORED;
    record.id = row.id;
    record.type = row.type;
    record.version = row.version;
    record.expireAtMs = row.expireAtMs;
    record.encoding = details?.encoding;
    if (isTree) setDetails(record, details);
    if (!isInline || typeof value === "string") this.#setText(record, takeFromSql(value));
    else {
      record.segment.bytes.set(value, record.valueAt);
      record.valueLength = value.length;
    }
    if (isTree && !isWholePage(record)) {
      this.#cache.remove(record);
      assertStored(false, "a page has all its entries");
    }
    const lastUse = ledger.use.isKept ? ledger.use.recall(key, this.#cache.nowS) : undefined;
    if (lastUse !== undefined) Object.assign(record, lastUse);
    this.residentKeys++;
    return record;
  }

  /** Adds a record that says that the key of the last `peek` does not exist. */
  #addAbsentRecord(key: Bytes, valueBytes: number): CacheRecord {
    const record = this.#cache.add(this.#lastHash, this.space, ABSENT, key, valueBytes);
    record.id = 0;
    record.usedAtS = this.#cache.nowS;
    record.uses = USES_OF_NEW_KEY;
    return this.#lastRecord = record;
  }

  dropNameFilter(): void {
    this.#storedNames.drop();
  }

  /** Called before the record of an existing key is evicted. */
  onEvict(record: CacheRecord): void {
    const { use } = this.context.ledger;
    if (use.isKept) use.keep(record.name, Math.abs(record.usedAtS), record.uses);
    this.uncachedUseS = Math.max(this.uncachedUseS, Math.abs(record.usedAtS));
    this.residentKeys--;
    this.#storedNames.add(record.hash);
  }

  // --- changes -------------------------------------------------------------------------------

  /** Stores a string that is not a tree. An existing key keeps its id. */
  putString(key: Bytes, text: Bytes, expireAtMs: number, encoding: Bytes | undefined): void {
    const inlineBytes = text.length > INLINE_BYTES_MAX ? 0 : text.length;
    const record = this.#replace(key, /* flags */ 0, inlineBytes, expireAtMs);
    record.type = "string";
    record.encoding = encoding;
    record.version = ++this.context.ledger.version;
    this.#setText(record, text);
    this.dataBytes += KEY_BYTES + key.length + text.length;
    this.context.ledger.addedBytes += key.length + text.length;
  }

  #setText(record: CacheRecord, text: Bytes): void {
    if (text.length > INLINE_BYTES_MAX) {
      return this.#cache.attach(record, { value: text, bytes: text.length });
    }
    writeBytes(record.segment.bytes, text, record.valueAt);
    record.valueLength = text.length;
  }

  /** Stores an empty tree. Its version is set by the first `treeChanged`. */
  putTree(key: Bytes, type: KeyType, encoding: Bytes, expireAtMs: number): CacheRecord {
    const record = this.#replace(key, TREE, DETAILS_BYTES + PAGE_HEADER_BYTES, expireAtMs);
    record.type = type;
    record.encoding = encoding;
    record.version = 0;
    setDetails(record, { ...NO_DETAILS, owner: ++this.context.ledger.version });
    clearPage(record, /* level */ 0);
    if (type === TIME_SERIES) this.labelsChanged(key);
    this.dataBytes += KEY_BYTES + key.length;
    this.context.work.memory.keepKey(this.db, key, 0);
    return record;
  }

  /**
   * Returns the key's record, dirty and emptied, with space for `valueBytes`. The caller adds the
   * key's size to `dataBytes`.
   */
  #replace(key: Bytes, flags: number, valueBytes: number, expireAtMs: number): CacheRecord {
    const cache = this.#cache;
    const record = this.peek(key) ?? this.#load(key) ?? this.#addAbsentRecord(key, valueBytes);
    this.context.willChange?.(this.db, record, /* isReplaced */ true);
    // The time for which `#expiries` already has an entry for this key, if it has one.
    let queuedAtMs = NO_EXPIRY;
    const wasDirty = !cache.markDirty(record);
    if (record.has(ABSENT)) {
      this.context.work.memory.checkNewKey(key);
      record.id = this.created.add(key, record.hash);
      record.uses = USES_OF_NEW_KEY;
      this.keys++;
      this.residentKeys++;
    } else {
      if (wasDirty) queuedAtMs = record.dueAtMs;
      this.#release(record, /* purgesPages */ true);
    }
    record.valueLength = 0;
    record.flags &= STORED;
    const bytes = record.length + valueBytes;
    const isMostlyUnused = record.capacity > 4 * bytes;
    if (bytes > record.capacity || isMostlyUnused) cache.resize(record, bytes);
    record.flags |= flags;
    // Invalidate the cursor, because the new root may have the address of the one it last read.
    if (flags === TREE) this.context.cursor.changes++;
    record.usedAtS = cache.nowS;
    record.expireAtMs = expireAtMs;
    if (expireAtMs === NO_EXPIRY) return record;
    this.expiring++;
    this.due++;
    this.context.keyspaces.noteChange(this);
    if (expireAtMs < queuedAtMs) this.#expiries.push(expireAtMs, record.id, record.hash);
    return record;
  }

  /** Subtracts a dirty key from the counters. With `purgesPages`, its value's pages are deleted. */
  #release(record: CacheRecord, purgesPages: boolean): void {
    this.dataBytes -= record.dataBytes;
    if (record.expireAtMs !== NO_EXPIRY) this.expiring--;
    if (record.dueAtMs !== NO_EXPIRY) {
      this.due--;
      this.context.keyspaces.noteChange(this);
      if (record.has(TREE) && record.nextExpiryMs !== NO_EXPIRY) this.expiringHashes--;
    }
    this.#cache.attach(record, undefined);
    if (!record.has(TREE)) return;
    if (record.type === TIME_SERIES) this.labelsChanged(record.name);
    if (!purgesPages) return;
    const { ledger } = this.context;
    if (record.size > LAZY_ELEMENTS_MIN && record.type !== "string") ledger.freedObjects++;
    if (hasChildren(record)) ledger.ownersToPurge.add(record.owner);
  }

  /** Deletes a key. Returns false when it does not exist. */
  remove(key: Bytes, purgesPages = true): boolean {
    const record = this.recordOf(key);
    if (record === undefined) return false;
    this.context.willChange?.(this.db, record, /* isReplaced */ true);
    this.#cache.markDirty(record);
    this.#release(record, purgesPages);
    this.keys--;
    this.residentKeys--;
    this.created.remove(record.id);
    if (this.context.stateVersion >= SINCE.stableCursors) this.created.reserveId(key, record.id);
    this.context.keyspaces.noteChange(this);
    record.id = 0;
    this.#cache.delete(record);
    return true;
  }

  /** Gives a tree another name. `afterDelete` runs after the old key is deleted. */
  renameTree(key: Bytes, toKey: Bytes, afterDelete: () => void): void {
    const record = this.recordOf(key) as CacheRecord;
    const { type, encoding, expireAtMs, nextExpiryMs, valueLength, detailsAt, attachment } = record;
    const end = record.at + record.length;
    const copy = new Uint8Array(record.segment.bytes.subarray(detailsAt, end));
    this.remove(key, /* purgesPages */ false);
    afterDelete();
    const renamed = this.#replace(toKey, TREE, copy.length, expireAtMs);
    renamed.segment.bytes.set(copy, renamed.detailsAt);
    Object.assign(renamed, { type, encoding, valueLength, nextExpiryMs: NO_EXPIRY });
    renamed.version = ++this.context.ledger.version;
    this.setNextExpiry(renamed, nextExpiryMs);
    this.#cache.attach(renamed, attachment);
    this.dataBytes += renamed.dataBytes;
    if (type === TIME_SERIES) this.context.labels.renamed(this, toKey);
  }

  labelsChanged(key: Bytes): void {
    this.context.labels.changed(this, key);
  }

  /** Sets the expiry of an existing key, and gives it a new version. */
  setExpiry(record: CacheRecord, expireAtMs: number): void {
    this.#markDirty(record);
    const oldDueAtMs = record.dueAtMs;
    this.expiring += Number(expireAtMs !== NO_EXPIRY) - Number(record.expireAtMs !== NO_EXPIRY);
    record.expireAtMs = expireAtMs;
    record.version = ++this.context.ledger.version;
    this.#onDueTimeChanged(record, oldDueAtMs);
  }

  setNextExpiry(record: CacheRecord, nextExpiryMs: number): void {
    const oldDueAtMs = record.dueAtMs;
    this.expiringHashes += Number(nextExpiryMs !== NO_EXPIRY) -
      Number(record.nextExpiryMs !== NO_EXPIRY);
    record.nextExpiryMs = nextExpiryMs;
    this.#onDueTimeChanged(record, oldDueAtMs);
  }

  #onDueTimeChanged(record: CacheRecord, oldDueAtMs: number): void {
    const { dueAtMs } = record;
    this.context.keyspaces.noteChange(this);
    this.due += Number(dueAtMs !== NO_EXPIRY) - Number(oldDueAtMs !== NO_EXPIRY);
    if (dueAtMs < oldDueAtMs) this.#expiries.push(dueAtMs, record.id, record.hash);
  }

  /** Makes an existing key dirty. From then on, `#expiries` tracks its expiry. */
  #markDirty(record: CacheRecord): void {
    this.context.willChange?.(this.db, record, /* isReplaced */ false);
    const wasDirty = !this.#cache.markDirty(record);
    if (wasDirty || record.dueAtMs === NO_EXPIRY) return;
    this.#expiries.push(record.dueAtMs, record.id, record.hash);
  }

  editTree(key: Bytes, type: KeyType, encoding: Bytes): CacheRecord {
    const record = this.recordOf(key);
    if (record === undefined) {
      // Notify before creating the key, because listeners recognize a new key by its absence.
      this.context.changed("set", this, key);
      return this.putTree(key, type, encoding, NO_EXPIRY);
    }
    this.#markDirty(record);
    return record;
  }

  countChange(key: Bytes): void {
    this.context.countChange(this, key);
  }

  treeChanged(
    key: Bytes,
    record: CacheRecord,
    { elements, bytes, versions, kind }: TreeChange,
  ): void {
    const { ledger } = this.context;
    record.size += elements;
    record.elementBytes += bytes;
    this.dataBytes += bytes;
    if (bytes > 0 && elements > 0) ledger.addedBytes += bytes;
    // As in Redis, a collection is deleted with its last element, but a stream may be empty.
    if (elements < 0 && record.size === 0 && record.type !== "stream") {
      this.context.changed("del", this, key);
      this.remove(key);
      return;
    }
    const isNew = record.version === 0;
    this.context.changed(isNew ? "set" : kind, this, key);
    if (isNew || !isSignalOnly(kind)) record.version = ledger.version += versions;
  }

  // --- expiry --------------------------------------------------------------------------------

  /** The earliest expiry of a key or an element, or NO_EXPIRY. */
  nextExpiryMs(): number {
    if (this.due === 0) return NO_EXPIRY;
    const next = Math.min(
      this.#expiries.top?.dueAtMs ?? NO_EXPIRY,
      this.#frozenExpiries.top?.dueAtMs ?? NO_EXPIRY,
      this.#storedExpiries.top?.dueAtMs ?? NO_EXPIRY,
    );
    assertStored(next !== NO_EXPIRY, "a keyspace with keys that are due has an earliest one");
    return next;
  }

  /**
   * Keys that have expired by `timeMs` or have expired elements, unordered. The result includes the
   * earliest keys up to `limit` and `bytesMax`, and may have more.
   */
  expired(timeMs: number, limit: number, bytesMax: number = GROUP_BYTES): StoredExpiry[] {
    if (this.due === 0) return [];
    const stored = this.#storedExpiries.due(timeMs, limit, bytesMax);
    const due = new Map(stored.map((row) => [row.id, row]));
    for (const queue of [this.#expiries, this.#frozenExpiries]) {
      const records = firstGroup(queue.due(timeMs, limit), (each) => each.nameLength, bytesMax);
      for (const { name, id, dueAtMs } of records) {
        due.set(id, { key: name, id, dueAtMs });
      }
    }
    return [...due.values()];
  }

  // --- flushes -------------------------------------------------------------------------------

  freeze(): void {
    this.hasRows ||= this.created.lastId > 0;
    this.created.freeze();
    // Some expiries are left after a failed flush.
    this.#expiries.takeOver(this.#frozenExpiries);
    [this.#expiries, this.#frozenExpiries] = [this.#frozenExpiries, this.#expiries];
  }

  /** Prefetches what `nextExpiryMs` needs after `onFlushCommitted`. SQL has the flush by now. */
  prefetchNextExpiry(): void {
    if (this.due === 0) return;
    const isDirty = (key: Bytes) => this.peek(key)?.generation === this.#cache.generation;
    // The getter `top` reads the rows. Its result is not needed.
    void this.#storedExpiries.afterFlush(this.#frozenExpiries.lowerBound, isDirty).top;
  }

  /** Called when the flush is committed. */
  onFlushCommitted(): void {
    this.created.onFlushCommitted();
    this.pages.onFlushCommitted();
    this.#storedExpiries = this.#storedExpiries.afterFlush(this.#frozenExpiries.lowerBound);
    this.#frozenExpiries = new ExpiryQueue(this.#findById);
  }
}
