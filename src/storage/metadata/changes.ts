import { Buffer } from "node:buffer";
import { asBuffer, freeMemory, sliceBytes } from "../../base/bytes.ts";
import { CheckedTable } from "../checksums/checked_table.ts";
import { firstGroup } from "../groups.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";
import {
  type Change,
  type ChangeKind,
  ChangeRecorder,
  decodeChanges,
  type EntryChanges,
  REUSED_BUFFER_BYTES,
} from "./change_recorder.ts";
import { BYTES_PER_WRITE, ROWS_PER_WRITE, type SideTable } from "./side_table.ts";

export type { Change, ChangeKind, EntryChanges };

/** A row that is not written yet. Its data are the bytes [from, to) of a chunk. */
interface Row {
  readonly index: number;
  readonly timeMs: number;
  readonly chunk: Buffer;
  readonly from: number;
  readonly to: number;
  /** The size of all rows ever written up to and including this one, in bytes. */
  readonly endBytes: number;
}

/**
 * Unflushed rows are kept in buffers of this size, which are freed as soon as they are written. As
 * strings, the rows would stay in memory until the next full garbage collection.
 */
const CHUNK_BYTES = 32 * 1024;

const TABLES = `
CREATE TABLE IF NOT EXISTS changes(
  log_index INTEGER PRIMARY KEY,
  log_time_ms INTEGER NOT NULL,
  end_bytes INTEGER NOT NULL,
  data BLOB NOT NULL,
  checksum INTEGER
);
CREATE TABLE IF NOT EXISTS changes_trimmed(
  id INTEGER PRIMARY KEY CHECK (id = 1),
  log_index INTEGER NOT NULL,
  checksum INTEGER
);
`;
/** The estimated size of a row without its data, in bytes. */
const ROW_BYTES = 32;
const ROWS_PER_READ = 64;
const READ_BYTES = 128 * 1024;
/** Reading rows takes up to this many times their size. */
const DECODING_FACTOR = 4;

/**
 * The changes of the latest log entries, about `bytesMax` bytes, for the change feed. They are part
 * of the replicated state and its snapshots, so every node has the same changes, regardless of what
 * readers have read.
 */
