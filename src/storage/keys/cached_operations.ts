import type { Bytes } from "../../base/bytes.ts";
import { type JoinedBytes, partsOf } from "../../base/joined_bytes.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import { EVICTION_STEPS, EVICTION_STEPS_MANY } from "./clock_hand.ts";
import { CachedKey, detailsOf, stringDetails } from "./cached_key.ts";
import { type CachedRedisOperationsOptions, FLUSH_LIMITS, WORK_LIMITS } from "./options.ts";
import {
  CHECKPOINT_WAIT_MS,
  type Checkpointer,
  InlineCheckpointer,
} from "../flush/checkpointer.ts";
import type { Collections, CollectionType } from "../collections/types.ts";
import type { FlushSchedule } from "../flush/schedule.ts";
import { expiredOf, namesIn, nextExpiryMsOf, swapDatabases } from "./keyspaces.ts";
import { KeyUsage } from "./key_usage.ts";
import { type Ledger, START_S } from "./ledger.ts";
import { OpenState } from "./open_state.ts";
import {
  type AppliedState,
  type KeyName,
  type KeyRecord,
  NO_EXPIRY,
  PREFETCH_MAX,
  type RedisOperations,
  type ScannedKey,
  type ScanPage,
  type StringEncoding,
} from "../redis_operations.ts";
import type { FoldersRequest, NamePage, NamesRequest, Page, PageRequest } from "../types.ts";
import { FlushRetry } from "../flush/retry.ts";
import { randomKeyOf } from "./random_key.ts";
import type { StateFlusher } from "../flush/flusher.ts";
import {
  type CachedString,
  LONG_STRING_BYTES_MIN,
  type LongString,
} from "../strings/long_string.ts";
import type { ChangeRecorder, TouchKind } from "../beside_keys/change_recorder.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { STEPS_PER_ROW, WorkMeter } from "./work_meter.ts";
import type { UnwrittenData } from "../flush/unwritten_data.ts";

/**
 * The RedisOperations of the server: reads are answered from memory, and state.db is written later.
 *
 * The log is already durable, so changes may wait in memory. The event loop calls `flushStep`
 * between its turns. It writes the changes in large transactions, together with the applied index.
 * After a crash, the log is applied again from that index. See README.md.
 */
export class CachedRedisOperations implements RedisOperations {
  /** All objects that depend on state.db. Replaced as a whole when a state.db is opened. */
  #state: OpenState;
  #checkpointer: Checkpointer;
  readonly #options: Required<Omit<CachedRedisOperationsOptions, "checkpointer" | "changes">>;
  readonly #changes: ChangeRecorder | undefined;
  readonly usage = new KeyUsage(() => this.#state);
  /** Reports long commands while they run. */
  readonly work: WorkMeter;
  /** The error that stopped the last write to state.db. */
  readonly retry = new FlushRetry();
  joined: readonly JoinedBytes[] | undefined;
  #isReplacing = false;
  #isClosed = false;

  /** Takes an open connection to state.db. No other connection may write. */
  constructor(sql: SqlDatabase, options: CachedRedisOperationsOptions) {
    this.#options = {
      ...FLUSH_LIMITS,
      hashSeed: 0,
      ...WORK_LIMITS,
      sideTables: [],
      ...options,
    };
    const { rowsPerLook, commandUnitsMax } = this.#options;
    this.work = new WorkMeter(rowsPerLook * STEPS_PER_ROW, commandUnitsMax);
    this.#changes = options.changes;
    this.#checkpointer = options.checkpointer ?? new InlineCheckpointer(sql);
    this.#state = this.#open(sql);
  }

