import { assert } from "../base/assert.ts";
import type { Leadership } from "./leadership.ts";
import { isJoint } from "./membership.ts";
import type { Progress } from "./progress.ts";
import type { RaftState } from "./state.ts";
import type { AppendRequest } from "./types.ts";

// Entries of `memory` durability are also committed once every voter has received them, so any
// voter that has not crashed since refuses a log without them. See protocol.md, C2 and C3.

function isChanging({ configuration, configurationIndex, log }: RaftState): boolean {
  return configurationIndex > log.commit || isJoint(configuration);
}

/** The last entry that all voters have received; 0 while only disks count. */
function receivedByAll(state: RaftState, leading: Leadership): number {
  const { log } = state;
  if (isChanging(state) || state.isDiskBehind) return 0;
  let index = log.lastIndex;
  const { voters, self } = leading;
  for (let at = 0; at < voters.length; at++) {
    const voter = voters[at];
    if (voter !== self) index = Math.min(index, voter.state === "replicate" ? voter.received : 0);
  }
  return index;
}

/** Whether no voter is late: all have received what the disks of a majority have committed. */
export function isMemoryPath(state: RaftState, leading: Leadership): boolean {
  return receivedByAll(state, leading) >= Math.max(state.log.commit, leading.termStartIndex);
}

/** Commits the next entries in memory, up to the first that needs disks or a further receipt. */
export function advanceMemoryCommit(state: RaftState, leading: Leadership): void {
  const { log } = state;
  const waiting = leading.memoryIndexes;
  while (waiting.length > 0 && waiting[0] <= log.visible) waiting.shift();
  // An entry that needs disks may make the caller ask for them from then on.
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

/** What an append to `peer` says of such entries. Replicas and learners get only durable commits. */
export function memoryPart(
  state: RaftState,
  leading: Leadership,
  peer: Progress,
): AppendRequest["memory"] {
  const { log } = state;
  if (leading.lastMemoryIndex <= Math.min(peer.match, log.commit)) return undefined;
  if (!leading.isVoter(peer) || isChanging(state)) return undefined;
  const mayDelay = leading.lastDiskIndex <= peer.match && state.countsUnsynced &&
    isMemoryPath(state, leading);
  return { commit: log.memoryCommit, mayDelay };
}
