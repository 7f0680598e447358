import type { Configuration, Message, NodeId, RaftStatus, Ready } from "../../raft/types.ts";

import type { RaftGroup } from "../../server/group.ts";
import type { PeerLink } from "../../server/peer_link.ts";
import { after, around, before, onReady } from "../hooks.ts";
import type { InvariantOptions } from "./options.ts";

/** What the invariants about reads are checked against. */
export interface ReadInvariantsOptions extends InvariantOptions {
  readonly group: RaftGroup;
  readonly link: PeerLink;
  /** The last index that any node has committed. */
  readonly commit: () => number;
  /** Whether clocks run evenly enough for leases to hold. */
  readonly areClocksFair: boolean;
  /** The status of a member; undefined while it does not run. */
  readonly statusOf: (id: NodeId) => RaftStatus | undefined;
}

/** A requested read index. */
interface PendingRead {
  /** The last round sent before the request. Leaders number their messages by rounds. */
  readonly round: number;
  readonly commit: number;
  /** By node, in the request's term. Another term may have begun when the index is returned. */
  readonly answeredRounds: ReadonlyMap<NodeId, number>;
  /** Whether a quorum of the members at that time has answered. */
  isConfirmed: boolean;
}

/**
 * Checks the conditions for linearizable reads (section 6.4 of Ongaro's thesis). It checks each
 * read index and each moment of a lease, not only where a client happens to read a wrong value.
 */
export class ReadInvariants {
  readonly #options: ReadInvariantsOptions;
  readonly #pendingReads = new Map<number, PendingRead>();
  /** The commit index when another node requested a read index. */
  readonly #commitAtPeerRequest = new Map<string, number>();
  /** The read indexes that the core confirmed last. */
  #confirmedIndexes = new Set<number>();
  /** The largest round answered by each node in the present term. */
  #answeredRounds = new Map<NodeId, number>();
  #sentRound = 0;
  #term = 0;
  /** The last term in which this node asked another one to start an election. */
  #transferTerm = 0;

