import type { RaftCore } from "../../raft/types.ts";
import { isOutdated } from "../../state_versions.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { DiskSpace } from "../disk/disk_space.ts";
import type { DiskStall } from "../disk/disk_stall.ts";
import type { Leadership } from "./role.ts";

/** Whether a node can serve writes, and if not, why. */
export interface Readiness {
  readonly ready: boolean;
  readonly reason: string;
}

/** The parts of a Raft group that readiness depends on. */
interface GroupParts {
  readonly leadership: Leadership;
  readonly ops: Pick<RedisOperations, "applied">;
  readonly raft: Pick<RaftCore, "status">;
  readonly disk: Pick<DiskSpace, "isFull" | "acceptsData">;
  readonly diskStall: Pick<DiskStall, "isStalled">;
}

interface Phase {
  readonly isStopping: boolean;
  /** Whether this node's startup settings have yet to be applied through the log. */
  readonly hasPendingSettings: boolean;
}

const APPLYING = "applying the log";
const NO_SPACE = "disk full";
const AWAITS_VOTERS = "no leader: waiting for a voter that may have the last memory writes";

/** Whether a node can serve at least reads, and the commands that free space on a full disk. */
export function hasStarted({ ready, reason }: Readiness): boolean {
  return ready || reason === NO_SPACE;
}

export function readinessOf(group: GroupParts, phase: Phase): Readiness {
  const reason = whyNotReady(group, phase);
  return { ready: reason === "", reason };
}

/** Returns "" if the node is ready. */
function whyNotReady(group: GroupParts, { isStopping, hasPendingSettings }: Phase): string {
  if (isStopping) return "stopping";
  if (group.diskStall.isStalled) return "the disk does not respond";
  const { awaitsVoters } = group.raft.status();
  if (group.leadership.leader === 0) return awaitsVoters ? AWAITS_VOTERS : "no leader";
  // Do not compare with the commit index: under load, a healthy node is often briefly behind.
  if (isOutdated(group.ops.applied)) return APPLYING;
  if (group.disk.isFull || !group.disk.acceptsData) return NO_SPACE;
  return hasPendingSettings ? APPLYING : "";
}
