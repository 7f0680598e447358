import type { Prng } from "../../base/prng.ts";
import type { DataCommand } from "../../commands/command.ts";
import { DataContext, type Notifier, ReplyTooLong } from "../../commands/data_context.ts";
import { tooMuchMemory } from "../../commands/memory_limit.ts";
import { TooMuchMemory } from "../../storage/meters/memory_meter.ts";
import { ageMaxMs, isStale } from "../../commands/levels.ts";
import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import { err, type ErrorReply, type Reply } from "../../resp/reply.ts";
import { isOutdated } from "../../state_versions.ts";
import { NOT_LOADED } from "../../storage/misses/cache_misses.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { type Clock, stopwatchOf } from "../../base/clock.ts";
import type { Leadership } from "../cluster/role.ts";
import { BEHIND_FOR_SPACE, NO_LEADER_IN_TIME, NOT_APPLIED_IN_TIME } from "../errors.ts";
import { prefetchKeys } from "../entries/key_prefetch.ts";
import type { GroupClients } from "../group_clients.ts";
import type { Metadata } from "../metadata.ts";
import type { LogClock } from "../cluster/log_clock.ts";
import { CallTimer } from "../metrics/metrics.ts";
import { HeldCalls } from "./held_calls.ts";
import type { PeerLink } from "../peer_link.ts";
import { ColdReads, type ColdReadsOptions } from "./cold_reads.ts";
import { DataAge } from "./data_age.ts";
import { ShortReads } from "./short_reads.ts";
import { isNoSpaceError, WaitingReads } from "./waiting_reads.ts";
import { Noops, NOT_A_NOOP } from "./noops.ts";
import { mayWriteAfterAll } from "./script_reads.ts";
import type { Pending, Session } from "../clients/session.ts";
import { NO_SPACE_NOW, type UnreadReplies } from "../clients/unread_replies.ts";
import type { Undo } from "../writes/undo.ts";
import { ShortOfMemory } from "../../storage/meters/memory_pressure.ts";
import { memoryBytes } from "../../resp/reply_slices.ts";

export interface ReadsOptions
  extends
    Pick<GroupClients, "completeRead" | "giveUpRead" | "toLog">,
    Partial<Pick<GroupClients, "beforeRead">> {
  /** The limit for the memory of a command, in bytes. */
  readonly memoryBytes: () => number;
  readonly raft: RaftCore;
  readonly ops: RedisOperations;
  readonly clock: Clock;
  readonly time: LogClock;
  readonly prng: Prng;
  readonly scripting: ScriptSurroundings;
  readonly metadata: Pick<Metadata, "sources" | "settings" | "tenants" | "users">;
  readonly polls?: DataContext["polls"];
  readonly countForTenant: DataContext["countForTenant"];
  readonly link: PeerLink;
  /**
   * Distinguishes this process's round IDs, so that it ignores answers meant for an earlier run.
   */
  readonly incarnation: number;
  /** The index of the entry that added this node to the cluster; at most 0 for a founder. */
  readonly admittedAt: number;
  readonly leadership: () => Leadership;
  readonly unread: UnreadReplies;
  /** Runs a blocking read. Returns undefined if the read blocks. */
  readonly readWaiting: (
    context: DataContext,
    pending: Pending,
    command: DataCommand,
  ) => Reply | undefined;
  /** The error for a read whose keys belong to another shard. */
  readonly shardRefusal: (pending: Pending) => ErrorReply | undefined;
  readonly loadData: ColdReadsOptions["loadData"];
  readonly schedule: () => void;
  /** Handles a read that threw. */
  readonly undo: () => Pick<Undo, "replyForReadError" | "reloadIfNeeded">;
}

