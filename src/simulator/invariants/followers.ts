import type { Message, RaftCore, Ready, VoteRequest } from "../../raft/types.ts";
import { around, onReady } from "../hooks.ts";
import type { InvariantOptions } from "./options.ts";

/**
 * Checks what a follower may conclude from a message (figure 2 of the Raft paper). A follower has
 * matched its log only up to the last new entry of an append. So it may commit and acknowledge no
 * more than that, whatever else its log holds.
 */
export class FollowerInvariants {
  readonly #options: InvariantOptions;
  /** The highest index that appends have matched since the core last returned messages. */
  #matchedIndex = 0;
  /** By "from/term/preVote" of a vote request: how the candidate's log is behind, or else "". */
  readonly #candidateLag = new Map<string, string>();
  /** The last term whose leader has asked this node to start an election. */
  #transferTerm = 0;

  /** Observes what goes into the core and comes out of it. */
  constructor(options: InvariantOptions) {
    this.#options = options;
    const { id, raft, violate } = options;
    const start = raft.status();
    // A lease may depend on an answer that the node gave just before its restart.
    if (start.role === "follower" && start.term > 0 && !start.isSticky) {
      violate("a restarted node refuses votes at first", `node ${id} in term ${start.term}`);
    }
    around(raft, "step", (step, message) => this.#checkStep(message, () => step(message)));
    onReady(raft, (ready) => this.#checkSent(ready));
  }

  /** Checks the effect of a message. `step` gives the message to the core. */
  #checkStep(message: Message, step: () => void): void {
    const { type, from, term } = message;
    const own = this.#options.raft.status();
    if (type === "vote") this.#compareLogs(message);
    if (type === "timeout_now") this.#transferTerm = Math.max(this.#transferTerm, term);

    if (term < own.term) {
      // A message from an earlier term may be answered, but must change nothing (figure 2).
      const action = `takes ${type} of term ${term} from ${from}`;
      return this.#checkUnchanged(step, "messages of an earlier term are ignored", action);
    }
    if (type === "vote") {
      // A node that has just heard a leader takes no part in an election (thesis, section 4.2.3).
      const isNewCandidate = term > own.term || (own.leader === 0 && own.votedFor !== from);
      if (own.isSticky && !message.transfer && isNewCandidate) {
        const action = `takes part in ${from}'s election of term ${term}`;
        return this.#checkUnchanged(step, "a node with a live leader ignores candidates", action);
      }
      // A pre-vote must not change the receiver's state (thesis, section 9.6).
      if (message.preVote) {
        const action = `answers ${from}'s pre-vote of term ${term}`;
        return this.#checkUnchanged(step, "a pre-vote changes nothing", action);
      }
    }
    if (type === "append") this.#checkAppend(message, step);
    else step();
    this.#checkTerm(message);
    this.#checkLeader(message);
  }

  /**
   * Records whether the log of a candidate is behind (section 5.4.1). The rule holds for pre-votes
   * too, or a node that cannot win could become a candidate.
   */
  #compareLogs({ from, term, preVote, lastIndex, lastTerm }: VoteRequest): void {
    const own = this.#options.raft.status();
    const isComplete = lastTerm > own.lastTerm ||
      (lastTerm === own.lastTerm && lastIndex >= own.lastIndex);
    const key = `${from}/${term}/${preVote}`;
    const what = `${lastIndex} of ${lastTerm}, and it has ${own.lastIndex} of ${own.lastTerm}`;
    // A candidate whose log was complete may have got this vote before, and ask again.
    if (isComplete) this.#candidateLag.set(key, "");
    else if (!this.#candidateLag.has(key)) this.#candidateLag.set(key, what);
  }

  /** A node that sees a later term adopts it (figure 2), except for the term of a pre-vote. */
  #checkTerm(message: Message): void {
    const { id, raft, violate } = this.#options;
    const { type, from, term } = message;
    if (type === "vote" && message.preVote) return;
    if (type === "vote_response" && message.preVote && message.granted) return;
    const ownTerm = raft.status().term;
    if (ownTerm >= term) return;
    const what = `node ${id} stays in term ${ownTerm} at ${type} of term ${term} from ${from}`;
    violate("a later term is followed", what);
  }

  /** A term has one leader: a node that hears it starts no election (figure 2). */
  #checkLeader({ type, from, term }: Message): void {
    if (type !== "append" && type !== "heartbeat" && type !== "install_snapshot") return;
    const { id, raft, violate } = this.#options;
    const { role, leader, term: ownTerm } = raft.status();
    if (ownTerm !== term || role === "leader" || (role === "follower" && leader === from)) return;
    const what = `node ${id} is ${role} of ${leader} at ${type} of term ${term} from ${from}`;
    violate("a node follows the leader of its term", what);
  }

  /** An append may advance the commit index only up to its own last entry. */
  #checkAppend(
    { prevIndex, entries }: Extract<Message, { type: "append" }>,
    step: () => void,
  ): void {
    const { id, raft, violate } = this.#options;
    const { commit: before } = raft.status();
    step();
    const lastNew = prevIndex + entries.length;
    this.#matchedIndex = Math.max(this.#matchedIndex, lastNew);
    const { commit } = raft.status();
    if (commit <= Math.max(before, lastNew)) return;
    const what = `node ${id} commits ${commit} by an append up to ${lastNew}`;
    violate("a follower commits what it has compared", what);
  }

  /** Reports `invariant` as broken if `step` changes the status of the core. */
  #checkUnchanged(step: () => void, invariant: string, action: string): void {
    const { id, raft, violate } = this.#options;
    const before = statusText(raft);
    step();
    const after = statusText(raft);
    if (before !== after) violate(invariant, `node ${id} ${action}: ${before} -> ${after}`);
  }

  /** Checks the vote requests, votes and acknowledgements that the node sends. */
  #checkSent({ messages, messagesAfterPersist }: Ready): void {
    const { id, raft, violate } = this.#options;
    if (messages.length + messagesAfterPersist.length === 0) return;
    const { commit } = raft.status();
    for (const message of [...messages, ...messagesAfterPersist]) {
      if (message.type === "vote" && message.transfer && message.term !== this.#transferTerm + 1) {
        const what = `node ${id} in ${message.term}, requested in ${this.#transferTerm}`;
        violate("only a transfer target campaigns during a lease", what);
      }
      if (message.type === "vote_response" && message.granted) {
        const { to, term, preVote } = message;
        const lag = this.#candidateLag.get(`${to}/${term}/${preVote}`) ?? "";
        if (lag !== "") {
          violate("votes go to complete logs", `node ${id} to ${to} in ${term}: ${lag}`);
        }
      }
      if (message.type !== "append_response" || !message.success) continue;
      if (message.index <= Math.max(this.#matchedIndex, commit)) continue;
      const what = `node ${id} acknowledges ${message.index}, compared up to ${this.#matchedIndex}`;
      violate("a follower acknowledges what it has compared", what);
    }
    this.#matchedIndex = 0;
  }
}

function statusText(raft: RaftCore): string {
  const { term, votedFor, role, leader, isSticky, commit, lastIndex, peers } = raft.status();
  const matches = peers.map(({ id, match }) => `${id}: ${match}`);
  return [term, votedFor, role, leader, isSticky, commit, lastIndex, ...matches].join();
}
