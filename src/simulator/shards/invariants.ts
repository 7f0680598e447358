import { countSlots, merged, overlap, type SlotRange } from "../../base/slots.ts";
import { isInternal } from "../../storage/databases.ts";
import {
  hasEnded,
  isInRoster,
  type ShardId,
  type ShardState,
  slotsOf,
} from "../../storage/metadata/shard_state.ts";
import { allSlots } from "../../base/placement.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { ShardMachine } from "./shard_machine.ts";
import type { ShardWorld } from "./shard_world.ts";

/** The share of a shard's changes after which its keys are checked although no owner changed. */
const INSPECTED_SHARE = 0.2;

/** The state of a shard after the entry at an index. */
interface AppliedState {
  readonly index: number;
  readonly state: ShardState;
}

/**
 * What must hold for the states of all shards after each step. In a state, `runs` are the ranges of
 * slots with their owners, `roster` lists the shards, and `hidden` are the slots whose keys a shard
 * stores but does not own, because a move is bringing them or has taken them.
 */
export class ShardInvariants {
  /** The state of each shard at the highest index that a node has applied, which is committed. */
  readonly latest: Map<ShardId, AppliedState> = new Map();
  readonly #world: ShardWorld;
  readonly #digests = new Map<string, number>();
  /** Whether a shard was rolled back. A slot may then have two owners, which health must report. */
  #hasRolledBack = false;

  constructor(world: ShardWorld) {
    this.#world = world;
  }

  /** All nodes of a shard are about to start from older directories. */
  onRollback(id: ShardId): void {
    this.#hasRolledBack = true;
    this.latest.set(id, { ...this.latest.get(id)!, index: 0 });
    for (const position of this.#digests.keys()) {
      if (position.startsWith(id)) this.#digests.delete(position);
    }
  }

  /** Undefined if each slot has one owner, or is released to one. */
  get ownershipFault(): string | undefined {
    const states = [...this.latest.values()].map(({ state }) => state);
    const owned = states.flatMap(({ runs, self }) => slotsOf(runs, self));
    const released = states.flatMap(({ moves }) => moves)
      .flatMap(({ phase, slots }) => phase === "released" ? slots : []);
    if (countSlots(owned) > countDistinct(owned)) return "a slot has two owners";
    const all = states.map(({ roster }) => allSlots(roster.placement));
    return countDistinct([...owned, ...released]) < countDistinct(all)
      ? "a slot has no owner"
      : undefined;
  }

  /** Checks a machine on which something has happened. */
  check(machine: ShardMachine): void {
    const world = this.#world;
    const group = machine.core?.group;
    if (group === undefined) return;
    const { applied: { index, digest }, shards: { state } } = group.ops;
    const position = `${machine.shardId} ${index}`;
    if ((this.#digests.get(position) ?? digest) !== digest) {
      world.violate("the nodes of a shard have the same state", `${machine.name} at ${index}`);
    }
    this.#digests.set(position, digest);
    const before = this.latest.get(machine.shardId);
    if (before !== undefined && index <= before.index) return;
    this.latest.set(machine.shardId, { index, state });
    for (const { db, keys } of group.waiters.all()) {
      if (group.ops.shards.ownsKey(db, keys[0])) continue;
      world.violate("a client is blocked only where its keys are", `${machine.name}: ${keys}`);
    }
    if (state === before?.state) return;
    this.#checkState(machine, { index, state }, before);
    const hasNewOwners = state.runs !== before?.state.runs;
    if (hasNewOwners || state.roster !== before?.state.roster) this.#checkOwners(state);
    if (hasNewOwners || world.random.next() < INSPECTED_SHARE) this.checkKeys(machine);
    if (phasesOf(state) === phasesOf(before?.state)) return;
    world.note(`${machine.name} at ${index}: ${phasesOf(state)}`);
    world.onStep(machine);
  }

  /** Checks a new state of a shard by itself, and against its previous one. */
  #checkState(machine: ShardMachine, { index, state }: AppliedState, before?: AppliedState): void {
    const world = this.#world;
    const stored = [
      ...slotsOf(state.runs, state.self),
      ...state.hidden.flatMap(({ slots }) => slots),
    ];
    if (countSlots(stored) !== countDistinct(stored)) {
      world.violate("a shard has one copy of a slot", `${machine.name} at ${index}`);
    }
    const followsRollback = before?.index === 0;
    // `attempts` counts the attempts of one move, and `attempt` numbers the current one.
    for (const { name, attempt, attempts } of state.moves) {
      if (followsRollback) break;
      const known = before?.state.moves.find((move) => move.name === name);
      if (known?.attempt !== attempt || known.attempts === attempts) continue;
      world.violate("each attempt has a number of its own", `${machine.name}: attempt ${attempt}`);
    }
    if (state.lostWrites && !this.#hasRolledBack) {
      world.violate("only a shard with older data gives up slots", machine.name);
    }
  }

