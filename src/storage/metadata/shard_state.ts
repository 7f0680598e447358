import type { Bytes } from "../../base/bytes.ts";
import { rangeIndexOf, type SlotRange, SLOTS } from "../../base/slots.ts";
import { spliceAll } from "../../base/arrays.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import { ALL_WHOLE, allSlots, type Placement } from "../../base/placement.ts";

/** The cluster id of a shard's Raft group. */
export type ShardId = string;

/**
 * The shards of a cluster. The first shard changes the roster and the tenants; others copy both.
 */
export interface Roster {
  /** Identifies the sharded cluster. */
  readonly id: string;
  readonly version: number;
  /** With the peer addresses that each had when it was added. */
  readonly shards: readonly { readonly id: ShardId; readonly addresses: readonly string[] }[];
  /** The new owners of the slots of replaced shards. Later moves have higher epochs. */
  readonly reassigned?: readonly SlotRun[];
  readonly placement?: Placement;
}

/** Slots with their owner. Each move gives them a higher epoch. */
export type SlotRun = readonly [first: number, last: number, owner: ShardId, epoch: number];

/** A node of another shard. `MemberView` describes the fields. */
export interface ShardNode {
  readonly id: number;
  readonly address: string;
  readonly role: "voter" | "learner" | "replica";
  readonly isLeader: boolean;
  readonly isConnected: boolean;
  readonly isLoading?: true;
  readonly clientPort?: number;
  readonly clientTlsPort?: number;
  readonly announcement?: object;
  /** A node of another cluster has answered at its address. */
  readonly isForeign?: boolean;
}

/** The nodes of another shard, as its leader has reported them at a term and applied index. */
export interface ShardNodes {
  readonly term: number;
  readonly applied: number;
  readonly members: readonly ShardNode[];
  /** Whether no leader of that shard has answered for some seconds. */
  readonly isDown?: boolean;
}

/** A move of slots from or to this shard. server/features/shards/README.md describes the phases. */
export interface Move {
  readonly name: string;
  readonly source: ShardId;
  readonly target: ShardId;
  readonly slots: readonly SlotRange[];
  /** Invariant: only the source has a move that is queued, paused or released. */
  readonly phase: "queued" | "copying" | "paused" | "released" | "success" | "failed" | "cancelled";
  /** The number of the current attempt, among all move attempts of the source shard. */
  readonly attempt: number;
  /** The number of attempts of this move. */
  readonly attempts: number;
  /** The slots' new epoch. Invariant: above every epoch they had when the move was queued. */
  readonly epoch: number;
  /**
   * While the move is paused: the last log entry that changed a key in the slots. Once it is
   * released: the last entry before the release.
   */
  readonly changedAt: number;
  /** Unix times. */
  readonly createdMs: number;
  readonly updatedMs: number;
  /** Why the move, or its last attempt, has failed. */
  readonly message: string;
  /** Once released: where the subscribers of whole tenants continue at the target. */
  readonly cursor?: MessageCursor;
  /** Once released: the last position of whole tenants at the source. */
  readonly position?: number;
}

/** A time in which this shard is the home of the whole tenants with these slots: see stays.ts. */
export interface Stay {
  readonly slots: readonly SlotRange[];
  /** The log entry with which it begins. */
  readonly index: number;
  /** The tenants' last position before it. */
  readonly after: number;
  /** What is added to a position of this shard's log to get that of the tenants. */
  readonly offset: number;
  /** The shard of the stay before it; absent if earlier positions are invalid. */
  readonly source?: ShardId;
  /** The log entry that has released the slots, and the tenants' last position. */
  readonly end?: { readonly index: number; readonly position: number };
}

/** The stay of a tenant that has never moved. It is not stored until it ends. */
export const FIRST_STAY: Stay = { slots: [], index: 0, after: -1, offset: 0 };

/** By database id: the number of keys, and of those with an expiry. */
export type KeyCounts = Readonly<Record<number, readonly [keys: number, expiring: number]>>;