/** The size of each incarnation's range of round IDs. All IDs stay below 2^53, and so are exact. */
const ROUNDS_PER_INCARNATION = 2 ** 40;
/** The ranges of round IDs repeat after this many incarnations. */
const INCARNATIONS = 2 ** 12;
/** While a round is unanswered, as with a distant leader, the next one starts after this time. */
const ROUND_PACE_MS = 10;
/** No new round starts while this many are unanswered. */
const ROUNDS_MAX = 64;
/** Once a round has run for this long, each session gets one more read and defers the rest. */
const SLICE_MS = 50;
/** How long a read with bounded staleness waits for the leader if the local data may be too old. */
const STALE_WAIT_MS = 1000;

/** Returned by `#answerOnSlowDisk` instead of a reply. Never sent to a client. */
const WAITS_FOR_DISK = err("this read waits for the disk");

/** Reads that share one read index. */
interface Round {
  reads: Pending[];
  /** The node that was asked for the read index; 0 for this node's own Raft core. */
  readonly askedOf: NodeId;
  /** When the request was sent, on the monotonic clock. */
  readonly askedMs: number;
  /** Whether the leader may answer from its lease, without a round of heartbeats. */
  readonly byLease: boolean;
}

/** Another node's request for a read index, and this leader's term when the request arrived. */
interface PeerRound {
  readonly from: NodeId;
  readonly id: number;
  readonly term: number;
}

/** A round whose read index is known. */
interface ConfirmedRound {
  reads: Pending[];
  readonly index: number;
  /** The term of the entry at `index`; 0 from this node's core. */
  readonly term: number;
  /** Undefined for a `lease` round, whose answer does not bound the age of the data. */
  readonly askedMs: number | undefined;
}

/**
 * The read path. Linearizable reads use ReadIndex (Raft thesis, section 6.4): the leader takes its
 * commit index, and confirms its leadership with a majority. The node runs the read when it has
 * applied that index (protocol.md, Q1 to Q3).
 *
 * A read passes three queues:
 * 1. `#gathered`, until `start` requests one read index for all gathered reads: a _round_.
 * 2. `#rounds`, until the leader or this node's own Raft core answers.
 * 3. `#confirmedRounds`, until the node has applied the read index.
 *
 * After that, a read may still wait for the disk (`ColdReads`), for memory (`WaitingReads`), or for
 * its client to take earlier replies. Reads that need no read index use `runNow`.
 *
 * Invariants:
 * - A read uses only a read index that was requested after the read arrived. So an answer also
 *   serves all earlier rounds, and the reads of a failed round join the next round.
 * - Reads run in order of arrival, even if a round fails, because a session's replies must stay in
 *   order. The exception is a follower's `lease` reads, which have their own rounds, and overtake
 *   the reads of other sessions.
 * - An answer that may be based on a lease serves only `lease` reads.
 * - A read changes no data. It moves to the log if it finds a key that has expired only by the
 *   clock, or if it turns out to be a write.
 */
export class Reads {
  /** The session whose read is running. */
  runningSession: Session | undefined;
  readonly #options: ReadsOptions;
  readonly #context: DataContext;
  readonly #timer: CallTimer;
  readonly #calls: HeldCalls;
  readonly #waitingReads: WaitingReads;
  readonly #cold: ColdReads;
  readonly shortReads: ShortReads;
  readonly noops: Noops;
  #gathered: Pending[] = [];
  readonly #rounds = new Map<number, Round>();
  /** Other nodes' requests to this leader, by the id of the round on this node. */
  readonly #peerRounds = new Map<number, PeerRound>();
  /** Rounds whose read index is known, oldest first. */
  #confirmedRounds: ConfirmedRound[] = [];
  /** Bounds how stale the local data are, for reads with bounded staleness. */
  readonly #age = new DataAge();
  #nextRoundId: number;
  /** `memoryBytes` for the running round. */
  #memoryLimitBytes = 0;

