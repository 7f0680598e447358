import type { Bytes } from "../../base/bytes.ts";
import { type CacheRecord, TREE } from "../cache/record.ts";
import type { StateTables } from "../flush/tables.ts";
import type { ScannedKey, ScanPage } from "../redis_operations.ts";
import type { IdRange, KeyType, Page, PageRequest, SearchRequest } from "../types.ts";
import { type CachedKeys, type CreatedKeys, scannedKey } from "./created_keys.ts";
import { byteLimitAt, isGroupFull, SCAN_BYTES } from "../groups.ts";
import type { KeyspaceContext } from "./keyspace.ts";

/** The number of rows per read after many rows turned out to be deleted. */
const ROWS_PER_LATER_READ = 256;
/** The maximum number of rows in one read. */
const ROWS_MAX = 2048;

/** How a listing treats the rows of keys that were deleted since the last flush. */
export type Gaps = "skipped" | "listed";

/** A key's type, with the bytes of a string or the number of elements. */
export interface KeySize {
  readonly type: KeyType;
  readonly size: number;
}

function sizeOf(record: CacheRecord): KeySize {
  const { type } = record;
  return { type, size: record.has(TREE) ? record.size : record.valueBytes };
}

/**
 * The keys of one database's storage slot, by id. Keys with ids above `storedLastId` are only in
 * memory, and the others have rows in SQL. Records in memory override the rows: if the record of a
 * row's name has another id, the row's key was deleted, and the row is skipped (a _gap_).
 */
export class KeyPages {
  readonly #context: KeyspaceContext;
  readonly #tables: StateTables;
  readonly #slot: number;
  readonly #cachedKeys: CachedKeys;
  readonly #created: CreatedKeys;

  constructor(context: KeyspaceContext, keys: CachedKeys) {
    this.#context = context;
    this.#tables = context.tables;
    this.#slot = keys.slot;
    this.#cachedKeys = keys;
    this.#created = keys.created;
  }

  /** A page ends when its names reach this size, regardless of where the reads of rows end. */
  get #bytesMax(): number {
    return byteLimitAt(this.#context.stateVersion, SCAN_BYTES);
  }

  /** A page from the newest key to the oldest. */
  newestFirst({ before, count, gapsMax }: PageRequest): Page<ScannedKey> {
    const { lastId, storedLastId } = this.#created;
    const found: ScannedKey[] = [];
    let bytesLeft = this.#bytesMax;
    let next = 0;
    for (let id = Math.min(before - 1, lastId); id > storedLastId; id--) {
      const record = this.#created.at(id);
      if (record === undefined) continue;
      if (found.length === count || bytesLeft <= 0) return { next, found };
      found.push(scannedKey(record));
      bytesLeft -= record.nameLength;
      next = id;
    }
    let gaps = 0;
    let limit = Math.min(count - found.length + 1, ROWS_MAX);
    for (let end = Math.min(before, storedLastId + 1);;) {
      const rows = this.#tables.descendingScan.page(this.#slot, end, limit);
      for (const row of rows) {
        const record = this.#cachedKeys.peek(row.key);
        if (record !== undefined && record.id !== row.id) {
          if (++gaps >= gapsMax) return { next: row.id, found };
          continue;
        }
        if (found.length === count || bytesLeft <= 0) return { next, found };
        const { type, expireAtMs } = record ?? row;
        found.push({ key: row.key, type, expireAtMs });
        bytesLeft -= row.key.length;
        next = row.id;
      }
      if (!isGroupFull(rows, limit)) return { next: 0, found };
      end = rows[rows.length - 1].id;
      limit = Math.min(Math.max(count - found.length + 1, ROWS_PER_LATER_READ), ROWS_MAX);
    }
  }

  /**
   * The ids of up to `count` existing keys of a range, descending. Equal on all nodes, unless gaps
   * are `listed` as well, which bounds the work.
   */
  ids({ before, from, count }: IdRange, gaps: Gaps = "skipped"): number[] {
    const created = this.#created;
    const { lastId, storedLastId } = created;
    const found: number[] = [];
    for (let id = Math.min(before - 1, lastId); id > storedLastId && id >= from; id--) {
      if (created.at(id) === undefined) continue;
      found.push(id);
      if (found.length === count) return found;
    }
    let limit = count - found.length;
    for (let end = Math.min(before, storedLastId + 1); end > from; limit = ROWS_MAX) {
      const stored = this.#tables.ids(this.#slot, { before: end, from, count: limit });
      for (const id of stored) {
        if (gaps === "skipped" && created.isDeleted(id)) continue;
        found.push(id);
        if (found.length === count) return found;
      }
      end = stored.length === limit ? stored[limit - 1] : from;
    }
    return found;
  }

