import type { HardState, NodeId, RaftStatus } from "../../raft/types.ts";
import type { ShadowLog } from "./shadow_log.ts";

/** What is wrong with the term and vote that a node is about to write to its disk. */
export function hardStateProblem(
  { term, votedFor }: ShadowLog,
  next: HardState | undefined,
): string | undefined {
  if (next === undefined || next.term > term) return undefined;
  const isSame = next.term === term && (votedFor === 0 || votedFor === next.votedFor);
  if (isSame) return undefined;
  return `term ${term}, vote ${votedFor}, then term ${next.term}, vote ${next.votedFor}`;
}

/** Why a leader that is new in its term was not elected, by the votes on the disks. */
export function electionProblem(
  { id, term, configuration }: RaftStatus,
  shadow: (id: NodeId) => ShadowLog,
): string | undefined {
  // A node that has left the term may have voted in it.
  const mayHaveVoted = (voter: NodeId) => {
    const { term: own, votedFor } = shadow(voter);
    return own > term || (own === term && votedFor === id);
  };
  for (const voters of [configuration.voters, configuration.votersOutgoing]) {
    const votes = voters.filter(mayHaveVoted);
    if (voters.length === 0 || votes.length > voters.length / 2) continue;
    return `node ${id} leads term ${term} by the votes of ${votes} among ${voters}`;
  }
  return undefined;
}
