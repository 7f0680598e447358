import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import { SINCE } from "../../state_versions.ts";
import { type CacheRecord, TREE } from "../cache/record.ts";
import {
  LONG_STRING_BYTES_MIN,
  PagedString,
  PATCHED_STRING_BYTES_MIN,
} from "../collections/long_string.ts";
import type { Collections, CollectionType } from "../collections/types.ts";
import { databaseId, isInternal, repliesOf, stagingOf, type TenantId } from "../databases.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { TENANT_UNITS } from "../meters/work_meter.ts";
import { hasChildren } from "../pages/page.ts";
import {
  type KeyName,
  type KeyRecord,
  NO_EXPIRY,
  type ScannedKey,
  type ScanPage,
  type StateStorage,
  type StringEncoding,
} from "../redis_operations.ts";
import type {
  FoldersRequest,
  NamePage,
  NamesRequest,
  Page,
  PageRequest,
  SearchRequest,
} from "../types.ts";
import { KeyNames } from "./key_names.ts";
import { KeyUsage } from "./key_usage.ts";
import type { Keyspace } from "./keyspace.ts";
import { randomKeyOf } from "./random_key.ts";
import { StateStore } from "./state_store.ts";
import { FoundKey, valueOf } from "./values.ts";

const KEYS_PER_PAGE = 256;

/**
 * The RedisOperations of the server: what commands do with keys and databases. They read and change
 * memory, and `StateStore` writes state.db later.
 */
export class SqlRedisOperations extends StateStore implements StateStorage {
  readonly usage = new KeyUsage(() => this.state);

  // --- one key -------------------------------------------------------------------------------

