import { maxOf } from "../base/arrays.ts";
import { PROXY_MOVE_MS, SLOW_NODE_MS, STALL_MS } from "../base/failure_detectors.ts";
import { hostPort } from "../runtime/addresses.ts";
import type { HostPort } from "../transport/address.ts";
import { FULL, NOT_ANSWERED_YET, SILENT } from "./failures.ts";
import { FollowedCluster } from "./followed_cluster.ts";
import { Node, type NodeOptions, RANK } from "./node.ts";

/**
 * Clients of a waiting node move only after another node has served for this long, because after an
 * election all nodes serve again within this time.
 */
const SETTLED_MS = 400;
/** Clients leave a deposed leader after this much silence, plus a round trip. */
const DEPOSED_MS = 200;
/**
 * The routing cost that is added for a node that does not lead. The base cost is the node's
 * round-trip time with `--route nearest`, and otherwise 0.
 */
const NON_LEADER_COST_MS = 1;
/**
 * With `--route nearest`, discounts the cost of the node in use, so that jitter moves no clients.
 */
const IN_USE_FACTOR = 0.8;
/**
 * When a stopped cluster serves again, other clients wait this long, so that the subscribers of all
 * proxies have subscribed before anything is published.
 */
const SUBSCRIBERS_FIRST_MS = 200;
/**
 * How many clients may move to another node before a new leader is elected. A small node that
 * restored more connections would be late with its vote.
 */
const EARLY_MOVES = 16;

export type Route = "leader" | "nearest";

export interface NodesOptions extends Omit<NodeOptions, "onChange"> {
  readonly route: Route;
  /** Whether a node without a majority is usable, for stale reads. */
  readonly usesIsolated: boolean;
  /** Called when clients may be able to continue, or should move. */
  readonly onChange: () => void;
  /** Whether a cluster is another shard of the same sharded cluster. */
  readonly isOtherShard?: (clusterId: string) => boolean;
}

/** The nodes of one cluster or shard, and which of them its clients should use. */
export class Nodes {
  /** The node for new attempts (a client's stream to a node); undefined if none can take them. */
  best: Node | undefined;
  /** Whether clients have waited for any node since the last tick. */
  isNeeded = false;
  /** Whether waiting is pointless, because the nodes fail in a way that needs an operator. */
  needsOperator = false;
  /** The `timeout` parameter of the best node. It keeps its last value while there is no node. */
  idleTimeoutMs = 0;
  all: readonly Node[] = [];
  readonly #options: NodesOptions;
  readonly #cluster: FollowedCluster;
  /** The addresses that the operator has named. */
  #givenAddresses: readonly HostPort[] = [];
  /** The addresses that the nodes have reported for their other members. */
  #learnedAddresses: readonly HostPort[] = [];
  #hasServed = false;
  /** Whether the last best node did not serve normally, as when the whole cluster is stopping. */
  #wasStopping = false;
  #usesLeader = false;
  /** Until `untilMs`, only subscribers and `moves` other clients may begin an attempt. */
  #hold: { readonly untilMs: number; readonly isElection: boolean; moves: number } | undefined;

  /** `clusterId`: the only cluster to follow. Default: the first that answers, and its successors. */
  constructor(options: NodesOptions, clusterId?: string) {
    this.#options = options;
    this.#cluster = new FollowedCluster(options.outside.logger, clusterId);
  }

  /** "" until a node has answered. Nodes of other clusters are not used. */
  get clusterId(): string {
    return this.#cluster.id;
  }

  get isServing(): boolean {
    return this.all.some(({ serves }) => serves);
  }

  /** Whether a new client would be served. */
  get isReady(): boolean {
    return this.all.some(({ serves, report }) => serves && !report!.isFull);
  }

  /** Why no node serves, in one line. */
  get reasons(): string {
    return this.all.filter(({ report }) =>
      report?.clusterId === this.clusterId || !this.#options.isOtherShard?.(report?.clusterId ?? "")
    ).map((node) => this.problemOf(node) ?? `${node.name}: it has not completed the command`)
      .join("; ") || "no address is known";
  }

  /** Why a node would not serve a new client or a new connection, in printable ASCII. */
  problemOf(node: Node): string | undefined {
    const reason = this.#reasonAgainst(node);
    return reason && `${node.name}: ${reason}`.replace(/[^ -~]/g, " ");
  }

  #reasonAgainst({ report, failure, isSilent }: Node): string | undefined {
    if (report === undefined || isSilent) return (failure ?? SILENT).reason;
    if (this.clusterId !== "" && report.clusterId !== this.clusterId) {
      if (this.#options.isOtherShard?.(report.clusterId)) return undefined;
      if (report.isFutureShard) return report.reason;
      return "it belongs to another cluster: restart the proxy to use that";
    }
    const reason = report.reason || (report.isFull ? FULL.reason : failure?.reason);
    const isUnused = report.isReplica && this.#options.route === "leader" && !this.isServing;
    return reason ??
      (isUnused ? "it is a read replica, which only --route nearest uses" : undefined);
  }

