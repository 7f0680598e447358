// The follower's side of the protocol: handles appends, heartbeats, snapshots and vote requests.
//
// Invariants: a follower never truncates a committed entry, and sends an append response or a vote
// only after the state that the message reveals is durable. Only a receipt, which is used for
// commits in memory (memory_commit.ts), reports entries that are not synced yet.

import { decodeConfiguration } from "./membership.ts";
import { hasLossMark, newRecovery } from "./recovery.ts";
import type { RaftState } from "./state.ts";
import type {
  AppendRequest,
  Configuration,
  Entry,
  HeartbeatRequest,
  InstallSnapshot,
  NodeId,
  VoteRequest,
} from "./types.ts";
import { DecodeError } from "./wire.ts";

/** Follows `leader` (0: none known) in `term`. */
export function becomeFollower(state: RaftState, term: number, leader: NodeId): void {
  if (term !== state.term) {
    state.term = term;
    state.votedFor = 0;
    state.leaderAllowsDelay = true;
  }
  state.role = "follower";
  state.leader = leader;
  state.votes.clear();
  if (state.leading !== undefined) {
    state.leading.rounds.fail(state.readsFailed);
    state.leading = undefined;
    state.snapshotsNeeded.length = 0;
  }
  state.resetTimer();
}

/** `hintIndex` and `hintTerm` matter only without `success`, and are otherwise 0. */
function respondAppend(
  state: RaftState,
  request: AppendRequest,
  success: boolean,
  index: number,
  hintIndex: number,
  hintTerm: number,
): void {
  state.sendAfterPersist({
    type: "append_response",
    from: state.id,
    to: request.from,
    term: state.term,
    success,
    index,
    hintIndex,
    hintTerm,
    round: request.round,
  });
}

/** Whether the entries follow `prevIndex` without a gap and their terms never decrease. */
function isWellFormed(message: AppendRequest): boolean {
  let term = message.prevTerm;
  for (let at = 0; at < message.entries.length; at++) {
    const entry = message.entries[at];
    if (entry.index !== message.prevIndex + 1 + at || entry.term < term) return false;
    term = entry.term;
  }
  return term <= message.term;
}

