import { assert } from "../../base/assert.ts";
import { Backfill } from "../checksums/backfill.ts";
import type { SideTable } from "../metadata/side_table.ts";
import { BackgroundReads } from "../misses/background_reads.ts";
import { Cache } from "../cache/cache.ts";
import { CacheRecord, PAGE } from "../cache/record.ts";
import { type AppliedState } from "../redis_operations.ts";
import { inTransaction } from "../sqlite/read_transaction.ts";
import { RecordWriter } from "./record_writer.ts";
import { StateTables, type StoredDatabase } from "./tables.ts";
import {
  type FlushTransaction,
  LocalTransaction,
  RemoteTransaction,
  type RemoteWriter,
} from "./transactions.ts";

/**
 * A flush of at least this size is _remote_: a worker thread writes it. Smaller flushes with few
 * rows are written on this thread, in about a millisecond.
 */
const REMOTE_BYTES_MIN = 512 * 1024;

/** The number of rows that are deleted between two checks of the clock. */
const PURGED_PER_CHECK = 32;
/** On a slow disk, the number of rows that are prefetched and then deleted in one transaction. */
const PURGED_PER_LOAD = 128;

/** The state at one applied index, apart from the frozen records. One transaction writes both. */
export interface FrozenState {
  readonly applied: Readonly<AppliedState>;
  /** The latest version that was assigned to a key. */
  readonly version: number;
  /** The changed rows of `database`; undefined: the row is deleted. */
  readonly databases: ReadonlyMap<number, StoredDatabase | undefined>;
  /** The keyspaces of all live databases. Records of other keyspaces are not written. */
  readonly spaces: ReadonlySet<number>;
  /**
   * The storage slots of databases emptied by FLUSHDB, and the owner ids of deleted trees. Their
   * rows are to be deleted.
   */
  readonly purges: readonly number[];
  readonly ownerPurges: ReadonlySet<number>;
  /** Calls `run` with each read that the next entry needs after `onCommitted`, to prefetch it. */
  prefetchNext(run: (read: () => void) => void): void;
  onCommitted(): void;
}

/** Whether a record belongs to one of `spaces`, and is not a page of a deleted value. */
export function isLive(
  record: CacheRecord,
  spaces: { has(space: number): boolean },
  deletedOwners: ReadonlySet<number>,
): boolean {
  return spaces.has(record.space) && !(record.has(PAGE) && deletedOwners.has(record.pageOwner));
}

export interface StateFlusherOptions {
  /** A monotonic clock in milliseconds. */
  readonly now: () => number;
  readonly sideTables: readonly SideTable[];
  /**
   * The highest log index that state.db may contain. A flush of a later state waits, because
   * persistent state must never be ahead of the entries committed on disks (protocol.md, C6).
   */
  readonly indexMax: () => number;
}

/**
 * Writes frozen states to state.db, each in one transaction. The flusher works in steps, so that
 * other work can run in between. A state becomes durable as a whole with its commit.
 *
 * At most one flush runs at a time. A failed flush loses nothing, because its records stay in the
 * cache and the next flush includes them. Between flushes, the flusher also deletes the rows of
 * deleted data (`purge`), adds missing checksums and shrinks the file.
 */
export class StateFlusher {
  /** Storage slots whose rows are to be deleted, according to the durable state. */
  readonly purges: Set<number>;
  /** The applied state of the last flush that has committed. */
  durable: Readonly<AppliedState>;
  /** Whether the file has enough free pages for `shrink` to be due. */
  isSparse: boolean;
  /** Whether the last flush has failed. The next one includes its changes. */
  hasFailed = false;
  readonly #tables: StateTables;
  readonly #cache: Cache;
  readonly #records: RecordWriter;
  readonly #reads: BackgroundReads;
  readonly #now: () => number;
  readonly #indexMax: () => number;
  readonly #sideTables: readonly SideTable[];
  readonly #remote: RemoteWriter | undefined;
  /** The state that is being written, or whose flush has failed. */
  #frozen: FrozenState | undefined;
  /** Whether the flush is large enough to run on the worker. */
  #isLarge = false;
  /** What the flush does next: write cache records, write the other tables, or await its commit. */
  #phase: "records" | "rest" | "committing" = "records";
  /** Undefined before the transaction begins, and after its commit or rollback. */
  #transaction: FlushTransaction | undefined;
  /** Whether there are pages of deleted values. */
  #hasOwnerPurges: boolean;
  /** Undefined once all rows have a checksum. */
  #backfill: Backfill | undefined;

