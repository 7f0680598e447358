import type { Buffer } from "node:buffer";
import { assert } from "../../base/assert.ts";
import { type Bytes, toBuffer } from "../../base/bytes.ts";
import type { RepeatedLines } from "../../base/repeated_lines.ts";
import type { NodeId } from "../../raft/types.ts";
import { DecodeError } from "../../raft/wire.ts";
import { BatchFormatError, decodeArguments, encodeArguments } from "../../server/entries/batch.ts";
import type {
  MessageHandler,
  PeerListener,
  PeerMessages,
  PeerRun,
} from "../../server/peer_link.ts";
import { FRAME, type Frame } from "../../transport/frame.ts";
import type { Transfer } from "../../transport/member_link.ts";
import type { Peers } from "../../transport/peers.ts";

/** Receives a frame. Unless `isOwn`, the payload's memory is reused after the call. */
export type FrameRoute = (from: NodeId, payload: Buffer, isOwn?: boolean) => void;

/** Dispatches all frames and connection events of other members to their receivers. */
export class PeerRouter implements PeerMessages {
  readonly #peers: () => Pick<Peers, "send" | "connectedPeers">;
  readonly #repeatedLines: Pick<RepeatedLines, "log">;
  /** By frame type. */
  readonly #routes: FrameRoute[][] = [];
  readonly #handlers = new Map<string, MessageHandler>();
  readonly #listeners: PeerListener[] = [];

  constructor(
    peers: () => Pick<Peers, "send" | "connectedPeers">,
    repeatedLines: Pick<RepeatedLines, "log">,
  ) {
    this.#peers = peers;
    this.#repeatedLines = repeatedLines;
    this.onFrame(FRAME.named, (from, payload) => {
      const args = decodeArguments(payload);
      this.#handlers.get(args[0])?.(from, args);
    });
  }

  /** Adds a receiver of a type of frame. Frames without a receiver are dropped. */
  onFrame(type: number, route: FrameRoute): void {
    (this.#routes[type] ??= []).push(route);
  }

  on(name: string, handler: MessageHandler): void {
    assert(!this.#handlers.has(name), "a named message has one handler");
    this.#handlers.set(name, handler);
  }

  watch(listener: PeerListener): void {
    this.#listeners.push(listener);
    for (const peer of this.#peers().connectedPeers()) listener.connected(peer);
  }

  send(to: NodeId, args: readonly Bytes[], priority?: "urgent" | "immediate"): boolean {
    return this.#peers().send(to, FRAME.named, toBuffer(encodeArguments(args)), priority);
  }

  broadcast(args: readonly Bytes[], priority?: "urgent" | "immediate"): void {
    for (const { nodeId } of this.#peers().connectedPeers()) this.send(nodeId, args, priority);
  }

  /** Dispatches a frame from a member. An invalid frame is logged, and throws nothing. */
  receive(from: NodeId, { type, payload, ownsPayload }: Frame): void {
    const routes = this.#routes[type];
    if (routes === undefined) return;
    try {
      for (let i = 0; i < routes.length; i++) routes[i](from, payload, ownsPayload);
    } catch (error) {
      const isInvalid = error instanceof DecodeError || error instanceof BatchFormatError ||
        error instanceof RangeError;
      if (!isInvalid) throw error;
      this.#repeatedLines.log("warn", "invalid message from a peer", { node: from, type });
    }
  }

  connected(peer: PeerRun): void {
    for (const listener of this.#listeners) listener.connected(peer);
  }

  transferring(node: NodeId, transfer: Transfer): void {
    for (const listener of this.#listeners) listener.transferring?.(node, transfer);
  }

  interrupted(node: NodeId): void {
    for (const listener of this.#listeners) listener.interrupted?.(node);
  }

  disconnected(node: NodeId): void {
    for (const listener of this.#listeners) listener.disconnected(node);
  }
}
