import { type Bytes, toBuffer } from "../../base/bytes.ts";
import { DEFAULT_TENANT, type TenantId } from "../../storage/databases.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Prng } from "../../base/prng.ts";
import {
  BACKGROUND_CHECK_MS,
  BATCH_BYTES_MAX,
  PIECE_BYTES,
  REQUEST_TIMEOUT_MS,
  UNCOMMITTED_BYTES_MAX,
} from "../../constants.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { isOutdated } from "../../state_versions.ts";
import type { Identity } from "../../storage/log/types.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { Leadership } from "../cluster/role.ts";
import {
  type Batch,
  type BatchCommand,
  BatchFormatError,
  decodeSegment,
  encodeBatch,
  encodeSegment,
  type EntrySegment,
  type Segment,
  segmentBytes,
} from "../entries/batch.ts";
import { NO_LEADER_IN_TIME, OUTCOME_UNKNOWN, OVERLOADED } from "../errors.ts";
import type { LogClock } from "../cluster/log_clock.ts";
import { type RaftDriver, SMALL_ENTRY_BYTES } from "../cluster/raft_driver.ts";
import { LargeCommands, type PieceTurns } from "./large_commands.ts";
import { Outbox, type OutboxBatch } from "./outbox.ts";
import type { PeerLink, Transfer } from "../peer_link.ts";
import type { Pending, Session } from "../clients/session.ts";
import type { MemoryDurability } from "../cluster/memory_durability.ts";
import type { ForwardNotices } from "./forward_notices.ts";
import { Gathering } from "./gathering.ts";

export interface WritesOptions {
  readonly driver: Pick<RaftDriver, "advance" | "isLogSlow">;
  readonly memoryDurability: Pick<MemoryDurability, "beforeMemoryEntry">;
  readonly raft: RaftCore;
  readonly ops: RedisOperations;
  readonly clock: Clock;
  readonly time: LogClock;
  readonly prng: Prng;
  readonly link: PeerLink;
  readonly notices: ForwardNotices;
  /** The blocked commands that must enter the log ahead of a command that could wake them. */
  readonly unloggedWaits: {
    readonly isIdle: boolean;
    logAheadOf(command: BatchCommand): boolean;
    logAll(): void;
  };
  readonly identity: Identity;
  readonly leadership: () => Leadership;
  /** Whether backpressure currently forbids new entries. */
  readonly isThrottled: () => boolean;
  /**
   * Whether an entry with this time and these commands should leave the deletion of expired keys to
   * a later entry.
   */
  readonly defersExpiry: (timeMs: number, segments: readonly Segment[]) => boolean;
  /** Whether the disk has space for commands of this size that are not in the log yet. */
  readonly hasSpaceFor: (bytes: number) => boolean;
  /** Asks for another turn of the loop, in which `send` is called. */
  readonly schedule: () => void;
  /** Fails a command. A repeated call for an abandoned command is harmless. */
  readonly giveUp: (pending: Pending, reply: ErrorReply) => void;
  /**
   * Whether a command must be withdrawn (cancelled before it runs), because its client may have
   * disconnected while this node was paused or partitioned. See clients/absence.ts.
   */
  readonly mustWithdraw: (pending: Pending) => boolean;
  /** Whether a command that a snapshot covers is still blocked in the snapshot's state. */
  readonly stillWaits: (sequence: number, pending: Pending) => boolean;
  /**
   * Whether a database has `at-least-once` pops, whose elements are put back if the client has
   * disconnected.
   */
  readonly isAtLeastOnce?: (db: number) => boolean;
  /** The chunk size for large commands. Default: PIECE_BYTES. */
  readonly pieceBytes?: number;
  /** Decides when a large command must wait for the large commands of other nodes. */
  readonly turns?: PieceTurns;
  /** `command-memory-limit`, used as a measure of the smallest member's memory. */
  readonly memoryBytes: () => number;
}

/** A follower resends its commands after this long without progress. */
const RESEND_AFTER_MS = 2000;
/** Commands on a busy link time out only after this many request timeouts without progress. */
const BUSY_TIMEOUTS_MAX = 6;
/**
 * The size of a forwarded batch. A leader replicates a batch only after receiving all of it, so
 * small batches keep the inbound and outbound links busy at the same time.
 */
