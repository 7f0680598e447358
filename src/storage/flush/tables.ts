import { assert } from "../../base/assert.ts";
import { type Bytes, fromUint8Array, toBuffer } from "../../base/bytes.ts";
import { CheckedTable, HEAD_COLUMNS } from "../checksums/checked_table.ts";
import { keyChecksum, keyHead } from "../checksums/checksum.ts";
import { PERMANENT_DATABASES } from "../databases.ts";
import { assertStored } from "../errors.ts";
import { isGroupFull, SHORT_NAME_BYTES } from "../groups.ts";
import { CacheMisses } from "../misses/cache_misses.ts";
import { rowIdOf, rowsFrom, type Seek } from "../misses/types.ts";
import type { AppliedState, OriginState, ScannedKey } from "../redis_operations.ts";
import { ID_IN_SLOT, ROW_ID } from "../row_ids.ts";
import { bytesToSql, freeSql, takeFromSql } from "../sqlite/bytes.ts";
import { readPragma } from "../sqlite/open.ts";
import { timeFromSql } from "../sqlite/time.ts";
import type { SqlDatabase, SqlRow, SqlValue } from "../sqlite/types.ts";
import type { IdRange, KeyType, SearchRequest } from "../types.ts";
import { NO_OFFSETS, type WallOffsets } from "../wall_offsets.ts";
import { detailsFromSql, type StoredDetails } from "./details.ts";
import { KeyQuery, type KeySource, nameSeek } from "./key_query.ts";
import { PageRows } from "./page_rows.ts";
import { RowsByName } from "./rows_by_name.ts";
import { SampledRows } from "./sampled_rows.ts";
import { prepareSchema, STATE_FORMAT } from "./schema.ts";

type ScannedRow = ScannedKey & { readonly id: number };

/**
 * A row of `keys`. `id` counts within its database's storage slot (../row_ids.ts): it is SCAN's
 * cursor, not the row id.
 */
export interface StoredKey {
  readonly id: number;
  readonly type: KeyType;
  readonly version: number;
  readonly expireAtMs: number;
  /** The value of a string, or the root of a tree. */
  readonly value: string | Uint8Array;
  /** Undefined for most strings. */
  readonly details: StoredDetails | undefined;
}

/** A row of `database`. */
export interface StoredDatabase {
  slot: number;
  /** The number of keys. */
  keys: number;
  /** The number of keys with an expiry. */
  expiring: number;
  /** The number of keys that have an expiry, or have an element with an expiry. */
  due: number;
  /** The latest id of a key in this slot. */
  lastId: number;
  /** How often all keys of the database were replaced together, which invalidates SCAN cursors. */
  cursorEpoch: number;
  /** The size of all keys, as maxmemory counts it. */
  dataBytes: number;
  /** The number of hashes with a field that expires. */
  expiringHashes: number;
}

/** The row of an empty database, without its slot. */
export const EMPTY_DATABASE: Readonly<Omit<StoredDatabase, "slot">> = {
  keys: 0,
  expiring: 0,
  due: 0,
  lastId: 0,
  cursorEpoch: 0,
  dataBytes: 0,
  expiringHashes: 0,
};

/** A key's position in expiry order, by the earliest expiry of the key or any of its elements. */
export interface StoredExpiry {
  readonly dueAtMs: number;
  readonly id: number;
  readonly key: Bytes;
}

/**
 * The file shrinks only if at least this many pages (4 MiB) are free. Shrinking begins when 1/4 of
 * the pages are free, and ends at 1/8.
 */
const FREE_PAGES_MIN = 1024;
/** The minimum number of free pages when disk space is low. The fraction is then ignored. */
const FREE_PAGES_MIN_DISK_LOW = 64;

const COLUMNS = `${ID_IN_SLOT} AS id, type, version, value, ` +
  "CAST(expire_at_ms AS REAL) AS expire_at_ms, " +
  "CAST(due_at_ms AS REAL) AS due_at_ms, owner, details, checksum";

const FIRST_IDS =
  `SELECT id FROM keys WHERE id >= ${ROW_ID} AND id < ${ROW_ID} ORDER BY id LIMIT +?`;
/** The keys among FIRST_IDS that own pages. The first byte of a root is its level in the tree. */
const WHERE_FIRST_WITH_PAGES =
  `WHERE owner IS NOT NULL AND value >= x'01' AND rowid IN (${FIRST_IDS})`;

