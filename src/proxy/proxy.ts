import type { Timer } from "../base/clock.ts";
import { Buffers } from "./buffers.ts";
import { Handovers } from "./handover.ts";
import { ownResponse, type PageSources, problemsOf, ProxyCounts } from "./pages.ts";
import { type ClientInfo, Relay, type RelayOptions } from "./relay.ts";
import type { Node } from "./node.ts";
import type { Nodes, Route } from "./nodes.ts";
import { ShardNodes } from "./shard_nodes.ts";
import type { ShardPorts } from "../listeners/proxied/wire.ts";
import type { ProxyOutside } from "./outside.ts";
import type { StreamSocket } from "../sockets/types.ts";

const TICK_MS = 100;
/** A problem, or the absence of a serving node, is logged once it has lasted this long. */
const REPORT_MS = 3000;
/** The interval at which a lasting problem is logged again. */
const REPEAT_MS = 60_000;

export interface ProxySettings extends Pick<RelayOptions, "requestTimeoutMs" | "consistency"> {
  readonly route: Route;
  /** The memory for the requests and replies of all clients. */
  readonly bufferBytes: number;
  /** Set by a program that also runs the nodes, and reports their starts and failures itself. */
  readonly areNodesWatched?: boolean;
}

/** A proxy without its listeners: the nodes, and a relay for each client. */
export class ProxyCore implements PageSources {
  readonly shards: ShardNodes;
  /** Called when shards were added or removed. */
  onRosterChanged: () => void = () => {};
  /** Why some shards have no port for Cluster clients. */
  portProblems: readonly string[] = [];
  readonly counts: ProxyCounts = new ProxyCounts();
  isDraining = false;
  hasMetricsPort = false;
  certificates: PageSources["certificates"] = [];
  /** Blocked clients are in the order in which they blocked, so that they move in that order. */
  readonly #relays = new Set<Relay>();
  readonly #options: RelayOptions & ProxySettings;
  #shardPorts: ShardPorts | undefined;
  #timer: Timer | undefined;
  #loggedCounts = new ProxyCounts();
  #hasServedHttp = false;
  #wasServing = false;
  #troubledMs = 0;

  constructor(outside: ProxyOutside, settings: ProxySettings) {
    const { route, consistency, bufferBytes } = settings;
    const drop = (relay: Relay) => this.#drop(relay);
    let isReviewDue = false;
    const reviewSoon = () => {
      if (isReviewDue) return;
      isReviewDue = true;
      outside.defer(() => {
        isReviewDue = false;
        for (const relay of this.#relays) relay.review();
      });
    };
    const buffers = new Buffers({
      limitBytes: bufferBytes,
      holders: this.#relays,
      onWindow: (bytes) => this.allNodes.forEach(({ connection }) => connection?.setWindow(bytes)),
      drop,
    });
    this.shards = new ShardNodes({
      outside,
      route,
      usesIsolated: route === "nearest" || consistency?.startsWith("stale") === true,
      windowBytes: () => buffers.windowBytes,
      shardPorts: () => this.#shardPorts,
      onChange: reviewSoon,
      onRosterChanged: () => this.onRosterChanged(),
    });
    this.#options = {
      ...settings,
      outside,
      shards: this.shards,
      counts: this.counts,
      handovers: new Handovers(),
      ownResponse: (request) => {
        const response = ownResponse(request, this, /* servesMetrics */ !this.hasMetricsPort);
        this.#hasServedHttp ||= response === undefined;
        return response;
      },
      buffers,
      onTooLarge: drop,
      onBlocked: (relay) => this.#relays.delete(relay) && this.#relays.add(relay),
      reviewSoon,
      onEnded: (relay) => this.#relays.delete(relay),
    };
    this.#timer = outside.clock.after(0, () => this.#tick());
  }

  /** The nodes at which a new client begins. With one shard, these are all nodes. */
  get nodes(): Nodes {
    return this.shards.entry;
  }

  get allNodes(): Node[] {
    return this.shards.all.flatMap(({ all }) => all);
  }

  /** Tells the nodes which addresses they give to this proxy's Cluster clients. */
  setShardPorts(ports: ShardPorts): void {
    this.#shardPorts = ports;
    for (const { connection } of this.allNodes) connection?.setShardPorts(ports);
  }

  get clients(): number {
    return this.#relays.size;
  }

  /**
   * Whether a queue worker may be in the middle of a job. A worker that uses HTTP holds no
   * connection during a job.
   */
  get mayHaveWorkers(): boolean {
    return this.clients > 0 || this.#hasServedHttp;
  }

  /**
   * Whether a new client would be served. With `stale` consistency, a node without a majority is
   * enough, because a region that is cut off must stay in service for its stale reads.
   */
  get isReady(): boolean {
    const { isReady, best } = this.nodes;
    return isReady || (this.#options.consistency === "stale" && best?.report?.isFull === false);
  }

  get heldBytes(): number {
    return this.#options.buffers.heldBytes;
  }

  accept(client: StreamSocket, clientInfo: ClientInfo): void {
    this.counts.connections++;
    this.#relays.add(new Relay(client, clientInfo, this.#options));
  }

  /** Closes each client once the requests that it has sent so far are answered. */
  finish(): void {
    for (const relay of this.#relays) relay.finish();
  }

  stop(): void {
    this.#timer?.cancel();
    this.shards.stop();
    for (const relay of this.#relays) relay.drop();
  }

  #tick(): void {
    const { outside: { clock }, handovers } = this.#options;
    const nowMs = clock.monotonicMs();
    this.shards.tick(TICK_MS);
    this.#options.buffers.tick(TICK_MS);
    handovers.tick();
    for (const relay of this.#relays) relay.tick(TICK_MS, nowMs);
    this.#logChanges();
    this.#timer = clock.after(TICK_MS, () => this.#tick());
  }

  #drop(relay: Relay): void {
    this.#options.outside.logger.warn("closed a client because the buffers exceed --buffer-mb", {
      bytes: relay.heldBytes,
    });
    this.counts.dropped++;
    relay.drop("UNKNOWN The request or its reply exceeds the proxy's memory: raise --buffer-mb");
  }

  #logChanges(): void {
    const { outside: { logger } } = this.#options;
    const connections = this.counts.moves - this.#loggedCounts.moves;
    this.#loggedCounts = { ...this.counts };
    if (connections > 0) {
      const reasons = this.shards.listed
        .flatMap((nodes) => nodes.all.flatMap((node) => nodes.problemOf(node) ?? [])).join("; ");
      logger.info("node unreachable: moving connections to another node", { connections, reasons });
    }
    const { isServing } = this.nodes;
    const problems = problemsOf(this);
    const isStillTroubled = isServing === this.#wasServing && (!isServing || problems.length > 0);
    this.#wasServing = isServing;
    this.#troubledMs = isStillTroubled ? this.#troubledMs + TICK_MS : 0;
    if (this.#troubledMs % REPEAT_MS !== REPORT_MS || this.#options.areNodesWatched) return;
    if (isServing) {
      logger.warn("the proxy is serving, but has problems", { problems: problems.join("; ") });
    } else logger.error("no node can serve", { reasons: this.nodes.reasons });
  }
}
