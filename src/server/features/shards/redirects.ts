import type { Endpoint } from "../../../commands/discovery/endpoints.ts";
import type { ShardId, ShardNode, ShardNodes } from "../../../storage/metadata/shard_state.ts";
import type { ShardOptions } from "./options.ts";
import { RETRY_MS } from "./report.ts";

/**
 * Chooses the node of another shard that a client is redirected to. Another cluster may listen at a
 * known address, so this node must have a connection to the address, whose handshake has named the
 * shard's cluster id.
 */
export class RedirectTargets {
  readonly #options: ShardOptions;
  readonly #onDialed: () => void;
  /** When the last attempt to connect to an address has ended; Infinity during an attempt. */
  readonly #dialEndedAtMs = new Map<string, number>();
  readonly #failedAddresses = new Set<string>();
  /**
   * The hints (this shard's records of other shards' nodes) for which the connection to the shard's
   * leader has been tested.
   */
  readonly #testedHints = new WeakSet<ShardNodes>();

  constructor(options: ShardOptions, onDialed: () => void) {
    this.#options = options;
    this.#onDialed = onDialed;
  }

  /** Keeps a connection to each shard, because a redirect from the log cannot wait to connect. */
  review(): void {
    const { nodes } = this.#options.ops.shards.state;
    for (const id of Object.keys(nodes)) this.dialIfDue(id);
  }

  /** Connects to a shard, if that is due. Returns whether the choice should wait for the result. */
  dialIfDue(id: ShardId): boolean {
    const { ops: { shards: { state } }, calls, clock } = this.#options;
    const nodes = state.nodes[id];
    if (nodes === undefined || nodes.isDown) return false;
    const { members } = nodes;
    const isReached = ({ address }: ShardNode) => calls.reaches(id, address);
    const isPending = ({ address }: ShardNode) => this.#dialEndedAtMs.get(address) === Infinity;
    const leader = members.find(({ isLeader }) => isLeader);
    // Test again after new hints. A node may be back, or may have lost power, which does not close
    // its connections.
    if (leader !== undefined && !this.#testedHints.has(nodes) && !isPending(leader)) {
      this.#testedHints.add(nodes);
      this.#dial(id, leader.address);
    }
    if (leader !== undefined && isReached(leader)) return isPending(leader);
    // Without a reachable leader, any node of the shard will do.
    const needsOtherNode = leader === undefined || this.#failedAddresses.has(leader.address);
    for (const { address, isConnected } of needsOtherNode ? members : [leader]) {
      const idleMs = clock.monotonicMs() - (this.#dialEndedAtMs.get(address) ?? -Infinity);
      const isDue = idleMs >= (needsOtherNode ? RETRY_MS : 0);
      if (isConnected && isDue) this.#dial(id, address);
    }
    return members.some(isPending) && (!needsOtherNode || !members.some(isReached));
  }

  #dial(id: ShardId, address: string): void {
    const { calls, clock, fatal } = this.#options;
    this.#dialEndedAtMs.set(address, Infinity);
    calls.connect(id, address).then(() => {
      this.#dialEndedAtMs.set(address, clock.monotonicMs());
      if (calls.reaches(id, address)) this.#failedAddresses.delete(address);
      else this.#failedAddresses.add(address);
      this.#onDialed();
    }).catch(fatal);
  }

  /** The first of a shard's endpoints that is known to belong to it. */
  choose(id: ShardId, endpoints: readonly Endpoint[]): Endpoint | undefined {
    return endpoints.find(({ member }) =>
      member.isConnected && this.#options.calls.reaches(id, member.address)
    );
  }
}
