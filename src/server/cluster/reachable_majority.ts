import { applyChange } from "../../raft/membership.ts";
import type { MembershipChange, NodeId, RaftStatus } from "../../raft/types.ts";

/**
 * On the leader: returns the unreachable voters that would stop the cluster after a change, or
 * nothing if the change is safe. A voter is reachable if it has answered a heartbeat sent after the
 * round `sinceRound`. An open connection or an earlier answer is no proof, because the node may
 * have just died.
 */
export function missingVoters(
  { id: self, configuration, peers }: RaftStatus,
  change: MembershipChange,
  sinceRound: number,
): readonly NodeId[] {
  const next = applyChange(configuration, change);
  // Raft refuses an impossible change itself, and learners do not count for a majority.
  if (next === undefined || next.votersOutgoing.length === 0) return [];
  const isMissing = (id: NodeId) =>
    id !== self && !peers.some((peer) => peer.id === id && peer.roundAcked > sinceRound);
  // Joint consensus needs a majority of the new voters and one of the old voters.
  for (const voters of [next.voters, next.votersOutgoing]) {
    const missing = voters.filter(isMissing);
    if (missing.length * 2 >= voters.length) return missing;
  }
  return [];
}

/** The error for a change that is refused because these voters are down. */
export function noMajorityText(
  { kind, id }: MembershipChange,
  missing: readonly NodeId[],
  { configuration: { addresses } }: RaftStatus,
): string {
  const names = missing.map((each) => `node ${each} (${addresses[each]})`).join(" and ");
  const [is, it] = missing.length === 1 ? ["is", "it"] : ["are", "them"];
  const action = kind === "remove" ? "removing" : "promoting";
  const force = kind === "remove" ? "FORCE (balsa remove --force)" : "FORCE";
  return `${action} node ${id} would leave no reachable majority: ${names} ${is} down. ` +
    `Start or remove ${it} first; ${force} overrides this check`;
}
