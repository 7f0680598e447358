import { assert } from "../../base/assert.ts";
import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { hasSlot, keySlot, overlap, type SlotRange, SLOTS } from "../../base/slots.ts";
import { isInternal, type TenantId, tenantOf } from "../databases.ts";
import type { NamedTable } from "./named_table.ts";
import { blockOf, isSpreadBlock, slotsOfBlock } from "../../base/placement.ts";
import {
  coversAllSlots,
  FIRST_STAY,
  type HiddenSlots,
  isInRoster,
  type KeyCounts,
  type Move,
  NO_SHARDS,
  OPTIONAL_FIELDS,
  runOf,
  type ShardId,
  type ShardState,
  type Stay,
} from "./shard_state.ts";

/** Each field of ShardState is stored as a setting with this prefix. No CONFIG parameter has it. */
const PREFIX = "\0shards ";

/** Where the keys of a tenant are. */
interface TenantPlace {
  /** The first slot of its block. */
  readonly base: number;
  /** Whether it follows the rules of Redis Cluster. */
  readonly isSpread: boolean;
  /** The only shard that serves it, unless it is spread. */
  readonly home: ShardId | undefined;
  /** Caches `staysOf`. */
  stays?: readonly Stay[];
}

/**
 * A node's copy of its shard's ShardState, which is stored among the settings, with the derived
 * values that commands and the storage need.
 *
 * A stored key is _hidden_ if this shard does not own its slot, as during and after a move.
 * Clients do not see hidden keys.
 */
export class ShardTable {
  state: ShardState = NO_SHARDS;
  /** Whether the cluster has several shards. A removed shard stays sharded, without slots. */
  isSharded = false;
  /** Whether some stored keys are invisible. */
  hasHidden = false;
  /** The paused move from this shard. Requests for its slots wait. */
  pausedMove: Move | undefined;
  /** Whether keys are being copied to another shard, or are about to be. */
  isMoving = false;
  /** Called when `isOutside` ends. */
  onAdmitted: (() => void) | undefined;
  readonly #settings: NamedTable<Bytes>;
  readonly #places = new Map<TenantId, TenantPlace>();

  constructor(settings: NamedTable<Bytes>) {
    this.#settings = settings;
  }

  /** Reads the state from the settings, after another state.db was loaded. */
  load(): void {
    const stored = [...Object.keys(NO_SHARDS), ...OPTIONAL_FIELDS].flatMap((name) => {
      const json = this.#settings.find(PREFIX + name);
      return json === undefined ? [] : [[name, JSON.parse(utf8Decode(json))]];
    });
    const state = stored.length === 0 ? NO_SHARDS : { ...NO_SHARDS, ...Object.fromEntries(stored) };
    this.#adoptState(state);
  }

  update(changes: Partial<ShardState>): void {
    const { runs = [], moves = [] } = changes;
    assert(runs.length === 0 || coversAllSlots(runs), "each slot is in one run");
    assert(new Set(moves.map(({ name }) => name)).size === moves.length, "names of moves differ");
    for (const [name, value] of Object.entries(changes)) {
      this.#settings.set(PREFIX + name, utf8Encode(JSON.stringify(value)));
    }
    this.#adoptState({ ...this.state, ...changes });
  }

  /** Clears the optional fields, which applied to an earlier membership in a sharded cluster. */
  clearOptional(): void {
    for (const name of OPTIONAL_FIELDS) if (this.state[name]) this.update({ [name]: null });
  }

  updateMove(move: Move, changes: Partial<Move>): void {
    assert(this.state.moves.includes(move), "the move is of the present state");
    const moves = this.state.moves.map((each) => each === move ? { ...move, ...changes } : each);
    this.update({ moves });
  }

  /** Without `changes`, removes the slots from the hidden ones. */
  updateHidden(slots: HiddenSlots, changes?: Partial<HiddenSlots>): void {
    assert(this.state.hidden.includes(slots), "the hidden slots are of the present state");
    const phase = changes?.phase ?? slots.phase;
    assert(slots.phase !== "discarded" || phase === "discarded", "discarded keys never return");
    const replacement = changes === undefined ? [] : [{ ...slots, ...changes }];
    const hidden = this.state.hidden.flatMap((each) => each === slots ? replacement : [each]);
    this.update({ hidden });
  }

