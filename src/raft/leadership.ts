import { memberIds } from "./membership.ts";
import { Progress } from "./progress.ts";
import { majorityValue } from "./quorum.ts";
import { ReadRounds } from "./read_index.ts";
import type { Configuration, NodeId, RaftOptions } from "./types.ts";

/**
 * A lease ends 1/N of its timeout before the voters stop refusing votes, to allow for clock drift.
 */
const LEASE_DRIFT_DIVISOR = 10;

/** The fields of `Progress` for which a quorum is computed. */
type QuorumField = "match" | "roundAcked" | "heardMs";

/** The state that a node has only while it leads. Each term gets a new one. */
export class Leadership {
  readonly #options: RaftOptions;
  /** The leader's own progress, so that quorums count the leader like any other voter. */
  readonly self: Progress;
  /** All members except this node, in ascending order. */
  peers: Progress[] = [];
  /** The voters; in a joint configuration, the new ones (C_new). May include `self`. */
  voters: Progress[] = [];
  /** The old voters (C_old) of a joint configuration, otherwise empty. May include `self`. */
  votersOutgoing: Progress[] = [];

  /** The index of this term's no-op. */
  readonly termStartIndex: number;
  /** Size of this term's uncommitted entries, in bytes. */
  uncommittedBytes = 0;
  /** This term's uncommitted entries that may be committed in memory, in order. */
  readonly memoryIndexes: number[] = [];
  /** The index of this term's last entry with `memory` durability. */
  lastMemoryIndex = 0;
  /** The index of this term's last entry that needs an fsync to commit. */
  lastDiskIndex = 0;
  heartbeatSentMs: number;
  /** When full in-flight windows next grow by one append. */
  widenAtMs = -Infinity;
  /** A peer that is silent for this long counts as inactive. */
  baseTimeoutMs: number;
  /** The minimum time for which voters refuse votes after a round. It never grows within a term. */
  leaseTimeoutMs: number;
  /** Until this time the quorum check is skipped, because this process itself had stalled. */
  graceUntilMs = 0;
  readonly rounds = new ReadRounds();
  #roundConfirmed = 0;
  /** When to send the pending read round to the voters that it skipped. Infinity: none pending. */
  askAllAtMs = Infinity;

  /** The target of the leadership transfer in progress, or 0. */
  transferTarget: NodeId = 0;
  transferStartMs = 0;
  /** The earliest start of the next leadership transfer, after one has failed. */
  transferNotBeforeMs = -Infinity;
  /**
   * Set once TimeoutNow was sent. That message may arrive at any later time, so the leader holds no
   * lease for the rest of the term (protocol.md, Q4).
   */
  timeoutNowSent = false;

  readonly #scratch: number[] = [];

  constructor(options: RaftOptions, termStartIndex: number, nowMs: number) {
    this.#options = options;
    this.termStartIndex = termStartIndex;
    this.heartbeatSentMs = nowMs;
    this.baseTimeoutMs = options.electionTimeoutMs;
    this.leaseTimeoutMs = options.electionTimeoutMs;
    this.self = new Progress(options.id, termStartIndex, nowMs, options);
    this.self.becomeReplicate();
  }

  /** Adopts a new configuration. New members are probed from the end of the log. */
  configure(configuration: Configuration, lastIndex: number, nowMs: number): void {
    const known = new Map<NodeId, Progress>([[this.self.id, this.self]]);
    for (const peer of this.peers) known.set(peer.id, peer);
    this.peers = [];
    for (const id of memberIds(configuration)) {
      if (id === this.self.id) continue;
      const peer = known.get(id) ??
        new Progress(id, lastIndex + 1, nowMs, this.#options);
      // The previous round's quorum may not be a quorum of the new configuration.
      peer.isPrompt = true;
      known.set(id, peer);
      this.peers.push(peer);
    }
    const pick = (id: NodeId) => known.get(id) as Progress;
    this.voters = configuration.voters.map(pick);
    this.votersOutgoing = configuration.votersOutgoing.map(pick);
  }

  peer(id: NodeId): Progress | undefined {
    for (const peer of this.peers) if (peer.id === id) return peer;
    return undefined;
  }

  isVoter(progress: Progress): boolean {
    return this.voters.includes(progress) || this.votersOutgoing.includes(progress);
  }

  #majority(voters: readonly Progress[], value: QuorumField): number {
    const scratch = this.#scratch;
    for (let at = 0; at < voters.length; at++) scratch[at] = voters[at][value];
    return majorityValue(scratch, voters.length);
  }

  /** The largest `value` that a majority has reached, in both halves of a joint configuration. */
  #quorum(value: QuorumField): number {
    const incoming = this.#majority(this.voters, value);
    if (this.votersOutgoing.length === 0) return incoming;
    return Math.min(incoming, this.#majority(this.votersOutgoing, value));
  }

  /** The last index that is durable on a quorum. */
  get quorumMatch(): number {
    return this.#quorum("match");
  }

  /** When a quorum was last heard from. */
  quorumHeardMs(nowMs: number): number {
    this.self.heardMs = nowMs;
    return this.#quorum("heardMs");
  }

  /** Whether a quorum was heard from within the last `quorumTimeouts` election timeouts. */
  quorumActive(nowMs: number): boolean {
    return this.quorumHeardMs(nowMs) >
      nowMs - (this.#options.quorumTimeouts ?? 1) * this.baseTimeoutMs;
  }

  isActive(peer: Progress, nowMs: number): boolean {
    return peer.heardMs > nowMs - this.baseTimeoutMs;
  }

  beginRound(nowMs: number): void {
    this.rounds.begin(nowMs);
    this.self.roundAcked = this.rounds.last;
  }

  /** Returns whether a quorum confirmed a later round than before, and updates `roundConfirmed`. */
  confirmRounds(): boolean {
    const round = Math.min(this.#quorum("roundAcked"), this.rounds.last);
    if (round <= this.#roundConfirmed) return false;
    this.#roundConfirmed = round;
    for (const peer of this.peers) peer.isPrompt = peer.roundAcked >= round;
    if (round === this.rounds.last) this.askAllAtMs = Infinity;
    return true;
  }

  /** The latest heartbeat round that a quorum has answered. */
  get roundConfirmed(): number {
    return this.#roundConfirmed;
  }

  /**
   * Whether no other leader can exist at `nowMs`. This holds if a quorum answered a recent round,
   * because those voters refuse votes for `leaseTimeoutMs` after the round was sent (section 6.4.1
   * of the thesis).
   */
  leaseValid(nowMs: number): boolean {
    if (!this.#options.checkQuorum || this.transferTarget !== 0 || this.timeoutNowSent) {
      return false;
    }
    const sentMs = this.rounds.sentMs(this.#roundConfirmed);
    if (sentMs === undefined) return false;
    const { leaseTimeoutMs } = this;
    return nowMs < sentMs + leaseTimeoutMs - leaseTimeoutMs / LEASE_DRIFT_DIVISOR;
  }
}
