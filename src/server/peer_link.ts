import type { Bytes } from "../base/bytes.ts";
import type { Message, NodeId } from "../raft/types.ts";

/** Sends the server's messages to other nodes. Delivery is not guaranteed. */
export interface PeerLink {
  /**
   * Sends Raft messages when this iteration of the event loop ends. With `isAmidTurn`, sends them
   * immediately, as heartbeats during a long command require.
   */
  send(messages: readonly Message[], isAmidTurn?: boolean): void;
  /**
   * Sends commands of this node's clients, encoded by `encodeSegment`, to the leader of `term`.
   * `inMemory`: they all have `memory` durability. Returns false if the leader is unreachable.
   */
  forward(leader: NodeId, term: number, segment: Bytes, inMemory: boolean): boolean;
  /**
   * Asks the leader for a read index. The answer repeats `id`. `byLease`: a leader that has a lease
   * may answer without contacting a majority. Returns false if the leader is unreachable.
   */
  requestReadIndex(leader: NodeId, id: number, byLease?: boolean): boolean;
  /** Answers a read index request as the leader of `term`. An `index` of -1 asks for a retry. */
  answerReadIndex(to: NodeId, id: number, index: number, term?: number): void;
  /** Sends the digest of this node's state at an applied index, for comparison. */
  announceDigest(to: NodeId, index: number, digest: number): void;
  /** Reports the state of this node's disk. `report` has flags and free space: see DiskSpace. */
  reportSpace(to: NodeId, report: number): void;
  /** Reports which keys clients have read on this node, by their hashes. */
  reportReads(to: NodeId, hashes: Uint32Array): void;
}

/** One run of a connected peer's process, as described in its handshake. */
export interface PeerRun {
  readonly nodeId: NodeId;
  /** Increases with each start of the peer's process. */
  readonly incarnation: number;
  /** The newest state machine version that the peer supports. The name is that in the handshake. */
  readonly knows: number;
  /** Whether the peer's operator forbids the cluster to switch to a newer version for now. */
  readonly holdsUpgrade?: boolean;
}

/** The progress of a large transfer on the link to a peer. */
export interface Transfer {
  /** Whether this node is the receiver. */
  readonly isInbound: boolean;
  /** How long the oldest bytes that are still on their way have waited; 0 without a backlog. */
  readonly backlogMs: number;
}

/** Observes the connections to the other members. */
export interface PeerListener {
  connected(peer: PeerRun): void;
  disconnected(node: NodeId): void;
  /**
   * Called repeatedly during a large transfer to or from a node. The bytes that arrive may have
   * been sent long ago.
   */
  transferring?(node: NodeId, transfer: Transfer): void;
  /** Urgent messages from or to a node may be lost, although it stays connected. */
  interrupted?(node: NodeId): void;
}

/** Receives a named message. `args[0]` is its name. */
export type MessageHandler = (from: NodeId, args: readonly Bytes[]) => void;

/**
 * By default, a message follows all earlier ones.
 * - `urgent`: the message overtakes a backlog.
 * - `immediate`: like `urgent`, and not delayed by the loss of an earlier packet either.
 */
type MessagePriority = "urgent" | "immediate";

/**
 * Named messages between nodes. A message is a list of strings, of which the first selects the
 * handler. Delivery is not guaranteed. Every release ignores names that it does not know.
 */
export interface PeerMessages {
  /** Sets the handler of a name. */
  on(name: string, handler: MessageHandler): void;
  /** Returns false if the node is not connected. */
  send(to: NodeId, args: readonly Bytes[], priority?: MessagePriority): boolean;
  /** Sends a message to all connected members. */
  broadcast(args: readonly Bytes[], priority?: MessagePriority): void;
  /** Adds a listener, and reports the existing connections to it. */
  watch(listener: PeerListener): void;
}
