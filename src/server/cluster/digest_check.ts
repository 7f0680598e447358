import { minOf } from "../../base/arrays.ts";
import { memberIds } from "../../raft/membership.ts";
import type { Configuration, NodeId, RaftCore } from "../../raft/types.ts";
import { DivergenceError } from "../../storage/errors.ts";
import type { AppliedState } from "../../storage/redis_operations.ts";
import type { PeerLink } from "../peer_link.ts";

/** How often the leader sends its digest to the other nodes. */
const ANNOUNCE_INTERVAL_MS = 1000;
/** The number of latest applied entries whose digests are remembered. */
const REMEMBERED = 8192;
/** The number of indexes for which the digests of other nodes are kept. */
const COMPARISONS_MAX = 8;

/** The digest that a majority of the voters has; in a joint configuration, of both halves. */
export function majorityDigest(
  digests: ReadonlyMap<NodeId, number>,
  { voters, votersOutgoing }: Configuration,
): number | undefined {
  const wins = (digest: number, ids: readonly NodeId[]): boolean =>
    ids.filter((id) => digests.get(id) === digest).length * 2 > ids.length;
  return [...digests.values()].find((digest) =>
    wins(digest, voters) && (votersOutgoing.length === 0 || wins(digest, votersOutgoing))
  );
}

/**
 * Compares the running digests of the nodes. The leader announces its own. A node that learns of
 * another digest than its own sends that to all, so each node finds out what the majority has.
 */
export class DigestHistory {
  readonly #indexes = new Float64Array(REMEMBERED);
  readonly #digests = new Float64Array(REMEMBERED);
  /** By index: the digests that nodes have sent, including this node once it has. */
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

  /** Throws DivergenceError if a majority has another digest. */
  applied({ index, digest }: Pick<AppliedState, "index" | "digest">): void {
    this.#indexes[index % REMEMBERED] = index;
    this.#digests[index % REMEMBERED] = digest;
    if (this.#comparisons.has(index)) this.#compare(index);
  }

  /** Takes the digest of another node. Throws as `applied` does. */
  receive(from: NodeId, index: number, digest: number): void {
    const comparisons = this.#comparisons;
    const digests = comparisons.get(index) ?? new Map<NodeId, number>();
    comparisons.set(index, digests.set(from, digest));
    // Earlier entries may have become durable since their digests came.
    for (const each of comparisons.keys()) this.#compare(each);
    if (comparisons.size > COMPARISONS_MAX) comparisons.delete(minOf([...comparisons.keys()]));
  }

  /** A node that connects may have missed answers, or have replaced its data. */
  connected(peer: NodeId): void {
    // The other nodes will not send theirs again.
    for (const digests of this.#comparisons.values()) {
      digests.delete(peer);
      digests.delete(this.#raft.status().id);
    }
  }

  /**
   * Whether this node had another digest at that index. False if it no longer knows, or if the
   * entry is only in memory: a majority may have forgotten it, which is no damage.
   */
  differs(index: number, digest: number): boolean {
    if (index > this.#raft.durableIndex) return false;
    return this.#indexes[index % REMEMBERED] === index &&
      this.#digests[index % REMEMBERED] !== digest;
  }

  #compare(index: number): void {
    const digests = this.#comparisons.get(index) as Map<NodeId, number>;
    if (![...digests.values()].some((digest) => this.differs(index, digest))) return;
    const { id: self, configuration } = this.#raft.status();
    const own = this.#digests[index % REMEMBERED];
    if (!digests.has(self)) {
      digests.set(self, own);
      for (const id of memberIds(configuration)) {
        if (id !== self) this.#link.announceDigest(id, index, own);
      }
    }
    if ((majorityDigest(digests, configuration) ?? own) !== own) throw new DivergenceError(index);
  }
}
