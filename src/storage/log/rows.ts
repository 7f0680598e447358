import { Buffer } from "node:buffer";
import { assert } from "../../base/assert.ts";
import type { Entry } from "../../raft/types.ts";
import { decodeEntries, encodeEntries, rowChecksum, type RowHeader } from "./codec.ts";
import type { SqlDatabase, SqlRow, SqlStatement, SqlValue } from "../sqlite/types.ts";
import { LogCorruptError } from "../errors.ts";

/** A verified and decoded row. */
export interface LogRow extends RowHeader {
  readonly entries: readonly Entry[];
  readonly dataBytes: number;
}

/** Encoded rows, ready to be written. */
export interface EncodedRows {
  readonly rows: readonly (readonly SqlValue[])[];
  /** The size of all data since the log began, including these rows, in bytes. */
  readonly endBytes: number;
}

/** A batch is split into rows of about this many bytes, to limit what one read loads. */
const ROW_BYTES_MAX = 1024 * 1024;
/** The maximum number of rows that one `deleteOldest` deletes. */
const DELETE_ROWS_MAX = 256;
/** The maximum size of the rows that one `deleteOldest` deletes after its first row. */
const DELETE_BYTES_MAX = 8 * 1024 * 1024;
const COLUMNS = "first, last, first_term, last_term, commit_index, end_bytes, checksum, data";

/** The log table, with one row for each batch of entries. Each row is verified when it is read. */
export class LogRows {
  readonly #path: string;
  readonly #salt: number;
  readonly #insert: SqlStatement;
  readonly #atOrBefore: SqlStatement;
  readonly #atOrAfter: SqlStatement;
  readonly #selectOldest: SqlStatement;
  readonly #deleteFrom: SqlStatement;
  readonly #deleteAll: SqlStatement;
  readonly #deleteOldest: SqlStatement;

