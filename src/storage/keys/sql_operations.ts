import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import { SINCE } from "../../state_versions.ts";
import { START_S } from "../cache/cache.ts";
import { type CacheRecord, TREE } from "../cache/record.ts";
import { LONG_STRING_BYTES_MIN, PagedString } from "../collections/long_string.ts";
import type { Collections, CollectionType } from "../collections/types.ts";
import { databaseId, isInternal, type TenantId } from "../databases.ts";
import {
  CHECKPOINT_WAIT_MS,
  type Checkpointer,
  InlineCheckpointer,
} from "../flush/checkpointer.ts";
import type { StateFlusher } from "../flush/flusher.ts";
import { FlushRetry } from "../flush/retry.ts";
import { FLUSH_LIMITS, type FlushSchedule } from "../flush/schedule.ts";
import type { UnwrittenData } from "../flush/unwritten_data.ts";
import { SettingsTable } from "../metadata/settings.ts";
import type { ShardTable } from "../metadata/shards.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { TENANT_UNITS, WorkMeter } from "../meters/work_meter.ts";
import {
  type AppliedState,
  type KeyName,
  type KeyRecord,
  NO_EXPIRY,
  type RedisOperations,
  type ScannedKey,
  type ScanPage,
  type StringEncoding,
} from "../redis_operations.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import type { LabelIndex } from "./label_index.ts";
import type {
  FoldersRequest,
  NamePage,
  NamesRequest,
  Page,
  PageRequest,
  SearchRequest,
} from "../types.ts";
import { IndexStore } from "./index_store.ts";
import { KeyNames } from "./key_names.ts";
import { KeyUsage } from "./key_usage.ts";
import type { Keyspace } from "./keyspace.ts";
import { OpenState } from "./open_state.ts";
import { type SqlRedisOperationsOptions, WORK_LIMITS } from "./options.ts";
import { randomKeyOf } from "./random_key.ts";
import { RawKeys } from "./raw_keys.ts";
import { FoundKey, valueOf } from "./values.ts";
import { beforeClose } from "../flush/checkpoint.ts";

/** The records that the clock hand passes in a step of the background work. */
const TRIM_STEPS_IDLE = 4096;
const KEYS_PER_PAGE = 256;

/**
 * The RedisOperations of the server: reads are answered from memory, and state.db is written later.
 *
 * The log is already durable, so changes may wait in memory. The event loop calls `flushStep`
 * between its turns. It writes the changes in large transactions, together with the applied index.
 * After a crash, the log is applied again from that index. See README.md.
 */
