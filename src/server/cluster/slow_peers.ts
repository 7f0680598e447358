import { SLOW_NODE_MS, STALL_MS } from "../../base/failure_detectors.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import type { PeerMessages } from "../peer_link.ts";
import type { LoopTime, SlowCause } from "./loop_time.ts";

/** `STALLED, cause`: sent with each keepalive once an iteration has lasted `STALL_MS`. */
export const STALLED = "stalled";
/** A stall ends after this long without a notice. A stall that begins sooner continues the last. */
const BREAK_MS = 500;
const CAUSES: readonly SlowCause[] = ["computing", "disk", "starved"];

export interface SlowPeersOptions {
  readonly raft: Pick<RaftCore, "configuration">;
  readonly peers: Pick<PeerMessages, "on" | "watch">;
  readonly loopTime: Pick<LoopTime, "listenedMs">;
  readonly self: NodeId;
  readonly monotonicMs: () => number;
}

/**
 * Detects peers whose event loop is stalled while this node's is not. Only the time in which this
 * node could receive messages counts (`listenedMs`), so a long command that all nodes run marks no
 * peer as slow.
 */
export class SlowPeers {
  readonly #options: SlowPeersOptions;
  /** For each peer, the arrival of the first and the last notice of its latest stall. */
  readonly #stalls = new Map<NodeId, { firstMs: number; lastMs: number; cause: SlowCause }>();
  readonly #connectedNodes = new Set<NodeId>();

  constructor(options: SlowPeersOptions) {
    this.#options = options;
    const { peers, monotonicMs } = options;
    peers.on(STALLED, (from, [, causeName]) => {
      const lastMs = monotonicMs();
      const firstMs = this.isStalled(from) ? this.#stalls.get(from)!.firstMs : lastMs;
      const cause = CAUSES.find((each) => each === causeName) ?? "computing";
      this.#stalls.set(from, { firstMs, lastMs, cause });
    });
    peers.watch({
      connected: ({ nodeId }) => this.#connectedNodes.add(nodeId),
      disconnected: (node) => {
        this.#connectedNodes.delete(node);
        this.#stalls.delete(node);
      },
    });
  }

  /** Whether a peer was stalled so recently that its next notice would continue that stall. */
  isStalled(node: NodeId): boolean {
    return this.#quietMs(node) < BREAK_MS + STALL_MS;
  }

  /** Why a peer is slow; undefined unless it has been stalled for `SLOW_NODE_MS`. */
  causeOf(node: NodeId): SlowCause | undefined {
    if (!this.isStalled(node)) return undefined;
    const { firstMs, lastMs, cause } = this.#stalls.get(node)!;
    const stalledMs = STALL_MS + this.#listenedMs(firstMs) - this.#listenedMs(lastMs);
    return stalledMs >= SLOW_NODE_MS ? cause : undefined;
  }

  /** Whether a leader is slow, and the voters that are not stalled can elect another one. */
  shouldReplace(leader: NodeId): boolean {
    if (this.#quietMs(leader) >= BREAK_MS || this.causeOf(leader) === undefined) return false;
    const { raft: { configuration: { voters } }, self } = this.#options;
    const responsiveVoters = voters.filter((id) =>
      id === self || (this.#connectedNodes.has(id) && !this.isStalled(id))
    );
    return voters.includes(self) && 2 * responsiveVoters.length > voters.length;
  }

  /** For how long this node has listened without receiving a stall notice from a peer. */
  #quietMs(node: NodeId): number {
    const stall = this.#stalls.get(node);
    return stall === undefined ? Infinity : this.#listenedMs(stall.lastMs);
  }

  #listenedMs(sinceMs: number): number {
    return this.#options.loopTime.listenedMs(sinceMs, this.#options.monotonicMs());
  }
}
