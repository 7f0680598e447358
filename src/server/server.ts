import type { TenantId } from "../storage/databases.ts";
import type { Bytes } from "../base/bytes.ts";
import type { Consistency } from "../commands/client_view.ts";
import type { DataCommand, LocalCommand, RunnableCommand } from "../commands/command.ts";
import type { NodeView } from "../commands/local_context.ts";
import { mayBeNoop } from "../commands/noops.ts";
import { type RenamedCommands, withOriginalName } from "../commands/renamed.ts";
import { unknownCommand } from "../commands/help.ts";
import { resolve } from "../commands/table.ts";
import { isReplica } from "../raft/membership.ts";
import { ErrorReply, type Reply } from "../resp/reply.ts";
import { SINCE } from "../state_versions.ts";
import type { Move } from "../storage/metadata/shard_state.ts";
import { releasedMoves } from "./features/shards/holdings.ts";
import { damageOf } from "../storage/errors.ts";
import { Admission, type AdmissionOptions } from "./admission/admission.ts";
import type { Rules } from "./admission/rule.ts";
import { Wait } from "./clients/wait_queue.ts";
import type { MaxmemoryRule } from "./features/eviction/maxmemory_rule.ts";
import { InnerSession, type Submit } from "./clients/inner_session.ts";
import { makePending, type Pending, type Session } from "./clients/session.ts";
import { isOneServer, otherNodesOfServer } from "./cluster/role.ts";
import { PeerKeyUse } from "./features/monitoring/peer_key_use.ts";
import type { Connections } from "./connections.ts";
import { runsScript, withoutWrappers, withUser } from "./entries/run_as.ts";
import type { RaftGroup } from "./group.ts";
import type { Metrics } from "./metrics/metrics.ts";
import { asLogged, asReader, asReadOfScript } from "./reads/script_reads.ts";
import type { LogPosition } from "./state_machine/state_machine.ts";
import type { TurnScheduler } from "./turn_scheduler.ts";
import { withNodeLimits } from "./writes/stream_limits.ts";
import type { DefaultLevels } from "./clients/levels.ts";
import { type ClientRequest, requestOf, withArguments } from "./clients/request.ts";
import {
  type AttemptEvents,
  type AttemptStart,
  ProxyRetryRule,
  ProxySessionAttempt,
} from "./features/proxy_sessions/attempt.ts";

export interface ServerOptions extends Omit<AdmissionOptions, "features"> {
  readonly features: Omit<AdmissionOptions["features"], "keyUse" | "proxyRetry"> & {
    readonly maxmemory: MaxmemoryRule;
  };
  readonly renamedCommands?: RenamedCommands;
  /** The view of this node for local commands. */
  readonly node: () => NodeView;
  /** Requests `RaftGroup.endTurn`, which sends the queued reads and writes. */
  readonly scheduler: Pick<TurnScheduler, "schedule">;
  readonly fatal: (error: unknown) => void;
}

/**
 * The path of a request, and the listeners' only interface to a node. A request passes the
 * rules of admission, and then runs locally, or goes to the Raft group as a read or a write.
 */
export class Server {
  readonly sessions: Connections["sessions"];
  readonly answers: Connections["answers"];
  readonly metrics: Metrics;
  readonly access: Connections["access"];
  readonly transactions: Pick<Connections["transactions"], "watchers" | "resumeWatches">;
  readonly budget: Connections["budget"];
  readonly clientMemory: Connections["clientMemory"];
  readonly admission: Admission;
  readonly #options: ServerOptions;
  readonly #connections: Connections;
  readonly #group: RaftGroup;
  readonly #rules: Rules;
  readonly #proxyRetry = new ProxyRetryRule();
  #lastRequestMs = -Infinity;

