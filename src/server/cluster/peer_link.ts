import type { Bytes } from "../../base/bytes.ts";
import type { Message, NodeId } from "../../raft/types.ts";

/** Sends the server's messages to other nodes. None is certain to arrive. */
export interface PeerLink {
  send(messages: readonly Message[]): void;
  /** Sends commands to the leader of `term`, as an encoded segment; false if it is out of reach. */
  forward(leader: NodeId, term: number, segment: Bytes): boolean;
  /** Asks the leader for a read point; false if it is out of reach. */
  requestReadPoint(leader: NodeId, id: number): boolean;
  /** Answers a request for a read point; `index` -1: this node no longer leads. */
  answerReadPoint(to: NodeId, id: number, index: number): void;
  /** Sends the digest of this leader's state at an applied index, for comparison. */
  announceDigest(to: NodeId, index: number, digest: number): void;
  /** Reports the space on this node's disk: see ClusterSpace. */
  reportSpace(to: NodeId, report: number): void;
  /** Reports which keys clients have read on this node, by their hashes. */
  reportReads(to: NodeId, hashes: Uint32Array): void;
  /** Sends a pub/sub message, as encoded arguments; false if the node is out of reach. */
  sendPubSub(to: NodeId, words: Bytes): boolean;
}