  constructor(options: ReadsOptions) {
    this.#options = options;
    this.#nextRoundId = (options.incarnation % INCARNATIONS) * ROUNDS_PER_INCARNATION + 1;
    this.#timer = new CallTimer(stopwatchOf(options.clock));
    const { scripting, metadata: { settings, tenants, users } } = options;
    this.#context = new DataContext(options.ops, options.prng, {
      scripting,
      settings,
      tenants,
      users,
      readPrng: options.prng,
    });
    this.#context.countForTenant = options.countForTenant;
    this.#context.polls = options.polls;
    this.#calls = new HeldCalls(scripting, stopwatchOf(options.clock));
    this.noops = new Noops(options.ops, options.metadata.sources, options);
    this.shortReads = new ShortReads(options.ops, tenants);
    this.#cold = new ColdReads(options);
    this.#waitingReads = new WaitingReads({
      unread: options.unread,
      giveUp: options.giveUpRead,
      proceed: (session, deadlineMs) => {
        this.retryDeferred(session, deadlineMs);
        options.schedule();
      },
    });
  }

  /** Whether no read is in progress. */
  get isIdle(): boolean {
    return this.#gathered.length + this.#rounds.size + this.#confirmedRounds.length === 0 &&
      this.#waitingReads.isEmpty && this.#cold.isEmpty;
  }

  /**
   * Whether a session may start a read. A read without a lease waits for the session's earlier
   * `lease` reads, because the two kinds use separate rounds.
   */
  mayFollow(session: Session): boolean {
    const byLease = session.consistency === "lease";
    if (session.pendingReads === 0) session.readsByLease = byLease;
    return byLease || !session.readsByLease;
  }

  add(pending: Pending): void {
    // Logins always use the lease, as they do on the leader itself.
    if (pending.command.name === "auth") pending.session.readsByLease = true;
    if (ageMaxMs(pending.session.consistency) !== undefined) {
      pending.deadlineMs = Math.min(pending.deadlineMs, pending.startMs + STALE_WAIT_MS);
    }
    this.#gathered.push(pending);
  }

  /**
   * Moves a session's waiting reads to the log, so that the session's next write need not wait for
   * their read index. Returns false if the reads stay here, and the write must wait for them. That
   * is the case if some of the reads are past the wait for a read index, or if their replies may be
   * long.
   */
  moveWaitingToLog(session: Session): boolean {
    if (isStale(session.consistency)) return false;
    const lists = [...this.#rounds.values()].map(({ reads }) => reads).concat([this.#gathered]);
    const sessionReads = lastReadsOf(session, lists);
    if (sessionReads.length < session.pendingReads) return false;
    // Writes that are only tried as reads (`tries`) can always move. Real reads need two checks.
    if (sessionReads.some(({ command }) => command.tries === undefined)) {
      const { raft, leadership } = this.#options;
      // A single voter confirms a read index at no cost, so the write can wait for it.
      if (leadership().isLeader && !raft.hasOtherVoters && !session.isProxied) return false;
      if (!this.shortReads.areShort(sessionReads)) return false;
    }
    removeReads(sessionReads, lists);
    for (const pending of sessionReads) {
      session.readEnds();
      this.#options.toLog(pending);
    }
    return true;
  }

  /**
   * Retries a session's deferred reads (those set aside for its unread output, for memory or for
   * fairness), ahead of all other reads. They do not time out before `deadlineMs`, because the
   * cluster did not cause their delay so far.
   */
  retryDeferred(session: Session, deadlineMs: number): void {
    const reads = session.takeDeferred();
    session.readsKeptUntilMs = deadlineMs;
    const [first] = this.#rounds.values();
    const next = this.#confirmedRounds[0] ?? first;
    if (next === undefined) this.#gathered = reads.concat(this.#gathered);
    else next.reads = reads.concat(next.reads);
  }

  /**
   * Queues a logged read for a retry if there was no memory for its reply. Returns false if it
   * needs no retry, or if a retry could see a later write of its client.
   */
  retryIfNoSpace(pending: Pending, reply: Reply): boolean {
    const waits = pending.command.path === "read" && pending.session.idle && isNoSpaceError(reply);
    if (!waits) return false;
    pending.session.attempt?.onReadRerun(pending);
    this.#waitingReads.add(pending, /* bytes */ 0);
    return true;
  }

  /** Starts a round: requests a read index for the gathered reads, if there is a leader. */
  start(): void {
    if (this.#gathered.length === 0 && !this.#age.needsRenewal) return;
    if (this.#rounds.size >= ROUNDS_MAX) return;
    // Normally only one round is in flight. Reads that arrive meanwhile share the next round, which
    // saves work on all nodes. Reads do not wait for a round that only renews the age of the data.
    const { raft, link, leadership, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const { reads, askedMs } of this.#rounds.values()) {
      if (this.#gathered.length === 0) return;
      if (reads.length > 0 && nowMs - askedMs < ROUND_PACE_MS) return;
    }
    const { isLeader, leader } = leadership();
    if (!isLeader && leader === 0) return;
    // A follower first starts a separate round for its `lease` reads, which may leave no others.
    if (!isLeader && !this.#askByLease(leader, nowMs)) return;
    if (this.#gathered.length === 0 && !this.#age.needsRenewal) return;
    const id = this.#nextRoundId++;
    const reads = this.#gathered;
    // `readIndex` returns undefined if it accepts the request. The answer arrives in
    // `onIndexConfirmed` or, from another node, in `onIndexReceived`.
    const isAsked = isLeader ? raft.readIndex(id) === undefined : link.requestReadIndex(leader, id);
    if (isAsked) {
      this.#gathered = [];
      this.#age.needsRenewal = false;
      const askedOf = isLeader ? 0 : leader;
      this.#rounds.set(id, { reads, askedOf, askedMs: nowMs, byLease: false });
    }
  }

  /** Starts a round for the gathered `lease` reads. Returns false if the leader is unreachable. */
  #askByLease(leader: NodeId, askedMs: number): boolean {
    const reads = this.#gathered.filter(isByLease);
    if (reads.length === 0) return true;
    const id = this.#nextRoundId++;
    if (!this.#options.link.requestReadIndex(leader, id, /* byLease */ true)) return false;
    this.#gathered = this.#gathered.filter((pending) => !isByLease(pending));
    this.#rounds.set(id, { reads, askedOf: leader, askedMs, byLease: true });
    return true;
  }

  /** This node's Raft core has confirmed a read index. */
  onIndexConfirmed(id: number, index: number): void {
    const peerRound = this.#peerRounds.get(id);
    if (peerRound === undefined) return this.onIndexReceived(id, index);
    this.#peerRounds.delete(id);
    this.#options.link.answerReadIndex(peerRound.from, peerRound.id, index, peerRound.term);
  }

  /** This node's Raft core can no longer confirm a requested read index. */
  onIndexFailed(id: number): void {
    const peerRound = this.#peerRounds.get(id);
    if (peerRound === undefined) return this.#retryRound(id);
    this.#peerRounds.delete(id);
    this.#options.link.answerReadIndex(peerRound.from, peerRound.id, -1);
  }

  /**
   * Takes a read index from the leader or this node's Raft core. The index confirms round `id` and
   * all earlier rounds, because it was requested after their reads arrived. An `index` of -1 means
   * that the round must be retried.
   */
  onIndexReceived(id: number, index: number, term = 0): void {
    const askedRound = this.#rounds.get(id);
    if (askedRound === undefined) return;
    if (index < 0) return this.#retryRound(id);
    if (askedRound.byLease) return this.#onLeaseIndex(id, index, term);
    let reads: Pending[] = [];
    for (const [roundId, round] of this.#rounds) {
      reads = reads.length === 0 ? round.reads : reads.concat(round.reads);
      this.#rounds.delete(roundId);
      if (roundId === id) break;
    }
    this.#confirmedRounds.push({ reads, index, term, askedMs: askedRound.askedMs });
    if (this.#gathered.length > 0) this.#options.schedule();
    this.runConfirmed();
  }

  /**
   * Confirms the `lease` reads of this round and all earlier rounds. Other reads keep waiting,
   * because the index may be based on a lease.
   */
  #onLeaseIndex(id: number, index: number, term: number): void {
    let reads: Pending[] = [];
    for (const [roundId, round] of this.#rounds) {
      reads = reads.concat(round.reads.filter(isByLease));
      round.reads = round.reads.filter((pending) => !isByLease(pending));
      // A `lease` round may have inherited other reads from a failed round. Pass them on.
      if (round.byLease) this.#retryRound(roundId);
      if (roundId === id) break;
    }
    this.#confirmedRounds.push({ reads, index, term, askedMs: undefined });
    this.runConfirmed();
  }

  /** Handles a follower's request for a read index. The answer -1 makes the follower retry. */
  onIndexRequested(from: NodeId, id: number, byLease = false): void {
    const { raft, link, leadership, schedule } = this.#options;
    if (!leadership().isLeader) return link.answerReadIndex(from, id, -1);
    if (byLease && this.hasLease()) {
      link.answerReadIndex(from, id, this.#options.ops.applied.index, leadership().term);
    } else {
      const ownId = this.#nextRoundId++;
      if (raft.readIndex(ownId) !== undefined) return link.answerReadIndex(from, id, -1);
      this.#peerRounds.set(ownId, { from, id, term: leadership().term });
    }
    // Send the commit index now. The follower needs it to serve its reads, and the round of
    // heartbeats may skip that follower.
    raft.holdsCommitNotice = false;
    schedule();
  }

  /** Repeats the unanswered requests when the leader has changed or reconnected. */
  leaderChanged(): void {
    for (const [id, { askedOf }] of this.#rounds) if (askedOf !== 0) this.#retryRound(id);
  }

  /** Where keyspace events go. */
  set notifier(notifier: Notifier | undefined) {
    this.#context.notifier = notifier;
  }

  /** The keyspace hits and misses of reads. */
  get lookups(): DataContext["lookups"] {
    return this.#context.lookups;
  }

  /** Runs the reads that waited for entries to be applied. Call it after applying. */
  runConfirmed(): void {
    if (isOutdated(this.#options.ops.applied)) return;
    const { index, term } = this.#options.ops.applied;
    while (this.#confirmedRounds.length > 0 && isReached(this.#confirmedRounds[0], index, term)) {
      const { reads, askedMs } = this.#confirmedRounds.shift()!;
      if (askedMs !== undefined) this.#age.onReadIndexApplied(askedMs);
      this.#run(reads);
    }
  }

  /** Runs the reads whose data have been loaded from the disk. */
  runLoaded(): void {
    this.#cold.runLoaded(this.#run);
  }

  /** Whether a session's consistency level allows it to read the local state without a round. */
  isReadableNow(session: Session): boolean {
    if (session.pendingReads > this.#cold.countOf(session) || session.outputBlocked) {
      return false;
    }
    const { ops, clock, schedule } = this.#options;
    if (isOutdated(ops.applied)) return false;
    const { consistency } = session;
    // Wait until this node has applied its own admission. It never served an earlier state, which
    // may be empty.
    if (consistency === "stale") return this.#options.ops.applied.index >= this.#options.admittedAt;
    const maxMs = ageMaxMs(consistency);
    if (maxMs !== undefined) {
      const isRecent = this.#age.isWithin(maxMs, clock.monotonicMs());
      if (this.#age.needsRenewal) schedule();
      return isRecent;
    }
    return this.hasLease();
  }

  /** Whether this node leads, and knows without contacting a majority that its state is current. */
  hasLease(): boolean {
    const { raft, clock, leadership } = this.#options;
    if (!leadership().isLeader) return false;
    return raft.mayReadLocally(clock.monotonicMs());
  }

  /** Runs one read immediately on the local state, for the consistency levels lease and stale. */
  runNow(pending: Pending): void {
    pending.session.readBegins();
    this.#run([pending]);
  }

  /** Fails the reads that wait for entries, while this node has no disk space for those entries. */
  refuseUnapplied(nowMs: number): void {
    for (const round of this.#confirmedRounds) {
      round.reads = this.#dropOverdue(round.reads, nowMs, BEHIND_FOR_SPACE, /* untilMs */ Infinity);
    }
    this.#confirmedRounds = this.#confirmedRounds.filter(({ reads }) => reads.length > 0);
  }

  /** Answers overdue reads with an error. */
  abandonOverdue(nowMs: number): void {
    this.#waitingReads.tick(nowMs);
    this.#cold.abandonOverdue(nowMs);
    for (const round of this.#confirmedRounds) {
      round.reads = this.#dropOverdue(round.reads, nowMs, NOT_APPLIED_IN_TIME);
    }
    for (const [id, round] of this.#rounds) {
      round.reads = this.#dropOverdue(round.reads, nowMs, NO_LEADER_IN_TIME);
      // Keep a round without reads for a while, because its answer still bounds the age of the
      // data.
      const isLost = nowMs - round.askedMs >= STALE_WAIT_MS;
      if (round.reads.length === 0 && isLost) this.#rounds.delete(id);
    }
    this.#gathered = this.#dropOverdue(this.#gathered, nowMs, NO_LEADER_IN_TIME);
    if (this.#gathered.length > 0) this.#options.schedule();
  }

  /** Returns the reads whose deadline is after `untilMs`, and answers the others. */
  #dropOverdue(reads: Pending[], nowMs: number, reply: ErrorReply, untilMs = nowMs): Pending[] {
    if (reads.every(({ deadlineMs }) => deadlineMs > untilMs)) return reads;
    return reads.filter((pending) => {
      // An earlier read that went to the log, or waits for the disk, is answered first.
      const { session, deadlineMs } = pending;
      if (Math.max(deadlineMs, session.readsKeptUntilMs) > untilMs) return true;
      if (session.pendingLog > 0 || this.#cold.countOf(session) > 0) return true;
      if (!this.#deferIfBlocked(pending)) {
        pending.session.readEnds();
        const maxMs = ageMaxMs(session.consistency);
        const refusal = maxMs === undefined ? reply : this.#age.refusal(maxMs, nowMs);
        this.#options.giveUpRead(pending, refusal);
      }
      return false;
    });
  }

  /** Defers a read if its client's output is blocked, or an earlier read is already deferred. */
  #deferIfBlocked(pending: Pending): boolean {
    const { session } = pending;
    if (!session.outputBlocked && session.deferredReads.length === 0) return false;
    session.defer(pending);
    return true;
  }

  /** Ends a round without an answer. Its reads go to the front of the next round. */
  #retryRound(id: number): void {
    const round = this.#rounds.get(id);
    if (round === undefined) return;
    const next = this.#roundAfter(id);
    this.#rounds.delete(id);
    if (next === undefined) this.#gathered = round.reads.concat(this.#gathered);
    else next.reads = round.reads.concat(next.reads);
    this.#options.schedule();
  }

  #roundAfter(id: number): Round | undefined {
    let isAfter = false;
    for (const [each, round] of this.#rounds) {
      if (isAfter) return round;
      isAfter = each === id;
    }
    return undefined;
  }

  /**
   * Runs one read on the local data, within the memory limits, and turns an exception into an error
   * reply. Returns undefined if the read blocks, and `NOT_A_NOOP` if a tried write must be logged.
   * Throws only NOT_LOADED (a cache miss on a slow disk) and errors that stop the node.
   */
  #answer(pending: Pending, command: DataCommand): Reply | undefined {
    const context = this.#context;
    const shardError = this.#options.shardRefusal(pending);
    if (shardError !== undefined) {
      pending.session.onGiveUp?.();
      return shardError;
    }
    // A no-op write of `disk` durability goes to the log while applied entries are not yet durable,
    // because its reply must not depend on entries that may be lost.
    const needsDisks = command.tries !== undefined && !pending.inMemory;
    if (needsDisks && context.ops.applied.index > this.#options.raft.durableIndex) {
      return NOT_A_NOOP;
    }
    // A tried write may reuse the result of its first check (noops.ts).
    const { noopCheck } = pending;
    if (noopCheck !== undefined && this.noops.isCurrent(noopCheck, context)) return noopCheck.reply;
    const { unread, readWaiting, undo } = this.#options;
    context.replyBytesLeft = unread.freeBytes;
    this.#calls.caller = pending.session;
    const memory = context.ops.work.memory;
    const limitBytes = this.#memoryLimitBytes;
    memory.begin(limitBytes, /* isWriting */ false);
    try {
      return command.waiting === undefined
        ? context.runRead(command, pending.argv)
        : readWaiting(context, pending, command);
    } catch (error) {
      if (error === NOT_LOADED) throw error;
      pending.session.onGiveUp?.();
      if (error instanceof ShortOfMemory) return NO_SPACE_NOW;
      if (error instanceof TooMuchMemory) return tooMuchMemory(limitBytes);
      if (error instanceof ReplyTooLong) return unread.refusalForError(error);
      return undo().replyForReadError(error);
    } finally {
      memory.end();
    }
  }

  /** Like `#answer`, for a slow disk. Returns WAITS_FOR_DISK if the read must wait for its data. */
  #answerOnSlowDisk(pending: Pending): Reply | undefined {
    const { lookups } = this.#context;
    const { hits, misses } = lookups;
    let reply: Reply | undefined;
    if (this.#cold.run(pending, () => reply = this.#answer(pending, pending.command))) return reply;
    // The read will run again, so take back its keyspace hits and misses.
    Object.assign(lookups, { hits, misses });
    this.#calls.drop();
    return WAITS_FOR_DISK;
  }

  /** Requeues the rest of a pipeline of slow reads, with a fresh timeout. */
  #resumeLater(session: Session): void {
    if (session.deferredReads.length === 0) return;
    const [{ startMs, deadlineMs }] = session.deferredReads;
    this.retryDeferred(session, this.#options.clock.monotonicMs() + deadlineMs - startMs);
    this.#options.schedule();
  }

  readonly #run = (reads: readonly Pending[]): void => {
    this.#options.unread.canWait = true;
    this.#options.ops.readTogether(() => this.#runEach(reads));
    this.#options.unread.canWait = false;
  };

  /**
   * Runs reads that may now see the local data, in order, and all at the same log time. Each read
   * has one of these outcomes:
   * - It is dropped, because its client has disconnected.
   * - It waits for the disk, or behind a read of its session that does.
   * - It is deferred, because its client's output is blocked, an earlier read of its session is
   *   deferred, or the reads have run for SLICE_MS.
   * - It moves to the log, because its session has an earlier command there, it found a key whose
   *   expiry the log must decide, or it turned out to write.
   * - It blocks, as XREAD BLOCK may.
   * - It waits for memory for its reply.
   * - It is answered.
   */
  #runEach(reads: readonly Pending[]): void {
    const { time, ops, completeRead, toLog, unread } = this.#options;
    const context = this.#context;
    const exactNowMs = time.exactNowMs();
    context.beginEntry(ops.applied, Math.floor(exactNowMs));
    context.readWallUs = time.wallUs(exactNowMs);
    this.#memoryLimitBytes = this.#options.memoryBytes();
    const timer = this.#timer;
    timer.start();
    let spentMs = 0;
    let pausedSessions: Set<Session> | undefined;
    for (let at = 0; at < reads.length; at++) {
      prefetchKeys(ops, reads, at);
      const pending = reads[at];
      const { session } = pending;
      this.#options.beforeRead?.(pending);
      // A write that is tried as a read must run even if its client has disconnected.
      if (session.closed && pending.command.tries === undefined) {
        session.readEnds();
        continue;
      }
      if (this.#cold.queueIfBehind(pending)) continue;
      if (pausedSessions?.has(session) && session.deferredReads.length === 0) {
        session.defer(pending);
        continue;
      }
      if (this.#deferIfBlocked(pending)) continue;
      this.runningSession = session;
      context.beginCommand(pending.db, /* isLocal */ true, session, this.#calls);
      const command = pending.command;
      let reply: Reply | undefined = null;
      if (session.pendingLog === 0) {
        if (ops.misses.isSlow) reply = this.#answerOnSlowDisk(pending);
        else reply = this.#answer(pending, command);
        if (reply === WAITS_FOR_DISK) continue;
      }
      session.readEnds();
      if (
        session.pendingLog > 0 || hasUndecidedExpiry(context, session) ||
        mayWriteAfterAll(command, reply)
      ) {
        this.#calls.drop();
        toLog(pending);
        continue;
      }
      this.#calls.release();
      if (reply === undefined) continue;
      const durationMs = timer.lap();
      if (isNoSpaceError(reply)) {
        // The reply's size is unknown. If it exceeded the free space, wait for more than that.
        this.#waitingReads.add(pending, context.replyBytesLeft < 0 ? unread.freeBytes + 1 : 0);
        continue;
      }
      if (!completeRead(pending, reply, durationMs)) {
        this.#waitingReads.add(pending, memoryBytes(reply));
        continue;
      }
      this.#waitingReads.onAnswered(pending);
      spentMs += durationMs;
      if (spentMs >= SLICE_MS && session.pendingReads > 0) {
        (pausedSessions ??= new Set()).add(session);
      }
    }
    this.runningSession = undefined;
    for (const session of pausedSessions ?? []) this.#resumeLater(session);
    this.#options.undo().reloadIfNeeded();
  }
}

function isByLease({ session }: Pending): boolean {
  return session.readsByLease;
}

/** A session's reads in these lists, in order. They are mostly at the end of the last list. */
function lastReadsOf(session: Session, lists: readonly Pending[][]): Pending[] {
  const sessionReads: Pending[] = [];
  for (const list of lists.toReversed()) {
    for (let at = list.length - 1; at >= 0 && sessionReads.length < session.pendingReads; at--) {
      if (list[at].session === session) sessionReads.push(list[at]);
    }
  }
  return sessionReads.reverse();
}

/** Removes the result of `lastReadsOf` from the lists. */
function removeReads(sessionReads: readonly Pending[], lists: readonly Pending[][]): void {
  let left = sessionReads.length;
  for (const list of lists.toReversed()) {
    for (let at = list.length - 1; at >= 0 && left > 0; at--) {
      if (list[at] !== sessionReads[left - 1]) continue;
      list.splice(at, 1);
      left--;
    }
  }
}

/**
 * Whether a node whose last applied entry has this index and term may serve a round: it must have
 * applied the read index in the leader's term, or any entry of a later term (protocol.md, Q3). The
 * index alone is not enough, because a later term reuses the indexes of lost `memory` entries.
 */
function isReached(round: ConfirmedRound, index: number, term: number): boolean {
  if (round.term !== 0 && round.term !== term) return term > round.term;
  return index >= round.index;
}

/**
 * Whether a read found a key that has expired by the clock, but not yet by log time. Such a read
 * must run in the log, which orders it with the expiry. Stale reads are exempt.
 */
export function hasUndecidedExpiry({ dueSeen }: DataContext, session: Session): boolean {
  return dueSeen && !isStale(session.consistency);
}
