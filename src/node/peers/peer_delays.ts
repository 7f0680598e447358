import type { Buffer } from "node:buffer";
import { maxOf, minOf } from "../../base/arrays.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftGroup } from "../../server/group.ts";
import { FRAME } from "../../transport/frame.ts";
import type { Peers } from "../../transport/peers.ts";
import { encodeNumbers, NUMBER_BYTES } from "./link.ts";

type Group = Pick<
  RaftGroup,
  "identity" | "leadership" | "loopTime" | "monotonicMs" | "raft" | "slowDisk"
>;

/** The interval between two measurements. */
const MEASURE_INTERVAL_MS = 1000;
/** The shorter interval while a voter's round trip is unknown, or there is a change to report. */
const SHORT_INTERVAL_MS = 100;
/**
 * The number of round trips kept for each voter. The shortest counts, because a busy node may delay
 * some.
 */
const SAMPLES = 8;
/**
 * The cap on the leader's lag, with which an election still begins within ISOLATED_MS. A leader
 * that alone is slower should be replaced, and a follower waits for up to six times the delay.
 */
const LEADER_LAG_MS_MAX = 600;

/**
 * Measures the round trips between the voters, for their election timeouts. A request contains its
 * send time, and the response contains the same time negated. Each request comes with a report of
 * the sender's lag (see Lag) and of its lease.
 */
export class PeerDelays {
  /** The latest round trips to each voter, in milliseconds. */
  readonly #samples = new Map<NodeId, number[]>();
  /** The lag that each voter last reported. */
  readonly #peerLagsMs = new Map<NodeId, number>();
  #lastRequestMs = -Infinity;
  /** Whether the round trip to every voter was known at the last request. */
  #areAllMeasured = false;
  /** This node's lag at the last request. */
  #ownLagMs = 0;
  /** The leader at the last request. */
  #leader: NodeId = 0;

  /** Does what is due. Returns the next deadline, on the monotonic clock. */
  tick(nowMs: number, peers: Peers, group: Group): number {
    const pauseMs = this.#isSettled(group) ? MEASURE_INTERVAL_MS : SHORT_INTERVAL_MS;
    if (nowMs >= this.#lastRequestMs + pauseMs) this.#measure(nowMs, peers, group);
    const { voters } = group.raft.configuration;
    const isMeasuring = voters.length > 1 && voters.includes(group.identity.nodeId);
    // Regular requests need no deadline. They are sent at the periodic wake-up of all tasks.
    if (!isMeasuring || this.#isSettled(group)) return Infinity;
    return this.#lastRequestMs + SHORT_INTERVAL_MS;
  }

  /**
   * Whether the normal interval suffices: all voters are measured, the leader is the same, and this
   * node's lag has at most doubled.
   */
  #isSettled({ loopTime: { lag }, leadership: { leader } }: Group): boolean {
    return this.#areAllMeasured && leader === this.#leader && lag.ms <= 2 * this.#ownLagMs;
  }

  #measure(nowMs: number, peers: Peers, group: Group): void {
    const { raft, loopTime: { lag }, leadership: { leader } } = group;
    this.#lastRequestMs = nowMs;
    this.#ownLagMs = lag.ms;
    this.#leader = leader;
    const { configuration: { voters }, id: self } = raft.status();
    if (!voters.includes(self)) return;
    const measured = voters.filter((id) => id === self || this.#samples.has(id));
    this.#areAllMeasured = measured.length === voters.length;
    const roundTripsMs = measured.map((id) => this.#roundTripMs(id));
    const hasMajority = measured.length > voters.length / 2;
    const lease = raft.shortenLease(hasMajority ? majorityDelayMs(roundTripsMs, voters) : Infinity);
    const report = encodeNumbers(lag.ms, lease?.term ?? 0, lease?.timeoutMs ?? 0);
    for (const { nodeId } of peers.connectedPeers()) {
      if (!voters.includes(nodeId)) continue;
      peers.send(nodeId, FRAME.echo, encodeNumbers(group.monotonicMs()), "urgent");
      peers.send(nodeId, FRAME.timing, report, "urgent");
    }
    raft.farthestMs = maxOf(roundTripsMs);
    this.#setDelay(group);
  }

  /** Answers a request, or records a response. */
  receive(from: NodeId, payload: Buffer, nowMs: number, peers: Peers): void {
    if (payload.length !== NUMBER_BYTES) return;
    const sentMs = payload.readDoubleBE(0);
    if (sentMs > 0) {
      peers.send(from, FRAME.echo, encodeNumbers(-sentMs), "urgent");
      return;
    }
    // In a response, `sentMs` is negated.
    const delayMs = nowMs + sentMs;
    if (!(delayMs >= 0)) return;
    const samples = this.#samples.get(from) ?? [];
    this.#samples.set(from, [...samples, delayMs].slice(-SAMPLES));
  }

  /** Notes a peer's report of its lag and lease. */
  receiveReport(from: NodeId, payload: Buffer, group: Group): void {
    if (payload.length < 3 * NUMBER_BYTES) return;
    const values = [0, 1, 2].map((at) => payload.readDoubleBE(at * NUMBER_BYTES));
    if (!values.every((value) => Number.isFinite(value) && value >= 0)) return;
    const [lagMs, term, timeoutMs] = values;
    this.#peerLagsMs.set(from, lagMs);
    group.slowDisk.peerLagsMs.set(from, lagMs);
    this.#setDelay(group);
    group.raft.learnShortLease({ term, timeoutMs });
  }

  onDisconnected(peer: NodeId): void {
    this.#samples.delete(peer);
    this.#peerLagsMs.delete(peer);
    this.#areAllMeasured = false;
  }

  /**
   * Sets the delay on which Raft bases its election timeout. It is the largest of this node's own
   * lag, the delay to the fastest majority (which must send votes), and the delay to the leader
   * (which sends heartbeats).
   */
  #setDelay({ raft, loopTime: { lag } }: Group): void {
    const { configuration: { voters }, id: self, leader } = raft.status();
    const delayTo = (id: NodeId) => this.#roundTripMs(id) + (this.#peerLagsMs.get(id) ?? 0);
    const known = voters.filter((id) =>
      id === self || this.#samples.has(id) || this.#peerLagsMs.has(id)
    );
    const leaderMs = Math.min(delayTo(leader), this.#roundTripMs(leader) + LEADER_LAG_MS_MAX);
    raft.delayMs = Math.max(lag.ms, majorityDelayMs(known.map(delayTo), voters), leaderMs);
  }

  /** The round trip to a voter; 0 if it is not known. */
  #roundTripMs(id: NodeId): number {
    const samples = this.#samples.get(id);
    return samples === undefined ? 0 : minOf(samples);
  }
}

/**
 * Returns the delay within which a majority of the voters answers. If fewer delays are known,
 * returns the largest.
 */
function majorityDelayMs(delaysMs: readonly number[], voters: readonly NodeId[]): number {
  const sorted = delaysMs.toSorted((a, b) => a - b);
  const majority = Math.floor(voters.length / 2) + 1;
  return sorted[Math.min(majority, sorted.length) - 1] ?? 0;
}