export class ChangesTable implements SideTable {
  readonly recorder = new ChangeRecorder();
  /** Called when there are new changes to read. */
  onEntry: (() => void) | undefined;
  /** Whether a client of this node waits for changes. */
  hasReaders = false;
  readonly recent: RecentChanges = new RecentChanges();
  /** A larger entry is dropped at its flush, because writing its row takes four times its size. */
  entryBytesMax = Infinity;
  readonly #bytesMax: number;
  /** The current flush deletes the rows whose `endBytes` are at most this. */
  #trimToBytes = 0;
  /** The rows added since the last flush began. */
  #dirty: Row[] = [];
  /** The rows of the current flush, or of one that has failed. */
  #frozen: Row[] = [];
  /** The number of `#frozen` rows written in the open transaction. */
  #writtenRows = 0;
  /** Entries up to this index are durable in SQL. */
  #storedIndex = 0;
  #lastIndex = 0;
  /** The `endBytes` of the newest row. */
  #endBytes = 0;
  /** Readers get no changes up to this index. Their rows may still await deletion from SQL. */
  #trimmedIndex = 0;
  /** The value of `#trimmedIndex` to restore if the open transaction fails. */
  #rollbackTrimmedIndex = 0;
  /** Whether the open transaction has finished deleting old rows. */
  #isTrimDone = false;
  /** Rows up to this index are deleted from SQL, by the open transaction or an earlier one. */
  #deletedIndex = 0;
  #sql!: {
    readonly rows: CheckedTable;
    readonly oldest: SqlStatement;
    readonly trim: SqlStatement;
    readonly trimmed: CheckedTable;
  };

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Changes of entries up to this index are deleted. All later ones are kept. */
  get trimmedIndex(): number {
    return this.#trimmedIndex;
  }

  /** No entry after this index has changed a key or a database. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  get dirtyBytes(): number {
    return this.#dirty.length === 0 ? 0 : this.#endBytes - this.#dirty[0].endBytes;
  }

  /** Stores the changes recorded since the last call as those of this entry. */
  endEntry(index: number, timeMs: number): void {
    const data = this.recorder.take();
    if (data.length === 0) return;
    this.#lastIndex = index;
    this.#endBytes += data.length + ROW_BYTES;
    const last = this.#dirty.at(-1);
    const fits = last !== undefined && last.to + data.length <= last.chunk.length;
    const chunk = fits ? last.chunk : chunkFor(data);
    const from = fits ? last.to : 0;
    if (fits) chunk.set(data, from);
    this.#dirty.push({
      index,
      timeMs,
      chunk,
      from,
      to: from + data.length,
      endBytes: this.#endBytes,
    });
    this.onEntry?.();
  }

  /**
   * Some changes of the entries after `after`, oldest first. Empty when there are no more. `after`
   * must be at least `trimmedIndex`.
   */
  read(after: number): EntryChanges[] {
    const cached = this.recent.find(after);
    if (cached !== undefined) return cached;
    const rows = this.#rowsAfter(after);
    const bytes = rows.reduce((sum, { from, to }) => sum + to - from, 0);
    this.recorder.onAllocate(DECODING_FACTOR * bytes);
    const entries = rows.map(({ index, timeMs, chunk, from, to }) => ({
      index,
      timeMs,
      changes: decodeChanges(sliceBytes(chunk, from, to)),
    }));
    this.recent.add(after, entries, bytes);
    return entries;
  }

  #rowsAfter(after: number): Omit<Row, "endBytes">[] {
    if (after < this.#storedIndex) {
      const stored = this.#sql.rows
        .iterate("WHERE log_index > ? ORDER BY log_index LIMIT +?", after, ROWS_PER_READ);
      const rows = firstGroup(stored, ({ data }) => (data as Uint8Array).length, READ_BYTES)
        .filter((row) => Number(row.log_index) <= this.#storedIndex);
      if (rows.length > 0) {
        return rows.map((row) => {
          const chunk = asBuffer(row.data as Uint8Array);
          const index = Number(row.log_index);
          const timeMs = Number(row.log_time_ms);
          return { index, timeMs, chunk, from: 0, to: chunk.length };
        });
      }
    }
    for (const rows of [this.#frozen, this.#dirty]) {
      const start = firstAfter(rows, after);
      if (start === rows.length) continue;
      const next = rows.slice(start, start + ROWS_PER_READ);
      return firstGroup(next, ({ from, to }) => to - from, READ_BYTES);
    }
    return [];
  }

  /** Deletes the changes up to `index`, which state.db has reached. No flush may be in progress. */
  trimUpTo(index: number): void {
    this.#sql.trim.run(index);
    this.#sql.trimmed.put(1, index);
    this.#trimmedIndex = this.#rollbackTrimmedIndex = index;
  }

  // --- state.db --------------------------------------------------------------------------------

  load(sql: SqlDatabase, appliedIndex: number): void {
    sql.exec(TABLES);
    this.#sql = {
      rows: new CheckedTable(sql, "changes"),
      oldest: sql.prepare(
        "SELECT log_index, end_bytes FROM changes WHERE log_index > ? ORDER BY log_index LIMIT +?",
      ),
      trim: sql.prepare("DELETE FROM changes WHERE log_index <= ?"),
      trimmed: new CheckedTable(sql, "changes_trimmed"),
    };
    // A state.db without this table has no changes of the entries that it has applied.
    const [trimmed] = this.#sql.trimmed.select();
    if (trimmed === undefined) this.#sql.trimmed.put(1, appliedIndex);
    this.#trimmedIndex = Number(trimmed?.log_index ?? appliedIndex);
    this.#rollbackTrimmedIndex = this.#trimmedIndex;
    this.#deletedIndex = 0;
    const [last] = this.#sql.rows.select("ORDER BY log_index DESC LIMIT 1");
    this.#storedIndex = appliedIndex;
    this.#lastIndex = Number(last?.log_index ?? this.#trimmedIndex);
    this.#endBytes = Number(last?.end_bytes ?? 0);
    this.#dirty = [];
    this.#frozen = [];
    this.#writtenRows = 0;
    this.#isTrimDone = false;
    this.#trimToBytes = 0;
    this.recent.clear();
    this.recorder.take();
    this.onEntry?.();
  }

  freeze(): void {
    this.#frozen = this.#frozen.length === 0 ? this.#dirty : this.#frozen.concat(this.#dirty);
    this.#dirty = [];
    this.#writtenRows = 0;
    this.#isTrimDone = false;
    const last = this.#frozen.at(-1);
    const tooLarge = this.#frozen.findLast(({ from, to }) => to - from > this.entryBytesMax);
    if (last === undefined) return;
    const excessBytes = last.endBytes - this.#bytesMax;
    this.#trimToBytes = Math.max(this.#trimToBytes, excessBytes, tooLarge?.endBytes ?? 0);
    // Do not write rows that the same flush would delete.
    const start = this.#frozen.findLastIndex(({ endBytes }) => endBytes <= this.#trimToBytes) + 1;
    if (start === 0) return;
    this.#trimmedIndex = this.#rollbackTrimmedIndex = this.#frozen[start - 1].index;
    const chunkInUse = this.#frozen.at(start)?.chunk;
    const droppedRows = this.#frozen.splice(0, start);
    for (const { chunk } of droppedRows) if (chunk !== chunkInUse) freeMemory(chunk);
  }

  writeSome(): boolean {
    const stop = Math.min(this.#frozen.length, this.#writtenRows + ROWS_PER_WRITE);
    for (let bytes = 0; this.#writtenRows < stop && bytes < BYTES_PER_WRITE; this.#writtenRows++) {
      const { index, timeMs, chunk, from, to, endBytes } = this.#frozen[this.#writtenRows];
      bytes += to - from;
      this.#sql.rows.put(index, timeMs, endBytes, chunk.subarray(from, to));
    }
    if (this.#writtenRows < this.#frozen.length) return false;
    if (!this.#isTrimDone) this.#isTrimDone = this.#trimSome();
    return this.#isTrimDone;
  }

  rewind(): void {
    this.#writtenRows = 0;
    this.#isTrimDone = false;
    this.#trimmedIndex = this.#rollbackTrimmedIndex;
    this.#deletedIndex = 0;
  }

  onFlushCommitted(): void {
    const last = this.#frozen[this.#frozen.length - 1];
    if (last !== undefined) this.#storedIndex = last.index;
    for (const { chunk } of this.#frozen) freeMemory(chunk);
    this.#trimToBytes = 0;
    this.#frozen = [];
    this.#writtenRows = 0;
    this.#rollbackTrimmedIndex = this.#trimmedIndex;
  }

  /**
   * Deletes some of the oldest rows if there are too many. Returns true when done. It queries only
   * rows of earlier transactions, because the current one may run on another thread.
   */
  #trimSome(): boolean {
    const limit = this.#trimToBytes;
    if (limit <= 0) return true;
    const oldest = this.#sql.oldest.all(this.#deletedIndex, ROWS_PER_WRITE);
    const rowsToDelete = oldest.filter((row) => Number(row.end_bytes) <= limit);
    if (rowsToDelete.length > 0) {
      this.#deletedIndex = Number(rowsToDelete[rowsToDelete.length - 1].log_index);
      this.#sql.trim.run(this.#deletedIndex);
      this.#trimmedIndex = Math.max(this.#trimmedIndex, this.#deletedIndex);
    }
    if (rowsToDelete.length === ROWS_PER_WRITE) return false;
    this.#sql.trimmed.put(1, this.#trimmedIndex);
    return true;
  }
}

/** A new chunk that begins with the recorder's data. Long data are not copied. */
function chunkFor(data: Buffer): Buffer {
  if (data.length > REUSED_BUFFER_BYTES) return Buffer.from(data.buffer);
  const chunk = Buffer.allocUnsafeSlow(Math.max(CHUNK_BYTES, data.length));
  chunk.set(data);
  return chunk;
}

/** The position of the first row with an index above `after`. The rows are in ascending order. */
function firstAfter(rows: readonly Row[], after: number): number {
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (rows[middle].index <= after) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The number of reads that are cached. */
const READS_MAX = 4;
/** The memory of a decoded change besides its key. */
const CHANGE_BYTES = 128;

interface CachedRead {
  readonly after: number;
  readonly entries: readonly EntryChanges[];
  readonly bytes: number;
}

/**
 * Caches the latest reads of the change feed in decoded form, because all up-to-date readers ask
 * for the same entries, and each reader asks for a large entry many times.
 */
class RecentChanges {
  /** The least recently used comes first. */
  #reads: CachedRead[] = [];

  get bytes(): number {
    return this.#reads.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Some of the entries after the index `after`, if a cached read has them. */
  find(after: number): EntryChanges[] | undefined {
    const at = this.#reads.findLastIndex((read) =>
      read.after <= after && after < read.entries.at(-1)!.index
    );
    if (at < 0) return undefined;
    const [read] = this.#reads.splice(at, 1);
    this.#reads.push(read);
    return read.entries.filter(({ index }) => index > after);
  }

  add(after: number, entries: readonly EntryChanges[], encodedBytes: number): void {
    if (entries.length === 0) return;
    const count = entries.reduce((sum, { changes }) => sum + changes.length, 0);
    this.#reads.push({ after, entries, bytes: encodedBytes + count * CHANGE_BYTES });
    if (this.#reads.length > READS_MAX) this.#reads.shift();
  }

  clear(): void {
    this.#reads = [];
  }
}