  /** A database's keyspace. Trims the cache, so call it before anything that may add records. */
  #keyspace(db: number): Keyspace {
    this.state.cache.trim();
    return this.state.keyspaces.get(db);
  }

  find(db: number, key: Bytes): KeyRecord | undefined {
    const keyspace = this.#keyspace(db);
    return this.#visibleKey(keyspace, key, keyspace.use(key));
  }

  findWithoutUse(db: number, key: Bytes): KeyRecord | undefined {
    const keyspace = this.#keyspace(db);
    return this.#visibleKey(keyspace, key, keyspace.recordOf(key));
  }

  findStored(db: number, key: Bytes): KeyRecord | undefined {
    const keyspace = this.#keyspace(db);
    const record = keyspace.recordOf(key);
    return record && new FoundKey(keyspace, key, record);
  }

  #visibleKey(keyspace: Keyspace, key: Bytes, record?: CacheRecord): KeyRecord | undefined {
    if (record === undefined || this.shards.hides(keyspace.db, key)) return undefined;
    return new FoundKey(keyspace, key, record);
  }

  /** If the key was evicted from the cache, this may count from when it was read again. */
  idleSeconds(db: number, key: Bytes): number {
    const record = this.#keyspace(db).recordOf(key);
    return record === undefined ? 0 : this.state.cache.nowS - Math.abs(record.usedAtS);
  }

  set(db: number, key: Bytes, value: Bytes, expireAtMs: number, encoding?: StringEncoding): void {
    this.work.memory.keepKey(db, key, value.length);
    this.work.spendOfTenant(db, TENANT_UNITS.storedKey);
    const keyspace = this.#keyspace(db);
    if (!this.#isLong(value.length)) {
      this.state.changed("set", keyspace, key);
      return keyspace.putString(key, value, expireAtMs, encoding);
    }
    const oldRecord = keyspace.recordOf(key);
    const wasLong = oldRecord?.type === "string" && oldRecord.has(TREE);
    const isExpiryNew = wasLong && oldRecord.expireAtMs !== expireAtMs;
    if (!wasLong) this.#putLongString(keyspace, key, expireAtMs);
    new PagedString(keyspace, key).assign(value);
    if (isExpiryNew) keyspace.setExpiry(keyspace.recordOf(key) as CacheRecord, expireAtMs);
  }

  /** Stores an empty long string. */
  #putLongString(keyspace: Keyspace, key: Bytes, expireAtMs: number): void {
    // Notify before creating the key, because listeners recognize a new key by its absence.
    if (this.applied.version >= SINCE.patchedStrings) this.state.changed("set", keyspace, key);
    keyspace.putTree(key, "string", "raw", expireAtMs);
  }

  /** Version 1 of the state machine has no long strings. */
  #isLong(length: number): boolean {
    return length >= LONG_STRING_BYTES_MIN && this.applied.version >= SINCE.longStrings;
  }

  setRange(db: number, key: Bytes, offset: number, patch: Bytes, replaces = false): number {
    const keyspace = this.#keyspace(db);
    const record = replaces ? undefined : keyspace.recordOf(key);
    const longString = new PagedString(keyspace, key);
    if (record?.has(TREE)) {
      this.work.copyBytes(Math.max(0, offset - longString.length) + patch.length);
      longString.write(offset, patch);
      return longString.length;
    }
    const text = record?.text ?? "";
    const expireAtMs = record?.expireAtMs ?? NO_EXPIRY;
    const end = offset + patch.length;
    const length = Math.max(text.length, end);
    this.work.copyBytes(length);
    const isPaged = length >= PATCHED_STRING_BYTES_MIN &&
      this.applied.version >= SINCE.patchedStrings;
    if (isPaged || this.#isLong(length)) {
      this.#putLongString(keyspace, key, expireAtMs);
      longString.write(offset, patch, text);
    } else {
      this.work.memory.need(end);
      const head = offset === text.length ? text : text.slice(0, offset).padEnd(offset, "\0");
      this.set(db, key, head + patch + text.slice(end), expireAtMs, "raw");
    }
    return length;
  }

  prefetch(db: number, keys: readonly Bytes[]): void {
    this.state.keyspaces.find(db)?.prefetch(keys);
  }

  load(db: number, key: Bytes): boolean {
    this.state.cache.trim();
    const record = this.state.keyspaces.find(db)?.recordOf(key);
    return record !== undefined && record.has(TREE) && hasChildren(record);
  }

  mset(db: number, pairs: readonly (readonly [Bytes, Bytes])[]): void {
    for (const [key, value] of pairs) this.set(db, key, value, NO_EXPIRY);
  }

  del(db: number, key: Bytes): boolean {
    const keyspace = this.#keyspace(db);
    if (!keyspace.remove(key)) return false;
    this.state.changed("del", keyspace, key);
    this.work.memory.keepDeleted(db, key);
    return true;
  }

  setExpiry(db: number, key: Bytes, expireAtMs: number): boolean {
    const keyspace = this.#keyspace(db);
    const record = keyspace.use(key);
    if (record === undefined) return false;
    this.state.changed("set", keyspace, key);
    this.work.memory.keepKey(db, key, this.#unchangedBytes(record));
    keyspace.setExpiry(record, expireAtMs);
    return true;
  }

  /** The memory charged for a value when only its key changes. All but short strings can spill. */
  #unchangedBytes(record: CacheRecord): number {
    const isSpillable = record.hasAttachedText && this.applied.version >= SINCE.uncountedValues;
    return isSpillable || record.has(TREE) ? 0 : record.valueBytes;
  }

  rename(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean {
    const keyspace = this.#keyspace(db);
    const record = keyspace.use(key);
    if (record === undefined || (db === toDb && key === toKey)) return record !== undefined;
    // Copy between databases, because a tree must stay in its storage slot, which is purged as a
    // whole.
    if (record.has(TREE) && db !== toDb) {
      return this.copy(db, key, toDb, toKey) && this.del(db, key);
    }
    this.state.changed("del", keyspace, key);
    if (!record.has(TREE)) return this.#copyString(record, toDb, toKey, () => keyspace.remove(key));
    keyspace.renameTree(key, toKey, () => {
      this.del(db, toKey);
      this.state.changed("set", keyspace, toKey);
    });
    this.work.memory.keepKey(db, toKey, 0);
    return true;
  }

  copy(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean {
    const keyspace = this.#keyspace(db);
    const record = keyspace.use(key);
    if (record === undefined || (db === toDb && key === toKey)) return record !== undefined;
    if (!record.has(TREE)) return this.#copyString(record, toDb, toKey);
    const { type, expireAtMs, size } = record;
    const source = valueOf(keyspace, key, type);
    const bytes = ITEM_BYTES + toKey.length + source.countedBytes;
    if (this.applied.version >= SINCE.refusalBeforeChanges) this.work.memory.need(bytes);
    this.work.memory.checkNewKey(toKey);
    this.del(toDb, toKey);
    const target = this.#keyspace(toDb);
    // A unit of work copies 16 KiB of a string or 8 elements. A tenant may also pay for the bytes.
    this.work.spend(type === "string" ? size / (16 * 1024) : size / 8);
    this.work.charge(bytes / 64);
    this.work.memory.keep(bytes);
    // Set a long string's expiry here, so that it does not use up another version.
    if (type === "string") target.putTree(toKey, type, "raw", expireAtMs);
    this.work.memory.uncounted(() => source.copyTo(valueOf(target, toKey, type)));
    if (type !== "string" && expireAtMs !== NO_EXPIRY) this.setExpiry(toDb, toKey, expireAtMs);
    return true;
  }

  /** For a rename, `removeOldKey` removes the old key after its record has been read. */
  #copyString(record: CacheRecord, db: number, key: Bytes, removeOldKey?: () => void): true {
    const { text, expireAtMs, encoding } = record;
    const bytes = removeOldKey === undefined ? text.length : this.#unchangedBytes(record);
    removeOldKey?.();
    this.del(db, key);
    const keyspace = this.#keyspace(db);
    this.state.changed("set", keyspace, key);
    this.work.memory.keepKey(db, key, bytes);
    keyspace.putString(key, text, expireAtMs, encoding);
    return true;
  }

  // --- collections ---------------------------------------------------------------------------

  collection<T extends CollectionType>(
    db: number,
    key: Bytes,
    type: T,
  ): Collections[T] | undefined {
    const keyspace = this.#keyspace(db);
    if (keyspace.recordOf(key)?.type !== type) return undefined;
    return valueOf(keyspace, key, type) as unknown as Collections[T];
  }

  edit<T extends CollectionType>(db: number, key: Bytes, type: T): Collections[T] {
    const keyspace = this.#keyspace(db);
    assert((keyspace.recordOf(key)?.type ?? type) === type, "a key to edit has that type");
    return valueOf(keyspace, key, type) as unknown as Collections[T];
  }

  // --- a database ----------------------------------------------------------------------------

  databases(tenant?: TenantId): readonly number[] {
    return this.state.keyspaces.ids(tenant);
  }

  size(db: number): number {
    return (this.state.keyspaces.find(db)?.keys ?? 0) - this.shards.hiddenCount(db, "keys");
  }

  sizeWithExpiry(db: number): number {
    return (this.state.keyspaces.find(db)?.expiring ?? 0) - this.shards.hiddenCount(db, "expiring");
  }

  sizeWithFieldExpiry(db: number): number {
    return this.state.keyspaces.find(db)?.expiringHashes ?? 0;
  }

  *keys(db: number): Iterable<Bytes> {
    let cursor = 0;
    const size = this.size(db);
    do {
      const page = this.scan(db, cursor, KEYS_PER_PAGE);
      for (const key of page.keys) {
        this.work.countListedKeys(db, 1, size);
        yield key;
      }
      cursor = page.cursor;
    } while (cursor !== 0);
  }

  scan(db: number, cursor: number, count: number): ScanPage {
    const page = this.state.keyspaces.get(db).pages.oldestFirst(cursor, count);
    if (!this.shards.hasHidden) return page;
    return { ...page, keys: page.keys.filter((key) => !this.shards.hides(db, key)) };
  }

  page(db: number, request: PageRequest): Page<ScannedKey> {
    const size = this.size(db);
    this.work.countListedKeys(db, Math.min(request.count, size), size);
    const page = this.raw.page(db, request);
    if (!this.shards.hasHidden) return page;
    return { ...page, found: page.found.filter(({ key }) => !this.shards.hides(db, key)) };
  }

  search(db: number, request: SearchRequest): Page<ScannedKey> {
    const { pages, keys, created } = this.state.keyspaces.get(db);
    const { before, span } = request;
    const density = keys / Math.max(1, created.lastId);
    // While most ids are in use, `span` counts ids. Otherwise it counts existing keys.
    const ids = density < 1 / 2 && this.applied.version >= SINCE.sparseIds
      ? pages.ids({ before, from: 1, count: span })
      : undefined;
    // Without `ids`, the work is estimated from the average density. If that is very low, search
    // nothing for a tenant, which could otherwise search a dense range at far less than its cost.
    if (!ids && this.work.isCalibrated && density < 1 / 8) return { next: before, found: [] };
    const from = ids ? (ids[span - 1] ?? 1) : Math.max(1, before - span);
    const { next, found } = pages.search({ ...request, from });
    const examined = ids ? ids.findLastIndex((id) => id >= next) + 1 : (before - next) * density;
    if (this.work.isCalibrated) this.work.countListedKeys(db, examined, keys);
    else this.work.spend(Math.ceil(examined));
    return { next, found: found.filter(({ key }) => !this.shards.hides(db, key)) };
  }

  names(db: number, request: NamesRequest): NamePage<ScannedKey> {
    return this.#keyNames(db).page(request);
  }

  allNames(db: number, request: NamesRequest): Iterable<Iterable<ScannedKey>> {
    return this.#keyNames(db).all(request);
  }

  folders(db: number, request: FoldersRequest): NamePage<Bytes> {
    return this.#keyNames(db).folders(request);
  }

  #keyNames(db: number): KeyNames {
    const hides = (key: Bytes): boolean => this.shards.hides(db, key);
    return new KeyNames(this.state.tables.byName, this.state.keyspaces.get(db), hides);
  }

  lineage(db: number): number {
    return this.state.keyspaces.find(db)?.cursorEpoch ?? 0;
  }

  identity(db: number): object | undefined {
    return this.state.keyspaces.find(db);
  }

  randomKey(db: number, random: number): Bytes | undefined {
    return randomKeyOf(this, db, random, this.state.keyspaces.get(db));
  }

  deleteAll(db: number): void {
    const keyspace = this.state.keyspaces.find(db);
    if (keyspace !== undefined && keyspace.keys > 0) this.state.changed("flush", keyspace, "");
    this.shards.onDatabaseEmptied(db);
    this.raw.observer?.onDatabaseEmptied(db);
    this.state.keyspaces.empty(db);
    this.labels.dropTree(db);
    this.indexes.observer?.onDatabaseEmptied(db);
  }

  deleteTenant(tenant: TenantId): void {
    const { keyspaces } = this.state;
    const ids = Array.from({ length: DATABASE_COUNT }, (_, number) => databaseId(tenant, number));
    const stagingIds = ids.map(stagingOf).filter((db) => keyspaces.find(db) !== undefined);
    for (const db of [...ids, ...stagingIds]) this.deleteAll(db);
    keyspaces.removeAll(tenant, [...stagingIds, repliesOf(tenant)]);
  }

  swap(dbA: number, dbB: number): void {
    const keyspace = this.state.keyspaces.get(dbA);
    // The change feed reports the swap that ends a full sync as a flush of the database.
    if (!isInternal(dbB)) this.state.changed("swap", keyspace, String(dbB));
    else this.state.changed("flush", keyspace, "");
    this.state.keyspaces.swap(dbA, dbB);
    for (const db of [dbA, dbB]) this.raw.observer?.onDatabaseEmptied(db);
    this.labels.swapTrees(dbA, dbB);
    this.indexes.observer?.onDatabasesSwapped(dbA, dbB);
  }

  // --- expiry --------------------------------------------------------------------------------

  nextExpiryMs(db?: number): number {
    return this.state.keyspaces.nextExpiryMs(db);
  }

  expired(timeMs: number, limit: number, db?: number): readonly KeyName[] {
    return this.state.keyspaces.expired(timeMs, limit, db);
  }
}
