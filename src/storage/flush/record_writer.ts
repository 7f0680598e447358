import { assert } from "../../base/assert.ts";
import { freeMemory } from "../../base/bytes.ts";
import { recordsOf } from "../cache/batch.ts";
import { ABSENT, type CacheRecord, HEADER_BYTES, PAGE, STORED, TREE } from "../cache/record.ts";
import { CheckedTable } from "../checksums/checked_table.ts";
import { keyChecksum, keyHead } from "../checksums/checksum.ts";
import { ROW_ID, SLOT_COUNT, SLOT_STRIDE } from "../row_ids.ts";
import { bytesToSql, isText, TEXT_LENGTH_MAX } from "../sqlite/bytes.ts";
import { timeToSql } from "../sqlite/time.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";
import { detailsToSql } from "./details.ts";

/** Batches are collected up to this size, and then sorted and written together. */
const SORTED_BYTES_MAX = 1024 * 1024;
const KEY_ROW = `keys VALUES (${ROW_ID}, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`;

/**
 * Writes batches of records to the tables `keys` and `page`, within the caller's transaction. Rows
 * are written in the order of their ids, which is several times as fast as a random order.
 */
export class RecordWriter {
  readonly #insert: SqlStatement;
  readonly #replace: SqlStatement;
  readonly #update: SqlStatement;
  /** Like `#update`, for a string without expiry: the most frequent case, with few parameters. */
  readonly #updateSimpleString: SqlStatement;
  readonly #delete: SqlStatement;
  readonly #putPage: SqlStatement;
  readonly #deletePage: SqlStatement;
  readonly #pages: CheckedTable;
  readonly #onProgress: () => void;
  #batches: ArrayBuffer[] = [];
  #bytes = 0;

  /** `onProgress` is called after each row. */
  constructor(sql: SqlDatabase, onProgress: () => void = () => {}) {
    this.#onProgress = onProgress;
    this.#pages = new CheckedTable(sql, "page");
    // Try OR IGNORE first, because OR REPLACE needs a statement journal and takes 50% longer.
    this.#insert = sql.prepare(`INSERT OR IGNORE INTO ${KEY_ROW}`);
    this.#replace = sql.prepare(`INSERT OR REPLACE INTO ${KEY_ROW}`);
    this.#update = sql.prepare(
      "UPDATE keys SET type = ?, version = ?, expire_at_ms = ?, value = ?, due_at_ms = ?, " +
        `owner = ?, details = ?, checksum = ? WHERE id = ${ROW_ID}`,
    );
    this.#updateSimpleString = sql.prepare(
      "UPDATE keys SET type = 'string', version = ?, expire_at_ms = NULL, value = ?, " +
        `due_at_ms = NULL, owner = NULL, details = NULL, checksum = ? WHERE id = ${ROW_ID}`,
    );
    this.#delete = sql.prepare("DELETE FROM keys WHERE slot = ? AND key = ?");
    this.#putPage = sql.prepare(
      "INSERT INTO page VALUES (?, ?, ?, ?) " +
        "ON CONFLICT DO UPDATE SET data = excluded.data, checksum = excluded.checksum",
    );
    this.#deletePage = sql.prepare("DELETE FROM page WHERE id = ?");
  }

  /** Takes ownership of a batch. Writes it now or at `finish`, and then frees its memory. */
  add(batch: ArrayBuffer): void {
    this.#batches.push(batch);
    this.#bytes += batch.byteLength;
    if (this.#bytes >= SORTED_BYTES_MAX) this.finish();
  }

  /** Writes all batches. */
  finish(): void {
    const batches = this.#batches;
    this.clear();
    const records = batches.flatMap(recordsOf).sort((a, b) => a.id - b.id);
    for (const record of records) {
      if (record.has(PAGE)) this.#writePage(record);
      else this.#writeKey(record);
      this.#onProgress();
    }
    for (const batch of batches) freeMemory(new Uint8Array(batch));
  }

  /** Discards the batches that are not written yet. */
  clear(): void {
    this.#batches = [];
    this.#bytes = 0;
  }

  #writePage(page: CacheRecord): void {
    if (page.has(ABSENT)) {
      this.#deletePage.run(page.id);
      return;
    }
    const row = [page.id, page.pageOwner, blobOf(page)];
    this.#putPage.run(...row, this.#pages.checksumOf(row));
  }

  #writeKey(record: CacheRecord): void {
    const slot = record.space % SLOT_COUNT;
    if (record.has(ABSENT)) return void this.#delete.run(slot, nameOf(record));
    assert(record.id > 0 && record.id < SLOT_STRIDE, "ids of a slot stay within its range");
    const { id, type, version, expireAtMs } = record;
    const isTree = record.has(TREE);
    const text = isTree || record.valueLength > TEXT_LENGTH_MAX ? undefined : record.text;
    const value = text !== undefined && isText(text) ? text : blobOf(record);
    const expiry = timeToSql(expireAtMs);
    const due = timeToSql(record.dueAtMs);
    const owner = isTree ? record.owner : null;
    const details = detailsToSql(record);
    const key = nameOf(record);
    const head = keyHead(slot, id, key, type, expiry, due);
    const checksum = keyChecksum(head, version, value, owner, details);
    if (record.has(STORED)) {
      const updated = details === null && expiry === null
        ? this.#updateSimpleString.run(version, value, checksum, slot, id)
        : this.#update.run(type, version, expiry, value, due, owner, details, checksum, slot, id);
      if (updated === 1) return;
    }
    // The first two values make the row id (ROW_ID). The others are the further columns.
    const row = [slot, id, slot, key, type, version, expiry, value, due, owner, details, checksum];
    // A key that was deleted and created again replaces its old row by name.
    if (this.#insert.run(...row) === 0) this.#replace.run(...row);
  }
}

/** The key's name as an SQL value. A long name is a view of the record, not a copy. */
function nameOf(record: CacheRecord): string | Uint8Array {
  const { segment, at, nameLength } = record;
  if (nameLength <= TEXT_LENGTH_MAX) return bytesToSql(record.name);
  return new Uint8Array(segment.buffer, at + HEADER_BYTES, nameLength);
}

function blobOf({ segment, valueAt, valueLength }: CacheRecord): Uint8Array {
  return new Uint8Array(segment.buffer, valueAt, valueLength);
}
