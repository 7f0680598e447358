import { createHash } from "node:crypto";
import type { Consistency, ProxyFront } from "../../../commands/client_view.ts";
import { isStale } from "../../../commands/levels.ts";
import { type Bytes, sliceBytes } from "../../../base/bytes.ts";
import type { QueuedCommand } from "../../clients/transaction.ts";
import { NO_ARGUMENTS, PROXY_SESSION_ID_BYTES, type Ticket } from "../../entries/ticket.ts";
import {
  encodeOthers,
  isLogin,
  NOT_KEPT,
  omitsOthers,
  repetitionOf,
  runsAnywhere,
} from "./other_commands.ts";
import type { Resume, Settle } from "./session_commands.ts";
import type { OwnProxySessions } from "./own_sessions.ts";
import { EXEC_NAME } from "../../writes/transaction_entry.ts";
import {
  BEHIND_FOR_SPACE,
  NO_LEADER_IN_TIME,
  OUTCOME_UNKNOWN,
  POP_UNDONE,
  STOPPING,
} from "../../errors.ts";
import type { Server } from "../../server.ts";
import type { Transactions } from "../../transactions.ts";
import type { AttemptView, Pending, Session } from "../../clients/session.ts";
import {
  type ErrorReply,
  type Reply,
  TransactionReply,
  unknownOutcome,
} from "../../../resp/reply.ts";
import type { KeptMessages } from "../pubsub/kept_messages.ts";
import type { Tracking } from "../tracking/tracking.ts";
import type { LocalCommand, RunnableCommand } from "../../../commands/command.ts";
import { PROXY_SESSION_CERTAIN_MS } from "../../../constants.ts";
import { withoutWrappers } from "../../entries/run_as.ts";
import { encodeNotes, type ReaderSettings } from "./ticket_notes.ts";
import type { Rule, Stage, Verdict } from "../../admission/rule.ts";
import type { ClientRequest } from "../../clients/request.ts";
import { Wait } from "../../clients/wait_queue.ts";
import type { ShardId } from "../../../storage/metadata/shard_state.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import { destinationOf, runsOnAnyShard } from "./destination.ts";
import { UnkeptReplies } from "./unkept_replies.ts";

/** The errors, besides CLUSTERDOWN, that report a failure of this node and not of the command. */
const NODE_FAILURES: ReadonlySet<ErrorReply> = new Set([
  OUTCOME_UNKNOWN,
  STOPPING,
  BEHIND_FOR_SPACE,
]);
/** The most bytes of earlier replies that a write's ticket carries. */
const CARRIED_BYTES = 4096;
/** The higher limit within an HTTP request, during which the proxy cannot confirm replies. */
const CARRIED_IN_REQUEST_BYTES = 256 * 1024;

const MAYBE_LOST = unknownOutcome(
  "Writes of this connection with 'memory' durability may have been lost in a crash: " +
    "connect again, and check them",
);

/** The state of a session that a proxy sends when it starts an attempt. */
export interface AttemptStart extends Omit<Resume, "kind" | "id" | "tenant"> {
  /** Random. The ID is a hash of this name and the user, so no other user can reach the session. */
  readonly name: string;
  /** How long the oldest unanswered request has waited. */
  readonly waitedMs?: number;
  /** The client has seen the log up to this position. */
  readonly position?: number;
  /** The consistency level for a client that does not choose one. */
  readonly consistency?: Consistency;
  /** Whether another shard has sent the client here, and no request was answered here since. */
  readonly isRedirected?: boolean;
}

export interface AttemptEvents {
  /** The proxy must continue with a new attempt. No further output may reach the client. */
  failed(): void;
  /** `id`, `memoryTimeline`, `awaitsConfirmation` or `isUnsettled` has changed. */
  changed(): void;
  /** The proxy must continue at another shard. None of the unanswered requests has run here. */
  moved(shard: ShardId): void;
}

