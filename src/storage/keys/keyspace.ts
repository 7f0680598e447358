import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { CachedKey, type CollectionDetails, detailsOf } from "./cached_key.ts";
import type { Collection } from "../collections/collection.ts";
import { CreatedKeys } from "./created_keys.ts";
import { elementBytesOf } from "./data_bytes.ts";
import { ExpiryHeap } from "./expiry_heap.ts";
import { ExpiryWindow } from "./expiry_window.ts";
import { KeyPages } from "./key_pages.ts";
import { KeyMap } from "./key_map.ts";
import { KeyNames } from "./key_names.ts";
import { KeySampler } from "./key_sampler.ts";
import type { Ledger } from "./ledger.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import { storedKeyNames, type StoredNames } from "./stored_names.ts";
import { type KeyType } from "../types.ts";
import type { StoredDetails } from "../flush/details.ts";
import type { StateTables, StoredDatabase, StoredId } from "../flush/tables.ts";

/** Redis's LAZYFREE_THRESHOLD: collections with more elements are worth freeing later. */
const LAZY_ELEMENTS_MIN = 64;

/** Marks a key in a dirty list that was created and deleted between two flushes. */
const NOTHING = new CachedKey("", "string", "", NO_EXPIRY, 0, undefined, 0, 0, 0);

/**
 * The keys of one slot: records in memory, and rows in SQL.
 *
 * The map comes first. It has a record for each key that differs from SQL. A change stays in the
 * map until the transaction that writes it is committed, so a read never needs to know whether a
 * flush is running. A key without a record in the map is as in SQL.
 */
export class Keyspace {
  readonly slot: number;
  readonly records: KeyMap;
  /** The numbers of keys, in memory and SQL together. */
  keys: number;
  expiring: number;
  /** The number of keys that expire or have elements that do. */
  due: number;
  /** How often all keys of the database were replaced at once. */
  turns: number;
  /** Whether SQL may have rows of this slot, or will when the current flush commits. */
  hasRows: boolean;
  /** Set by FLUSHDB: no database refers to this keyspace any more. */
  isDead = false;
  /** The records changed since the last freeze, each key once. */
  dirty: CachedKey[] = [];
  dirtyBytes = 0;
  /** The number of elements changed since the last freeze. */
  dirtyElements = 0;
  heldBytes = 0;
  /** The size of all keys, as maxmemory counts it. */
  dataBytes: number;
  readonly sampler: KeySampler;
  readonly #tables: StateTables;
  readonly #ledger: Ledger;
  readonly #make: (type: KeyType) => Collection;
  /** The number of existing keys with a record. If it equals `keys`, no lookup needs SQL. */
  resident = 0;
  readonly #created: CreatedKeys;
  readonly pages: KeyPages;
  readonly names: KeyNames;
  /** The expiries of dirty records, and of records being flushed. `#window` has all others. */
  #expiries = new ExpiryHeap<CachedKey>();
  #frozenExpiries = new ExpiryHeap<CachedKey>();
  readonly #window: ExpiryWindow;
  /** The names of the keys that have no record. */
  readonly #names: StoredNames<number>;

