import { COMMAND_UNITS_MAX } from "../../constants.ts";
import type { BlockedCheckpoint } from "../blocked_checkpoints.ts";
import { ACCESS_CLOCK_START_S, type Cache } from "../cache/cache.ts";
import type { SpillFile } from "../cache/spill_file.ts";
import { ignoringDiskErrors } from "../flush/checkpoint.ts";
import {
  CHECKPOINT_WAIT_MS,
  type Checkpointer,
  InlineCheckpointer,
} from "../flush/checkpointer.ts";
import type { StateFlusher } from "../flush/flusher.ts";
import { FlushRetry } from "../flush/retry.ts";
import { FLUSH_LIMITS, type FlushLimits, type FlushSchedule } from "../flush/schedule.ts";
import type { UnwrittenData } from "../flush/unwritten_data.ts";
import type { ChangeRecorder } from "../metadata/change_recorder.ts";
import { SettingsTable } from "../metadata/settings.ts";
import type { ShardTable } from "../metadata/shards.ts";
import type { Sources } from "../metadata/source.ts";
import type { SideTable } from "../metadata/side_table.ts";
import { WorkMeter } from "../meters/work_meter.ts";
import { CacheMisses } from "../misses/cache_misses.ts";
import type { PageLoader } from "../misses/types.ts";
import type { AppliedState } from "../redis_operations.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { IndexStore } from "./index_store.ts";
import type { LabelIndex } from "./label_index.ts";
import { OpenState } from "./open_state.ts";
import { RawKeys } from "./raw_keys.ts";
import { StoredReplies } from "./stored_replies.ts";

export const WORK_LIMITS: Required<WorkLimits> = {
  stepsPerCheck: 1024,
  commandUnitsMax: COMMAND_UNITS_MAX,
};

export interface WorkLimits {
  /** The steps of a long command between two calls of WorkMeter.listener. */
  readonly stepsPerCheck?: number;
  /** The work limit of a logged command: see WorkMeter. It must be the same on all nodes. */
  readonly commandUnitsMax?: number;
}

interface SqlRedisOperationsOptions extends WorkLimits, Partial<FlushLimits> {
  /** The memory for keys and pages in bytes. Unflushed changes may exceed it for a while. */
  readonly cacheBytes: number;
  /** The memory that parsed documents in use may take beyond the cache. Default: unlimited. */
  readonly documentBytes?: number;
  readonly hasTenants?: () => boolean;
  /** A monotonic clock in milliseconds. */
  readonly now: () => number;
  /** The seed for the hashes of the cache: 32 bits that clients do not know. */
  readonly hashSeed?: number;
  /** Limits the -wal file. The default is an InlineCheckpointer. */
  readonly checkpointer?: Checkpointer;
  /** Loads pages without blocking the event loop. Without a loader, each cache miss blocks. */
  readonly loader?: PageLoader;
  /** Holds changed pages that do not fit in the cache. Without it they stay in memory. */
  readonly spill?: SpillFile;
  /** Other parts of the state, which the same transactions write. */
  readonly sideTables?: readonly SideTable[];
  /** Decides which keys are visible. Its settings must be among `sideTables`. */
  readonly shards?: ShardTable;
  /** The tenants whose expired keys are not due for deletion. Absent: none. */
  readonly sources?: Pick<Sources, "active">;
  /** Called when an entry has raised the state machine version, before it can be flushed. */
  readonly onVersion?: (version: number) => void;
  /** Records each change of a key or database. */
  readonly changes?: ChangeRecorder;
}

/** The number of records that the clock hand passes in one step of background work. */
const TRIM_STEPS_IDLE = 4096;

/**
 * Opens, flushes and replaces state.db, and holds the changes that are not written to it yet.
 *
 * The log is already durable, so changes may wait in memory. The event loop calls `flushStep`
 * between its iterations, which writes the changes in large transactions together with the applied
 * index. After a crash, the log is replayed from that index. See README.md. The methods of the
 * interfaces `StateLifecycle` and `RedisOperations` are documented in ../redis_operations.ts.
 */
