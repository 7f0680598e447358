// The leader's side of the protocol: accepts proposals and membership changes, handles the
// followers' responses, advances the commit index, confirms reads and transfers leadership.
// replication.ts sends the appends.
//
// A "round" is a numbered heartbeat exchange (read_index.ts). A round is "confirmed" when a quorum
// has answered it, which proves that this node still led when the round began.
//
// Invariant: the leader serves no read and changes no membership until the no-op of its own term is
// committed, because until then its commit index may be out of date.

import { assert } from "../base/assert.ts";
import { becomeFollower } from "./follower.ts";
import { Leadership } from "./leadership.ts";
import {
  applyChange,
  decodeConfiguration,
  encodeConfiguration,
  isJoint,
  leaveJoint,
} from "./membership.ts";
import type { Progress } from "./progress.ts";
import { isVoter } from "./quorum.ts";
import { replicate, sendHeartbeat } from "./replication.ts";
import type { RaftState } from "./state.ts";
import type {
  AppendResponse,
  Configuration,
  HeartbeatResponse,
  InstallSnapshotResponse,
  MembershipChange,
  NodeId,
  Proposed,
  Receipt,
  Refusal,
} from "./types.ts";
import { advanceMemoryCommit, isMemoryPath } from "./memory_commit.ts";
import { withLossMark } from "./recovery.ts";

const NO_DATA = new Uint8Array(0);

/**
 * Becomes the leader, and appends a no-op of the new term so that all earlier entries can commit
 * (sections 5.4.2 and 8). With `mayLackEntries`, the no-op carries the loss mark, which records
 * that entries committed in memory may have been lost (protocol.md, V6).
 */
export function becomeLeader(state: RaftState, mayLackEntries: boolean): void {
  state.waitingSinceMs = undefined;
  state.refusedSinceMs.clear();
  state.role = "leader";
  state.leader = state.id;
  state.votes.clear();
  state.holdsCommitNotice = false;
  const { log } = state;
  const leading = new Leadership(state.options, log.lastIndex + 1, state.nowMs);
  leading.configure(state.configuration, log.lastIndex, state.nowMs);
  leading.self.match = log.persisted;
  leading.beginRound(state.nowMs);
  state.leading = leading;
  const noopData = state.options.noopData ?? NO_DATA;
  const { data } = state.appendOwn(
    "noop",
    mayLackEntries ? withLossMark(noopData) : noopData,
    undefined,
  );
  leading.uncommittedBytes = data.length;
  releaseConfirmedReads(state, leading);
}

/**
 * The time limit of a leadership transfer, in round trips. The target must receive the log, receive
 * TimeoutNow and collect votes. The remainder allows for lost packets.
 */
const ROUND_TRIPS_PER_TRANSFER = 5;

/** How long a read round waits for the previous round's quorum before it asks all voters. */
const PROMPT_WAIT_MS = 5;
/** The interval at which a full in-flight window grows by one append. */
const WIDEN_MS = 10;

/** Sends heartbeats when due, steps down without a quorum, and ends a transfer that timed out. */
export function tickLeader(state: RaftState, leading: Leadership, isStall: boolean): void {
  const { nowMs, options, baseTimeoutMs } = state;
  leading.baseTimeoutMs = baseTimeoutMs;
  if (isStall) leading.graceUntilMs = nowMs + options.heartbeatMs + state.delayMs;
  const isGrace = nowMs < leading.graceUntilMs;
  if (options.checkQuorum && !isGrace && !leading.quorumActive(nowMs)) {
    becomeFollower(state, state.term, 0);
    return;
  }
  if (leading.transferTarget !== 0) {
    const limitMs = transferLimitMs(state);
    if (nowMs - leading.transferStartMs >= limitMs) {
      leading.transferTarget = 0;
      // The transfer blocked proposals for `limitMs`, so accept them for at least as long.
      leading.transferNotBeforeMs = nowMs + limitMs;
    }
  }
  if (nowMs >= leading.widenAtMs) {
    leading.widenAtMs = nowMs + WIDEN_MS;
    for (const peer of leading.peers) peer.widen();
  }
  if (nowMs >= leading.askAllAtMs) askAllVoters(state, leading);
  if (nowMs - leading.heartbeatSentMs < options.heartbeatMs) return;
  leading.heartbeatSentMs = nowMs;
  leading.beginRound(nowMs);
  for (const peer of leading.peers) {
    peer.mayNudge = true;
    sendHeartbeat(state, leading, peer);
  }
  releaseConfirmedReads(state, leading);
}

