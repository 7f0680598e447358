import { lowerBound } from "../../base/arrays.ts";
import { SINCE } from "../../state_versions.ts";
import { isInternal, type TenantId, tenantOf } from "../databases.ts";
import type { FrozenState } from "../flush/flusher.ts";
import { EMPTY_DATABASE, type StoredDatabase, type StoredExpiry } from "../flush/tables.ts";
import type { Sources } from "../metadata/source.ts";
import { type KeyName, NO_EXPIRY } from "../redis_operations.ts";
import { SLOT_COUNT } from "../row_ids.ts";
import { Keyspace, type KeyspaceContext } from "./keyspace.ts";
import { byteLimitAt, firstGroup, GROUP_BYTES } from "../groups.ts";

type Totals = Readonly<Record<"keys" | "bytes", number>>;

/**
 * How many keyspaces can use one storage slot (../row_ids.ts) in succession, so that each `space`
 * fits in 31 bits.
 */
const USES_PER_SLOT = 2 ** 31 / SLOT_COUNT;

/**
 * The keyspaces of all databases. A database gets its keyspace at its first use. The work for a log
 * entry depends only on the keyspaces that the entry has changed.
 */
export class Keyspaces {
  readonly bySpace: Map<number, Keyspace> = new Map();
  readonly #byDatabase = new Map<number, Keyspace>();
  readonly #context: KeyspaceContext;
  readonly #garbageSlots: () => readonly number[];
  /** The rows of `database` in state.db. */
  readonly #storedRows: Map<number, StoredDatabase>;
  /**
   * How many keyspaces each storage slot has had. The cache may still hold records of all of them.
   */
  readonly #useCountBySlot = new Map<number, number>();
  /** The storage slots with rows whose databases were emptied since the last flush began. */
  #slotsToPurge: number[] = [];
  /** The keyspaces that the current entry has changed. */
  readonly #changed: Keyspace[] = [];
  /** The least `earliestExpiryMs` that `#expiresKeys`; undefined if it must be computed again. */
  #nextExpiryMs: number | undefined;
  readonly #sources: Pick<Sources, "active">;
  /** The tenants that `#nextExpiryMs` omits, because their sources delete their expired keys. */
  #followingTenants: ReadonlySet<TenantId> = new Set();
  /** The ids of each tenant's databases that have a keyspace, ascending. A list never changes. */
  readonly #byTenant: Map<TenantId, readonly number[]>;
  /** Cached until the next entry, so that idle databases cost no time. */
  #totals: Totals | undefined;

  /** `garbageSlots` returns the slots that the flusher has yet to purge. */
  constructor(
    context: KeyspaceContext,
    garbageSlots: () => readonly number[],
    sources: Pick<Sources, "active">,
  ) {
    this.#sources = sources;
    this.#context = context;
    this.#garbageSlots = garbageSlots;
    this.#storedRows = context.tables.databases();
    for (const [db, row] of this.#storedRows) {
      const keyspace = this.#add(db, row);
      if (row.due > 0) this.noteChange(keyspace);
    }
    this.#byTenant = Map.groupBy(this.ids().filter((db) => !isInternal(db)), tenantOf);
  }

  /** The keyspace of a database; undefined if it was never used. */
  find(db: number): Keyspace | undefined {
    return this.#byDatabase.get(db);
  }

  get(db: number): Keyspace {
    return this.#byDatabase.get(db) ?? this.#create(db);
  }