  constructor(options: ServerOptions) {
    this.#options = options;
    const { connections } = options;
    this.#connections = connections;
    this.#group = options.group;
    this.sessions = connections.sessions;
    this.answers = connections.answers;
    this.metrics = this.answers.metrics;
    this.access = connections.access;
    this.transactions = connections.transactions;
    this.budget = connections.budget;
    this.clientMemory = connections.clientMemory;
    const { group } = options;
    const keyUse = new PeerKeyUse({
      ...options,
      ops: group.ops,
      nodesFor: (session) => otherNodesOfServer(group, session.isProxied),
      mayHaveNodes: () => isOneServer(group, /* isProxied */ this.#proxyRetry.isActive),
      mayAskInScript: ({ tenantId }, argv) =>
        connections.scriptCounts.asksForKeyUse(tenantId, argv),
      resume: (session) => this.answers.touch(session),
    });
    const features = { ...options.features, keyUse, proxyRetry: this.#proxyRetry };
    this.admission = new Admission({ ...options, features });
    this.#rules = this.admission.rules;
  }

  /** The log position of the command applied last. Also valid while its reply is delivered. */
  get position(): LogPosition {
    return this.#group.position;
  }

  /** Whether a client was recently active. Needed for HTTP, which keeps no session open. */
  get hasRecentRequest(): boolean {
    const { deadlines, requestTimeoutMs } = this.#options;
    return deadlines.nowMs - this.#lastRequestMs < requestTimeoutMs;
  }

  get seenPosition(): number {
    return this.#group.seenPosition;
  }

  /** Whether all members can restore the watched keys of a proxy's client. */
  get canMoveWatches(): boolean {
    return this.#group.ops.applied.version >= SINCE.movedWatches;
  }

  whenReached(position: number): Promise<boolean> {
    return this.#group.whenReached(position);
  }

  /**
   * Resolves when a tenant's subscribers on this node have received the messages that this node
   * has. With `isComplete`, it first waits for all messages that were published so far, on other
   * nodes and in committed entries.
   */
  async whenMessagesArrived(tenant: TenantId, isComplete: boolean): Promise<void> {
    const { channels, logins } = this.#connections;
    if (isComplete) {
      await Promise.all([channels.exchanged({ outwaitsSilence: true }), logins.catchUp()]);
    }
    await channels.kept.whenDelivered(tenant);
  }

  /** The latest move that has taken a whole tenant from this shard, if the state still lists it. */
  departureOf(tenant: TenantId): Move | undefined {
    const { shards } = this.#group.ops;
    if (shards.isSpread(tenant)) return undefined;
    return releasedMoves(shards.state).findLast(({ slots }) => shards.hasSlotsAmong(tenant, slots));
  }

  get clusterId(): string {
    return this.#group.identity.clusterId;
  }

  /** A read replica answers from its own data, unless a client chooses another level. */
  get defaultConsistency(): Consistency | undefined {
    const { raft: { configuration }, identity } = this.#group;
    return isReplica(configuration, identity.nodeId) ? "stale" : undefined;
  }

  get levels(): DefaultLevels {
    return this.#group.levels;
  }

  monotonicMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** A number that stays the same during one iteration of the event loop. */
  iteration(): number {
    return this.#group.loopTime.iteration;
  }

  /**
   * Call when a session ends. Drops the backlog's reference to the session, which on Deno would
   * keep the session's unsent output in memory.
   */
  onSessionEnded(session: Session): void {
    this.admission.sessionOrder.updateBacklog(session);
  }

  /**
   * Handles one request of a session. The reply goes to `session.deliver`, now or later. Returns
   * true if the request has begun or was rejected. Returns false if it must wait: the caller
   * retries it at `session.resume()`.
   *
   * `takesNewNames`: whether the names from `rename-command` are accepted. A listener that has
   * already checked the request by its name must pass false.
   */
  execute(session: Session, sent: readonly Bytes[], takesNewNames = false): boolean {
    this.answers.countStep();
    const { renamedCommands } = this.#options;
    const request = renamedCommands === undefined ? sent : withOriginalName(renamedCommands, sent);
    if (request === undefined || (!takesNewNames && this.access.refusalIfDisabled(sent))) {
      return this.answers.rejectUnresolved(session, sent, unknownCommand(sent));
    }
    const command = resolve(request);
    if (command instanceof ErrorReply) {
      return this.answers.rejectUnresolved(session, request, command);
    }
    let argv = request;
    if (command.path === "write") {
      argv = command.prepare?.(request, this.#options.node(), session) || request;
      if (command.usesNodeLimits) argv = withNodeLimits(argv);
    }
    return this.executeInternal(session, command, argv);
  }

  /** The command that `execute` would run for these arguments; undefined if there is none. */
  commandOf(sent: readonly Bytes[]): RunnableCommand | undefined {
    const { renamedCommands } = this.#options;
    const request = renamedCommands === undefined ? sent : withOriginalName(renamedCommands, sent);
    const command = request && resolve(request);
    return command instanceof ErrorReply ? undefined : command;
  }

  /** Begins to serve a proxy's client on this node: see features/proxy_sessions/attempt.ts. */
  beginAttempt(start: AttemptStart, events: AttemptEvents): ProxySessionAttempt {
    const { ownProxySessions, transactions, tracking, channels: { kept } } = this.#connections;
    const { shards } = this.#group.ops;
    const parts = { server: this, ownProxySessions, transactions, tracking, kept, shards };
    this.#proxyRetry.isActive = true;
    this.#rules.review();
    return new ProxySessionAttempt(parts, start, events);
  }

  /** As `execute`, for a command that is not in the table of commands. */
  executeInternal(session: Session, command: RunnableCommand, argv: readonly Bytes[]): boolean {
    try {
      this.#group.loopTime.recordRunning(this.answers.turnMs());
      this.#options.deadlines.noteActivity();
      if (command.path === "read" && command.inSlices !== undefined) {
        command = this.#inSlices(session, command, argv);
      }
      const request = session.restriction === undefined
        ? requestOf(session, command, argv)
        : requestOf(session, ...this.access.asUser(session, command, argv));
      const verdict = this.#rules.check(request, "arrival");
      const isTaken = verdict === "run" ? this.#dispatch(request) : this.#decline(request, verdict);
      const { reservations } = this.admission;
      if (!isTaken) reservations.onRequestWaits(session);
      else if (session.waitingSinceMs !== undefined) reservations.onRequestBegun(session);
      return isTaken;
    } catch (error) {
      // Damage must stop the node. Stale reads run synchronously, and a listener that caught the
      // error would only close their connection.
      if (damageOf(error) !== undefined) this.#options.fatal(error);
      throw error;
    }
  }

  /** Runs a data command for a local command, such as CONFIG SET. Resolves to its reply. */
  async runStep(command: DataCommand, argv: readonly Bytes[], db = 0): Promise<Reply> {
    const submit: Submit = (...request) => this.submit(requestOf(...request));
    const session = new InnerSession(submit, db, this.answers.nowMs);
    const [reply] = await session.run([[command, argv]]);
    return reply;
  }

  /** Returns a variant of a long read that yields between slices, or else the command itself. */
  #inSlices(session: Session, command: DataCommand, argv: readonly Bytes[]): RunnableCommand {
    // Only an ordinary read records its keys for client-side caching.
    const isTracked = session.tracking !== undefined && command.keys !== undefined;
    if (session.transaction !== undefined || isTracked) return command;
    return command.inSlices!(this.#group.ops, session.db, argv) ?? command;
  }

  /**
   * Handles a request that a rule does not let run. Returns false if it must wait, as `execute`
   * does. A rejection waits too, until the session's earlier commands are answered.
   */
  #decline(request: ClientRequest, verdict: Wait | ErrorReply): boolean {
    if (verdict instanceof Wait) return false;
    if (!this.answers.reject(request.session, request.command, verdict)) return false;
    this.#rules.rejected(request, verdict);
    return true;
  }

  /**
   * Routes an admitted request: to its transaction's queue, to a local command, or to `submit`.
   * Returns false if the request must wait, as `execute` does.
   */
  #dispatch(sent: ClientRequest): boolean {
    const { session, command, argv } = sent;
    const { transactions } = this.#connections;
    // Read the tenant first, because the command may move the session to another one.
    const { tenant } = session;
    let request = sent;
    if (command.path === "local") {
      const numbered = session.attempt?.withMessageNumber(command);
      if (numbered !== undefined) request = { ...sent, command: numbered };
    } else {
      if (command.runsScript || command.name === "idempotent") request = this.#asScript(sent);
      else if (command.onlyReads) request = { ...sent, command: asReader(command, argv) };
    }
    let isTaken: boolean;
    if (session.transaction !== undefined) isTaken = transactions.handleInMulti(request);
    else if (command.path !== "local") isTaken = this.submit(request as ClientRequest<DataCommand>);
    else if (command.name === "watch") isTaken = transactions.watch(session, argv);
    else isTaken = this.answers.runLocal(session, request.command as LocalCommand, argv);
    if (isTaken) tenant.admitted(sent);
    return isTaken;
  }

  /**
   * Returns a script in the form in which it runs: restricted while writes are rejected, as a read
   * if it declares that, and otherwise with the subscriber counts that it may read.
   */
  #asScript(sent: ClientRequest): ClientRequest {
    const { session } = sent;
    const request = this.admission.replicaLimit.asReadOnlyScript(sent) ??
      this.#options.features.maxmemory.markIfFull(sent) ?? sent;
    const read = session.transaction === undefined
      ? asReadOfScript(this.#group.scripting, request)
      : undefined;
    const script = read ?? this.#withCounts(request);
    return script === undefined ? request : requestOf(session, ...script);
  }

  /** Adds subscriber counts to a script that may call PUBSUB; undefined for other requests. */
  #withCounts(
    { session, command, argv }: ClientRequest,
  ): readonly [DataCommand, readonly Bytes[]] | undefined {
    if (command.path !== "write" || !runsScript(command, withoutWrappers(argv))) return undefined;
    return this.#connections.scriptCounts.withCountsAdded(session, command, argv);
  }