  #checkOwners(state: ShardState): void {
    const own = slotsOf(state.runs, state.self);
    if (own.length > 0 && !isInRoster(state, state.self)) {
      this.#world.violate("a removed shard has no slots", state.self);
    }
    if (this.#hasRolledBack) return;
    for (const [id, { state: other }] of this.latest) {
      if (id === state.self || !overlap(own, slotsOf(other.runs, id))) continue;
      this.#world.violate("a slot has at most one owner", `${state.self} and ${id}`);
    }
  }

  /** Listings and counts must have exactly the stored keys of the shard's own slots. */
  checkKeys({ name, core }: ShardMachine): void {
    const { ops } = core!.group!;
    if (ops.shards.state.hidden.some(({ isUncounted }) => isUncounted)) return;
    for (const db of ops.databases().filter((db) => !isInternal(db))) {
      const stored = ops.raw.page(db, { before: Infinity, count: 1e6, gapsMax: Infinity }).found;
      const own = stored.filter(({ key }) => ops.shards.ownsKey(db, key));
      const expiring = own.filter(({ expireAtMs }) => expireAtMs !== NO_EXPIRY);
      const found = [ops.size(db), [...ops.keys(db)].length, ops.sizeWithExpiry(db)].join();
      const expected = [own.length, own.length, expiring.length].join();
      if (found === expected) continue;
      this.#world.violate(
        "keys of other slots are invisible",
        `${name}, database ${db}: ${found}, not ${expected}`,
      );
    }
  }

  /** What a cluster without faults still has to do; undefined if it is at rest. */
  get unfinishedWork(): string | undefined {
    const states = [...this.latest.values()].map(({ state }) => state).filter(({ self }) =>
      self !== ""
    );
    const { runs, roster } = states.reduce((a, b) => b.roster.version > a.roster.version ? b : a);
    for (const state of states.filter(({ self }) => isInRoster({ roster }, self))) {
      if (!state.moves.every(hasEnded)) {
        return `${state.self} has moves: ${JSON.stringify(state.moves.at(-1))}`;
      }
      if (state.hidden.length > 0) return `${state.self} has hidden keys`;
      if (state.roster.version !== roster.version) return `${state.self} has an old roster`;
      if (state.runs.join() !== runs.join()) return `${state.self} has other owners`;
      if (Object.values(state.nodes).some(({ isDown }) => isDown)) {
        return `${state.self} misses a shard`;
      }
    }
    return runs.some(([, , owner]) => !isInRoster({ roster }, owner))
      ? "a slot has no owner"
      : undefined;
  }
}

/** The number of slots in ranges that may overlap. */
function countDistinct(ranges: readonly SlotRange[]): number {
  return countSlots(merged(ranges));
}

/** The phases of the latest move and of the hidden slots, which change at each step of a move. */
function phasesOf(state: ShardState | undefined): string {
  return [state?.moves.at(-1), ...state?.hidden ?? []].map((part) => part?.phase).join();
}
