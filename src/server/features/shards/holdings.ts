// Decides which shard gets each slot, from shard states that were taken at different times.
import { maxOf } from "../../../base/arrays.ts";
import {
  difference,
  intersection,
  rangeIndexOf,
  type SlotRange,
  SLOTS,
} from "../../../base/slots.ts";
import {
  covering,
  type Move,
  type ShardId,
  type ShardState,
  type SlotRun,
  slotsOf,
  withClaims,
} from "../../../storage/metadata/shard_state.ts";
import { claimsOf } from "./source_steps.ts";

/** A cluster that takes the place of a lost shard. */
export interface Successor {
  readonly id: ShardId;
  readonly lost: ShardId;
  /** The successor's state, if it is a copy of the lost shard. */
  readonly copy: ShardState | undefined;
}

/** All slots, each with its claim of the highest epoch. Without a claim, the owner is "". */
export function highestClaims(claims: readonly SlotRun[]): readonly SlotRun[] {
  const unowned = covering([[0, SLOTS - 1, "", 0]], claims);
  return withClaims(unowned, claims.filter(([, , owner]) => owner !== ""));
}

/**
 * The parts of `claims` with a higher epoch than in `runs`. With `onlyOwner`: only that shard's
 * slots.
 */
export function laterClaims(
  runs: readonly SlotRun[],
  claims: readonly SlotRun[],
  onlyOwner?: ShardId,
): SlotRun[] {
  const later: SlotRun[] = [];
  runs = covering(runs, claims);
  for (const [first, last, owner, epoch] of claims) {
    for (let at = rangeIndexOf(runs, first); at < runs.length && runs[at][0] <= last; at++) {
      const [from, to, holder, knownEpoch] = runs[at];
      if (knownEpoch >= epoch || (onlyOwner !== undefined && holder !== onlyOwner)) continue;
      later.push([Math.max(first, from), Math.min(last, to), owner, epoch]);
    }
  }
  return later;
}

/** The moves whose slots a shard has given away, as far as its state still lists them. */
export function releasedMoves({ self, moves }: ShardState): Move[] {
  return moves.filter(({ source, phase }) =>
    source === self && (phase === "released" || phase === "success")
  );
}

/** The slots that a shard owns, plus those that it has fully received and that were released. */
export function holdings(state: ShardState, all: readonly ShardState[]): SlotRun[] {
  const received = state.hidden.filter(({ phase }) => phase === "complete").flatMap((hidden) =>
    all.flatMap(releasedMoves)
      .filter(({ source, attempt }) => source === hidden.source && attempt === hidden.attempt)
  );
  return [
    ...state.runs.filter(([, , owner]) => owner === state.self),
    ...received.flatMap(claimsOf),
  ];
}

/** Assigns all slots that no live shard owns. `emptied`: the slots whose keys no state has. */
export function reassign(
  live: readonly ShardState[],
  successors: readonly Successor[],
): { readonly claims: readonly SlotRun[]; readonly emptied: readonly SlotRange[] } {
  const copies = successors.flatMap(({ copy }) => copy ?? []);
  const all = [...live, ...copies];
  const known = highestClaims(all.flatMap(({ runs }) => runs));
  const knownToLive = highestClaims(live.flatMap(({ runs }) => runs));
  const heldByCopies = highestClaims(copies.flatMap((copy) => holdings(copy, all)));
  // Skip one epoch, because a lost shard may have released slots with the next one.
  const epoch = maxOf(known.map(([, , , epoch]) => epoch)) + 2;
  const liveSlots = live.flatMap(({ self }) => slotsOf(knownToLive, self));
  let unassigned = difference([[0, known.at(-1)![1]]], liveSlots);
  const claims: SlotRun[] = [];
  const assign = (slots: readonly SlotRange[], owner: ShardId) => {
    for (const range of intersection(slots, unassigned)) claims.push([...range, owner, epoch]);
    unassigned = difference(unassigned, slots);
  };
  // A move whose live target has all keys is completed, unless the source's copy has them too.
  const arrived = live.flatMap(({ self, hidden }) => hidden.map((each) => ({ ...each, self })))
    .filter(({ phase, source }) =>
      phase === "complete" && successors.some(({ lost }) => lost === source)
    );
  for (const { self, source, slots } of arrived.sort((a, b) => b.attempt - a.attempt)) {
    if (hasAll(unassigned, slots) && !hasAll(slotsOf(heldByCopies, source), slots)) {
      assign(slots, self);
    }
  }
  for (const { id, lost } of successors) assign(slotsOf(heldByCopies, lost), id);
  // No state has the keys of the rest. They go to their last owner's successor, or else the first.
  const emptied = unassigned;
  for (const { id, lost } of successors) assign(slotsOf(known, lost), id);
  assign(emptied, successors[0].id);
  return { claims, emptied };
}

function hasAll(ranges: readonly SlotRange[], slots: readonly SlotRange[]): boolean {
  return difference(slots, ranges).length === 0;
}
