import type { Bytes } from "../../base/bytes.ts";
import { type CheckedTable, HEAD_COLUMNS } from "../checksums/checked_table.ts";
import type { CacheMisses } from "../misses/cache_misses.ts";
import { rowsFrom } from "../misses/types.ts";
import { ROW_ID, SLOT_STRIDE } from "../row_ids.ts";
import { bytesToSql, takeFromSql } from "../sqlite/bytes.ts";
import { timeFromSql } from "../sqlite/time.ts";
import type { SqlRow } from "../sqlite/types.ts";
import { KEY_BYTES, type KeyType } from "../types.ts";
import { detailsFromSql } from "./details.ts";
import { KeyQuery, type KeySource, nameSeek } from "./key_query.ts";

/** A stored key that may be evicted. */
export interface StoredSample {
  readonly id: number;
  readonly key: Bytes;
  readonly version: number;
  readonly expireAtMs: number;
  /** The size of the key with its elements, as maxmemory counts it. */
  readonly dataBytes: number;
  readonly type: KeyType;
  /** The bytes of a string, or the number of elements. */
  readonly size: number;
}

const COLUMNS = ["version", "length(value) AS value_bytes", "owner", "details"];

/** Reads the columns that eviction needs, without the values. */
export class SampledRows {
  readonly #descendingQuery;
  readonly #selectByName;
  readonly #keys: CheckedTable;
  readonly #misses: CacheMisses;

  constructor(source: KeySource, keys: CheckedTable, misses: CacheMisses) {
    this.#misses = misses;
    this.#keys = keys;
    this.#descendingQuery = new KeyQuery(
      source,
      `WHERE rowid > ${ROW_ID} AND rowid < ${ROW_ID} ORDER BY rowid DESC LIMIT +?`,
      COLUMNS,
    );
    this.#selectByName = source.sql.prepare(
      `SELECT ${HEAD_COLUMNS}, ${COLUMNS.join(", ")} FROM keys WHERE slot = ? AND key = ?`,
    );
  }

  /** A group of up to `limit` keys with an id below `before`, descending. */
  page(slot: number, before: number, limit: number): StoredSample[] {
    // Each ROW_ID takes a slot and an id. A negative count prefetches backwards.
    const id = Math.min(before, SLOT_STRIDE - 1);
    return this.#misses
      .read(
        rowsFrom(slot, id, -this.#descendingQuery.prefetchCount(limit)),
        () => this.#descendingQuery.group(slot, 0, slot, id, limit),
      )
      .map((row) => sampleOf(this.#keys.verifyHead(row)));
  }

  find(slot: number, key: Bytes): StoredSample | undefined {
    const name = bytesToSql(key);
    const row = this.#misses.read(nameSeek(slot, name), () => this.#selectByName.get(slot, name));
    return row && sampleOf(this.#keys.verifyHead(row));
  }
}

function sampleOf(row: SqlRow): StoredSample {
  const key = takeFromSql(row.key);
  const details = row.owner === null ? undefined : detailsFromSql(row);
  const valueBytes = details?.elementBytes ?? Number(row.value_bytes);
  return {
    id: Number(row.id),
    key,
    version: Number(row.version),
    expireAtMs: timeFromSql(row.expire_at_ms),
    dataBytes: KEY_BYTES + key.length + valueBytes,
    type: row.type as KeyType,
    size: details?.size ?? valueBytes,
  };
}
