import type { Bytes } from "../../base/bytes.ts";
import type { Collection } from "../collections/collection.ts";
import {
  type KeyRecord,
  NO_EXPIRY,
  PREFETCH_MAX,
  type StringEncoding,
} from "../redis_operations.ts";
import type { CachedString } from "../strings/long_string.ts";
import { type KeyType } from "../types.ts";
import type { StoredDetails } from "../flush/details.ts";
import { elementBytesOf, KEY_BYTES } from "./data_bytes.ts";
import { USES_OF_NEW_KEY } from "./key_use.ts";

/**
 * The memory of a key in bytes, without its name and value: the record, two string headers, the
 * Map's entry, and a tenth for unused heap. Measured as RSS on Bun.
 */
export const RECORD_OVERHEAD_BYTES = 320;

/** Reading a collection of this size takes milliseconds, so it stays in memory during use … */
const LARGE_BYTES = 1024 * 1024;
/** … that is, until this many seconds after its last use. */
const LARGE_IDLE_S = 4;

/** The collection's data in the key's row, as of the record's generation. */
export interface CollectionDetails extends StoredDetails {
  readonly collection: Collection;
  owner: number;
  size: number;
  encoding: Bytes;
  nextExpiryMs: number;
  turns: number;
  dataBytes: number;
  /** The packed elements as of the record's generation, if they changed before a flush wrote them. */
  packed?: Bytes;
}

/** The details of strings with an encoding that does not follow from their value. */
const STRING_DETAILS: Readonly<Record<StringEncoding, StoredDetails>> = {
  raw: { encoding: "raw", owner: 0, size: 0, nextExpiryMs: NO_EXPIRY },
  embstr: { encoding: "embstr", owner: 0, size: 0, nextExpiryMs: NO_EXPIRY },
};

export function stringDetails(encoding: StringEncoding | undefined): StoredDetails | undefined {
  return encoding === undefined ? undefined : STRING_DETAILS[encoding];
}

/** The present details of a collection. */
export function detailsOf(collection: Collection): CollectionDetails {
  const { owner, encoding, elementCount, nextExpiryMs, turns, dataBytes } = collection;
  return { collection, owner, encoding, size: elementCount, nextExpiryMs, turns, dataBytes };
}

/**
 * A key in memory. The KeyRecord fields of a string never change. Those of a collection may change
 * until the record is flushed. The other fields are for the working set.
 *
 * A record with an `id` of 0 means that the key does not exist: it is a deletion that is not
 * flushed yet, or the result of a lookup that found nothing.
 */
export class CachedKey implements KeyRecord {
  readonly key: Bytes;
  readonly type: KeyType;
  /** The value of a string, unless it is long. */
  readonly text: Bytes;
  readonly expireAtMs: number;
  version: number;
  /** Undefined for most strings. CollectionDetails for a collection. */
  readonly details: StoredDetails | undefined;
  /** The number of the key among those created in the slot. 0 when the key does not exist. */
  readonly id: number;
  /** The id of this key's row in SQL after the last completed flush. 0 when there is none. */
  rowId: number;
  /** The generation of changes that the record belongs to. 0 when it was read from SQL. */
  readonly generation: number;
  /** The record's index in the dirty list of its generation. */
  dirtyIndex = 0;
  /** The record's index in an ExpiryHeap, or -1. */
  heapIndex = -1;
  /** The time of the last use, by Ledger's clock. Negative if the clock hand has passed since. */
  usedAtS = 1;
  /** Redis's logarithmic counter of uses, if KeyUse counts them. */
  uses = USES_OF_NEW_KEY;
  /** Whether a newer record replaced this one while it was being flushed. */
  superseded = false;

  constructor(
    key: Bytes,
    type: KeyType,
    text: Bytes,
    expireAtMs: number,
    version: number,
    details: StoredDetails | undefined,
    id: number,
    rowId: number,
    generation: number,
  ) {
    this.key = key;
    this.type = type;
    this.text = text;
    this.expireAtMs = expireAtMs;
    this.version = version;
    this.details = details;
    this.id = id;
    this.rowId = rowId;
    this.generation = generation;
  }

