import { memberIds } from "../../raft/membership.ts";
import type { Entry, NodeId, Ready } from "../../raft/types.ts";
import {
  type Batch,
  BatchFormatError,
  decodeBatch,
  decodeSegment,
  type Segment,
} from "../../server/entries/batch.ts";
import { RAISE_NAME } from "../../server/cluster/state_versions.ts";
import type { RaftGroup } from "../../server/group.ts";
import { SEGMENTS_PER_ENTRY_MAX } from "../../server/writes/writes.ts";
import { isOutdated, SINCE, STATE_VERSION_PREVIOUS } from "../../state_versions.ts";
import { around, before, onReady } from "../hooks.ts";
import type { InvariantOptions } from "./options.ts";

/** What the invariants about a leader's proposals are checked against. */
export interface ProposalInvariantsOptions extends InvariantOptions {
  readonly group: RaftGroup;
  /** Called with the log time of each entry from version 2 of the state machine on. */
  readonly onTimestamp: (logTimeMs: number) => void;
  /** The timestamps of all nodes' entries, by `keyOf`. */
  readonly timestamps: Map<number, number>;
  /** The newest state machine version that a node has supported. */
  readonly newestVersionOf: (id: NodeId) => number;
}

/** Above any term of a run, so that `index * TERM_LIMIT + term` is a unique key. */
const TERM_LIMIT = 2 ** 22;
/** How much time may pass while a leader encodes an entry that it has timestamped. */
const ENCODING_MS_MAX = 500;
/** The node ID in a segment of the leader's internal commands. */
const INTERNAL_NODE = 0;

/**
 * Checks a leader's proposals. An entry carries the leader's time, and only commands that were
 * forwarded to the leader of its term. It must include each node's next commands in sequence, which
 * would otherwise wait forever. The proposer must learn the outcome: the entry is applied, or never
 * will be.
 */
export class ProposalInvariants {
  readonly #options: ProposalInvariantsOptions;
  /** The _segments_ (consecutive commands of one node) received for the leader of `#term`. */
  #received = new Set<string>();
  /** By node: the segment that must be in the next entry with other nodes' commands. */
  #dueSegments = new Map<NodeId, Segment>();
  #term = 0;
  /** Entries proposed on this node, by index and term, whose outcome is not known yet. */
  readonly #pendingProposals = new Set<number>();

