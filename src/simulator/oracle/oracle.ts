import { decodeConfiguration, isReplica, memberIds } from "../../raft/membership.ts";
import {
  type Configuration,
  type Entry,
  type HardState,
  type Message,
  type NodeId,
  type RaftStatus,
  type SnapshotMeta,
} from "../../raft/types.ts";
import { isVoter } from "../../raft/quorum.ts";
import { MetadataOracle } from "./metadata.ts";
import { configurationText, Invariants } from "../invariants/raft_invariants.ts";
import { FreeOracle } from "./free_databases.ts";
import type { Reference } from "./reference.ts";
import { decodeConfigurationText, entryChecksum, ShadowLog } from "../invariants/shadow_log.ts";
import { electionProblem, hardStateProblem } from "../invariants/votes.ts";
import { type Timeline, Timelines } from "./timelines.ts";
import { MemoryOracle } from "./memory.ts";
import { brokenPremise, type Violation } from "../violation.ts";
import { getOrCreate } from "./maps.ts";

interface CommittedEntry {
  readonly term: number;
  readonly sum: number;
  /** The term in which it was committed: the leaders of later terms have it. */
  readonly committedInTerm: number;
}

/** The highest values that one node has reached. None may decrease. */
interface HighWaterMarks {
  term: number;
  commit: number;
  applied: number;
}

/** Above any term of a run, so that `index * TERM_LIMIT + term` is a unique key. */
const TERM_LIMIT = 2 ** 22;
/** How many entries a learner may be behind when it becomes a voter. */
const LAG_MAX = 70;

/**
 * An outside observer of the cluster. It keeps a copy of each node's durable log (`ShadowLog`) and
 * the committed entries, and checks every log write, message and status against them and against
 * Raft's safety properties. Only the first violation is kept.
 *
 * Some faults legitimately lose committed entries: crashes with `memory` writes, and restarts from
 * older directories. After such a _loss_ (`hasLost`), the committed history may branch into several
 * _timelines_, and Raft's safety properties are no longer checked.
 */
