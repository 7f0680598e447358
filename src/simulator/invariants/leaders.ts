import type { Configuration, Message, NodeId, RaftStatus, ShortLease } from "../../raft/types.ts";
import { around, before, onReady } from "../hooks.ts";
import type { InvariantOptions } from "./options.ts";

/** What the invariants about a leader are checked against. */
export interface LeaderInvariantsOptions extends InvariantOptions {
  readonly electionTimeoutMs: number;
}

/** A leader without a quorum must step down within this many election timeouts, with a margin. */
const QUORUM_TIMEOUTS = 3;

/** A transfer may take this many round trips to the farthest voter (docs/internals/failures.md). */
const TRANSFER_ROUND_TRIPS = 5;

/** A lease ends after this share of its timeout, which allows for the drift of clocks. */
const LEASE_SHARE = 0.9;
const ROUNDING_MS = 0.001;

const ANSWER_TYPES = new Set(["append_response", "heartbeat_response", "receipt"]);

/**
 * Checks a leader's liveness. It must commit what a quorum has, and keep leading while it hears a
 * quorum, or the cluster accepts no writes. It must step down when it hears no quorum (section 6.2
 * of Ongaro's thesis), because a leader that can send but not receive would prevent an election.
 */
export class LeaderInvariants {
  readonly #options: LeaderInvariantsOptions;
  /** When each node last sent any message. */
  readonly #heardAtMs = new Map<NodeId, number>();
  /** When each node last answered in the present term. */
  readonly #answeredAtMs = new Map<NodeId, number>();
  #term = 0;
  #nowMs = 0;
  /** Missing answers before this time do not count against the leader. */
  #quorumCheckFromMs = 0;
  /** Since when the leader has been handing over. */
  #transferStartMs = Infinity;
  /** The term and the members while the node leads. `voters` has both halves as text. */
  #leadership: { term: number; configuration: Configuration; voters: string } | undefined;
  /** The last short lease that this node has promised to its voters. */
  #shortLease: ShortLease | undefined;
  /** The status when heartbeats were last handed out. */
  #statusAtHeartbeat: RaftStatus | undefined;

