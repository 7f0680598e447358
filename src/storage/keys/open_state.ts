import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { isInternal } from "../databases.ts";
import type { ChangeRecorder, TouchKind } from "../metadata/change_recorder.ts";
import type { ShardTable } from "../metadata/shards.ts";
import type { Sources } from "../metadata/source.ts";
import type { SideTable } from "../metadata/side_table.ts";
import { Cache } from "../cache/cache.ts";
import type { SpillFile } from "../cache/spill_file.ts";
import { isLive, StateFlusher } from "../flush/flusher.ts";
import {
  FlushSchedule,
  type FlushScheduleOptions,
  type PendingChanges,
} from "../flush/schedule.ts";
import { StateTables } from "../flush/tables.ts";
import { UnwrittenData } from "../flush/unwritten_data.ts";
import type { FlushWriter } from "../flush/writer.ts";
import { TENANT_UNITS, type WorkMeter } from "../meters/work_meter.ts";
import type { CacheMisses } from "../misses/cache_misses.ts";
import { PageStore } from "../pages/page_store.ts";
import { TreeCursor } from "../pages/tree.ts";
import type { AppliedState } from "../redis_operations.ts";
import { RecordedDatabase } from "../sqlite/recorded_database.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { LabelIndex } from "./label_index.ts";
import type { KeyObserver } from "./index_store.ts";
import { Keyspace, type KeyspaceContext } from "./keyspace.ts";
import { Keyspaces } from "./keyspaces.ts";
import { Ledger } from "./ledger.ts";
import { KeptNames } from "./kept_names.ts";

export interface OpenStateOptions extends FlushScheduleOptions {
  readonly hashSeed: number;
  readonly documentBytes?: number;
  readonly shards: ShardTable;
  readonly sources: Pick<Sources, "active">;
  readonly flushWriter: FlushWriter | undefined;
  readonly spill?: SpillFile;
  readonly work: WorkMeter;
  readonly misses: CacheMisses;
  readonly indexMax: () => number;
  readonly sideTables: readonly SideTable[];
  readonly changes?: ChangeRecorder;
  readonly indexes: { readonly observer: KeyObserver | undefined };
}

/** An open state.db, with its data in memory and the changes to write to it. */
export class OpenState implements KeyspaceContext {
  readonly tables: StateTables;
  readonly ledger: Ledger;
  readonly keptNames: KeptNames = new KeptNames();
  readonly cache: Cache;
  readonly pages: PageStore;
  readonly cursor: TreeCursor;
  readonly work: WorkMeter;
  readonly removedNames = new Map<number, Set<Bytes>>();
  readonly unwritten: UnwrittenData;
  readonly flusher: StateFlusher;
  readonly schedule: FlushSchedule;
  readonly keyspaces: Keyspaces;
  readonly labels: LabelIndex = new LabelIndex(() => this.keyspaces);
  readonly shards: ShardTable;
  applied: AppliedState;
  /** The last entry that may have changed data. */
  lastChangeIndex: number;
  willChange: KeyspaceContext["willChange"];
  /** Whether anything changed since the last `setApplied`. */
  isMidEntry = false;
  /** Whether anything changed or was applied since the last freeze. */
  isChanged = false;
  readonly #options: OpenStateOptions;

