import type { Bytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Deadlines } from "../../base/deadlines.ts";
import type { LocalCommand, RunnableCommand } from "../../commands/command.ts";
import type { NodeView } from "../../commands/local_context.ts";
import { Moved } from "../../commands/sharding/rules.ts";
import { findCommand } from "../../commands/table.ts";
import { TENANT_REMOVED } from "../../commands/tenants/limits.ts";
import { ErrorReply, type PushReply, type Reply, SequenceReply } from "../../resp/reply.ts";
import { withoutWrappers } from "../entries/run_as.ts";
import { POP_UNDONE, WITHDRAWN } from "../errors.ts";
import { Metrics } from "../metrics/metrics.ts";
import type { AuditLog } from "./audit_log.ts";
import type { Pending, Session } from "./session.ts";
import { type OnNoSpace, UnreadReplies } from "./unread_replies.ts";

/** How many calls of `turnMs` share one reading of the clock. */
const CALLS_PER_CLOCK_READ = 16;
/**
 * The calls of `countStep` between two calls of `working`. With new clients, this many steps take
 * about ten milliseconds.
 */
const STEPS_PER_KEEPALIVE = 64;

/** Observes what has run. Durations do not include the time that a command waited. */
export interface CommandObserver {
  ran(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
    reply: Reply,
  ): void;
  calledByScript(session: Session, argv: readonly Bytes[], durationMs: number): void;
  expired(durationMs: number): void;
}

export interface AnswersOptions {
  readonly clock: Clock;
  readonly deadlines: Pick<Deadlines, "nowMs">;
  /** Asks for another turn of the loop. */
  readonly schedule: () => void;
  /** Asks only for a call of `flush`. */
  readonly scheduleOutput: () => void;
  /** Called regularly in a long turn, so that the node can send keepalives. */
  readonly working: () => void;
  readonly fatal: (error: unknown) => void;
  /** The view of this node for local commands. */
  readonly node: (session: Session) => NodeView;
  readonly observer?: CommandObserver;
  readonly audit?: AuditLog;
  /** Adds the address to a redirection. */
  readonly redirect: (session: Session, moved: Moved) => ErrorReply;
  /** The limit for the unread replies of all clients. */
  readonly repliesBytes: number;
  /** Returns the error for a command in progress that its user may no longer run. */
  readonly revoked: (pending: Pending) => ErrorReply | undefined;
}

/**
 * Delivers replies to sessions, in the order of their requests, and runs local commands (those that
 * need neither the log nor a read index). Reports each finished command to the metrics, its tenant,
 * the observer and the audit log. Delivered replies are buffered until `flush` sends them, at the
 * end of the turn (the iteration of the event loop).
 */
export class Answers {
  readonly metrics = new Metrics();
  readonly unread = new UnreadReplies();
  readonly ownMessages = new OwnMessages();
  /** Undefined in the simulator. */
  readonly audit: AuditLog | undefined;
  /** Called with each command that begins; undefined while there is no listener. */
  onBegin:
    | ((session: Session, command: RunnableCommand, argv: readonly Bytes[]) => void)
    | undefined;
  /** Receives the durations of commands. */
  pacing: Pick<CommandObserver, "ran"> | undefined;
  readonly #options: AnswersOptions;
  /** The last reading of the clock for `turnMs`. */
  readonly #cachedClock = { ms: 0, usesLeft: 0 };
  #stepsInTurn = 0;
  /** Sessions with new replies since the last flush. */
  #touchedSessions: Session[] = [];

  constructor(options: AnswersOptions) {
    this.#options = options;
    this.audit = options.audit;
    this.unread.bytesMax = options.repliesBytes;
  }

  /** A recent reading of the monotonic clock: precise enough as a command's start time. */
  get nowMs(): number {
    return this.#options.deadlines.nowMs;
  }

