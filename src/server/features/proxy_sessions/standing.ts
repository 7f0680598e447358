import { isReplica } from "../../../raft/membership.ts";
import type { RaftStatus } from "../../../raft/types.ts";
import { type Separation, SEPARATION_TEXTS } from "../../admission/separation.ts";
import type { RaftGroup } from "../../group.ts";
import { isOutdated, SINCE } from "../../../state_versions.ts";
import type { Metadata } from "../../metadata.ts";
import { PROXY_MOVE_MS } from "../../../base/failure_detectors.ts";

/** A node's readiness to serve the clients of a proxy, as the field `standing` of its reports. */
export type Standing =
  /** The node has a leader, and applies the log. */
  | "serves"
  /** The node serves, but will stop soon. */
  | "drains"
  /** Commands would wait on the node, for example during an election. */
  | "waits"
  /** The node has had no leader for a long time, and answers only stale reads. */
  | "isolated"
  | "down"
  /** No node of the cluster can serve a proxy. */
  | "unsupported";

const ROUNDED_TO_MS = 100;

/** What a node reports to proxies. */
export interface NodeStanding {
  readonly standing: Standing;
  /** Why the node does not serve. */
  readonly reason: string;
  /** Whether commands wait only because the node lags. Its subscribers still get every message. */
  readonly lags?: boolean;
  /** Whether the node's cluster waits to be added to another one as a shard. */
  readonly isFutureShard?: boolean;
  readonly clusterId: string;
  readonly nodeId: number;
  readonly isLeader: boolean;
  readonly isReplica: boolean;
  readonly term: number;
  readonly voters: number;
  /** Rounded, so that it seldom changes. */
  readonly electionTimeoutMs: number;
  readonly logTimeMs: number;
  /** Changes when writes may have been lost. */
  readonly timeline: number;
  /** The parameter `timeout`; 0: idle clients are never closed. */
  readonly idleTimeoutMs?: number;
}

export function standingOf(
  group: RaftGroup,
  { settings }: Pick<Metadata, "settings">,
  separation: Separation | undefined,
): NodeStanding {
  const status = group.raft.status();
  const { configuration } = group.raft;
  const [standing, reason, lags] = readinessForProxies(group, status, separation);
  const { clusterId, nodeId } = group.identity;
  return {
    standing,
    reason,
    lags,
    clusterId,
    nodeId,
    isLeader: group.leadership.isLeader,
    isReplica: isReplica(configuration, nodeId),
    term: status.term,
    voters: configuration.voters.length,
    electionTimeoutMs: ROUNDED_TO_MS * Math.round(status.baseTimeoutMs / ROUNDED_TO_MS),
    logTimeMs: Math.floor(group.time.nowMs()),
    timeline: settings.timelines.skippedVersions,
  };
}

function readinessForProxies(
  group: RaftGroup,
  { role, term, leader, contactMs, quorumHeardMs, baseTimeoutMs }: RaftStatus,
  separation: Separation | undefined,
): readonly [standing: Standing, reason: string, lags?: boolean] {
  const { raft, ops: { applied, shards }, driver, absence, loopTime } = group;
  if (shards.isSharded && applied.version < SINCE.wholeTenants) {
    return ["unsupported", "the cluster has several shards, and has not finished its upgrade"];
  }
  if (shards.isSharded && shards.state.self !== group.identity.clusterId) {
    return ["down", "it is a copy of a shard, and has not replaced that shard yet"];
  }
  if (isOutdated(applied)) return ["down", "it has not started yet"];
  if (group.isStopping) return ["down", "it stops"];
  if (separation !== undefined) {
    return [separation === "isolated" ? separation : "down", SEPARATION_TEXTS[separation]];
  }
  const limitMs = Math.max(PROXY_MOVE_MS, baseTimeoutMs);
  const majorityHeardMs = raft.hasOtherVoters ? quorumHeardMs : Infinity;
  const heardMs = role === "leader" ? majorityHeardMs : contactMs;
  const nowMs = group.monotonicMs();
  const isOld = (sinceMs: number) => loopTime.listenedMs(sinceMs, nowMs) >= limitMs;
  const hasLeader = leader !== 0 && applied.term === term && !isOld(heardMs);
  if (!hasLeader || absence.isNoticed) return ["waits", "it has no leader"];
  if (driver.diskFull) return ["waits", "it waits for its disk"];
  if (isOld(nowMs - driver.unsyncedMs)) return ["waits", "it waits for its disk", /* lags */ true];
  if (group.isReceivingSnapshot) return ["waits", "it is catching up"];
  return group.isDraining ? ["drains", "it stops"] : ["serves", ""];
}
