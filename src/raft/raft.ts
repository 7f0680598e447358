import { assert } from "../base/assert.ts";
import {
  countOwnVoteIfDurable,
  decidesAlone,
  isPromotable,
  startElection,
  startVote,
  stepVoteResponse,
  tickCandidate,
} from "./candidate.ts";
import {
  becomeFollower,
  learnCommitted,
  learnSnapshot,
  respondInstall,
  respondVote,
  stepAppend,
  stepHeartbeat,
  stepInstallSnapshot,
  stepVote,
} from "./follower.ts";
import {
  advanceCommit,
  askAllVoters,
  changeOnLeader,
  flushLeader,
  nextLeaderTickMs,
  onFedReport,
  onSnapshotReport,
  proposeOnLeader,
  stepAppendResponse,
  stepHeartbeatResponse,
  stepInstallSnapshotResponse,
  stepReceipt,
  tickLeader,
  transferOnLeader,
} from "./leader.ts";
import { isReplica } from "./membership.ts";
import { ReadyMaker } from "./ready.ts";
import { continueRecovery, stepRecovery, stepRecoveryResponse } from "./recovery.ts";
import { RaftState } from "./state.ts";
import { hasLease, signsOfLife, statusOf } from "./status.ts";
import type {
  AppendRequest,
  Configuration,
  Entry,
  InstallSnapshot,
  MembershipChange,
  Message,
  NodeId,
  PersistToken,
  Proposed,
  RaftCore,
  RaftOptions,
  RaftStatus,
  Ready,
  Refusal,
  ShortLease,
  VoteRequest,
} from "./types.ts";

/** Larger terms are invalid input from a peer. The limit keeps `term + 1` exact. */
const TERM_MAX = 2 ** 48;

/** The leader adopts the short lease only if that lease spans at least this many round trips. */
const ROUND_TRIPS_PER_SHORT_LEASE = 4;

/**
 * The longest interval between the ticks of a follower, in heartbeat intervals. Regular ticks are
 * needed because a long gap between ticks is treated as a stall.
 */
const TICK_HEARTBEATS_MAX = 1.5;

/**
 * While a large message from the leader is still arriving, a follower postpones its election for at
 * most this many election timeouts. This is unrelated to a leadership transfer.
 */
const TRANSFER_TIMEOUTS_MAX = 10;

const NOT_LEADER: Proposed = Object.freeze({ ok: false, reason: "not_leader" });

/**
 * One node's part of the Raft protocol ("In Search of an Understandable Consensus Algorithm" and
 * Ongaro's thesis), pure and synchronous. Its methods take the inputs, and `ready()` returns the
 * resulting work.
 */
export class Raft implements RaftCore {
  readonly #state: RaftState;
  readonly #ready: ReadyMaker;

  /** Starts as a follower from the durable state. Throws AssertionError if that is inconsistent. */
  constructor(options: RaftOptions) {
    this.#state = new RaftState(options);
    this.#ready = new ReadyMaker(this.#state);
  }

  tick(nowMs: number): void {
    const state = this.#state;
    if (!state.hasTicked) {
      state.hasTicked = true;
      state.nowMs = nowMs;
      state.firstTickMs = nowMs;
      state.resetTimer();
    }
    const { electionTimeoutMs } = state.options;
    const isStall = nowMs - state.nowMs > electionTimeoutMs;
    state.nowMs = Math.max(state.nowMs, nowMs);
    if (state.heardSinceTick) {
      state.heardSinceTick = false;
      state.contactMs = state.nowMs;
      state.timerStartMs = state.nowMs;
    }
    if (state.isJustRestarted && state.nowMs - state.firstTickMs >= electionTimeoutMs) {
      state.isJustRestarted = false;
    }
    if (state.leading !== undefined) tickLeader(state, state.leading, isStall);
    else this.#tickNonLeader(isStall);
  }

