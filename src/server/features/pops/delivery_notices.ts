import type { Bytes } from "../../../base/bytes.ts";
import { isSoleVoter } from "../../../raft/quorum.ts";
import type { NodeId, RaftCore } from "../../../raft/types.ts";
import { SINCE } from "../../../state_versions.ts";
import type { DeliveredFile } from "../../../storage/delivered_file.ts";
import type { Identity } from "../../../storage/log/types.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { Leadership } from "../../cluster/role.ts";
import type { Run } from "../../entries/batch.ts";
import type { PeerMessages, PeerRun } from "../../peer_link.ts";
import { DELIVERED_NAME, SEQUENCES_MAX } from "./pop_commands.ts";
import { decodeRanges, encodeRanges } from "./sequence_ranges.ts";

/**
 * `NOTICE, incarnation, count, range …`: the sender has written the replies of these pops. Of all
 * pops that it has announced, only the last `count` may still be held.
 */
const NOTICE = "delivered";
/** `RETURNED, incarnation, range …`: the pops that the receiver has announced before its restart. */
const RETURNED = "delivered-earlier";
/** The most pops that are kept for one node. */
const KEPT_MAX = 10 * SEQUENCES_MAX;

export interface DeliveryNoticesOptions {
  readonly identity: Identity;
  readonly raft: Pick<RaftCore, "configuration">;
  readonly ops: Pick<RedisOperations, "applied">;
  readonly peers: Pick<PeerMessages, "on" | "send" | "watch">;
  readonly deliveredFile: Pick<DeliveredFile, "read" | "write">;
  readonly leadership: () => Leadership;
}

interface Noticed {
  readonly incarnation: number;
  readonly sequences: number[];
}

/**
 * Tells whoever would drop this node which of its held pops are delivered, before their releases
 * are in the log (protocol.md, P2 and P3). The kernel sends a notice even if the process is killed
 * or frozen right after it, as it sends the replies.
 */
export class DeliveryNotices {
  readonly #options: DeliveryNoticesOptions;
  /** This node's announced pops, from the oldest one that may still be held. */
  readonly #announced: number[] = [];
  /** The announced pops of other nodes, and of this node's previous incarnation. */
  readonly #noticed = new Map<NodeId, Noticed>();

  constructor(options: DeliveryNoticesOptions) {
    this.#options = options;
    const { identity, deliveredFile, peers } = options;
    peers.on(NOTICE, (from, args) => this.#receive(from, args));
    peers.on(RETURNED, (_from, args) => this.#receiveOwn(args));
    peers.watch({ connected: (peer) => this.#returnTo(peer), disconnected: () => {} });
    const own = deliveredFile.read(identity);
    if (own === undefined) return;
    this.#noticed.set(identity.nodeId, { ...own, sequences: own.sequences.slice() });
  }

  /** Announces delivered pops. `isHeld` tells whether an earlier pop may still be held. */
  announce(sequences: readonly number[], isHeld: (sequence: number) => boolean): void {
    const { identity, raft: { configuration }, ops, peers, deliveredFile } = this.#options;
    if (ops.applied.version < SINCE.deliveryNotices) return;
    const announced = this.#announced;
    for (const sequence of sequences) announced.push(sequence);
    announced.splice(0, Math.max(announced.findIndex(isHeld), announced.length - KEPT_MAX));
    if (isSoleVoter(configuration, identity.nodeId)) {
      return deliveredFile.write(identity, announced);
    }
    const notice = [NOTICE, `${identity.incarnation}`, `${announced.length}`].concat(
      encodeRanges(sequences),
    );
    const { isLeader, leader } = this.#options.leadership();
    // Any voter may be the next leader.
    for (const node of isLeader || leader === 0 ? configuration.voters : [leader]) {
      if (node !== identity.nodeId) peers.send(node, notice, "urgent");
    }
  }

  /**
   * On the leader, before a drop: proposes the release of the announced pops of the dropped node
   * incarnations. Returns false if `propose` has refused a command, so the call must be repeated.
   */
  release(isDropped: (run: Run) => boolean, propose: (argv: Bytes[]) => boolean): boolean {
    if (this.#options.ops.applied.version < SINCE.deliveryNotices) return true;
    for (const [node, { incarnation, sequences }] of this.#noticed) {
      if (!isDropped({ node, incarnation })) continue;
      while (sequences.length > 0) {
        const ranges = encodeRanges(sequences.slice(0, SEQUENCES_MAX));
        if (!propose([DELIVERED_NAME, `${node}`, `${incarnation}`].concat(ranges))) return false;
        sequences.splice(0, SEQUENCES_MAX);
      }
      this.#noticed.delete(node);
    }
    return true;
  }

  /** A node that has restarted may be elected, and then drops its own former incarnation. */
  #returnTo({ nodeId, incarnation }: PeerRun): void {
    const noticed = this.#noticed.get(nodeId);
    if (noticed === undefined || noticed.incarnation >= incarnation) return;
    const args = [RETURNED, `${noticed.incarnation}`].concat(encodeRanges(noticed.sequences));
    this.#options.peers.send(nodeId, args, "urgent");
  }

  #receiveOwn([, incarnationText, ...ranges]: readonly Bytes[]): void {
    const { nodeId } = this.#options.identity;
    const incarnation = Number(incarnationText);
    const earlier = this.#noticed.get(nodeId);
    if (earlier !== undefined && earlier.incarnation > incarnation) return;
    const sequences = earlier?.incarnation === incarnation ? earlier.sequences : [];
    decodeRanges(ranges, sequences);
    this.#noticed.set(nodeId, { incarnation, sequences: [...new Set(sequences)] });
  }

  #receive(from: NodeId, [, incarnationText, count, ...ranges]: readonly Bytes[]): void {
    const incarnation = Number(incarnationText);
    const earlier = this.#noticed.get(from);
    const sequences = earlier?.incarnation === incarnation ? earlier.sequences : [];
    decodeRanges(ranges, sequences);
    sequences.splice(0, sequences.length - Math.min(Number(count), KEPT_MAX));
    if (sequences !== earlier?.sequences) this.#noticed.set(from, { incarnation, sequences });
  }
}