  /** `make` creates an empty collection. */
  constructor(
    tables: StateTables,
    ledger: Ledger,
    row: Readonly<StoredDatabase>,
    make: (type: KeyType) => Collection,
  ) {
    this.#make = make;
    this.#tables = tables;
    this.#ledger = ledger;
    this.records = new KeyMap(ledger.hashSeed, {
      stored: (type, details, packed) => this.#stored(type, details, packed),
      own: (record) => this.#own(record),
      disown: (collection) => this.#disown(collection),
    });
    this.slot = row.slot;
    this.keys = row.keys;
    this.expiring = row.expiring;
    this.due = row.due;
    this.turns = row.turns;
    this.dataBytes = row.dataBytes;
    this.sampler = new KeySampler(this, tables, ledger);
    this.hasRows = row.lastId > 0;
    this.#created = new CreatedKeys(row.lastId);
    this.pages = new KeyPages(tables, row.slot, this.records, this.#created);
    this.names = new KeyNames(tables.byName, row.slot, this.records, this.#created);
    this.#window = new ExpiryWindow(tables, row.slot, (key) => this.#isDirty(key));
    this.#window.reset(row.due === 0);
    this.#names = storedKeyNames(tables, this);
  }

  /** The keyspace's row in `database`. */
  get row(): StoredDatabase {
    const { slot, keys, expiring, due, lastId, turns, dataBytes } = this;
    return { slot, keys, expiring, due, lastId, turns, dataBytes };
  }

  /** The highest id given to a key. */
  get lastId(): number {
    return this.#created.lastId;
  }

  /** Gives up all data, as the database was flushed. */
  abandon(): void {
    const ledger = this.#ledger;
    ledger.heldBytes -= this.heldBytes;
    ledger.dirtyBytes -= this.dirtyBytes;
    ledger.dirtyCount -= this.dirty.length + this.dirtyElements;
    this.isDead = true;
  }

  find(key: Bytes): CachedKey | undefined {
    const { use, nowS } = this.#ledger;
    this.#ledger.lookups++;
    const record = this.records.get(key);
    if (record !== undefined) {
      if (use.isCounted) {
        record.uses = use.counted(record.uses, nowS - Math.abs(record.usedAtS));
      }
      record.usedAtS = nowS;
      return record.id === 0 ? undefined : record;
    }
    return this.#inSql(key, () => this.#load(key));
  }

  /** Like `find`, but does not count as a use of the key. */
  findWithoutUse(key: Bytes): CachedKey | undefined {
    const record = this.records.get(key);
    if (record !== undefined && record.id !== 0) return record;
    const { use, nowS } = this.#ledger;
    const known = use.isKept ? use.recall(key, nowS) : undefined;
    const found = this.find(key);
    if (found !== undefined && known !== undefined) Object.assign(found, known);
    return found;
  }

  /**
   * Stores a key. An existing key keeps its id, and so its place in `pages`. Its old collection is
   * released unless `details` have the same one.
   */
  put(
    key: Bytes,
    type: KeyType,
    text: Bytes,
    expireAtMs: number,
    version: number,
    details?: StoredDetails,
  ): void {
    const old = this.records.get(key);
    let id = old === undefined ? 0 : old.id;
    let rowId = old === undefined ? 0 : old.rowId;
    if (old !== undefined) {
      if (id !== 0) this.#uncount(old);
      if (old.details !== undefined && old.details !== details) this.#giveUp(old, details);
    } else {
      const row = this.#inSql(key, () => this.#tables.findId(this.slot, key));
      if (row !== undefined) {
        id = rowId = row.id;
        this.resident += 1;
        this.#uncount(row);
        this.#purgeValue(row);
      }
    }
    const name = old === undefined ? key : old.key;
    if (id === 0) {
      id = this.#created.add(name);
      this.keys += 1;
      this.resident += 1;
    }
    const { generation } = this.#ledger;
    const record = new CachedKey(
      name,
      type,
      text,
      expireAtMs,
      version,
      details,
      id,
      rowId,
      generation,
    );
    this.dataBytes += record.dataBytes;
    if (expireAtMs !== NO_EXPIRY) this.expiring += 1;
    if (record.dueAtMs !== NO_EXPIRY) this.due += 1;
    this.#replace(old, record);
    if (details !== undefined) this.#own(record);
  }

  /** Notes a change of a key's collection. */
  touch(record: CachedKey, version: number): void {
    const details = record.details as CollectionDetails;
    const { collection } = details;
    const isDueSame = collection.nextExpiryMs === details.nextExpiryMs;
    if (record.generation !== this.#ledger.generation || !isDueSame) {
      const { key, type, text, expireAtMs } = record;
      return this.put(key, type, text, expireAtMs, version, detailsOf(collection));
    }
    record.version = version;
    details.size = collection.elementCount;
    details.encoding = collection.encoding;
    details.turns = collection.turns;
    this.measure(collection);
  }

  /** Follows the size of a key's collection. */
  measure({ record, dataBytes }: Collection): void {
    const details = record?.details as CollectionDetails | undefined;
    if (details === undefined) return;
    this.dataBytes += dataBytes - details.dataBytes;
    details.dataBytes = dataBytes;
  }

  /** Deletes a key. False when it does not exist. With `keep`, its collection stays in memory. */
  remove(key: Bytes, keep = false): boolean {
    const old = this.records.get(key);
    if (old === undefined) return this.#removeStored(key);
    if (old.id === 0) return false;
    this.keys -= 1;
    this.resident -= 1;
    this.#uncount(old);
    this.#created.remove(old.key, old.id, this.#ledger.keepsPlaces);
    const { collection } = old;
    if (collection !== undefined) {
      if (keep) this.#disown(collection);
      else this.#giveUp(old, undefined);
    }
    const { generation, isFlushing } = this.#ledger;
    if (old.generation === generation && old.rowId === 0 && !isFlushing) this.#forget(old);
    else this.#replace(old, absent(old.key, old.rowId, generation));
    return true;
  }

  /** Called when an entry was applied. */
  endEntry(): void {
    this.#created.endEntry();
  }

  /** The earliest expiry of a key or an element, or NO_EXPIRY. */
  nextExpiryMs(): number {
    if (this.due === 0) return NO_EXPIRY;
    const a = this.#expiries.top;
    const b = this.#frozenExpiries.top;
    const c = this.#window.top;
    const next = Math.min(
      a === undefined ? NO_EXPIRY : a.dueAtMs,
      b === undefined ? NO_EXPIRY : b.dueAtMs,
      c === undefined ? NO_EXPIRY : c.dueAtMs,
    );
    assert(next !== NO_EXPIRY, "a keyspace with keys that are due has an earliest one");
    return next;
  }

  /** Up to `limit` keys that have expired by `timeMs`, or have such elements. Not sorted. */
  expired(timeMs: number, limit: number): { key: Bytes; id: number; dueAtMs: number }[] {
    if (this.due === 0) return [];
    return [
      ...this.#expiries.due(timeMs, limit),
      ...this.#frozenExpiries.due(timeMs, limit),
      ...this.#window.due(timeMs, limit),
    ];
  }

  /** Returns the dirty records for a flush. Later changes belong to a new generation. */
  freeze(): CachedKey[] {
    const frozen = this.dirty;
    this.dirty = [];
    this.dirtyBytes = 0;
    this.dirtyElements = 0;
    if (frozen.length > 0) this.hasRows = true;
    this.#created.freeze();
    // Some expiries are left after a failed flush.
    for (let left = this.#frozenExpiries.pop(); left; left = this.#frozenExpiries.pop()) {
      this.#expiries.push(left);
    }
    this.#frozenExpiries = this.#expiries;
    this.#expiries = new ExpiryHeap<CachedKey>();
    return frozen;
  }

  /** Notes that a frozen record is durable in SQL. Call this once for each frozen record. */
  settle(record: CachedKey): void {
    if (record === NOTHING || this.isDead) return;
    record.rowId = record.id;
    if (record.superseded) {
      const newer = this.records.get(record.key);
      assert(newer !== undefined, "what supersedes a record being flushed is kept");
      newer.rowId = record.id;
    } else if (record.id === 0) {
      this.drop(record);
    }
  }

  /** Notes that the rows in SQL were replaced. `stored` of them expire or have elements that do. */
  resetExpiries(stored: number): void {
    this.#window.reset(stored === 0);
  }

  /** Ends a flush after all its records were settled. */
  settled(): void {
    this.#created.settled();
    this.#frozenExpiries = new ExpiryHeap<CachedKey>();
  }

  /** Removes a clean record from memory. */
  drop(record: CachedKey): void {
    this.records.delete(record.key);
    const { use } = this.#ledger;
    if (use.isKept && record.id !== 0) {
      use.keep(record.key, Math.abs(record.usedAtS), record.uses);
    }
    if (record.id !== 0) {
      this.resident -= 1;
      this.#names.add(record.key);
    }
    const { collection } = record;
    if (collection !== undefined) this.#disown(collection);
    this.hold(-record.bytes);
  }

  /** Looks for a key that has no record. */
  #inSql<T>(key: Bytes, read: () => T | undefined): T | undefined {
    return this.resident === this.keys ? undefined : this.#names.lookUp(key, read);
  }

  #load(key: Bytes): CachedKey | undefined {
    this.#ledger.misses++;
    const row = this.#tables.find(this.slot, key);
    const record = row === undefined ? absent(key, 0, 0) : new CachedKey(
      key,
      row.type,
      row.type === "string" ? row.text : "",
      row.expireAtMs,
      row.version,
      row.details === undefined ? undefined : this.#stored(row.type, row.details, row.text),
      row.id,
      row.id,
      0,
    );
    const { use, nowS } = this.#ledger;
    record.usedAtS = nowS;
    if (use.isCounted && row !== undefined) {
      const known = use.recall(key, nowS);
      if (known !== undefined) record.uses = use.counted(known.uses, nowS - known.usedAtS);
    }
    this.records.set(key, record);
    this.hold(record.bytes);
    if (row === undefined) return undefined;
    this.resident += 1;
    if (row.details !== undefined) this.#own(record);
    return record;
  }

