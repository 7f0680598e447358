import type { FrozenPart, FrozenState } from "./frozen_state.ts";
import { assert } from "../../base/assert.ts";
import { type CachedKey, prefetchRecords } from "../keys/cached_key.ts";
import { BYTES_PER_ROW, PURGED_PER_LOOK, writeElements } from "./frozen_elements.ts";
import type { Keyspace } from "../keys/keyspace.ts";
import type { Ledger } from "../keys/ledger.ts";
import { type AppliedState, PREFETCH_MAX } from "../redis_operations.ts";
import { mergeStates, recordBytesOf } from "./merge.ts";
import { rollBack } from "./read_transaction.ts";
import type { FlushRetry } from "./retry.ts";
import type { SideTable } from "../beside_keys/side_table.ts";
import type { StateTables } from "./tables.ts";
import {
  type FlushTransaction,
  LocalTransaction,
  RemoteTransaction,
  type RemoteWriter,
} from "./transactions.ts";
import { WriteOrder } from "./write_order.ts";

/** Smaller flushes with few rows are written on this thread: 4 MiB take about 10 ms. */
const REMOTE_BYTES_MIN = 4 * 1024 * 1024;

export interface StateFlusherOptions {
  /** A monotonic clock in milliseconds. It is checked after each `rowsPerLook` rows. */
  readonly now: () => number;
  readonly rowsPerLook: number;
  readonly sideTables: readonly SideTable[];
}

/**
 * Writes frozen states to state.db, each in one transaction. It works in steps, so that other work
 * can run in between. A state becomes durable as a whole with its commit.
 */
export class StateFlusher {
  /** Slots whose rows are to be deleted, according to the durable state. */
  readonly purges: Set<number>;
  durable: Readonly<AppliedState>;
  /** The duration of the last flush's commit, the only step that cannot be divided. */
  commitMs = 0;
  /** Whether the file has so many free pages that `shrink` is due. */
  isSparse: boolean;
  readonly #tables: StateTables;
  readonly #ledger: Ledger;
  readonly #now: () => number;
  readonly #sideTables: readonly SideTable[];
  readonly #rowsPerLook: number;
  #frozen: FrozenState | undefined;
  /** Whether the last attempt to write the state failed, so that no write is in progress. */
  hasFailed = false;
  #phase: "sort" | "begin" | "write" | "elements" | "committing" | "settle" = "sort";
  readonly #remote: RemoteWriter | undefined;
  /** Undefined before the transaction begins, and after its commit or rollback. */
  #transaction: FlushTransaction | undefined;
  /** The sorted frozen records of each part. */
  #sorted: FrozenPart[] = [];
  #order: WriteOrder | undefined;
  /** The part and the index of the next record to write. */
  #part = 0;
  #at = 0;
  /** Writes the remaining changed elements. Each attempt creates a new iterator. */
  #elements: Iterator<void> | undefined;
  /** Whether there are elements of deleted collections. */
  #hasOwnerPurges: boolean;

  constructor(
    tables: StateTables,
    ledger: Ledger,
    durable: Readonly<AppliedState>,
    { now, rowsPerLook, sideTables }: StateFlusherOptions,
    remote?: RemoteWriter,
  ) {
    this.#remote = remote;
    this.#tables = tables;
    this.#sideTables = sideTables;
    this.#ledger = ledger;
    this.#now = now;
    this.#rowsPerLook = rowsPerLook;
    this.durable = durable;
    this.purges = new Set(tables.purges());
    this.#hasOwnerPurges = tables.hasOwnerPurges;
    this.isSparse = tables.isSparse;
  }

  /** Whether rows of deleted databases or collections are still to be deleted. */
  get hasGarbage(): boolean {
    return this.purges.size > 0 || this.#hasOwnerPurges;
  }

  get isActive(): boolean {
    return this.#frozen !== undefined;
  }

  /** Whether another thread writes the current flush. */
  get isRemote(): boolean {
    return this.#transaction?.isRemote === true;
  }

  /** Whether the flush must wait for the other thread. */
  get isWaiting(): boolean {
    return this.#transaction?.isFull === true;
  }

