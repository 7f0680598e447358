import type { Deadlines } from "../base/deadlines.ts";
import type { Logger } from "../base/log.ts";
import { BACKGROUND_CHECK_MS } from "../constants.ts";
import { isTemporary, type Separation } from "../server/admission/separation.ts";
import type { Loop } from "../server/loop.ts";
import { Isolation } from "./isolation.ts";

export interface SeparationOptions {
  readonly loop: Loop;
  readonly deadlines: Deadlines;
  readonly logger: Logger;
  readonly isNodeRemoved: () => boolean;
  readonly hasFoundOtherCluster: () => boolean;
  /** Called with each change; undefined: the node is part of its cluster again. */
  readonly onChange: (separation: Separation | undefined) => void;
}

/** Sends waiting clients elsewhere while this node is separated from its cluster. */
export function watchSeparation(options: SeparationOptions): void {
  const { logger, loop: { group, server, connections, shards: { table } } } = options;
  const { separationGate: gate, gates } = server.admission;
  const isolation = new Isolation();
  const separationAt = (nowMs: number): Separation | undefined => {
    const isIsolated = isolation.check(nowMs, group.raft.status());
    if (options.isNodeRemoved()) return "node_removed";
    if (options.hasFoundOtherCluster()) return "not_joined";
    if (table.isOutside) return "shard_removed";
    if (group.diskStall.isStalled) return "disk_stalled";
    return isIsolated ? "isolated" : undefined;
  };
  const task = options.deadlines.add((nowMs) => {
    const separation = separationAt(nowMs);
    if (separation !== gate.separation) {
      if (separation === "isolated") logger.warn("no majority: clients are sent to other nodes");
      if (gate.separation === "isolated" && separation === undefined) {
        logger.info("the majority is reachable again");
      }
      gate.separation = separation;
      group.isIsolated = isTemporary(separation) || separation === "not_joined";
      gates.review();
      options.onChange(separation);
    }
    if (separation === undefined) return isolation.dueMs;
    for (const session of [...connections.sessions.values()]) {
      if (gate.strands(session)) session.dismiss(true);
    }
    // No event tells a read replica that its leader is back.
    return group.isIsolated ? nowMs + BACKGROUND_CHECK_MS : Infinity;
  });
  table.onAdmitted = () => options.deadlines.runSoon(task);
}