  #removeStored(key: Bytes): boolean {
    const row = this.#inSql(key, () => this.#tables.findId(this.slot, key));
    if (row === undefined) return false;
    this.keys -= 1;
    this.#created.remove(key, row.id, this.#ledger.keepsPlaces);
    this.#uncount(row);
    this.#purgeValue(row);
    this.#replace(undefined, absent(key, row.id, this.#ledger.generation));
    return true;
  }

  /** Replaces a record with a dirty one. */
  #replace(old: CachedKey | undefined, record: CachedKey): void {
    const ledger = this.#ledger;
    record.usedAtS = ledger.nowS;
    let dirtyBytes = record.bytes;
    let heldBytes = dirtyBytes;
    if (old !== undefined) {
      if (old.id !== 0) record.uses = old.uses;
      heldBytes -= old.bytes;
      // A clean record is not in a heap any more.
      if (old.heapIndex >= 0 && old.generation >= ledger.cleanBelow) this.#heapOf(old).remove(old);
    }
    if (old !== undefined && old.generation === ledger.generation) {
      dirtyBytes -= old.bytes;
      record.dirtyIndex = old.dirtyIndex;
      this.dirty[old.dirtyIndex] = record;
    } else {
      if (old !== undefined && old.generation >= ledger.cleanBelow) old.superseded = true;
      record.dirtyIndex = this.dirty.length;
      this.dirty.push(record);
      ledger.dirtyCount += 1;
    }
    this.#holdDirty(dirtyBytes);
    this.hold(heldBytes);
    if (record.id !== 0 && record.dueAtMs !== NO_EXPIRY) this.#expiries.push(record);
    this.records.set(record.key, record);
  }

  /** Removes a record that no flush has seen, as if the key had never existed. */
  #forget(record: CachedKey): void {
    if (record.heapIndex >= 0) this.#expiries.remove(record);
    this.dirty[record.dirtyIndex] = NOTHING;
    this.records.delete(record.key);
    this.#holdDirty(-record.bytes);
    this.hold(-record.bytes);
  }

  #heapOf(record: CachedKey): ExpiryHeap<CachedKey> {
    return record.generation === this.#ledger.generation ? this.#expiries : this.#frozenExpiries;
  }

  /** Adjusts the memory counted for the records, in bytes. */
  hold(bytes: number): void {
    this.heldBytes += bytes;
    this.#ledger.heldBytes += bytes;
  }

  /** Counts changed elements of a collection: their rows, and the bytes to write. */
  changeElements(rows: number, bytes: number): void {
    this.dirtyElements += rows;
    this.#ledger.dirtyCount += rows;
    this.#holdDirty(bytes);
  }

  /** The details of a stored key. Its collection is not read yet. */
  #stored(type: KeyType, details: StoredDetails, packed: Bytes): StoredDetails {
    if (details.owner === 0) return details;
    const { owner, encoding, size, nextExpiryMs } = details;
    const collection = this.#make(type).unload(
      owner,
      encoding,
      size,
      nextExpiryMs,
      packed,
    );
    collection.turns = details.turns ?? 0;
    collection.dataBytes = elementBytesOf(details);
    return { ...details, collection, dataBytes: collection.dataBytes } as CollectionDetails;
  }

  /** Assigns a key's collection, if any, to this keyspace. */
  #own(record: CachedKey): void {
    const { collection } = record;
    if (collection === undefined) return;
    collection.record = record;
    if (collection.keyspace === this) return;
    collection.keyspace = this;
    this.hold(collection.bytes);
  }

  #disown(collection: Collection): void {
    collection.keyspace = undefined;
    collection.record = undefined;
    this.hold(-collection.bytes);
  }

  /** Releases the collection of a deleted or overwritten key, unless the new details have it. */
  #giveUp(old: CachedKey, details: StoredDetails | undefined): void {
    const { collection } = old;
    if (collection === undefined) return;
    if (collection === (details as Partial<CollectionDetails> | undefined)?.collection) return;
    this.#disown(collection);
    collection.willChange();
    if (collection.elementCount > LAZY_ELEMENTS_MIN) this.#ledger.freedObjects++;
    if (collection.hasRows) {
      this.#ledger.purges.push({ type: collection.type, owner: collection.owner });
    }
    collection.release();
  }

  /** Marks the value of a key that is not in memory for deletion. */
  #purgeValue({ type, owner }: StoredId): void {
    if (owner !== 0) this.#ledger.purges.push({ type, owner });
  }

  #uncount({ expireAtMs, dueAtMs, dataBytes }: StoredId | CachedKey): void {
    this.dataBytes -= dataBytes;
    if (expireAtMs !== NO_EXPIRY) this.expiring -= 1;
    if (dueAtMs !== NO_EXPIRY) this.due -= 1;
  }

  #holdDirty(bytes: number): void {
    this.dirtyBytes += bytes;
    this.#ledger.dirtyBytes += bytes;
  }

  #isDirty(key: Bytes): boolean {
    const record = this.records.get(key);
    return record !== undefined && record.generation >= this.#ledger.cleanBelow;
  }
}

function absent(key: Bytes, rowId: number, generation: number): CachedKey {
  return new CachedKey(key, "string", "", NO_EXPIRY, 0, undefined, 0, rowId, generation);
}