  /** Observes what comes from other nodes, and what goes into the log. */
  constructor(options: ProposalInvariantsOptions) {
    this.#options = options;
    const { group } = options;
    const { raft, peers, writes } = group;
    before(writes, "receive", (from, term, segment) => {
      this.#enterTerm(raft.status().term);
      if (term === this.#term) this.#receive(from, decodeSegment(segment));
    });
    before(peers, "disconnected", (id) => this.#dueSegments.delete(id));
    around(raft, "propose", (propose, data, local, inMemory) => {
      this.#enterTerm(raft.status().term);
      const proposed = propose(data, local, inMemory);
      if (proposed.ok) this.#checkEntry(proposed, data);
      if (proposed.ok && local !== undefined) this.#pendingProposals.add(keyOf(proposed));
      return proposed;
    });
    onReady(raft, (ready) => this.#checkOutcomes(ready));
  }

  /** Each proposal up to the commit index must have been reported as committed or dropped. */
  #checkOutcomes({ committed, dropped, installSnapshot }: Ready): void {
    const end = installSnapshot?.index ?? committed.at(-1)?.index;
    for (const entry of dropped) this.#pendingProposals.delete(keyOf(entry));
    if (this.#pendingProposals.size === 0 || end === undefined) return;
    for (const entry of committed) {
      if (entry.local !== undefined) this.#pendingProposals.delete(keyOf(entry));
    }
    // A commit in memory can be lost, so it does not rule out another entry at its index.
    const settledIndex = Math.min(end, this.#options.group.raft.status().durableCommit);
    for (const key of this.#pendingProposals) {
      if (key >= (settledIndex + 1) * TERM_LIMIT) continue;
      this.#pendingProposals.delete(key);
      const index = Math.floor(key / TERM_LIMIT);
      const what = `node ${this.#options.id} does not learn the outcome of its entry ${index}`;
      this.#options.violate("a proposer learns the outcome", what);
    }
  }

  #enterTerm(term: number): void {
    if (term === this.#term) return;
    this.#term = term;
    this.#received = new Set();
    this.#dueSegments = new Map();
  }

  /** Records a forwarded segment. It is due if it continues the applied commands of its node. */
  #receive(from: NodeId, segment: Segment): void {
    this.#received.add(nameOf(segment));
    const { node, incarnation, firstSequence } = segment;
    // A wiped machine may resend what it sent under its former node ID.
    if (node !== from) return;
    if (!this.#options.group.leadership.isLeader || this.#dueSegments.has(node)) return;
    const { origins } = this.#options.group.ops.applied;
    const known = origins.find((origin) => origin.node === node);
    if (known !== undefined && known.incarnation > incarnation) return;
    const appliedSequence = known?.incarnation === incarnation ? known.sequence : 0;
    if (firstSequence <= appliedSequence + 1) this.#dueSegments.set(node, segment);
  }

  /** All members must support the version that the log is raised to. */
  #checkRaise(version: number): void {
    const { group, newestVersionOf, violate } = this.#options;
    for (const id of memberIds(group.raft.status().configuration)) {
      if (Math.max(newestVersionOf(id), STATE_VERSION_PREVIOUS) >= version) continue;
      violate(
        "the version is raised only if all members support it",
        `node ${id} does not know ${version}`,
      );
    }
  }

  /** Checks the format, version and time of a proposed entry, and then its segments. */
  #checkEntry(entry: Pick<Entry, "index" | "term">, data: Uint8Array): void {
    const { id, group, onTimestamp, timestamps, violate } = this.#options;
    let batch: Batch;
    try {
      batch = decodeBatch(data);
    } catch (error) {
      if (!(error instanceof BatchFormatError)) throw error;
      return violate("a leader proposes well-formed entries", `node ${id}: ${error.message}`);
    }
    const { timeMs, segments } = batch;
    const isRaise = segments[0]?.commands[0]?.argv[0] === RAISE_NAME;
    if (isOutdated(group.ops.applied) && !isRaise) {
      violate("a leader raises outdated data first", `node ${id} proposes another entry`);
    }
    if (group.ops.applied.version >= SINCE.elapsedLogTime) {
      timestamps.set(keyOf(entry), timeMs);
      if (timeMs >= this.#inheritedTimeMs(entry)) onTimestamp(timeMs);
      // Reads use the leader's clock, so they would see keys expire before writes do.
      const behindMs = group.time.nowMs() - timeMs;
      if (behindMs > ENCODING_MS_MAX) {
        violate("an entry carries the leader's time", `node ${id}: ${behindMs} ms behind`);
      }
    }
    for (const { argv } of segments.flatMap(({ commands }) => commands)) {
      if (argv[0] === RAISE_NAME) this.#checkRaise(Number(argv[1]));
    }
    this.#checkSegments(segments);
  }

  /**
   * The latest timestamp of the earlier leaders' entries that a new leader has yet to apply. Log
   * time never goes back, so an earlier timestamp has no effect. It may have missed a later guess.
   */
  #inheritedTimeMs({ index, term }: Pick<Entry, "index" | "term">): number {
    const { group: { ops: { applied } }, termAt, timestamps } = this.#options;
    let latestMs = 0;
    for (let at = applied.index + 1; at < index && applied.term !== term; at++) {
      const key = keyOf({ index: at, term: termAt(at) ?? term });
      latestMs = Math.max(latestMs, timestamps.get(key) ?? 0);
    }
    return latestMs;
  }

  /** An entry has only segments that were received in this term, and all that are due. */
  #checkSegments(segments: readonly Segment[]): void {
    const { id, violate } = this.#options;
    for (const segment of segments) {
      const isForwarded = segment.node !== id && segment.node !== INTERNAL_NODE;
      if (!isForwarded || this.#received.has(nameOf(segment))) continue;
      const what = `node ${id} takes ${nameOf(segment)}, which it did not receive in ${this.#term}`;
      violate("commands are for the leader of the term", what);
    }
    // Entries without commands, or with internal ones, are proposed separately.
    if (segments.every(({ node }) => node === INTERNAL_NODE)) return;
    for (const [node, due] of this.#dueSegments) {
      if (segments.some((each) => nameOf(each) === nameOf(due))) this.#dueSegments.delete(node);
    }
    // Segments that do not fit into a full entry come with the next one.
    if (segments.length >= SEGMENTS_PER_ENTRY_MAX) return;
    for (const due of this.#dueSegments.values()) {
      violate("a leader appends a node's next commands", `node ${id} leaves out ${nameOf(due)}`);
    }
    this.#dueSegments = new Map();
  }
}

function keyOf({ index, term }: Pick<Entry, "index" | "term">): number {
  return index * TERM_LIMIT + term;
}

function nameOf({ node, incarnation, firstSequence, commands }: Segment): string {
  return `${node}/${incarnation}: ${firstSequence}+${commands.length}`;
}