/** When `tickLeader` next has work. It checks the quorum with each heartbeat. */
export function nextLeaderTickMs(state: RaftState, leading: Leadership): number {
  const { peers } = leading;
  if (peers.length === 0) return Infinity;
  let dueMs = Math.min(leading.heartbeatSentMs + state.options.heartbeatMs, leading.askAllAtMs);
  for (let at = 0; at < peers.length; at++) {
    if (peers[at].mayWiden) dueMs = Math.min(dueMs, leading.widenAtMs);
  }
  if (leading.transferTarget === 0) return dueMs;
  return Math.min(dueMs, leading.transferStartMs + transferLimitMs(state));
}

function transferLimitMs({ baseTimeoutMs, farthestMs }: RaftState): number {
  return Math.max(baseTimeoutMs, ROUND_TRIPS_PER_TRANSFER * farthestMs);
}

/** Queues the messages that a leader has to send: a read-index round, and appends. */
export function flushLeader(state: RaftState, leading: Leadership): void {
  if (isJoint(state.configuration)) leaveJointWhenCommitted(state, leading);
  if (state.leading !== leading) return;
  if (leading.memoryIndexes.length > 0) advanceMemoryCommit(state, leading);
  const isOwnTermCommitted = state.log.commit >= leading.termStartIndex;
  if (isOwnTermCommitted && leading.rounds.wantsRound) {
    leading.beginRound(state.nowMs);
    leading.rounds.assign(state.log.visible);
    for (const peer of leading.peers) {
      if (!leading.isVoter(peer)) continue;
      if (peer.isPrompt) sendHeartbeat(state, leading, peer);
      else leading.askAllAtMs = Math.min(leading.askAllAtMs, state.nowMs + PROMPT_WAIT_MS);
    }
    releaseConfirmedReads(state, leading);
  }
  replicate(state, leading);
}

/**
 * Sends the pending read round to the voters that it skipped. Later rounds also go to all voters,
 * until one is confirmed.
 */
export function askAllVoters(state: RaftState, leading: Leadership): void {
  const isRoundPending = leading.askAllAtMs !== Infinity;
  leading.askAllAtMs = Infinity;
  for (const peer of leading.peers) {
    peer.isPrompt = true;
    const isLeftOut = leading.isVoter(peer) && peer.roundAsked < leading.rounds.last;
    if (isRoundPending && isLeftOut) sendHeartbeat(state, leading, peer);
  }
}

/** Releases the reads of all rounds that a quorum has answered by now. */
function releaseConfirmedReads(state: RaftState, leading: Leadership): void {
  if (leading.confirmRounds()) leading.rounds.confirm(leading.roundConfirmed, state.readStates);
}

/** Records that `peer` is alive, and that it has answered `round`. */
function onResponse(state: RaftState, leading: Leadership, peer: Progress, round: number): void {
  peer.heardMs = state.nowMs;
  if (round <= peer.roundAcked || round > leading.rounds.last) return;
  peer.roundAcked = round;
  releaseConfirmedReads(state, leading);
}

/** Advances the commit index. Only entries of the current term count (section 5.4.2, figure 8). */
export function advanceCommit(state: RaftState, leading: Leadership): void {
  const { log } = state;
  const index = Math.min(leading.quorumMatch, log.lastIndex);
  if (index <= log.commit || log.term(index) !== state.term) return;
  for (let at = Math.max(log.commit + 1, leading.termStartIndex); at <= index; at++) {
    const entry = log.inMemory(at);
    assert(entry !== undefined, `uncommitted entry ${at} is not in memory`);
    leading.uncommittedBytes -= entry.data.length;
  }
  log.commitTo(index);
  state.recovery = undefined;
  state.dropOldConfigurations();
  stepDownWhenRemoved(state, leading);
}

/** A removed leader keeps leading until its removal is committed (section 6). */
function stepDownWhenRemoved(state: RaftState, leading: Leadership): void {
  if (state.configurationIndex > state.log.commit) return;
  if (isVoter(state.configuration, state.id)) return;
  state.holdsCommitNotice = false;
  replicate(state, leading);
  const target = mostAdvancedVoter(state, leading);
  if (target !== undefined && target.match === state.log.lastIndex) {
    sendTimeoutNow(state, target.id);
  }
  becomeFollower(state, state.term, 0);
}

