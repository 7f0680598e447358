import type { PeerMessages } from "../peer_link.ts";
import type { NodeId, RaftStatus } from "../../raft/types.ts";
import { UNREACHABLE_MS } from "../../base/failure_detectors.ts";
import type { LoopTime } from "../cluster/loop_time.ts";
import type { Bytes } from "../../base/bytes.ts";

/** `QUARANTINE, number`: the leader refuses the receiver's batches until the receiver confirms. */
const QUARANTINE = "fence"; // Released nodes know the messages by these names.
/**
 * `CONFIRM, number`: the sender has withdrawn the commands of its disconnected clients. All later
 * batches on this connection were built after that withdrawal.
 */
const CONFIRM = "fence-confirm";

type Status = Pick<RaftStatus, "peers" | "baseTimeoutMs">;

/** What a leader knows of a node that can be quarantined. */
interface Follower {
  /** When the node first connected, or was last heard from. */
  heardMs: number;
  /** Whether the node was quarantined since `heardMs`. One silence causes only one quarantine. */
  isSilent: boolean;
  /** The number of its unconfirmed quarantine; 0: none. */
  quarantine: number;
  /** The number of the quarantine that refused the node's last batch; 0 if it was admitted. */
  refusedBy: number;
  /** How many consecutive quarantines have refused a batch. Each doubles the allowed silence. */
  refusals: number;
}

/**
 * Keeps stale batches out of the log. When a node is silent for a second, the leader refuses the
 * node's batches until the node confirms that it has withdrawn the commands of disconnected clients
 * (protocol.md, A2). Batches need no quarantine number, because a connection delivers the
 * confirmation and the batches in order.
 */
export class Quarantines {
  readonly #peers: Pick<PeerMessages, "send">;
  readonly #followers = new Map<NodeId, Follower>();
  /** The quarantines against this node that it has not confirmed, by their senders. */
  readonly #unconfirmed = new Map<NodeId, Bytes>();
  /** The number of the last quarantine that this node has imposed. */
  #lastNumber = 0;

  /** `onQuarantined` is called when a leader has quarantined this node. */
  constructor(peers: Pick<PeerMessages, "on" | "send">, onQuarantined: () => void) {
    this.#peers = peers;
    peers.on(QUARANTINE, (from, [, number = ""]) => {
      this.#unconfirmed.set(from, number);
      onQuarantined();
    });
    peers.on(CONFIRM, (from, [, number]) => {
      const follower = this.#followers.get(from);
      if (follower?.quarantine === Number(number)) follower.quarantine = 0;
    });
  }

  /**
   * Call when a peer connects. Repeats an unconfirmed quarantine, whose message may have been lost.
   */
  onConnected(nodeId: NodeId, heardMs: number): void {
    const follower = this.#followers.get(nodeId);
    if (follower === undefined) {
      const counts = { quarantine: 0, refusedBy: 0, refusals: 0 };
      this.#followers.set(nodeId, { heardMs, isSilent: false, ...counts });
    } else if (follower.quarantine !== 0) {
      this.#peers.send(nodeId, [QUARANTINE, String(follower.quarantine)]);
    }
  }

  /** Quarantines the nodes that are silent. Only a leader has `peers`. */
  quarantineSilent(nowMs: number, { peers, baseTimeoutMs }: Status, loopTime: LoopTime): void {
    for (const { id, heardMs } of peers) {
      const follower = this.#followers.get(id);
      if (follower === undefined) continue;
      if (heardMs > follower.heardMs) {
        follower.heardMs = heardMs;
        follower.isSilent = false;
      }
      // Back off exponentially: on a slow link, each resend of a batch may itself cause the
      // silence.
      const limitMs = Math.max(UNREACHABLE_MS, baseTimeoutMs) * 2 ** follower.refusals;
      if (follower.isSilent || loopTime.listenedMs(follower.heardMs, nowMs) < limitMs) continue;
      follower.isSilent = true;
      follower.quarantine = ++this.#lastNumber;
      this.#peers.send(id, [QUARANTINE, String(follower.quarantine)]);
    }
  }

  /** Whether a batch that has just come from this node may go into the log. */
  admits(node: NodeId): boolean {
    const follower = this.#followers.get(node);
    if (follower === undefined) return true;
    if (follower.quarantine === 0) follower.refusals = 0;
    else if (follower.refusedBy !== follower.quarantine) follower.refusals++;
    follower.refusedBy = follower.quarantine;
    return follower.quarantine === 0;
  }

  /**
   * Call after this node has withdrawn its stale commands. Confirms all quarantines, and returns
   * whether there was one, in which case a leader may have refused batches.
   */
  confirm(): boolean {
    const wasQuarantined = this.#unconfirmed.size > 0;
    for (const [leader, number] of this.#unconfirmed) this.#peers.send(leader, [CONFIRM, number]);
    this.#unconfirmed.clear();
    return wasQuarantined;
  }
}