  #tickNonLeader(isStall: boolean): void {
    const state = this.#state;
    if (decidesAlone(state)) {
      if (state.role !== "candidate") startElection(state);
      return;
    }
    if (isStall) state.resetTimer();
    if (state.nowMs - state.timerStartMs < state.timeoutMs) {
      if (state.role !== "follower") tickCandidate(state);
      return;
    }
    if (isPromotable(state)) startElection(state);
    else state.resetTimer();
  }

  nextTickMs(): number {
    const state = this.#state;
    const { nowMs, role, leading, options: { heartbeatMs } } = state;
    if (leading !== undefined) return nextLeaderTickMs(state, leading);
    if (state.heardSinceTick) return nowMs;
    const latestMs = nowMs + TICK_HEARTBEATS_MAX * heartbeatMs;
    if (decidesAlone(state)) return role === "candidate" ? latestMs : nowMs;
    const askAgainMs = role === "follower" ? Infinity : state.votesAskedMs + heartbeatMs;
    return Math.min(state.timerStartMs + state.timeoutMs, askAgainMs, latestMs);
  }

  step(message: Message): void {
    const state = this.#state;
    if (message.to !== state.id || message.from === state.id || message.from <= 0) return;
    if (message.term <= 0 || message.term > TERM_MAX) return;
    // A replica is never a voter, not even in a configuration that it has not received yet.
    if (message.type === "vote" && isReplica(state.configuration, state.id)) return;
    if (message.term > state.term) {
      if (!this.#adoptLaterTerm(message)) return;
    } else if (message.term < state.term) {
      this.#answerEarlierTerm(message);
      return;
    }
    this.#stepInTerm(message);
  }

  /**
   * Handles a message whose term is above this node's: becomes a follower in that term, unless the
   * term is only proposed (a pre-vote) or the vote request is ignored. Returns whether the message
   * must still be processed.
   */
  #adoptLaterTerm(message: Message): boolean {
    const state = this.#state;
    switch (message.type) {
      case "vote":
        if (this.#ignoresVoteRequest(message)) return false;
        if (!message.preVote) becomeFollower(state, message.term, 0);
        return true;
      case "vote_response":
        // A granted pre-vote names the next term. Only a refusal proves that a later term exists.
        if (message.preVote && message.granted) return message.term === state.term + 1;
        becomeFollower(state, message.term, 0);
        return false;
      case "append":
      case "heartbeat":
      case "install_snapshot":
        becomeFollower(state, message.term, message.from);
        return true;
      default:
        becomeFollower(state, message.term, 0);
        return message.type === "timeout_now";
    }
  }

  /** Whether to ignore a candidate because a leader was heard from recently. */
  #ignoresVoteRequest({ from, term, transfer }: VoteRequest): boolean {
    const state = this.#state;
    // A repeated request from the candidate that already has this node's vote is always answered.
    const isGiven = term === state.term && state.votedFor === from;
    return !transfer && !isGiven && state.isSticky();
  }

  /** Sends a stale leader or candidate the current term, so that it steps down. */
  #answerEarlierTerm(message: Message): void {
    const state = this.#state;
    if (message.type === "vote") {
      respondVote(state, message, /* granted */ false);
    } else if (
      message.type === "append" || message.type === "heartbeat" ||
      message.type === "install_snapshot"
    ) {
      state.sendAfterPersist({
        type: "append_response",
        from: state.id,
        to: message.from,
        term: state.term,
        success: false,
        index: 0,
        hintIndex: 0,
        hintTerm: 0,
        round: 0,
      });
    }
  }

  #stepInTerm(message: Message): void {
    const state = this.#state;
    switch (message.type) {
      case "vote":
        // Apply the check of `#adoptLaterTerm` here too. A response may already have raised this
        // node's term to the candidate's, while the old leader's lease is still valid.
        if (state.leader === 0 && this.#ignoresVoteRequest(message)) return;
        return stepVote(state, message);
      case "vote_response":
        if (state.role === "candidate" || state.role === "pre_candidate") {
          stepVoteResponse(state, message);
        }
        return;
      case "append":
        if (!this.#acceptLeader(message.from)) return;
        stepAppend(state, message);
        return continueRecovery(state);
      case "heartbeat":
        if (!this.#acceptLeader(message.from)) return;
        stepHeartbeat(state, message);
        return continueRecovery(state);
      case "recovery_response":
        return stepRecoveryResponse(state, message);
      case "install_snapshot":
        if (this.#acceptLeader(message.from)) stepInstallSnapshot(state, message);
        return;
      case "timeout_now":
        if (state.leading === undefined && isPromotable(state)) {
          startVote(state, /* transfer */ true);
        }
        return;
    }
    const { leading } = state;
    if (leading === undefined) return;
    if (message.type === "append_response") stepAppendResponse(state, leading, message);
    else if (message.type === "receipt") stepReceipt(state, leading, message);
    else if (message.type === "recovery") stepRecovery(state, leading, message);
    else if (message.type === "heartbeat_response") stepHeartbeatResponse(state, leading, message);
    else stepInstallSnapshotResponse(state, leading, message);
  }

  /** Follows `from` unless this node leads: a term has only one leader. */
  #acceptLeader(from: NodeId): boolean {
    const state = this.#state;
    if (state.leading !== undefined) return false;
    if (state.role !== "follower") becomeFollower(state, state.term, from);
    state.onLeaderHeard(from);
    return true;
  }

  propose(data: Uint8Array, local?: unknown, inMemory = false): Proposed {
    const { leading } = this.#state;
    if (leading === undefined) return NOT_LEADER;
    return proposeOnLeader(this.#state, leading, data, local, inMemory);
  }

  changeMembership(change: MembershipChange): Proposed {
    const { leading } = this.#state;
    if (leading === undefined) return NOT_LEADER;
    return changeOnLeader(this.#state, leading, change);
  }

  readIndex(id: number): Refusal | undefined {
    const { leading } = this.#state;
    if (leading === undefined) return "not_leader";
    leading.rounds.add(id);
    return undefined;
  }

  transferLeader(to: NodeId): Refusal | undefined {
    const { leading } = this.#state;
    if (leading === undefined) return "not_leader";
    return transferOnLeader(this.#state, leading, to);
  }

  persisted(token: PersistToken): void {
    const state = this.#state;
    const grew = state.log.completePersist(token);
    countOwnVoteIfDurable(state);
    const { leading } = state;
    if (!grew || leading === undefined) return;
    leading.self.match = state.log.persisted;
    advanceCommit(state, leading);
  }

  applied(index: number): void {
    this.#state.log.appliedTo(index);
  }

  pauseApplying(): void {
    const { log } = this.#state;
    log.handedOut = log.applied;
    log.isPaused = true;
  }

  resumeApplying(): void {
    this.#state.log.isPaused = false;
  }

  snapshotInstalled(index: number): void {
    const state = this.#state;
    const { install } = state;
    assert(install?.meta.index === index, `no snapshot at ${index} was to be installed`);
    state.log.onSnapshotInstalled(index);
    state.install = undefined;
    respondInstall(state, install.from, index);
  }

  reportSnapshot(to: NodeId, ok: boolean): void {
    const { leading } = this.#state;
    const peer = leading?.peer(to);
    if (leading === undefined || peer === undefined) return;
    onSnapshotReport(this.#state, leading, peer, ok);
  }

  reportUnreachable(id: NodeId, spreadMs = 0): void {
    const { leading } = this.#state;
    const peer = leading?.peer(id);
    if (leading !== undefined && peer?.isPrompt) askAllVoters(this.#state, leading);
    if (peer?.state === "replicate") peer.becomeProbe(peer.match + 1);
    if (this.#state.role === "follower" && id === this.#state.leader) {
      this.#state.onLeaderLost(spreadMs);
    }
  }

  reportTransfer(id: NodeId): void {
    const state = this.#state;
    if (state.role !== "follower" || id !== state.leader) return;
    // Part of a message from the leader has arrived. That postpones the election only for a limited
    // time, because the leader may have stepped down since it sent the message.
    if (state.nowMs - state.contactMs > TRANSFER_TIMEOUTS_MAX * state.baseTimeoutMs) return;
    state.timerStartMs = state.nowMs;
  }

  shortenLease(roundTripMs: number): ShortLease | undefined {
    const { leading, term, options: { shortLeaseTimeoutMs: timeoutMs } } = this.#state;
    if (leading === undefined || timeoutMs === undefined) return undefined;
    if (roundTripMs * ROUND_TRIPS_PER_SHORT_LEASE <= timeoutMs) leading.leaseTimeoutMs = timeoutMs;
    return leading.leaseTimeoutMs === timeoutMs ? { term, timeoutMs } : undefined;
  }

  learnShortLease(lease: ShortLease): void {
    if (lease.term > this.#state.shortLease.term) this.#state.shortLease = lease;
  }

  learn(message: AppendRequest | InstallSnapshot): void {
    if (message.type === "append") learnCommitted(this.#state, message);
    else learnSnapshot(this.#state, message);
  }

  reportFed(id: NodeId, index: number, forMs: number): void {
    const { leading } = this.#state;
    const peer = leading?.peer(id);
    if (leading !== undefined && peer !== undefined) {
      onFedReport(this.#state, leading, peer, index, forMs);
    }
  }

  ready(): Ready | undefined {
    const { leading } = this.#state;
    if (leading !== undefined) flushLeader(this.#state, leading);
    return this.#ready.take();
  }

  get configuration(): Configuration {
    return this.#state.configuration;
  }

  get uncommitted(): number {
    const { log } = this.#state;
    return log.lastIndex - log.visible;
  }

  get mayHaveForgotten(): boolean {
    return this.#state.recovery !== undefined;
  }

  get durableIndex(): number {
    return this.#state.log.durable;
  }

  entries(from: number, to: number, bytesMax: number): readonly Entry[] | undefined {
    const { log } = this.#state;
    return log.slice(from, Math.min(to, log.lastIndex + 1), bytesMax);
  }

  mayReadLocally(nowMs: number): boolean {
    const { log } = this.#state;
    // While this leader's disk is full, committed entries may not be applied yet.
    return hasLease(this.#state, nowMs) && log.applied === log.visible;
  }

  get countsUnsynced(): boolean {
    return this.#state.countsUnsynced;
  }

  set countsUnsynced(counts: boolean) {
    this.#state.countsUnsynced = counts;
  }

  get holdsCommitNotice(): boolean {
    return this.#state.holdsCommitNotice;
  }

  set holdsCommitNotice(holds: boolean) {
    this.#state.holdsCommitNotice = holds;
  }

  get delayMs(): number {
    return this.#state.delayMs;
  }

  set delayMs(delayMs: number) {
    this.#state.delayMs = delayMs;
  }

  get farthestMs(): number {
    return this.#state.farthestMs;
  }

  set farthestMs(delayMs: number) {
    this.#state.farthestMs = delayMs;
  }

  get hasOtherVoters(): boolean {
    return this.#state.configuration.voters.length > 1;
  }

  signsOfLife(): readonly Message[] {
    return signsOfLife(this.#state);
  }

  status(): RaftStatus {
    return statusOf(this.#state);
  }
}