interface Parts {
  readonly server: Pick<
    Server,
    "execute" | "commandOf" | "answers" | "whenReached" | "monotonicMs"
  >;
  readonly ownProxySessions: OwnProxySessions;
  readonly transactions: Pick<Transactions, "answerRepeatedExec">;
  readonly tracking: Pick<Tracking, "invalidateAll">;
  readonly kept: Pick<KeptMessages, "syncBeforePublish" | "receiversOfRetry">;
  readonly shards: ShardTable;
}

/** The results of the earlier attempts: the last write, the kept replies and the held pops. */
interface EarlierResults {
  readonly last: number;
  readonly replies: Map<number, Reply>;
  readonly pops: ReadonlySet<number>;
}

/**
 * One attempt of a proxy session: the session's requests that arrive through one connection. It
 * makes each command run at most once (docs/internals/protocol.md, S1 to S8).
 * - Each logged command gets a ticket, with which the state machine rejects duplicates and the
 *   commands of superseded attempts.
 * - A write enters the log only when every earlier reply is confirmed, is kept by all nodes or is
 *   carried by the write's ticket, because a repeated read must not see a later write.
 * - If earlier attempts left unconfirmed requests, this attempt first fences those attempts. It
 *   then answers the requests up to their last write with the kept replies, and runs the rest.
 *
 * The proxy numbers the session's requests. It _confirms_ a reply when it has passed the reply on
 * to the client. A reply is _kept_ if the state machine stores it until that confirmation. A
 * _fence_ is a log entry after which no command of an earlier attempt runs. A confirmation, or the
 * end of the session, is _settled_ when a command of its own has recorded it in the log.
 */
export class ProxySessionAttempt implements AttemptView {
  /** The proxy session's ID in the log; "" until the first request. */
  id: Bytes = "";
  isOver = false;
  isRestoring = false;
  logsReads = false;
  /** Whether further requests have already arrived after the current one. */
  isFollowed = false;
  /** The timeline of the connection's first write with `memory` durability, in any attempt. */
  memoryTimeline: number | undefined;
  /** The log time that the proxy has last sent. */
  sentMs = 0;
  /** The highest request number that the proxy can confirm before the current request ends. */
  confirmable = Infinity;
  messageNumber = 0;
  front: ProxyFront | undefined;
  readonly #parts: Parts;
  readonly #start: AttemptStart;
  readonly #events: AttemptEvents;
  #session: Session | undefined;
  #owner = { tenant: -1, user: "" };
  /**
   * What earlier attempts have done. "none": nothing that matters. "unknown": they may have run
   * requests, and are not fenced yet. "asked": the fence is on its way through the log.
   */
  #earlier: EarlierResults | "none" | "unknown" | "asked" = "none";
  /** Whether this node has applied the writes of the earlier attempts; "asked" while it waits. */
  #caughtUp: boolean | "asked";
  #hasTriedToPublish = false;
  /** Whether a PUBLISH waits while this node fetches the messages of other nodes. */
  #awaitsSync = false;
  #hasRepeatedLogin = false;
  /** Whether a stale read has started without a fence, although a later request may have run. */
  #readsUnfenced = false;
  /** The number of the current request. */
  #requestNumber = 0;
  #execOthers = NO_ARGUMENTS;
  /** The proxy has confirmed the replies up to this request number. */
  #confirmed: number;
  /** The number of this attempt's last logged command. */
  #lastLogged = 0;
  readonly #unkept = new UnkeptReplies();
  /** Whether the current request has yet to be entered in `#unkept`. */
  #isUnkept = false;
  /** The request numbers of logged reads that have no ticket, because no other node runs them. */
  #numbersWithoutTicket: WeakMap<Pending, number> | undefined;
  #isWriteDelayed = false;
  /** The request whose confirmation must be logged, to release its held elements or long reply. */
  #numberToSettle = 0;
  /** The last confirmation that was sent to the log. */
  #settledNumber = 0;
  /** The number of confirmations that were sent to the log, but are not applied yet. */
  #settlingCount = 0;
  /** The first pop whose client got an error instead of the elements. */
  #firstUndone = Infinity;
  /** Whether requests of earlier attempts may still take effect. */
  isUnfenced: boolean;
  /** Whether this node has applied all that the client has seen; "asked" while it waits. */
  #hasPosition: boolean | "asked";
  /** The number of the request that `AttemptStart.waitedMs` refers to. */
  #oldestNumber: number | undefined;
  /** When that request began to wait, on the monotonic clock. */
  readonly #oldestMs: number | undefined;
  /** Set once the session is to continue at another shard. */
  #departure: { readonly shard: ShardId; isReported: boolean; onEnd?: () => void } | undefined;