const FORWARDED_BYTES_MAX = 256 * 1024;
/** Limit for segments of other nodes in one entry. */
export const SEGMENTS_PER_ENTRY_MAX = 200;
/**
 * A leader queues this many windows (`#windowBytes`) of forwarded commands, and drops the excess.
 */
const WINDOWS_MAX = 5;
/** The limit for uncommitted entries. Further commands accumulate for the next entry. */
const ENTRIES_IN_FLIGHT_MAX = 4;
/**
 * How long the leader delays a commit notice (a message that only tells followers the new commit
 * index), in case the next entry can carry the index.
 */
const NOTICE_MS = 1;
/**
 * On a single voter with a slow disk, a batch of up to this many commands waits for the previous
 * entry. A larger batch takes about as long to apply as a slow fsync, so it does not wait, and
 * applying and syncing overlap.
 */
const FEW_COMMANDS = 128;

/** With more commands in progress, `unapplied` does not list them. */
const LISTED_COMMANDS_MAX = 64;

/** Commands that another node has forwarded to this leader. */
interface ForwardedSegment {
  readonly segment: Segment;
  readonly bytes: Uint8Array;
  readonly inMemory: boolean;
}

/**
 * The write path, from a client's command to a Raft proposal.
 *
 * Commands wait in the outbox, and `send` runs at the end of each turn. A leader then proposes an
 * entry with one segment of its own commands and the segments that other nodes have forwarded. A
 * follower forwards its commands to the leader. Replies never travel between nodes: each node
 * answers its own clients when it applies their commands (`settle`).
 *
 * Invariants:
 * - A command is identified by its node, incarnation and sequence number. The state machine skips
 *   duplicates and commands that follow a gap, so resending is always safe (protocol.md, T3). A
 *   node resends in a new term, after RESEND_AFTER_MS without progress, and when the state machine
 *   has skipped its commands because their entry was _full_: earlier commands had used up the
 *   entry's memory allowance.
 * - A follower forwards only after it has applied an entry of the leader's term (T2), and
 *   never while the data are outdated.
 * - A leader proposes only when it knows the log time in its term, because each entry carries a
 *   timestamp.
 * - An entry has `memory` durability only if all its commands do.
 * - A command that times out gets OUTCOME_UNKNOWN if a copy may still be applied, and otherwise an
 *   error that means "not done". Timeouts keep the order of each connection's replies.
 *
 * The limits on batches and on entries in flight trade the cost per entry against latency and the
 * leader's memory.
 */
export class Writes {
  readonly outbox = new Outbox();
  readonly large: LargeCommands;
  readonly #options: WritesOptions;
  #forwarded: ForwardedSegment[] = [];
  #forwardedBytes = 0;
  /** The next sequence number expected from each node's current incarnation, in this term. */
  readonly #sequences = new Map<NodeId, { readonly incarnation: number; readonly next: number }>();
  /**
   * The sequence number of `proposeOwn` commands. They use node ID 0, with the term as the
   * incarnation.
   */
  #ownSequence = 0;
  #ownSequenceTerm = 0;
  /** The start of the current wait of RESEND_AFTER_MS: the last progress, resend or new leader. */
  #progressAtMs = 0;
  /**
   * When a command was last applied, or arrived in an empty outbox. Unlike `#progressAtMs`, a
   * resend does not reset it.
   */
  #appliedAtMs = 0;
  /** When this node's commands were last seen waiting in the backlog of a link. */
  #inBacklogAtMs = -Infinity;
  /** Like `#inBacklogAtMs`, but only for outbound backlogs. */
  #inOutboundBacklogAtMs = -Infinity;
  /** The applied index that `onTransfer` last saw, and when it first saw that index. */
  #lastSeenApplied = { index: 0, atMs: -Infinity };
  /** When a command of this node was last applied. */
  #settledAtMs = -Infinity;
  /** When a full entry last skipped commands of this node. */
  #deferredAtMs = -Infinity;
  /** Whether commands that a full entry has skipped still await their resend. */
  #mustResend = false;
  /** When `onTransfer` last looked for commands to withdraw. */
  #withdrawCheckAtMs = -Infinity;
  /** The term in which the outbox's commands were sent. A new term requires a resend. */
  #term = 0;
  /** Whether the next entry is reserved for forwarded commands, so that they do not starve. */
  #prefersForwarded = false;
  /** Whether `proposeTick` has proposed an entry since an entry was last applied. */
  #tickProposed = false;
  readonly #gathering: Gathering;
  /** Whether the entry that is being applied has commands of this node. */
  #hasSettled = false;
  /** The index of the last entry that this node has proposed as leader; 0 after a leader change. */
  #proposedIndex = 0;
  /** Whether unsent commands wait until an earlier entry is applied: see `#isGathering`. */
  #awaitsEntry = false;
  /** Runs while the commit notice is delayed: see NOTICE_MS. */
  #noticeTimer: Timer | undefined;
  /** The index of the last proposed entry with commands of other nodes. */
  #forwardedIndex = 0;
  /** Whether the last entry with commands of clients had `memory` durability. */
  #wasInMemory = false;
  /**
   * A single voter may commit and reply within the turn of the request. So an entry with an
   * at-least-once pop waits for one more poll of the sockets, which reveals whether the client has
   * already closed its connection.
   */
  #socketRead: "none" | "due" | "done" = "none";

