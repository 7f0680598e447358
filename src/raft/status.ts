import type { Leadership } from "./leadership.ts";
import { isMemoryPath } from "./memory_commit.ts";
import { heartbeatTo } from "./replication.ts";
import type { RaftState } from "./state.ts";
import type { Message, PeerStatus, RaftStatus } from "./types.ts";

function peersOf(state: RaftState, leading: Leadership): PeerStatus[] {
  return leading.peers.map((peer) => ({
    id: peer.id,
    state: peer.state,
    match: peer.match,
    next: peer.next,
    inflight: peer.inflight,
    active: leading.isActive(peer, state.nowMs),
    heardMs: peer.heardMs,
    roundAcked: peer.roundAcked,
    isFed: peer.fedUntilMs > state.nowMs,
  }));
}

/** Whether this node leads, has committed its no-op, and holds a valid lease at `nowMs`. */
export function hasLease({ log, leading }: RaftState, nowMs: number): boolean {
  return leading !== undefined && log.commit >= leading.termStartIndex && leading.leaseValid(nowMs);
}

/** A copy of the metrics for operators and the server, as of the last tick. */
export function statusOf(state: RaftState): RaftStatus {
  const { log, leading } = state;
  return {
    id: state.id,
    role: state.role,
    term: state.term,
    votedFor: state.votedFor,
    leader: state.leader,
    commit: log.visible,
    durableCommit: log.commit,
    isMemoryPath: leading === undefined ? state.leaderAllowsDelay : isMemoryPath(state, leading),
    applied: log.applied,
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    persistedIndex: log.persisted,
    configuration: state.configuration,
    configurationIndex: state.configurationIndex,
    peers: leading === undefined ? [] : peersOf(state, leading),
    leaseValid: hasLease(state, state.nowMs),
    baseTimeoutMs: state.baseTimeoutMs,
    isSticky: state.isSticky(),
    contactMs: state.contactMs,
    round: leading?.rounds.last ?? 0,
    confirmedMs: leading?.rounds.sentMs(leading.roundConfirmed) ?? -Infinity,
    quorumHeardMs: leading?.quorumHeardMs(state.nowMs) ?? -Infinity,
    transferTarget: leading === undefined ? 0 : leading.transferTarget,
    awaitsVoters: state.waitingSinceMs !== undefined,
  };
}

/**
 * The keepalives that a node sends during long work. A leader sends heartbeats so that followers
 * start no election. A follower sends a heartbeat response so that the leader counts it as active.
 * Keepalives change no state, and no read or lease relies on them.
 */
export function signsOfLife(state: RaftState): Message[] {
  const { leading, leader, log, term } = state;
  if (leading !== undefined) return leading.peers.map((peer) => heartbeatTo(state, leading, peer));
  if (leader === 0 || log.durableTerm !== term) return [];
  return [{ type: "heartbeat_response", from: state.id, to: leader, term, round: 0 }];
}