  /**
   * Begins a data command that is admitted, or needs no admission. A write goes to the log. So does
   * a read that must follow its session's logged commands, or whose proxy session requires that.
   * Other reads take the read path. Returns false if the command must wait, as `execute` does.
   */
  submit(request: ClientRequest<DataCommand>): boolean {
    const { session, argv } = request;
    const { attempt } = session;
    const { deadlines, requestTimeoutMs } = this.#options;
    deadlines.noteActivity();
    const isInternal = request.command.isStep && session.connection === undefined;
    if (!isInternal) this.#lastRequestMs = deadlines.nowMs;
    this.admission.share.recordActivity(session);

    // A write that seems to change nothing is tried as a read.
    const mayTry = mayBeNoop(request.command) && attempt?.mayTry !== false;
    const noopRead = mayTry ? this.#group.reads.noops.tryAsRead(request) : undefined;
    let command = noopRead?.read ?? request.command;
    const isLogged = command.path === "write" || session.pendingLog > 0 ||
      attempt?.logsReads === true;
    const verdict = this.#rules.check(request, isLogged ? "log" : "read");
    if (verdict !== "run") return this.#decline(request, verdict);

    this.answers.begin(session, command, argv);
    if (session.tracking !== undefined) {
      command = this.#connections.tracking.withReadTracking(session, command);
    }
    const pending = makePending(request, command, this.answers.turnMs(), requestTimeoutMs);
    if (command.waiting?.mayWait(argv)) {
      this.#connections.blocking.beginBlockable(pending);
      if (this.#blockUnlogged(pending)) return true;
    }
    if (isLogged) this.sendToLog(pending);
    else {
      pending.noopCheck = noopRead?.noopCheck;
      this.#startRead(pending);
    }
    return true;
  }

  /** On the leader, blocks a write that would only wait, without a log entry. Else returns false. */
  #blockUnlogged(pending: Pending): boolean {
    const { leadership, reads, writes, time } = this.#group;
    const waiting = leadership.isLeader ? reads.noops.idleWait(pending, time.nowMs()) : undefined;
    const unapplied = waiting && writes.unapplied;
    return unapplied !== undefined &&
      this.#connections.blocking.blockUnlogged(pending, waiting!, unapplied);
  }