export class SqlRedisOperations implements RedisOperations {
  /** All objects that depend on state.db. Replaced as a whole when a state.db is opened. */
  #state: OpenState;
  #checkpointer: Checkpointer;
  readonly #options: SqlRedisOperationsOptions;
  readonly usage = new KeyUsage(() => this.#state);
  readonly indexes = new IndexStore(() => this.#state);
  readonly shards: ShardTable;
  readonly raw: RawKeys = new RawKeys(() => this.#state);
  /** Reports long commands while they run. */
  readonly work: WorkMeter;
  /** The error that stopped the last write to state.db. */
  readonly retry = new FlushRetry();
  /** The last entry that is durable in the log, which state.db must not get ahead of. */
  indexMax: () => number = () => Infinity;
  #isReplacing = false;
  #isClosed = false;
  /** While there are any, no further flush starts by itself. */
  readonly #holds = new Set<object>();

  /** Takes an open connection to state.db. No other connection may write. */
  constructor(sql: SqlDatabase, options: SqlRedisOperationsOptions) {
    this.#options = options;
    this.shards = options.shards ?? new SettingsTable().shards;
    const { stepsPerCheck, commandUnitsMax } = { ...WORK_LIMITS, ...options };
    this.work = new WorkMeter(stepsPerCheck, commandUnitsMax);
    this.#checkpointer = options.checkpointer ?? new InlineCheckpointer(sql);
    this.#state = this.#open(sql);
  }

  /** Starts from state.db, with no data in memory. */
  #open(sql: SqlDatabase, former?: OpenState): OpenState {
    this.retry.passed();
    const { spill, changes, hashSeed = 0, sideTables = [], ...limits } = this.#options;
    const { flushWriter } = this.#checkpointer;
    return new OpenState(sql, {
      ...FLUSH_LIMITS,
      ...limits,
      spill,
      changes,
      hashSeed,
      sideTables,
      flushWriter,
      shards: this.shards,
      indexes: this.indexes,
      work: this.work,
      indexMax: () => this.indexMax(),
    }, former);
  }

  #reopen(sql: SqlDatabase): void {
    this.#state = this.#open(sql, this.#state);
    this.raw.observe(this.raw.observer);
    this.indexes.observer?.reopened();
  }

  /** Whether `replace` is in progress, so that nothing may change. */
  get isReplacing(): boolean {
    return this.#isReplacing;
  }

  /** The changes that wait to be written. The caller should slow down clients with many writes. */
  get unwritten(): UnwrittenData {
    return this.#state.unwritten;
  }

  get labels(): LabelIndex {
    return this.#state.labels;
  }

  get slabBytes(): number {
    return this.#state.cache.slabBytes;
  }

  get flusher(): StateFlusher {
    return this.#state.flusher;
  }

  get schedule(): FlushSchedule {
    return this.#state.schedule;
  }

  // --- one key -------------------------------------------------------------------------------

  /** A database. Each call that may add records to the cache begins with this. */
  #keyspace(db: number): Keyspace {
    this.#state.cache.trim();
    return this.#state.keyspaces.get(db);
  }

  find(db: number, key: Bytes): KeyRecord | undefined {
    const keyspace = this.#keyspace(db);
    return this.#found(keyspace, key, keyspace.use(key));
  }

  findWithoutUse(db: number, key: Bytes): KeyRecord | undefined {
    const keyspace = this.#keyspace(db);
    return this.#found(keyspace, key, keyspace.recordOf(key));
  }

