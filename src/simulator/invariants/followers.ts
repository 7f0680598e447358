import type { Message, NodeId, RaftCore, Ready, VoteRequest } from "../../raft/types.ts";

/** What the invariants about a follower are checked against. */
export interface FollowerInvariantsOptions {
  readonly id: NodeId;
  readonly raft: RaftCore;
  readonly violate: (invariant: string, detail: string) => void;
}

/**
 * Checks what a follower may conclude from a message (figure 2 of the Raft paper). A follower has
 * matched its log only up to the last new entry of an append. So it may commit and acknowledge no
 * more than that, whatever else its log holds.
 */
export class FollowerInvariants {
  readonly #options: FollowerInvariantsOptions;
  /** The highest index that appends have matched since the core last returned messages. */
  #compared = 0;
  /**
   * By "from/term/preVote" of a vote request: how the candidate's log is behind; "" if it is not.
   */
  readonly #lacking = new Map<string, string>();
  /** The last term whose leader has asked this node to start an election. */
  #reportedIn = 0;

  /** Observes what goes into the core and comes out of it. */
  constructor(options: FollowerInvariantsOptions) {
    this.#options = options;
    const { id, raft, violate } = options;
    const start = raft.status();
    // A lease may depend on an answer that the node gave just before its restart.
    if (start.role === "follower" && start.term > 0 && !start.isSticky) {
      violate("a restarted node refuses votes at first", `node ${id} in term ${start.term}`);
    }
    const step = raft.step.bind(raft);
    raft.step = (message) => {
      const { term, isSticky, leader, votedFor } = raft.status();
      if (message.type === "vote") this.#compare(message);
      if (message.type === "timeout_now") {
        this.#reportedIn = Math.max(this.#reportedIn, message.term);
      }
      if (message.term < term) this.#takeLate(message, () => step(message));
      else if (
        message.type === "vote" && isSticky && !message.transfer &&
        (message.term > term || leader === 0 && votedFor !== message.from)
      ) {
        this.#ignore(message, () => step(message));
      } else if (message.type === "vote" && message.preVote) {
        this.#answerPreVote(message, () => step(message));
      } else {
        if (message.type === "append") this.#take(message, () => step(message));
        else step(message);
        this.#judgeTerm(message);
        this.#judgeLeader(message);
      }
    };
    const ready = raft.ready.bind(raft);
    raft.ready = () => {
      const made = ready();
      if (made !== undefined) this.#judge(made);
      return made;
    };
  }

  /**
   * Section 5.4.1. It holds for pre-votes too, or a node that cannot win could become a candidate.
   */
  #compare({ from, term, preVote, lastIndex, lastTerm }: VoteRequest): void {
    const own = this.#options.raft.status();
    const isComplete = lastTerm > own.lastTerm ||
      (lastTerm === own.lastTerm && lastIndex >= own.lastIndex);
    const key = `${from}/${term}/${preVote}`;
    const what = `${lastIndex} of ${lastTerm}, and it has ${own.lastIndex} of ${own.lastTerm}`;
    // A candidate whose log was complete may have got this vote before, and ask again.
    if (isComplete) this.#lacking.set(key, "");
    else if (!this.#lacking.has(key)) this.#lacking.set(key, what);
  }

  /** A node that sees a later term adopts it (figure 2), except for the term of a pre-vote. */
  #judgeTerm(message: Message): void {
    const { id, raft, violate } = this.#options;
    const { type, from, term } = message;
    if (type === "vote" && message.preVote) return;
    if (type === "vote_response" && message.preVote && message.granted) return;
    const own = raft.status().term;
    if (own >= term) return;
    const what = `node ${id} stays in term ${own} at ${type} of term ${term} from ${from}`;
    violate("a later term is followed", what);
  }

  /** A term has one leader: a node that hears it starts no election (figure 2). */
  #judgeLeader({ type, from, term }: Message): void {
    if (type !== "append" && type !== "heartbeat" && type !== "install_snapshot") return;
    const { id, raft, violate } = this.#options;
    const { role, leader, term: own } = raft.status();
    if (own !== term || role === "leader" || (role === "follower" && leader === from)) return;
    const what = `node ${id} is ${role} of ${leader} at ${type} of term ${term} from ${from}`;
    violate("a node follows the leader of its term", what);
  }

  #take({ prevIndex, entries }: Extract<Message, { type: "append" }>, step: () => void): void {
    const { id, raft, violate } = this.#options;
    const { commit: before } = raft.status();
    step();
    const lastNew = prevIndex + entries.length;
    this.#compared = Math.max(this.#compared, lastNew);
    const { commit } = raft.status();
    if (commit <= Math.max(before, lastNew)) return;
    const what = `node ${id} commits ${commit} by an append up to ${lastNew}`;
    violate("a follower commits what it has compared", what);
  }

  /** A node that has just heard a leader takes no part in an election (thesis, section 4.2.3). */
  #ignore({ from, term }: Message, step: () => void): void {
    const { id, raft, violate } = this.#options;
    const before = statusText(raft);
    step();
    const after = statusText(raft);
    if (before === after) return;
    const what =
      `node ${id} takes part in ${from}'s election of term ${term}: ${before} -> ${after}`;
    violate("a node with a live leader ignores candidates", what);
  }

  /** A pre-vote must not change the receiver's state (section 9.6 of the thesis). */
  #answerPreVote({ from, term }: Message, step: () => void): void {
    const { id, raft, violate } = this.#options;
    const before = statusText(raft);
    step();
    const after = statusText(raft);
    if (before === after) return;
    const what = `node ${id} answers ${from}'s pre-vote of term ${term}: ${before} -> ${after}`;
    violate("a pre-vote changes nothing", what);
  }

  /** A message from an earlier term may be answered, but must change nothing (figure 2). */
  #takeLate({ type, from, term }: Message, step: () => void): void {
    const { id, raft, violate } = this.#options;
    const before = statusText(raft);
    step();
    const after = statusText(raft);
    if (before === after) return;
    const what = `node ${id} takes ${type} of term ${term} from ${from}: ${before} -> ${after}`;
    violate("messages of an earlier term are ignored", what);
  }

  #judge({ messages, messagesAfterPersist }: Ready): void {
    const { id, raft, violate } = this.#options;
    if (messages.length + messagesAfterPersist.length === 0) return;
    const { commit } = raft.status();
    for (const message of [...messages, ...messagesAfterPersist]) {
      if (message.type === "vote" && message.transfer && message.term !== this.#reportedIn + 1) {
        const what = `node ${id} in ${message.term}, requested in ${this.#reportedIn}`;
        violate("only a transfer target campaigns during a lease", what);
      }
      if (message.type === "vote_response" && message.granted) {
        const { to, term, preVote } = message;
        const lacking = this.#lacking.get(`${to}/${term}/${preVote}`) ?? "";
        if (lacking !== "") {
          violate("votes go to complete logs", `node ${id} to ${to} in ${term}: ${lacking}`);
        }
      }
      if (message.type !== "append_response" || !message.success) continue;
      if (message.index <= Math.max(this.#compared, commit)) continue;
      const what = `node ${id} acknowledges ${message.index}, compared up to ${this.#compared}`;
      violate("a follower acknowledges what it has compared", what);
    }
    this.#compared = 0;
  }
}

function statusText(raft: RaftCore): string {
  const { term, votedFor, role, leader, isSticky, commit, lastIndex, peers } = raft.status();
  const matches = peers.map(({ id, match }) => `${id}: ${match}`);
  return [term, votedFor, role, leader, isSticky, commit, lastIndex, ...matches].join();
}