  constructor(
    tables: StateTables,
    cache: Cache,
    durable: Readonly<AppliedState>,
    { now, sideTables, indexMax }: StateFlusherOptions,
    remote?: RemoteWriter,
  ) {
    this.#remote = remote;
    this.#tables = tables;
    this.#cache = cache;
    this.#records = new RecordWriter(tables.sql);
    this.#reads = new BackgroundReads(tables.misses);
    this.#sideTables = sideTables;
    this.#now = now;
    this.#indexMax = indexMax;
    this.durable = durable;
    this.purges = new Set(tables.purges());
    this.#hasOwnerPurges = tables.pages.hasPurges;
    this.isSparse = tables.isSparse;
    const backfill = new Backfill(tables.sql);
    if (backfill.isPending) this.#backfill = backfill;
  }

  /** Whether `addChecksums` is due. It enlarges rows, so it waits while disk space is low. */
  get needsChecksums(): boolean {
    return this.#backfill !== undefined && !this.#tables.isDiskLow;
  }

  /** Whether rows of deleted databases or collections are still to be deleted. */
  get hasGarbage(): boolean {
    return this.purges.size > 0 || this.#hasOwnerPurges;
  }

  get isActive(): boolean {
    return this.#frozen !== undefined && !this.hasFailed;
  }

  /** Whether another thread writes the current flush. */
  get isRemote(): boolean {
    return this.#transaction?.isRemote === true;
  }

  /** Whether the flush must wait for the other thread, or for its entries to be durable. */
  get isWaiting(): boolean {
    return this.#transaction?.isFull ?? this.#isBeyondIndexMax;
  }

  /** Whether the next step needs pages that are being loaded. */
  get isLoading(): boolean {
    return this.#reads.isWaiting;
  }

