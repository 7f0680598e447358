import type { Bytes } from "../../base/bytes.ts";
import type { CacheRecord } from "../cache/record.ts";
import type { ScannedKey } from "../redis_operations.ts";

/**
 * The ids of the keys in one database's storage slot, which are their positions in SCAN. It assigns
 * ids to new keys, and finds the keys that are not in SQL yet by their ids.
 */
export class CreatedKeys {
  /** The highest assigned id. */
  lastId: number;
  /** Rows with ids up to this one are durable in SQL. */
  storedLastId: number;
  /** `lastId` when the latest flush began. It becomes `storedLastId` when that flush commits. */
  #frozenLastId: number;
  /** The hashes of the keys with ids above `storedLastId`, in order. */
  #hashes: number[] = [];
  /** The ids of the keys that the current log entry has deleted. */
  readonly #reservedIds = new Map<Bytes, number>();
  /** The ids of the keys deleted since the latest flush began, which may still have rows. */
  #deletedIds = new Set<number>();
  /** The ids of the keys deleted before that flush began, until the flush commits. */
  #frozenDeletedIds = new Set<number>();
  readonly #find: (hash: number, id: number) => CacheRecord | undefined;

  /** `find` returns the existing key with a hash and an id. */
  constructor(lastId: number, find: (hash: number, id: number) => CacheRecord | undefined) {
    this.lastId = this.storedLastId = this.#frozenLastId = lastId;
    this.#find = find;
  }

  /** The key with this id, which must be above `storedLastId`. Undefined if it was deleted. */
  at(id: number): CacheRecord | undefined {
    return this.#find(this.#hashes[id - this.storedLastId - 1], id);
  }

  /**
   * Assigns an id to a new key: the next id, or the key's old id if the same log entry deleted the
   * key. Clients never saw such a key missing, so it keeps its position in SCAN.
   */
  add(name: Bytes, hash: number): number {
    const id = this.#reservedIds.size === 0 ? undefined : this.#reservedIds.get(name);
    if (id !== undefined) {
      this.#deletedIds.delete(id);
      return id;
    }
    this.#hashes.push(hash);
    return ++this.lastId;
  }

  /** Notes a deleted key. */
  remove(id: number): void {
    if (id <= this.#frozenLastId) this.#deletedIds.add(id);
  }

  /** Whether the key of the row with this id was deleted. */
  isDeleted(id: number): boolean {
    return this.#deletedIds.has(id) || this.#frozenDeletedIds.has(id);
  }

  /** Lets a deleted key keep its id if the same entry creates it again. */
  reserveId(name: Bytes, id: number): void {
    this.#reservedIds.set(name, id);
  }

  /** Called when an entry was applied. */
  endEntry(): void {
    if (this.#reservedIds.size > 0) this.#reservedIds.clear();
  }

  /** Called when a flush begins. */
  freeze(): void {
    this.#frozenLastId = this.lastId;
    // Some ids are left after a failed flush.
    for (const id of this.#frozenDeletedIds) this.#deletedIds.add(id);
    [this.#frozenDeletedIds, this.#deletedIds] = [this.#deletedIds, new Set()];
  }

  /** Called when the flush is committed. */
  onFlushCommitted(): void {
    this.#hashes = this.#hashes.slice(this.#frozenLastId - this.storedLastId);
    this.storedLastId = this.#frozenLastId;
    this.#frozenDeletedIds.clear();
  }
}

/** The keys of a storage slot in memory. They override its rows in SQL. */
export interface CachedKeys {
  readonly slot: number;
  readonly created: CreatedKeys;
  /** The cached record of a name, without SQL. A deleted key's record has the id 0. */
  peek(name: Bytes): CacheRecord | undefined;
}

export function scannedKey({ name, type, expireAtMs }: CacheRecord): ScannedKey {
  return { key: name, type, expireAtMs };
}
