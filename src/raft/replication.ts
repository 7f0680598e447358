// Decides what the leader sends to each peer: entries, a new commit index, a heartbeat, or a
// snapshot. progress.ts holds the state of each peer, including its window of in-flight appends.

import { assert } from "../base/assert.ts";
import type { Leadership } from "./leadership.ts";
import type { Progress } from "./progress.ts";
import type { RaftState } from "./state.ts";
import { withMemory } from "./message.ts";
import type { AppendRequest, Entry, Message } from "./types.ts";
import { memoryPart } from "./memory_commit.ts";

const NO_ENTRIES: readonly Entry[] = Object.freeze([]);

/**
 * Requests a snapshot for a peer that needs compacted entries. A silent peer gets none until it
 * answers a heartbeat.
 */
function requestSnapshot(state: RaftState, leading: Leadership, peer: Progress): void {
  if (leading.isActive(peer, state.nowMs)) {
    peer.becomeSnapshot();
    state.snapshotsNeeded.push(peer.id);
    return;
  }
  peer.becomeProbe(peer.next);
  peer.paused = true;
}

/** Sends one append, without entries if the window is full. False if the peer needs a snapshot. */
function sendAppend(state: RaftState, leading: Leadership, peer: Progress): boolean {
  const { log, options } = state;
  const prevIndex = peer.next - 1;
  const prevTerm = log.term(prevIndex);
  // A large probe may still be in flight, so the repeated probe carries no entries.
  const isEmpty = prevIndex === log.lastIndex || peer.inflightFull ||
    (peer.state === "probe" && peer.hasBacklog);
  const entries = prevTerm === undefined || isEmpty
    ? NO_ENTRIES
    : log.slice(peer.next, log.lastIndex + 1, options.appendBytesMax);
  if (prevTerm === undefined || entries === undefined) {
    requestSnapshot(state, leading, peer);
    return false;
  }
  assert(entries.length > 0 || isEmpty, `entry ${peer.next} is not stored`);
  const append: AppendRequest = {
    type: "append",
    from: state.id,
    to: peer.id,
    term: state.term,
    prevIndex,
    prevTerm,
    entries,
    commit: log.commit,
    round: leading.rounds.last,
  };
  const memory = memoryPart(state, leading, peer);
  state.sendNow(memory === undefined ? append : withMemory(append, memory));
  peer.commitSent = log.commit;
  peer.memoryCommitSent = log.memoryCommit;
  let bytes = 0;
  for (const { data } of entries) bytes += data.length;
  peer.recordSent(prevIndex + entries.length, bytes);
  return true;
}

/** Sends a peer its missing entries as far as its window allows, or else a new commit index. */
function replicateTo(state: RaftState, leading: Leadership, peer: Progress): void {
  const { log } = state;
  if (peer.fedUntilMs > state.nowMs) return;
  // Send the commit index in a heartbeat, which overtakes the queued appends, because the peer's
  // clients are waiting for it.
  if (peer.hasBacklog && Math.min(peer.match, log.commit) > peer.heartbeatCommit) {
    if (!state.holdsCommitNotice) sendHeartbeat(state, leading, peer);
  }
  // All appends in the window may have been lost. An empty append detects that, and uses no memory
  // on a follower that is merely slow.
  if (peer.nudged && peer.inflightFull) {
    sendAppend(state, leading, peer);
    return;
  }
  while (!peer.isPaused) {
    const hasEntries = peer.next <= log.lastIndex;
    const hasNewCommit = peer.commitSent < log.commit ||
      (peer.memoryCommitSent < log.memoryCommit && leading.isVoter(peer));
    const isNoticeDue = hasNewCommit && !state.holdsCommitNotice;
    if (!hasEntries && !peer.nudged && !isNoticeDue) return;
    if (!sendAppend(state, leading, peer) || !hasEntries) return;
  }
}

/** A heartbeat's commit index never exceeds the last index known to match on the peer. */
export function heartbeatTo(state: RaftState, leading: Leadership, peer: Progress): Message {
  return {
    type: "heartbeat",
    from: state.id,
    to: peer.id,
    term: state.term,
    commit: Math.min(peer.match, state.log.commit),
    round: leading.rounds.last,
  };
}

export function sendHeartbeat(state: RaftState, leading: Leadership, peer: Progress): void {
  peer.roundAsked = leading.rounds.last;
  peer.heartbeatCommit = Math.min(peer.match, state.log.commit);
  state.sendNow(heartbeatTo(state, leading, peer));
}

export function replicate(state: RaftState, leading: Leadership): void {
  const { peers } = leading;
  for (let at = 0; at < peers.length; at++) replicateTo(state, leading, peers[at]);
}
