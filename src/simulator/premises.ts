// What the simulated world must provide before a check may blame the product. A run in which one of
// these premises does not hold is void.
import { isMajority } from "../raft/quorum.ts";
import type { NodeId } from "../raft/types.ts";
import { decodeConfigurationText, type ShadowLog } from "./invariants/shadow_log.ts";
import type { World } from "./world.ts";

/** Describes a fault that is still active, or returns undefined. */
export function findActiveFault({ network, nodes }: World): string | undefined {
  if (network.hasCuts) return "the network is cut";
  const faulty = nodes.find(({ machine: { rules } }) =>
    rules.fullShare > 0 || rules.slowMsMax > 0 || rules.stallMs > 0 ||
    Math.min(rules.crashIn, rules.failIn, rules.readFailsIn) < Infinity
  );
  return faulty && `the disk of ${faulty.name}: ${JSON.stringify(faulty.machine.rules)}`;
}

/** The true logs of the IDs that a machine still has. A wiped or retired machine has none. */
export function survivingLogs({ nodes, oracle }: World): Map<NodeId, ShadowLog> {
  const survivors = nodes.filter(({ hasIdentity, isRetired }) => hasIdentity && !isRetired);
  return new Map(survivors.map(({ lastId }) => [lastId, oracle.shadow(lastId)]));
}

/**
 * Whether a cluster with these logs can recover without `balsa recover`. It can if one node is able
 * to win an election: a majority of the members in its log exists, and has no later log.
 */
export function canRecover(logs: ReadonlyMap<NodeId, ShadowLog>): boolean {
  return [...logs.values()].some((candidate) => {
    if (candidate.configuration === undefined) return false;
    const voters = [...logs].filter(([, log]) => !log.isLaterThan(candidate)).map(([id]) => id);
    return isMajority(decodeConfigurationText(candidate.configuration), voters);
  });
}
