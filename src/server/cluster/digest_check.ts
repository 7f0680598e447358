import type { RaftCore } from "../../raft/types.ts";
import type { AppliedState } from "../../storage/redis_operations.ts";
import type { PeerLink } from "../peer_link.ts";

/** How often the leader sends its digest to the other nodes. */
const ANNOUNCE_INTERVAL_MS = 1000;
/** The number of latest applied entries whose digests are remembered. */
const REMEMBERED = 8192;

/** Remembers the digest at recent applied indexes, to compare it with the leader's. */
export class DigestHistory {
  readonly #indexes = new Float64Array(REMEMBERED);
  readonly #digests = new Float64Array(REMEMBERED);
  readonly #raft: RaftCore;
  readonly #link: PeerLink;
  #announcedMs = 0;

  constructor(raft: RaftCore, link: PeerLink) {
    this.#raft = raft;
    this.#link = link;
  }

  /** On the leader: sends its digest to the other nodes from time to time. */
  announce(nowMs: number, { index, digest }: Readonly<AppliedState>): void {
    if (nowMs - this.#announcedMs < ANNOUNCE_INTERVAL_MS) return;
    this.#announcedMs = nowMs;
    for (const { id } of this.#raft.status().peers) this.#link.announceDigest(id, index, digest);
  }

  applied({ index, digest }: Readonly<AppliedState>): void {
    this.#indexes[index % REMEMBERED] = index;
    this.#digests[index % REMEMBERED] = digest;
  }

  /** Whether this node had another digest at that index; false if it no longer knows. */
  differs(index: number, digest: number): boolean {
    return this.#indexes[index % REMEMBERED] === index &&
      this.#digests[index % REMEMBERED] !== digest;
  }
}

/** This node's data differ from the leader's: the node must not serve them any more. */
export class DivergenceError extends Error {
  override name = "DivergenceError";
  constructor(index: number) {
    super(
      `The data of this node differs from the leader's at index ${index}: it stops serving. ` +
        "Remove it from the cluster, wipe its data directory and let it join again.",
    );
  }
}
