import { assert } from "../base/assert.ts";
import type { Leadership } from "./leadership.ts";
import { isVoter, voteResult } from "./quorum.ts";
import type { RaftState } from "./state.ts";
import type { Entry, NodeId, RecoveryRequest, RecoveryResponse } from "./types.ts";

// What follows a crash with unsynced entries. The rules are those of docs/internals/protocol.md.

/** The first byte of a no-op whose leader may lack entries that were committed in memory (V6). */
const LOSS_MARK = 0xff;
/** The wait of V5 begins again if no majority has answered for this many election timeouts. */
const AWAY_TIMEOUTS = 10;
const NONCES = 2 ** 48;

/** The state of a node that may have forgotten entries. */
export interface Recovery {
  readonly nonce: number;
  /** A leader's last entry after the crash. With it, the node remembers again. */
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
 * What the votes of a majority allow (V3 to V5):
 *
 * - `complete`: a voter remembers, so this node has all committed entries.
 * - `best`: it may lack some, but no other voter can be expected to have them.
 * - `pending`: a voter that has not answered may have them.
 */
export function judgeMajority(state: RaftState): "complete" | "best" | "pending" {
  const { configuration, votes, forgetfulVoters } = state;
  for (const [id, isGranted] of votes) {
    if (isGranted && isVoter(configuration, id) && !forgetfulVoters.has(id)) return "complete";
  }
  const voters = configuration.voters.concat(configuration.votersOutgoing);
  if (voters.every((id) => votes.get(id) === true)) return "best";
  const silentMs = state.nowMs - state.majorityMs;
  const wasAway = state.role === "pre_candidate" && silentMs > AWAY_TIMEOUTS * state.baseTimeoutMs;
  if (wasAway) state.refusedSinceMs.clear();
  if (wasAway || state.waitingSinceMs === undefined) state.waitingSinceMs = state.nowMs;
  state.majorityMs = state.nowMs;
  const waitMs = state.options.recoveryWaitMs ?? 0;
  return state.nowMs - state.waitingSinceMs >= waitMs ? "best" : "pending";
}

/**
 * That voter has a later log, so it is the one to elect, and the wait of V5 begins again. Unless
 * the two are a majority, it may reach none itself: its refusals then count only for the length of
 * one wait.
 */
export function preVoteRefused(state: RaftState, voter: NodeId): void {
  if (state.waitingSinceMs === undefined) return;
  const sinceMs = state.refusedSinceMs.get(voter) ?? state.nowMs;
  state.refusedSinceMs.set(voter, sinceMs);
  const areMajority =
    voteResult(state.configuration, new Map([[state.id, true], [voter, true]])) === "won";
  if (areMajority || state.nowMs - sinceMs <= (state.options.recoveryWaitMs ?? 0)) {
    state.waitingSinceMs = undefined;
  }
}

/** Call it after a message of the leader: asks for the end of its log, or ends the recovery (R2). */
export function continueRecovery(state: RaftState): void {
  const { recovery, log, id: from, leader: to, term } = state;
  if (recovery === undefined) return;
  const { nonce, target } = recovery;
  if (target?.term !== term) state.sendAfterPersist({ type: "recovery", from, to, term, nonce });
  else if (log.lastTerm === term && log.lastIndex >= target.index) state.recovery = undefined;
}

/** A leader answers once its no-op is committed: until then, its log may yet be replaced (R3). */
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

export function stepRecoveryResponse(state: RaftState, message: RecoveryResponse): void {
  const { recovery, term } = state;
  if (recovery?.nonce !== message.nonce || recovery.target?.term === term) return;
  recovery.target = { index: message.lastIndex, term };
  continueRecovery(state);
}