  /** Observes what goes into the core. */
  constructor(options: LeaderInvariantsOptions) {
    this.#options = options;
    const { raft, electionTimeoutMs } = options;
    around(raft, "step", (step, message) => {
      this.#heardAtMs.set(message.from, this.#nowMs);
      step(message);
      const { term } = raft.status();
      if (term !== this.#term) this.#answeredAtMs.clear();
      this.#term = term;
      if (message.term === term && ANSWER_TYPES.has(message.type)) {
        this.#answeredAtMs.set(message.from, this.#nowMs);
      }
    });
    before(raft, "transferLeader", () => {
      // The former transfer has ended since the last tick.
      if (raft.status().transferTarget === 0) this.#transferStartMs = Infinity;
    });
    around(raft, "shortenLease", (shorten, roundTripMs) => {
      this.#shortLease = shorten(roundTripMs);
      return this.#shortLease;
    });
    onReady(raft, ({ messages }) => this.#checkHeartbeats(messages));
    around(raft, "tick", (tick, nowMs) => {
      const previous = raft.status();
      tick(nowMs);
      const status = raft.status();
      this.#checkStepDown(previous, status, nowMs);
      // A node that was paused could not hear any answers.
      if (nowMs - this.#nowMs > electionTimeoutMs / 2) this.#quorumCheckFromMs = nowMs;
      this.#nowMs = nowMs;
      this.#checkTransfer(status);
      this.#checkCommit(status);
      this.#checkLease(status);
      this.#checkQuorum(status);
    });
  }

  /** A transfer of leadership must succeed or be aborted in time. */
  #checkTransfer({ term, transferTarget, baseTimeoutMs }: RaftStatus): void {
    const { id, raft, violate } = this.#options;
    if (transferTarget === 0) this.#transferStartMs = Infinity;
    else this.#transferStartMs = Math.min(this.#transferStartMs, this.#nowMs);
    // Allow for the distance to the target. The leader's own timeout covers only its nearest
    // majority.
    const limitMs = Math.max(baseTimeoutMs, TRANSFER_ROUND_TRIPS * raft.farthestMs);
    if (this.#nowMs - this.#transferStartMs > 2 * limitMs) {
      violate("a transfer ends", `node ${id} hands term ${term} over to ${transferTarget}`);
    }
  }

  /** A leader must have heard from a quorum within the last `QUORUM_TIMEOUTS` election timeouts. */
  #checkQuorum({ role, term, configuration, baseTimeoutMs }: RaftStatus): void {
    if (role !== "leader") {
      this.#leadership = undefined;
      return;
    }
    const { id, violate } = this.#options;
    // Joint consensus needs a majority of each half. At other times the second half is empty.
    const halves = [configuration.voters, configuration.votersOutgoing];
    const previous = this.#leadership;
    if (previous?.term !== term || previous.configuration !== configuration) {
      const voters = halves.join("/");
      if (previous?.term !== term || previous.voters !== voters) {
        this.#quorumCheckFromMs = this.#nowMs;
      }
      this.#leadership = { term, configuration, voters };
    }
    const fromMs = this.#nowMs - QUORUM_TIMEOUTS * baseTimeoutMs;
    if (this.#quorumCheckFromMs > fromMs) return;
    const isHeard = (voter: NodeId) => voter === id || (this.#heardAtMs.get(voter) ?? 0) > fromMs;
    for (const voters of halves) {
      const heard = voters.filter(isHeard);
      if (voters.length === 0 || heard.length > voters.length / 2) continue;
      const what = `node ${id} leads term ${term}, and of ${voters} hears ${heard}`;
      violate("a leader hears a quorum", what);
    }
  }

  /** A lease counts from when the confirmed round was sent (section 6.4.1 of the thesis). */
  #checkLease({ leaseValid, confirmedMs, term }: RaftStatus): void {
    const { id, electionTimeoutMs, violate } = this.#options;
    const short = this.#shortLease;
    const timeoutMs = short?.term === term ? short.timeoutMs : electionTimeoutMs;
    const ageMs = this.#nowMs - confirmedMs;
    if (!leaseValid || ageMs < LEASE_SHARE * timeoutMs + ROUNDING_MS) return;
    violate("a lease ends before its timeout", `node ${id} after ${ageMs} of ${timeoutMs} ms`);
  }

  /**
   * Heartbeats must carry the commit index. Otherwise a follower that missed an append would not
   * apply its entries until the next write.
   */
  #checkHeartbeats(messages: readonly Message[]): void {
    const heartbeats = messages.filter((message) => message.type === "heartbeat");
    if (heartbeats.length === 0) return;
    const { id, raft, violate } = this.#options;
    const previous = this.#statusAtHeartbeat;
    const current = raft.status();
    this.#statusAtHeartbeat = current;
    for (const { to, term, commit } of heartbeats) {
      if (previous?.term !== term) continue;
      const matchIn = ({ peers }: RaftStatus) => peers.find((peer) => peer.id === to)?.match ?? 0;
      if (commit >= Math.min(previous.durableCommit, matchIn(previous), matchIn(current))) continue;
      violate("a heartbeat carries the commit index", `node ${id} sends ${commit} to ${to}`);
    }
  }

  /** An entry of the leader's own term is committed when a quorum has it (figure 2). */
  #checkCommit(status: RaftStatus): void {
    const { role, term, configuration, peers, persistedIndex, durableCommit: commit } = status;
    const { id, termAt, violate } = this.#options;
    // This runs at each tick, and an idle leader has committed all that any node has.
    if (role !== "leader" || status.lastIndex <= commit) return;
    const matches = new Map(peers.map(({ id, match }) => [id, match]));
    matches.set(id, persistedIndex);
    const halves = [configuration.voters, configuration.votersOutgoing];
    const index = Math.min(
      ...halves.filter(({ length }) => length > 0).map((voters) => {
        const matchIndexes = voters.map((voter) => matches.get(voter) ?? 0).sort((a, b) => b - a);
        // In descending order, the middle index is the highest that a majority has.
        return matchIndexes[voters.length >> 1];
      }),
    );
    if (index <= commit || termAt(index) !== term) return;
    const what = `node ${id} leads ${term} at ${commit}, and a quorum has ${index}`;
    violate("what a quorum has is committed", what);
  }

  /** A leader steps down at a tick only if it does not hear a quorum any more. */
  #checkStepDown(previous: RaftStatus, { role, term }: RaftStatus, nowMs: number): void {
    const { id, electionTimeoutMs, violate } = this.#options;
    if (previous.role !== "leader" || role === "leader" || previous.term !== term) return;
    const fromMs = nowMs - electionTimeoutMs / 2;
    const { voters, votersOutgoing } = previous.configuration;
    const isHeard = (voter: NodeId) =>
      voter === id || (this.#answeredAtMs.get(voter) ?? 0) > fromMs;
    for (const half of [voters, votersOutgoing]) {
      if (half.length > 0 && half.filter(isHeard).length <= half.length / 2) return;
    }
    violate("a leader with a quorum stays the leader", `node ${id} gives up term ${term}`);
  }
}
