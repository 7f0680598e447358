import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { TouchKind } from "../beside_keys/change_recorder.ts";
import type { SideTable } from "../beside_keys/side_table.ts";
import { CollectionStore } from "../collections/store.ts";
import { StateFlusher } from "../flush/flusher.ts";
import { RecordedDatabase } from "../flush/recorded_database.ts";
import { FlushSchedule } from "../flush/schedule.ts";
import { EMPTY_DATABASE, freeSlot, StateTables, type StoredDatabase } from "../flush/tables.ts";
import { UnwrittenData } from "../flush/unwritten_data.ts";
import type { FlushWriter } from "../flush/writer.ts";
import type { AppliedState } from "../redis_operations.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { ClockHand } from "./clock_hand.ts";
import { Keyspace } from "./keyspace.ts";
import { Ledger } from "./ledger.ts";
import { nameMaps } from "./name_map.ts";
import type { CachedRedisOperationsOptions } from "./options.ts";
import type { WorkMeter } from "./work_meter.ts";

export interface OpenStateOptions
  extends Required<Omit<CachedRedisOperationsOptions, "checkpointer" | "changes">> {
  readonly flushWriter: FlushWriter | undefined;
  /** The ledger of the previous state, whose counts are kept. */
  readonly former: Ledger | undefined;
  readonly work: WorkMeter;
  readonly sideTables: readonly SideTable[];
  changed(kind: TouchKind, db: number, key: Bytes): void;
}

/** An open state.db, with its data in memory and the changes to write to it. */
export class OpenState {
  readonly tables: StateTables;
  readonly ledger: Ledger;
  readonly unwritten: UnwrittenData;
  readonly flusher: StateFlusher;
  readonly keyspaces: Keyspace[];
  readonly collections: CollectionStore;
  readonly schedule: FlushSchedule;
  readonly #hand = new ClockHand();
  /** The database whose keys rest next. */
  #restDb = 0;
  readonly #sideTables: readonly SideTable[];
  /** Slots with rows that were flushed since the last freeze. */
  #pendingPurges: number[] = [];
  applied: AppliedState;
  version: number;
  /** Whether anything changed since the last `setApplied`. */
  isBetween = false;
  /** Whether anything changed or was applied since the last freeze. */
  isChanged = false;
  /** Whether a collection was returned for changes. Then nothing is evicted until `setApplied`. */
  isEditing = false;

  constructor(sql: SqlDatabase, options: OpenStateOptions) {
    const writer = options.flushWriter;
    const remote = writer && { writer, recorder: RecordedDatabase.of(sql) };
    if (remote !== undefined) sql = remote.recorder;
    this.tables = new StateTables(sql);
    this.ledger = new Ledger(options.hashSeed, options.former);
    nameMaps.seed = options.hashSeed;
    this.unwritten = new UnwrittenData(this.ledger, options.cacheBytes);
    const { applied, version } = this.tables.applied();
    this.applied = applied;
    this.ledger.reached(applied.version);
    this.version = version;
    this.schedule = new FlushSchedule(options, applied.index);
    this.#sideTables = options.sideTables;
    for (const table of options.sideTables) table.load(sql, applied.index);
    this.flusher = new StateFlusher(this.tables, this.ledger, applied, options, remote);
    this.collections = new CollectionStore({
      elements: this.tables.elements,
      keyspaces: () => this.keyspaces,
      work: options.work,
      wholeElementsMax: options.wholeElementsMax,
      cacheBytes: options.cacheBytes,
      nextVersion: (count = 1) => this.version += count,
      entry: () => this.ledger.keepsPlaces ? this.applied.index + 1 : 0,
      isPacking: () => this.ledger.isPacking,
      changed: (kind, db, key) => options.changed(kind, db, key),
    });
    this.keyspaces = this.tables.databases().map((row) => this.makeKeyspace(row));
  }

  /** See ClockHand. */
  evict(stepsMax: number, cacheBytes: number): void {
    const wholeElementsMax = this.collections.copiedAbove;
    this.#hand.evict(this.keyspaces, this.ledger, cacheBytes, wholeElementsMax, stepsMax);
  }

  /** Has keys rest until `isOver`, see KeyMap. Returns true if there is more to do. */
  rest(isOver: () => boolean): boolean {
    while (!isOver()) {
      if (this.keyspaces[this.#restDb].records.rest(this.ledger.cleanBelow)) continue;
      this.#restDb = (this.#restDb + 1) % this.keyspaces.length;
      if (this.#restDb > 0) continue;
      this.tables.sql.exec("PRAGMA shrink_memory");
      return false;
    }
    return true;
  }

  makeKeyspace(row: StoredDatabase): Keyspace {
    return new Keyspace(this.tables, this.ledger, row, (type) => this.collections.make(type));
  }

  /** Replaces a database by an empty one in another slot. The rows of the old one go later. */
  emptyDatabase(db: number): void {
    const old = this.keyspaces[db];
    old.abandon();
    if (old.hasRows) this.#pendingPurges.push(old.slot);
    const used = new Set([...this.flusher.garbageSlots, ...this.#pendingPurges]);
    for (const [other, { slot }] of this.keyspaces.entries()) {
      if (other !== db) used.add(slot);
    }
    const turns = old.turns + (this.ledger.keepsPlaces && old.keys > 0 ? 1 : 0);
    this.keyspaces[db] = this.makeKeyspace({ ...EMPTY_DATABASE, slot: freeSlot(used), turns });
  }

  /** Whether a command has arrived in part. */
  get isUnfinished(): boolean {
    return this.#sideTables.some((table) => table.isUnfinished === true);
  }

  /** Hands all changes up to the last applied entry to the flusher. */
  freeze(): void {
    assert(!this.isBetween, "a state is flushed as of an applied entry");
    for (const table of this.#sideTables) table.freeze();
    const olderBytes = this.flusher.start({
      applied: this.applied,
      version: this.version,
      databases: this.keyspaces.map((keyspace) => keyspace.row),
      parts: this.keyspaces.map((keyspace) => ({ keyspace, records: keyspace.freeze() })),
      elements: this.collections.freeze(),
      purges: this.#pendingPurges,
      ownerPurges: this.ledger.purges,
    });
    this.#pendingPurges = [];
    this.isChanged = false;
    this.schedule.started();
    this.ledger.freeze(olderBytes);
    this.unwritten.frozen();
  }
}