  /** Runs a read now if its consistency level permits that, or else after the next read index. */
  #startRead(pending: Pending): void {
    const { reads } = this.#group;
    const { session, command } = pending;
    // After a real read (not a write that is tried as one), the client is not writing in a loop.
    if (command.tries === undefined) session.writeHabit.score = 0;
    if (session.consistency !== "linearizable" && reads.isReadableNow(session)) {
      return reads.runNow(pending);
    }
    session.readBegins();
    reads.add(pending);
    this.#options.scheduler.schedule();
  }

  /**
   * Queues a command that has begun for the next entry. With `mayLoadData`, it first waits for its
   * data on a slow disk. Returns the command as it is queued, which may be a copy.
   */
  sendToLog(pending: Pending, mayLoadData = true): Pending {
    const { writes, coldWrites } = this.#group;
    pending.session.loggedBegins(/* isRead */ pending.command.path === "read");
    if (pending.command.waiting !== undefined) pending = this.#withUser(pending);
    if (pending.command.path === "read") pending = asLogged(pending, this.answers.unread);
    pending.session.attempt?.onLogged(pending);
    const { command, bytes } = pending;
    if (mayLoadData && coldWrites.isNeeded) coldWrites.sendWhenLoaded(pending);
    else writes.take(pending);
    if (writes.large.isLarge(bytes) && command.path === "write" && !command.isStep) {
      this.admission.reservations.onLargeWrite(pending);
    }
    this.#options.scheduler.schedule();
    return pending;
  }

  /** Adds the user to a write that may block, so that all nodes can check it when it wakes. */
  #withUser(pending: Pending): Pending {
    const { session, command, argv } = pending;
    const needsUser = command.path === "write" && session.tenant.traits.hasUsers &&
      command.waiting?.mayWait(argv);
    return needsUser ? withArguments(pending, withUser(session.user, argv)) : pending;
  }

  /** A session's output buffer has drained: runs the reads that waited for that. */
  resumeReads(session: Session): void {
    if (session.deferredReads.length === 0) return;
    this.#options.deadlines.noteActivity();
    this.#group.reads.retryDeferred(session, this.monotonicMs() + this.#options.requestTimeoutMs);
    this.#options.scheduler.schedule();
  }
}