  #found(keyspace: Keyspace, key: Bytes, record: CacheRecord | undefined): KeyRecord | undefined {
    if (record === undefined || this.shards.hides(key)) return undefined;
    return new FoundKey(keyspace, key, record);
  }

  /** If the key was evicted from the cache, this may count from when it was read again. */
  idleSeconds(db: number, key: Bytes): number {
    const record = this.#keyspace(db).recordOf(key);
    return record === undefined ? 0 : this.#state.cache.nowS - Math.abs(record.usedAtS);
  }

  getBinary(db: number, key: Bytes): Bytes | undefined {
    const record = this.find(db, key);
    return record?.type === "string" ? record.value : undefined;
  }

  set(db: number, key: Bytes, value: Bytes, expireAtMs: number, encoding?: StringEncoding): void {
    this.work.memory.keepKey(db, key, value.length);
    this.work.spendOfTenant(db, TENANT_UNITS.storedKey);
    const keyspace = this.#keyspace(db);
    if (!this.#isLong(value.length)) {
      this.#state.changed("set", keyspace, key);
      return keyspace.putString(key, value, expireAtMs, encoding);
    }
    const before = keyspace.recordOf(key);
    const wasLong = before?.type === "string" && before.has(TREE);
    const isExpiryNew = wasLong && before.expireAtMs !== expireAtMs;
    if (!wasLong) keyspace.putTree(key, "string", "raw", expireAtMs);
    new PagedString(keyspace, key).assign(value);
    if (isExpiryNew) keyspace.setExpiry(keyspace.recordOf(key) as CacheRecord, expireAtMs);
  }

  /** Version 1 of the state machine has no long strings. */
  #isLong(length: number): boolean {
    return length >= LONG_STRING_BYTES_MIN && this.applied.version >= SINCE.longStrings;
  }

  setRange(db: number, key: Bytes, offset: number, patch: Bytes, replaces = false): number {
    const keyspace = this.#keyspace(db);
    const record = replaces ? undefined : keyspace.recordOf(key);
    const long = new PagedString(keyspace, key);
    if (record?.has(TREE)) {
      this.work.copyBytes(Math.max(0, offset - long.length) + patch.length);
      long.write(offset, patch);
      return long.length;
    }
    const [text, expireAtMs] = [record?.text ?? "", record?.expireAtMs ?? NO_EXPIRY];
    const end = offset + patch.length;
    const length = Math.max(text.length, end);
    this.work.copyBytes(length);
    if (this.#isLong(length)) {
      keyspace.putTree(key, "string", "raw", expireAtMs);
      long.write(offset, patch, text);
    } else {
      this.work.memory.need(end);
      const head = offset === text.length ? text : text.slice(0, offset).padEnd(offset, "\0");
      this.set(db, key, head + patch + text.slice(end), expireAtMs, "raw");
    }
    return length;
  }

  prefetch(db: number, keys: readonly Bytes[]): void {
    this.#state.keyspaces.find(db)?.prefetch(keys);
  }

  /** Also times the entries that `run` applies: a replay would take as long. */
  readTogether(run: () => void): void {
    const { index } = this.applied;
    const startMs = this.#options.now();
    this.flusher.readTogether(run);
    const entries = this.applied.index - index;
    if (entries > 0) this.schedule.applied(entries, this.#options.now() - startMs);
  }

  mset(db: number, pairs: readonly (readonly [Bytes, Bytes])[]): void {
    for (const [key, value] of pairs) this.set(db, key, value, NO_EXPIRY);
  }

  del(db: number, key: Bytes): boolean {
    const keyspace = this.#keyspace(db);
    if (!keyspace.remove(key)) return false;
    this.#state.changed("del", keyspace, key);
    this.work.memory.keepKey(db, key, 0);
    return true;
  }

  setExpiry(db: number, key: Bytes, expireAtMs: number): boolean {
    const keyspace = this.#keyspace(db);
    const record = keyspace.use(key);
    if (record === undefined) return false;
    this.#state.changed("set", keyspace, key);
    this.work.memory.keepKey(db, key, record.has(TREE) ? 0 : record.valueBytes);
    keyspace.setExpiry(record, expireAtMs);
    return true;
  }

  rename(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean {
    const keyspace = this.#keyspace(db);
    const record = keyspace.use(key);
    if (record === undefined || (db === toDb && key === toKey)) return record !== undefined;
    // The rows of a slot may be purged as a whole, so an owner must stay in its slot.
    if (record.has(TREE) && db !== toDb) {
      return this.copy(db, key, toDb, toKey) && this.del(db, key);
    }
    this.#state.changed("del", keyspace, key);
    if (!record.has(TREE)) return this.#copyString(record, toDb, toKey, () => keyspace.remove(key));
    keyspace.renameTree(key, toKey, () => {
      this.del(db, toKey);
      this.#state.changed("set", keyspace, toKey);
    });
    this.work.memory.keepKey(db, toKey, 0);
    return true;
  }

  copy(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean {
    const keyspace = this.#keyspace(db);
    const record = keyspace.use(key);
    if (record === undefined || (db === toDb && key === toKey)) return record !== undefined;
    if (!record.has(TREE)) return this.#copyString(record, toDb, toKey);
    const { type, expireAtMs, size } = record;
    const source = valueOf(keyspace, key, type);
    const bytes = ITEM_BYTES + toKey.length + source.countedBytes;
    if (this.applied.version >= SINCE.refusalBeforeChanges) this.work.memory.need(bytes);
    this.del(toDb, toKey);
    const target = this.#keyspace(toDb);
    this.work.spend(type === "string" ? size / 4 / 4096 : size / 8);
    this.work.charge(bytes / 64);
    this.work.memory.keep(bytes);
    // A long string takes its expiry without a further version.
    if (type === "string") target.putTree(toKey, type, "raw", expireAtMs);
    this.work.memory.aside(Infinity, () => source.copyTo(valueOf(target, toKey, type)));
    if (type !== "string" && expireAtMs !== NO_EXPIRY) this.setExpiry(toDb, toKey, expireAtMs);
    return true;
  }

  /** `before` runs when the record has been read. */
  #copyString(record: CacheRecord, db: number, key: Bytes, before?: () => void): true {
    const { text, expireAtMs, encoding } = record;
    before?.();
    this.del(db, key);
    const keyspace = this.#keyspace(db);
    this.#state.changed("set", keyspace, key);
    this.work.memory.keepKey(db, key, text.length);
    keyspace.putString(key, text, expireAtMs, encoding);
    return true;
  }

  // --- collections ---------------------------------------------------------------------------

  collection<T extends CollectionType>(
    db: number,
    key: Bytes,
    type: T,
  ): Collections[T] | undefined {
    const keyspace = this.#keyspace(db);
    if (keyspace.recordOf(key)?.type !== type) return undefined;
    return valueOf(keyspace, key, type) as unknown as Collections[T];
  }

  edit<T extends CollectionType>(db: number, key: Bytes, type: T): Collections[T] {
    const keyspace = this.#keyspace(db);
    assert((keyspace.recordOf(key)?.type ?? type) === type, "a key to edit has that type");
    return valueOf(keyspace, key, type) as unknown as Collections[T];
  }

  // --- a database ----------------------------------------------------------------------------

  databases(tenant?: TenantId): readonly number[] {
    return this.#state.keyspaces.ids(tenant);
  }

  size(db: number): number {
    return (this.#state.keyspaces.find(db)?.keys ?? 0) - this.shards.hiddenCount(db, 0);
  }

  sizeWithExpiry(db: number): number {
    return (this.#state.keyspaces.find(db)?.expiring ?? 0) - this.shards.hiddenCount(db, 1);
  }

  sizeWithFieldExpiry(db: number): number {
    return this.#state.keyspaces.find(db)?.expiringHashes ?? 0;
  }

  *keys(db: number): Iterable<Bytes> {
    let cursor = 0;
    const size = this.size(db);
    do {
      const page = this.scan(db, cursor, KEYS_PER_PAGE);
      for (const key of page.keys) {
        this.work.list(db, 1, size);
        yield key;
      }
      cursor = page.cursor;
    } while (cursor !== 0);
  }

  scan(db: number, cursor: number, count: number): ScanPage {
    const page = this.#state.keyspaces.get(db).pages.up(cursor, count);
    if (!this.shards.hasHidden) return page;
    return { ...page, keys: page.keys.filter((key) => !this.shards.hides(key)) };
  }

  page(db: number, request: PageRequest): Page<ScannedKey> {
    const size = this.size(db);
    this.work.list(db, Math.min(request.count, size), size);
    const page = this.raw.page(db, request);
    if (!this.shards.hasHidden) return page;
    return { ...page, found: page.found.filter(({ key }) => !this.shards.hides(key)) };
  }

  search(db: number, request: SearchRequest): Page<ScannedKey> {
    const { pages, keys, created } = this.#state.keyspaces.get(db);
    // How many keys it passes depends on the node, so its work is estimated from the ids.
    const density = keys / Math.max(1, created.lastId);
    // Among mostly unused ids, a tenant could search a dense range for far less than its cost.
    if (this.work.isCalibrated && density < 1 / 8) return { next: request.before, found: [] };
    const { next, found } = pages.search(request);
    const passed = (request.before - next) * density;
    if (this.work.isCalibrated) this.work.list(db, passed, keys);
    else this.work.spend(Math.ceil(passed));
    return { next, found: found.filter(({ key }) => !this.shards.hides(key)) };
  }

  names(db: number, request: NamesRequest): NamePage<ScannedKey> {
    return this.#keyNames(db).page(request);
  }

  folders(db: number, request: FoldersRequest): NamePage<Bytes> {
    return this.#keyNames(db).folders(request);
  }

  #keyNames(db: number): KeyNames {
    return new KeyNames(this.#state.tables.byName, this.#state.keyspaces.get(db), this.shards);
  }

  lineage(db: number): number {
    return this.#state.keyspaces.find(db)?.cursorEpoch ?? 0;
  }

  identity(db: number): object | undefined {
    return this.#state.keyspaces.find(db);
  }

  randomKey(db: number, random: number): Bytes | undefined {
    return randomKeyOf(this, db, random, this.#state.keyspaces.get(db).created.lastId);
  }

  deleteAll(db: number): void {
    const keyspace = this.#state.keyspaces.find(db);
    if (keyspace !== undefined && keyspace.keys > 0) this.#state.changed("flush", keyspace, "");
    this.shards.emptied(db);
    this.raw.observer?.emptied(db);
    this.#state.keyspaces.empty(db);
    this.labels.flushed(db);
    this.indexes.observer?.flushed(db);
  }

  deleteTenant(tenant: TenantId): void {
    for (let number = 0; number < DATABASE_COUNT; number++) {
      this.deleteAll(databaseId(tenant, number));
    }
    this.#state.keyspaces.removeAll(tenant);
  }

  swap(dbA: number, dbB: number): void {
    const keyspace = this.#state.keyspaces.get(dbA);
    // Followers of the changes learn of a full sync that its databases were emptied.
    if (!isInternal(dbB)) this.#state.changed("swap", keyspace, String(dbB));
    else this.#state.changed("flush", keyspace, "");
    this.#state.keyspaces.swap(dbA, dbB);
    this.labels.swapped(dbA, dbB);
    this.indexes.observer?.swapped(dbA, dbB);
  }

  // --- expiry --------------------------------------------------------------------------------

  nextExpiryMs(): number {
    return this.#state.keyspaces.nextExpiryMs();
  }

  expired(timeMs: number, limit: number): readonly KeyName[] {
    return this.#state.keyspaces.expired(timeMs, limit);
  }

  // --- the state machine ---------------------------------------------------------------------

  get applied(): Readonly<AppliedState> {
    return this.#state.applied;
  }

  setApplied(state: Readonly<AppliedState>): void {
    this.indexes.observer?.endEntry();
    this.#state.setApplied(state);
  }

  flushBeyond(bytes: number): void {
    if (bytes !== Infinity && this.unwritten.reserveBytes < -bytes) this.reload();
  }

  skipVersions(count: number, upTo: number): number {
    const { ledger } = this.#state;
    const skipped = Math.max(count, upTo - ledger.version);
    ledger.version += skipped;
    return skipped;
  }

  /** The number of changes of keys so far, and of skipped versions. */
  get changeCount(): number {
    return this.#state.ledger.version;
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
    const { hasGarbage, lacksChecksums, isSparse } = this.flusher;
    const hasWork = hasGarbage || lacksChecksums || isSparse || this.#state.cache.isSweeping;
    return hasWork ? 0 : this.#dueWaitMs();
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
      if (!this.flusher.isActive) {
        this.retry.prepare(this.#state.tables, this.#checkpointer);
        // Until they are swept, the keys of an emptied database count for the size of a flush.
        const sweepsFirst = this.flusher.hasFailed && this.#state.cache.isSweeping;
        if (this.#dueWaitMs() === 0 && !sweepsFirst) this.#state.freeze();
        else if (this.#state.cache.isSweeping) this.#state.cache.trim(TRIM_STEPS_IDLE);
        else if (this.flusher.hasGarbage) this.flusher.purge(deadlineMs);
        else if (this.flusher.lacksChecksums) this.flusher.addChecksums(deadlineMs);
        else this.flusher.shrink(deadlineMs);
      }
      const isDone = this.flusher.step(deadlineMs);
      if (isDone && this.retry.mayCheckpoint(this.#state.tables)) this.#checkpointer.afterCommit();
      // A write on another thread may still fail.
      if (!this.flusher.isRemote) this.retry.passed();
    } catch (error) {
      this.retry.failed(error, this.memory.dirtyBytes, this.#options.now());
    }
    return this.flushWaitMs() === 0;
  }

  /** Call this regularly. `isShort`: the disk has little free space, so the files are shortened. */
  economize(isShort: boolean): void {
    if (!this.flusher.economize(isShort) || !this.retry.mayCheckpoint(this.#state.tables)) return;
    this.#checkpointer.run("truncate");
  }

  /** By how much a checkpoint makes state.db longer, in bytes. */
  get growthBytes(): number {
    if (this.#isReplacing || this.#isClosed) return 0;
    const { sql, bytes } = this.#state.tables;
    return this.retry.reserve?.growthBytes(sql.path, bytes) ?? 0;
  }

  /** Sets the clock for the times when keys are used. `nowMs` is from a monotonic clock. */
  setClock(nowMs: number): void {
    this.#state.cache.nowS = START_S + Math.floor(nowMs / 1000);
  }

  /** Writes all applied entries before it returns. If some are after `indexMax`, they follow later. */
  flushAll(): void {
    if (!this.flusher.step(Infinity)) return;
    if (!this.#state.isChanged && !this.flusher.hasFailed) return;
    this.#state.freeze();
    this.flusher.step(Infinity);
  }

  /**
   * Starts to flush exactly the entries that are applied now. state.db then stays at that index
   * until the returned function is called, unless an undo or a lack of memory forces a flush.
   */
  flushAndHold(): () => void {
    try {
      const isEarly = !this.flusher.step(Infinity);
      if (isEarly) this.flusher.giveUp();
      if (isEarly || (this.#state.isChanged && !this.flusher.hasFailed)) this.#state.freeze();
    } catch (error) {
      this.retry.failed(error, this.memory.dirtyBytes, this.#options.now());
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
      this.retry.failed(error, this.memory.dirtyBytes, this.#options.now());
    }
  }

  goBack(): void {
    if (this.#isReplacing) return;
    this.flusher.abandon();
    this.#reopen(this.#state.tables.sql);
  }

  reload(): void {
    if (this.#isReplacing) return;
    this.#flushUnlessFull();
    this.#state.cache.evictAll();
  }

  /** Releases SQLite's page cache, for an idle node. */
  shrinkMemory(): void {
    if (!this.#isReplacing && !this.#isClosed) this.#state.tables.sql.exec("PRAGMA shrink_memory");
  }

  /** Whether the last write failed because the disk is full. */
  get diskFull(): boolean {
    return this.retry.isDiskFull;
  }

  /**
   * The bytes of keys and pages in memory, and of those not yet durable. The number of lookups, and
   * of those not answered from memory. The number of freed large collections.
   */
  get memory(): Record<"heldBytes" | "dirtyBytes" | "lookups" | "misses" | "freedObjects", number> {
    const { cache, ledger: { lookups, misses, freedObjects } } = this.#state;
    const dirtyBytes = cache.dirtyBytes + cache.frozenBytes + cache.spilledBytes;
    return { heldBytes: cache.heldBytes, dirtyBytes, lookups, misses, freedObjects };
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
      beforeClose(() => this.#checkpointer.run("closing"));
    }
    this.#options.spill?.clear();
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
    this.#reopen(sql);
  }

  /** Whether a large command has arrived in part. A flush would write its pieces as well. */
  get isUnfinished(): boolean {
    return this.#state.isUnfinished;
  }

  /** The time until a flush must start, in milliseconds. */
  #dueWaitMs(): number {
    const { isChanged, isMidEntry, applied } = this.#state;
    if (isMidEntry) return Infinity;
    if (this.flusher.hasFailed) return 0;
    if (!isChanged) return Infinity;
    if (this.#holds.size > 0) return CHECKPOINT_WAIT_MS;
    return this.schedule.waitMs(this.#state.pending, applied.index);
  }
}