export class StateStore {
  /** All objects that depend on state.db. Replaced as a whole when a state.db is opened. */
  protected state: OpenState;
  #checkpointer: Checkpointer;
  readonly #options: SqlRedisOperationsOptions;
  readonly indexes = new IndexStore(() => this.state);
  readonly replies: StoredReplies = new StoredReplies(() => this.state);
  readonly shards: ShardTable;
  readonly raw: RawKeys = new RawKeys(() => this.state);
  /** Reports long commands while they run. */
  readonly work: WorkMeter;
  readonly misses: CacheMisses;
  /** The error that stopped the last write to state.db. */
  readonly retry = new FlushRetry();
  /** The last entry that is durable in the log. state.db must not get ahead of it. */
  indexMax: () => number = () => Infinity;
  /** Called when `flushWaitMs` has dropped for a reason other than an applied entry. */
  onFlushDue: () => void = () => {};
  #isReplacing = false;
  #isClosed = false;
  /**
   * One token for each `flushAndHold` that is not released yet. While there are any, the schedule
   * starts no flush.
   */
  readonly #holds = new Set<object>();

  /** Takes an open connection to state.db. No other connection may write. */
  constructor(sql: SqlDatabase, options: SqlRedisOperationsOptions) {
    this.#options = options;
    this.shards = options.shards ?? new SettingsTable().shards;
    const { stepsPerCheck, commandUnitsMax } = { ...WORK_LIMITS, ...options };
    this.work = new WorkMeter(stepsPerCheck, commandUnitsMax);
    this.work.pressure.onShort = () => {
      this.state.cache.dropDerived();
      this.state.cache.shrink(0);
    };
    this.misses = new CacheMisses(options.loader, this.work);
    this.#checkpointer = options.checkpointer ?? new InlineCheckpointer(sql);
    this.state = this.#open(sql);
  }

