import type { NodeId } from "../../../raft/types.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { PeerLink } from "../../peer_link.ts";

/**
 * Reports to the other nodes which keys were read on this node, because the leader evicts by the
 * reads of all nodes. All nodes receive the reports, because any may lead next. Under load, the
 * reads are sampled.
 */
export class UseReports {
  readonly #ops: RedisOperations;
  readonly #link: PeerLink;
  readonly #nodes = new Set<NodeId>();

  constructor({ ops, link }: { readonly ops: RedisOperations; readonly link: PeerLink }) {
    this.#ops = ops;
    this.#link = link;
  }

  connected(node: NodeId): void {
    this.#nodes.add(node);
  }

  disconnected(node: NodeId): void {
    this.#nodes.delete(node);
  }

  /** Sends the reads since the last call. */
  send(): void {
    const { use } = this.#ops.usage;
    use.isReported = use.isKept && this.#nodes.size > 0;
    const hashes = use.takeReads();
    if (hashes.length === 0) return;
    for (const node of this.#nodes) this.#link.reportReads(node, hashes);
  }

  /** Clients of another node have read the keys with these hashes. */
  receiveReport(hashes: Iterable<number>): void {
    this.#ops.usage.recordRemoteReads(hashes);
  }
}
