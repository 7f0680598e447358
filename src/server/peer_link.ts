import type { Bytes } from "../base/bytes.ts";
import type { Message, NodeId } from "../raft/types.ts";

/** Sends the server's messages to other nodes. Delivery is not guaranteed. */
export interface PeerLink {
  /** `isAmidTurn`: the loop is busy, and the messages must not wait for the end of its turn. */
  send(messages: readonly Message[], isAmidTurn?: boolean): void;
  /** Sends an encoded segment to the leader of `term`. Returns false if it is unreachable. */
  forward(leader: NodeId, term: number, segment: Bytes, inMemory: boolean): boolean;
  /** Asks the leader for a read index. Returns false if it is unreachable. */
  requestReadIndex(leader: NodeId, id: number, byLease?: boolean): boolean;
  /** Answers a read index request as the leader of `term`. An `index` of -1 means retry. */
  answerReadIndex(to: NodeId, id: number, index: number, term?: number): void;
  /** Sends the digest of this node's state at an applied index, for comparison. */
  announceDigest(to: NodeId, index: number, digest: number): void;
  /** Reports the space on this node's disk: see DiskSpace. */
  reportSpace(to: NodeId, report: number): void;
  /** Reports which keys clients have read on this node, by their hashes. */
  reportReads(to: NodeId, hashes: Uint32Array): void;
}

/** A connected peer, as it has described itself in its handshake. */
export interface PeerRun {
  readonly nodeId: NodeId;
  /** Identifies the current run of its process. */
  readonly incarnation: number;
  /** The newest state machine version that it supports. */
  readonly knows: number;
  /** Whether it keeps the cluster below that version. */
  readonly holdsUpgrade?: boolean;
}

/** The progress of a bulk transfer, as seen at the receiving end of a link. */
export interface Transfer {
  readonly isInbound: boolean;
  /** How long the oldest bytes that are still on their way have waited; 0 without a backlog. */
  readonly backlogMs: number;
}

/** Observes the connections to the other members. */
export interface PeerListener {
  connected(peer: PeerRun): void;
  disconnected(node: NodeId): void;
  /** Called repeatedly during a bulk transfer to or from a node. The bytes may be old. */
  transferring?(node: NodeId, transfer: Transfer): void;
  /** Urgent messages from or to a node may be lost, although it stays connected. */
  interrupted?(node: NodeId): void;
}

/** Receives a named message. `args[0]` is its name. */
export type MessageHandler = (from: NodeId, args: readonly Bytes[]) => void;

/**
 * Named messages between nodes. A message is a list of strings, of which the first selects the
 * handler. Delivery is not guaranteed. Every release ignores names that it does not know.
 */
export interface PeerMessages {
  /** Sets the handler of a name. */
  on(name: string, handler: MessageHandler): void;
  /**
   * Returns false if the node is not connected. An urgent message overtakes a backlog. An immediate
   * one is also not delayed by the loss of an earlier packet.
   */
  send(to: NodeId, args: readonly Bytes[], priority?: "urgent" | "immediate"): boolean;
  /** Sends a message to all connected members. */
  broadcast(args: readonly Bytes[], priority?: "urgent" | "immediate"): void;
  /** Adds a listener, and reports the existing connections to it. */
  watch(listener: PeerListener): void;
}
