import { assert } from "../base/assert.ts";
import type { Leadership } from "./leadership.ts";
import { isJoint } from "./membership.ts";
import type { Progress } from "./progress.ts";
import type { RaftState } from "./state.ts";
import type { AppendRequest } from "./types.ts";

// Commits entries with `memory` durability without waiting for an fsync. The rules are from
// docs/internals/protocol.md:
//
// - C2: such an entry is committed once every voter has received it. Any voter that has not crashed
//   since then refuses to vote for a log without the entry.
// - C3: entries commit in order, so an entry that needs an fsync delays all later entries.
// - C5: nothing is committed in memory while the configuration is joint or uncommitted, or while
//   this node's disk lags. The limit on the lag bounds what a crash can lose.

function isMembershipChanging({ configuration, configurationIndex, log }: RaftState): boolean {
  return configurationIndex > log.commit || isJoint(configuration);
}

/** The last entry that all voters have received; 0 while commits in memory are disabled. */
function receivedByAll(state: RaftState, leading: Leadership): number {
  const { log } = state;
  if (isMembershipChanging(state) || state.isDiskBehind) return 0;
  let index = log.lastIndex;
  const { voters, self } = leading;
  for (let at = 0; at < voters.length; at++) {
    const voter = voters[at];
    if (voter !== self) index = Math.min(index, voter.state === "replicate" ? voter.received : 0);
  }
  return index;
}

/** Whether no voter lags: all have received every entry that is committed on disk. */
export function isMemoryPath(state: RaftState, leading: Leadership): boolean {
  return receivedByAll(state, leading) >= Math.max(state.log.commit, leading.termStartIndex);
}

/** Commits entries in memory, up to the first that needs an fsync or is missing a receipt. */
export function advanceMemoryCommit(state: RaftState, leading: Leadership): void {
  const { log } = state;
  const waiting = leading.memoryIndexes;
  while (waiting.length > 0 && waiting[0] <= log.visible) waiting.shift();
  // Entries committed on disk must be applied first, because applying one may make the caller
  // disable commits in memory.
  if (waiting.length === 0 || log.applied < log.commit || !state.countsUnsynced) return;
  const received = receivedByAll(state, leading);
  while (waiting[0] === log.visible + 1 && waiting[0] <= received) {
    assert(
      log.commit >= leading.termStartIndex,
      "I4: the term's no-op is committed on disks first",
    );
    assert(log.term(waiting[0]) === state.term, "I4: a leader commits its own entries in memory");
    assert(state.recovery === undefined, "I5: a leader that commits in memory remembers");
    log.memoryCommit = waiting.shift() as number;
  }
}

/**
 * The `memory` field of an append to `peer`. Replicas and learners get none, because they may see
 * only entries that are committed on disk (protocol.md, C6).
 */
export function memoryPart(
  state: RaftState,
  leading: Leadership,
  peer: Progress,
): AppendRequest["memory"] {
  const { log } = state;
  if (leading.lastMemoryIndex <= Math.min(peer.match, log.commit)) return undefined;
  if (!leading.isVoter(peer) || isMembershipChanging(state)) return undefined;
  const mayDelay = leading.lastDiskIndex <= peer.match && state.countsUnsynced &&
    isMemoryPath(state, leading);
  return { commit: log.memoryCommit, mayDelay };
}