  constructor(options: WritesOptions) {
    this.#options = options;
    this.large = new LargeCommands(
      this.outbox,
      options.pieceBytes ?? PIECE_BYTES,
      (bytes) => options.turns?.mustWait(bytes, options.clock.monotonicMs()) === true,
    );
    this.#gathering = new Gathering(options.clock, options.schedule);
  }

  /** Whether all commands of this node are applied. */
  get isIdle(): boolean {
    return this.outbox.length === 0 && this.large.isEmpty;
  }

  /** Whether any client's command is not yet applied, even if the client has disconnected. */
  get hasClients(): boolean {
    for (const { pending } of this.outbox.held()) {
      if (!pending.isAbandoned && pending.session.connection !== undefined) return true;
    }
    return !this.large.isEmpty;
  }

  /** Whether commands wait to be sent. */
  get hasUnsent(): boolean {
    return this.outbox.hasUnsent || !this.large.isEmpty;
  }

  /** The size of the unapplied commands that are queued on this node. */
  get waitingBytes(): number {
    return this.outbox.bytes + this.large.bytes + this.#forwardedBytes;
  }

  /**
   * A tenant's part of `waitingBytes`. Forwarded commands count for the default tenant, as they
   * usually wait only for one turn.
   */
  waitingBytesOf(tenant: TenantId): number {
    return this.outbox.byTenant.of(tenant) + this.large.byTenant.of(tenant) +
      (tenant === DEFAULT_TENANT ? this.#forwardedBytes : 0);
  }

  /**
   * On the leader: the clients' commands that will be applied before a command that is queued now.
   * Undefined on other nodes, and if the commands are many, large, or from other nodes.
   */
  get unapplied(): Pending[] | undefined {
    const { isLeader, term } = this.#options.leadership();
    const { applied } = this.#options.ops;
    const hasOnlyOwn = isLeader && applied.term === term && this.#forwarded.length === 0 &&
      this.#forwardedIndex <= applied.index;
    const areFew = this.outbox.length <= LISTED_COMMANDS_MAX && this.large.isEmpty;
    if (!hasOnlyOwn || !areFew) return undefined;
    return Array.from(this.outbox.held(), ({ pending }) => pending.piece?.whole ?? pending);
  }

  /** Queues a command of a client of this node. */
  take(pending: Pending): void {
    const { session, bytes } = pending;
    const { unloggedWaits } = this.#options;
    if (!unloggedWaits.isIdle) unloggedWaits.logAheadOf(pending);
    pending.isWithdrawn ||= this.#options.mustWithdraw(pending);
    if (pending.command.putBack !== undefined && this.#socketRead === "none") {
      const { raft, isAtLeastOnce } = this.#options;
      if (!raft.hasOtherVoters && isAtLeastOnce?.(pending.db)) this.#socketRead = "due";
    }
    this.#gathering.onWrite(session.writeHabit, pending.startMs);
    // A connection's later commands queue behind its large command, even logged reads.
    session.addLoggedBytes(bytes, this.large.isLarge(bytes));
    if (session.largeInProgress) return this.large.push(pending);
    this.#restartTimersIfEmpty();
    this.outbox.push(pending);
  }

  /** Withdraws (cancels) the commands whose clients may have disconnected. Returns their number. */
  withdraw(): number {
    const held = [...this.outbox.held()].map(({ pending }) => pending.piece?.whole ?? pending);
    let count = 0;
    for (const pending of held.concat(this.large.commands)) {
      if (pending.isWithdrawn || !this.#options.mustWithdraw(pending)) continue;
      pending.isWithdrawn = true;
      count++;
    }
    return count;
  }

  /** Marks all unapplied commands for resending, after withdrawing those of departed clients. */
  resend(): void {
    this.withdraw();
    this.outbox.resend();
    this.#mustResend = false;
    this.#options.notices.wasDropped = false;
  }

  /** Call when a full entry has skipped commands. `isOwn`: they came from this node. */
  onDeferred(isOwn: boolean): void {
    // Forwarded commands go first next time. Otherwise a pipeline at the leader would fill each
    // entry.
    this.#prefersForwarded = true;
    if (!isOwn) return;
    this.#deferredAtMs = this.#progressAtMs = this.#options.clock.monotonicMs();
    this.#mustResend = true;
    this.#options.schedule();
  }

  /** Call during a bulk transfer on the link to the leader or, on the leader, to a voter. */
  onTransfer({ isInbound, backlogMs }: Transfer): void {
    const { clock, leadership, notices, identity } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#isInBacklog(nowMs, isInbound, backlogMs)) {
      this.#inBacklogAtMs = nowMs;
      if (!isInbound) this.#inOutboundBacklogAtMs = nowMs;
    }
    if (leadership().isLeader || nowMs - this.#withdrawCheckAtMs < BACKGROUND_CHECK_MS) return;
    this.#withdrawCheckAtMs = nowMs;
    if (this.withdraw() === 0) return;
    notices.withdraw(leadership().leader, identity.incarnation, this.outbox.withdrawn);
  }

  /** Whether the oldest command waits in a link's backlog, or behind the writes that fill the link. */
  #isInBacklog(nowMs: number, isInbound: boolean, backlogMs: number): boolean {
    const { index } = this.#options.ops.applied;
    if (index !== this.#lastSeenApplied.index) this.#lastSeenApplied = { index, atMs: nowMs };
    if (this.outbox.length === 0) return false;
    // Without a backlog, it can only wait behind this node's own burst, which is being applied.
    if (backlogMs === 0) {
      return this.outbox.bytes > FORWARDED_BYTES_MAX && nowMs - this.#settledAtMs < RESEND_AFTER_MS;
    }
    // Estimate that the command was sent when it arrived, or when the log last advanced. A backlog
    // that began much later is unrelated traffic. On a follower, the entry can come back only after
    // the command has left the outbound backlog.
    const sentAtMs = Math.max(
      this.#progressAtMs,
      this.#lastSeenApplied.atMs,
      isInbound ? this.#inOutboundBacklogAtMs : 0,
    );
    return nowMs - backlogMs < sentAtMs + RESEND_AFTER_MS;
  }

  /** Whether commands only wait for a busy link. If so, they neither time out nor are resent. */
  awaitsLink(nowMs: number, requestTimeoutMs: number): boolean {
    const { notices, leadership, isThrottled } = this.#options;
    if (nowMs - this.#inBacklogAtMs >= RESEND_AFTER_MS || this.outbox.length === 0) return false;
    if (nowMs - this.#appliedAtMs >= BUSY_TIMEOUTS_MAX * requestTimeoutMs) return false;
    return leadership().isLeader ? !isThrottled() : !notices.wasDropped;
  }

  /**
   * Sends the unsent commands: into the log on the leader, otherwise to the leader. Sends nothing
   * in a turn that must wait for another poll of the sockets (see `#socketRead`).
   */
  send(): void {
    this.#socketRead = this.#socketRead === "due" ? "done" : "none";
    if (this.#socketRead === "done") return this.#options.schedule();
    if (this.#mustResend) this.resend();
    if (!this.hasUnsent && this.#forwarded.length === 0) return;
    if (!this.large.isEmpty) this.#restartTimersIfEmpty();
    this.large.feed(/* isOnlyVoter */ !this.#options.raft.hasOtherVoters);
    const { isLeader, leader, term } = this.#options.leadership();
    if (isLeader) return this.#propose();
    const { identity, link, ops } = this.#options;
    // Forward only after applying an entry of the leader's term. Until then, this node's clients
    // may have seen entries that the leader does not have (protocol.md, T2).
    if (ops.applied.term !== term || isOutdated(ops.applied)) return;
    while (leader !== 0 && this.outbox.hasUnsent && !this.outbox.hasSent(this.#windowBytes)) {
      const batch = this.outbox.takeUnsent(FORWARDED_BYTES_MAX);
      const { nodeId, incarnation } = identity;
      const segment = encodeSegment({ node: nodeId, incarnation, ...batch });
      if (!link.forward(leader, term, segment, this.#isInMemory(batch))) {
        return this.outbox.untake(batch);
      }
    }
  }

  /**
   * The flow-control window: the size of the commands that a node may have forwarded but not yet
   * applied. The leader holds them twice, encoded and decoded.
   */
  get #windowBytes(): number {
    return Math.max(BATCH_BYTES_MAX, this.#options.memoryBytes() / 8);
  }

  /** Whether all commands of a batch have `memory` durability. */
  #isInMemory({ commands }: OutboxBatch): boolean {
    for (let at = 0; at < commands.length; at++) if (!commands[at].inMemory) return false;
    return true;
  }

  /**
   * Proposes an empty entry that advances log time, so that keys also expire on an idle node. The
   * entry has the durability of the last writes, because another such write would expire the same
   * keys.
   */
  proposeTick(): void {
    const { time, ops } = this.#options;
    if (!time.isKnown || isOutdated(ops.applied) || this.#tickProposed) return;
    this.#tickProposed = this.#proposeEntry([], [], this.#wasInMemory);
  }

  /** Queues an internal command that concerns blocked commands. No client waits for its reply. */
  enqueue(pending: Pending): void {
    this.#restartTimersIfEmpty();
    this.outbox.push(pending);
    this.#options.schedule();
  }

  /** Call before adding to the outbox, so that idle time does not count as a lack of progress. */
  #restartTimersIfEmpty(): void {
    if (this.outbox.length > 0) return;
    this.#progressAtMs = this.#appliedAtMs = this.#options.clock.monotonicMs();
  }

  /**
   * Proposes an entry with an internal command of the leader. Returns false if the caller must
   * retry, before any other entry is proposed.
   */
  proposeOwn(argv: readonly Bytes[], inMemory = false): boolean {
    if (!this.#options.time.isKnown) return false;
    const { term } = this.#options.leadership();
    if (this.#ownSequenceTerm !== term) this.#ownSequence = 0;
    this.#ownSequenceTerm = term;
    const segment: Segment = {
      node: 0,
      incarnation: term,
      firstSequence: this.#ownSequence + 1,
      commands: [{ db: 0, argv }],
    };
    if (!this.#proposeEntry([segment], [segment], inMemory)) return false;
    this.#ownSequence++;
    return true;
  }

  /** Drops the queued commands of an unreachable node, which resends them when it reconnects. */
  onPeerGone(id: NodeId): void {
    for (const { segment, bytes } of this.#forwarded) {
      if (segment.node === id) this.#forwardedBytes -= bytes.length;
    }
    this.#forwarded = this.#forwarded.filter(({ segment }) => segment.node !== id);
    this.#sequences.delete(id);
  }

  /** Call after applying a `normal` entry. Ends the waits for it, and records the progress. */
  onEntryApplied(): void {
    this.#tickProposed = false;
    this.#scheduleCommitNotice();
    if (this.#awaitsEntry) this.#options.schedule();
    this.#awaitsEntry = false;
    if (!this.#hasSettled) return;
    this.#hasSettled = false;
    const nowMs = this.#options.clock.monotonicMs();
    this.#progressAtMs = this.#appliedAtMs = this.#settledAtMs = nowMs;
    this.#gathering.onEntryApplied(nowMs, this.outbox.unsentLength);
  }

  /**
   * Removes and returns this node's command that is being applied. For a large command, returns the
   * whole command at its last chunk, and undefined at earlier ones.
   */
  settle(sequence: number): Pending | undefined {
    this.#hasSettled = true;
    const pending = this.outbox.settle(sequence);
    if (pending !== undefined) this.#gathering.onAnswered(pending.session.writeHabit);
    if (pending?.piece === undefined) return pending;
    const { whole, isLast, timeoutMs } = pending.piece;
    this.large.onPieceApplied(this.#options.clock.monotonicMs());
    whole.deadlineMs = this.#options.clock.monotonicMs() + timeoutMs;
    this.#options.schedule();
    return isLast ? whole : undefined;
  }

  /**
   * On the leader: queues a forwarded segment for the next entry. The segment is dropped if it is
   * from another term, if it follows a gap in the sender's sequence numbers, or if the queue or the
   * disk has no space for it. The sender resends what is dropped.
   */
  receive(from: NodeId, term: number, bytes: Uint8Array, inMemory = false): void {
    const { leadership, hasSpaceFor, notices } = this.#options;
    const { isLeader, term: ownTerm } = leadership();
    if (!isLeader || term !== ownTerm) return;
    let segment: Segment;
    try {
      segment = decodeSegment(bytes);
    } catch (error) {
      if (error instanceof BatchFormatError) return;
      throw error;
    }
    if (segment.node !== from) return;
    const { incarnation, firstSequence, commands } = segment;
    const next = this.#expectedSequenceOf(segment);
    // There is a gap: earlier commands were dropped. Later ones must not overtake them.
    if (next !== undefined && firstSequence > next) return notices.reportDropped(from);
    const queueBytesMax = Math.min(UNCOMMITTED_BYTES_MAX, WINDOWS_MAX * this.#windowBytes);
    const hasNoSpace = this.#forwardedBytes + bytes.length > queueBytesMax ||
      (bytes.length > SMALL_ENTRY_BYTES && !hasSpaceFor(this.waitingBytes + bytes.length));
    if (hasNoSpace) {
      this.#sequences.set(from, { incarnation, next: firstSequence });
      return notices.reportDropped(from);
    }
    const end = firstSequence + commands.length;
    this.#sequences.set(from, { incarnation, next: Math.max(next ?? 0, end) });
    const blanked = notices.withoutWithdrawn(segment);
    if (blanked !== undefined) [segment, bytes] = [blanked, toBuffer(encodeSegment(blanked))];
    const { unloggedWaits } = this.#options;
    for (let at = 0; at < commands.length && !unloggedWaits.isIdle; at++) {
      // In an entry with this node's own commands, those come first.
      if (unloggedWaits.logAheadOf(commands[at])) this.#prefersForwarded = false;
    }
    this.#forwarded.push({ segment, bytes, inMemory });
    this.#forwardedBytes += bytes.length;
  }

  /**
   * The next sequence number expected from a segment's node; undefined before its first segment in
   * this term.
   */
  #expectedSequenceOf({ node, incarnation }: Segment): number | undefined {
    const expected = this.#sequences.get(node);
    if (expected?.incarnation !== incarnation) return undefined;
    // The node does not resend commands that were meanwhile applied from an earlier leader's entry.
    const origin = this.#options.ops.applied.origins.find((each) => each.node === node);
    const applied = origin?.incarnation === incarnation ? origin.sequence : 0;
    return Math.max(expected.next, applied + 1);
  }

  /** Fails the commands that an installed snapshot covers, because their replies are lost. */
  onSnapshotInstalled(): void {
    const { identity, ops, giveUp, stillWaits } = this.#options;
    const own = ops.applied.origins.find(({ node }) => node === identity.nodeId);
    if (own === undefined || own.incarnation !== identity.incarnation) return;
    for (const [sequence, item] of this.outbox.takeUpTo(own.sequence)) {
      if (item.piece?.isLast === false) continue;
      const pending = item.piece?.whole ?? item;
      if (!stillWaits(sequence, pending)) giveUp(pending, OUTCOME_UNKNOWN);
    }
  }

  /** Call when the leader or the term changes. In a new term, all unapplied commands are resent. */
  leaderChanged(): void {
    const { term } = this.#options.leadership();
    this.#proposedIndex = this.#forwardedIndex = 0;
    // In the same term the leader is the same: this node only lost sight of it briefly, and the
    // leader still has the commands.
    if (term === this.#term) this.withdraw();
    else this.resend();
    this.#term = term;
    this.#forwarded = [];
    this.#forwardedBytes = 0;
    this.#sequences.clear();
    this.#tickProposed = false;
    this.#progressAtMs = this.#options.clock.monotonicMs();
    this.#options.unloggedWaits.logAll();
  }

  /** Fails overdue commands. The error says whether they may still be applied. */
  abandonOverdue(nowMs: number, requestTimeoutMs: number = REQUEST_TIMEOUT_MS): void {
    // Do not time out commands that a full entry skipped: they only wait for earlier commands.
    if (nowMs - this.#deferredAtMs < requestTimeoutMs) return this.#resendOverdue(nowMs);
    // A command is answered after all earlier ones of its connection.
    const waitingSessions = new Set<Session>();
    this.#abandonHeld(nowMs, waitingSessions);
    this.#resendOverdue(nowMs);
    this.large.abandonOverdue(nowMs, waitingSessions, this.#options.giveUp);
    // Poll while no chunk is in flight, because no entry will end the wait for another node's
    // stalled command.
    if (!this.large.isEmpty && this.outbox.pieceCount === 0) this.#options.schedule();
  }

  /**
   * Fails the overdue commands in the outbox. Adds to `waitingSessions` the sessions whose large
   * command is not overdue, because their later commands must not be answered first.
   */
  #abandonHeld(nowMs: number, waitingSessions: Set<Session>): void {
    for (const { pending: item, sent, at } of this.outbox.held()) {
      if (item.piece?.isLast === false) continue;
      const pending = item.piece?.whole ?? item;
      if (pending.deadlineMs > nowMs) {
        // Ordinary commands are in deadline order, but chunks are not: they enter the outbox later,
        // and progress extends their deadline.
        if (item.piece !== undefined) waitingSessions.add(pending.session);
        else if (this.outbox.pieceCount === 0) break;
        continue;
      }
      if (pending.isAbandoned || waitingSessions.has(pending.session)) continue;
      const maySucceed = sent || (item.wasSent && !this.#hasAppliedAll);
      this.#options.giveUp(pending, maySucceed ? OUTCOME_UNKNOWN : this.#notDoneError());
      pending.isAbandoned = true;
      // Never resend the command. Otherwise a command that crashes the cluster would do so forever.
      this.outbox.blank(at);
    }
  }

  /** Whether this node leads and has applied its whole log, so no earlier copy can still run. */
  get #hasAppliedAll(): boolean {
    const { isLeader, term } = this.#options.leadership();
    const { applied } = this.#options.ops;
    return isLeader && applied.term === term && applied.index >= this.#proposedIndex;
  }

  /** On a follower: resends all commands after RESEND_AFTER_MS without progress. */
  #resendOverdue(nowMs: number): void {
    const { isLeader } = this.#options.leadership();
    if (isLeader || this.outbox.length === 0) return;
    if (nowMs - this.#progressAtMs < RESEND_AFTER_MS) return;
    this.#progressAtMs = nowMs;
    this.resend();
  }

  /**
   * The error for a command that cannot run any more: there was no leader, or it was overloaded.
   */
  #notDoneError(): ErrorReply {
    const { leadership, isThrottled } = this.#options;
    return leadership().isLeader && isThrottled() ? OVERLOADED : NO_LEADER_IN_TIME;
  }

  /**
   * On the leader: proposes entries until no command waits, or ENTRIES_IN_FLIGHT_MAX entries are
   * uncommitted. Each entry has at most one segment of this node's commands, followed by the
   * forwarded segments that fit. If forwarded segments are left over, the next entry takes only
   * forwarded segments. If the Raft core refuses an entry, its commands return to their queues.
   */
  #propose(): void {
    const { raft, identity, time, driver, isThrottled } = this.#options;
    if (isThrottled() || !time.isKnown || this.#isGathering()) return;
    while (this.outbox.hasUnsent || this.#forwarded.length > 0) {
      if (raft.uncommitted >= ENTRIES_IN_FLIGHT_MAX) return;
      const segments: Segment[] = [];
      const isForForwarded = this.#prefersForwarded && this.#forwarded.length > 0;
      const own = this.outbox.hasUnsent && !isForForwarded ? this.outbox.takeUnsent() : undefined;
      if (own !== undefined) {
        const { nodeId, incarnation } = identity;
        const { firstSequence, commands } = own;
        segments.push({ node: nodeId, incarnation, firstSequence, commands });
      }
      const encoded: EntrySegment[] = segments.slice();
      const forwarded = this.#takeForwarded(segments[0]);
      this.#prefersForwarded = own !== undefined && this.#forwarded.length > 0;
      for (const { segment, bytes } of forwarded) {
        segments.push(segment);
        encoded.push(bytes);
      }
      this.#wasInMemory = (own === undefined || this.#isInMemory(own)) &&
        forwarded.every(({ inMemory }) => inMemory);
      if (!this.#proposeEntry(segments, encoded, this.#wasInMemory)) {
        if (own !== undefined) this.outbox.untake(own);
        this.#forwarded = forwarded.concat(this.#forwarded);
        for (const { bytes } of forwarded) this.#forwardedBytes += bytes.length;
        return;
      }
      driver.advance();
      if (!this.#options.leadership().isLeader) return;
    }
  }

  /** Whether to wait for more commands, because an entry costs a round trip or a slow fsync. */
  #isGathering(): boolean {
    const { raft, driver } = this.#options;
    if (this.#forwarded.length > 0) return false;
    if (!raft.hasOtherVoters) {
      if (!driver.isLogSlow || this.outbox.unsentLength > FEW_COMMANDS || !this.large.isEmpty) {
        return false;
      }
      // Wait for the previous entry. Otherwise looping clients split into two groups, and each
      // group also waits for the other's fsync.
      const isPreviousPending = this.#gathering.isExpecting
        ? this.#options.ops.applied.index < this.#proposedIndex
        : raft.uncommitted > 0;
      if (isPreviousPending) {
        this.#awaitsEntry = true;
        return true;
      }
    }
    return this.#gathering.waitForMore(this.outbox.unsentLength);
  }

  /** Dequeues as many forwarded segments as fit into an entry together with `own`. */
  #takeForwarded(own: Segment | undefined): ForwardedSegment[] {
    if (this.#forwarded.length === 0) return [];
    let total = own === undefined ? 0 : segmentBytes(own);
    let count = 0;
    while (count < this.#forwarded.length && count < SEGMENTS_PER_ENTRY_MAX) {
      total += this.#forwarded[count].bytes.length;
      // The entry's first segment is taken whatever its size.
      if (total > BATCH_BYTES_MAX && total !== this.#forwarded[count].bytes.length) break;
      count++;
    }
    const taken = this.#forwarded.splice(0, count);
    for (const each of taken) this.#forwardedBytes -= each.bytes.length;
    return taken;
  }

  /** Sends the delayed commit notice after NOTICE_MS, unless a new entry carries it first. */
  #scheduleCommitNotice(): void {
    const { raft, ops, clock, schedule } = this.#options;
    // If a later entry is in flight, this method runs again when that entry is applied.
    if (!raft.holdsCommitNotice || this.#proposedIndex > ops.applied.index) return;
    this.#noticeTimer ??= clock.after(NOTICE_MS, () => {
      this.#noticeTimer = undefined;
      raft.holdsCommitNotice = false;
      schedule();
    });
  }

  /**
   * Encodes and proposes one entry, with a timestamp and a seed for random numbers. `encoded` has
   * the same segments as `segments`, but forwarded ones in their received encoding. Returns false
   * if the Raft core refuses the entry, in which case nothing was appended.
   */
  #proposeEntry(
    segments: readonly Segment[],
    encoded: readonly EntrySegment[],
    inMemory: boolean,
  ): boolean {
    const { raft, ops, time, prng, identity } = this.#options;
    // This may block for an fsync, so take the timestamp afterwards.
    if (inMemory) this.#options.memoryDurability.beforeMemoryEntry();
    const timeMs = time.exactNowMs();
    const wallAheadMs = time.offsetMs();
    const seed = prng.nextUint32();
    const defersExpiry = this.#options.defersExpiry(timeMs, segments);
    const batch: Batch = { timeMs, wallAheadMs, seed, defersExpiry, segments };
    const proposed = raft.propose(encodeBatch(timeMs, seed, encoded, batch), batch, inMemory);
    if (!proposed.ok) return false;
    this.#proposedIndex = proposed.index;
    this.#noticeTimer?.cancel();
    this.#noticeTimer = undefined;
    // Do not delay the commit notice for forwarded commands, because their clients wait for it.
    if (segments.some(({ node }) => node !== identity.nodeId)) {
      this.#forwardedIndex = proposed.index;
    }
    // A node without peers has nobody to notify, and so needs no timer.
    const hasPeers = raft.hasOtherVoters || raft.configuration.learners.length > 0;
    raft.holdsCommitNotice = hasPeers && this.#forwardedIndex <= ops.applied.index;
    return true;
  }
}
