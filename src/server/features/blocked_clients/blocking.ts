import type { Bytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import { resolve } from "../../../commands/table.ts";
import { Waiting } from "../../../commands/waiting_part.ts";
import type { DataCommand } from "../../../commands/command.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { ErrorReply, NIL_ARRAY, type Reply, unknownOutcome } from "../../../resp/reply.ts";
import type { Identity } from "../../../storage/log/types.ts";
import type { Answers } from "../../clients/answers.ts";
import { NO_LEADER_IN_TIME, OUTCOME_UNKNOWN, STOPPING } from "../../errors.ts";
import { hasUndecidedExpiry } from "../../reads/reads.ts";
import type { Blocked, Pending, Session, UnblockReason } from "../../clients/session.ts";
import type { Touches } from "../../clients/touches.ts";
import { withoutWrappers, withUser } from "../../entries/run_as.ts";
import { commandOf, type RunGuarded, type Waiter, Waiters } from "./waiters.ts";
import {
  CANCEL_NAME,
  type HeldAs,
  type LocalBlocking,
  resolveWaiting,
  RETRY_NAME,
  REWAIT_NAME,
  WORKER_BYTES,
} from "./waiting_commands.ts";
import { withArguments } from "../../clients/request.ts";
import type { PopDelivery } from "../../../commands/config/pop_delivery.ts";
import type { OnOutcome, OwnPops } from "../pops/own_pops.ts";
import { TIMEOUT_INTERVAL_MS, TimeoutBatches } from "./timeout_batches.ts";
import { mayUse, type UnloggedWait, UnloggedWaits } from "./unlogged_waits.ts";
import { waiterBytes } from "../../clients/client_memory.ts";

export const UNBLOCKED: ErrorReply = new ErrorReply(
  "UNBLOCKED client unblocked via CLIENT UNBLOCK",
);
/** The reply of an unblocked client. STOPPING is not sent: the connection closes instead. */
const UNBLOCK_REPLIES: Readonly<Record<UnblockReason, Reply>> = {
  timeout: NIL_ARRAY,
  error: UNBLOCKED,
  gone: NIL_ARRAY,
  close: STOPPING,
};

/** A longer timer would overflow and fire immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1;
/** The minimum interval between retries of a command that can be served by the passing of time. */
const RETRY_MS_MIN = 250;

export interface BlockingOptions {
  readonly answers: Answers;
  readonly clock: Clock;
  readonly touches: Touches;
  readonly identity: Identity;
  /** The blocked commands of all nodes. */
  readonly waiters: () => Waiters;
  readonly pops: Pick<OwnPops, "track" | "release" | "isInDoubt" | "verify">;
  readonly requestTimeoutMs: number;
  /** Returns the error for a command that its user may no longer run. */
  readonly revoked: (pending: Pending) => ErrorReply | undefined;
  /** Sends a command to the log without waiting for its reply. */
  readonly enqueue: (pending: Pending) => void;
  /** Calls `run` once the entry that is being applied is synced on a majority. */
  readonly whenDurable: (run: () => void) => void;
  /** Whether all applied entries are synced on a majority. */
  readonly isDurable: () => boolean;
  /** Resolves to true once this node has applied all writes that were answered before the call. */
  readonly catchUp: () => Promise<boolean>;
  /**
   * Sends the command of an unlogged wait to the log, ahead of all later commands. Returns the
   * command as it is queued.
   */
  readonly logWait: (pending: Pending) => Pending;
}

/** An unlogged wait that was sent to the log, and is not applied yet. */
interface SentWait {
  /** When the client began to wait, on the monotonic clock. */
  readonly sinceMs: number;
  /** Makes the client count as blocked meanwhile. */
  readonly blocked: Blocked;
  readonly onApplied: (() => void)[];
}

/** A blocked client of this node. */
class BlockedClient {
  readonly pending: Pending;
  /**
   * The sequence number of the command in the log; for a read, its position in `#readWaiters`; 0
   * for an unlogged wait.
   */
  id: number;
  /** When the client began to wait, on the monotonic clock. */
  blockedAtMs: number | undefined;
  timer: Timer | undefined;
  /** The timer for the next retry. Set only if the passing of time may serve the command. */
  retry: Timer | undefined;
  /** Cancellations in progress. `settle` is passed whether the client was still blocked. */
  readonly endings: Readonly<{ kind: UnblockReason; settle: (wasBlocked: boolean) => void }>[] = [];
  /** The client was answered, or has disconnected. */
  isOver = false;
  /** The command was served, and its reply waits for the log to confirm its hold (../pops/). */
  isConfirming = false;
  /** The leader dropped the command, and this node has asked to block it again. */
  isDropped = false;

  constructor(pending: Pending, id: number) {
    this.pending = pending;
    this.id = id;
  }
}

/**
 * The blocked clients of this node. Commands that write are blocked in the replicated state, in one
 * order with the commands of all other nodes (`waiters.ts`). The log order also decides whether a
 * command is served, times out or is cancelled. The leader logs such a command only when another
 * command could wake it (`unlogged_waits.ts`). Reads (XREAD BLOCK) take nothing from other clients,
 * so they are blocked only on this node.
 */
export class Blocking implements LocalBlocking {
  readonly node: number;
  readonly incarnation: number;
  readonly unloggedWaits: UnloggedWaits;
  readonly #options: BlockingOptions;
  readonly #timeouts: TimeoutBatches;
  readonly #sentWaits = new WeakMap<Session, SentWait>();
  /** The result of the `catchUp` that the timeouts of this turn share. */
  #catchingUp: Promise<boolean> | undefined;
  /** The clients whose command is blocked in the replicated state, by its sequence number. */
  readonly #loggedClients = new Map<number, BlockedClient>();
  /** The clients whose read is blocked on this node only, by its position in `#readWaiters`. */
  readonly #readingClients = new Map<number, BlockedClient>();
  readonly #readWaiters: Waiters;
  #lastReadPosition = 0;

  constructor(options: BlockingOptions) {
    this.#options = options;
    this.node = options.identity.nodeId;
    this.incarnation = options.identity.incarnation;
    this.#readWaiters = new Waiters(() => options.touches.update());
    options.touches.add(this.#readWaiters);
    this.unloggedWaits = new UnloggedWaits(options.touches);
    this.#timeouts = new TimeoutBatches(options.clock);
  }

  /** The number of blocked clients. */
  get count(): number {
    return this.#loggedClients.size + this.#readingClients.size + this.unloggedWaits.size;
  }

  /** Starts a command that may block. The session starts no other command until the reply. */
  beginBlockable({ session }: Pending): void {
    session.localBegins();
    session.onGiveUp = () => this.#endBlockable(session);
  }

  /** Called when a command that might have blocked is answered immediately. */
  onAnswered({ session, command, argv }: Pending): void {
    if (command.waiting?.mayWait(withoutWrappers(argv))) this.#endBlockable(session);
  }

  // --- in the leader's memory ------------------------------------------------------------------

  /**
   * Blocks a write without logging it. `waiting`: how it would block on the applied data.
   * `unapplied`: all commands that would be ahead of it in the log. Returns false if the write must
   * be logged.
   */
  blockUnlogged(pending: Pending, { keys, timeoutMs }: Waiting, unapplied: Pending[]): boolean {
    const { db, argv } = pending;
    const waiters = this.#options.waiters();
    // Only the state machine can reject a long command for its memory.
    const mustLog = waiterBytes(pending) > WORKER_BYTES ||
      unapplied.some((earlier) => mayUse(earlier, db, keys)) ||
      keys.some((key) => waiters.isDestination(db, key));
    if (mustLog) return false;
    const client = new BlockedClient(pending, /* id */ 0);
    const sinceMs = this.#options.clock.monotonicMs();
    const wait: UnloggedWait = { db, argv, keys, log: () => this.#log(client, sinceMs) };
    const end = (kind: UnblockReason) => {
      this.unloggedWaits.remove(wait);
      this.#answer(client, UNBLOCK_REPLIES[kind]);
    };
    this.unloggedWaits.add(wait);
    // Group commit must not wait for this client's next write.
    pending.session.writeHabit.score = 0;
    this.#block(client, timeoutMs, end, async () => {
      const isLeading = await this.#catchUp();
      if (!this.unloggedWaits.has(wait)) return;
      // The nil reply is a read. For a `disk` client it must not depend on entries that may be lost.
      if (isLeading && (pending.inMemory || this.#options.isDurable())) end("timeout");
      else this.unloggedWaits.logAheadOf(wait);
    });
    return true;
  }

  #catchUp(): Promise<boolean> {
    return this.#catchingUp ??= Promise.resolve().then(() => {
      this.#catchingUp = undefined;
      return this.#options.catchUp();
    });
  }

  /** Sends an unlogged wait to the log. From then on, the log order decides how it ends. */
  #log({ pending, timer }: BlockedClient, sinceMs: number): void {
    const { clock, requestTimeoutMs, logWait } = this.#options;
    const { session } = pending;
    timer?.cancel();
    const startMs = clock.monotonicMs();
    const queued = logWait({ ...pending, startMs, deadlineMs: startMs + requestTimeoutMs });
    const onApplied: (() => void)[] = [];
    const blocked: Blocked = session.blocked = {
      end: (kind) => {
        // If the command has not been sent yet, it must not take data for a client that has left.
        if (kind === "gone") queued.isWithdrawn = true;
        return new Promise((settle) =>
          onApplied.push(() => settle(session.blocked?.end(kind) ?? false))
        );
      },
    };
    this.#sentWaits.set(session, { sinceMs, blocked, onApplied });
  }

  /** The session's command is now blocked in the log, or has ended. */
  #endSentWait(session: Session): void {
    const sent = this.#sentWaits.get(session);
    if (sent === undefined) return;
    this.#sentWaits.delete(session);
    if (session.blocked === sent.blocked) session.blocked = undefined;
    for (const run of sent.onApplied) run();
  }

  // --- in the log ------------------------------------------------------------------------------

  /** Called when this node's command with this sequence number has blocked. */
  onBlocked(sequence: number, pending: Pending, waiting: Waiting): void {
    const client = new BlockedClient(pending, sequence);
    this.#loggedClients.set(sequence, client);
    // Count this for a closed session too, which otherwise keeps its reserved keys and memory.
    if (!pending.isAbandoned) pending.session.loggedEnds();
    if (pending.isAbandoned || pending.session.closed) {
      client.isOver = true;
      this.#cancel(client, "gone");
      // The session of an abandoned command may already have sent its next wait.
      if (!pending.isAbandoned) this.#endSentWait(pending.session);
      return;
    }
    this.#block(client, waiting.timeoutMs, (kind) => this.#cancel(client, kind));
    if (waiting.retryMs !== undefined) this.#planRetry(client, waiting.retryMs);
    this.#endSentWait(pending.session);
  }

  onServed(waiter: Waiter, reply: Reply, heldAs?: HeldAs): void {
    if (heldAs === "at-most-once") return this.#confirmFirst(waiter, reply, heldAs);
    const serve = () =>
      heldAs === "at-least-once" && this.#options.pops.isInDoubt
        ? this.#confirmFirst(waiter, reply, heldAs)
        : this.#serve(waiter, reply, heldAs);
    // A write with `memory` durability may serve a client that requires `disk` durability. That
    // client's reply must wait until the entry is synced.
    if (this.#loggedClients.get(waiter.sequence)?.pending.inMemory !== false) serve();
    else this.#options.whenDurable(serve);
  }

  /**
   * Replies once the log shows that the elements were not put back. If they were, the client stays
   * blocked. With `at-most-once`, that entry also releases the elements.
   */
  #confirmFirst(waiter: Waiter, reply: Reply, heldAs: PopDelivery): void {
    const { sequence } = waiter;
    const client = this.#loggedClients.get(sequence);
    if (client === undefined || client.isOver) return this.#serve(waiter, reply, heldAs);
    const releases = heldAs === "at-most-once";
    const onOutcome: OnOutcome = (wasHeld) => {
      client.isConfirming = false;
      if (wasHeld === undefined) this.#finishLogged(sequence, OUTCOME_UNKNOWN);
      else if (wasHeld) this.onServed(waiter, reply, releases ? undefined : heldAs);
      else this.onDropped(waiter);
    };
    client.isConfirming = true;
    if (releases) this.#options.pops.release(sequence, client.pending, onOutcome);
    else this.#options.pops.verify(sequence, onOutcome);
  }

  /** Replies to the client, or puts the popped elements back if the client cannot get them. */
  #serve(waiter: Waiter, reply: Reply, heldAs: HeldAs | undefined): void {
    const { pops, revoked } = this.#options;
    const { sequence, argv, db } = waiter;
    const client = this.#loggedClients.get(sequence);
    const isClientWaiting = client !== undefined && !client.isOver;
    // Before state machine version 5, the log does not record the user, so the command was served
    // without a permission check.
    const refusal = isClientWaiting ? revoked(client.pending) : undefined;
    const isDelivered = isClientWaiting && refusal === undefined;
    const session = client?.pending.session;
    // A proxy's client has left only if the proxy says so. Otherwise the session may move to
    // another node, which sends the kept reply, so the elements must not be put back.
    const mayMove = session?.attempt !== undefined && !session.inputEnded;
    if (heldAs === "session") session?.attempt?.onElementsHeld(client!.pending);
    else if (heldAs !== undefined) {
      pops.track(sequence, isDelivered ? client.pending : undefined);
    } else if (!isDelivered && client !== undefined && !mayMove) {
      const args = commandOf(waiter).putBack?.(argv, reply);
      if (args !== undefined) this.#send(client, args, db);
    }
    const isWithheld = refusal !== undefined && !(reply instanceof ErrorReply);
    const answer = isWithheld ? unknownOutcome(`The reply is withheld: ${refusal.text}`) : refusal;
    this.#finishLogged(sequence, answer ?? reply);
  }

  onCancelled(sequence: number, wasBlocked: boolean): void {
    const client = this.#loggedClients.get(sequence);
    // Ignore a cancellation meanwhile, because the confirmation decides the outcome.
    const ending = client?.isConfirming ? undefined : client?.endings.shift();
    if (client === undefined || ending === undefined) return;
    if (wasBlocked) this.#finishLogged(sequence, UNBLOCK_REPLIES[ending.kind]);
    ending.settle(wasBlocked);
  }

  onRetried(sequence: number, afterMs: number | undefined): void {
    const client = this.#loggedClients.get(sequence);
    if (client === undefined || client.endings.length > 0 || afterMs === undefined) return;
    this.#planRetry(client, Math.max(afterMs, RETRY_MS_MIN));
  }

  #planRetry(client: BlockedClient, afterMs: number): void {
    client.retry?.cancel();
    client.retry = this.#options.clock.after(Math.min(afterMs, TIMER_MS_MAX), () => {
      if (!client.isOver) this.#send(client, [RETRY_NAME, String(client.id)], /* db */ 0);
    });
  }

  onDropped(waiter: Waiter): void {
    const client = this.#loggedClients.get(waiter.sequence);
    if (client === undefined) return;
    // A cancellation in progress would not find the command any more.
    if (client.endings.length > 0) return this.onCancelled(waiter.sequence, /* wasBlocked */ true);
    // A proxy session may have moved to another node by now, so let the proxy repeat the command.
    if (client.pending.ticket !== undefined) {
      return this.#finishLogged(waiter.sequence, NO_LEADER_IN_TIME);
    }
    client.isDropped = true;
    const { position, sequence, keys, user, argv } = waiter;
    const args = [REWAIT_NAME, String(position), String(sequence), String(keys.length)];
    this.#send(client, [...args, ...keys, ...withUser(user, argv)], waiter.db);
  }

  onBlockedAgain(from: number, to: number): void {
    const client = this.#loggedClients.get(from);
    if (client === undefined) return;
    // A retry that was in progress has missed the dropped command, so schedule another.
    if (client.retry !== undefined) this.#planRetry(client, RETRY_MS_MIN);
    this.#loggedClients.delete(from);
    client.isDropped = false;
    client.id = to;
    this.#loggedClients.set(to, client);
    // Pending cancellations name the old sequence number, so send them again with the new one.
    for (let left = client.endings.length; left > 0; left--) {
      this.#send(client, [CANCEL_NAME, String(to)], /* db */ 0);
    }
  }

  /**
   * Called after a snapshot has replaced the state. The outcome of a command that is not blocked in
   * the snapshot is unknown.
   */
  snapshotInstalled(): void {
    for (const [sequence, { isDropped, isConfirming }] of [...this.#loggedClients]) {
      if (isDropped || isConfirming || this.#isWaiting(sequence)) continue;
      this.#finishLogged(sequence, OUTCOME_UNKNOWN);
    }
    this.#readWaiters.markAllReady();
  }

  /** Handles a command whose log entry a snapshot replaced. Returns true if it is still blocked. */
  waitsInSnapshot(sequence: number, pending: Pending): boolean {
    const { waiting } = pending.command;
    if (pending.argv[0] === REWAIT_NAME) return this.#rewaitsInSnapshot(sequence, pending);
    if (pending.argv[0] === RETRY_NAME) this.onRetried(Number(pending.argv[1]), RETRY_MS_MIN);
    if (!this.#isWaiting(sequence) || waiting === undefined) return false;
    // An abandoned command has lost its arguments, and needs no timeout.
    const timeoutMs = pending.isAbandoned ? 0 : waiting.timeoutMs(withoutWrappers(pending.argv));
    const retryMs = waiting.retryMs === undefined ? undefined : RETRY_MS_MIN;
    this.onBlocked(sequence, pending, new Waiting([], timeoutMs, undefined, retryMs));
    return true;
  }

  #rewaitsInSnapshot(sequence: number, { argv: [, , droppedSequence] }: Pending): boolean {
    const isWaiting = this.#isWaiting(sequence);
    if (isWaiting) this.onBlockedAgain(Number(droppedSequence), sequence);
    else this.#finishLogged(Number(droppedSequence), OUTCOME_UNKNOWN);
    return isWaiting;
  }

  #isWaiting(sequence: number): boolean {
    return this.#options.waiters().find(this.node, this.incarnation, sequence) !== undefined;
  }

  /** Answers and removes a client whose command was blocked in the replicated state. */
  #finishLogged(sequence: number, reply: Reply): void {
    const client = this.#loggedClients.get(sequence);
    this.#loggedClients.delete(sequence);
    if (client === undefined) return;
    for (const { settle } of client.endings.splice(0)) settle(false);
    this.#answer(client, reply);
  }

  /** Logs a command that unblocks the client. The client may be served before that is applied. */
  #cancel(
    client: BlockedClient,
    kind: UnblockReason,
    settle: (wasBlocked: boolean) => void = () => {},
  ): void {
    const isFirst = client.endings.length === 0;
    client.endings.push({ kind, settle });
    this.#send(client, [CANCEL_NAME, String(client.id)], /* db */ 0);
    if (!isFirst) return;
    const { clock, requestTimeoutMs } = this.#options;
    client.timer?.cancel();
    client.retry?.cancel();
    client.retry = undefined;
    client.timer = clock.after(requestTimeoutMs, () => this.#answer(client, OUTCOME_UNKNOWN));
  }

  #send(client: BlockedClient, argv: readonly Bytes[], db: number): void {
    const { pending } = client;
    this.#options.enqueue({
      ...withArguments(pending, argv),
      command: (resolveWaiting(argv[0]) ?? resolve(argv)) as Pending["command"],
      db,
      deadlineMs: 0,
      wasSent: false,
      isWithdrawn: false,
      ticket: undefined,
      // The reply is ignored, and the command is resent until it is applied.
      isAbandoned: true,
    });
  }

  // --- on this node alone ----------------------------------------------------------------------

  /** Runs a read that may block. Returns undefined if it blocks, or must go through the log. */
  read(context: DataContext, pending: Pending, command: DataCommand): Reply | undefined {
    const outcome = command.waiting!.tryServe(context, pending.argv);
    // The read will run again through the log, and only that run may block it.
    if (hasUndecidedExpiry(context, pending.session)) return undefined;
    if (!(outcome instanceof Waiting)) {
      this.onAnswered(pending);
      return outcome;
    }
    if (outcome.argv !== undefined) pending.session.blockedAs?.(outcome.argv);
    const position = ++this.#lastReadPosition;
    const client = new BlockedClient(pending, position);
    this.#readingClients.set(position, client);
    this.#readWaiters.add({
      position,
      node: 0,
      incarnation: 0,
      sequence: position,
      db: pending.db,
      argv: outcome.argv ?? pending.argv,
      keys: [...new Set(outcome.keys)],
    });
    this.#block(client, outcome.timeoutMs, (kind) => {
      this.#finishRead(position, UNBLOCK_REPLIES[kind]);
    });
    return undefined;
  }

  get hasReadyReads(): boolean {
    return this.#readWaiters.hasReady;
  }

  /** Answers the blocked reads that found their data. */
  serveReads(context: DataContext, attempt: RunGuarded): void {
    this.#readWaiters.serve(
      context,
      attempt,
      ({ position }, reply) => this.#finishRead(position, reply),
      /* areReads */ true,
    );
  }

  /** Ends each blocked read for whose keys `refusalOf` returns an error. */
  endReads(refusalOf: (db: number, keys: readonly Bytes[]) => ErrorReply | undefined): void {
    for (const { position, db, keys } of [...this.#readWaiters.all()]) {
      const refusal = refusalOf(db, keys);
      if (refusal !== undefined) this.#finishRead(position, refusal);
    }
  }

  #finishRead(position: number, reply: Reply): void {
    const client = this.#readingClients.get(position);
    if (client === undefined) return;
    this.#readingClients.delete(position);
    const waiter = this.#readWaiters.find(/* node */ 0, /* incarnation */ 0, position);
    if (waiter !== undefined) this.#readWaiters.remove(waiter);
    this.#answer(client, reply);
  }

  // --- all blocked clients ---------------------------------------------------------------------

  /**
   * Marks the session as blocked, and starts its timeout (0: none). The timeout is reduced by the
   * time that the command has already waited, on another node or outside the log.
   */
  #block(
    client: BlockedClient,
    timeoutMs: number,
    end: (kind: UnblockReason) => void,
    onTimeout = (): void => end("timeout"),
  ): void {
    const { session, command } = client.pending;
    client.blockedAtMs ??= this.#options.clock.monotonicMs();
    session.blocked = {
      end: (kind) => {
        // A client that is gone gets no reply.
        if (kind === "gone") client.isOver = true;
        return new Promise((settle) => {
          if (this.#loggedClients.get(client.id) === client) {
            this.#cancel(client, kind, settle);
          } else {
            end(kind);
            settle(true);
          }
        });
      },
    };
    const waitedMs = session.attempt?.onBlocked() || this.#unloggedMs(session);
    if (timeoutMs > 0) {
      // The timeout of a read needs no other node.
      const isBatched = timeoutMs >= TIMEOUT_INTERVAL_MS && command.path === "write";
      this.#startTimeout(client, Math.max(1, Math.ceil(timeoutMs - waitedMs)), () => {
        if (isBatched) client.timer = this.#timeouts.schedule(onTimeout) ?? client.timer;
        else onTimeout();
      });
    }
    if (session.inputEnded) session.close(/* now */ true);
    else if (session.isFinishing) end("close");
  }

  /** How long the session's command has waited, if it began as an unlogged wait; otherwise 0. */
  #unloggedMs(session: Session): number {
    const sent = this.#sentWaits.get(session);
    return sent === undefined ? 0 : this.#options.clock.monotonicMs() - sent.sinceMs;
  }

  #startTimeout(client: BlockedClient, timeoutMs: number, expire: () => void): void {
    const delayMs = Math.min(timeoutMs, TIMER_MS_MAX);
    client.timer = this.#options.clock.after(delayMs, () => {
      if (timeoutMs > delayMs) this.#startTimeout(client, timeoutMs - delayMs, expire);
      else expire();
    });
  }

  #answer(client: BlockedClient, reply: Reply): void {
    client.timer?.cancel();
    client.retry?.cancel();
    const { pending, blockedAtMs } = client;
    const { session } = pending;
    if (client.isOver) return;
    client.isOver = true;
    session.blocked = undefined;
    this.#endBlockable(session);
    if (reply === STOPPING) return session.dismiss(/* now */ false);
    this.#options.answers.complete(pending, reply, /* durationMs */ 0, undefined, blockedAtMs);
  }

  /** Lets the session start its next command. */
  #endBlockable(session: Session): void {
    session.localEnds();
    session.onGiveUp = undefined;
    this.#endSentWait(session);
  }
}
