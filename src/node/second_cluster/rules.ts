// Decides whether two clusters were meant to be one, and which of them stops. The functions are
// pure, and both sides call them with the same two profiles.

import * as v from "valibot";
import { isRelated } from "../../base/cluster_id.ts";
import { OriginSchema, type Reason, ReasonSchema, SharedStateSchema } from "./record.ts";

const strings = v.array(v.string());

/** What a node tells a node of another cluster, which has proven the secret. */
export const ProfileSchema = v.object({
  ...SharedStateSchema.entries,
  clusterId: v.string(),
  origin: OriginSchema,
  address: v.string(),
  /** The addresses of all members, and of those to which this node has no connection. */
  members: strings,
  missing: strings,
  join: strings,
  /** The IDs of the other clusters that this node has recently found through its --join. */
  found: strings,
  /** The other clusters that have stopped for this one, or are about to. */
  stopped: v.array(v.object({ clusterId: v.string(), reason: ReasonSchema })),
  hasLeader: v.boolean(),
  /** Whether this node has had the time to find the members that have only moved. */
  isSettled: v.boolean(),
  /** Whether this node has founded its cluster, empty, at its current address. */
  isFounder: v.boolean(),
  /** Whether this node has always been alone, although its --join names others. */
  isUnjoined: v.boolean(),
  /** Whether this node is alone, and was never written to. */
  isUnused: v.boolean(),
  /** The ID of the roster of shards; "" without shards. */
  roster: v.string(),
  /** Whether the cluster waits to be added as a shard. */
  isFutureShard: v.boolean(),
});
export type Profile = v.InferOutput<typeof ProfileSchema>;

/** The ID of the cluster that stops, and why. */
export interface Verdict {
  readonly clusterId: string;
  readonly reason: Reason;
}

/** Whether cluster `a` must stop for cluster `b`. */
type Rule = (a: Profile, b: Profile) => boolean;

/** The first rule that applies decides. docs/internals/failures.md explains them. */
const RULES: readonly (readonly [Reason, Rule])[] = [
  // `b` was recovered or restored from `a`, while `a` did not serve, to replace it.
  ["replaced", (a, b) =>
    isDescendant(b, a) && b.replaces !== undefined &&
    ((b.replaces === "address" && a.missing.includes(b.address)) || findEachOther(a, b))],
  // `a` was recovered from `b`, at the address of one of its members, while `b` still served.
  [
    "copied",
    (a, b) =>
      isDescendant(a, b) && a.origin === "recovery" && a.replaces === undefined && b.hasLeader &&
      b.missing.includes(a.address) && !areShards(a, b),
  ],
  // `a` is a single node whose --join leads to `b`.
  ["unjoined", (a, b) =>
    a.isUnjoined && finds(a, b) && !areShards(a, b) &&
    // A restored copy at an address of its own is for staging, whatever flags it has inherited.
    (a.origin !== "restore" || [...b.missing, ...a.join].includes(a.address)) &&
    (a.origin === "empty" || (b.hasLeader && (a.replaces === undefined || isDescendant(a, b))))],
  // `a` was founded at the addresses of missing members of `b`, and is known to be no older.
  [
    "address",
    (a, b) =>
      a.isFounder && (a.foundedMs ?? -1) >= (b.foundedMs ?? Infinity) && !areShards(a, b) &&
      (b.hasLeader || a.isUnused) && isMissedBy(a, b),
  ],
  // Both have the same `dns:` name in --join, and `a` is the younger.
  ["name", (a, b) => findEachOther(a, b) && isYounger(a, b) && b.hasLeader && !areShards(a, b)],
];

/** Which of two clusters stops; undefined if both may serve. The order of the two is irrelevant. */
export function judge(one: Profile, other: Profile): Verdict | undefined {
  // Where a rule applies to both, the one that stops is unused, or else the younger.
  const isOneFirst = one.isUnused === other.isUnused ? isYounger(one, other, 0) : one.isUnused;
  const pairs = isOneFirst ? [[one, other], [other, one]] : [[other, one], [one, other]];
  if (pairs.some(([a, b]) => a.unrelated.includes(b.clusterId))) return undefined;
  for (const [{ clusterId, stop }, b] of pairs) {
    if (stop?.clusterId === b.clusterId) return { clusterId, reason: stop.reason };
  }
  if (one.stop !== undefined || other.stop !== undefined) return undefined;
  for (const [a, b] of pairs) {
    const earlier = b.stopped.find(({ clusterId }) => clusterId === a.clusterId);
    if (earlier !== undefined) return earlier;
  }
  for (const [reason, applies] of RULES) {
    for (const [a, b] of pairs) if (applies(a, b)) return { clusterId: a.clusterId, reason };
  }
  return undefined;
}

/**
 * Whether `cluster` misses a member at each address of `nodes`, and their --join does not show that
 * they were meant for another cluster.
 */
export function isMissedBy(nodes: Pick<Profile, "members" | "join">, cluster: Profile): boolean {
  const others = nodes.join.filter((target) => !nodes.members.includes(target));
  return cluster.isSettled && nodes.members.every((address) => cluster.missing.includes(address)) &&
    (others.length === 0 ||
      others.some((target) => cluster.join.includes(target) || cluster.members.includes(target)));
}

function areShards(a: Profile, b: Profile): boolean {
  return a.isFutureShard || b.isFutureShard || (a.roster !== "" && a.roster === b.roster);
}

/** Whether `a` was founded after `b`. Without `unknownMs`, false if either time is unknown. */
function isYounger(a: Profile, b: Profile, unknownMs: number = NaN): boolean {
  const difference = (a.foundedMs ?? unknownMs) - (b.foundedMs ?? unknownMs);
  return difference > 0 || (difference === 0 && a.clusterId > b.clusterId);
}

/** Whether `a` was made later from the same data as `b`. */
function isDescendant(a: Profile, b: Profile): boolean {
  return isRelated(a.clusterId, b.clusterId) && isYounger(a, b);
}

function finds(a: Profile, b: Profile): boolean {
  return a.found.includes(b.clusterId) || a.join.includes(b.address);
}

function findEachOther(a: Profile, b: Profile): boolean {
  const isSameName = a.join.some((target) => target.startsWith("dns:") && b.join.includes(target));
  return isSameName && finds(a, b) && finds(b, a);
}
