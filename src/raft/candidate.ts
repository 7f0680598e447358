// The candidate's side of an election (section 5.2): asks for pre-votes, then for votes, and counts
// the responses. follower.ts grants the votes. A majority alone may not be enough to win if its
// voters have crashed and lost unsynced entries; recovery.ts has the rules for that case.

import { becomeFollower } from "./follower.ts";
import { becomeLeader } from "./leader.ts";
import { isSoleVoter, isVoter, voteResult } from "./quorum.ts";
import { judgeMajority, onPreVoteRefused } from "./recovery.ts";
import type { RaftState } from "./state.ts";
import type { NodeId, VoteResponse } from "./types.ts";

/**
 * Whether this node may start an election: it must be a voter, and not be installing a snapshot. A
 * removed voter may still campaign until its removal is committed, because it may be the only node
 * whose log is complete enough to win. Its own vote does not count in that case (thesis, 4.2.2).
 */
export function isPromotable(state: RaftState): boolean {
  if (state.install !== undefined) return false;
  for (const { configuration } of state.configurations) {
    if (isVoter(configuration, state.id)) return true;
  }
  return false;
}

/**
 * Whether no other node can win an election, so that this node need not wait for a timeout. Being
 * the sole voter of an uncommitted configuration is not enough, because the leader that this
 * configuration removes may still lead and hold its lease.
 */
export function decidesAlone(state: RaftState): boolean {
  if (state.install !== undefined) return false;
  for (const { configuration } of state.configurations) {
    if (!isSoleVoter(configuration, state.id)) return false;
  }
  return true;
}

function forEachOtherVoter(state: RaftState, visit: (id: NodeId) => void): void {
  const { voters, votersOutgoing } = state.configuration;
  for (const id of voters) if (id !== state.id) visit(id);
  for (const id of votersOutgoing) {
    if (id !== state.id && !voters.includes(id)) visit(id);
  }
}

/** Starts an election, with a pre-vote if enabled (thesis, 9.6). A pre-vote keeps the term. */
export function startElection(state: RaftState): void {
  if (!state.options.preVote) return startVote(state, /* transfer */ false);
  state.role = "pre_candidate";
  state.leader = 0;
  state.votes.clear();
  countVote(state, state.id, /* isGranted */ true, state.recovery !== undefined);
  state.resetTimer();
  state.isTransfer = false;
  if (!decideElection(state)) requestVotes(state);
}

/** Starts the election itself. This node's own vote counts once it is durable, like any other. */
export function startVote(state: RaftState, transfer: boolean): void {
  state.role = "candidate";
  state.term++;
  state.votedFor = state.id;
  state.leader = 0;
  state.votes.clear();
  state.resetTimer();
  state.isTransfer = transfer;
  requestVotes(state);
}

/**
 * Sends the request again to all voters that have not answered. A request may be lost, and a voter
 * that heard from the old leader slightly later than this node ignores requests until its own
 * timeout has passed.
 */
export function tickCandidate(state: RaftState): void {
  if (state.nowMs - state.votesAskedMs >= state.options.heartbeatMs) requestVotes(state);
}

function requestVotes(state: RaftState): void {
  const preVote = state.role === "pre_candidate";
  const term = preVote ? state.term + 1 : state.term;
  const { lastIndex, lastTerm } = state.log;
  const { id: from, isTransfer: transfer } = state;
  state.votesAskedMs = state.nowMs;
  forEachOtherVoter(state, (to) => {
    if (state.votes.has(to)) return;
    const vote = { type: "vote", from, to, term, preVote, lastIndex, lastTerm, transfer } as const;
    state.sendAfterPersist(vote);
  });
}

/** Records a response. `isForgetful`: the voter may have lost unsynced entries in a crash. */
function countVote(state: RaftState, id: NodeId, isGranted: boolean, isForgetful: boolean): void {
  state.votes.set(id, isGranted);
  if (isForgetful) state.forgetfulVoters.add(id);
  else state.forgetfulVoters.delete(id);
}

/** Acts on the votes received so far. Returns whether they ended the vote or pre-vote. */
function decideElection(state: RaftState): boolean {
  const result = voteResult(state.configuration, state.votes);
  if (result === "pending") return false;
  if (result === "lost") {
    becomeFollower(state, state.term, 0);
    return true;
  }
  const verdict = judgeMajority(state);
  if (verdict === "pending") return false;
  if (state.role === "pre_candidate") startVote(state, false);
  else becomeLeader(state, /* mayLackEntries */ verdict === "best");
  return true;
}

export function stepVoteResponse(state: RaftState, message: VoteResponse): void {
  if (message.preVote !== (state.role === "pre_candidate")) return;
  if (state.votes.has(message.from)) return;
  if (message.preVote && !message.granted) onPreVoteRefused(state, message.from);
  countVote(state, message.from, message.granted, message.mayHaveForgotten === true);
  decideElection(state);
}

/** Called after each completed persist, which may have made this node's vote for itself durable. */
export function countOwnVoteIfDurable(state: RaftState): void {
  const { log } = state;
  if (state.role !== "candidate" || state.votes.has(state.id)) return;
  if (log.durableTerm !== state.term || log.durableVote !== state.id) return;
  countVote(state, state.id, /* isGranted */ true, state.recovery !== undefined);
  decideElection(state);
}