  constructor(parts: Parts, start: AttemptStart, events: AttemptEvents) {
    this.isUnfenced = start.sent > start.confirmed;
    this.#hasPosition = !start.position;
    if (start.waitedMs !== undefined) this.#oldestMs = parts.server.monotonicMs() - start.waitedMs;
    this.#parts = parts;
    this.#start = start;
    this.#events = events;
    this.#confirmed = start.confirmed;
    this.#caughtUp = start.attempt === 0;
  }

  /** Whether a write that seems to change nothing may be tried as a read. */
  get mayTry(): boolean {
    return !this.isFollowed && !this.#unkept.hasOpen && !this.#isConfirmationMissing;
  }

  /** Whether the proxy should confirm replies immediately, and not only with its next request. */
  get awaitsConfirmation(): boolean {
    return this.#isWriteDelayed || this.#numberToSettle > this.#confirmed;
  }

  /** Whether a confirmation has yet to be logged. If so, the proxy must repeat it after a move. */
  get isUnsettled(): boolean {
    return this.#numberToSettle > this.#settledNumber || this.#settlingCount > 0;
  }

  get isRepeated(): boolean {
    return this.#requestNumber <= this.#start.sent;
  }

  get isReplaying(): boolean {
    return this.isRestoring || this.#hasRunHere(this.#requestNumber);
  }