/** Appends the final configuration (C_new) once the joint configuration is committed. */
function leaveJointWhenCommitted(state: RaftState, leading: Leadership): void {
  const { configuration, configurationIndex, log } = state;
  if (configurationIndex > log.commit) return;
  if (log.commit < leading.termStartIndex) return;
  // During a transfer, the target would be missing the new entry and could not win the election.
  if (leading.transferTarget !== 0) return;
  appendConfiguration(state, leading, leaveJoint(configuration));
}

function appendConfiguration(
  state: RaftState,
  leading: Leadership,
  configuration: Configuration,
): Proposed {
  const data = encodeConfiguration(configuration);
  const entry = state.appendOwn("configuration", data, undefined);
  leading.uncommittedBytes += data.length;
  state.addConfiguration(entry.index, decodeConfiguration(data));
  leading.configure(state.configuration, state.log.lastIndex - 1, state.nowMs);
  advanceCommit(state, leading);
  return { ok: true, index: entry.index, term: entry.term };
}

/**
 * Appends a batch of commands. `local` is kept with the entry in memory only, and `inMemory` allows
 * a commit without an fsync. An entry above `uncommittedBytesMax` is accepted if no other bytes are
 * uncommitted, because it could never be proposed otherwise.
 */
export function proposeOnLeader(
  state: RaftState,
  leading: Leadership,
  data: Uint8Array,
  local: unknown,
  inMemory: boolean,
): Proposed {
  if (leading.transferTarget !== 0) return { ok: false, reason: "transferring" };
  const bytes = leading.uncommittedBytes + data.length;
  if (leading.uncommittedBytes > 0 && bytes > state.options.uncommittedBytesMax) {
    return { ok: false, reason: "window_full" };
  }
  leading.uncommittedBytes = bytes;
  const entry = state.appendOwn("normal", data, local, inMemory);
  state.mustSync ||= !state.countsUnsynced || !isMemoryPath(state, leading);
  return { ok: true, index: entry.index, term: entry.term };
}

/** Allows one change at a time, and only after an entry of the current term has committed. */
export function changeOnLeader(
  state: RaftState,
  leading: Leadership,
  change: MembershipChange,
): Proposed {
  if (leading.transferTarget !== 0) return { ok: false, reason: "transferring" };
  if (state.log.commit < leading.termStartIndex) {
    return { ok: false, reason: "no_own_term_commit" };
  }
  if (isJoint(state.configuration) || state.configurationIndex > state.log.applied) {
    return { ok: false, reason: "change_pending" };
  }
  const configuration = applyChange(state.configuration, change);
  if (configuration === undefined) return { ok: false, reason: "invalid" };
  return appendConfiguration(state, leading, configuration);
}

export function stepAppendResponse(
  state: RaftState,
  leading: Leadership,
  message: AppendResponse,
): void {
  const peer = leading.peer(message.from);
  if (peer === undefined) return;
  onResponse(state, leading, peer, message.round);
  const { log } = state;
  if (message.index > log.lastIndex) return;
  if (!message.success) {
    const hint = log.lastIndexOfTerm(message.hintIndex, message.hintTerm);
    peer.onRefusal(message.index, hint);
    return;
  }
  const hasAdvanced = peer.advance(message.index);
  if (peer.state === "replicate") peer.free(message.index);
  else if (peer.match === message.index) resumeReplication(state, peer);
  if (hasAdvanced) onMatchAdvanced(state, leading, peer);
}

/** Handles a voter's report that it has entries in memory, which may not be synced yet. */
export function stepReceipt(state: RaftState, leading: Leadership, message: Receipt): void {
  const peer = leading.peer(message.from);
  if (peer === undefined) return;
  onResponse(state, leading, peer, message.round);
  if (peer.state !== "replicate" || message.index >= peer.next) return;
  peer.received = Math.max(peer.received, message.index);
  peer.free(message.index);
}

/**
 * Resumes pipelined appends after a response has shown up to which entry the two logs match. A peer
 * that waits for a snapshot resumes only if its next entry is not compacted.
 */
function resumeReplication(state: RaftState, peer: Progress): void {
  if (peer.state === "probe" || peer.match + 1 >= state.log.firstIndex) peer.becomeReplicate();
}

function onMatchAdvanced(state: RaftState, leading: Leadership, peer: Progress): void {
  advanceCommit(state, leading);
  if (state.leading !== leading || leading.transferTarget !== peer.id) return;
  finishTransfer(state, leading, peer);
}