/** Slots that this shard does not own, but has keys of. No two HiddenSlots share a slot. */
export interface HiddenSlots {
  /** The move attempt that brought the keys here, or moved them away. */
  readonly source: ShardId;
  readonly attempt: number;
  readonly slots: readonly SlotRange[];
  /** Invariant: discarded slots stay discarded until purged. Only complete ones become owned. */
  readonly phase: "loading" | "complete" | "discarded";
  readonly counts: KeyCounts;
  /** No move has counted the keys, so `counts` stays empty. */
  readonly isUncounted?: boolean;
  /** The number of loaded chunks. */
  readonly chunks: number;
  /** The reply to the last chunk: the keys that the source must send again, as `db, key, …`. */
  readonly missing: readonly Bytes[];
}

/** What the log of a shard says about the sharded cluster. */
export interface ShardState {
  /** "" in a cluster that never had a second shard. */
  readonly self: ShardId;
  readonly roster: Roster;
  /**
   * The roster version at which this shard may be about to be removed. The shard accepts no slots
   * until the roster is newer.
   */
  readonly leavingAt: number;
  /** The log entry with which the last other shard has left a roster without a placement. */
  readonly aloneSince: number;
  /**
   * The owners of all slots. This shard's own runs hold until another shard claims their slots with
   * a higher epoch. The runs of other shards are only hints. Invariant: each slot is in exactly one
   * run, in ascending order, unless there are no runs.
   */
  readonly runs: readonly SlotRun[];
  readonly nodes: Readonly<Record<ShardId, ShardNodes>>;
  /**
   * The moves in progress and the latest finished ones, oldest first. Invariants: their names are
   * distinct, and at most one move from this shard is copying or paused.
   */
  readonly moves: readonly Move[];
  /** Invariant: each stored key of a slot that this shard does not own is in one of these. */
  readonly hidden: readonly HiddenSlots[];
  /**
   * The last attempt of each source, including this shard.
   * Invariant: it only grows within a sharded cluster, so a target accepts no number twice.
   */
  readonly lastAttempts: Readonly<Record<ShardId, number>>;
  /** The shards that have not answered since a start, although this shard already serves. */
  readonly unconfirmed?: readonly ShardId[] | null;
  /** Slots that this shard served while others owned them, and the Unix time when that ended. */
  readonly lostWrites?: { readonly slots: readonly SlotRange[]; readonly untilMs: number } | null;
  /** The shards that get no slots from this one while the roster has this version. */
  readonly excluded?: { readonly version: number; readonly shards: readonly ShardId[] } | null;
  /** For each slot, the ended stays come first, oldest first. At most one has not ended. */
  readonly stays?: readonly Stay[] | null;
}

/** The fields that are stored only from later versions on, and so are not in NO_SHARDS. */
export const OPTIONAL_FIELDS = ["unconfirmed", "lostWrites", "excluded", "stays"] as const;

export const NO_SHARDS: ShardState = {
  self: "",
  roster: { id: "", version: 0, shards: [] },
  leavingAt: 0,
  aloneSince: 0,
  runs: [],
  nodes: {},
  moves: [],
  hidden: [],
  lastAttempts: {},
};

export function hasEnded({ phase }: Move): boolean {
  return phase === "success" || phase === "failed" || phase === "cancelled";
}

export function isInRoster({ roster }: Pick<ShardState, "roster">, shard: ShardId): boolean {
  return roster.shards.some(({ id }) => id === shard);
}

/** The slots of a shard, as ranges that do not touch each other. */
export function slotsOf(runs: readonly SlotRun[], shard: ShardId): SlotRange[] {
  const ranges: [number, number][] = [];
  for (const [first, last, owner] of runs) {
    if (owner !== shard) continue;
    const previous = ranges.at(-1);
    if (previous?.[1] === first - 1) previous[1] = last;
    else ranges.push([first, last]);
  }
  return ranges;
}

