import { assert } from "../base/assert.ts";
import type { Leadership } from "./leadership.ts";
import { isVoter, voteResult } from "./quorum.ts";
import type { RaftState } from "./state.ts";
import type { Entry, NodeId, RecoveryRequest, RecoveryResponse } from "./types.ts";

// Elections and recovery after a crash that may have lost unsynced entries. A node in that state
// "may have forgotten" entries for which it sent receipts, and which may therefore be committed in
// memory. The rules are from docs/internals/protocol.md:
//
// - V3: a candidate wins with a majority that includes a voter with an intact log.
// - V4, V5: otherwise it needs all voters, or a majority and a wait of `recoveryWaitMs`.
// - V6: a winner by V4 or V5 sets the loss mark in its no-op.
// - R2, R3: a recovering node asks a leader whose no-op is committed for its last index. Recovery
//   ends when the local log contains that entry.
//
// Invariant (I5): a voter that is not recovering has every entry that is committed in memory,
// unless a committed loss mark follows the entry.

/**
 * The loss mark: the first byte of the no-op of a leader that may be missing entries that were
 * committed in memory (V6).
 */
const LOSS_MARK = 0xff;
/**
 * Restart the wait for missing voters (V5) after this many election timeouts without a majority.
 */
const NO_MAJORITY_TIMEOUTS = 10;
/** The number of possible values of a recovery request's random nonce. */
const NONCES = 2 ** 48;

/** The state of a node that may have lost unsynced entries. */
export interface Recovery {
  readonly nonce: number;
  /** The leader's last entry when it answered. Recovery ends when the local log contains it. */
  target: { readonly index: number; readonly term: number } | undefined;
}

export function newRecovery(random: () => number): Recovery {
  return { nonce: Math.floor(random() * NONCES), target: undefined };
}

export function withLossMark(data: Uint8Array): Uint8Array {
  const marked = new Uint8Array(1 + data.length).fill(LOSS_MARK);
  marked.set(data, 1);
  return marked;
}

export function hasLossMark({ kind, data }: Entry): boolean {
  return kind === "noop" && data[0] === LOSS_MARK;
}

/**
 * Decides whether a majority of votes is enough to win (V3 to V5):
 *
 * - `complete`: a granting voter has an intact log, so this node has all committed entries.
 * - `best`: this node may be missing entries, but no other voter can be expected to have them.
 * - `pending`: a voter that has not answered may have the missing entries.
 */
export function judgeMajority(state: RaftState): "complete" | "best" | "pending" {
  const { configuration, votes, forgetfulVoters } = state;
  for (const [id, isGranted] of votes) {
    if (isGranted && isVoter(configuration, id) && !forgetfulVoters.has(id)) return "complete";
  }
  const voters = configuration.voters.concat(configuration.votersOutgoing);
  if (voters.every((id) => votes.get(id) === true)) return "best";
  // Wait for the missing voters (V5). `majorityMs` is when this point was last reached.
  const hadNoMajority = state.role === "pre_candidate" &&
    state.nowMs - state.majorityMs > NO_MAJORITY_TIMEOUTS * state.baseTimeoutMs;
  if (hadNoMajority) state.refusedSinceMs.clear();
  if (hadNoMajority || state.waitingSinceMs === undefined) state.waitingSinceMs = state.nowMs;
  state.majorityMs = state.nowMs;
  const waitMs = state.options.recoveryWaitMs ?? 0;
  return state.nowMs - state.waitingSinceMs >= waitMs ? "best" : "pending";
}

/**
 * Handles a refused pre-vote. The refusing voter has a later log and is the better candidate, so
 * the wait for missing voters (V5) restarts. But if that voter and this node do not form a
 * majority, the voter may be unable to win. Its refusals then restart the wait only for
 * `recoveryWaitMs`.
 */
export function onPreVoteRefused(state: RaftState, voter: NodeId): void {
  if (state.waitingSinceMs === undefined) return;
  const sinceMs = state.refusedSinceMs.get(voter) ?? state.nowMs;
  state.refusedSinceMs.set(voter, sinceMs);
  const areMajority =
    voteResult(state.configuration, new Map([[state.id, true], [voter, true]])) === "won";
  if (areMajority || state.nowMs - sinceMs <= (state.options.recoveryWaitMs ?? 0)) {
    state.waitingSinceMs = undefined;
  }
}

/**
 * Asks the leader for its last index, or ends the recovery if the local log has reached that index
 * (R2). Call it after each message from the leader.
 */
export function continueRecovery(state: RaftState): void {
  const { recovery, log, id: from, leader: to, term } = state;
  if (recovery === undefined) return;
  const { nonce, target } = recovery;
  if (target?.term !== term) state.sendAfterPersist({ type: "recovery", from, to, term, nonce });
  else if (log.lastTerm === term && log.lastIndex >= target.index) state.recovery = undefined;
}

/**
 * Answers a recovery request, but only once this leader's no-op is committed. Until then, another
 * leader may still replace this leader's log (R3).
 */
export function stepRecovery(
  state: RaftState,
  leading: Leadership,
  { from: to, nonce }: RecoveryRequest,
): void {
  const { id: from, term, log: { commit, lastIndex } } = state;
  if (commit < leading.termStartIndex) return;
  assert(state.recovery === undefined, "I5: a leader whose no-op is committed remembers");
  state.sendNow({ type: "recovery_response", from, to, term, nonce, lastIndex });
}

/** Takes the leader's first response in this term as the index at which recovery ends. */
export function stepRecoveryResponse(state: RaftState, message: RecoveryResponse): void {
  const { recovery, term } = state;
  if (recovery?.nonce !== message.nonce || recovery.target?.term === term) return;
  recovery.target = { index: message.lastIndex, term };
  continueRecovery(state);
}