  /** Whether an earlier attempt has got as far as this request, and has written on this shard. */
  #hasRunHere(number: number): boolean {
    return typeof this.#earlier === "object" && number <= this.#earlier.last;
  }

  get isRedirected(): boolean {
    return this.#start.isRedirected === true;
  }

  get awaitsFence(): boolean {
    return this.#earlier === "asked";
  }

  get isBlocked(): boolean {
    return this.#session?.blocked !== undefined;
  }

  get isAuthenticated(): boolean {
    return this.#session?.authenticated === true;
  }

  get consistency(): Consistency | undefined {
    return this.#start.consistency;
  }

  onBlocked(): number {
    this.#events.changed();
    const sinceMs = this.#requestNumber === this.#oldestNumber ? this.#oldestMs : undefined;
    return sinceMs === undefined ? 0 : this.#parts.server.monotonicMs() - sinceMs;
  }

  /**
   * Handles the request with this `number`, and returns as `Server.execute` does.
   * 1. Waits if a stale read needs the client's position, or if earlier attempts must be fenced.
   * 2. Answers the request from the kept replies, if an earlier attempt may have run it.
   * 3. Otherwise runs the request, and records what later writes must do about its reply: carry the
   *    reply into the log, or wait for its confirmation.
   */
  execute(
    session: Session,
    argv: readonly Bytes[],
    number: number,
    takesNewNames: boolean,
  ): boolean {
    const { server } = this.#parts;
    if (this.isOver) return server.answers.reject(session, undefined, NO_LEADER_IN_TIME);
    if (this.#departure !== undefined) return false;
    this.#identify(session, number);
    if (number > this.#start.answered) this.#oldestNumber ??= number;
    if (this.#hasPosition !== true && isStale(session.consistency)) {
      if (this.#hasPosition === false) void this.#reachPosition(session);
      return false;
    }
    if (this.#earlier === "unknown" && this.#needsFence(session, argv, number)) {
      if (!session.idle) return false;
      void this.#fenceEarlierAttempts(session);
    }
    if (this.#earlier === "asked") return false;
    const command = server.commandOf(argv);
    if (command !== undefined) {
      if (isPublish(command) && !this.#mayPublish(session)) return false;
      const isTaken = this.#handleAfterMove(session, command, argv, number);
      if (isTaken !== undefined) return isTaken;
      // The HTTP gateway decides for a whole request where it runs.
      const mayLeave = this.#parts.shards.isSharded && session.redirected === undefined &&
        !this.#hasRunHere(number);
      if (mayLeave && !runsOnAnyShard(command) && this.isAway(session)) {
        this.followTenant(session, number);
        return false;
      }
    }
    const isQueued = session.transaction !== undefined && command?.name !== "exec" &&
      command?.inMulti !== "immediate";
    const repetition = isQueued ? "runs again" : repetitionOf(command, argv, session.authenticated);
    if (this.#unkept.hasOpen && session.idle) this.#unkept.endOpen();
    const previousNumber = this.#requestNumber;
    this.#requestNumber = number;
    this.#execOthers = NO_ARGUMENTS;
    this.#isUnkept = repetition === "kept reply";
    const isTaken = server.execute(session, argv, takesNewNames);
    if (!isTaken) this.#requestNumber = previousNumber;
    else if (repetition === "runs first") this.#unkept.requireConfirmation(number);
    else if (this.#isUnkept) this.#unkept.expect(number);
    this.#isUnkept = false;
    return isTaken;
  }

  /** Whether the session belongs to another shard. */
  isAway(session: Session): boolean {
    return !this.isRestoring && destinationOf(this.#parts.shards, session) !== undefined;
  }

  /**
   * Sends an idle session to its shard, if that is another one. `number`: its last request. Call it
   * again after each change, because the session leaves only once the earlier attempts are fenced
   * (protocol.md, H3).
   */
  followTenant(session: Session, number: number): void {
    if (this.#departure !== undefined || !session.idle || !this.isAway(session)) return;
    this.#identify(session, number);
    if (this.#earlier === "asked") return;
    // This node may not know yet that the tenant has arrived.
    if (this.#start.isRedirected && this.#caughtUp !== true) {
      if (this.#caughtUp === false) void this.#catchUp(session);
    } else if (this.#earlier === "unknown") void this.#fenceEarlierAttempts(session);
    else this.#depart(destinationOf(this.#parts.shards, session)!);
  }

  /** See `ProxiedRequest.leaveFor`. */
  leaveFor(shard: ShardId): Promise<boolean> {
    if (this.isOver) return Promise.resolve(true);
    if (this.front === undefined || this.#earlier === "unknown") return Promise.resolve(false);
    return new Promise((resolve) => this.#depart(shard, () => resolve(true)));
  }

  #depart(shard: ShardId, onEnd?: () => void): void {
    this.#departure = { shard, isReported: false, onEnd };
    this.#reportDeparture();
  }

  /** Waits until the log has released the session's popped elements, which only this shard can do. */
  #reportDeparture(): void {
    const departure = this.#departure;
    if (departure?.isReported !== false || this.isUnsettled || this.isOver) return;
    departure.isReported = true;
    this.#events.moved(departure.shard);
  }

  withMessageNumber(command: LocalCommand): LocalCommand | undefined {
    if (!isPublish(command)) return undefined;
    const number = this.messageNumber = this.#requestNumber;
    const runsNow = this.#session?.idle && this.#session.transaction === undefined;
    if (runsNow) return undefined;
    const run: LocalCommand["run"] = (context, argv) => {
      this.messageNumber = number;
      return command.run(context, argv);
    };
    return { ...command, run };
  }

  mustDelayWrite(): boolean {
    this.#isWriteDelayed = this.#isConfirmationMissing;
    if (this.#isWriteDelayed) this.#events.changed();
    return this.#isWriteDelayed || this.#unkept.hasOpen;
  }

  onAnswered(reply: Reply, pending?: Pending): void {
    // The unfenced read may have waited for the disk, and seen a later write of its session.
    if (this.#readsUnfenced && this.#earlier === "unknown" && this.#hasLaterWrite) this.#fail();
    if (pending?.inMemory && this.memoryTimeline === undefined) {
      if ((pending.command.tries ?? pending.command).path === "write") {
        this.memoryTimeline = this.#parts.ownProxySessions.timeline;
        this.#events.changed();
      }
    }
    const number = pending === undefined
      ? this.#requestNumber
      : pending.ticket?.number ?? this.#numbersWithoutTicket?.get(pending);
    if (number === undefined) return;
    if (this.#isUnkept && number === this.#requestNumber) {
      this.#isUnkept = false;
      this.#unkept.expect(number);
    }
    if (!this.#unkept.hasOpen) return;
    // Do not carry the replies of a transaction's local commands. These commands run again, and
    // their replies may contain secrets.
    if (reply instanceof TransactionReply) {
      reply = pending === undefined ? reply.replies.map(() => null) : reply.replies;
    }
    const bytesMax = this.logsReads ? CARRIED_IN_REQUEST_BYTES : CARRIED_BYTES;
    this.#unkept.recordReply(number, reply, bytesMax);
  }

  onExec(queue: readonly QueuedCommand[]): void {
    this.#execOthers = encodeOthers(queue);
  }

  ticket(): Ticket {
    const { id, sentMs } = this;
    return {
      id,
      attempt: this.#start.attempt,
      number: this.#requestNumber,
      previous: 0,
      confirmed: this.#deliveredNumber,
      sentMs,
      others: this.#execOthers,
      notes: NO_ARGUMENTS,
    };
  }

  /**
   * Completes the ticket of a command that goes to the log: links it to the previous command, and
   * adds the replies that it carries. A read that other nodes cannot run loses its ticket.
   */
  onLogged(pending: Pending): void {
    const { session, command, argv } = pending;
    const ticket = pending.ticket!;
    const isWrite = command.path === "write";
    const mayWait = command.waiting?.mayWait(withoutWrappers(argv)) === true;
    const isKept = isWrite ||
      (argv[0] === EXEC_NAME ? !omitsOthers(ticket) : !mayWait && runsAnywhere(command, argv));
    if (!isKept) {
      (this.#numbersWithoutTicket ??= new WeakMap()).set(pending, ticket.number);
      pending.ticket = undefined;
      return;
    }
    ticket.previous = this.#lastLogged > this.#confirmed ? this.#lastLogged : 0;
    // A blocking command may have waited outside the log for longer than a session lives.
    ticket.sentMs = this.sentMs;
    this.#lastLogged = ticket.number;
    const hasReads = !isWrite || ticket.others.length > 0;
    ticket.notes = encodeNotes(hasReads ? readerOf(session) : undefined, this.#unkept.take());
    // A blocking command may time out, and the log keeps no reply for a timeout.
    if (mayWait) return;
    if (ticket.number === this.#requestNumber) this.#isUnkept = false;
    this.#unkept.cancelExpected(ticket.number);
  }

  onReadRerun({ ticket }: Pending): void {
    if (ticket !== undefined) this.#unkept.requireConfirmation(ticket.number);
  }

  onElementsHeld(pending: Pending): void {
    pending.isPutBack = !this.#recordHeldPop(pending.session, pending.ticket!.number) &&
      !pending.silent;
  }

  endIfUnavailable(reply: ErrorReply): void {
    if (NODE_FAILURES.has(reply) || reply.text.startsWith("CLUSTERDOWN ")) this.#fail();
  }

  /**
   * Called after long replies. Logs their confirmation early, so that the nodes need not keep them
   * until the session's next command.
   */
  settleSoon(): void {
    if (this.#lastLogged > this.#confirmed) {
      this.#numberToSettle = Math.max(this.#numberToSettle, this.#lastLogged);
    }
  }

  /** The proxy has passed on the replies up to this number. */
  confirm(confirmed: number): void {
    if (!(confirmed > this.#confirmed)) return;
    this.#confirmed = confirmed;
    this.#unkept.confirm(confirmed);
    if (this.#numberToSettle > this.#settledNumber) {
      this.#settledNumber = confirmed;
      this.#trackSettlement(this.#settle("confirm"));
    }
    if (!this.#isWriteDelayed) return;
    this.#isWriteDelayed = false;
    this.#session!.resume();
  }

  /** Logs a confirmation that an earlier attempt, with this session ID, may not have logged. */
  confirmEarlier(id: Bytes): void {
    const step = this.#settleStep("confirm", id);
    this.#trackSettlement(this.#parts.ownProxySessions.settleIfKnown(step));
  }

  /**
   * Ends the session after its client has left. Resolves to whether the end was logged or needs no
   * entry. `earlierId`: as for `confirmEarlier`.
   */
  close(earlierId: Bytes): Promise<boolean> {
    this.end();
    if (this.#lastLogged > 0 || typeof this.#earlier === "object") return this.#settle("close");
    if (earlierId === "") return Promise.resolve(true);
    return this.#parts.ownProxySessions.settleIfKnown(this.#settleStep("abandon", earlierId));
  }

  /** Called when the connection to the proxy has ended. The client may still be connected. */
  end(): void {
    this.isOver = true;
    this.#departure?.onEnd?.();
    if (this.#session !== undefined) this.#parts.server.answers.touch(this.#session);
  }

  /** Invalidates a tracking client's whole cache, because this node does not know what it read. */
  invalidate(session: Session): void {
    this.#session = session;
    if (session.tracking !== undefined) this.#parts.tracking.invalidateAll(session);
  }

  /**
   * Whether this node has applied a write of the session whose reply the client has not received.
   */
  get #hasLaterWrite(): boolean {
    return this.#parts.ownProxySessions.lastWriteOf(this.id) > this.#start.answered;
  }

  get #isConfirmationMissing(): boolean {
    return this.#confirmed < Math.min(this.#unkept.toConfirm, this.confirmable);
  }

  /** The confirmation for the log. It stops before a pop whose elements must be put back. */
  get #deliveredNumber(): number {
    return Math.min(this.#confirmed, this.#firstUndone - 1);
  }

  /**
   * Derives the session ID from its name, tenant and user. A login that changes the tenant or the
   * user switches to another ID, whose earlier attempts must be fenced separately.
   */
  #identify(session: Session, number: number): void {
    this.#session = session;
    const { tenantId: tenant, user } = session;
    if (tenant === this.#owner.tenant && user === this.#owner.user) return;
    const { name, sent, confirmed } = this.#start;
    const mayHaveRun = sent > confirmed &&
      (this.id === "" || number <= sent || this.#earlier === "unknown");
    this.#owner = { tenant, user };
    this.#earlier = mayHaveRun ? "unknown" : "none";
    this.#lastLogged = 0;
    for (const each of this.#unkept.take()) this.#unkept.requireConfirmation(each.number);
    const hash = createHash("sha256").update(JSON.stringify([name, tenant, user])).digest();
    this.id = sliceBytes(hash, 0, PROXY_SESSION_ID_BYTES);
    this.#events.changed();
  }

  /**
   * Whether the earlier attempts must be fenced before this request runs. A request that writes
   * nothing needs no fence if it cannot see a later write of its session (S4). As a side effect,
   * may set `#readsUnfenced` if the fence is only deferred, or `#earlier` if none is ever needed.
   */
  #needsFence(session: Session, argv: readonly Bytes[], number: number): boolean {
    if (!session.authenticated) return false;
    const { position, sent, confirmed, answered, sinceMs } = this.#start;
    const command = this.#parts.server.commandOf(argv);
    const mayWrite = this.logsReads || command?.path === "write" || command?.name === "exec";
    if (mayWrite || position === undefined) return true;
    if (number < sent) {
      const isHarmless = command?.path === "read" ||
        repetitionOf(command, argv, /* isLoggedIn */ true) === "runs again";
      const mayHaveExpired = this.sentMs - sinceMs >= PROXY_SESSION_CERTAIN_MS;
      if (!isHarmless || !isStale(session.consistency) || mayHaveExpired || this.#hasLaterWrite) {
        return true;
      }
      this.#readsUnfenced = true;
      return false;
    }
    // The proxy may have answered a write with an error, and that write may still be applied. Only
    // stale reads skip the fence, because they must work without a majority.
    if (number !== this.#oldestNumber || confirmed < answered) return !isStale(session.consistency);
    this.#earlier = "none";
    this.isUnfenced = false;
    return false;
  }

  /**
   * Delays a stale read until this node has applied all that the client has seen (S8). Other
   * consistency levels need no such wait, because their read index is never before that position.
   */
  async #reachPosition(session: Session): Promise<void> {
    const { server } = this.#parts;
    this.#hasPosition = "asked";
    if (!await server.whenReached(this.#start.position!)) return this.#fail();
    this.#hasPosition = true;
    server.answers.touch(session);
  }

  /** Whether a PUBLISH may run now. If not, the session resumes after a sync (N3). */
  #mayPublish(session: Session): boolean {
    if (!session.authenticated) return true;
    if (this.#awaitsSync) return false;
    const { kept, server } = this.#parts;
    const first = this.#start.attempt > 0 ? "first after a move" : "first";
    const synced = kept.syncBeforePublish(session, this.#hasTriedToPublish ? "later" : first);
    this.#hasTriedToPublish = true;
    if (synced === undefined) return true;
    this.#awaitsSync = true;
    void synced.then(() => {
      this.#awaitsSync = false;
      server.answers.touch(session);
    });
    return false;
  }

  /** Fences the earlier attempts through the log, and puts their results in `#earlier`. */
  async #fenceEarlierAttempts(session: Session): Promise<void> {
    this.#earlier = "asked";
    this.#events.changed();
    const { attempt, answered, sent, sinceMs, timeline } = this.#start;
    const record = await this.#parts.ownProxySessions.resume({
      kind: "resume",
      id: this.id,
      tenant: session.tenantId,
      attempt,
      confirmed: this.#start.confirmed,
      answered,
      sent,
      sinceMs,
      timeline,
    });
    if (record === undefined) return this.#fail();
    this.isUnfenced = false;
    this.#events.changed();
    this.#earlier = {
      last: record.last,
      replies: new Map(record.replies.map(({ number, reply }) => [number, reply])),
      pops: new Set(record.pops.map(({ number }) => number)),
    };
    this.#parts.server.answers.touch(session);
  }

  /**
   * Handles a request whose result depends on earlier attempts. Returns the result for `execute`,
   * or undefined if the request may run normally.
   */
  #handleAfterMove(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    number: number,
  ): boolean | undefined {
    const { server: { answers }, ownProxySessions } = this.#parts;
    const { name, path } = command;
    if (!session.authenticated) {
      if (number > this.#start.sent) return undefined;
      this.#hasRepeatedLogin ||= isLogin(command, argv);
      // The repeated login may have succeeded in the earlier attempt, so the write may have run.
      const mayHaveRun = this.#hasRepeatedLogin && (path === "write" || name === "exec");
      return mayHaveRun ? answers.reject(session, undefined, NOT_KEPT) : undefined;
    }
    if (name === "wait" || name === "waitaof") {
      if (this.#caughtUp === false) void this.#catchUp(session);
      if (this.#caughtUp !== true) return false;
      if ((this.memoryTimeline ?? ownProxySessions.timeline) !== ownProxySessions.timeline) {
        if (!answers.reject(session, command, MAYBE_LOST)) return false;
        // Disconnect the client, because its next WAITAOF would not cover the lost writes. A direct
        // client would also have lost its connection.
        session.close();
        return true;
      }
    }
    // The tenant's new home would not recognize the retry of a message that was published here.
    if (isPublish(command) && session.transaction === undefined && this.isAway(session)) {
      const receivers = this.#parts.kept.receiversOfRetry(this.id, number);
      if (receivers !== undefined) {
        if (!session.idle) return false;
        answers.sendReply(session, receivers);
        return true;
      }
    }
    if (typeof this.#earlier !== "object" || number > this.#earlier.last) return undefined;
    if (!session.idle) return false;
    return this.#answerFromKept(session, command, argv, number, this.#earlier) || undefined;
  }

  async #catchUp(session: Session): Promise<void> {
    this.#caughtUp = "asked";
    if (!await this.#parts.ownProxySessions.catchUp()) return this.#fail();
    this.#caughtUp = true;
    this.#parts.server.answers.touch(session);
  }

  /**
   * Answers a request up to the session's last write with its kept reply, or with UNKNOWN (S5).
   * Returns false if the request does not depend on the data, and so runs again.
   */
  #answerFromKept(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    number: number,
    { replies, pops }: EarlierResults,
  ): boolean {
    const { server, transactions } = this.#parts;
    const isQueueing = session.transaction !== undefined;
    const runsAgain = isQueueing
      ? command.name !== "exec"
      : repetitionOf(command, argv, /* isLoggedIn */ true) !== "kept reply";
    if (runsAgain) return false;
    let reply = replies.has(number) ? replies.get(number) as Reply : NOT_KEPT;
    replies.delete(number);
    if (pops.has(number) && !this.#recordHeldPop(session, number)) reply = POP_UNDONE;
    if (isQueueing) transactions.answerRepeatedExec(session, reply);
    else server.answers.sendReply(session, reply);
    this.invalidate(session);
    return true;
  }

  /**
   * Records a reply whose popped elements are held until its confirmation (S6). Returns false if
   * the client has disconnected, so that the elements will be put back.
   */
  #recordHeldPop(session: Session, number: number): boolean {
    this.#numberToSettle = Math.max(this.#numberToSettle, number);
    if (session.connection?.hasEnded) this.#firstUndone = Math.min(this.#firstUndone, number);
    return number < this.#firstUndone;
  }

  #settleStep(kind: Settle["kind"], id: Bytes): Settle {
    return { kind, id, attempt: this.#start.attempt, confirmed: this.#deliveredNumber };
  }

  #settle(kind: Settle["kind"]): Promise<boolean> {
    return this.#parts.ownProxySessions.settle(
      this.#settleStep(kind, this.id),
      this.#session!.durability,
    );
  }

  #trackSettlement(settled: Promise<boolean>): void {
    this.#settlingCount++;
    void settled.then((isApplied) => {
      if (!isApplied) return this.#fail();
      if (--this.#settlingCount === 0) this.#events.changed();
      this.#reportDeparture();
    });
  }

  #fail(): void {
    this.end();
    this.#events.failed();
  }
}

const UNCONFIRMED_REPLY = new Wait("the proxy may repeat a request that must not see this write");

/** Delays a write behind a proxy until its session's earlier replies are confirmed or kept. */
export class ProxyRetryRule implements Rule {
  readonly stages: readonly Stage[] = ["log"];
  /** Set when the first attempt begins. */
  isActive = false;

  check({ session, command }: ClientRequest): Verdict {
    const mustDelay = command.path === "write" && session.attempt?.mustDelayWrite();
    return mustDelay ? UNCONFIRMED_REPLY : "run";
  }
}

function isPublish({ path, name }: RunnableCommand): boolean {
  return path === "local" && (name === "publish" || name === "spublish");
}

/** The settings that a session's reads depend on; undefined if they are the defaults. */
function readerOf({ deepestFirst, restriction, user }: Session): ReaderSettings | undefined {
  if (!deepestFirst && restriction === undefined) return undefined;
  return { deepestFirst, user: restriction && user };
}
