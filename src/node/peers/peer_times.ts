import { Buffer } from "node:buffer";
import type { Clock } from "../../base/clock.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftGroup } from "../../server/group.ts";
import { FRAME } from "../../transport/frame.ts";
import type { Peers } from "../../transport/peers.ts";
import { encodeNumbers, NUMBER_BYTES } from "./link.ts";
import { PeerDelays } from "./peer_delays.ts";
import type { PeerRouter } from "./router.ts";

type Group = Pick<
  RaftGroup,
  "loopTime" | "slowDisk" | "identity" | "leadership" | "monotonicMs" | "raft" | "time"
>;

const EMPTY_PAYLOAD = Buffer.alloc(0);

/**
 * Exchanges times between nodes: it measures round trips (PeerDelays), and sends log time in pings.
 * Log time is the clock that log entries carry. A node whose machine was rebooted does not know the
 * current log time, and learns it from its peers. The leader's log time is authoritative.
 */
export class PeerTimes {
  readonly #clock: Clock;
  /** How far each peer's log time is ahead of this node's monotonic clock. See ReportedTime. */
  readonly #peerLogTimes = new Map<NodeId, Readonly<{ aheadMs: number; guessedIn: number }>>();
  readonly #delays = new PeerDelays();
  #peers: Peers | undefined;
  #group: Group | undefined;
  #leader: NodeId = 0;
  /** Whether this node knew the log time at the last tick. */
  #wasLogTimeKnown = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Attaches a group that has started, and passes it the times that were received before. */
  attach(peers: Peers, router: PeerRouter, group: Group): void {
    this.#peers = peers;
    this.#group = group;
    router.onFrame(FRAME.echo, (from, payload) => {
      this.#delays.receive(from, payload, this.#clock.monotonicMs(), peers);
    });
    router.onFrame(FRAME.timing, (from, report) => this.#delays.receiveReport(from, report, group));
    for (const peer of this.#peerLogTimes.keys()) this.#forwardLogTime(peer);
  }

  /** The payload of a ping: a ReportedTime, or nothing while log time is not known. */
  pingPayload(): Uint8Array {
    const reported = this.#group?.time.timeForPeers;
    if (reported === undefined) return EMPTY_PAYLOAD;
    return encodeNumbers(reported.logTimeMs, reported.guessedIn);
  }

  /** Records the log time in the payload of a peer's ping. */
  receivePing(from: NodeId, payload: Buffer): void {
    if (payload.length < 2 * NUMBER_BYTES) return;
    this.#peerLogTimes.set(from, {
      aheadMs: payload.readDoubleBE(0) - this.#clock.monotonicMs(),
      guessedIn: payload.readDoubleBE(NUMBER_BYTES),
    });
    this.#forwardLogTime(from);
  }

  onDisconnected(peer: NodeId): void {
    this.#delays.onDisconnected(peer);
    this.#peerLogTimes.delete(peer);
  }

  /**
   * Adopts a new leader's log time, and sends this node's log time once it is known, without
   * waiting for a ping. Returns the next deadline.
   */
  tick(nowMs: number): number {
    if (this.#group === undefined) return Infinity;
    const dueMs = this.#delays.tick(nowMs, this.#peers!, this.#group);
    const { leader } = this.#group.leadership;
    if (leader !== this.#leader) {
      // Without a leader, the time of any peer may be used.
      for (const peer of this.#peerLogTimes.keys()) {
        if (leader === 0 || peer === leader) this.#forwardLogTime(peer);
      }
    }
    this.#leader = leader;
    const isLogTimeKnown = this.#group.time.timeForPeers !== undefined;
    if (isLogTimeKnown && !this.#wasLogTimeKnown) {
      for (const { nodeId } of this.#peers!.connectedPeers()) {
        this.#peers!.send(nodeId, FRAME.ping, this.pingPayload());
      }
    }
    this.#wasLogTimeKnown = isLogTimeKnown;
    return isLogTimeKnown ? dueMs : nowMs + PROMPT_CHECK_MS;
  }

  /** Passes a peer's current log time to this node's log clock. */
  #forwardLogTime(peer: NodeId): void {
    if (this.#group === undefined) return;
    const { aheadMs, guessedIn } = this.#peerLogTimes.get(peer)!;
    const { leader } = this.#group.leadership;
    const logTimeMs = aheadMs + this.#clock.monotonicMs();
    this.#group.time.onPeerTime({ logTimeMs, guessedIn }, peer === leader, leader !== 0);
  }
}