  constructor(database: SqlDatabase, salt: number) {
    this.#path = database.path;
    this.#salt = salt;
    this.#insert = database.prepare(
      `INSERT INTO log(${COLUMNS}) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`,
    );
    const select = `SELECT ${COLUMNS} FROM log`;
    this.#atOrBefore = database.prepare(`${select} WHERE first <= ? ORDER BY first DESC LIMIT 1`);
    this.#atOrAfter = database.prepare(`${select} WHERE first >= ? ORDER BY first LIMIT 1`);
    const oldest = "SELECT first, last, end_bytes FROM log ORDER BY first";
    this.#selectOldest = database.prepare(`${oldest} LIMIT 1`);
    this.#deleteFrom = database.prepare("DELETE FROM log WHERE first >= ?");
    // Without a WHERE clause, SQLite frees whole pages instead of single rows.
    this.#deleteAll = database.prepare("DELETE FROM log");
    this.#deleteOldest = database.prepare(
      `DELETE FROM log WHERE first IN (SELECT first FROM (${oldest} LIMIT ${DELETE_ROWS_MAX}) ` +
        "WHERE last <= ? AND end_bytes <= ?)",
    );
  }

  /**
   * Encodes a batch as rows that follow the first `startBytes` bytes of the log. Returns the
   * parameters of `write` for each row, and the new end of the log. If `memory` is given, the rows
   * are encoded in it and overwrite those of the previous call.
   */
  encode(
    entries: readonly Entry[],
    startBytes: number,
    commit: number,
    memory?: RowMemory,
  ): EncodedRows {
    memory?.clear();
    const rows: SqlValue[][] = [];
    let endBytes = startBytes;
    let from = 0;
    for (const to of rowEnds(entries)) {
      const data = encodeEntries(entries, from, to, memory?.allocate);
      endBytes += data.length;
      const header: RowHeader = {
        first: entries[from].index,
        last: entries[to - 1].index,
        firstTerm: entries[from].term,
        lastTerm: entries[to - 1].term,
        commit,
        endBytes,
      };
      const { first, last, firstTerm, lastTerm } = header;
      const checksum = rowChecksum(this.#salt, header, data);
      rows.push([first, last, firstTerm, lastTerm, commit, endBytes, checksum, data]);
      from = to;
    }
    return { rows, endBytes };
  }

  /** Writes a row from `encode`. */
  write(row: readonly SqlValue[]): void {
    this.#insert.run(...row);
  }

  /** The last row that begins at or before `index`. Undefined when there is none. */
  atOrBefore(index: number): LogRow | undefined {
    const row = this.#atOrBefore.get(index);
    return row && this.#verifyAndDecode(row);
  }

  /** The row with the entry `index`. Throws LogCorruptError when there is none. */
  rowContaining(index: number): LogRow {
    const row = this.atOrBefore(index);
    if (row !== undefined && row.last >= index) return row;
    // The missing entries are those between the previous row and the next one.
    const nextRow = this.#atOrAfter.get(index);
    const end = nextRow === undefined ? "the end" : String(Number(nextRow.first) - 1);
    const start = row === undefined ? index : row.last + 1;
    throw new LogCorruptError(this.#path, `entries ${start}..${end}`, "they are missing");
  }

  /** Deletes the rows that begin at or after `index`. */
  deleteFrom(index: number): void {
    if (index === 0) this.#deleteAll.run();
    else this.#deleteFrom.run(index);
  }

  /** Whether a row ends at or before `index`. */
  hasUpTo(index: number): boolean {
    return Number(this.#selectOldest.get()?.last ?? Infinity) <= index;
  }

  /** Deletes a limited number of the oldest rows that end at or before `index`. */
  deleteOldest(index: number): void {
    const oldestEndBytes = Number(this.#selectOldest.get()?.end_bytes ?? 0);
    this.#deleteOldest.run(index, oldestEndBytes + DELETE_BYTES_MAX);
  }

  #verifyAndDecode(row: SqlRow): LogRow {
    const header: RowHeader = {
      first: Number(row.first),
      last: Number(row.last),
      firstTerm: Number(row.first_term),
      lastTerm: Number(row.last_term),
      commit: Number(row.commit_index),
      endBytes: Number(row.end_bytes),
    };
    const { data } = row;
    if (
      !(data instanceof Uint8Array) || rowChecksum(this.#salt, header, data) !== row.checksum
    ) this.#throwCorrupt(header, "the checksum does not match");
    try {
      return { ...header, entries: decodeEntries(data, header), dataBytes: data.length };
    } catch (error) {
      if (error instanceof RangeError) this.#throwCorrupt(header, error.message);
      throw error;
    }
  }

  #throwCorrupt(header: RowHeader, problem: string): never {
    throw new LogCorruptError(this.#path, `entries ${header.first}..${header.last}`, problem);
  }
}

/** The end of each row of a batch. A row has whole entries and about ROW_BYTES_MAX bytes. */
function rowEnds(entries: readonly Entry[]): number[] {
  const ends: number[] = [];
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) {
    if (i > 0 && bytes + entries[i].data.length > ROW_BYTES_MAX) {
      ends.push(i);
      bytes = 0;
    }
    bytes += entries[i].data.length;
    if (i === 0) continue;
    assert(entries[i].term >= entries[i - 1].term, "terms never go back in the log");
  }
  ends.push(entries.length);
  return ends;
}

/** A bump allocator for the encoded rows of one append. The next append reuses its buffer. */
export class RowMemory {
  readonly buffer: ArrayBufferLike;
  #usedBytes = 0;

  constructor(buffer: ArrayBufferLike) {
    this.buffer = buffer;
  }

  /** Releases everything that `allocate` has returned. */
  clear(): void {
    this.#usedBytes = 0;
  }

  /** Returns `bytes` of this memory, or new memory if too little is left. */
  readonly allocate = (bytes: number): Uint8Array => {
    const start = this.#usedBytes;
    if (start + bytes > this.buffer.byteLength) return Buffer.allocUnsafeSlow(bytes);
    this.#usedBytes += bytes;
    return new Uint8Array(this.buffer, start, bytes);
  };
}