export class Oracle {
  violation: Violation | undefined;
  readonly timelines = new Timelines((invariant, detail) => this.violate(invariant, detail));
  #checkedTimeline: Timeline | undefined;
  readonly metadata = new MetadataOracle(
    this.reference,
    (invariant, detail) => this.violate(invariant, detail),
  );
  readonly free = new FreeOracle((invariant, detail) => this.violate(invariant, detail));
  readonly memory = new MemoryOracle();
  readonly committed: CommittedEntry[] = [];
  /**
   * Whether a leader is missing entries that may be committed, or a majority was rolled back.
   * Raft's proof then no longer applies. Replies and data are still checked against the timeline of
   * their node: see `withTimeline`.
   */
  hasLost = false;
  /** By index: the memory that the first node to apply an entry has counted for it. */
  readonly countedBytes: number[] = [];
  /** The members in effect at the last committed entry. */
  configuration: Configuration | undefined;
  /** The index of the entry with `configuration`. */
  #membersIndex = 0;
  /** The last entry that was committed in memory. Nodes apply all up to it without their disks. */
  #lastInMemory = 0;
  readonly counts = { elections: 0, changes: 0, snapshots: 0, purges: 0, commitsInMemory: 0 };
  readonly shadows = new Map<NodeId, ShadowLog>();
  /** The effect of each write in progress, which may or may not survive a crash. */
  readonly #pendingWrites = new Map<NodeId, (shadow: ShadowLog) => void>();
  /** By index and a leader's term: the term of the entry that this leader has sent for the index. */
  readonly #sentTerms = new Map<number, number>();
  readonly #leaders = new Map<number, NodeId>();
  /** By index and term: each entry in any log, with its checksum and its predecessor's term. */
  readonly #seenEntries = new Map<number, { sum: number; termBefore: number; entry: Entry }>();
  readonly #highWaterMarks = new Map<NodeId, HighWaterMarks>();
  /** The address of each node that was ever a member. */
  readonly #addressOf = new Map<NodeId, string>();
  /** By node: the indexes of the last few configuration entries in its log. */
  readonly #configurationIndexes = new Map<NodeId, number[]>();
  readonly #invariants = new Invariants({
    shadow: (id) => this.shadow(id),
    leaderOf: (term) => this.#leaders.get(term),
    commit: () => this.commit,
    termAt: (index) => this.committed[index - 1]?.term,
    isReplica: (id) => this.configuration !== undefined && isReplica(this.configuration, id),
  });

  /** Records a violation. After a loss, it is ignored outside of `withTimeline`. */
  violate(invariant: string, detail: string): void {
    if (!this.hasLost || this.#checkedTimeline !== undefined) {
      this.violateAfterLoss(invariant, detail);
    }
  }

  /** Ends the run as void, unless it has a violation already. */
  voidRun(premise: string, detail: string): void {
    this.violation ??= brokenPremise(premise, detail);
  }

  /** Runs checks against one timeline. Their violations count after a loss, too. */
  withTimeline<T>(timeline: Timeline, check: () => T): T {
    const outer = this.#checkedTimeline;
    this.#checkedTimeline = timeline;
    try {
      return check();
    } finally {
      this.#checkedTimeline = outer;
    }
  }

  /** The timeline of the running checks, or else the latest. */
  get timeline(): Timeline {
    return this.#checkedTimeline ?? this.timelines.latest;
  }

  /** The interpreter of the current timeline, which gives the expected data and replies. */
  get reference(): Reference {
    return this.timeline.reference;
  }

  /** The index of the last committed entry that is on the disks of a majority. */
  get durable(): number {
    return this.timeline.durable;
  }

  /** As `violate`, for an invariant that a loss of writes does not excuse. */
  violateAfterLoss(invariant: string, detail: string): void {
    this.violation ??= { invariant, detail };
  }

  /**
   * Checks an effect that survives a crash or is visible outside the voters, such as a flush or a
   * backup. The effect reflects the entries up to `index`, which must all be on the disks of a
   * majority (protocol.md, C6).
   */
  checkLastingEffect(what: string, index: number): void {
    if (index <= this.durable) return;
    const detail = `${what} is at ${index}, and disks have committed ${this.durable}`;
    this.violate("nothing lasting is ahead of a majority's disks", detail);
  }

  /** A leader with this status has appended an entry of `memory` durability. */
  onProposedInMemory({ id, lastTerm, configuration }: RaftStatus, entry: Entry): void {
    this.#checkEntry(id, lastTerm, entry);
    this.memory.onProposed(id, entry, configuration.voters);
  }

  /** Call when a node's process has ended. Returns how many entries it has lost. */
  onCrash(id: NodeId): number {
    return this.memory.onCrash(id, this.shadow(id), this.durable);
  }

  /**
   * Checks a node that has just won an election with the loss mark, by which a leader declares that
   * it may be missing `memory` writes. `hasWaited`: it has been without a leader for as long as a
   * majority must wait for the other voters (protocol.md, V5).
   */
  onElectedWithLossMark({ id, configuration }: RaftStatus, hasWaited: boolean): void {
    const missing = this.memory.missingFrom(this.shadow(id), this.durable);
    for (const { index, term } of missing) {
      // After the wait, a leader may give up even entries that an absent voter has.
      if (hasWaited) break;
      const holder = configuration.voters.find((voter) =>
        this.shadow(voter).termAt(index) === term ||
        this.memory.entryAt(voter, index)?.term === term
      );
      if (holder === undefined || this.committed[index - 1]?.term !== term) continue;
      const what = `node ${id} leads without entry ${index}, which node ${holder} has`;
      this.violate("one voter that has the writes saves them", what);
    }
    this.hasLost ||= missing.length > 0;
  }

  get commit(): number {
    return this.timeline.entries.length;
  }

  /** The number of terms that have had a leader. */
  get leaderCount(): number {
    return this.#leaders.size;
  }

  shadow(id: NodeId): ShadowLog {
    return getOrCreate(this.shadows, id, () => new ShadowLog());
  }

  // --- what a node's log store does ------------------------------------------------------------

  /** A write of the log begins. */
  beforeAppend(id: NodeId, entries: readonly Entry[], hardState: HardState | undefined): void {
    this.#pendingWrites.set(id, (shadow) => shadow.append(entries, hardState));
    // Checked before the write: a crash during it may leave the entries on the disk.
    const shadow = this.shadow(id);
    this.checkLastingEffect(`the commit index that node ${id} stores`, hardState?.commit ?? 0);
    const voteProblem = hardStateProblem(shadow, hardState);
    if (voteProblem !== undefined) this.violate("one vote a term", `node ${id}: ${voteProblem}`);
    for (const [i, entry] of entries.entries()) {
      const termBefore = i === 0 ? shadow.termAt(entry.index - 1) : entries[i - 1].term;
      this.#checkEntry(id, termBefore ?? 0, entry);
    }
  }

  /** A write of the log has been synced. */
  afterAppend(id: NodeId, entries: readonly Entry[], hardState: HardState | undefined): void {
    const shadow = this.shadow(id);
    for (const entry of entries) {
      const { index, term } = entry;
      if (index <= this.committed.length && this.committed[index - 1].term !== term) {
        if (shadow.termAt(index) === this.committed[index - 1].term) {
          this.violate("committed never changes", `node ${id} replaces entry ${index}`);
        }
      }
    }
    shadow.append(entries, hardState);
    this.#pendingWrites.delete(id);
    if (entries.length > 0) this.#recordConfigurations(id, entries);
  }

  /** Begins a change of the log's start: `compact` or `reset`. */
  beforeLogStartChange(id: NodeId, change: (shadow: ShadowLog) => void): void {
    this.#pendingWrites.set(id, change);
  }

  afterLogStartChange(id: NodeId, change: (shadow: ShadowLog) => void): void {
    change(this.shadow(id));
    this.#pendingWrites.delete(id);
  }

  /** The number of disks that hold a committed entry, not counting the disk of `except`. */
  countHolders(index: number, except: NodeId): number {
    const term = this.timeline.entries[index - 1]?.term;
    const others = [...this.shadows].filter(([id]) => id !== except).map(([, shadow]) => shadow);
    return others.filter((each) => each.snapshotIndex > index || each.termAt(index) === term)
      .length;
  }

  /** Checks a log as found at a start. A write that the crash interrupted may be in it or not. */
  onLogOpened(id: NodeId, log: ShadowLog, repairedBy?: SnapshotMeta): void {
    const shadow = this.shadow(id);
    const pending = this.#pendingWrites.get(id);
    this.#pendingWrites.delete(id);
    shadow.learnMembers(log);
    if (isSame(shadow, log)) return;
    for (const change of [undefined, pending]) {
      const after = shadow.copy();
      change?.(after);
      // A repair may drop only entries that its snapshot has, or that conflict with it.
      if (repairedBy !== undefined && repairedBy.index > after.snapshotIndex) {
        if (after.termAt(repairedBy.index) === repairedBy.term) after.compact(repairedBy);
        else after.reset(repairedBy);
      }
      if (!isSame(after, log)) continue;
      this.shadows.set(id, after);
      return;
    }
    this.violate("durable means durable", `node ${id} confirmed ${shadow}, and has ${log}`);
    this.shadows.set(id, log);
  }

  /** Log matching: entries with the same index and term have the same data and predecessor. */
  #checkEntry(id: NodeId, termBefore: number, entry: Entry): void {
    // A majority that has started from older directories may use a term again.
    if (this.hasLost && !this.timelines.areDisksIntact) return;
    const { index, term } = entry;
    const sum = entryChecksum(entry);
    const key = index * TERM_LIMIT + term;
    const known = this.#seenEntries.get(key);
    if (known === undefined) {
      this.#seenEntries.set(key, { sum, termBefore, entry });
    } else if (known.sum !== sum || known.termBefore !== termBefore) {
      this.violate("log matching", `node ${id} has another entry ${index} of term ${term}`);
    }
  }

  #recordConfigurations(id: NodeId, entries: readonly Entry[]): void {
    const kept = (this.#configurationIndexes.get(id) ?? []).filter((at) => at < entries[0].index);
    for (const { index, kind } of entries) if (kind === "configuration") kept.push(index);
    this.#configurationIndexes.set(id, kept.slice(-8));
    if (this.hasLost) return;
    const { configurationIndex } = this.shadow(id);
    if (configurationIndex > Math.max(this.commit, entries[0].index - 1)) {
      this.#checkUncommitted(id);
    }
  }

  /** Uncommitted configurations can elect leaders too, so their quorums must intersect. */
  #checkUncommitted(id: NodeId): void {
    const { commit } = this;
    const added = this.shadow(id);
    const members = decodeConfigurationText(added.configuration!);
    for (const [other, shadow] of this.shadows) {
      if (shadow.configurationIndex <= commit) continue;
      if (shadow.configuration === added.configuration) continue;
      // A node that is missing committed entries cannot be elected.
      if (commit > 0 && shadow.termAt(commit) !== this.committed[commit - 1].term) continue;
      if (quorumsMeet(members, decodeConfigurationText(shadow.configuration!))) continue;
      const what =
        `entry ${added.configurationIndex} of node ${id}, ${shadow.configurationIndex} of ${other}`;
      this.violate("uncommitted quorums meet", what);
    }
  }

  // --- what a node says ------------------------------------------------------------------------

  checkMessages(messages: readonly Message[]): void {
    if (this.hasLost) return;
    for (const message of messages) {
      if (message.type === "append") this.#recordSent(message);
      const broken = this.#invariants.checkMessage(message);
      if (broken !== undefined) this.violate(broken.invariant, broken.detail);
      const problem = this.#unpersistedClaim(message);
      if (problem === undefined) continue;
      const { from, to, type, term } = message;
      const what = `node ${from} sends ${to} ${type} of term ${term}: ${problem}`;
      this.violate("no message reveals what is not persisted", what);
    }
  }

  #recordSent({ term, prevIndex, prevTerm, entries }: Extract<Message, { type: "append" }>): void {
    this.#sentTerms.set(prevIndex * TERM_LIMIT + term, prevTerm);
    for (const entry of entries) this.#sentTerms.set(entry.index * TERM_LIMIT + term, entry.term);
  }

  /** Describes what a message claims that its sender has not persisted; undefined if nothing. */
  #unpersistedClaim(message: Message): string | undefined {
    const shadow = this.shadow(message.from);
    const { term, votedFor } = shadow;
    if (message.type === "vote_response" && !message.preVote) {
      if (term < message.term) return `durable is term ${term}`;
      const isGranted = message.granted && term === message.term;
      return isGranted && votedFor !== message.to ? `durable is a vote for ${votedFor}` : undefined;
    }
    if (message.type === "vote" && !message.preVote) {
      const hasOwnVote = term > message.term ||
        (term === message.term && votedFor === message.from);
      return hasOwnVote ? undefined : `durable is term ${term}, vote ${votedFor}`;
    }
    if (["append_response", "heartbeat_response", "receipt"].includes(message.type)) {
      if (term < message.term) return `durable is term ${term}`;
    }
    if (message.type === "install_snapshot_response" && shadow.lastIndex < message.index) {
      return `durable is up to ${shadow.lastIndex}`;
    }
    if (message.type === "append_response" && message.success) {
      return this.#unpersistedEntry(shadow, message.index, message.term);
    }
    return undefined;
  }

  /**
   * An acknowledgement claims that the leader's entry at `index` has been on the sender's disk. A
   * later leader may have replaced it since, which is the same as a delay in the network.
   */
  #unpersistedEntry(shadow: ShadowLog, index: number, leaderTerm: number): string | undefined {
    if (index === 0) return undefined;
    const committedTerm = this.committed[index - 1]?.term;
    // A follower may answer with its commit index, even if this leader has not sent that entry.
    const term = this.#sentTerms.get(index * TERM_LIMIT + leaderTerm) ?? committedTerm;
    if (term === undefined) return `entry ${index} was neither sent nor committed`;
    const isInSnapshot = index <= shadow.snapshotIndex && term === committedTerm;
    if (isInSnapshot || shadow.hasEverHeld(index, term)) return undefined;
    return `entry ${index} of term ${term} has never been on its disk, which has ${shadow}`;
  }

  // --- where a node stands ---------------------------------------------------------------------

  /** Whether a node has been a leader in any term. */
  hasLed(id: NodeId): boolean {
    return [...this.#leaders.values()].includes(id);
  }

  /** Checks the status of a node after something happened on it. */
  checkStatus(status: RaftStatus): void {
    const { id, term, commit, applied, lastIndex } = status;
    if (this.hasLost) return this.#followMembers(status);
    const zeros = () => ({ term: 0, commit: 0, applied: 0 });
    const reached = getOrCreate(this.#highWaterMarks, id, zeros);
    if (term < reached.term || commit < reached.commit || applied < reached.applied) {
      const previous = `${reached.term}/${reached.commit}/${reached.applied}`;
      this.violate("nothing goes back", `node ${id}: ${previous} -> ${term}/${commit}/${applied}`);
    }
    if (applied > commit || commit > lastIndex) {
      this.violate("applied <= commit <= last", `node ${id}: ${applied}, ${commit}, ${lastIndex}`);
    }
    if (status.role === "leader") this.#checkLeader(status);
    while (this.durable < status.durableCommit) this.#commitOnDisks(status);
    while (this.committed.length < commit) this.#commitInMemory(status);
    if (applied > reached.applied) this.#checkApplied(status, reached.applied);
    const broken = this.#invariants.checkStatus(status);
    if (broken !== undefined) this.violate(broken.invariant, broken.detail);
    reached.term = term;
    reached.commit = commit;
    reached.applied = applied;
  }

  /** After a loss, the members are taken from the nodes, without any check. */
  #followMembers({ configuration, configurationIndex, durableCommit }: RaftStatus): void {
    if (configurationIndex > durableCommit || configurationIndex <= this.#membersIndex) return;
    this.configuration = configuration;
    this.#membersIndex = configurationIndex;
  }

  /** A node's process ended: what it had only in memory may be lost. */
  onRestart(id: NodeId, applied: number, commit: number): void {
    const reached = this.#highWaterMarks.get(id);
    if (reached === undefined) return;
    reached.applied = applied;
    reached.commit = commit;
    reached.term = this.shadow(id).term;
  }

  /** A leader must be a voter, change the members one step at a time, and be alone in its term. */
  #checkLeader(status: RaftStatus): void {
    const { id, term, commit, configuration } = status;
    const isRemoved = !isVoter(configuration, id) && commit >= this.#membersIndex &&
      this.configuration !== undefined &&
      configurationText(configuration) === configurationText(this.configuration);
    if (isRemoved) {
      this.violate("a removed node does not lead", `node ${id}, term ${term}, commit ${commit}`);
    }
    const uncommitted = this.#configurationIndexes.get(id)?.filter((index) => index > commit) ?? [];
    // The leader may have inherited two changes, but must not have added the second.
    if (uncommitted.length > 1 && this.shadow(id).termAt(uncommitted.at(-1)!) === term) {
      const [first, second] = uncommitted;
      this.violate("one change at a time", `node ${id} has both ${first} and ${second}`);
    }
    const leader = this.#leaders.get(term);
    if (leader === undefined) this.#checkNewLeader(status);
    else if (leader !== id) {
      this.violate("election safety", `nodes ${leader} and ${id} lead term ${term}`);
    }
  }

  /** The first leader of a term must have the votes of a quorum, and all committed entries. */
  #checkNewLeader(status: RaftStatus): void {
    const { id, term } = status;
    this.#leaders.set(term, id);
    this.counts.elections++;
    const problem = electionProblem(status, (voter) => this.shadow(voter));
    if (problem !== undefined) this.violate("a quorum votes for a leader", problem);
    const shadow = this.shadow(id);
    for (let index = shadow.snapshotIndex + 1; index <= this.commit; index++) {
      const known = this.committed[index - 1];
      // Skip entries that were committed in this term or a later one: a node may win an old term
      // late, and then has no followers.
      if (known.committedInTerm >= term || shadow.termAt(index) === known.term) continue;
      const what = `node ${id} leads term ${term} without entry ${index}`;
      this.violate("leader completeness", what);
      return;
    }
  }

  /** Applied entries must be the same on all nodes, and synced there unless committed in memory. */
  #checkApplied({ id, applied }: RaftStatus, from: number): void {
    const shadow = this.shadow(id);
    for (let index = Math.max(from, shadow.snapshotIndex) + 1; index <= applied; index++) {
      const known = this.committed[index - 1];
      if (known?.term === shadow.termAt(index) && known?.sum === shadow.checksumAt(index)) continue;
      if (index <= this.#lastInMemory && !this.memory.hasOtherTerm(id, index, known.term)) continue;
      this.violate("state machine safety", `node ${id} applies another entry ${index}`);
      return;
    }
  }

  /** Records the next entry that is committed on disks. A quorum's disks must have it. */
  #commitOnDisks(status: RaftStatus): void {
    const index = ++this.timeline.durable;
    if (index <= this.committed.length) {
      return this.#checkQuorum(status, index, this.committed[index - 1].term);
    }
    const term = this.#termOf(status, index);
    const known = term === undefined ? undefined : this.#seenEntries.get(index * TERM_LIMIT + term);
    if (term === undefined || known === undefined) {
      // The entry is on no disk, so nobody can have committed it.
      const what = `entry ${index} is on no disk: ${this.#describeLogs()}`;
      this.violate("committed means durable on a quorum", what);
      this.committed.push({ term: 0, sum: 0, committedInTerm: status.term });
      return;
    }
    const { entry, sum } = known;
    this.configuration ??= status.configuration;
    this.committed.push({ term, sum, committedInTerm: status.term });
    this.#checkQuorum(status, index, term);
    if (entry.kind === "configuration") this.#changeMembers(entry);
    this.timeline.append(entry);
  }

  /** Records the next entry that is committed in memory. All voters must have received it. */
  #commitInMemory(status: RaftStatus): void {
    const index = this.committed.length + 1;
    const entry = this.memory.entryAt(status.id, index);
    const problem = this.memory.earlyCommitProblem(status, index);
    if (problem !== undefined) {
      const what = `node ${status.id} commits entry ${index}, although ${problem}`;
      this.violate("committed in memory means received by all voters", what);
    }
    const sum = entry ? entryChecksum(entry) : 0;
    this.committed.push({ term: entry?.term ?? 0, sum, committedInTerm: status.term });
    this.counts.commitsInMemory++;
    this.#lastInMemory = index;
    if (entry !== undefined) this.timeline.append(entry);
  }

  /** The term of a committed entry: by the node's own disk, or else by the most voters' disks. */
  #termOf({ id, persistedIndex, configuration }: RaftStatus, index: number): number | undefined {
    if (index <= persistedIndex) return this.shadow(id).termAt(index);
    const terms = new Map<number, number>();
    for (const voter of configuration.voters) {
      const term = this.shadow(voter).termAt(index);
      if (term !== undefined) terms.set(term, (terms.get(term) ?? 0) + 1);
    }
    return [...terms].sort((a, b) => b[1] - a[1] || b[0] - a[0])[0]?.[0];
  }

  #checkQuorum({ id, configuration }: RaftStatus, index: number, term: number): void {
    const has = (node: NodeId) => this.shadow(node).termAt(index) === term;
    for (const voters of [configuration.voters, configuration.votersOutgoing]) {
      const count = voters.filter(has).length;
      if (voters.length === 0 || count > voters.length / 2) continue;
      const what = `node ${id} commits entry ${index}, durable on ${count} of ${voters.length}` +
        ` with term ${term}: ${this.#describeLogs()}`;
      this.violate("committed means durable on a quorum", what);
    }
  }

  #describeLogs(): string {
    return [...this.shadows].map(([id, shadow]) => `${id}: ${shadow}`).join(", ");
  }

  /** Checks a committed configuration against the previous one, and puts it into effect. */
  #changeMembers({ index, data }: Entry): void {
    const next = decodeConfiguration(data);
    const before = this.configuration!;
    for (const id of memberIds(before)) this.#addressOf.set(id, before.addresses[id]);
    const reusedId = memberIds(next).find((id) =>
      this.#addressOf.has(id) && !isSameMachine(before.addresses[id], next.addresses[id])
    );
    if (reusedId !== undefined) {
      const what = `entry ${index} gives ${reusedId} to ${next.addresses[reusedId]}, once it was ` +
        `that of ${this.#addressOf.get(reusedId)}`;
      this.violate("an id is given once", what);
    }
    const promoted = next.voters.find((id) => isReplica(before, id));
    if (promoted !== undefined) {
      this.violate("a replica never votes", `node ${promoted} does from entry ${index} on`);
    }
    const [wasJoint, isJoint] = [before.votersOutgoing.length > 0, next.votersOutgoing.length > 0];
    if (wasJoint && (isJoint || next.voters.join() !== before.voters.join())) {
      const what = `entry ${index} has voters ${next.voters}, not ${before.voters}`;
      this.violate("joint consensus leads to the new voters", what);
    }
    this.configuration = next;
    this.#membersIndex = index;
    this.counts.changes++;
    if (quorumsMeet(before, next)) return;
    this.violate("adjacent quorums meet", `entry ${index}`);
  }

  /** A node has applied an entry, and its state has this digest now. */
  checkDigest(id: NodeId, index: number, digest: number): void {
    const { digests } = this.timeline;
    digests[index] ??= digest;
    if (digests[index] !== digest) {
      this.violate("state machine safety", `node ${id} has another state at ${index}`);
    }
  }

  /** A machine takes an id as its own: the cluster must have admitted it. */
  onJoined(id: NodeId): void {
    if (this.configuration?.addresses[id] !== undefined || this.#addressOf.has(id)) return;
    this.violate("a joined node is a member", `node ${id} is in no committed configuration`);
  }

  /** A learner becomes a voter, by the entry at this index. */
  onPromoted(id: NodeId, index: number): void {
    const { lastIndex } = this.shadow(id);
    if (lastIndex >= index - LAG_MAX) return;
    const what = `node ${id} has entries up to ${lastIndex}, and votes from ${index} on`;
    this.violate("a promoted learner has caught up", what);
  }

  /** Checks a compaction up to `index`. `durable`: the index that state.db certainly holds. */
  onPurged(id: NodeId, index: number, durable: number, applied: number): void {
    this.counts.purges++;
    if (index <= durable && durable <= applied) return;
    const what = `node ${id} purges up to ${index}, durable ${durable}, applied ${applied}`;
    this.violate("purged <= durable applied <= applied", what);
  }
}