  #create(db: number): Keyspace {
    if (!isInternal(db)) {
      const tenant = tenantOf(db);
      const ids = this.ids(tenant);
      this.#byTenant.set(tenant, ids.toSpliced(lowerBound(ids, db), 0, db));
    }
    return this.#add(db, { ...EMPTY_DATABASE, slot: this.#findFreeSlot() });
  }

  /** The ids of the databases that have a keyspace, ascending: of a tenant, or else all. */
  ids(tenant?: TenantId): readonly number[] {
    if (tenant === undefined) return [...this.#byDatabase.keys()].sort((a, b) => a - b);
    return this.#byTenant.get(tenant) ?? [];
  }

  /** The sums of all databases that clients see. */
  get totals(): Totals {
    if (this.#totals !== undefined && this.#changed.length === 0) return this.#totals;
    const totals = { keys: 0, bytes: 0 };
    for (const { db, keys, dataBytes } of this.bySpace.values()) {
      if (isInternal(db)) continue;
      totals.keys += keys;
      totals.bytes += dataBytes;
    }
    return this.#totals = totals;
  }

  /** Replaces a database by an empty one in another slot. */
  empty(db: number): void {
    const old = this.find(db);
    if (old === undefined || old.created.lastId === 0) return;
    this.#remove(db);
    const endsCursors = this.#context.stateVersion >= SINCE.stableCursors && old.keys > 0;
    const cursorEpoch = old.cursorEpoch + (endsCursors ? 1 : 0);
    this.#add(db, { ...EMPTY_DATABASE, slot: this.#findFreeSlot(), cursorEpoch });
  }

  /** Removes the keyspaces of a tenant. `internalIds`: those that clients cannot select. */
  removeAll(tenant: TenantId, internalIds: readonly number[]): void {
    for (const db of [...this.ids(tenant), ...internalIds]) if (this.find(db)) this.#remove(db);
    this.#byTenant.delete(tenant);
  }

  /** Removes the keyspace of a database. Its rows are deleted later. */
  #remove(db: number): void {
    const old = this.get(db);
    this.#byDatabase.delete(db);
    this.bySpace.delete(old.space);
    this.#nextExpiryMs = this.#totals = undefined;
    if (old.isChanged) this.#changed.splice(this.#changed.indexOf(old), 1);
    if (old.keys > 0) this.#context.cache.sweep();
    if (old.hasRows) this.#slotsToPurge.push(old.slot);
  }

  /** Exchanges two databases. From version 2 on, this invalidates the scan cursors of both. */
  swap(dbA: number, dbB: number): void {
    const a = this.get(dbA);
    const b = this.get(dbB);
    const epochStep = this.#context.stateVersion >= SINCE.stableCursors && a !== b ? 1 : 0;
    [a.cursorEpoch, b.cursorEpoch] = [b.cursorEpoch + epochStep, a.cursorEpoch + epochStep];
    [a.db, b.db] = [dbB, dbA];
    this.#byDatabase.set(dbA, b).set(dbB, a);
  }

  #add(db: number, row: StoredDatabase): Keyspace {
    const uses = this.#useCountBySlot.get(row.slot) ?? 0;
    this.#useCountBySlot.set(row.slot, uses + 1);
    const keyspace = new Keyspace(this.#context, row, uses * SLOT_COUNT + row.slot);
    keyspace.db = db;
    this.#byDatabase.set(db, keyspace);
    this.bySpace.set(keyspace.space, keyspace);
    return keyspace;
  }

  /** The lowest free slot, as its row ids are the shortest. Throws when there is none. */
  #findFreeSlot(): number {
    const garbage = new Set([...this.#garbageSlots(), ...this.#slotsToPurge]);
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const uses = this.#useCountBySlot.get(slot) ?? 0;
      const isTaken = this.bySpace.has((uses - 1) * SLOT_COUNT + slot) || garbage.has(slot);
      if (!isTaken && uses < USES_PER_SLOT) return slot;
    }
    throw new Error("Cannot flush a database: too many flushed ones wait to be purged");
  }

  /** Records that a key of the keyspace was deleted, or that its expiry has changed. */
  noteChange(keyspace: Keyspace): void {
    if (keyspace.isChanged) return;
    keyspace.isChanged = true;
    this.#changed.push(keyspace);
  }

  /** Called when a log entry has been applied. */
  endEntry(): void {
    this.#totals = undefined;
    while (this.#changed.length > 0) {
      const keyspace = this.#changed.pop()!;
      keyspace.isChanged = false;
      keyspace.created.endEntry();
      this.#updateExpiry(keyspace);
    }
  }

  /** See RedisOperations.nextExpiryMs. */
  nextExpiryMs(db?: number): number {
    if (this.#followingTenants !== this.#sources.active) {
      this.#followingTenants = this.#sources.active;
      this.#nextExpiryMs = undefined;
    }
    for (let at = 0; at < this.#changed.length; at++) this.#updateExpiry(this.#changed[at]);
    if (db !== undefined) return this.find(db)?.earliestExpiryMs ?? NO_EXPIRY;
    if (this.#nextExpiryMs !== undefined) return this.#nextExpiryMs;
    let next = NO_EXPIRY;
    for (const keyspace of this.bySpace.values()) {
      const { earliestExpiryMs } = keyspace;
      if (earliestExpiryMs < next && this.#expiresKeys(keyspace)) next = earliestExpiryMs;
    }
    return this.#nextExpiryMs = next;
  }

  #expiresKeys({ db }: Keyspace): boolean {
    return this.#followingTenants.size === 0 || !this.#followingTenants.has(tenantOf(db));
  }

  #updateExpiry(keyspace: Keyspace): void {
    const oldExpiryMs = keyspace.earliestExpiryMs;
    const next = keyspace.earliestExpiryMs = keyspace.nextExpiryMs();
    if (this.#nextExpiryMs === undefined || !this.#expiresKeys(keyspace)) return;
    if (next <= this.#nextExpiryMs) this.#nextExpiryMs = next;
    else if (oldExpiryMs === this.#nextExpiryMs) this.#nextExpiryMs = undefined;
  }

  /** A group of keys due by `timeMs`: the earliest first, then by database and creation. */
  expired(timeMs: number, limit: number, onlyDb?: number): readonly KeyName[] {
    if (this.nextExpiryMs(onlyDb) > timeMs) return [];
    const bytesMax = byteLimitAt(this.#context.stateVersion, GROUP_BYTES);
    let due: (StoredExpiry & KeyName)[] = [];
    const earliestGroup = () => {
      due.sort((a, b) => a.dueAtMs - b.dueAtMs || a.db - b.db || a.id - b.id);
      return firstGroup(due.slice(0, limit), ({ key }) => key.length, bytesMax);
    };
    let addedBytes = 0;
    for (const keyspace of this.bySpace.values()) {
      if (keyspace.earliestExpiryMs > timeMs) continue;
      if (onlyDb === undefined ? !this.#expiresKeys(keyspace) : keyspace.db !== onlyDb) continue;
      for (const { key, id, dueAtMs } of keyspace.expired(timeMs, limit, bytesMax)) {
        due.push({ db: keyspace.db, key, id, dueAtMs });
        addedBytes += key.length;
      }
      if (addedBytes < bytesMax) continue;
      due = earliestGroup();
      addedBytes = 0;
    }
    return earliestGroup().map(({ db, key }) => ({ db, key }));
  }

  /** Called when a flush begins. Returns the databases' part of the frozen state. */
  freeze(): Pick<FrozenState, "databases" | "spaces" | "purges" | "prefetchNext" | "onCommitted"> {
    const databases = new Map<number, StoredDatabase | undefined>();
    const frozen = [...this.#byDatabase.values()];
    for (const [db, keyspace] of this.#byDatabase) {
      keyspace.freeze();
      const { row } = keyspace;
      const stored = this.#storedRows.get(db) ?? { ...EMPTY_DATABASE, slot: row.slot };
      const fields = Object.keys(row) as (keyof StoredDatabase)[];
      if (fields.some((field) => row[field] !== stored[field])) databases.set(db, row);
    }
    for (const db of this.#storedRows.keys()) if (!this.find(db)) databases.set(db, undefined);
    const prefetchNext = (run: (read: () => void) => void) => {
      for (const keyspace of frozen) run(() => keyspace.prefetchNextExpiry());
    };
    const onCommitted = () => {
      for (const keyspace of frozen) keyspace.onFlushCommitted();
      for (const [db, row] of databases) {
        if (row === undefined) this.#storedRows.delete(db);
        else this.#storedRows.set(db, row);
      }
    };
    const purges = this.#slotsToPurge;
    this.#slotsToPurge = [];
    const spaces = new Set(this.bySpace.keys());
    return { databases, spaces, purges, prefetchNext, onCommitted };
  }
}
