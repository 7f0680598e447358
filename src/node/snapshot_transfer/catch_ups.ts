import { minOf } from "../../base/arrays.ts";
import { CAUGHT_UP_MS } from "../../base/failure_detectors.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftLog } from "../../storage/log/raft_log.ts";

/**
 * A peer counts as slow only after a round of this length, and as gone after a silence this long.
 */
const PATIENCE_MS = 10_000;

interface CatchUp {
  /** The last index of the peer's log. */
  index: number;
  heardMs: number;
  /**
   * The end of this node's log when the current round began. The round ends when the peer has it.
   */
  goal: number;
  /** When the current round began. */
  beganMs: number;
  /** The duration of the previous round, or of the snapshot transfer before the first round. */
  previousMs: number;
  /**
   * Whether the peer is not gaining: its rounds get longer, or the log that it needs was purged.
   */
  isSlow: boolean;
}

/**
 * Tracks the peers that have received a snapshot, and still need the log that was written
 * meanwhile, so that this log is not purged. A peer catches up in rounds (Raft thesis, 4.2.1): each
 * round sends the entries that existed at its start. Rounds get shorter if the link is faster than
 * the writes. The peer has caught up after a round of at most CAUGHT_UP_MS.
 */
export class CatchUps {
  readonly #log: Pick<RaftLog, "firstIndex" | "lastIndex">;
  readonly #peers = new Map<NodeId, CatchUp>();

  constructor(log: Pick<RaftLog, "firstIndex" | "lastIndex">) {
    this.#log = log;
  }

  get isEmpty(): boolean {
    return this.#peers.size === 0;
  }

  /** The index after which these peers still need the log; Infinity if none does. */
  get hold(): number {
    const indexes = [...this.#peers.values()].map(({ index }) => index);
    return minOf(indexes.filter((index) => !this.#isPurgedAfter(index)), Infinity);
  }

  /** The peers that receive entries more slowly than they are written. */
  get slowPeers(): NodeId[] {
    return [...this.#peers].filter(([, { isSlow }]) => isSlow).map(([id]) => id);
  }

  /** Starts tracking a peer that has received the snapshot at `index`, which took `transferMs`. */
  begin(id: NodeId, index: number, nowMs: number, transferMs: number): void {
    this.#peers.set(id, {
      index,
      heardMs: nowMs,
      goal: this.#log.lastIndex,
      beganMs: nowMs,
      previousMs: transferMs,
      isSlow: this.#peers.get(id)?.isSlow ?? false,
    });
  }

  /** Records that a peer had the log up to `index` when it was last heard from. */
  recordProgress(id: NodeId, index: number, heardMs: number): void {
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    peer.heardMs = Math.max(peer.heardMs, heardMs);
    // The installation of the snapshot is not part of a round.
    if (index < peer.index) {
      peer.beganMs = peer.heardMs;
      return;
    }
    peer.index = index;
    const roundMs = peer.heardMs - peer.beganMs;
    const isLonger = roundMs > Math.max(peer.previousMs, PATIENCE_MS);
    if (index < peer.goal) peer.isSlow ||= isLonger || this.#isPurgedAfter(index);
    else if (roundMs <= CAUGHT_UP_MS) this.#peers.delete(id);
    else {
      const round = { goal: this.#log.lastIndex, beganMs: peer.heardMs, previousMs: roundMs };
      this.#peers.set(id, { ...peer, ...round, isSlow: isLonger });
    }
  }

  /** Forgets the silent peers, except those that `isInstalling` names. */
  tick(nowMs: number, isInstalling: (id: NodeId) => boolean): void {
    for (const [id, { heardMs }] of this.#peers) {
      if (nowMs - heardMs > PATIENCE_MS && !isInstalling(id)) this.#peers.delete(id);
    }
  }

  #isPurgedAfter(index: number): boolean {
    return index + 1 < this.#log.firstIndex;
  }
}