  /** Observes what goes into the core and comes out of it. */
  constructor(options: ReadInvariantsOptions) {
    this.#options = options;
    const { raft, group, link } = options;
    around(raft, "readIndex", (readIndex, id) => {
      this.#recordRequest(id);
      const refusal = readIndex(id);
      if (refusal !== undefined) this.#pendingReads.delete(id);
      return refusal;
    });
    before(group.peers, "receiveReadRequest", (from, id, byLease) => {
      const name = `${from} ${id}`;
      // With uneven clocks a lease promises nothing, so any index is accepted.
      const commit = byLease && !options.areClocksFair ? 0 : options.commit();
      // The request may come a second time before the first is answered.
      if (!this.#commitAtPeerRequest.has(name)) this.#commitAtPeerRequest.set(name, commit);
    });
    before(link, "answerReadIndex", (to, id, index) => this.#checkAnswer(`${to} ${id}`, index));
    before(raft, "step", (message) => this.#recordAnswer(message));
    onReady(raft, (ready) => this.#checkReady(ready));
    if (options.areClocksFair) after(raft, "tick", () => this.#checkLease());
  }

  #enterTerm(term: number): void {
    if (term === this.#term) return;
    this.#term = term;
    this.#answeredRounds = new Map();
    this.#sentRound = 0;
  }

  #recordRequest(id: number): void {
    const { raft, commit } = this.#options;
    const { term } = raft.status();
    this.#enterTerm(term);
    const round = this.#sentRound;
    const answeredRounds = this.#answeredRounds;
    this.#pendingReads.set(id, { round, commit: commit(), answeredRounds, isConfirmed: false });
  }

  #recordAnswer(message: Message): void {
    const { type } = message;
    if (type !== "append_response" && type !== "heartbeat_response" && type !== "receipt") return;
    const { term, configuration } = this.#options.raft.status();
    this.#enterTerm(term);
    if (message.term !== this.#term) return;
    const previousRound = this.#answeredRounds.get(message.from) ?? 0;
    this.#answeredRounds.set(message.from, Math.max(previousRound, message.round));
    for (const read of this.#pendingReads.values()) {
      read.isConfirmed ||= this.#isAnswered(read, configuration);
    }
  }

  /** Checks the confirmed and the failed reads, and records the rounds that are sent. */
  #checkReady({ messages, readStates, readsFailed, roleChange }: Ready): void {
    this.#confirmedIndexes = new Set(readStates.map(({ index }) => index));
    for (const { id, index } of readStates) {
      const read = this.#pendingReads.get(id);
      this.#pendingReads.delete(id);
      if (read !== undefined) this.#checkIndex(read, index);
    }
    for (const id of readsFailed) this.#pendingReads.delete(id);
    if (roleChange !== undefined && roleChange.role !== "leader" && this.#pendingReads.size > 0) {
      const ids = [...this.#pendingReads.keys()];
      const what = `node ${this.#options.id} no longer leads, and keeps ${ids}`;
      this.#options.violate("a deposed leader fails its pending reads", what);
    }
    for (const message of messages) {
      if (message.type === "timeout_now") this.#transferTerm = message.term;
      if (message.type !== "append" && message.type !== "heartbeat") continue;
      this.#enterTerm(message.term);
      this.#sentRound = Math.max(this.#sentRound, message.round);
    }
  }

  /** Checks the answer to another node; -1: that node must ask again. */
  #checkAnswer(request: string, index: number): void {
    const { id, raft, violate } = this.#options;
    const commit = this.#commitAtPeerRequest.get(request) ?? 0;
    this.#commitAtPeerRequest.delete(request);
    if (index < 0) return;
    const { role } = raft.status();
    // A node that has just stepped down may return an index that it confirmed before.
    if ((role === "leader" || this.#confirmedIndexes.has(index)) && index >= commit) return;
    const what = `node ${id}, ${role}, answers ${index}, when ${commit} was committed before`;
    violate("only a leader returns a read index, at or after the commit index", what);
  }

  /** Whether a quorum has answered a round that was sent after the request. */
  #isAnswered(read: PendingRead, { voters, votersOutgoing }: Configuration): boolean {
    const { id } = this.#options;
    const { round, answeredRounds } = read;
    const confirms = (voter: NodeId) => voter === id || (answeredRounds.get(voter) ?? 0) > round;
    return [voters, votersOutgoing].every((half) =>
      half.length === 0 || half.filter(confirms).length > half.length / 2
    );
  }

  /** A read index must cover all earlier commits, and a quorum must have confirmed it. */
  #checkIndex(read: PendingRead, index: number): void {
    const { id, violate, raft } = this.#options;
    const { round, commit, answeredRounds } = read;
    if (index < commit) {
      const what = `node ${id} gives ${index}, when ${commit} was committed before it was asked`;
      violate("a read index is not before the commit index", what);
    }
    // The members may have changed since the answer that confirmed the index.
    if (read.isConfirmed || this.#isAnswered(read, raft.status().configuration)) return;
    const what = `node ${id}, asked behind round ${round}, has answers of ${
      [...answeredRounds].map((each) => each.join(": "))
    }`;
    violate("a quorum answers after a read was asked for", what);
  }

  /**
   * While a lease is valid, no other node can have committed anything, because a quorum refuses to
   * vote. A stopped node counts as refusing, as it does for an election timeout after its start.
   */
  #checkLease(): void {
    const { id, raft, commit, violate, statusOf } = this.#options;
    const status = raft.status();
    if (!status.leaseValid) return;
    if (status.term === this.#transferTerm) {
      // A timeout-now may arrive at any time, and lets its receiver ignore the lease.
      const what = `node ${id} has it in term ${status.term}, and started a leadership transfer`;
      violate("a lease ends with a transfer", what);
    }
    if (status.commit < commit()) {
      const what =
        `node ${id} has it in term ${status.term} at ${status.commit}, and ${commit()} ` +
        "was committed";
      violate("a lease keeps others from committing", what);
    }
    const refuses = (voter: NodeId) => {
      if (voter === id) return true;
      const other = statusOf(voter);
      if (other === undefined) return true;
      // A node is sticky while it ignores candidates, because it has recently heard a leader.
      if (!other.isSticky) return false;
      // An answer alone may have brought the node to a later term.
      return other.term <= status.term || (other.leader === 0 && other.votedFor === 0);
    };
    // In joint consensus a candidate needs both halves, so one that refuses is enough.
    const { voters, votersOutgoing } = status.configuration;
    const mostRefuse = (half: readonly NodeId[]) => half.filter(refuses).length > half.length / 2;
    if (mostRefuse(voters) || (votersOutgoing.length > 0 && mostRefuse(votersOutgoing))) return;
    const what = `node ${id} has it in term ${status.term}, and of ${voters} only ` +
      `${voters.filter(refuses)} would refuse another candidate their votes`;
    violate("a lease has a quorum that refuses votes", what);
  }
}
