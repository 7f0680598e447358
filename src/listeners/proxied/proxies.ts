import type { Viewpoint } from "../../commands/discovery/endpoints.ts";
import { BACKGROUND_CHECK_MS, PROMPT_CHECK_MS } from "../../constants.ts";
import type { AttemptView } from "../../server/clients/session.ts";
import type { NodeStanding } from "../../server/features/proxy_sessions/standing.ts";
import type { ProxyConnection } from "./connection.ts";
import type { Tunnel } from "./tunnel.ts";
import { FLAG, type Report } from "./wire.ts";

const PORT_MAX = 65_535;

/** What a node offers to proxies. */
export interface ProxiedNode {
  /** Reports a proxy at this host that was refused for its old release. */
  onProxyTooOld?(host: string): void;
  standing(): NodeStanding;
  members(viewpoint: Viewpoint): Report["members"];
  roster(viewpoint: Viewpoint): Report["roster"];
  /** Serves HTTP in a tunnel. */
  acceptHttp(tunnel: Tunnel): void;
}

/** The connections of proxies to a node, on all its ports. */
export class Proxies {
  readonly node: ProxiedNode;
  /** Oldest first. */
  readonly connections: Set<ProxyConnection> = new Set();
  /** Whether the node is stopping, and so accepts no more clients. */
  isClosing = false;
  readonly #takenAddresses = new Set<string>();

  constructor(node: ProxiedNode) {
    this.node = node;
  }

  /** The number of subscribers that their proxies can move without a gap. */
  get movableSubscribers(): number {
    return [...this.connections]
      .flatMap(({ tunnels }) => [...tunnels.values()])
      .filter(({ progress: { flags } }) => flags & FLAG.subscribed && !(flags & FLAG.pinned))
      .length;
  }

  /**
   * Sends the node's status to each proxy if it has changed. Returns when to call this again;
   * Infinity if the status need not be polled.
   */
  reportChanges(nowMs: number): number {
    let status: NodeStanding | undefined;
    for (const each of this.connections) {
      if (each.name === undefined) continue;
      status ??= this.node.standing();
      each.report(status);
    }
    if (status?.standing === "waits") return nowMs + PROMPT_CHECK_MS;
    return status?.standing === "isolated" ? nowMs + BACKGROUND_CHECK_MS : Infinity;
  }

  /**
   * Sends a keepalive during a long event loop iteration, so that proxies do not consider the node
   * frozen. `reader`: the proxied client whose read command is blocking the loop, if any.
   */
  sendBusy(reader: AttemptView | undefined, stalledMs: number): void {
    for (const each of this.connections) each.sendBusy(reader, stalledMs);
  }

  /** Closes the earlier connections of the same proxy, because their close may never arrive. */
  closeEarlierConnections(current: ProxyConnection): void {
    for (const each of this.connections) {
      if (each === current || !current.name) return;
      if (each.name === current.name) each.destroy();
    }
  }

  /**
   * Assigns the remote port under which a proxied client appears, as in CLIENT LIST. No socket is
   * bound. The port differs from those of the host's other proxied clients, so that an address
   * identifies one client.
   */
  takePort(host: string | undefined, preferredPort: number): number {
    let port = Math.abs(preferredPort - 1) % PORT_MAX + 1;
    while (this.#takenAddresses.has(`${host} ${port}`)) port++;
    this.#takenAddresses.add(`${host} ${port}`);
    return port;
  }

  freePort(host: string | undefined, port: number): void {
    this.#takenAddresses.delete(`${host} ${port}`);
  }
}