  get value(): Bytes {
    return this.details === undefined ? this.text : this.long?.value ?? this.text;
  }

  get long(): CachedString | undefined {
    if (this.type !== "string") return undefined;
    return this.collection as unknown as CachedString | undefined;
  }

  get encoding(): Bytes | undefined {
    return this.details?.encoding;
  }

  get size(): number {
    return this.details === undefined || this.type === "string" ? 0 : this.details.size;
  }

  /** The earliest expiry of the key and its elements. */
  get dueAtMs(): number {
    const { expireAtMs, details } = this;
    return details === undefined || details.nextExpiryMs > expireAtMs
      ? expireAtMs
      : details.nextExpiryMs;
  }

  get collection(): Collection | undefined {
    return this.details === undefined
      ? undefined
      : (this.details as Partial<CollectionDetails>).collection;
  }

  /** The value in the row of the key: that of a string, or packed elements. */
  get stored(): Bytes {
    const { collection } = this;
    return collection === undefined
      ? this.text
      : collection.valueIn(this.details as CollectionDetails);
  }

  /**
   * Whether the collection is in use and too large to be dropped and read again. Such collections
   * may exceed the cache only by as much as can be read in LARGE_IDLE_S seconds.
   */
  isKept(nowS: number): boolean {
    const { collection } = this;
    // A long string is read faster than elements are: too much of it would fit in that time.
    if (collection === undefined || collection.isSparse || this.type === "string") return false;
    if (collection.bytes < LARGE_BYTES) return false;
    return nowS - Math.abs(this.usedAtS) < LARGE_IDLE_S;
  }

  /** The size of the key with its elements, as maxmemory counts it. */
  get dataBytes(): number {
    const { key, text, details } = this;
    const bytes = KEY_BYTES + key.length + text.length;
    return details === undefined ? bytes : bytes + elementBytesOf(details);
  }

  /** The approximate memory of the record in bytes, without its collection. */
  get bytes(): number {
    return RECORD_OVERHEAD_BYTES + this.key.length + this.text.length;
  }
}

/** The sum of what `prefetchRecords` has read. It is kept so that no compiler removes the reads. */
const prefetched = { sum: 0 };

/**
 * Fetches the memory of records and their strings, from an index on and at most PREFETCH_MAX. Each
 * pass is a loop of independent loads, so the processor waits for many of them at once.
 */
export function prefetchRecords(
  records: readonly (CachedKey | undefined)[],
  from: number,
  to = Math.min(records.length, from + PREFETCH_MAX),
): void {
  let sum = 0;
  for (let at = from; at < to; at++) sum += records[at]?.usedAtS ?? 0;
  let hasDetails = false;
  for (let at = from; at < to; at++) {
    const record = records[at];
    if (record === undefined) continue;
    sum += record.bytes;
    hasDetails ||= record.details !== undefined;
  }
  if (hasDetails) sum += prefetchCollections(records, from, to);
  for (let at = from; at < to; at++) {
    const record = records[at];
    if (record !== undefined && record.text !== "") sum += record.text.charCodeAt(0);
  }
  prefetched.sum = sum;
}

/** The same for the collections of records. Returns the sum of what it has read. */
function prefetchCollections(
  records: readonly (CachedKey | undefined)[],
  from: number,
  to: number,
): number {
  let sum = 0;
  for (let at = from; at < to; at++) sum += records[at]?.details?.size ?? 0;
  for (let at = from; at < to; at++) sum += records[at]?.collection?.bytes ?? 0;
  for (let at = from; at < to; at++) sum += records[at]?.collection?.elementCount ?? 0;
  for (let at = from; at < to; at++) sum += records[at]?.collection?.unread?.length ?? 0;
  for (let at = from; at < to; at++) sum += records[at]?.collection?.unread?.charCodeAt(0) ?? 0;
  return sum;
}