/** Whether each majority of one configuration shares a node with each majority of the other. */
function quorumsMeet(a: Configuration, b: Configuration): boolean {
  const all = [...new Set([...a.voters, ...a.votersOutgoing, ...b.voters, ...b.votersOutgoing])];
  // The search below is exponential in the number of voters.
  if (all.length > 14) return true;
  // A `set` is a bit mask over `all`.
  const isQuorum = (configuration: Configuration, set: number): boolean =>
    [configuration.voters, configuration.votersOutgoing].every((voters) =>
      voters.length === 0 ||
      voters.filter((id) => (set >> all.indexOf(id)) & 1).length > voters.length / 2
    );
  // Look for disjoint quorums: a set that is a quorum of `a`, whose complement is a quorum of `b`.
  for (let set = 0; set < 2 ** all.length; set++) {
    if (isQuorum(a, set) && isQuorum(b, 2 ** all.length - 1 - set)) return false;
  }
  return true;
}

function isSame(a: ShadowLog, b: ShadowLog): boolean {
  if (a.snapshotIndex !== b.snapshotIndex || a.lastIndex !== b.lastIndex) return false;
  if (a.term !== b.term || a.votedFor !== b.votedFor) return false;
  for (let index = a.snapshotIndex + 1; index <= a.lastIndex; index++) {
    if (a.termAt(index) !== b.termAt(index)) return false;
    if (a.checksumAt(index) !== b.checksumAt(index)) return false;
  }
  return true;
}

/** Whether an id may move from one address to another: only with its machine, to another port. */
function isSameMachine(before: string | undefined, after: string): boolean {
  // An address is cleared when another node claims it.
  if (before === "" || after === "") return true;
  return before?.split(":")[0] === after.split(":")[0];
}
