import type { Bytes } from "../../base/bytes.ts";
import { placesOf } from "../../commands/discovery/places.ts";
import type { SentinelView } from "../../commands/discovery/sentinel_view.ts";
import type { ClusterView } from "../../commands/server/cluster_view.ts";
import type { PubSub, Subscriber } from "../clients/pubsub.ts";

/** What Redis's documentation calls its master. */
const NAME_DEFAULT = "mymaster";
/** Clients rarely use more than one; messages go out under each. */
const NAMES_MAX = 16;
const SWITCHED = "+switch-master";

/**
 * The names under which clients ask a Sentinel for this cluster, and the messages about a
 * new leader. Every node tells its own clients.
 */
export class SentinelNames implements SentinelView {
  /** The only name; "": any. */
  readonly #only: Bytes;
  readonly #asked = new Set<Bytes>();
  readonly #pubsub: PubSub;
  readonly #cluster: ClusterView;
  #leader = 0;
  /** Its address for clients in clear, and for those with TLS. */
  #places: readonly string[] = [];

  constructor(only: Bytes, pubsub: PubSub, cluster: ClusterView) {
    this.#only = only;
    this.#pubsub = pubsub;
    this.#cluster = cluster;
  }

  isMaster(name: Bytes): boolean {
    if (this.#only !== "") return name === this.#only;
    if (this.#asked.size < NAMES_MAX) this.#asked.add(name);
    return true;
  }

  names(): readonly Bytes[] {
    if (this.#only !== "") return [this.#only];
    return this.#asked.size > 0 ? [...this.#asked] : [NAME_DEFAULT];
  }

  /** Call it often: tells subscribers when another node leads. `leader`: 0 when none is known. */
  follow(leader: number): void {
    if (leader === 0 || leader === this.#leader) return;
    const status = this.#cluster.status();
    const [first] = placesOf(status);
    // Its port is told a moment after its connection.
    if (first === undefined || first.member.id !== leader) return;
    this.#leader = leader;
    const before = this.#places;
    this.#places = [false, true].map((isSecure) => {
      const places = placesOf(status, isSecure);
      const { host, port } = places.find(({ member }) => member.isLeader) ?? first;
      return `${host} ${port}`;
    });
    if (before.length === 0 || before[0] === this.#places[0]) return;
    for (const [i, place] of this.#places.entries()) {
      for (const name of this.names()) {
        const text = `${name} ${before[i]} ${place}`;
        const isFor = ({ isSecure = false }: Subscriber) => isSecure === (i === 1);
        this.#pubsub.publishHere("channel", SWITCHED, text, isFor);
      }
    }
  }
}
