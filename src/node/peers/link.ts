import { Buffer } from "node:buffer";
import { type Bytes, writeBytes } from "../../base/bytes.ts";
import { decodeMessage, encodeMessage } from "../../raft/message.ts";
import type { Message, NodeId } from "../../raft/types.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { PeerLink } from "../../server/peer_link.ts";
import { FRAME } from "../../transport/frame.ts";
import type { Peers } from "../../transport/peers.ts";
import type { PeerRouter } from "./router.ts";

/** The receiver of the Raft group's messages from other nodes. */
type Group = Pick<RaftGroup, "peers" | "disk" | "useReports">;

/** Size of a number that `encodeNumbers` encodes. */
export const NUMBER_BYTES = 8;
const HASH_BYTES = 4;

/** Encodes the Raft group's messages as frames, and decodes those of other nodes. */
export class ClusterLink implements PeerLink {
  readonly #onMessage: (message: Message) => void;
  #peers: Peers | undefined;

  /** `onMessage` is called with each Raft message from a peer, before it is handled. */
  constructor(onMessage: (message: Message) => void) {
    this.#onMessage = onMessage;
  }

  /** Connects the group to the peer connections. Nothing is sent or received before this call. */
  attach(peers: Peers, router: PeerRouter, group: Group): void {
    this.#peers = peers;
    router.onFrame(FRAME.raft, (from, payload, isOwn) => {
      const message = decodeMessage(payload, isOwn);
      if (message.from !== from) return;
      this.#onMessage(message);
      group.peers.receive(message);
    });
    for (const type of [FRAME.forward, FRAME.forwardMemory]) {
      router.onFrame(type, (from, payload, isOwn) => {
        // The frame reader reuses the buffer of a short frame.
        const body = payload.subarray(NUMBER_BYTES);
        const segment = isOwn ? body : Buffer.from(body);
        const term = payload.readDoubleBE(0);
        group.peers.receiveForward(from, term, segment, type === FRAME.forwardMemory);
      });
    }
    router.onFrame(FRAME.readRequest, (from, payload) => {
      const byLease = payload.length > NUMBER_BYTES && payload.readDoubleBE(NUMBER_BYTES) === 1;
      group.peers.receiveReadRequest(from, payload.readDoubleBE(0), byLease);
    });
    router.onFrame(FRAME.readPoint, (_from, payload) => {
      const id = payload.readDoubleBE(0);
      const index = payload.readDoubleBE(NUMBER_BYTES);
      const term = payload.readDoubleBE(2 * NUMBER_BYTES);
      group.peers.receiveReadIndex(id, index, term);
    });
    router.onFrame(FRAME.digest, (from, payload) => {
      group.peers.receiveDigest(from, payload.readDoubleBE(0), payload.readDoubleBE(NUMBER_BYTES));
    });
    router.onFrame(FRAME.freeSpace, (from, payload) => {
      group.disk.receiveReport(from, payload.readDoubleBE(0));
    });
    router.onFrame(FRAME.reads, (_from, payload) => {
      const length = Math.floor(payload.length / HASH_BYTES);
      const hashes = Array.from({ length }, (_, i) => payload.readUInt32BE(i * HASH_BYTES));
      group.useReports.receiveReport(hashes);
    });
    router.watch({
      connected: (peer) => group.peers.connected(peer),
      disconnected: (node) => group.peers.disconnected(node),
      transferring: (node, transfer) => group.peers.transferring(node, transfer),
      interrupted: (node) => group.peers.interrupted(node),
    });
  }

  /**
   * Sends Raft messages. `isAmidTurn` is set for keepalives during a long event loop iteration,
   * which must be written immediately.
   */
  send(messages: readonly Message[], isAmidTurn = false): void {
    if (isAmidTurn) this.#peers?.keepAliveIfOverdue();
    for (const message of messages) {
      if (!this.#peers?.isConnected(message.to)) continue;
      const usualPriority = message.type === "append" ? "ordered" : "urgent";
      const priority = isAmidTurn ? "immediate" : usualPriority;
      this.#peers.send(message.to, FRAME.raft, encodeMessage(message), priority);
    }
  }

  forward(leader: NodeId, term: number, segment: Bytes, inMemory: boolean): boolean {
    if (!this.#peers?.isConnected(leader)) return false;
    const payload = Buffer.allocUnsafe(NUMBER_BYTES + segment.length);
    payload.writeDoubleBE(term);
    writeBytes(payload, segment, NUMBER_BYTES);
    const type = inMemory ? FRAME.forwardMemory : FRAME.forward;
    return this.#peers.send(leader, type, payload);
  }

  requestReadIndex(leader: NodeId, id: number, byLease = false): boolean {
    const payload = byLease ? encodeNumbers(id, 1) : encodeNumbers(id);
    return this.#peers?.send(leader, FRAME.readRequest, payload, "urgent") ?? false;
  }

  answerReadIndex(to: NodeId, id: number, index: number, term = 0): void {
    this.#peers?.send(to, FRAME.readPoint, encodeNumbers(id, index, term), "urgent");
  }

  announceDigest(to: NodeId, index: number, digest: number): void {
    this.#peers?.send(to, FRAME.digest, encodeNumbers(index, digest));
  }

  reportSpace(to: NodeId, report: number): void {
    this.#peers?.send(to, FRAME.freeSpace, encodeNumbers(report));
  }

  reportReads(to: NodeId, hashes: Uint32Array): void {
    const payload = Buffer.allocUnsafe(hashes.length * HASH_BYTES);
    for (const [i, hash] of hashes.entries()) payload.writeUInt32BE(hash, i * HASH_BYTES);
    this.#peers?.send(to, FRAME.reads, payload);
  }
}

/** Encodes numbers for a frame, each as an f64. */
export function encodeNumbers(...values: number[]): Buffer {
  const buffer = Buffer.allocUnsafe(values.length * NUMBER_BYTES);
  for (const [i, value] of values.entries()) buffer.writeDoubleBE(value, i * NUMBER_BYTES);
  return buffer;
}
