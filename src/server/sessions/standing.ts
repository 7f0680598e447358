import { isReplica } from "../../raft/membership.ts";
import { type Separation, SEPARATION_TEXTS } from "../admission/separation.ts";
import type { RaftGroup } from "../group.ts";
import { SINCE } from "../../state_versions.ts";
import type { Metadata } from "../metadata.ts";
import { PROXY_MOVE_MS } from "../../constants.ts";

/** How well a node can serve a proxy's clients. */
export type Standing =
  /** It has a leader, and applies the log. */
  | "serves"
  /** It serves, but stops soon. */
  | "drains"
  /** Commands wait there, as during an election. */
  | "waits"
  | "down"
  /** No node of its cluster can serve a proxy. */
  | "unsupported";

/** What a node answers to a proxy's probe. */
export interface NodeStanding {
  readonly standing: Standing;
  /** Why it does not serve. */
  readonly reason: string;
  readonly clusterId: string;
  readonly nodeId: number;
  readonly isLeader: boolean;
  readonly logTimeMs: number;
  /** Changes when writes may have been lost. */
  readonly timeline: number;
}

export function standingOf(
  group: RaftGroup,
  { settings }: Pick<Metadata, "settings">,
  separation: Separation | undefined,
): NodeStanding {
  const [standing, reason] = judge(group, separation);
  const { clusterId, nodeId } = group.identity;
  const timeline = settings.timelines.skippedVersions;
  return {
    standing,
    reason,
    clusterId,
    nodeId,
    isLeader: group.leadership.isLeader,
    logTimeMs: Math.floor(group.time.nowMs()),
    timeline,
  };
}

function judge(
  group: RaftGroup,
  separation: Separation | undefined,
): readonly [standing: Standing, reason: string] {
  const { raft, ops: { applied, shards }, driver } = group;
  const { id, role, term, leader, contactMs, confirmedMs, baseTimeoutMs } = raft.status();
  if (shards.isSharded) {
    return ["unsupported", "the cluster has several shards: use a cluster client"];
  }
  if (applied.version < SINCE.proxySessions) {
    return ["down", "it waits until all members have reported version 0.6.0 or later"];
  }
  if (separation !== undefined) return ["down", SEPARATION_TEXTS[separation]];
  if (group.isStopping) return ["down", "it stops"];
  if (isReplica(raft.configuration, id)) return ["down", "it is a read replica"];
  const limitMs = Math.max(PROXY_MOVE_MS, baseTimeoutMs);
  const heardMs = role !== "leader" ? contactMs : raft.hasOtherVoters ? confirmedMs : Infinity;
  const hasLeader = leader !== 0 && applied.term === term &&
    group.monotonicMs() - heardMs < limitMs;
  if (!hasLeader || group.absence.isAway) return ["waits", "it has no leader"];
  if (driver.diskFull || driver.unsyncedMs > limitMs) return ["waits", "it waits for its disk"];
  if (group.isReceivingSnapshot) return ["waits", "it is catching up"];
  return group.isDraining ? ["drains", "it stops"] : ["serves", ""];
}
