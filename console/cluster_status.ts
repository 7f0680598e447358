import type {
  ClusterStatus as ClusterView,
  MemberView,
  Problem,
} from "../src/commands/server/cluster_view.ts";
import { useRef } from "preact/hooks";
import { type Polled, usePolled } from "./hooks.ts";
import { askJson } from "./server.ts";

export type { BackupStatus, Problem } from "../src/commands/server/cluster_view.ts";
export type Member = MemberView;

/** The answer of GET /cluster. */
export type ClusterStatus = ClusterView & {
  /** Differs when another node leads, or members, connections to them or problems come or go. */
  readonly state: string;
  readonly problems: readonly Problem[];
};

/** A proxy may ask another node each time, and none of them waits then. */
const PAUSE_MS = 500;

const NOT_REPORTED: Problem = {
  code: "health_unknown",
  severity: "warning",
  message: "the node that answered runs an earlier release, which reports no problems",
  remedy: "Upgrade it, or open the console of another node.",
};

/**
 * The state of the cluster. The node answers at once when another node leads or one goes away, and
 * else every `everyMs`, so that figures follow.
 */
export function useCluster(everyMs: number): Polled<ClusterStatus> {
  const state = useRef("");
  const polled = usePolled(async (signal) => {
    const path = `/cluster?state=${state.current}&wait=${everyMs}`;
    const status = await askJson<ClusterStatus>(path, signal);
    state.current = status.state;
    // A proxy may pass the request to a node of an earlier release.
    return { ...status, problems: status.problems ?? [NOT_REPORTED] };
  }, PAUSE_MS);
  const again = () => {
    state.current = "";
    polled.again();
  };
  return { ...polled, again };
}