  /**
   * Counts a request, a flush or a closed connection. Thousands of these in one iteration take as
   * long as a long command, so the node must send keepalives meanwhile.
   */
  countStep(): void {
    if (++this.#stepsInTurn % STEPS_PER_KEEPALIVE === 0) this.#options.working();
  }

  /** Notes that a command of a session begins. */
  begin(session: Session, command: RunnableCommand, argv: readonly Bytes[]): void {
    if (this.onBegin !== undefined && !isStep(command)) this.onBegin(session, command, argv);
    session.lastActiveMs = this.nowMs;
    session.lastCommand = command.name;
    this.metrics.countRequest(session.traffic);
  }

  /**
   * Refuses a request. Returns false if the session has commands in progress, whose replies must
   * come first. The caller must then submit the request again.
   */
  reject(session: Session, command: RunnableCommand | undefined, reply: ErrorReply): boolean {
    if (!session.idle) return false;
    session.lastActiveMs = this.#options.clock.monotonicMs();
    this.metrics.countRejected(command, reply);
    session.tenant.rejected(session, command, reply);
    session.attempt?.endIfUnavailable(reply);
    const refusal = refusalReply(session, command, reply);
    session.attempt?.onAnswered(refusal);
    this.sendReply(session, refusal);
    return true;
  }

  /** Refuses an unknown command, or one with a wrong number of arguments. */
  rejectUnresolved(session: Session, argv: readonly Bytes[], error: ErrorReply): boolean {
    const command = findCommand(argv[0]);
    return this.reject(session, command?.path === "container" ? undefined : command, error);
  }

  /**
   * Delivers a reply after those of the commands in progress, unless CLIENT REPLY suppresses it.
   */
  sendReply(session: Session, reply: Reply): void {
    const silent = session.replyMode !== "on";
    if (session.replyMode === "skip") session.replyMode = "on";
    this.touch(session);
    if (!silent) deliver(session, reply);
  }

  /**
   * Runs a local command. If the session has commands in progress, the command:
   * - runs now and its reply waits, if it has `ignoresEarlierCommands` (as PING has).
   * - runs when the earlier commands are answered, if it has `runsInTurn` (as PUBLISH has).
   * - shares the wait of a SUBSCRIBE in progress, if `Session.mayJoin` allows that.
   *
   * In all other cases, returns false, and the caller must submit the command again later.
   */
  runLocal(session: Session, command: LocalCommand, argv: readonly Bytes[]): boolean {
    const joins = session.mayJoin(command);
    const hasEarlierCommands = !session.idle && !joins;
    const mayRunEarly = command.ignoresEarlierCommands || command.runsInTurn;
    if (hasEarlierCommands && !(mayRunEarly && session.mayAnswerLater)) return false;
    session.lastActiveMs = this.nowMs;
    session.lastCommand = command.name;
    this.metrics.countRequest(session.traffic);
    const isSkipped = session.replyMode === "skip" && command.name !== "client|reply";
    if (session.replyMode === "skip") session.replyMode = "on";
    if (hasEarlierCommands && command.runsInTurn) {
      const bytes = argv.reduce((sum, arg) => sum + arg.length, 0);
      session.runLater((refusal = session.tenant.isValid ? undefined : TENANT_REMOVED) => {
        if (refusal === undefined) this.#run(session, command, argv, isSkipped, deliverNow);
        else deliverNow(session, refusal);
      }, bytes);
    } else if (joins) {
      session.localJoins();
      session.subscription!.join(() => this.#run(session, command, argv, isSkipped, deliverJoined));
    } else this.#run(session, command, argv, isSkipped, deliver);
    return true;
  }

  /**
   * Runs a local command, and passes its reply to `deliverReply`. A command that returns a promise
   * blocks the session's later commands until the promise resolves.
   */
  #run(
    session: Session,
    command: LocalCommand,
    argv: readonly Bytes[],
    isSkipped: boolean,
    deliverReply: typeof deliver,
  ): void {
    const { clock, fatal } = this.#options;
    const startMs = clock.monotonicMs();
    this.ownMessages.begin(session);
    const reply = command.run({ client: session, node: this.#options.node(session) }, argv);
    if (this.onBegin !== undefined) this.onBegin(session, command, argv);
    const silent = isSkipped || session.replyMode !== "on";
    const durationMs = clock.monotonicMs() - startMs;
    const finish = (value: Reply, latencyMs: number) => {
      this.metrics.countCall(command, durationMs, value, latencyMs);
      this.#report(session, command, argv, durationMs, value);
      this.audit?.recordCommand(session, command, argv, value);
      if (!command.runsInTurn) session.attempt?.onAnswered(value);
      this.touch(session);
      // The command may have left work for the Raft group, as CONFIG SET does. PING and the other
      // commands that ignore earlier ones concern only their own session.
      if (!command.ignoresEarlierCommands) this.#options.schedule();
      // Pub/sub messages are delivered whatever CLIENT REPLY says.
      if (!silent || value instanceof SequenceReply) deliverReply(session, value);
    };
    if (!(reply instanceof Promise)) {
      finish(reply, durationMs);
      return this.ownMessages.end();
    }
    this.ownMessages.end();
    session.localBegins();
    reply.then((value) => {
      session.localEnds();
      session.lastActiveMs = this.nowMs;
      if (value instanceof ErrorReply) session.attempt?.endIfUnavailable(value);
      if (value instanceof Moved) value = this.#options.redirect(session, value);
      finish(value, command.blocksClient ? durationMs : clock.monotonicMs() - startMs);
      session.subscription?.confirmed();
    }).catch(fatal);
  }

  /** Notes that a command of an EXEC ran since `startMs`. Returns the monotonic clock. */
  recordExecCommand(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    startMs: number,
    reply: Reply,
  ): number {
    const nowMs = this.#options.clock.monotonicMs();
    const durationMs = nowMs - startMs;
    this.metrics.countCall(command, durationMs, reply);
    this.#report(session, command, argv, durationMs, reply);
    return nowMs;
  }

  /** Notes that a script of a session called a command. */
  recordScriptCall(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
    reply: Reply,
  ): void {
    this.metrics.countCall(command, durationMs, reply);
    session.traffic.commands++;
    this.#options.observer?.calledByScript(session, argv, durationMs);
  }

  /** Notes an expiry pass. */
  recordExpiryPass(durationMs: number): void {
    this.metrics.expiryMs += durationMs;
    this.#options.observer?.expired(durationMs);
  }

  #report(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
    reply: Reply,
  ): void {
    session.traffic.commands++;
    this.pacing?.ran(session, command, argv, durationMs, reply);
    session.tenant.ran(session, command, argv, durationMs, reply);
    this.#options.observer?.ran(session, command, argv, durationMs, reply);
  }

  monotonicMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /**
   * Delivers the reply of a data command in progress, then the replies that waited behind it, and
   * counts the command. `onNoSpace` decides what happens to a reply that does not fit in memory.
   * Returns false, and delivers nothing, if the reply must wait for memory. The latency of a
   * command that has blocked ends at `blockedAtMs`, because the client asked for the wait.
   */
  complete(
    pending: Pending,
    reply: Reply,
    durationMs: number,
    onNoSpace: OnNoSpace = pending.command.path === "read" ? "refuse" : "lose",
    blockedAtMs?: number,
  ): boolean {
    const { session } = pending;
    const command = pending.command.tries ?? pending.command;
    if (pending.restriction !== session.restriction && pending.command.path === "read") {
      reply = this.#options.revoked(pending) ?? reply;
    }
    if (reply instanceof ErrorReply) session.attempt?.endIfUnavailable(reply);
    if (pending.isPutBack) reply = POP_UNDONE;
    // The local commands behind a command that did not run here must not run here either.
    let refusal = reply === WITHDRAWN ? WITHDRAWN : undefined;
    if (reply instanceof Moved) {
      const redirection = reply = this.#options.redirect(session, reply);
      if (session.attempt?.isOver) refusal = redirection;
    }
    const wantsReply = !pending.silent && !session.localRunning;
    if (wantsReply && session.deliver(reply, onNoSpace) === false) return false;
    session.attempt?.onAnswered(reply, pending);
    const readyReplies = session.recordAnswer();
    for (let i = 0; i < readyReplies.length; i++) {
      const next = readyReplies[i];
      if (typeof next === "function") next(refusal);
      else session.deliver(next);
    }
    this.touch(session);
    // `timeout` counts from the reply, which may come long after a blocking command.
    session.lastActiveMs = this.nowMs;
    if (command.isStep) return true;
    // The user lost a permission while the command waited, so it did not run.
    if (command.waiting !== undefined && isDenial(reply)) {
      this.metrics.countRejected(command, reply);
      return true;
    }
    const latencyMs = Math.max(0, (blockedAtMs ?? this.turnMs()) - pending.startMs);
    this.metrics.countCall(command, durationMs, reply, latencyMs);
    this.#report(session, command, withoutWrappers(pending.argv), durationMs, reply);
    if (command.path === "write") {
      this.audit?.recordCommand(session, command, pending.argv, reply, pending.db);
    }
    return true;
  }

  /**
   * The monotonic clock, cached for up to 16 calls in a turn, because reading it costs as much as a
   * fast command.
   */
  turnMs(): number {
    const cached = this.#cachedClock;
    if (cached.usesLeft-- === 0) {
      cached.usesLeft = CALLS_PER_CLOCK_READ - 1;
      cached.ms = this.#options.clock.monotonicMs();
    }
    return cached.ms;
  }

  /** Makes the next call of `turnMs` read the clock again. */
  resetTurnClock(): void {
    this.#cachedClock.usesLeft = this.#stepsInTurn = 0;
  }

  /** Marks a session, so that `flush` sends its output at the end of this turn. */
  touch(session: Session): void {
    if (session.touched) return;
    this.countStep();
    session.touched = true;
    session.onActivity?.();
    this.#touchedSessions.push(session);
    this.#options.scheduleOutput();
  }

  /** Sends the delivered replies, then resumes the sessions that waited for that. */
  flush(): void {
    this.resetTurnClock();
    const touched = this.#touchedSessions;
    if (touched.length === 0) return;
    this.#touchedSessions = [];
    for (const session of touched) {
      this.countStep();
      session.touched = false;
      session.flush();
    }
    for (const session of touched) if (session.mayProceed) session.resume();
  }
}

/** Delivers a reply after those of the commands in progress. */
function deliver(session: Session, reply: Reply): void {
  if (!session.answerLater(reply)) session.deliver(reply);
}

function deliverNow(session: Session, reply: Reply): void {
  session.deliver(reply);
}

function deliverJoined(session: Session, reply: Reply): void {
  session.subscription!.afterHeld(() => session.deliver(reply));
}

function isDenial(reply: Reply): reply is ErrorReply {
  return reply instanceof ErrorReply && reply.text.startsWith("NOPERM ");
}

function isStep(command: RunnableCommand): boolean {
  return command.path !== "local" && command.isStep === true;
}

/** Returns the reply to a refused command. After MULTI, the refusal makes EXEC fail. */
function refusalReply(
  session: Session,
  command: RunnableCommand | undefined,
  reply: ErrorReply,
): ErrorReply {
  if (command?.name !== "exec") {
    if (session.transaction !== undefined) session.transaction.isBroken = true;
    return reply;
  }
  session.endTransaction();
  // Cluster clients act on these codes.
  if (/^(MOVED|CROSSSLOT) /.test(reply.text)) return reply;
  const reason = reply.text.replace(/^ERR /, "");
  return new ErrorReply(`EXECABORT Transaction discarded because of: ${reason}`);
}

/** Delays the pub/sub messages that a command causes for its own client until after its reply. */
export class OwnMessages {
  #runningSession: Session | undefined;
  #messages: PushReply[] = [];

  /** A command of this session begins. */
  begin(session: Session): void {
    this.end();
    this.#runningSession = session;
  }

  /** Delivers a message. If a command of the session is running, the message waits for `end`. */
  deliver(session: Session, message: PushReply): void {
    if (session === this.#runningSession) this.#messages.push(message);
    else session.deliver(message);
  }

  /**
   * Delivers the delayed messages. Call when the command is answered, or will be answered later.
   */
  end(): void {
    const session = this.#runningSession;
    this.#runningSession = undefined;
    if (this.#messages.length === 0) return;
    const messages = this.#messages;
    this.#messages = [];
    for (const message of messages) session?.deliver(message);
  }
}
