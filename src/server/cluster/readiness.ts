import type { RaftCore } from "../../raft/types.ts";
import type { ClusterSpace } from "./cluster_space.ts";
import type { Leadership } from "./leadership.ts";

/** Whether a node can serve writes, and if not, why. */
export interface Readiness {
  readonly ready: boolean;
  readonly reason: string;
}

/** The parts of a server that readiness depends on. */
interface Sources {
  readonly leadership: Leadership;
  readonly driver: { readonly raft: Pick<RaftCore, "status"> };
  /** This node's disk has no space for more data. */
  readonly isDiskFull: boolean;
  readonly group: { readonly clusterSpace: Pick<ClusterSpace, "takesData"> };
}

const NO_SPACE = "disk full";

/** Whether a node can serve at least reads, and commands that make space on a full disk. */
export function hasStarted({ ready, reason }: Readiness): boolean {
  return ready || reason === NO_SPACE;
}

export function readinessOf(server: Sources, isStopping: boolean): Readiness {
  const reason = obstacle(server, isStopping);
  return { ready: reason === "", reason };
}

function obstacle(server: Sources, isStopping: boolean): string {
  if (isStopping) return "stopping";
  if (server.leadership.leader === 0) return "no leader";
  const { applied, commit } = server.driver.raft.status();
  if (applied < commit || applied === 0) return "applying the log";
  return server.isDiskFull || !server.group.clusterSpace.takesData ? NO_SPACE : "";
}