/**
 * The SQL statements for the data in state.db. `slot` is always a storage slot, not a hash slot.
 * This class has no policy and opens no transaction. Each read verifies the rows it returns, and
 * throws DamagedStateError on a mismatch. A read of up to `limit` keys returns fewer if their names
 * are long: `isGroupFull` tells whether more may follow.
 *
 * Each ROW_ID in a statement takes two parameters: a slot, and an id within that slot. The methods
 * named `page` return a batch of keys for a scan, whereas `pages` holds the pages of trees.
 */
export class StateTables implements KeySource {
  readonly sql: SqlDatabase;
  readonly onAllocate: KeySource["onAllocate"];
  readonly misses: CacheMisses;
  readonly pages: PageRows;
  readonly samples: SampledRows;
  readonly byName: RowsByName;
  /** Whether the disk has little free space, so that the file shrinks even for few free pages. */
  isDiskLow = false;
  readonly #keys: CheckedTable;
  readonly #databases: CheckedTable;
  readonly #applied: CheckedTable;
  readonly #purges: CheckedTable;
  readonly #find;
  readonly #neighbors;
  readonly #scanUp;
  readonly #scanDown;
  readonly #search;
  readonly #ids;
  readonly #expiriesAt;
  readonly #expiriesAfter;
  readonly #dropDatabase;
  readonly #dropPurge;
  readonly #purge;
  readonly #freePages;
  readonly #pageCount;
  #pageBytes: number | undefined;

  /** The keys by descending id. Clear it when a flush is committed. */
  readonly descendingScan: ReadAhead = new ReadAhead((slot, before, limit) =>
    this.#readDown(slot, before, limit)
  );

