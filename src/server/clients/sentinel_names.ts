import type { Bytes } from "../../base/bytes.ts";
import { endpointsOf, type Viewpoint } from "../../commands/discovery/endpoints.ts";
import { sentinelSection } from "../../commands/discovery/sentinel_port.ts";
import type { SentinelView } from "../../commands/discovery/sentinel_view.ts";
import type { ClusterStatus, ClusterView } from "../../commands/server/cluster_view.ts";
import type { PubSub } from "../clients/pubsub.ts";

/** The master name that Redis's documentation uses. */
const NAME_DEFAULT = "mymaster";
/** Clients rarely use more than one; messages go out under each. */
const NAMES_MAX = 16;
const SWITCHED = "+switch-master";

/**
 * The names under which clients ask a Sentinel for this cluster, and the messages about a new
 * leader. Every node notifies its own clients.
 */
export class SentinelNames implements SentinelView {
  /** The only name; "": any. */
  readonly #only: Bytes;
  readonly #asked = new Set<Bytes>([NAME_DEFAULT]);
  readonly #pubsub: PubSub;
  readonly #cluster: ClusterView;
  /** The cluster when the latest leader was first seen. */
  #status: ClusterStatus | undefined;

  constructor(only: Bytes, pubsub: PubSub, cluster: ClusterView) {
    this.#only = only;
    this.#pubsub = pubsub;
    this.#cluster = cluster;
  }

  isMaster(name: Bytes): boolean {
    if (this.#only !== "") return name === this.#only;
    if (this.#asked.size <= NAMES_MAX) this.#asked.add(name);
    return true;
  }

  names(): readonly Bytes[] {
    return this.#only === "" ? [...this.#asked] : [this.#only];
  }

  infoSection(client: Viewpoint): Bytes {
    return sentinelSection(this.names(), endpointsOf(this.#cluster.status(), "sentinel", client));
  }

  get lastLeader(): number | undefined {
    return this.#status?.leader;
  }

  /** Notifies subscribers of a new leader (0: none). Returns false if it must be called again. */
  follow(leader: number): boolean {
    if (leader === 0 || leader === this.lastLeader) return true;
    const status = this.#cluster.status();
    // Its port is reported a moment after its connection.
    if (masterOf(status, {}) === undefined) return false;
    const before = this.#status;
    this.#status = status;
    if (before === undefined) return true;
    const switchFor = (viewpoint: Viewpoint) =>
      [before, status].map((each) => masterOf(each, viewpoint) ?? masterOf(each, {})).join(" ");
    // Subscribers may be given different addresses. The first pass only collects those.
    const switches = new Set<string>();
    this.#pubsub.publishHere("channel", SWITCHED, "", (subscriber) => {
      switches.add(switchFor(subscriber));
      return false;
    });
    for (const addresses of switches) {
      const isFor = (subscriber: Viewpoint) => switchFor(subscriber) === addresses;
      for (const name of this.names()) {
        this.#pubsub.publishHere("channel", SWITCHED, `${name} ${addresses}`, isFor);
      }
    }
    return true;
  }
}

/** The leader's address as "host port"; undefined if it is not known. */
function masterOf(status: ClusterStatus, viewpoint: Viewpoint): string | undefined {
  const leader = endpointsOf(status, "sentinel", viewpoint).find(({ member }) => member.isLeader);
  return leader && `${leader.host} ${leader.port}`;
}
