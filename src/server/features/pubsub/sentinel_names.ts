import type { Bytes } from "../../../base/bytes.ts";
import type { ClientView } from "../../../commands/client_view.ts";
import { endpointsOf, type Viewpoint } from "../../../commands/discovery/endpoints.ts";
import { sentinelSection } from "../../../commands/discovery/sentinel_port.ts";
import type { SentinelView } from "../../../commands/local_context.ts";
import type { ClusterStatus, ClusterView } from "../../../commands/server/cluster_view.ts";
import { tenantOf } from "../../../storage/databases.ts";
import type { PubSub } from "./pubsub.ts";
import type { Channels } from "./channels.ts";

/** The master name that Redis's documentation uses. */
const NAME_DEFAULT = "mymaster";
/** The most master names remembered. Clients rarely use several, and events go out for each. */
const NAMES_MAX = 16;
/** A longer name is answered, but not remembered. */
const NAME_BYTES_MAX = 1024;
const SWITCH_CHANNEL = "+switch-master";
/**
 * Subscribers learn of a new leader this much later than the clients that were waiting for its
 * address, because ioredis never reconnects if it gets the message while it asks for the address.
 */
export const SWITCH_DELAY_MS = 250;

/**
 * The names under which clients ask a Sentinel for this cluster, and the messages about a new
 * leader. Every node notifies its own clients.
 */
export class SentinelNames implements SentinelView {
  /** The only accepted master name; "": any name is accepted. */
  readonly #requiredName: Bytes;
  /** The names that clients have asked for, by their tenant's `PubSub`. */
  readonly #requestedNames = new WeakMap<PubSub, Set<Bytes>>();
  readonly #channels: Channels;
  readonly #cluster: ClusterView;
  /** The cluster's status when the latest leader was first seen. */
  #status: ClusterStatus | undefined;
  /** A newer leader that is not announced yet, and when to announce it. */
  #pendingSwitch: { readonly leader: number; readonly dueMs: number } | undefined;

  constructor(requiredName: Bytes, channels: Channels, cluster: ClusterView) {
    this.#requiredName = requiredName;
    this.#channels = channels;
    this.#cluster = cluster;
  }

  isMaster({ db }: ClientView, name: Bytes): boolean {
    if (this.#requiredName !== "") return name === this.#requiredName;
    const names = this.#namesIn(this.#channels.of(tenantOf(db)));
    if (names.size <= NAMES_MAX && name.length <= NAME_BYTES_MAX) names.add(name);
    return true;
  }

  names({ db }: ClientView): readonly Bytes[] {
    return [...this.#namesIn(this.#channels.of(tenantOf(db)))];
  }

  #namesIn(pubsub: PubSub): Set<Bytes> {
    const names = this.#requestedNames;
    if (!names.has(pubsub)) names.set(pubsub, new Set([this.#requiredName || NAME_DEFAULT]));
    return names.get(pubsub)!;
  }

  infoSection(client: ClientView): Bytes {
    return sentinelSection(
      this.names(client),
      endpointsOf(this.#cluster.status(), "sentinel", client),
    );
  }

  get lastLeader(): number | undefined {
    return this.#status?.leader;
  }

  /** Notifies subscribers of a new leader (0: none). Returns false if it must be called again. */
  follow(leader: number, nowMs: number): boolean {
    if (leader === 0 || leader === this.lastLeader) {
      this.#pendingSwitch = undefined;
      return true;
    }
    if (this.#pendingSwitch?.leader !== leader) {
      this.#pendingSwitch = { leader, dueMs: nowMs + SWITCH_DELAY_MS };
    }
    if (this.#status !== undefined && nowMs < this.#pendingSwitch.dueMs) return false;
    const status = this.#cluster.status();
    // A node reports its client port shortly after it connects, so the port may not be known yet.
    if (masterAddressOf(status, {}) === undefined) return false;
    const formerStatus = this.#status;
    this.#status = status;
    if (formerStatus === undefined) return true;
    const addressesFor = (viewpoint: Viewpoint) =>
      [formerStatus, status].map((each) =>
        masterAddressOf(each, viewpoint) ?? masterAddressOf(each, {})
      ).join(" ");
    for (const pubsub of this.#channels.hubs.values()) this.#announce(pubsub, addressesFor);
    return true;
  }

  #announce(pubsub: PubSub, addressesFor: (viewpoint: Viewpoint) => string): void {
    // Subscribers may need different addresses. The first pass only collects the addresses.
    const switches = new Set<string>();
    pubsub.publishHere("channel", SWITCH_CHANNEL, "", (subscriber) => {
      switches.add(addressesFor(subscriber));
      return false;
    });
    for (const addresses of switches) {
      const isFor = (subscriber: Viewpoint) => addressesFor(subscriber) === addresses;
      for (const name of this.#namesIn(pubsub)) {
        pubsub.publishHere("channel", SWITCH_CHANNEL, `${name} ${addresses}`, isFor);
      }
    }
  }
}

/** The leader's address as "host port"; undefined if it is not known. */
function masterAddressOf(status: ClusterStatus, viewpoint: Viewpoint): string | undefined {
  const leader = endpointsOf(status, "sentinel", viewpoint).find(({ member }) => member.isLeader);
  return leader && `${leader.host} ${leader.port}`;
}