  /** Whether the frozen state is beyond `indexMax`, so that it must not be written yet. */
  get #isBeyondIndexMax(): boolean {
    return this.#frozen !== undefined && this.#frozen.applied.index > this.#indexMax();
  }

  /** The slots whose rows are to be purged, now or once the current flush commits. */
  get garbageSlots(): number[] {
    return [...this.purges, ...(this.#frozen?.purges ?? [])];
  }

  /** Runs commands in one shared read transaction, unless a flush is open on this thread. */
  readTogether(run: () => void): void {
    const reads = this.#remote?.recorder.reads;
    const isFlushingLocally = this.#transaction?.isRemote === false;
    if (!isFlushingLocally) reads?.allow();
    try {
      run();
    } finally {
      reads?.end();
    }
  }

  /** Starts to write a state and the dirty records, along with those of a flush that failed. */
  start(frozen: FrozenState): void {
    assert(!this.isActive, "one flush at a time");
    const cache = this.#cache;
    const purges = frozen.purges.concat(this.#frozen?.purges ?? []);
    const ownerPurges = new Set([...frozen.ownerPurges, ...(this.#frozen?.ownerPurges ?? [])]);
    this.#frozen = { ...frozen, purges, ownerPurges };
    let bytes = cache.dirtyBytes + cache.frozenBytes + cache.spilledBytes;
    for (const { frozenBytes } of this.#sideTables) bytes += frozenBytes ?? 0;
    this.#isLarge = bytes >= REMOTE_BYTES_MIN || this.#tables.misses.isSlow ||
      cache.dirtyCount >= (this.#remote?.writer.rowsMin ?? 0);
    this.#phase = "records";
    this.hasFailed = false;
    cache.freeze((record) => isLive(record, frozen.spaces, ownerPurges));
  }

  /**
   * Continues to write until `deadlineMs`, but makes at least some progress. Returns true when no
   * flush is running any more. An error loses no data: the records stay in the cache. With the
   * deadline Infinity, it blocks instead of returning to wait for the worker.
   */
  step(deadlineMs: number): boolean {
    // End the read transaction, because a command can trigger a flush, and its later reads must see
    // what the worker has committed.
    this.#remote?.recorder.reads.end();
    if (!this.isActive) return true;
    if (this.#transaction === undefined && this.#isBeyondIndexMax) return false;
    try {
      return this.#step(this.#frozen as FrozenState, deadlineMs);
    } catch (error) {
      this.giveUp();
      throw error;
    }
  }

  /** Rolls the flush back. The next flush includes its changes. */
  giveUp(): void {
    this.#rollback();
    this.#cache.onFlushFailed();
    this.hasFailed = true;
  }

  /** Abandons the flush. state.db then has all of it or nothing. Do not call `step` afterwards. */
  abandon(): void {
    this.#remote?.recorder.reads.end();
    this.#rollback();
  }

  /** Deletes rows of flushed databases and deleted collections until `deadlineMs`. */
  purge(deadlineMs: number): void {
    const { isSlow } = this.#tables.misses;
    if (isSlow && !this.#prefetchPurge()) return;
    const count = isSlow ? PURGED_PER_LOAD : PURGED_PER_CHECK;
    const purgedSlots = new Set<number>();
    this.#inTransaction(() => {
      while (!this.#tables.pages.purge(count)) {
        if (isSlow || this.#now() >= deadlineMs) return;
      }
      for (const slot of this.purges) {
        while (!this.#tables.purge(slot, count)) {
          if (isSlow || this.#now() >= deadlineMs) return;
        }
        purgedSlots.add(slot);
      }
    });
    for (const slot of purgedSlots) this.purges.delete(slot);
    this.#hasOwnerPurges = this.#tables.pages.hasPurges;
    this.isSparse = this.#tables.isSparse;
  }

  /** Prefetches the rows that `purge` deletes next. Returns whether they are loaded. */
  #prefetchPurge(): boolean {
    const [slot] = this.purges;
    const seek = this.#tables.pages.nextPurgeSeek(PURGED_PER_LOAD) ??
      (slot === undefined ? undefined : this.#tables.nextPurgeSeek(slot, PURGED_PER_LOAD));
    return seek === undefined || this.#reads.run((attempt) => attempt?.load(seek));
  }

  /** Adds checksums to rows that an earlier release wrote, until `deadlineMs`. */
  addChecksums(deadlineMs: number): void {
    const backfill = this.#backfill as Backfill;
    this.#inTransaction(() => {
      do backfill.step(); while (backfill.isPending && this.#now() < deadlineMs);
    });
    if (!backfill.isPending) this.#backfill = undefined;
  }

  /** Removes free pages from the end of the file until `deadlineMs`. */
  shrink(deadlineMs: number): void {
    this.#inTransaction(() => {
      do {
        this.isSparse = !this.#tables.shrink();
      } while (this.isSparse && this.#now() < deadlineMs);
    });
  }

  /**
   * Call this regularly. `isDiskLow` says whether disk space is low. Returns true if the files'
   * unused space should be returned to the file system now, because no other work is due.
   */
  updateDiskSpace(isDiskLow: boolean): boolean {
    this.#tables.isDiskLow = isDiskLow;
    if (!isDiskLow || this.#frozen !== undefined || this.hasGarbage) return false;
    this.isSparse = this.#tables.isSparse;
    return !this.isSparse;
  }

  #inTransaction(body: () => void): void {
    assert(!this.isActive, "a flush has a transaction of its own");
    inTransaction(this.#tables.sql, body);
  }

  #step(frozen: FrozenState, deadlineMs: number): boolean {
    const transaction = this.#transaction ??= this.#begin(deadlineMs);
    for (;;) {
      if (transaction.isFull) {
        if (deadlineMs !== Infinity) return false;
        transaction.wait();
      }
      if (this.#phase === "committing") break;
      if (this.#phase === "records") {
        const batch = this.#cache.takeFrozen();
        if (batch !== undefined) transaction.writeRecords(batch);
        if (!this.#cache.hasFrozen) this.#phase = "rest";
      } else if (transaction.write(() => this.#writeRest(frozen))) {
        this.#phase = "committing";
        continue;
      }
      if (this.#now() >= deadlineMs) return false;
    }
    if (!transaction.isCommitted()) return false;
    // Unless the caller blocks, first prefetch the pages that the next entry will need.
    const isReady = deadlineMs === Infinity ||
      this.#reads.run((attempt) => attempt && frozen.prefetchNext((read) => attempt.run(read)));
    if (!isReady) return false;
    this.#onCommitted(frozen);
    return true;
  }

  /** Uses the worker for a large flush, unless the flush must finish in this one step. */
  #begin(deadlineMs: number): FlushTransaction {
    return this.#remote !== undefined && this.#isLarge && deadlineMs !== Infinity
      ? new RemoteTransaction(this.#remote)
      : new LocalTransaction(this.#tables.sql, this.#records);
  }

  /** Writes some of the state that is not in cache records. Returns true when all is written. */
  #writeRest(frozen: FrozenState): boolean {
    if (!this.#sideTables.every((table) => table.writeSome())) return false;
    for (const [db, row] of frozen.databases) {
      if (row === undefined) this.#tables.deleteDatabase(db);
      else this.#tables.setDatabase(db, row);
    }
    for (const slot of frozen.purges) this.#tables.addPurge(slot);
    for (const owner of frozen.ownerPurges) this.#tables.pages.addPurge(owner);
    this.#tables.setApplied(frozen.applied, frozen.version);
    return true;
  }

  #onCommitted(frozen: FrozenState): void {
    this.#frozen = this.#transaction = undefined;
    this.durable = frozen.applied;
    this.#cache.onFlushCommitted();
    frozen.onCommitted();
    for (const table of this.#sideTables) table.onFlushCommitted();
    for (const slot of frozen.purges) this.purges.add(slot);
    if (frozen.ownerPurges.size > 0) this.#hasOwnerPurges = true;
    this.isSparse = this.#tables.isSparse;
  }

  /** Rolls back the current transaction. Without a commit, nothing of the state is written. */
  #rollback(): void {
    const transaction = this.#transaction;
    if (transaction === undefined) return;
    this.#transaction = undefined;
    for (const table of this.#sideTables) table.rewind();
    transaction.rollback();
  }
}