  /** Whether clients should leave a node even in the middle of a command. */
  mustLeave(node: Node, nowMs: number): boolean {
    const { best } = this;
    if (node.serves) return false;
    if (best === undefined) return node.report?.standing === "unsupported";
    if (node.rank === RANK.unused) return best.serves || this.#options.usesIsolated;
    // Scale the wait by the factor by which the node's silence timeout exceeds its minimum.
    const settledMs = SETTLED_MS * node.silenceTimeoutMs / PROXY_MOVE_MS;
    return best.serves && nowMs - Math.max(best.rankChangedMs, node.rankChangedMs) >= settledMs;
  }

  /** Whether a node is stalled, and its clients would be served sooner by the leader. */
  isSlow({ rank, connection }: Node): boolean {
    return rank === RANK.drains && (connection?.stalledMs ?? 0) >= STALL_MS &&
      this.#hasPromptLeader;
  }

  /** Whether the clients of a node should leave it between two commands. */
  shouldLeave(node: Node): boolean {
    const { best } = this;
    if (node === best || !best?.serves || best.report!.isFull || node.rank === RANK.waits) {
      return false;
    }
    return node.rank < best.rank || this.#costOf(best) < this.#costOf(node);
  }

  /** Whether a client without subscriptions may begin an attempt now. Counts the attempt. */
  admit(): boolean {
    return this.#hold === undefined || this.#hold.moves-- > 0;
  }

  /** Sets the addresses that the operator has named. */
  setGiven(addresses: readonly HostPort[]): void {
    this.#givenAddresses = addresses;
    this.#updateNodeList();
  }

  tick(intervalMs: number): void {
    const { isServing } = this;
    for (const node of this.all) node.tick(intervalMs, this.isNeeded || !isServing);
    this.isNeeded = false;
    this.#cluster.tick(intervalMs, isServing);
    this.#review(/* resumes */ false);
  }

  stop(): void {
    this.#learnedAddresses = [];
    this.setGiven([]);
  }