/** Whether each slot is in exactly one run, in ascending order. */
export function coversAllSlots(runs: readonly SlotRun[]): boolean {
  let next = 0;
  for (const [first, last] of runs) {
    if (first !== next || last < first) return false;
    next = last + 1;
  }
  return [undefined, ALL_WHOLE].some((placement) => next === allSlots(placement)[1] + 1);
}

/** The runs of a new sharded cluster, whose first shard owns all slots. */
export function firstRuns(owner: ShardId, placement?: Placement, epoch = 1): SlotRun[] {
  return [[...allSlots(placement), owner, epoch]];
}

/** Extends the runs of 0.9.0, which end with block 0, if a claim concerns another block. */
export function covering(runs: readonly SlotRun[], claims: readonly SlotRun[]): readonly SlotRun[] {
  const [, end] = runs.at(-1) ?? [0, Infinity];
  if (claims.every(([, last]) => last <= end)) return runs;
  return [...runs, [end + 1, allSlots(ALL_WHOLE)[1], "", 0]];
}

/** The same runs, in which those of `shard` have no owner. */
export function withoutOwner(runs: readonly SlotRun[], shard: ShardId): SlotRun[] {
  return runs.map(([first, last, owner, epoch]) => {
    return [first, last, owner === shard ? "" : owner, epoch];
  });
}

/** The part of the runs in the block that begins with the slot `base`. */
export function runsInBlock(runs: readonly SlotRun[], base: number): SlotRun[] {
  const end = base + SLOTS - 1;
  return runs.filter(([first, last]) => last >= base && first <= end)
    .map(([first, last, ...claim]) => [Math.max(first, base), Math.min(last, end), ...claim]);
}

/** The run with a slot. A slot beyond the runs has no owner. */
export function runOf(runs: readonly SlotRun[], slot: number): SlotRun {
  const run = runs[rangeIndexOf(runs, slot)];
  return run !== undefined && slot <= run[1] ? run : [slot, Infinity, "", 0];
}

/**
 * Gives each slot to the claim with the highest epoch, except the slots of `keeper`. Returns `runs`
 * itself if that changes nothing.
 */
export function withClaims(
  runs: readonly SlotRun[],
  claims: readonly SlotRun[],
  keeper?: ShardId,
): readonly SlotRun[] {
  runs = covering(runs, claims);
  let newRuns: SlotRun[] | undefined;
  for (const [first, last, owner, epoch] of claims) {
    for (let slot = first; slot <= last;) {
      const at = rangeIndexOf(newRuns ?? runs, slot);
      const [from, to, oldOwner, oldEpoch] = (newRuns ?? runs)[at];
      const end = Math.min(to, last);
      if (oldEpoch < epoch && oldOwner !== keeper) {
        const parts: SlotRun[] = [
          [from, slot - 1, oldOwner, oldEpoch],
          [slot, end, owner, epoch],
          [end + 1, to, oldOwner, oldEpoch],
        ];
        newRuns ??= [...runs];
        const nonEmptyParts = parts.filter(([partFirst, partLast]) => partFirst <= partLast);
        spliceAll(newRuns, at, /* count */ 1, nonEmptyParts);
      }
      slot = end + 1;
    }
  }
  return newRuns === undefined ? runs : mergeAdjacentRuns(newRuns);
}

/** Merges neighbouring runs that have the same owner and epoch. */
function mergeAdjacentRuns(runs: readonly SlotRun[]): SlotRun[] {
  const result: SlotRun[] = [];
  for (const [first, last, owner, epoch] of runs) {
    const [previousFirst = first, , previousOwner, previousEpoch] = result.at(-1) ?? [];
    const extendsPrevious = previousOwner === owner && previousEpoch === epoch;
    if (extendsPrevious) result.pop();
    result.push([extendsPrevious ? previousFirst : first, last, owner, epoch]);
  }
  return result;
}
