import { minOf } from "../../base/arrays.ts";
import { memberIds } from "../../raft/membership.ts";
import type { Configuration, NodeId, RaftCore } from "../../raft/types.ts";
import { DivergenceError } from "../../storage/errors.ts";
import type { AppliedState } from "../../storage/redis_operations.ts";
import type { PeerLink } from "../peer_link.ts";

/** How often the leader sends its digest to the other nodes. */
const ANNOUNCE_INTERVAL_MS = 1000;
/** The number of latest applied entries whose digests are kept. */
const HISTORY_LENGTH = 8192;
/** The number of indexes for which the digests of other nodes are kept. */
const COMPARISONS_MAX = 8;

/** The digest that a majority of the voters has; in a joint configuration, of both halves. */
export function majorityDigest(
  digests: ReadonlyMap<NodeId, number>,
  { voters, votersOutgoing }: Configuration,
): number | undefined {
  const hasMajority = (digest: number, ids: readonly NodeId[]): boolean =>
    ids.filter((id) => digests.get(id) === digest).length * 2 > ids.length;
  return [...digests.values()].find((digest) =>
    hasMajority(digest, voters) &&
    (votersOutgoing.length === 0 || hasMajority(digest, votersOutgoing))
  );
}

/**
 * Detects divergence by comparing the nodes' running digests. The leader announces its digest
 * periodically. A node that receives a digest other than its own sends its own to all members, so
 * that each node learns which digest the majority has.
 */
export class DigestHistory {
  /**
   * A ring buffer of the latest applied indexes. `#digests` has their digests at the same slots.
   */
  readonly #indexes = new Float64Array(HISTORY_LENGTH);
  readonly #digests = new Float64Array(HISTORY_LENGTH);
  /** By index: the digests that nodes have sent. Includes this node's once it has been sent. */
  readonly #comparisons = new Map<number, Map<NodeId, number>>();
  readonly #raft: RaftCore;
  readonly #link: Pick<PeerLink, "announceDigest">;
  #announcedMs = 0;

  constructor(raft: RaftCore, link: Pick<PeerLink, "announceDigest">) {
    this.#raft = raft;
    this.#link = link;
  }

  /** On the leader: sends its digest to the other nodes from time to time. */
  announce(nowMs: number, { index, digest }: Readonly<AppliedState>): void {
    if (nowMs - this.#announcedMs < ANNOUNCE_INTERVAL_MS) return;
    this.#announcedMs = nowMs;
    for (const { id } of this.#raft.status().peers) this.#link.announceDigest(id, index, digest);
  }

  /** Records this node's digest. Throws DivergenceError if a majority has a different one. */
  recordOwn({ index, digest }: Pick<AppliedState, "index" | "digest">): void {
    this.#indexes[index % HISTORY_LENGTH] = index;
    this.#digests[index % HISTORY_LENGTH] = digest;
    if (this.#comparisons.has(index)) this.#compare(index);
  }

  /** Takes the digest of another node. Throws as `recordOwn` does. */
  receive(from: NodeId, index: number, digest: number): void {
    const comparisons = this.#comparisons;
    comparisons.getOrInsert(index, new Map()).set(from, digest);
    // Compare all indexes, because earlier entries may have become durable in the meantime.
    for (const each of comparisons.keys()) this.#compare(each);
    if (comparisons.size > COMPARISONS_MAX) comparisons.delete(minOf([...comparisons.keys()]));
  }

  /** Discards a reconnected peer's digests: it may have missed answers, or replaced its data. */
  connected(peer: NodeId): void {
    // Keep the digests of third nodes, which will not resend them. This node resends its own.
    for (const digests of this.#comparisons.values()) {
      digests.delete(peer);
      digests.delete(this.#raft.status().id);
    }
  }

  /**
   * Whether this node had a different digest at `index`. False if that digest is no longer stored,
   * or if the entry is not yet durable: a majority may have lost such an entry, which is not
   * divergence.
   */
  differs(index: number, digest: number): boolean {
    if (index > this.#raft.durableIndex) return false;
    return this.#indexes[index % HISTORY_LENGTH] === index &&
      this.#digests[index % HISTORY_LENGTH] !== digest;
  }

  /**
   * If another node has a different digest at `index`, sends this node's digest to all members,
   * once. Throws DivergenceError if a majority of the voters agrees on a different digest.
   */
  #compare(index: number): void {
    const digests = this.#comparisons.get(index) as Map<NodeId, number>;
    if (![...digests.values()].some((digest) => this.differs(index, digest))) return;
    const { id: self, configuration } = this.#raft.status();
    const own = this.#digests[index % HISTORY_LENGTH];
    if (!digests.has(self)) {
      digests.set(self, own);
      for (const id of memberIds(configuration)) {
        if (id !== self) this.#link.announceDigest(id, index, own);
      }
    }
    if ((majorityDigest(digests, configuration) ?? own) !== own) throw new DivergenceError(index);
  }
}