  /** Slots to purge at once, or when the current flush commits. */
  get garbageSlots(): number[] {
    return [...this.purges, ...(this.#frozen?.purges ?? [])];
  }

  /** Runs commands. Their reads share a transaction, unless a flush has one on this thread. */
  readTogether(run: () => void): void {
    const reads = this.#remote?.recorder.reads;
    if (this.#transaction?.isRemote !== false) reads?.allow();
    try {
      run();
    } finally {
      reads?.end();
    }
  }

  /**
   * Starts to write a state, along with the previous one if that failed. Returns the size of the
   * keys that remain from the previous one, in bytes.
   */
  start(frozen: FrozenState): number {
    assert(this.#frozen === undefined || this.hasFailed, "one flush at a time");
    const older = this.#frozen;
    this.#frozen = older === undefined ? frozen : mergeStates(older, frozen);
    this.hasFailed = false;
    this.#phase = "sort";
    this.#sorted = [];
    this.#order = undefined;
    return older === undefined ? 0 : recordBytesOf(this.#frozen) - recordBytesOf(frozen);
  }

  /**
   * Continues to write until `deadlineMs`, but makes at least some progress. Returns true when the
   * flush is complete. An error loses no data: the next step writes the same state again from the
   * start.
   */
  step(deadlineMs: number): boolean {
    // A command may flush. Later reads have to see what the other thread has committed.
    this.#remote?.recorder.reads.end();
    const frozen = this.#frozen;
    if (frozen === undefined) return true;
    this.hasFailed = false;
    try {
      if (this.isWaiting) {
        if (deadlineMs !== Infinity) return false;
        this.#transaction?.wait();
      }
      return this.#step(frozen, deadlineMs);
    } catch (error) {
      this.#rollback();
      this.hasFailed = true;
      throw error;
    }
  }

  /** Abandons the flush. state.db then has all of it or nothing. Do not call `step` afterwards. */
  abandon(): void {
    this.#remote?.recorder.reads.end();
    this.#rollback();
  }

  /** Deletes rows of flushed databases and deleted collections until `deadlineMs`. */
  purge(deadlineMs: number): void {
    const done = new Set<number>();
    this.#inTransaction(() => {
      while (!this.#tables.purgeOwners(PURGED_PER_LOOK)) {
        if (this.#now() >= deadlineMs) return;
      }
      for (const slot of this.purges) {
        while (!this.#tables.purge(slot, PURGED_PER_LOOK)) {
          if (this.#now() >= deadlineMs) return;
        }
        done.add(slot);
      }
    });
    for (const slot of done) this.purges.delete(slot);
    this.#hasOwnerPurges = this.#tables.hasOwnerPurges;
    this.isSparse = this.#tables.isSparse;
  }

  /** Removes free pages from the end of the file until `deadlineMs`. */
  shrink(deadlineMs: number): void {
    this.#inTransaction(() => {
      do this.isSparse = !this.#tables.shrink(); while (
        this.isSparse && this.#now() < deadlineMs
      );
    });
  }

  /**
   * Call this regularly. `isShort` tells whether the disk has little free space. If so, the files'
   * unused space is given back when no other work is due, and if a checkpoint has room.
   */
  economize(isShort: boolean, retry: FlushRetry): void {
    this.#tables.isThrifty = isShort;
    if (!isShort || this.isActive || this.hasGarbage) return;
    this.isSparse = this.#tables.isSparse;
    if (!this.isSparse && retry.mayCheckpoint(this.#tables)) this.#tables.cutFiles();
  }

  #inTransaction(body: () => void): void {
    assert(this.#frozen === undefined, "a flush has a transaction of its own");
    this.#tables.sql.exec("BEGIN IMMEDIATE");
    try {
      body();
      this.#tables.sql.exec("COMMIT");
    } catch (error) {
      rollBack(this.#tables.sql);
      throw error;
    }
  }

  #step(frozen: FrozenState, deadlineMs: number): boolean {
    if (this.#phase === "sort") {
      if (!this.#sort(frozen, deadlineMs)) return false;
      this.#phase = "begin";
    }
    if (this.#phase === "begin") {
      this.#transaction = this.#begin(frozen, deadlineMs);
      this.#phase = "write";
      this.#part = this.#at = 0;
    }
    const transaction = this.#transaction;
    if (transaction !== undefined) {
      if (this.#phase !== "committing") {
        const isWritten = transaction.write(() => this.#writeAll(frozen, deadlineMs));
        if (!isWritten) return false;
        this.#phase = "committing";
      }
      if (deadlineMs === Infinity) transaction.wait();
      if (!transaction.isCommitted()) return false;
      this.commitMs = transaction.commitMs;
      this.#transaction = undefined;
      this.#committed(frozen);
      this.#phase = "settle";
      this.#part = this.#at = 0;
      if (this.#now() >= deadlineMs) return false;
    }
    if (!this.#eachRecord(deadlineMs, this.#settle)) return false;
    this.#finish(frozen);
    return true;
  }

  /** Uses the other thread for a large flush, unless all must be written at once. */
  #begin(frozen: FrozenState, deadlineMs: number): FlushTransaction {
    let rows = frozen.elements.length;
    for (const { changes } of frozen.elements) for (const { size } of changes) rows += size;
    for (const { records } of frozen.parts) rows += records.length;
    let bytes = this.#ledger.frozenBytes;
    for (const { frozenBytes } of this.#sideTables) bytes += frozenBytes ?? 0;
    const isRemote = this.#remote !== undefined && deadlineMs !== Infinity &&
      (rows >= this.#remote.writer.rowsMin || bytes >= REMOTE_BYTES_MIN);
    return isRemote
      ? new RemoteTransaction(this.#remote)
      : new LocalTransaction(this.#tables.sql, this.#now);
  }

  /** Continues to write rows. Returns false when the time is up before the last row. */
  #writeAll(frozen: FrozenState, deadlineMs: number): boolean {
    if (this.#phase === "write") {
      if (!this.#eachRecord(deadlineMs, this.#write)) return false;
      this.#phase = "elements";
      this.#elements = writeElements(this.#tables, frozen, {
        rowsPerLook: this.#rowsPerLook,
        isRemote: this.isRemote,
      });
    }
    while (!this.#elements?.next().done) if (this.#now() >= deadlineMs) return false;
    if (!this.#writeSideTables(deadlineMs)) return false;
    this.#writeRest(frozen);
    return true;
  }

  /** Sorts the records. Returns false when the time is up before all are sorted. */
  #sort(frozen: FrozenState, deadlineMs: number): boolean {
    while (this.#sorted.length < frozen.parts.length) {
      const { keyspace, records } = frozen.parts[this.#sorted.length];
      this.#order ??= new WriteOrder(records);
      const sorted = this.#order.step();
      if (sorted !== undefined) {
        this.#sorted.push({ keyspace, records: sorted });
        this.#order = undefined;
      }
      if (records.length > 0 && this.#now() >= deadlineMs) return false;
    }
    return true;
  }

  /** Continues to call `visit` for each record. False when the time is up before the last one. */
  #eachRecord(
    deadlineMs: number,
    visit: (keyspace: Keyspace, record: CachedKey) => void,
  ): boolean {
    const rowsPerLook = this.#rowsPerLook;
    let rows = 0;
    let bytes = 0;
    for (; this.#part < this.#sorted.length; this.#part++, this.#at = 0) {
      const { keyspace, records } = this.#sorted[this.#part];
      while (this.#at < records.length) {
        if (this.#at % PREFETCH_MAX === 0) prefetchRecords(records, this.#at);
        const record = records[this.#at++];
        visit(keyspace, record);
        bytes += record.text.length;
        if (++rows < rowsPerLook && bytes < rowsPerLook * BYTES_PER_ROW) continue;
        rows = bytes = 0;
        if (this.#now() >= deadlineMs) return false;
      }
    }
    return true;
  }

  /** Returns false when the time is up before all tables are written. */
  #writeSideTables(deadlineMs: number): boolean {
    for (const table of this.#sideTables) {
      while (!table.writeSome()) {
        if (this.#now() >= deadlineMs) return false;
      }
    }
    return true;
  }

  readonly #write = (keyspace: Keyspace, record: CachedKey): void => {
    const { id, rowId } = record;
    if (id !== 0 && id === rowId) return this.#tables.update(keyspace.slot, record, record.stored);
    if (rowId !== 0) this.#tables.delete(keyspace.slot, rowId);
    if (id !== 0) this.#tables.insert(keyspace.slot, record, record.stored);
  };

  readonly #settle = (keyspace: Keyspace, record: CachedKey): void => {
    keyspace.settle(record);
  };

  #writeRest(frozen: FrozenState): void {
    for (const [db, row] of frozen.databases.entries()) this.#tables.setDatabase(db, row);
    for (const slot of frozen.purges) this.#tables.addPurge(slot);
    for (const { type, owner } of frozen.ownerPurges) this.#tables.addOwnerPurge(type, owner);
    this.#tables.setApplied(frozen.applied, frozen.version);
  }

  #committed(frozen: FrozenState): void {
    this.durable = frozen.applied;
    for (const table of this.#sideTables) table.committed();
    for (const slot of frozen.purges) this.purges.add(slot);
    if (frozen.ownerPurges.length > 0) this.#hasOwnerPurges = true;
    this.#resetWindows(frozen);
  }

  #finish(frozen: FrozenState): void {
    for (const { keyspace } of frozen.parts) keyspace.settled();
    for (const { collection } of frozen.elements) collection.settled();
    this.#resetWindows(frozen);
    this.#ledger.frozenBytes = 0;
    this.#ledger.cleanBelow = this.#ledger.generation;
    this.#frozen = undefined;
    this.#sorted = [];
    this.#elements = undefined;
    this.isSparse = this.#tables.isSparse;
  }

  #resetWindows(frozen: FrozenState): void {
    for (const [db, { keyspace }] of frozen.parts.entries()) {
      keyspace.resetExpiries(frozen.databases[db].due);
    }
  }

  /** Rolls back the current transaction. Without a commit, nothing of the state is written. */
  #rollback(): void {
    const transaction = this.#transaction;
    if (transaction === undefined) return;
    this.#transaction = undefined;
    this.#phase = "begin";
    for (const table of this.#sideTables) table.rewind();
    for (const { copied } of this.#frozen?.elements ?? []) {
      if (copied !== undefined) copied.isWritten = false;
    }
    transaction.rollback();
  }
}
