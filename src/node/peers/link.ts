import { Buffer } from "node:buffer";
import { type Bytes, toBuffer } from "../../base/bytes.ts";
import type { RepeatedLines } from "../../base/repeated_lines.ts";
import { decodeMessage, encodeMessage } from "../../raft/message.ts";
import type { Message, NodeId } from "../../raft/types.ts";
import { DecodeError } from "../../raft/wire.ts";
import type { PeerLink } from "../../server/cluster/peer_link.ts";
import { FRAME, type Frame } from "../../transport/frame.ts";
import type { Peers } from "../../transport/peers.ts";

/** The receiver of messages from other nodes. */
export interface LinkReceiver {
  receive(message: Message): void;
  receiveForward(from: NodeId, term: number, segment: Uint8Array): void;
  receiveReadRequest(from: NodeId, id: number): void;
  receiveReadPoint(id: number, index: number): void;
  receiveDigest(from: NodeId, index: number, digest: number): void;
  receivePubSub(from: NodeId, words: Uint8Array): void;
  readonly group: {
    readonly clusterSpace: { received(from: NodeId, said: number): void };
    readonly useReports: { received(hashes: Iterable<number>): void };
  };
}

/** Size of a number that `numbers` encodes. */
export const NUMBER_BYTES = 8;
const HASH_BYTES = 4;

/** Sends the server's messages to other nodes as frames, and receives theirs. */
export class ClusterLink implements PeerLink {
  readonly #repeated: RepeatedLines;
  readonly #heard: (message: Message) => void;
  #peers: Peers | undefined;
  #receiver: LinkReceiver | undefined;

  /** `heard` is called with each Raft message from a peer, before it is handled. */
  constructor(repeated: RepeatedLines, heard: (message: Message) => void) {
    this.#repeated = repeated;
    this.#heard = heard;
  }

  /** Connects both ends. Nothing is sent or received before. */
  attach(peers: Peers, receiver: LinkReceiver): void {
    this.#peers = peers;
    this.#receiver = receiver;
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) {
      if (this.#peers?.isConnected(message.to)) {
        this.#peers.send(message.to, FRAME.raft, encodeMessage(message));
      }
    }
  }

  forward(leader: NodeId, term: number, segment: Bytes): boolean {
    if (!this.#peers?.isConnected(leader)) return false;
    const body = toBuffer(segment);
    return this.#peers.send(leader, FRAME.forward, Buffer.concat([numbers(term), body]));
  }

  requestReadPoint(leader: NodeId, id: number): boolean {
    return this.#peers?.send(leader, FRAME.readRequest, numbers(id)) ?? false;
  }

  answerReadPoint(to: NodeId, id: number, index: number): void {
    this.#peers?.send(to, FRAME.readPoint, numbers(id, index));
  }

  announceDigest(to: NodeId, index: number, digest: number): void {
    this.#peers?.send(to, FRAME.digest, numbers(index, digest));
  }

  reportSpace(to: NodeId, said: number): void {
    this.#peers?.send(to, FRAME.freeSpace, numbers(said));
  }

  reportReads(to: NodeId, hashes: Uint32Array): void {
    const payload = Buffer.allocUnsafe(hashes.length * HASH_BYTES);
    for (const [i, hash] of hashes.entries()) payload.writeUInt32BE(hash, i * HASH_BYTES);
    this.#peers?.send(to, FRAME.reads, payload);
  }

  sendPubSub(to: NodeId, words: Bytes): boolean {
    return this.#peers?.send(to, FRAME.pubsub, toBuffer(words)) ?? false;
  }

  /** Handles a frame from a member. An invalid frame is logged, and throws nothing. */
  receive(from: NodeId, { type, payload, isOwn }: Frame): void {
    const receiver = this.#receiver;
    if (receiver === undefined) return;
    try {
      if (type === FRAME.raft) {
        // Slices of a plain Uint8Array are copies: entries must not keep the socket's chunk in
        // memory.
        const message = decodeMessage(
          new Uint8Array(payload.buffer, payload.byteOffset, payload.length),
          isOwn,
        );
        if (message.from !== from) return;
        this.#heard(message);
        receiver.receive(message);
      } else if (type === FRAME.forward) {
        // The frame reader reuses the payload's buffer, so the segment must be a copy.
        const segment = Buffer.from(payload.subarray(NUMBER_BYTES));
        receiver.receiveForward(from, payload.readDoubleBE(0), segment);
      } else if (type === FRAME.readRequest) {
        receiver.receiveReadRequest(from, payload.readDoubleBE(0));
      } else if (type === FRAME.readPoint) {
        receiver.receiveReadPoint(payload.readDoubleBE(0), payload.readDoubleBE(NUMBER_BYTES));
      } else if (type === FRAME.digest) {
        receiver.receiveDigest(from, payload.readDoubleBE(0), payload.readDoubleBE(NUMBER_BYTES));
      } else if (type === FRAME.pubsub) {
        receiver.receivePubSub(from, payload);
      } else if (type === FRAME.freeSpace) {
        receiver.group.clusterSpace.received(from, payload.readDoubleBE(0));
      } else if (type === FRAME.reads) {
        const hashes = Array.from(
          { length: Math.floor(payload.length / HASH_BYTES) },
          (_, i) => payload.readUInt32BE(i * HASH_BYTES),
        );
        receiver.group.useReports.received(hashes);
      }
    } catch (error) {
      if (!(error instanceof DecodeError || error instanceof RangeError)) throw error;
      this.#repeated.log("warn", "invalid message from a peer", { node: from, type });
    }
  }
}

/** Encodes numbers for a frame, each as an f64. */
export function numbers(...values: number[]): Buffer {
  const buffer = Buffer.allocUnsafe(values.length * NUMBER_BYTES);
  for (const [i, value] of values.entries()) buffer.writeDoubleBE(value, i * NUMBER_BYTES);
  return buffer;
}