  /** Copies the counters and the clock of the `former` state, and must not keep a reference. */
  constructor(sql: SqlDatabase, options: OpenStateOptions, former?: OpenState) {
    const { flushWriter: writer, cacheBytes, spill, sideTables } = this.#options = options;
    const remote = writer && { writer, recorder: RecordedDatabase.of(sql) };
    const onAllocate = (bytes: number) => options.work.pressure.reportAllocation(bytes);
    if (remote !== undefined) {
      sql = remote.recorder;
      remote.recorder.onAllocate = onAllocate;
    }
    this.tables = new StateTables(sql, options.misses, onAllocate);
    const { applied, version } = this.tables.applied();
    this.applied = applied;
    this.lastChangeIndex = applied.index;
    this.work = options.work;
    this.shards = options.shards;
    this.ledger = new Ledger(version, options.hashSeed, former?.ledger);
    this.cache = new Cache({
      limitBytes: cacheBytes,
      derivedBytesMax: options.documentBytes,
      spill,
      onAllocate,
      isLive: (record) => isLive(record, this.keyspaces.bySpace, this.ledger.ownersToPurge),
      onEvict: (record) => this.keyspaces.bySpace.get(record.space)?.onEvict(record),
    });
    if (former !== undefined) this.cache.nowS = former.cache.nowS;
    this.pages = new PageStore(this.cache, this.tables.pages);
    this.cursor = new TreeCursor(this.pages);
    this.unwritten = new UnwrittenData(this.cache, cacheBytes);
    this.schedule = new FlushSchedule(options, applied.index);
    for (const table of sideTables) table.load(sql, applied.index);
    this.flusher = new StateFlusher(this.tables, this.cache, applied, options, remote);
    this.keyspaces = new Keyspaces(this, () => this.flusher.garbageSlots, options.sources);
  }

  get stateVersion(): number {
    return this.applied.version;
  }

  changed(kind: TouchKind, { db }: Keyspace, key: Bytes): void {
    this.isMidEntry = this.isChanged = true;
    this.work.step();
    if (isInternal(db)) return;
    const { shards } = this;
    if (shards.isSharded) {
      if (kind !== "flush" && shards.hides(db, key)) return;
      if (shards.pausedMove !== undefined) {
        const slot = kind === "flush" ? undefined : shards.slotOf(db, key);
        shards.noteChange(this.applied.index + 1, slot);
      }
    }
    this.#options.changes?.touch(kind, db, key);
    this.#chargeChange(db);
    if (kind === "set" || kind === "del") this.#options.indexes.observer?.onKeyChanged(db, key);
  }

  countChange({ db }: Keyspace, key: Bytes): void {
    this.work.step();
    if (isInternal(db) || (this.shards.isSharded && this.shards.hides(db, key))) return;
    this.#chargeChange(db);
  }

  #chargeChange(db: number): void {
    this.work.changes++;
    this.work.spendOfTenant(db, TENANT_UNITS.change);
  }

  /** A database's keyspace, for a change by the running entry that no listener is told about. */
  keyspaceToChange(db: number): Keyspace {
    this.isMidEntry = this.isChanged = true;
    this.cache.trim();
    return this.keyspaces.get(db);
  }

  /** Notes that an entry is applied. */
  setApplied(state: Readonly<AppliedState>, changesNoData = false): void {
    if (!changesNoData) this.lastChangeIndex = state.index;
    this.labels.endEntry();
    this.isMidEntry = false;
    this.isChanged = true;
    this.applied = { ...state };
    this.keyspaces.endEntry();
    if (this.removedNames.size > 0) this.removedNames.clear();
  }

  /** Whether only some chunks of a large command have arrived. */
  get hasPartialCommand(): boolean {
    return this.#options.sideTables.some((table) => table.hasPartialCommand === true);
  }

  get pending(): PendingChanges {
    const { dirtyBytes, spilledBytes, dirtyCount } = this.cache;
    let feedBytes = 0;
    for (const table of this.#options.sideTables) feedBytes += table.dirtyBytes ?? 0;
    return {
      // Writers wait for spilled pages too: see UnwrittenData.
      dirtyBytes: dirtyBytes + spilledBytes,
      dirtyCount,
      addedBytes: this.ledger.addedBytes,
      feedBytes,
      isUnfinished: this.hasPartialCommand,
      isDiskLow: this.tables.isDiskLow,
    };
  }

  /** Hands all changes up to the last applied entry to the flusher. */
  freeze(): void {
    assert(!this.isMidEntry, "a state is flushed as of an applied entry");
    for (const table of this.#options.sideTables) table.freeze();
    this.flusher.start({
      applied: this.applied,
      version: this.ledger.version,
      ...this.keyspaces.freeze(),
      ownerPurges: this.ledger.ownersToPurge,
    });
    this.ledger.ownersToPurge = new Set();
    this.ledger.addedBytes = 0;
    this.isChanged = false;
    this.schedule.onFlushStarted(this.lastChangeIndex);
    this.unwritten.onFlushStarted();
  }
}