  /** Adopts a state, and recomputes the fields that are derived from it. */
  #adoptState(state: ShardState): void {
    const wasOutside = this.isOutside;
    const { runs, stays } = this.state;
    if (state.runs !== runs || state.roster !== this.state.roster || state.stays !== stays) {
      this.#places.clear();
    }
    this.state = state;
    const { self, roster, moves, hidden } = state;
    this.isSharded = self !== "" && (roster.shards.length > 1 || !isInRoster(state, self));
    this.hasHidden = hidden.length > 0;
    this.pausedMove = moves.find(({ phase }) => phase === "paused");
    this.isMoving = moves.some(({ phase }) => ["queued", "copying", "paused"].includes(phase));
    if (wasOutside && !this.isOutside) this.onAdmitted?.();
  }

  /** Whether this shard was removed from its cluster, or is about to be added to one. */
  get isOutside(): boolean {
    return this.isSharded && !isInRoster(this.state, this.state.self);
  }

  /** The owner of a slot. Call this only while `isSharded`. */
  ownerOf(slot: number): ShardId {
    const [, , owner] = runOf(this.state.runs, slot);
    return owner;
  }

  owns(slot: number): boolean {
    return !this.isSharded || this.ownerOf(slot) === this.state.self;
  }

  #placeOf(tenant: TenantId): TenantPlace {
    return this.#places.getOrInsertComputed(tenant, this.#findPlace);
  }

  readonly #findPlace = (tenant: TenantId): TenantPlace => {
    const { placement } = this.state.roster;
    const block = blockOf(placement, tenant);
    const isSpread = isSpreadBlock(placement, block);
    const base = block * SLOTS;
    return { base, isSpread, home: isSpread ? undefined : this.ownerOf(base) };
  };

  /** Whether the rules of Redis Cluster apply to a tenant. */
  isSpread(tenant: TenantId): boolean {
    return this.isSharded && this.#placeOf(tenant).isSpread;
  }

  /** The shard of a whole tenant; undefined if it is spread, or the cluster has one shard. */
  homeOf(tenant: TenantId): ShardId | undefined {
    return this.isSharded ? this.#placeOf(tenant).home : undefined;
  }

  /** Whether this shard serves all that belongs to a tenant. */
  isHomeOf(tenant: TenantId): boolean {
    return !this.isSharded || this.#placeOf(tenant).home === this.state.self;
  }

  /** A whole tenant's stays on this shard, oldest first. Only at its home, the last has no end. */
  staysOf(tenant: TenantId): readonly Stay[] {
    const place = this.#placeOf(tenant);
    if (place.stays !== undefined) return place.stays;
    const listed = this.state.stays?.filter(({ slots }) => hasSlot(slots, place.base)) ?? [];
    const ended = listed.filter(({ end }) => end !== undefined);
    const open = listed.find(({ end }) => end === undefined) ?? FIRST_STAY;
    return place.stays = this.isHomeOf(tenant) ? [...ended, open] : ended;
  }

  /** The first slot of a tenant's block. Add a hash slot to get one of its slots. */
  baseOf(tenant: TenantId): number {
    return this.#placeOf(tenant).base;
  }

  /** Whether a tenant's block has some of these slots. */
  hasSlotsAmong(tenant: TenantId, slots: readonly SlotRange[]): boolean {
    return overlap(slots, [slotsOfBlock(this.baseOf(tenant) / SLOTS)]);
  }

  slotOf(db: number, key: Bytes): number {
    return this.baseOf(tenantOf(db)) + keySlot(key);
  }

  ownsKey(db: number, key: Bytes): boolean {
    return this.isHomeOf(tenantOf(db)) || this.owns(this.slotOf(db, key));
  }

  /** Whether the keys of a slot have all arrived, and wait only for the release by their source. */
  isArriving(slot: number): boolean {
    return this.hasHidden &&
      this.state.hidden.some(({ phase, slots }) => phase === "complete" && hasSlot(slots, slot));
  }

  /** Whether requests for a slot must wait for the end of its move from this shard. */
  isPaused(slot: number): boolean {
    return this.pausedMove !== undefined && hasSlot(this.pausedMove.slots, slot);
  }

  /** Whether a stored key with this name is invisible. */
  hides(db: number, key: Bytes): boolean {
    return this.hasHidden && !isInternal(db) && !this.ownsKey(db, key);
  }

  /** The number of hidden keys of a database, or of those among them that have an expiry. */
  hiddenCount(db: number, kind: "keys" | "expiring"): number {
    if (!this.hasHidden) return 0;
    const column = kind === "keys" ? 0 : 1;
    return this.state.hidden.reduce((sum, { counts }) => sum + (counts[db]?.[column] ?? 0), 0);
  }

  /** Records that a hidden key was deleted. */
  onHiddenKeyDeleted(db: number, key: Bytes, hadExpiry: boolean): void {
    const slot = this.slotOf(db, key);
    const slots = this.state.hidden.find(({ slots }) => hasSlot(slots, slot));
    assert(slots !== undefined, "a hidden key is in hidden slots");
    if (slots.isUncounted) return;
    const counts = { ...slots.counts };
    addCount(counts, db, -1, hadExpiry);
    this.updateHidden(slots, { counts });
  }

  /** Records that a database was emptied. A move that had loaded keys into it must restart. */
  onDatabaseEmptied(db: number): void {
    for (const slots of this.state.hidden) {
      const { [db]: emptiedCounts, ...counts } = slots.counts;
      if (emptiedCounts === undefined) continue;
      // Only the removal of a tenant empties a database while a move is complete.
      const phase = slots.phase === "loading" ? "discarded" : slots.phase;
      this.updateHidden(slots, { counts, phase });
    }
  }

  /** Records a write of a tenant. A whole tenant's scripts and indexes move too, not only its keys. */
  noteWrite(index: number, tenant: TenantId): void {
    if (this.pausedMove === undefined || this.isSpread(tenant)) return;
    this.noteChange(index, this.baseOf(tenant));
  }

  /** Records that the log entry `index` changes `slot`, or any slot if `slot` is omitted. */
  noteChange(index: number, slot?: number): void {
    const { pausedMove } = this;
    if (pausedMove === undefined || pausedMove.changedAt === index) return;
    if (slot === undefined || hasSlot(pausedMove.slots, slot)) {
      this.updateMove(pausedMove, { changedAt: index });
    }
  }
}

/** Adds a key to the counts (1), or takes it out (-1). */
export function addCount(
  counts: Record<number, KeyCounts[number]>,
  db: number,
  sign: 1 | -1,
  hasExpiry: boolean,
): void {
  const [keys, expiring] = counts[db] ?? [0, 0];
  if (keys + sign === 0) delete counts[db];
  else counts[db] = [keys + sign, expiring + (hasExpiry ? sign : 0)];
}