  /** Starts from state.db, with no data in memory. */
  #open(sql: SqlDatabase, former?: OpenState): OpenState {
    this.retry.onSuccess();
    const { hashSeed = 0, sideTables = [] } = this.#options;
    const { flushWriter } = this.#checkpointer;
    return new OpenState(sql, {
      ...FLUSH_LIMITS,
      ...this.#options,
      hashSeed,
      sideTables,
      flushWriter,
      shards: this.shards,
      sources: this.#options.sources ?? { active: new Set() },
      indexes: this.indexes,
      work: this.work,
      misses: this.misses,
      indexMax: () => this.indexMax(),
    }, former);
  }

  #reopen(sql: SqlDatabase): void {
    this.state = this.#open(sql, this.state);
    this.raw.observe(this.raw.observer);
    this.indexes.observer?.onReopened();
  }

  /** Whether `replace` is in progress, so that nothing may change. */
  get isReplacing(): boolean {
    return this.#isReplacing;
  }

  /** The changes that wait to be written. The caller should throttle clients that write much. */
  get unwritten(): UnwrittenData {
    return this.state.unwritten;
  }

  /** The connection to state.db. */
  get sql(): SqlDatabase {
    return this.state.tables.sql;
  }

  get labels(): LabelIndex {
    return this.state.labels;
  }

  get flusher(): StateFlusher {
    return this.state.flusher;
  }

  get schedule(): FlushSchedule {
    return this.state.schedule;
  }

  // --- the state machine ---------------------------------------------------------------------

  get applied(): Readonly<AppliedState> {
    return this.state.applied;
  }

  setApplied(state: Readonly<AppliedState>, changesNoData?: boolean): void {
    this.indexes.observer?.endEntry();
    if (state.version > this.applied.version) this.#options.onVersion?.(state.version);
    this.state.setApplied(state, changesNoData);
  }

  get lastChangeIndex(): number {
    return this.state.lastChangeIndex;
  }

  /** Also times the entries that `run` applies, to estimate how long a replay would take. */
  readTogether(run: () => void): void {
    const { index } = this.applied;
    const startMs = this.#options.now();
    this.flusher.readTogether(run);
    const entries = this.applied.index - index;
    if (entries > 0) this.schedule.recordApplied(entries, this.#options.now() - startMs);
  }

  flushBeyond(bytes: number): void {
    // `reserveBytes` is negative when the unflushed changes exceed their limit.
    if (bytes !== Infinity && this.unwritten.reserveBytes < -bytes) this.reload();
  }

  skipVersions(count: number, upTo: number): number {
    const { ledger } = this.state;
    const skipped = Math.max(count, upTo - ledger.version);
    ledger.version += skipped;
    return skipped;
  }

  /** The number of changes of keys so far, and of skipped versions. */
  get changeCount(): number {
    return this.state.ledger.version;
  }

  get durable(): Readonly<AppliedState> {
    return this.flusher.durable;
  }

  // --- writing behind ------------------------------------------------------------------------

  /**
   * The time until `flushStep` has work, in milliseconds: 0 for immediately, and Infinity when all
   * is durable. It is cheap. Call it at the end of each iteration of the event loop.
   */
  flushWaitMs(): number {
    if (this.#isReplacing) return Infinity;
    const retryWaitMs = this.retry.waitMs(this.#options.now());
    if (retryWaitMs > 0) return retryWaitMs;
    if (this.flusher.isLoading) return CHECKPOINT_WAIT_MS;
    if (this.flusher.isActive) return this.flusher.isWaiting ? CHECKPOINT_WAIT_MS : 0;
    // A transaction would make the -wal file grow during a checkpoint, so it starts only if there
    // are too many changes to wait.
    if (this.#checkpointer.isBusy && !this.unwritten.needsThrottling) return CHECKPOINT_WAIT_MS;
    const { hasGarbage, needsChecksums, isSparse } = this.flusher;
    // Avoid shrinking on a slow disk: moving pages blocks on reads, and new data reuse free pages.
    const shrinks = isSparse && (!this.misses.isSlow || this.state.tables.isDiskLow);
    const hasWork = hasGarbage || needsChecksums || shrinks || this.state.cache.isSweeping;
    return hasWork ? 0 : this.#dueWaitMs();
  }

  /**
   * Does the work that is due, for about `budgetMs`. Returns true if more is due immediately. Call
   * it only between applied entries. Any error that it throws is fatal. A full disk or another
   * program's lock does not throw: all changes are kept, and the write is retried later.
   */
  flushStep(budgetMs: number): boolean {
    const deadlineMs = this.#options.now() + budgetMs;
    if (this.flushWaitMs() > 0) return false;
    try {
      if (!this.flusher.isActive) {
        this.retry.prepare(this.state.tables, this.#checkpointer);
        // Sweep before a retry, because an emptied database's keys count towards the flush's size.
        const sweepsFirst = this.flusher.hasFailed && this.state.cache.isSweeping;
        if (this.#dueWaitMs() === 0 && !sweepsFirst) this.state.freeze();
        else if (this.state.cache.isSweeping) this.state.cache.trim(TRIM_STEPS_IDLE);
        else if (this.flusher.hasGarbage) this.flusher.purge(deadlineMs);
        else if (this.flusher.needsChecksums) this.flusher.addChecksums(deadlineMs);
        else this.flusher.shrink(deadlineMs);
      }
      const isDone = this.flusher.step(deadlineMs);
      if (isDone && this.retry.mayCheckpoint(this.state.tables)) this.#checkpointer.afterCommit();
      // A write on another thread may still fail.
      if (!this.flusher.isRemote) this.retry.onSuccess();
    } catch (error) {
      this.#onFlushError(error);
    }
    return this.flushWaitMs() === 0;
  }

  /** Call this regularly. If disk space is low (`isShort`), it truncates the files. */
  economize(isShort: boolean): void {
    if (!this.flusher.updateDiskSpace(isShort)) return;
    if (this.retry.mayCheckpoint(this.state.tables)) this.#checkpointer.run("truncate");
  }

  /** Set if a reader has blocked the last checkpoint. */
  get blockedCheckpoint(): BlockedCheckpoint | undefined {
    return this.#isReplacing || this.#isClosed ? undefined : this.#checkpointer.blocked;
  }

  /** Starts a blocked checkpoint again, unless a flush is about to. Any error is fatal. */
  retryCheckpoint(): void {
    if (this.blockedCheckpoint === undefined || this.flusher.isActive) return;
    if (this.retry.mayCheckpoint(this.state.tables)) this.#checkpointer.afterCommit();
  }

  /** By how much a checkpoint makes state.db longer, in bytes. */
  get growthBytes(): number {
    if (this.#isReplacing || this.#isClosed) return 0;
    const { sql, bytes } = this.state.tables;
    return this.retry.reserve?.growthBytes(sql.path, bytes) ?? 0;
  }

  /** Sets the clock for the times when keys are used. `nowMs` is from a monotonic clock. */
  setClock(nowMs: number): void {
    this.state.cache.setClock(ACCESS_CLOCK_START_S + Math.floor(nowMs / 1000));
    this.misses.tick(nowMs);
  }

  /** Flushes all applied entries synchronously. If any is after `indexMax`, the flush waits. */
  flushAll(): void {
    const isAheadOfLog = !this.flusher.step(Infinity);
    if (isAheadOfLog) return;
    if (!this.state.isChanged && !this.flusher.hasFailed) return;
    this.state.freeze();
    this.flusher.step(Infinity);
  }

  /**
   * Starts to flush exactly the entries that are applied now. state.db then stays at that index
   * until the returned function is called, unless an undo or a memory shortage forces a flush.
   */
  flushAndHold(): () => void {
    try {
      // The running flush cannot finish if its entries are not durable in the log yet.
      const isAheadOfLog = !this.flusher.step(Infinity);
      if (isAheadOfLog) this.flusher.giveUp();
      if (isAheadOfLog || (this.state.isChanged && !this.flusher.hasFailed)) this.state.freeze();
    } catch (error) {
      this.#onFlushError(error);
    }
    const hold = {};
    this.#holds.add(hold);
    return () => void this.#holds.delete(hold);
  }

  /** Flushes, unless the disk is full. Then changes stay in memory, and in the log for restarts. */
  #flushUnlessFull(): void {
    try {
      this.flushAll();
    } catch (error) {
      this.#onFlushError(error);
    }
  }

  /** Schedules a retry after a transient error, and rethrows any other. */
  #onFlushError(error: unknown): void {
    this.retry.onFailure(error, this.memory.dirtyBytes, this.#options.now());
  }

  goBack(): void {
    if (this.#isReplacing) return;
    this.flusher.abandon();
    this.#reopen(this.state.tables.sql);
  }

  reload(dropsFilters = false): void {
    if (this.#isReplacing) return;
    this.#flushUnlessFull();
    this.state.cache.evictAll();
    if (!dropsFilters) return;
    for (const keyspace of this.state.keyspaces.bySpace.values()) keyspace.dropNameFilter();
  }

  get cache(): Pick<
    Cache,
    "heldBytes" | "derivedBytes" | "copiedBytes" | "dropDerived" | "shrink"
  > {
    return this.state.cache;
  }

  /** Releases SQLite's page cache, for an idle node. */
  shrinkMemory(): void {
    if (!this.#isReplacing && !this.#isClosed) this.state.tables.sql.exec("PRAGMA shrink_memory");
  }

  /** Whether the last write failed because the disk is full. */
  get diskFull(): boolean {
    return this.retry.isDiskFull;
  }

  /**
   * The bytes of keys and pages in memory, of those not yet durable, and of the gaps between them.
   * The number of lookups, and of those not answered from memory. The number of freed large
   * collections.
   */
  get memory(): Record<
    "heldBytes" | "dirtyBytes" | "freeBytes" | "lookups" | "misses" | "freedObjects",
    number
  > {
    const { cache, ledger: { lookups, misses, freedObjects } } = this.state;
    const dirtyBytes = cache.dirtyBytes + cache.frozenBytes + cache.spilledBytes;
    const { heldBytes, freeBytes } = cache;
    return { heldBytes, dirtyBytes, freeBytes, lookups, misses, freedObjects };
  }

  /**
   * Flushes and closes the connection before it returns. Resolves when no other thread has the file
   * open. Only then may the file be replaced. Without `flushes`, the changes in memory are dropped.
   */
  close(flushes = true): Promise<void> {
    this.#isClosed = true;
    if (!this.#isReplacing) {
      if (flushes) this.#flushUnlessFull();
      else this.flusher.abandon();
      ignoringDiskErrors(() => this.#checkpointer.run("closing"));
    }
    this.#options.spill?.clear();
    this.state.tables.sql.close();
    return this.#checkpointer.close();
  }

  /**
   * Switches to another state.db. `openNewFile` is called when no connection is open any more, and
   * puts the file in place and opens it. Until then, reads see the old state. Its unflushed changes
   * are lost. Make no changes before this resolves.
   */
  async replace(
    openNewFile: () => { readonly sql: SqlDatabase; readonly checkpointer: Checkpointer },
  ): Promise<void> {
    this.#isReplacing = true;
    await this.#checkpointer.close();
    if (this.#isClosed) return;
    this.state.tables.sql.close();
    const { sql, checkpointer } = openNewFile();
    this.#checkpointer = checkpointer;
    this.#isReplacing = false;
    this.#reopen(sql);
  }

  /** Whether a large command has partly arrived. A flush would have to write its chunks too. */
  get hasPartialCommand(): boolean {
    return this.state.hasPartialCommand;
  }

  /** The time until a flush must start, in milliseconds. */
  #dueWaitMs(): number {
    const { isChanged, isMidEntry, lastChangeIndex } = this.state;
    if (isMidEntry) return Infinity;
    if (this.flusher.hasFailed) return 0;
    if (!isChanged) return Infinity;
    if (this.#holds.size > 0) return CHECKPOINT_WAIT_MS;
    return this.schedule.waitMs(this.state.pending, lastChangeIndex);
  }
}
