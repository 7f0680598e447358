import { Buffer } from "node:buffer";
import type { Clock } from "../../base/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Server } from "../../server/server.ts";
import { FRAME } from "../../transport/frame.ts";
import type { Peers } from "../../transport/peers.ts";
import { NUMBER_BYTES, numbers } from "./link.ts";
import { PeerDelays } from "./peer_delays.ts";

const NOTHING = Buffer.alloc(0);

/**
 * The exchange of times between nodes: round trips are measured, and pings carry log time. A node
 * whose machine was rebooted does not know log time, and the leader's log time counts for all.
 */
export class PeerTimes {
  readonly #clock: Clock;
  /** How far each peer's log time is ahead of this node's monotonic clock. See ReportedTime. */
  readonly #received = new Map<NodeId, { readonly aheadMs: number; readonly guessedIn: number }>();
  readonly #delays = new PeerDelays();
  #peers: Peers | undefined;
  #server: Server | undefined;
  #leader: NodeId = 0;
  #isKnown = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Attaches a server that has started, and passes it the times that were received before. */
  attach(peers: Peers, server: Server): void {
    this.#peers = peers;
    this.#server = server;
    for (const peer of this.#received.keys()) this.#pass(peer);
  }

  /** The payload of a ping: a ReportedTime, or nothing while log time is not known. */
  word(): Uint8Array {
    const reported = this.#server?.time.reported;
    return reported === undefined ? NOTHING : numbers(reported.logTimeMs, reported.guessedIn);
  }

  heard(from: NodeId, word: Buffer): void {
    if (word.length < NUMBER_BYTES) return;
    // Earlier releases do not report whether their time is a guess.
    const guessedIn = word.length < 2 * NUMBER_BYTES ? 0 : word.readDoubleBE(NUMBER_BYTES);
    this.#received.set(from, {
      aheadMs: word.readDoubleBE(0) - this.#clock.monotonicMs(),
      guessedIn,
    });
    this.#pass(from);
  }

  echo(from: NodeId, payload: Buffer): void {
    if (this.#peers !== undefined) {
      this.#delays.receive(from, payload, this.#clock.monotonicMs(), this.#peers);
    }
  }

  timing(from: NodeId, payload: Buffer): void {
    if (this.#server !== undefined) this.#delays.receiveReport(from, payload, this.#server);
  }

  disconnected(peer: NodeId): void {
    this.#delays.disconnected(peer);
    this.#received.delete(peer);
  }

  /** Uses a new leader's log time, and sends this node's first one, without waiting for a ping. */
  tick(): void {
    if (this.#server === undefined) return;
    this.#delays.tick(this.#clock.monotonicMs(), this.#peers!, this.#server);
    const { leader } = this.#server.leadership;
    if (leader !== this.#leader) {
      // Without a leader, the time of any peer may be used.
      for (const peer of this.#received.keys()) {
        if (leader === 0 || peer === leader) this.#pass(peer);
      }
    }
    this.#leader = leader;
    const isKnown = this.#server.time.reported !== undefined;
    if (isKnown && !this.#isKnown) {
      for (const { nodeId } of this.#peers!.connected()) {
        this.#peers!.send(nodeId, FRAME.ping, this.word());
      }
    }
    this.#isKnown = isKnown;
  }

  #pass(peer: NodeId): void {
    if (this.#server === undefined) return;
    const { aheadMs, guessedIn } = this.#received.get(peer)!;
    const { leader } = this.#server.leadership;
    const logTimeMs = aheadMs + this.#clock.monotonicMs();
    this.#server.time.heard({ logTimeMs, guessedIn }, peer === leader, leader !== 0);
  }
}
