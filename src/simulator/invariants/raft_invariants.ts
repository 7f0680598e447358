import { encodeConfiguration } from "../../raft/membership.ts";
import type { Configuration, Message, NodeId, RaftStatus } from "../../raft/types.ts";
import type { ShadowLog } from "./shadow_log.ts";
import type { Violation } from "../violation.ts";

/** What the invariants are checked against. */
export interface ClusterView {
  readonly shadow: (id: NodeId) => ShadowLog;
  /** The leader of a term, as far as observed. */
  readonly leaderOf: (term: number) => NodeId | undefined;
  /** The last index that any node has committed. */
  readonly commit: () => number;
  readonly termAt: (index: number) => number | undefined;
  /** According to the last committed configuration. */
  readonly isReplica: (id: NodeId) => boolean;
}

const LEADER_MESSAGES: ReadonlySet<Message["type"]> = new Set([
  "append",
  "heartbeat",
  "install_snapshot",
  "timeout_now",
]);

const ACK_INVARIANT = "no more is acknowledged than was sent";

/** The last index that a leader has sent to a follower in a term. */
interface LastSent {
  term: number;
  index: number;
}

/**
 * Checks each step of Raft's safety proof where it happens. A broken step violates safety only in a
 * rare combination of events, so these checks find a bug much sooner.
 */
export class Invariants {
  readonly #cluster: ClusterView;
  /** "leader/follower": how far that leader has sent its log, in its latest term. */
  readonly #lastSent = new Map<string, LastSent>();
  readonly #leaderCommits = new Map<NodeId, { term: number; commit: number }>();

  constructor(cluster: ClusterView) {
    this.#cluster = cluster;
  }

  /** Checks a message that a node is about to send. */
  checkMessage(message: Message): Violation | undefined {
    const { type, from, to, term } = message;
    const describe = () => `node ${from} to ${to}, ${type} of term ${term}`;
    const violation = (invariant: string, problem: string | undefined) =>
      problem === undefined ? undefined : { invariant, detail: `${describe()}: ${problem}` };

    if (type === "append") this.#recordSent(from, to, message);
    if (LEADER_MESSAGES.has(type) && this.#cluster.leaderOf(term) !== from) {
      return { invariant: "only a leader sends a leader's messages", detail: describe() };
    }
    if ((type === "vote" || type === "vote_response") && this.#cluster.isReplica(from)) {
      return { invariant: "a replica never votes", detail: describe() };
    }
    if (type === "vote_response" && message.granted && !message.preVote) {
      return violation("votes go to complete logs", this.#voteProblem(from, to, term));
    }
    if (type === "append_response" && message.success) {
      return violation(ACK_INVARIANT, this.#ackProblem(from, to, message));
    }
    if (type === "install_snapshot_response" && message.index > this.#cluster.commit()) {
      return violation(ACK_INVARIANT, `index ${message.index} is not committed`);
    }
    return undefined;
  }

  #recordSent(
    from: NodeId,
    to: NodeId,
    { term, prevIndex, entries }: Extract<Message, { type: "append" }>,
  ): void {
    const index = prevIndex + entries.length;
    const sent = this.#lastSent.get(`${from}/${to}`);
    if (sent?.term === term) sent.index = Math.max(sent.index, index);
    else this.#lastSent.set(`${from}/${to}`, { term, index });
  }

  /** Section 5.4.1: a voter's log is not later than the log of its candidate. */
  #voteProblem(voter: NodeId, candidate: NodeId, term: number): string | undefined {
    const own = this.#cluster.shadow(voter);
    const theirs = this.#cluster.shadow(candidate);
    // After the election the logs move on, and nodes that have left the term may truncate theirs.
    if (this.#cluster.leaderOf(term) !== undefined) return undefined;
    if (own.term !== term || theirs.term !== term) return undefined;
    return own.isLaterThan(theirs) ? `${own} votes for ${theirs}` : undefined;
  }

  #ackProblem(
    from: NodeId,
    to: NodeId,
    { term, index }: Extract<Message, { type: "append_response" }>,
  ): string | undefined {
    const sent = this.#lastSent.get(`${to}/${from}`);
    if (sent?.term !== term || index <= Math.max(sent.index, this.#cluster.commit())) {
      return undefined;
    }
    return `it acknowledges ${index}, and was sent up to ${sent.index}`;
  }

  /** A completed write counts only for its own entries, not for others at their indexes. */
  #durabilityProblem(status: RaftStatus, shadow: ShadowLog): string | undefined {
    const { id, persistedIndex, lastIndex, lastTerm, commit } = status;
    // All of it is committed, perhaps by a snapshot that is not installed yet.
    if (persistedIndex <= commit) return undefined;
    const term = shadow.termAt(persistedIndex);
    const isOnDisk = term !== undefined && (persistedIndex < lastIndex || term === lastTerm);
    return isOnDisk ? undefined : `node ${id} counts ${persistedIndex} of ${lastTerm}: ${shadow}`;
  }

  /** Checks a node's commit index, persisted index and members against its disk. */
  checkStatus(status: RaftStatus): Violation | undefined {
    const { id, role, term, commit, lastIndex, lastTerm, configuration } = status;
    const previous = this.#leaderCommits.get(id);
    if (role !== "leader") this.#leaderCommits.delete(id);
    else this.#leaderCommits.set(id, { term, commit });
    if (role === "leader" && previous?.term === term && commit > previous.commit) {
      const committedTerm = this.#cluster.termAt(commit);
      if (committedTerm !== undefined && committedTerm !== term) {
        const what = `node ${id} leads ${term}, and counts copies of ${commit} of ${committedTerm}`;
        return { invariant: "a leader counts copies of its own term only", detail: what };
      }
    }
    const shadow = this.#cluster.shadow(id);
    const problem = this.#durabilityProblem(status, shadow);
    if (problem !== undefined) {
      return { invariant: "what counts as durable is on the disk", detail: problem };
    }
    if (shadow.lastIndex !== lastIndex || shadow.termAt(lastIndex) !== lastTerm) return undefined;
    const expected = shadow.configuration;
    if (expected === undefined || expected === configurationText(configuration)) return undefined;
    return {
      invariant: "the latest members in the log are in effect",
      detail: `node ${id} at ${lastIndex}`,
    };
  }
}

const configurationTexts = new WeakMap<Configuration, string>();

/** Returns equal texts for equal configurations. */
export function configurationText(configuration: Configuration): string {
  let text = configurationTexts.get(configuration);
  if (text === undefined) {
    text = String.fromCharCode(...encodeConfiguration(configuration));
    configurationTexts.set(configuration, text);
  }
  return text;
}