  /** Takes an open connection, and creates or checks its tables. */
  constructor(
    sql: SqlDatabase,
    misses: CacheMisses = new CacheMisses(),
    onAllocate: KeySource["onAllocate"] = () => {},
  ) {
    assert(prepareSchema(sql) === STATE_FORMAT, "an older state.db is converted before it is used");
    this.sql = sql;
    this.onAllocate = onAllocate;
    this.misses = misses;
    this.pages = new PageRows(sql, misses, onAllocate);
    this.#keys = new CheckedTable(sql, "keys");
    this.#databases = new CheckedTable(sql, "database");
    this.#applied = new CheckedTable(sql, "applied");
    this.#purges = new CheckedTable(sql, "purge");
    this.samples = new SampledRows(this, this.#keys, misses);
    this.byName = new RowsByName(this, this.#keys);
    this.#find = sql.prepare(`SELECT ${COLUMNS} FROM keys WHERE slot = ? AND key = ?`);
    const nearest = (where: string, order: "ASC" | "DESC") =>
      sql.prepare(
        `SELECT ${HEAD_COLUMNS} FROM keys WHERE ${where} ` +
          `ORDER BY slot ${order}, key ${order} LIMIT 1`,
      );
    this.#neighbors = {
      before: nearest("slot = ? AND key < ?", "DESC"),
      after: nearest("(slot, key) > (?, ?)", "ASC"),
      beforeSlot: nearest("slot < ?", "DESC"),
      fromSlot: nearest("slot >= ?", "ASC"),
    };
    // These queries have only one bound, because a damaged id beyond a second bound would end the
    // scan silently.
    this.#scanUp = new KeyQuery(this, `WHERE rowid > ${ROW_ID} ORDER BY rowid LIMIT +?`);
    this.#scanDown = new KeyQuery(this, `WHERE rowid < ${ROW_ID} ORDER BY rowid DESC LIMIT +?`);
    this.#search = new KeyQuery(
      this,
      `WHERE rowid < ${ROW_ID} AND rowid >= ${ROW_ID} ` +
        "AND instr(CAST(key AS BLOB), ?) > 0 ORDER BY rowid DESC LIMIT +?",
    );
    // Returning one JSON array is several times as fast as returning a row for each id.
    this.#ids = sql.prepare(
      `SELECT json_group_array(id - ${ROW_ID}) AS ids FROM (SELECT id FROM keys ` +
        `WHERE id < ${ROW_ID} AND id >= ${ROW_ID} ORDER BY id DESC LIMIT +?)`,
    );
    // Two statements, so that both can seek in the index. `(due_at_ms, id) > (?, ?)` would step
    // over all earlier keys with the same time on every read.
    this.#expiriesAt = new KeyQuery(
      this,
      `WHERE slot = ? AND due_at_ms = ? AND rowid > ${ROW_ID} ORDER BY rowid LIMIT +?`,
    );
    this.#expiriesAfter = new KeyQuery(
      this,
      "WHERE slot = ? AND due_at_ms > ? ORDER BY keys.due_at_ms, rowid LIMIT +?",
    );
    this.#dropDatabase = sql.prepare("DELETE FROM database WHERE db = ?");
    this.#dropPurge = sql.prepare("DELETE FROM purge WHERE slot = ?");
    this.#freePages = sql.prepare("PRAGMA freelist_count");
    this.#pageCount = sql.prepare("PRAGMA page_count");
    this.#purge = sql.prepare(`DELETE FROM keys WHERE id IN (${FIRST_IDS})`);
  }

  find(slot: number, key: Bytes): StoredKey | undefined {
    if (key.length > SHORT_NAME_BYTES) this.onAllocate(2 * key.length);
    const name = bytesToSql(key);
    const row = this.misses.read(
      nameSeek(slot, name),
      () => this.#find.get(slot, name) ?? this.#verifyAbsence(slot, name),
      valueBytesOf,
    );
    if (row === undefined) {
      freeSql(name);
      return undefined;
    }
    const head = keyHead(slot, row.id, name, row.type, row.expire_at_ms, row.due_at_ms);
    freeSql(name);
    this.#keys.verify(row, keyChecksum(head, row.version, row.value, row.owner, row.details));
    return {
      id: Number(row.id),
      type: row.type as KeyType,
      version: Number(row.version),
      expireAtMs: timeFromSql(row.expire_at_ms),
      value: (row.value as string | Uint8Array | null) ?? "",
      details: row.details === null ? undefined : detailsFromSql(row),
    };
  }

  /**
   * Checks that a name is really absent. A search that a damaged index entry has misled ends next
   * to that entry, so the name is absent if the entries on both sides agree with their rows.
   */
  #verifyAbsence(slot: number, name: SqlValue): undefined {
    const verified = (row: SqlRow | undefined) => {
      if (row !== undefined) freeSql(this.#keys.verifyHead(row).key);
      return row;
    };
    const { before, after, beforeSlot, fromSlot } = this.#neighbors;
    const next = verified(after.get(slot, name));
    if (verified(before.get(slot, name)) !== undefined) return;
    // The name sorts first in its slot, unless the previous entry has a damaged slot number.
    verified(beforeSlot.get(slot));
    const first = fromSlot.get(slot);
    assertStored(
      first?.id === next?.id && first?.slot === next?.slot,
      "the index of names is in order",
    );
  }

  /** Up to `limit` keys with after < id <= `last`, ascending. */
  page(slot: number, after: number, last: number, limit: number): { id: number; key: Bytes }[] {
    const count = Math.max(0, Math.min(limit, last - after));
    const rows = this.misses.read(
      rowsFrom(slot, after, this.#scanUp.prefetchCount(count) + 1),
      () => this.#scanUp.group(slot, after, count),
    );
    return this.#toScannedRows(rows, slot, last);
  }

  /** Up to `limit` keys that expire after a position (time, id), earliest first. */
  expiries(slot: number, afterMs: number, afterId: number, limit: number): StoredExpiry[] {
    const from = [slot, afterMs, rowIdOf(slot, afterId + 1)];
    const count = this.#expiriesAt.prefetchCount(this.#expiriesAfter.prefetchCount(limit));
    return this.misses.read({ tree: "keys_by_due", from, count }, () => {
      const rows = this.#expiriesAt.group(slot, afterMs, slot, afterId, limit);
      const sameTime = this.#toExpiries(rows, slot);
      if (isGroupFull(sameTime, limit)) return sameTime;
      const later = this.#expiriesAfter.group(slot, afterMs, limit - sameTime.length);
      return sameTime.concat(this.#toExpiries(later, slot));
    });
  }

  #toExpiries(rows: SqlRow[], slot: number): StoredExpiry[] {
    for (const row of rows) {
      assertStored(this.#keys.verifyHead(row).slot === slot, "an index has the slot of each key");
    }
    return rows.map((row) => ({
      dueAtMs: timeFromSql(row.due_at_ms),
      id: Number(row.id),
      key: takeFromSql(row.key),
    }));
  }

  /** Up to `limit` keys with an id below `before`, descending. */
  #readDown(slot: number, before: number, limit: number): ScannedRow[] {
    const count = Math.min(limit, before);
    const rows = this.misses.read(
      rowsFrom(slot, before, -this.#scanDown.prefetchCount(count)),
      () => this.#scanDown.group(slot, before, count),
    );
    return this.#toScannedRows(rows, slot, before);
  }

  /** Up to `count` ids of a range, descending. They are not verified until their rows are read. */
  ids(slot: number, { before, from, count }: IdRange): number[] {
    // Each pair makes one ROW_ID of the statement.
    const base = [slot, 0];
    const upper = [slot, before];
    const lower = [slot, from];
    const row = this.misses.read(
      rowsFrom(slot, before, -count),
      () => this.#ids.get(...base, ...upper, ...lower, count),
    );
    return JSON.parse(String(row!.ids));
  }

  /** Up to `count` keys in a range of ids whose names contain `part`, descending. */
  search(slot: number, { before, from, part, count, span }: IdRange & SearchRequest): ScannedRow[] {
    const rows = this.misses.read(
      rowsFrom(slot, before, -Math.min(span, before - from)),
      () => this.#search.group(slot, before, slot, from, toBuffer(part), count),
    );
    return this.#toScannedRows(rows, slot, before);
  }

  /** Verifies rows with HEAD_COLUMNS, and returns those of a slot with an id up to `last`. */
  #toScannedRows(rows: SqlRow[], slot: number, last: number): ScannedRow[] {
    const scanned: ScannedRow[] = [];
    for (const row of rows) {
      const id = Number(row.id);
      if (this.#keys.verifyHead(row).slot !== slot || id > last) continue;
      const key = takeFromSql(row.key);
      const expireAtMs = timeFromSql(row.expire_at_ms);
      scanned.push({ id, key, type: row.type as KeyType, expireAtMs });
    }
    return scanned;
  }

  /** The rows of all databases, by id. */
  databases(): Map<number, StoredDatabase> {
    const rows = this.#databases.select("ORDER BY db");
    const databases = new Map(rows.map((row) => [Number(row.db), {
      slot: Number(row.slot),
      keys: Number(row.keys),
      expiring: Number(row.expiring),
      due: Number(row.due),
      lastId: Number(row.last_id),
      cursorEpoch: Number(row.turns),
      dataBytes: Number(row.data_bytes),
      expiringHashes: Number(row.expiring_hashes),
    }]));
    assertStored(PERMANENT_DATABASES.every((db) => databases.has(db)), "each database has a row");
    const known = new Set([...rows.map((row) => row.slot), ...this.purges()]);
    const next = this.sql.prepare("SELECT min(slot) AS slot FROM keys WHERE slot > ?");
    for (let slot = next.get(-1)!.slot; slot !== null; slot = next.get(slot)!.slot) {
      assertStored(known.delete(slot), "each slot with keys has a database, or is purged");
    }
    return databases;
  }

  deleteDatabase(db: number): void {
    this.#dropDatabase.run(db);
  }

  setDatabase(db: number, row: Readonly<StoredDatabase>): void {
    const { slot, keys, expiring, due, lastId, cursorEpoch, dataBytes, expiringHashes } = row;
    this.#databases.put(
      db,
      slot,
      keys,
      expiring,
      due,
      lastId,
      cursorEpoch,
      dataBytes,
      expiringHashes,
    );
  }

  /** `version` is the last one given to a key, and `applied.version` that of the state machine. */
  applied(): { applied: AppliedState; version: number } {
    return appliedOf(this.#applied.select());
  }

  setApplied(state: Readonly<AppliedState>, lastKeyVersion: number): void {
    const { index, term, logTimeMs, digest, origins, configuration } = state;
    this.#applied.put(
      /* the id of the only row */ 1,
      index,
      term,
      logTimeMs,
      digest,
      lastKeyVersion,
      JSON.stringify(origins),
      toBuffer(configuration),
      state.version,
      JSON.stringify(state.wall),
    );
  }

  /** Slots whose rows are to be deleted. */
  purges(): number[] {
    return this.#purges.select().map((row) => Number(row.slot));
  }

  addPurge(slot: number): void {
    this.#purges.put(slot);
  }

  /** The rows that the next `purge` deletes. */
  nextPurgeSeek(slot: number, limit: number): Seek {
    return { ...rowsFrom(slot, 0, limit), isDeletion: true };
  }

  /** Deletes up to `limit` rows of a slot being purged. Returns true once the slot is reusable. */
  purge(slot: number, limit: number): boolean {
    const wholeSlot = [slot, 0, slot + 1, 0];
    const rows = this.#keys.iterate(WHERE_FIRST_WITH_PAGES, ...wholeSlot, limit);
    for (const owner of Array.from(rows, (row) => Number(row.owner))) this.pages.addPurge(owner);
    if (this.#purge.run(...wholeSlot, limit) === limit) return false;
    this.#dropPurge.run(slot);
    return true;
  }

  /** Whether enough of the file is free to make it shorter. */
  get isSparse(): boolean {
    return this.#hasFreePages(/* divisor */ 4);
  }

  /** Removes some free pages from the file. Returns true when few enough are left. */
  shrink(): boolean {
    // Use exec, because better-sqlite3 treats this pragma as a statement without rows, and the
    // other drivers as a statement with rows.
    this.sql.exec("PRAGMA incremental_vacuum(32)");
    return !this.#hasFreePages(/* divisor */ 8);
  }

  /** The size that the file has after a checkpoint. */
  get bytes(): number {
    this.#pageBytes ??= Number(readPragma(this.sql, "page_size"));
    return Number(this.#pageCount.get()?.page_count) * this.#pageBytes;
  }

  /** Whether enough pages are free to shrink the file: normally more than 1/`divisor` of them. */
  #hasFreePages(divisor: number): boolean {
    const free = Number(this.#freePages.get()?.freelist_count);
    const isEnough = this.isDiskLow
      ? free >= FREE_PAGES_MIN_DISK_LOW
      : free >= FREE_PAGES_MIN && free > Number(this.#pageCount.get()?.page_count) / divisor;
    // A file that another program has rebuilt may be unable to shrink.
    return isEnough && Number(readPragma(this.sql, "auto_vacuum")) !== 0;
  }
}

/** The applied state in a state.db or a copy of one. Throws for any other file. */
export function readAppliedState(sql: SqlDatabase): AppliedState {
  const rows = prepareSchema(sql) === STATE_FORMAT
    ? new CheckedTable(sql, "applied").select()
    : sql.prepare("SELECT * FROM applied").all();
  return appliedOf(rows).applied;
}

function appliedOf([row]: readonly SqlRow[]): { applied: AppliedState; version: number } {
  assertStored(row !== undefined, "the applied state has a row");
  const applied = {
    index: Number(row.log_index),
    term: Number(row.log_term),
    logTimeMs: Number(row.log_time_ms),
    digest: Number(row.digest),
    origins: JSON.parse(String(row.origins)) as OriginState[],
    configuration: fromUint8Array(row.configuration as Uint8Array),
    // A state.db that only the first release has written does not have this column.
    version: Number(row.state_version ?? 1),
    wall: row.wall ? JSON.parse(String(row.wall)) as WallOffsets : NO_OFFSETS,
  };
  return { applied, version: Number(row.version) };
}

function valueBytesOf(row: SqlRow | undefined): number {
  return row?.value instanceof Uint8Array ? row.value.length : 0;
}

/** The maximum number of rows that are read ahead of the requested batch. */
const AHEAD_MAX = 512;

/** A group of up to `limit` rows of a storage slot with an id below `before`, descending. */
type ReadDown = (slot: number, before: number, limit: number) => ScannedRow[];

/**
 * Serves the short batches of a scan from longer reads, because running a statement costs as much
 * as reading 25 rows. The read-ahead grows only while each batch continues the previous one, so
 * interleaved scans waste no reads.
 */
class ReadAhead {
  readonly #read: ReadDown;
  #slot = -1;
  /** All rows of the slot with an id below `#before`, down to the last row of this array. */
  #rows: readonly ScannedRow[] = [];
  #before = 0;
  /** Whether `#rows` reaches the end of the slot. */
  #isEnd = false;
  /** The index in `#rows` at which the last returned batch begins. */
  #at = 0;

  constructor(read: ReadDown) {
    this.#read = read;
  }

  /** Returns the same rows as `read` would. */
  page(slot: number, before: number, limit: number): readonly ScannedRow[] {
    const rows = this.#rows;
    let at = this.#at;
    const isBuffered = slot === this.#slot && before <= this.#before &&
      before >= (rows.at(-1)?.id ?? 0);
    const continuesScan = isBuffered && (at === 0 || rows[at - 1].id >= before);
    if (continuesScan) {
      while (at < rows.length && rows[at].id >= before) at++;
      if (at + limit <= rows.length || this.#isEnd) {
        this.#at = at;
        return rows.slice(this.#at, at + limit);
      }
    }
    if (limit > AHEAD_MAX) return this.#read(slot, before, limit);
    const count = limit + (continuesScan ? Math.min(2 * rows.length, AHEAD_MAX) : 0);
    this.#rows = this.#read(slot, before, count);
    this.#slot = slot;
    this.#before = before;
    this.#at = 0;
    this.#isEnd = !isGroupFull(this.#rows, count);
    return this.#rows.slice(0, limit);
  }

  /** Drops the buffered rows. Call it when the table has changed. */
  clear(): void {
    this.#slot = -1;
    this.#rows = [];
  }
}