export function stepHeartbeatResponse(
  state: RaftState,
  leading: Leadership,
  message: HeartbeatResponse,
): void {
  const peer = leading.peer(message.from);
  if (peer === undefined) return;
  onResponse(state, leading, peer, message.round);
  peer.paused = false;
  if (peer.state === "snapshot") {
    // The peer answered a message sent after the snapshot transfer ended, so it is not installing a
    // snapshot.
    if (peer.snapshotRound > 0 && message.round >= peer.snapshotRound) {
      peer.becomeProbe(state.log.firstIndex);
    }
    return;
  }
  if (peer.state === "replicate" && !peer.mayNudge) return;
  peer.mayNudge = false;
  // A probed peer may already have the whole log, but only an append can confirm that.
  if (peer.state === "probe" || peer.match < state.log.lastIndex) peer.nudged = true;
}

export function stepInstallSnapshotResponse(
  state: RaftState,
  leading: Leadership,
  message: InstallSnapshotResponse,
): void {
  const peer = leading.peer(message.from);
  if (peer === undefined) return;
  peer.heardMs = state.nowMs;
  if (message.index > state.log.lastIndex) return;
  const hasAdvanced = peer.advance(message.index);
  if (peer.state === "snapshot") peer.becomeProbe(peer.match + 1);
  else peer.free(message.index);
  if (hasAdvanced) onMatchAdvanced(state, leading, peer);
}

/** Handles the end of a snapshot transfer, as reported by the caller. */
export function onSnapshotReport(
  state: RaftState,
  leading: Leadership,
  peer: Progress,
  ok: boolean,
): void {
  if (peer.state !== "snapshot") return;
  if (ok) {
    // The peer stays in this state until it answers the installation, or this next round.
    peer.snapshotRound = leading.rounds.last + 1;
    return;
  }
  peer.becomeProbe(peer.match + 1);
  peer.paused = true;
  assert(state.leading === leading, "only a leader sends snapshots");
}

/**
 * Handles a learner's report that it is "fed": it replicates from another node, and has reached
 * `index`. The leader then sends the learner no entries for `forMs`. A voter's report is ignored,
 * because voters must replicate from the leader.
 */
export function onFedReport(
  state: RaftState,
  leading: Leadership,
  peer: Progress,
  index: number,
  forMs: number,
): void {
  if (leading.isVoter(peer) || !(index <= state.log.lastIndex)) return;
  peer.heardMs = state.nowMs;
  peer.advance(index);
  peer.fedUntilMs = state.nowMs + forMs;
  const isWaiting = peer.state === "replicate" && peer.inflight > 0;
  // Stop waiting for appends or a snapshot, because the learner's source sends snapshots too.
  if (isWaiting || (peer.state === "snapshot" && forMs > 0)) peer.becomeProbe(peer.match + 1);
}

function mostAdvancedVoter(state: RaftState, leading: Leadership): Progress | undefined {
  let best: Progress | undefined;
  for (const peer of leading.peers) {
    if (!leading.voters.includes(peer) || !leading.isActive(peer, state.nowMs)) continue;
    if (best === undefined || peer.match > best.match) best = peer;
  }
  return best;
}

function sendTimeoutNow(state: RaftState, to: NodeId): void {
  state.sendNow({ type: "timeout_now", from: state.id, to, term: state.term });
}

/** Sends TimeoutNow if the target has the whole log, to start its election (thesis, 3.10). */
function finishTransfer(state: RaftState, leading: Leadership, target: Progress): void {
  if (target.match !== state.log.lastIndex) return;
  leading.timeoutNowSent = true;
  sendTimeoutNow(state, target.id);
}

/**
 * Starts a leadership transfer to `to`, or with 0 to the active voter with the longest log. Returns
 * undefined if that transfer has started or is already in progress.
 */
export function transferOnLeader(
  state: RaftState,
  leading: Leadership,
  to: NodeId,
): Refusal | undefined {
  const target = to === 0 ? mostAdvancedVoter(state, leading) : leading.peer(to);
  if (leading.transferTarget !== 0) {
    return to === 0 || to === leading.transferTarget ? undefined : "transferring";
  }
  if (target === undefined || !leading.voters.includes(target)) return "invalid";
  if (state.nowMs < leading.transferNotBeforeMs) return "transferring";
  leading.transferTarget = target.id;
  leading.transferStartMs = state.nowMs;
  finishTransfer(state, leading, target);
  return undefined;
}