  /** See RedisOperations.search. */
  search(request: IdRange & SearchRequest): Page<ScannedKey> {
    const { before, from, part, count } = request;
    const { lastId, storedLastId } = this.#created;
    const found: ScannedKey[] = [];
    let bytesLeft = this.#bytesMax;
    for (let id = Math.min(before - 1, lastId); id > storedLastId && id >= from; id--) {
      const record = this.#created.at(id);
      if (record === undefined || !record.name.includes(part)) continue;
      bytesLeft -= record.nameLength;
      found.push(scannedKey(record));
      if (found.length === count || bytesLeft <= 0) return { next: id, found };
    }
    const limit = Math.min(count, ROWS_MAX);
    for (let end = Math.min(before, storedLastId + 1); end > from;) {
      const rows = this.#tables.search(this.#slot, { ...request, before: end, count: limit });
      for (const row of rows) {
        const record = this.#cachedKeys.peek(row.key);
        if (record !== undefined && record.id !== row.id) continue;
        found.push(record === undefined ? row : scannedKey(record));
        bytesLeft -= row.key.length;
        if (found.length === count || bytesLeft <= 0) return { next: row.id, found };
      }
      end = isGroupFull(rows, limit) ? rows[rows.length - 1].id : from;
    }
    return { next: from > 1 ? from : 0, found };
  }

  /** Call this after a flush has changed the rows. */
  onFlushCommitted(): void {
    this.#tables.descendingScan.clear();
  }

  /** The types and sizes of up to `limit` keys, the newest first. */
  *sizes(limit: number): Generator<KeySize> {
    const { lastId, storedLastId } = this.#created;
    let keysLeft = limit;
    for (let id = lastId; id > storedLastId && keysLeft > 0; id--) {
      const record = this.#created.at(id);
      if (record === undefined) continue;
      yield sizeOf(record);
      keysLeft--;
    }
    for (let before = storedLastId + 1; keysLeft > 0;) {
      const count = Math.min(keysLeft, ROWS_PER_LATER_READ);
      const rows = this.#tables.samples.page(this.#slot, before, count);
      for (const row of rows) {
        const record = this.#cachedKeys.peek(row.key);
        if (record !== undefined && record.id !== row.id) continue;
        yield record === undefined ? row : sizeOf(record);
        keysLeft--;
      }
      if (rows.length === 0) return;
      before = rows[rows.length - 1].id;
    }
  }

  /**
   * Up to `limit` keys with an id above `after`, ascending. The returned cursor is the `after` of
   * the next page, or 0 at the end. It checks at most `limit` ids, so a page may have few keys.
   */
  oldestFirst(after: number, limit: number): ScanPage {
    const { lastId, storedLastId } = this.#created;
    const keys: Bytes[] = [];
    let keysLeft = limit;
    let checkedId = after;
    let bytesLeft = this.#bytesMax;
    while (checkedId < storedLastId) {
      const rows = this.#tables.page(this.#slot, checkedId, storedLastId, keysLeft);
      checkedId = isGroupFull(rows, keysLeft) ? rows[rows.length - 1].id : storedLastId;
      for (const { id, key } of rows) {
        const record = this.#cachedKeys.peek(key);
        if (record === undefined || record.id === id) keys.push(key);
        if (--keysLeft === 0 || (bytesLeft -= key.length) <= 0) return { cursor: id, keys };
      }
    }
    const last = Math.min(lastId, checkedId + keysLeft);
    for (let id = checkedId + 1; id <= last; id++) {
      const key = this.#created.at(id)?.name;
      if (key === undefined) continue;
      keys.push(key);
      bytesLeft -= key.length;
      if (bytesLeft <= 0) return { cursor: id, keys };
    }
    return { cursor: last >= lastId ? 0 : last, keys };
  }
}
