import { isRelated } from "../base/cluster_id.ts";
import type { Logger } from "../base/log.ts";
import type { Report } from "../listeners/proxied/wire.ts";
import { NOT_ANSWERED_YET } from "./failures.ts";
import type { Node } from "./node.ts";

/**
 * After this long without a serving node, the proxy may switch to a recovered or restored successor
 * of its cluster. A shorter outage may be just an election.
 */
const SUCCESSOR_WAIT_MS = 3000;
/**
 * At startup, the proxy waits this long for other nodes before it follows a single-node cluster.
 */
const STARTUP_WAIT_MS = 1000;

/** The cluster that a proxy serves. A node's address may later belong to another cluster. */
export class FollowedCluster {
  /** "" until a node has answered. */
  id = "";
  readonly #logger: Logger;
  /** The IDs of clusters that the proxy has left, and never follows again. */
  readonly #formerIds = new Set<string>();
  /** The latest timeline that the cluster has reported. A recovery or a restore raises it. */
  #timeline = 0;
  #unservedMs = 0;
  /** A shard that the roster has named keeps its ID. */
  readonly #isFixed: boolean;

  constructor(logger: Logger, id = "") {
    this.id = id;
    this.#isFixed = id !== "";
    this.#logger = logger;
  }

  tick(intervalMs: number, isServing: boolean): void {
    this.#unservedMs = isServing ? 0 : this.#unservedMs + intervalMs;
  }

  /** Call it when a report has changed. */
  review(nodes: readonly Pick<Node, "report" | "failure">[]): void {
    if (this.#isFixed) return;
    for (const { report } of nodes) {
      if (report === undefined || report.standing === "down" || report.standing === "unsupported") {
        continue;
      }
      if (report.clusterId !== this.id) {
        if (!this.#shouldFollow(report, nodes)) continue;
        if (this.id !== "") {
          this.#logger.warn("following a new cluster", { from: this.id, to: report.clusterId });
          this.#formerIds.add(this.id);
        }
        this.id = report.clusterId;
        this.#timeline = this.#unservedMs = 0;
      }
      this.#timeline = Math.max(this.#timeline, report.timeline);
    }
  }

  /** Whether to switch to the cluster of `report`, which is not the current one. */
  #shouldFollow(report: Report, nodes: readonly Pick<Node, "report" | "failure">[]): boolean {
    const { clusterId, voters, standing, timeline } = report;
    if (this.id === "") {
      // At startup, a single node is followed only if no larger cluster answers in time.
      if (voters > 1) return true;
      return !nodes.some(({ report, failure }) =>
        ((report?.voters ?? 0) > 1 && !report?.isFutureShard) ||
        (failure === NOT_ANSWERED_YET && this.#unservedMs < STARTUP_WAIT_MS)
      );
    }
    if (this.#formerIds.has(clusterId)) return false;
    // Every address now belongs to the new cluster, so no old member can come back.
    if (nodes.every(({ report }) => report?.clusterId === clusterId)) return true;
    return isRelated(clusterId, this.id) && timeline > this.#timeline && standing === "serves" &&
      this.#unservedMs >= SUCCESSOR_WAIT_MS;
  }
}