function tryDecodeConfiguration(entry: Entry): Configuration | undefined {
  try {
    return decodeConfiguration(entry.data);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/**
 * Whether the leader's log conflicts with an entry that this node has committed, as happens after a
 * majority has lost its files. This node then neither appends nor acknowledges the leader's
 * entries.
 */
function contradictsCommitted({ log }: RaftState, message: AppendRequest): boolean {
  const { prevIndex, prevTerm, entries } = message;
  if (prevIndex >= log.commit) return false;
  const count = Math.min(entries.length, log.commit - prevIndex);
  const term = count === 0 ? prevTerm : entries[count - 1].term;
  return (log.term(prevIndex + count) ?? term) !== term;
}

/**
 * Whether an append only advances the commit index, so that its response would repeat the previous
 * response. If the previous response was lost, the leader sends another append. That append does
 * not advance the commit index, and is therefore answered.
 */
function isCommitNotice({ lastResponse, term, log }: RaftState, message: AppendRequest): boolean {
  const { entries, prevIndex, commit, round, memory } = message;
  return entries.length === 0 && memory === undefined && Math.min(commit, prevIndex) > log.commit &&
    lastResponse.term === term && lastResponse.index === prevIndex && lastResponse.round >= round;
}

/** The receiver's part of AppendEntries (figure 2). */
export function stepAppend(state: RaftState, message: AppendRequest): void {
  const { log } = state;
  if (!isWellFormed(message) || contradictsCommitted(state, message)) return;
  // Every leader's log has this node's committed entries, so only later ones are compared.
  const skip = Math.max(0, log.commit - message.prevIndex);
  if (skip > 0 && skip >= message.entries.length) {
    respondAppend(state, message, /* success */ true, log.commit, 0, 0);
    return;
  }
  const prevIndex = message.prevIndex + skip;
  const prevTerm = skip === 0 ? message.prevTerm : message.entries[skip - 1].term;
  if (!log.matches(prevIndex, prevTerm)) {
    // With `skip`, the mismatch is at a committed entry, so there is no hint to give.
    if (skip > 0) return;
    const hintIndex = log.lastIndexOfTerm(Math.min(prevIndex, log.lastIndex), prevTerm);
    respondAppend(
      state,
      message,
      /* success */ false,
      prevIndex,
      hintIndex,
      log.term(hintIndex) ?? 0,
    );
    return;
  }
  const lastNew = message.prevIndex + message.entries.length;
  const { memory } = message;
  if (!appendEntries(state, message.entries, skip, memory?.mayDelay)) return;
  const isNotice = isCommitNotice(state, message);
  commitOnFollower(state, Math.min(message.commit, lastNew));
  if (isNotice) return;
  respondAppend(state, message, true, lastNew, 0, 0);
  state.lastResponse = { term: state.term, index: lastNew, round: message.round };
  // The rest is for commits in memory: adopt the leader's memory commit index, and send a receipt.
  if (memory === undefined) return;
  log.memoryCommit = Math.max(log.memoryCommit, Math.min(memory.commit, lastNew));
  state.leaderAllowsDelay = memory.mayDelay;
  // A receipt reveals the term, so the term must be durable first (protocol.md, C4).
  if (message.entries.length === 0 || log.durableTerm !== state.term) return;
  if (!state.countsUnsynced || state.isDiskBehind) return;
  const { id: from, term } = state;
  const { from: to, round } = message;
  state.sendNow({ type: "receipt", from, to, term, index: lastNew, round });
}

/**
 * Appends the new entries after the first `skip`, and truncates conflicting ones. `mayDelay` allows
 * the fsync to wait for later entries. Returns false if a configuration entry is invalid, or if the
 * new entries conflict with an entry that was committed in memory.
 */
function appendEntries(
  state: RaftState,
  entries: readonly Entry[],
  skip: number,
  mayDelay = false,
): boolean {
  const { log } = state;
  // `from` is a position in `entries`, and `first` below is the log index of that entry.
  let from = skip;
  while (from < entries.length && log.matches(entries[from].index, entries[from].term)) from++;
  if (from === entries.length) return true;
  const configurations: (Configuration | undefined)[] = [];
  for (let at = from; at < entries.length; at++) {
    if (entries[at].kind !== "configuration") continue;
    const configuration = tryDecodeConfiguration(entries[at]);
    if (configuration === undefined) return false;
    configurations.push(configuration);
  }
  const first = entries[from].index;
  if (first <= log.memoryCommit) {
    state.forgotten = { from: first, to: log.memoryCommit, isCertain: true };
    return false;
  }
  state.mustSync ||= !mayDelay;
  if (first <= log.lastIndex) {
    // A no-op with the loss mark says that its leader may be missing entries that were committed in
    // memory. The entries truncated here may be such entries, and the no-op is not committed yet.
    // So this node must recover as after a crash (protocol.md, R4).
    if (hasLossMark(entries[from])) state.recovery = newRecovery(state.options.random);
    log.truncateFrom(first);
    state.truncateConfigurations(first);
    state.takeBackAcknowledgements(first);
  }
  let next = 0;
  for (let at = from; at < entries.length; at++) {
    const entry = entries[at];
    log.append(entry);
    if (entry.kind !== "configuration") continue;
    state.addConfiguration(entry.index, configurations[next++] as Configuration);
  }
  return true;
}

function commitOnFollower(state: RaftState, index: number): void {
  if (state.log.commitTo(Math.min(index, state.log.lastIndex))) state.dropOldConfigurations();
}

/**
 * Appends committed entries that come from a node other than the leader. Every later leader has
 * these entries, so they replace any local entries at the same indexes.
 */
export function learnCommitted(state: RaftState, message: AppendRequest): void {
  const { log } = state;
  if (state.leading !== undefined || state.install !== undefined || !isWellFormed(message)) return;
  const { entries, prevIndex } = message;
  const skip = Math.max(0, log.commit - prevIndex);
  if (skip >= entries.length) return;
  const prevTerm = skip === 0 ? message.prevTerm : entries[skip - 1].term;
  if (!log.matches(prevIndex + skip, prevTerm)) return;
  const last = entries[entries.length - 1];
  if (last.term > state.term) becomeFollower(state, last.term, 0);
  if (appendEntries(state, entries, skip)) commitOnFollower(state, last.index);
}

/**
 * Adopts the heartbeat's commit index. Responds once the term is durable, as it nearly always is.
 */
export function stepHeartbeat(state: RaftState, message: HeartbeatRequest): void {
  commitOnFollower(state, message.commit);
  const response = {
    type: "heartbeat_response",
    from: state.id,
    to: message.from,
    term: state.term,
    round: message.round,
  } as const;
  state.lastResponse.round = message.round;
  if (state.log.durableTerm === state.term) state.sendNow(response);
  else state.sendAfterPersist(response);
}

/** Handles a received snapshot (section 7): installs it unless the log already has its entries. */
export function stepInstallSnapshot(state: RaftState, message: InstallSnapshot): void {
  const { log } = state;
  const { snapshot } = message;
  if (state.install !== undefined || snapshot.term > message.term) return;
  if (snapshot.index > log.commit && !commitOrInstallSnapshot(state, message)) return;
  respondInstall(state, message.from, log.commit);
}

/**
 * If the log contains the snapshot's last entry, commits up to that entry and returns true.
 * Otherwise returns false, after starting to install the snapshot or setting `state.forgotten`.
 */
function commitOrInstallSnapshot(state: RaftState, { from, snapshot }: InstallSnapshot): boolean {
  const { log } = state;
  const { index, term, configuration } = snapshot;
  if (log.matches(index, term)) {
    commitOnFollower(state, index);
    return true;
  }
  // The snapshot is from a later term and may not contain the entries that this node committed in
  // memory. The node must restart from its disk before it installs the snapshot (protocol.md, R5).
  if (log.memoryCommit > log.commit && log.term(log.memoryCommit) !== term) {
    state.forgotten = { from: log.commit + 1, to: log.memoryCommit, isCertain: false };
    return false;
  }
  log.restore(snapshot);
  state.configurations = [{ index, configuration }];
  state.install = { meta: snapshot, from, isHandedOut: false };
  return false;
}

/** Accepts a snapshot from a node other than the leader. A snapshot has only committed entries. */
export function learnSnapshot(state: RaftState, message: InstallSnapshot): void {
  const { snapshot } = message;
  if (state.leading !== undefined || state.install !== undefined) return;
  if (snapshot.index <= state.log.commit) return;
  if (snapshot.term > state.term) becomeFollower(state, snapshot.term, 0);
  commitOrInstallSnapshot(state, message);
}

export function respondInstall(state: RaftState, to: NodeId, index: number): void {
  state.sendAfterPersist({
    type: "install_snapshot_response",
    from: state.id,
    to,
    term: state.term,
    index,
  });
}

export function respondVote(state: RaftState, request: VoteRequest, granted: boolean): void {
  state.sendAfterPersist({
    type: "vote_response",
    from: state.id,
    to: request.from,
    term: granted ? request.term : state.term,
    preVote: request.preVote,
    granted,
    ...state.recovery && { mayHaveForgotten: true },
  });
}

/**
 * Answers a vote request of this term, or a pre-vote of a later one. A learner answers too: it may
 * be a voter in a configuration that it has not received.
 */
export function stepVote(state: RaftState, request: VoteRequest): void {
  // A node votes for one candidate per term, and for none once it knows the term's leader. A
  // pre-vote for a later term is not recorded, so any number of candidates may get one.
  const mayVote = state.votedFor === request.from ||
    (state.votedFor === 0 && state.leader === 0) ||
    (request.preVote && request.term > state.term);
  const granted = mayVote && state.log.isUpToDate(request.lastIndex, request.lastTerm);
  if (granted && !request.preVote) {
    state.votedFor = request.from;
    state.resetTimer();
  }
  respondVote(state, request, granted);
}
