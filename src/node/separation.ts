import type { Logger } from "../base/log.ts";
import { ISOLATED_MS, ISOLATED_TIMEOUTS } from "../base/failure_detectors.ts";
import { BACKGROUND_CHECK_MS } from "../constants.ts";
import { isTemporary, type Separation } from "../server/admission/separation.ts";
import type { Loop } from "../server/loop.ts";
import type { NodeCore } from "./core.ts";

type SeparationParts = Pick<Loop, "group" | "server" | "connections" | "shards">;

/**
 * Watches whether this node is separated from its cluster: it was removed, is part of a
 * second cluster, belongs to a removed shard, has a stalled disk, or hears from no leader. While
 * it is separated, clients that would wait in vain are disconnected, so that they try another node.
 *
 * `onChange` is called when the reason changes, and with undefined when the separation ends.
 */
export function watchSeparation(
  { cluster, deadlines }: NodeCore,
  { group, server, connections, shards: { table } }: SeparationParts,
  logger: Logger,
  onChange: (separation: Separation | undefined) => void,
): void {
  const { separation: rule, rules } = server.admission;
  let lastContactMs = group.monotonicMs();
  // Returns the time left until this node counts as isolated. Only received messages count as
  // contact, because a connection may stay open while the machine at its other end is silent.
  const untilIsolatedMs = (nowMs: number): number => {
    const { role, contactMs, confirmedMs, baseTimeoutMs } = group.raft.status();
    lastContactMs = Math.max(lastContactMs, role === "leader" ? confirmedMs : contactMs);
    // A leader without a majority steps down by itself.
    if (role === "leader") return Infinity;
    const limitMs = Math.max(ISOLATED_MS, ISOLATED_TIMEOUTS * baseTimeoutMs);
    return limitMs - group.loopTime.listenedMs(lastContactMs, nowMs);
  };
  const separationOf = (isIsolated: boolean): Separation | undefined => {
    if (cluster.isRemoved) return "node_removed";
    const isSecondCluster = cluster.watch?.stop !== undefined;
    if (isSecondCluster) return "second_cluster";
    if (table.isOutside) return "shard_removed";
    if (group.diskStall.isStalled) return "disk_stalled";
    return isIsolated ? "isolated" : undefined;
  };
  const check = (nowMs: number): number => {
    const leftMs = untilIsolatedMs(nowMs);
    const separation = separationOf(leftMs <= 0);
    if (separation !== rule.separation) {
      if (separation === "isolated") logger.warn("no majority: clients are sent to other nodes");
      if (rule.separation === "isolated" && separation === undefined) {
        logger.info("the majority is reachable again");
      }
      rule.separation = separation;
      group.isIsolated = isTemporary(separation) || separation === "second_cluster";
      rules.review();
      connections.channels.kept.onSeparationChanged(separation !== undefined);
      onChange(separation);
    }
    if (separation === undefined) return nowMs + leftMs;
    for (const session of [...connections.sessions.values()]) {
      if (rule.isStranded(session)) session.dismiss(/* now */ true);
    }
    // Poll while isolated, because no event tells a read replica that its leader is back.
    return group.isIsolated ? nowMs + BACKGROUND_CHECK_MS : Infinity;
  };
  const task = deadlines.add(check);
  table.onAdmitted = () => deadlines.runSoon(task);
  // A stopped cluster still commits writes, so no command may run before this check.
  cluster.onStopChanged = () => void check(group.monotonicMs());
}
