import { assert } from "../../base/assert.ts";
import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { hasSlot, keySlot } from "../../base/slots.ts";
import type { NamedTable } from "./named_table.ts";
import {
  coversAllSlots,
  type HiddenSlots,
  isInRoster,
  type KeyCounts,
  type Move,
  NO_SHARDS,
  OPTIONAL_FIELDS,
  runIndexOf,
  type ShardId,
  type ShardState,
} from "./shard_state.ts";

/** Each field of ShardState is stored as a setting with this prefix. No CONFIG parameter has it. */
const PREFIX = "\0shards ";

/**
 * A node's copy of its shard's ShardState, which is stored among the settings, with the derived
 * values that commands and the storage need.
 *
 * A stored key is _hidden_ if this shard does not own its hash slot, as during and after a move.
 * Clients do not see hidden keys.
 */
export class ShardTable {
  state: ShardState = NO_SHARDS;
  /** Whether the rules of Redis Cluster apply. A removed shard stays sharded, without slots. */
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
    const { runs } = this.state;
    return runs[runIndexOf(runs, slot)][2]; // A run is [first, last, owner, epoch].
  }

  owns(slot: number): boolean {
    return !this.isSharded || this.ownerOf(slot) === this.state.self;
  }

  /** Whether a stored key with this name is invisible. */
  hides(key: Bytes): boolean {
    return this.hasHidden && !this.owns(keySlot(key));
  }

  /** The number of hidden keys of a database, or of those among them that have an expiry. */
  hiddenCount(db: number, kind: "keys" | "expiring"): number {
    if (!this.hasHidden) return 0;
    const column = kind === "keys" ? 0 : 1;
    return this.state.hidden.reduce((sum, { counts }) => sum + (counts[db]?.[column] ?? 0), 0);
  }

  /** Records that a hidden key was deleted. */
  onHiddenKeyDeleted(db: number, key: Bytes, hadExpiry: boolean): void {
    const slot = keySlot(key);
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