  /** Handles a node's report or failure, and learns the addresses of the members from a report. */
  #onNodeChanged(node: Node, resumes: boolean): void {
    this.#review(resumes);
    const members = node.report?.members;
    if (members === undefined || (node !== this.best && this.best !== undefined)) return;
    if (this.clusterId !== "" && node.report!.clusterId !== this.clusterId) return;
    const given = this.#givenAddresses.map(nameOf);
    // Learn no second address for a member that already answers at a given one.
    const reachedIds = this.all
      .filter(({ name, report }) =>
        given.includes(name) && report?.clusterId === node.report!.clusterId
      )
      .map(({ report }) => report!.nodeId);
    this.#learnedAddresses = members.filter(({ id }) => !reachedIds.includes(id));
    this.#updateNodeList();
  }

  /** Ranks the nodes, and chooses the best one. */
  #review(resumes: boolean): void {
    const { outside: { clock, logger }, onChange } = this.#options;
    const { all, best: previousBest } = this;
    const hold = this.#hold;
    const nowMs = clock.monotonicMs();
    this.#cluster.review(all);
    const term = maxOf(
      all.map(({ report }) =>
        report?.clusterId === this.clusterId && report.standing === "serves" ? report.term : 0
      ),
      0,
    );
    let hasChanged = false;
    for (const node of all) {
      const rank = this.#rankOf(node, term);
      if (rank === node.rank) continue;
      node.rank = rank;
      node.rankChangedMs = nowMs;
      hasChanged = true;
    }
    // Probe all nodes, because their last reports may predate the cause of the change.
    if (hasChanged) { for (const { connection } of all) connection?.probe(); }
    const best = this.best = this.#chooseBest();
    this.needsOperator = best === undefined && this.#needsOperator;
    if (best !== undefined) this.idleTimeoutMs = best.report!.idleTimeoutMs ?? 0;
    this.#reviewHold(previousBest, nowMs);
    if (best !== previousBest && best !== undefined) {
      this.#hasServed = true;
      const { isLeader, isReplica } = best.report!;
      const otherRole = isReplica ? "replica" : "follower";
      const role = isLeader ? "leader" : otherRole;
      const reason = previousBest && this.problemOf(previousBest);
      logger.info("new connections go to a node", {
        node: best.name,
        role,
        ...reason && { reason },
      });
    }
    if (resumes || hasChanged || best !== previousBest || this.#hold !== hold) onChange();
  }

  /**
   * Starts or ends `#hold`, which delays clients after the cluster has restarted or lost its
   * leader. `previousBest`: the best node until now.
   */
  #reviewHold(previousBest: Node | undefined, nowMs: number): void {
    const { best } = this;
    const hasLostLeader = this.#usesLeader && previousBest!.connection === undefined;
    this.#usesLeader = best?.report?.isLeader === true;
    if (best === undefined) return;
    if (previousBest === undefined && this.#wasStopping) {
      this.#hold = { untilMs: nowMs + SUBSCRIBERS_FIRST_MS, isElection: false, moves: 0 };
    } else if (hasLostLeader && !this.#options.usesIsolated) {
      const untilMs = nowMs + 2 * best.silenceTimeoutMs;
      this.#hold = { untilMs, isElection: true, moves: EARLY_MOVES };
    }
    this.#wasStopping = best.rank < RANK.serves;
    const { untilMs = 0, isElection } = this.#hold ?? {};
    if (nowMs >= untilMs || (isElection && this.#usesLeader)) this.#hold = undefined;
  }

  /**
   * Whether there is a leader that is not stalled. False during a long command that all nodes run.
   */
  get #hasPromptLeader(): boolean {
    return this.all.some(({ rank, connection }) =>
      rank === RANK.serves && connection?.report?.isLeader && connection.stalledMs < STALL_MS
    );
  }

  /**
   * Whether failures that only an operator can fix (`isLasting`) leave no usable node. All nodes
   * must have such a failure, because a node that is merely restarting may be the only one that
   * works. If no node has ever served, a majority is enough.
   */
  get #needsOperator(): boolean {
    const { all } = this;
    if (all.some(({ report }) => report?.standing === "unsupported")) return true;
    const lasting = all.filter(({ connection, failure }) => !connection && failure?.isLasting);
    if (lasting.length === 0) return false;
    return lasting.length > all.length / 2 && (lasting.length === all.length || !this.#hasServed) &&
      !all.some(({ failure }) => failure === NOT_ANSWERED_YET);
  }

  /** `term`: the latest term in which any node serves. */
  #rankOf({ connection, report, isSilent, roundTripMs }: Node, term: number): number {
    const { route, usesIsolated } = this.#options;
    if (report?.clusterId !== this.clusterId || isSilent) return RANK.unused;
    if (report.isReplica && route === "leader") return RANK.unused;
    const { standing } = report;
    if (standing === "isolated") return usesIsolated ? RANK.waits : RANK.unused;
    if (standing === "down" || standing === "unsupported") return RANK.unused;
    const isDeposed = report.isLeader && report.term < term;
    const isSlow = connection!.stalledMs >= SLOW_NODE_MS && this.#hasPromptLeader;
    if (!isDeposed && !isSlow) return RANK[standing];
    const isGone = isDeposed && connection!.silentMs >= DEPOSED_MS + roundTripMs;
    return isGone ? RANK.unused : Math.min(RANK[standing], RANK.drains);
  }

  /** The node with the highest rank, preferring one that is not full, and then the cheapest. */
  #chooseBest(): Node | undefined {
    const current = this.best?.rank === RANK.unused ? undefined : this.best;
    // The bonus of 2 puts each serving node that is not full above all full ones.
    const scoreOf = ({ rank, serves, report }: Node) => rank + (serves && !report!.isFull ? 2 : 0);
    let best = current;
    for (const node of this.all) {
      if (node.rank === RANK.unused) continue;
      // The failure that cut off the current node may have cut off the proxy too. So switch only to
      // a node that has reported since.
      if (current?.rank === RANK.waits && node.lastReportMs <= current.rankChangedMs) continue;
      const advantage = best &&
        (scoreOf(node) - scoreOf(best) || this.#costOf(best) - this.#costOf(node));
      if (advantage === undefined || advantage > 0) best = node;
    }
    return best;
  }

  #costOf(node: Node): number {
    const roleCost = node.serves && node.report!.isLeader ? 0 : NON_LEADER_COST_MS;
    if (this.#options.route === "leader") return roleCost;
    return (node.roundTripMs + roleCost) * (node === this.best ? IN_USE_FACTOR : 1);
  }

  /** Makes `all` match the given and learned addresses. A node that is still in use is kept. */
  #updateNodeList(): void {
    const addresses = [...this.#givenAddresses, ...this.#learnedAddresses];
    const wanted = new Map(addresses.map((each) => [nameOf(each), each]));
    const isStopped = wanted.size === 0;
    const isInUse = (node: Node) =>
      node === this.best || (node.serves && node.connection!.hasStreams);
    const before = this.all;
    const kept = before.filter((node) => wanted.has(node.name) || (!isStopped && isInUse(node)));
    // Leave only the addresses that need a new node.
    for (const { name } of before) wanted.delete(name);
    const onChange = (node: Node, resumes: boolean) => this.#onNodeChanged(node, resumes);
    this.all = kept.concat(
      [...wanted.values()].map((each) => new Node(each, { ...this.#options, onChange })),
    );
    const removed = before.filter((node) => !kept.includes(node));
    for (const node of removed) node.rank = RANK.unused;
    for (const node of removed) node.close();
  }
}

function nameOf({ host, port }: HostPort): string {
  return hostPort(host, port);
}
