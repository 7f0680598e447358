import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import { SINCE } from "../../state_versions.ts";
import type { ChangeRecorder, TouchKind } from "../metadata/change_recorder.ts";
import type { SideTable } from "../metadata/side_table.ts";
import { Cache } from "../cache/cache.ts";
import type { SpillFile } from "../cache/spill_file.ts";
import { isLive, StateFlusher } from "../flush/flusher.ts";
import {
  FlushSchedule,
  type FlushScheduleOptions,
  type PendingChanges,
} from "../flush/schedule.ts";
import { SLOT_COUNT } from "../flush/schema.ts";
import { EMPTY_DATABASE, freeSlot, StateTables, type StoredDatabase } from "../flush/tables.ts";
import { UnwrittenData } from "../flush/unwritten_data.ts";
import type { FlushWriter } from "../flush/writer.ts";
import type { WorkMeter } from "../meters/work_meter.ts";
import { PageStore } from "../pages/page_store.ts";
import { TreeCursor } from "../pages/tree.ts";
import type { AppliedState } from "../redis_operations.ts";
import { RecordedDatabase } from "../sqlite/recorded_database.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import type { KeyObserver } from "./index_store.ts";
import { Keyspace, type KeyspaceContext } from "./keyspace.ts";
import { Ledger } from "./ledger.ts";

export interface OpenStateOptions extends FlushScheduleOptions {
  readonly hashSeed: number;
  readonly flushWriter: FlushWriter | undefined;
  readonly spill: SpillFile | undefined;
  readonly work: WorkMeter;
  readonly sideTables: readonly SideTable[];
  readonly changes: ChangeRecorder | undefined;
  readonly indexes: { readonly observer: KeyObserver | undefined };
}

/** An open state.db, with its data in memory and the changes to write to it. */
export class OpenState implements KeyspaceContext {
  readonly tables: StateTables;
  readonly ledger: Ledger;
  readonly cache: Cache;
  readonly pages: PageStore;
  readonly cursor: TreeCursor;
  readonly work: WorkMeter;
  readonly removed = new Map<number, Set<Bytes>>();
  readonly unwritten: UnwrittenData;
  readonly flusher: StateFlusher;
  readonly schedule: FlushSchedule;
  /** By database number. */
  readonly keyspaces: Keyspace[];
  applied: AppliedState;
  /** Whether anything changed since the last `setApplied`. */
  isBetween = false;
  /** Whether anything changed or was applied since the last freeze. */
  isChanged = false;
  readonly #options: OpenStateOptions;
  /** The keyspaces by `space`, and how many there were. */
  readonly #spaces = new Map<number, Keyspace>();
  #spacesMade = 0;
  /** Slots with rows that were flushed since the last freeze. */
  #pendingPurges: number[] = [];