  /** Starts from state.db, with no data in memory. */
  #open(sql: SqlDatabase, former?: Ledger): OpenState {
    this.retry.passed();
    return new OpenState(sql, {
      ...this.#options,
      flushWriter: this.#checkpointer.flushWriter,
      former,
      work: this.work,
      changed: (kind, db, key) => this.#change(kind, db, key),
    });
  }

  /** The changes that wait to be written. The caller should slow down clients with many writes. */
  get unwritten(): UnwrittenData {
    return this.#state.unwritten;
  }

  get flusher(): StateFlusher {
    return this.#state.flusher;
  }

  get schedule(): FlushSchedule {
    return this.#state.schedule;
  }

  // --- one key -------------------------------------------------------------------------------

  find(db: number, key: Bytes): KeyRecord | undefined {
    const record = this.#state.keyspaces[db].find(key);
    this.#evict();
    return record;
  }

  findWithoutUse(db: number, key: Bytes): KeyRecord | undefined {
    const record = this.#state.keyspaces[db].findWithoutUse(key);
    this.#evict();
    return record;
  }

  /** If the key was dropped from memory, this counts from when it was read again. */
  idleSeconds(db: number, key: Bytes): number {
    const record = this.#state.keyspaces[db].findWithoutUse(key);
    return record === undefined ? 0 : this.#state.ledger.nowS - Math.abs(record.usedAtS);
  }

  getBinary(db: number, key: Bytes): Bytes | undefined {
    const record = this.find(db, key);
    return record?.type === "string" ? record.value : undefined;
  }

  set(
    db: number,
    key: Bytes,
    value: Bytes,
    expireAtMs: number,
    encoding?: StringEncoding,
  ): void {
    this.work.memory.keepKey(db, key, value.length);
    if (value.length >= LONG_STRING_BYTES_MIN && this.#state.ledger.keepsPlaces) {
      const parts = partsOf(value, this.joined);
      this.#state.collections.setString(db, key, { whole: value, parts }, expireAtMs);
    } else {
      this.#change("set", db, key);
      const details = stringDetails(encoding);
      const version = ++this.#state.version;
      this.#state.keyspaces[db].put(key, "string", value, expireAtMs, version, details);
    }
    this.#evict();
  }

  prefetch(db: number, keys: readonly Bytes[], count: number): void {
    this.#state.keyspaces[db].records.prefetch(keys, count);
  }

  prefetchElements(db: number, key: Bytes, names: readonly Bytes[], count: number): void {
    this.#state.keyspaces[db].records.get(key)?.collection?.prefetch(names, count);
  }

  readTogether(run: () => void): void {
    this.flusher.readTogether(run);
  }

  mset(db: number, pairs: readonly (readonly [Bytes, Bytes])[]): void {
    for (let at = 0; at < pairs.length; at++) {
      if (at % PREFETCH_MAX === 0) this.#state.keyspaces[db].records.prefetchFirsts(pairs, at);
      this.set(db, pairs[at][0], pairs[at][1], NO_EXPIRY);
    }
  }

  del(db: number, key: Bytes): boolean {
    const isRemoved = this.#state.keyspaces[db].remove(key);
    if (!isRemoved) return false;
    this.#change("del", db, key);
    this.work.memory.keepKey(db, key, 0);
    return true;
  }

  setExpiry(db: number, key: Bytes, expireAtMs: number): boolean {
    const record = this.#state.keyspaces[db].find(key);
    if (record === undefined) return false;
    this.#put(db, key, record, expireAtMs);
    return true;
  }

  rename(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean {
    const record = this.#state.keyspaces[db].find(key);
    if (record === undefined || (db === toDb && key === toKey)) return record !== undefined;
    // Rows of another slot may be purged as a whole, so an owner must stay in its slot.
    if (record.collection !== undefined && db !== toDb) {
      this.copy(db, key, toDb, toKey);
      return this.del(db, key);
    }
    this.#change("del", db, key);
    this.#state.keyspaces[db].remove(key, true);
    this.del(toDb, toKey);
    this.#put(toDb, toKey, record, record.expireAtMs);
    return true;
  }

  copy(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean {
    const record = this.#state.keyspaces[db].find(key);
    if (record === undefined || (db === toDb && key === toKey)) return record !== undefined;
    const { collection, long } = record;
    const source = collection && this.#state.collections.load(collection);
    this.del(toDb, toKey);
    if (long !== undefined) {
      this.work.copyBytes(long.length / 4);
      this.set(toDb, toKey, long.value, record.expireAtMs);
    } else if (source === undefined) {
      this.#put(toDb, toKey, record, record.expireAtMs);
    } else {
      this.#state.isEditing = true;
      this.#state.collections.copy(source, toDb, toKey);
      if (record.expireAtMs !== NO_EXPIRY) this.setExpiry(toDb, toKey, record.expireAtMs);
    }
    return true;
  }

  // --- collections ---------------------------------------------------------------------------

  collection<T extends CollectionType>(
    db: number,
    key: Bytes,
    type: T,
    found?: KeyRecord,
  ): Collections[T] | undefined {
    // The record may have been dropped since, to free memory.
    const known = found instanceof CachedKey && found.collection?.record === found;
    const collection = (known ? found : this.#state.keyspaces[db].find(key))?.collection;
    if (collection?.type !== type) return undefined;
    return this.#state.collections.load(collection) as unknown as Collections[T];
  }

  edit<T extends CollectionType>(db: number, key: Bytes, type: T): Collections[T] {
    this.#state.isEditing = true;
    return this.#state.collections.edit(db, key, type) as unknown as Collections[T];
  }

  editString(db: number, key: Bytes): LongString {
    this.#state.isEditing = true;
    return this.#state.collections.edit(db, key, "string") as unknown as CachedString;
  }

  // --- a database ----------------------------------------------------------------------------

  size(db: number): number {
    return this.#state.keyspaces[db].keys;
  }

  sizeWithExpiry(db: number): number {
    return this.#state.keyspaces[db].expiring;
  }

  keys(db: number): Iterable<Bytes> {
    return namesIn(this.#state.keyspaces[db]);
  }

  scan(db: number, cursor: number, count: number): ScanPage {
    return this.#state.keyspaces[db].pages.up(cursor, count);
  }

  page(db: number, request: PageRequest): Page<ScannedKey> {
    return this.#state.keyspaces[db].pages.down(request);
  }

  names(db: number, request: NamesRequest): NamePage<ScannedKey> {
    return this.#state.keyspaces[db].names.page(request);
  }

  folders(db: number, request: FoldersRequest): NamePage<Bytes> {
    return this.#state.keyspaces[db].names.folders(request);
  }

  lineage(db: number): number {
    return this.#state.keyspaces[db].turns;
  }

  randomKey(db: number, random: number): Bytes | undefined {
    return randomKeyOf(this, db, random, this.#state.keyspaces[db].lastId);
  }

  flush(db: number): void {
    if (this.#state.keyspaces[db].keys > 0) this.#change("flush", db, "");
    this.#state.emptyDatabase(db);
  }

  swap(dbA: number, dbB: number): void {
    // Whoever follows the changes learns of a full sync that its databases were emptied.
    if (dbB < DATABASE_COUNT) this.#change("swap", dbA, String(dbB));
    else this.#change("flush", dbA, "");
    swapDatabases(this.#state.keyspaces, dbA, dbB, this.#state.ledger.keepsPlaces);
  }

  // --- expiry --------------------------------------------------------------------------------

  nextExpiryMs(): number {
    return nextExpiryMsOf(this.#state.keyspaces);
  }

  expired(timeMs: number, limit: number): readonly KeyName[] {
    return expiredOf(this.#state.keyspaces, timeMs, limit);
  }

  // --- the state machine ---------------------------------------------------------------------

  get applied(): Readonly<AppliedState> {
    return this.#state.applied;
  }

  setApplied(state: Readonly<AppliedState>): void {
    this.#state.isBetween = false;
    this.#state.isChanged = true;
    this.#state.applied = { ...state };
    this.#state.ledger.reached(state.version);
    for (const keyspace of this.#state.keyspaces) keyspace.endEntry();
    this.#state.isEditing = false;
    if (this.#state.collections.endEntry()) this.#evict(EVICTION_STEPS_MANY);
  }

  commandEnded(): void {
    this.#state.isEditing = false;
  }

  flushBeyond(bytes: number): void {
    if (bytes !== Infinity && this.unwritten.reserveBytes < -bytes) this.reload();
  }

  /** The number of changes of keys so far. */
  get changeCount(): number {
    return this.#state.version;
  }

  get durable(): Readonly<AppliedState> {
    return this.flusher.durable;
  }

  // --- writing behind ------------------------------------------------------------------------

  /**
   * The time until `flushStep` has work, in milliseconds: 0 for at once, Infinity when all is
   * durable. It is cheap. Call it at the end of each turn of the event loop.
   */
  flushWaitMs(): number {
    if (this.#isReplacing) return Infinity;
    const retryWaitMs = this.retry.waitMs(this.#options.now());
    if (retryWaitMs > 0) return retryWaitMs;
    if (this.flusher.isActive) return this.flusher.isWaiting ? CHECKPOINT_WAIT_MS : 0;
    // A transaction would make the -wal file grow during a checkpoint, so it starts only if there
    // are too many changes to wait.
    if (this.#checkpointer.isBusy && !this.unwritten.isMuch) return CHECKPOINT_WAIT_MS;
    return this.flusher.hasGarbage || this.flusher.isSparse ? 0 : this.#dueWaitMs();
  }

  /**
   * Works on what is due for about `budgetMs`. Returns true when more is due at once. Call it only
   * between applied entries. Any error that it throws is fatal. It throws none for a full disk or a
   * lock by another program: all changes are kept, and the write is tried again later.
   */
  flushStep(budgetMs: number): boolean {
    const deadlineMs = this.#options.now() + budgetMs;
    if (this.flushWaitMs() > 0) return false;
    try {
      if (this.flusher.hasFailed || !this.flusher.isActive) this.retry.prepare(this.#state.tables);
      if (this.flusher.hasFailed && this.#state.isChanged && !this.#state.isBetween) {
        this.#state.freeze();
      }
      if (!this.flusher.isActive) {
        if (this.#dueWaitMs() === 0) this.#state.freeze();
        else if (this.flusher.hasGarbage) this.flusher.purge(deadlineMs);
        else this.flusher.shrink(deadlineMs);
      }
      const wasActive = this.flusher.isActive;
      if (this.flusher.step(deadlineMs)) {
        if (wasActive) this.schedule.committed(this.flusher.commitMs);
        if (this.retry.mayCheckpoint(this.#state.tables)) this.#checkpointer.afterCommit();
      }
      // A write on another thread may still fail.
      if (!this.flusher.isRemote) this.retry.passed();
    } catch (error) {
      this.retry.failed(error, this.memory.dirtyBytes, this.#options.now());
    }
    return this.flushWaitMs() === 0;
  }

  /** By how much a checkpoint makes state.db longer, in bytes. */
  get growthBytes(): number {
    if (this.#isReplacing || this.#isClosed) return 0;
    const { sql, bytes } = this.#state.tables;
    return this.retry.reserve?.growthBytes(sql.path, bytes) ?? 0;
  }

  /** Sets the clock for the times when keys are used. `nowMs` is from a monotonic clock. */
  setClock(nowMs: number): void {
    this.#state.ledger.nowS = START_S + Math.floor(nowMs / 1000);
  }

  /** Makes all applied entries durable before it returns, for shutdown and snapshots. */
  flushAll(): void {
    this.flusher.step(Infinity);
    if (!this.#state.isChanged) return;
    this.#state.freeze();
    this.flusher.step(Infinity);
  }

  /** Flushes, unless the disk is full. Then changes stay in memory, and in the log for restarts. */
  #flushIfRoom(): void {
    try {
      this.flushAll();
    } catch (error) {
      this.retry.failed(error, this.memory.dirtyBytes, this.#options.now());
    }
  }

  goBack(): void {
    if (this.#isReplacing) return;
    this.flusher.abandon();
    this.#state = this.#open(this.#state.tables.sql, this.#state.ledger);
  }

  reload(): void {
    if (this.#isReplacing) return;
    this.#flushIfRoom();
    // The first round only marks records that were used since the hand's last round.
    for (let round = 0; round < 2; round++) this.#state.evict(Infinity, -1);
  }

  /**
   * Has keys take less memory, for when nobody uses them. Works for about `budgetMs`, between
   * applied entries. Returns true when more is to be done.
   */
  rest(budgetMs: number): boolean {
    if (this.#isReplacing || this.#isClosed) return false;
    const endMs = this.#options.now() + budgetMs;
    return this.#state.rest(() => this.#options.now() >= endMs);
  }

  /** Whether the last write failed because the disk is full. */
  get diskFull(): boolean {
    return this.retry.isDiskFull;
  }

  /** The memory in use, and how well it answers lookups. */
  get memory(): Ledger["memory"] {
    return this.#state.ledger.memory;
  }

  /**
   * Flushes and closes the connection before it returns. Resolves when no other thread has the file
   * open. Only then may the file be replaced.
   */
  close(): Promise<void> {
    this.#isClosed = true;
    if (!this.#isReplacing) this.#flushIfRoom();
    this.#state.tables.sql.close();
    return this.#checkpointer.close();
  }

  /**
   * Switches to another state.db. `replace` is called when no connection is open any more, and puts
   * the file in place and opens it. Until then, reads see the old state. Its unflushed changes are
   * lost. Make no changes before this resolves.
   */
  async replace(
    replace: () => { readonly sql: SqlDatabase; readonly checkpointer: Checkpointer },
  ): Promise<void> {
    this.#isReplacing = true;
    await this.#checkpointer.close();
    if (this.#isClosed) return;
    this.#state.tables.sql.close();
    const { sql, checkpointer } = replace();
    this.#checkpointer = checkpointer;
    this.#isReplacing = false;
    this.#state = this.#open(sql, this.#state.ledger);
  }

  /** Whether a large command has arrived in part. A flush would write its pieces as well. */
  get isUnfinished(): boolean {
    return this.#state.isUnfinished;
  }

  /** The time until a flush must start, in milliseconds. */
  #dueWaitMs(): number {
    if (!this.#state.isChanged || this.#state.isBetween) return Infinity;
    const { ledger, applied } = this.#state;
    return this.schedule.waitMs(ledger, applied.index, this.isUnfinished);
  }

  #change(kind: TouchKind, db: number, key: Bytes): void {
    this.#state.isBetween = true;
    this.#state.isChanged = true;
    this.work.step();
    // Nobody sees the databases beside the 16.
    if (db < DATABASE_COUNT) this.#changes?.touch(kind, db, key);
  }

  #put(db: number, key: Bytes, record: CachedKey, expireAtMs: number): void {
    this.#change("set", db, key);
    const { type, text, collection } = record;
    this.work.memory.keepKey(db, key, text.length);
    const details = collection === undefined ? record.details : detailsOf(collection);
    if (collection?.isPacked) this.#state.collections.list(collection);
    this.#state.keyspaces[db].put(key, type, text, expireAtMs, ++this.#state.version, details);
    this.#evict();
  }

  #evict(stepsMax = EVICTION_STEPS): void {
    const { cacheBytes } = this.#options;
    const state = this.#state;
    if (state.ledger.heldBytes > cacheBytes && !state.isEditing) state.evict(stepsMax, cacheBytes);
  }
}
