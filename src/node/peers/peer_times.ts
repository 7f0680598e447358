import { Buffer } from "node:buffer";
import type { Clock } from "../../base/clock.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftGroup } from "../../server/group.ts";
import { FRAME } from "../../transport/frame.ts";
import type { Peers } from "../../transport/peers.ts";
import { NUMBER_BYTES, numbers } from "./link.ts";
import { PeerDelays } from "./peer_delays.ts";
import type { PeerRouter } from "./router.ts";

type Group = Pick<
  RaftGroup,
  "loopTime" | "slowDisk" | "identity" | "leadership" | "monotonicMs" | "raft" | "time"
>;

const NOTHING = Buffer.alloc(0);

/**
 * Exchanges times between nodes: it measures round trips (PeerDelays), and sends log time in pings.
 * Log time is the clock that log entries carry. A node whose machine was rebooted does not know the
 * current log time, and learns it from its peers. The leader's log time is authoritative.
 */
export class PeerTimes {
  readonly #clock: Clock;
  /** How far each peer's log time is ahead of this node's monotonic clock. See ReportedTime. */
  readonly #received = new Map<NodeId, { readonly aheadMs: number; readonly guessedIn: number }>();
  readonly #delays = new PeerDelays();
  #peers: Peers | undefined;
  #group: Group | undefined;
  #leader: NodeId = 0;
  /** Whether this node knew the log time at the last tick. */
  #isKnown = false;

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
    for (const peer of this.#received.keys()) this.#pass(peer);
  }

  /** The payload of a ping: a ReportedTime, or nothing while log time is not known. */
  word(): Uint8Array {
    const reported = this.#group?.time.reported;
    return reported === undefined ? NOTHING : numbers(reported.logTimeMs, reported.guessedIn);
  }

  /** Records the log time in the payload of a peer's ping. */
  heard(from: NodeId, word: Buffer): void {
    if (word.length < 2 * NUMBER_BYTES) return;
    this.#received.set(from, {
      aheadMs: word.readDoubleBE(0) - this.#clock.monotonicMs(),
      guessedIn: word.readDoubleBE(NUMBER_BYTES),
    });
    this.#pass(from);
  }

  disconnected(peer: NodeId): void {
    this.#delays.disconnected(peer);
    this.#received.delete(peer);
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
      for (const peer of this.#received.keys()) {
        if (leader === 0 || peer === leader) this.#pass(peer);
      }
    }
    this.#leader = leader;
    const isKnown = this.#group.time.reported !== undefined;
    if (isKnown && !this.#isKnown) {
      for (const { nodeId } of this.#peers!.connected()) {
        this.#peers!.send(nodeId, FRAME.ping, this.word());
      }
    }
    this.#isKnown = isKnown;
    return isKnown ? dueMs : nowMs + PROMPT_CHECK_MS;
  }

  /** Passes a peer's current log time to this node's log clock. */
  #pass(peer: NodeId): void {
    if (this.#group === undefined) return;
    const { aheadMs, guessedIn } = this.#received.get(peer)!;
    const { leader } = this.#group.leadership;
    const logTimeMs = aheadMs + this.#clock.monotonicMs();
    this.#group.time.heard({ logTimeMs, guessedIn }, peer === leader, leader !== 0);
  }
}