  /** Takes the counts and the clock of the `former` state. No reference to it may remain. */
  constructor(sql: SqlDatabase, options: OpenStateOptions, former?: OpenState) {
    const { flushWriter: writer, cacheBytes, spill, sideTables } = this.#options = options;
    const remote = writer && { writer, recorder: RecordedDatabase.of(sql) };
    if (remote !== undefined) sql = remote.recorder;
    this.tables = new StateTables(sql);
    const { applied, version } = this.tables.applied();
    this.applied = applied;
    this.work = options.work;
    this.ledger = new Ledger(version, options.hashSeed, former?.ledger);
    this.cache = new Cache({
      limitBytes: cacheBytes,
      spill,
      isLive: (record) => isLive(record, this.#spaces, this.ledger.purges),
      onEvict: (record) => this.#spaces.get(record.space)?.evicted(record),
    });
    if (former !== undefined) this.cache.nowS = former.cache.nowS;
    this.pages = new PageStore(this.cache, this.tables.pages);
    this.cursor = new TreeCursor(this.pages);
    this.unwritten = new UnwrittenData(this.cache, cacheBytes);
    this.schedule = new FlushSchedule(options, applied.index);
    for (const table of sideTables) table.load(sql, applied.index);
    this.flusher = new StateFlusher(this.tables, this.cache, applied, options, remote);
    this.keyspaces = this.tables.databases().map((row, db) => this.#makeKeyspace(row, db));
  }

  get stateVersion(): number {
    return this.applied.version;
  }

  changed(kind: TouchKind, { db }: Keyspace, key: Bytes): void {
    this.isBetween = this.isChanged = true;
    this.work.step();
    // Clients do not see the databases beyond the first 16.
    if (db >= DATABASE_COUNT) return;
    this.#options.changes?.touch(kind, db, key);
    if (kind === "set" || kind === "del") this.#options.indexes.observer?.changed(db, key);
  }

  /** Notes that an entry is applied. */
  setApplied(state: Readonly<AppliedState>): void {
    this.isBetween = false;
    this.isChanged = true;
    this.applied = { ...state };
    for (const keyspace of this.keyspaces) keyspace.created.endEntry();
    if (this.removed.size > 0) this.removed.clear();
  }

  #makeKeyspace(row: StoredDatabase, db: number): Keyspace {
    const space = (this.#spacesMade++ % (2 ** 31 / SLOT_COUNT)) * SLOT_COUNT + row.slot;
    const keyspace = new Keyspace(this, row, space);
    keyspace.db = db;
    this.#spaces.set(space, keyspace);
    return keyspace;
  }

  /** Replaces a database by an empty one in another slot. The rows of the old one go later. */
  emptyDatabase(db: number): void {
    const old = this.keyspaces[db];
    this.#spaces.delete(old.space);
    if (old.keys > 0) this.cache.sweep();
    if (old.hasRows) this.#pendingPurges.push(old.slot);
    const used = new Set([...this.flusher.garbageSlots, ...this.#pendingPurges]);
    for (const { slot } of this.#spaces.values()) used.add(slot);
    const cursorEpoch = old.cursorEpoch +
      (this.stateVersion >= SINCE.stableCursors && old.keys > 0 ? 1 : 0);
    this.keyspaces[db] = this.#makeKeyspace({
      ...EMPTY_DATABASE,
      slot: freeSlot(used),
      cursorEpoch,
    }, db);
  }

  /** Exchanges two databases. Since version 2 this ends the cursors of both. */
  swapDatabases(dbA: number, dbB: number): void {
    const [a, b] = [this.keyspaces[dbA], this.keyspaces[dbB]];
    const more = this.stateVersion >= SINCE.stableCursors && a !== b ? 1 : 0;
    [a.cursorEpoch, b.cursorEpoch] = [b.cursorEpoch + more, a.cursorEpoch + more];
    [a.db, b.db] = [dbB, dbA];
    [this.keyspaces[dbA], this.keyspaces[dbB]] = [b, a];
  }

  /** Whether a command has arrived in part. */
  get isUnfinished(): boolean {
    return this.#options.sideTables.some((table) => table.isUnfinished === true);
  }

  get pending(): PendingChanges {
    const { cache: { dirtyBytes, dirtyCount }, ledger: { addedBytes }, isUnfinished } = this;
    let feedBytes = 0;
    for (const table of this.#options.sideTables) feedBytes += table.dirtyBytes ?? 0;
    return {
      dirtyBytes,
      dirtyCount,
      addedBytes,
      feedBytes,
      isUnfinished,
      isThrifty: this.tables.isThrifty,
    };
  }

  /** Hands all changes up to the last applied entry to the flusher. */
  freeze(): void {
    assert(!this.isBetween, "a state is flushed as of an applied entry");
    for (const table of this.#options.sideTables) table.freeze();
    const keyspaces = [...this.keyspaces];
    for (const keyspace of keyspaces) keyspace.freeze();
    const databases = keyspaces.map((keyspace) => keyspace.row);
    this.flusher.start({
      applied: this.applied,
      version: this.ledger.version,
      databases,
      spaces: new Set(this.#spaces.keys()),
      purges: this.#pendingPurges,
      ownerPurges: this.ledger.purges,
      committed: () => keyspaces.forEach((keyspace, db) => keyspace.committed(databases[db].due)),
    });
    this.#pendingPurges = [];
    this.ledger.purges = new Set();
    this.ledger.addedBytes = 0;
    this.isChanged = false;
    this.schedule.started();
    this.unwritten.frozen();
  }
}
