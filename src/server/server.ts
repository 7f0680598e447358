import { assert } from "../base/assert.ts";
import type { Bytes } from "../base/bytes.ts";
import { Prng } from "../base/prng.ts";
import type { DataCommand, RunnableCommand } from "../commands/command.ts";
import type { NodeView } from "../commands/local_context.ts";
import { resolve } from "../commands/table.ts";
import { PIPELINE_DEPTH_MAX } from "../constants.ts";
import type {
  Entry,
  MembershipChange,
  Message,
  NodeId,
  Proposed,
  Refusal,
  Role,
  RoleChange,
  SnapshotMeta,
} from "../raft/types.ts";
import { ErrorReply, type Reply } from "../resp/reply.ts";
import { SINCE } from "../state_versions.ts";
import type { Identity } from "../storage/log/types.ts";
import type { RedisOperations } from "../storage/redis_operations.ts";
import { Answers } from "./clients/answers.ts";
import { AppliedWaiters } from "./reads/applied_waiters.ts";
import { nextForgettingMs } from "./metadata.ts";
import { Admission } from "./admission/admission.ts";
import { InnerSession, type RunStep, type Submit } from "./clients/inner_session.ts";
import { FairShare } from "./admission/fair_share.ts";
import { Connections } from "./connections.ts";
import { MemoryLimit } from "./admission/memory_limit.ts";
import { RaftGroup } from "./group.ts";
import { type PeerRun } from "./cluster/peer_run.ts";
import { DigestHistory, DivergenceError } from "./cluster/digest_check.ts";
import { DISK_FULL, STOPPING } from "./errors.ts";
import { type KeyMetrics, keyMetricsOf } from "./metrics/key_metrics.ts";
import type { Leadership } from "./cluster/leadership.ts";
import type { LogClock } from "./cluster/log_clock.ts";
import type { Metrics } from "./metrics/metrics.ts";
import { RaftDriver } from "./cluster/raft_driver.ts";
import { RequestTimeouts } from "./request_timeouts.ts";
import { LongReads } from "./search/long_reads.ts";
import { Reads } from "./reads/reads.ts";
import type { ServerOptions } from "./options.ts";
import { type Readiness, readinessOf } from "./cluster/readiness.ts";
import { makePending, type Pending, type Session } from "./clients/session.ts";
import { asLogged, asReader, asReadOfScript } from "./reads/script_reads.ts";
import { type LogPosition, StateMachine } from "./state_machine/state_machine.ts";
import { Turns } from "./turns.ts";
import { withNodeLimits } from "./writes/stream_limits.ts";
import { isShort } from "./cluster/disk_guard.ts";
import { DiskLimit } from "./admission/disk_limit.ts";
import { withUser } from "./entries/run_as.ts";
import { WriteThrottle } from "./admission/throttle.ts";
import { Writes } from "./writes/writes.ts";

/**
 * The main loop of a node. Sessions hand requests to `execute`. Data commands are gathered until
 * the end of the loop turn, so that all sessions share one log entry, one fsync and one read point.
 * Then committed entries are applied, and the replies delivered.
 */
export class Server {
  readonly answers: Answers;
  readonly group: RaftGroup;
  readonly connections: Connections;
  readonly longReads: LongReads;
  readonly throttle: WriteThrottle;
  readonly driver: RaftDriver;
  readonly ops: RedisOperations;
  readonly time: LogClock;
  readonly sessions = new Map<number, Session>();
  /** The view of this node for local commands. */
  readonly node: NodeView;

  readonly #options: ServerOptions;
  readonly #digests: DigestHistory;
  readonly #timeouts: RequestTimeouts;
  readonly #admission: Admission;
  readonly #memoryLimit: MemoryLimit;
  readonly #diskLimit: DiskLimit;
  readonly #share: FairShare;
  readonly #turns: Turns;
  readonly #machine: StateMachine;
  readonly #waiters = new AppliedWaiters();
  readonly #reads: Reads;
  readonly #writes: Writes;
  #leadership: Leadership;
  #role: Role = "follower";
  #stopping = false;

  /** Each part is built from the parts before it, and reaches later ones through callbacks. */
  constructor(options: ServerOptions) {
    const { raft, ops, metadata, clock, time, link, log, logger, snapshots } = options;
    const { requestTimeoutMs, unwritten, diskState, diskSpace, fatal } = options;
    const { identity } = log;
    assert(identity !== undefined, "a node that runs has an identity");
    this.#options = options;
    this.ops = ops;
    this.time = time;
    this.#timeouts = new RequestTimeouts(requestTimeoutMs);
    this.#turns = new Turns({ schedule: options.schedule, fatal }, () => this.#turn());
    this.#digests = new DigestHistory(raft, link);
    this.#leadership = { isLeader: false, term: raft.status().term, leader: 0 };
    const prng = new Prng(options.seed);
    const schedule = () => this.#turns.schedule();
    const leadership = () => this.#leadership;
    const node = () => this.node;
    const runStep: RunStep = (command, argv) => this.runStep(command, argv);
    const memoryBytes = () => this.group.memoryBudget.bytes;
    const takesData = () => this.group.clusterSpace.takesData;
    const { scripting } = metadata;

    const answers = this.answers = new Answers({ clock, schedule, fatal, node });
    const writes = this.#writes = new Writes({
      raft,
      ops,
      clock,
      time,
      prng,
      link,
      identity,
      leadership,
      schedule,
      pieceBytes: options.pieceBytes,
      advance: () => this.driver.advance(),
      hasSpaceFor: (bytes) => this.group.clusterSpace.freeSpace.hasSpaceFor(bytes),
      isHeldBack: () => diskState() === "crowded" || (unwritten().reserveBytes < 0 && takesData()),
      stillWaits: (...waiter) => this.connections.blocking.waitsInSnapshot(...waiter),
      giveUp: (pending, reply) => {
        if (!pending.isAbandoned) pending.session.onGiveUp?.();
        this.#completeLogged(pending, reply, 0);
      },
    });
    const group = this.group = new RaftGroup({
      raft,
      identity,
      link,
      ops,
      metadata,
      writes,
      clock,
      prng,
      logger,
      stateVersion: options.stateVersion,
      commandMemoryBytes: options.commandMemoryBytes,
      unwritten,
      diskState,
      diskSpace,
      schedule,
      runStep,
      isEvictionAwaited: () => this.#memoryLimit.heldCount > 0,
      countSourceBytes: (bytes) => answers.metrics.sourceBytesIn += bytes,
    });
    const connections = this.connections = new Connections({
      sessions: this.sessions,
      answers,
      identity,
      clock,
      logger,
      link,
      requestTimeoutMs,
      node,
      schedule,
      fatal,
      ops,
      users: metadata.users,
      settings: metadata.settings,
      scripting,
      versions: group.versions,
      touches: group.touches,
      waiters: group.waiters,
      memoryBytes,
      submit: (session, command, argv) => this.#submit(session, command, argv),
      runStep,
      enqueue: (pending) => writes.enqueue(pending),
      setNotifier: (notifier) => this.#machine.notifier = this.#reads.notifier = notifier,
    });

    const resume = (session: Session) => answers.touch(session);
    const { dataLimits: limits, clusterSpace: cluster } = group;
    this.#memoryLimit = new MemoryLimit({ limits, scripting, writes, resume, requestTimeoutMs });
    this.#diskLimit = new DiskLimit({ diskState, diskSpace, cluster, writes, resume });
    this.#share = new FairShare({ clock, raft, resume });
    this.throttle = new WriteThrottle({ ops, unwritten, takesData }, resume);
    this.#admission = new Admission({
      answers,
      access: connections.access,
      versions: group.versions,
      replicaLimit: group.replicaLimit,
      source: group.source,
      diskLimit: this.#diskLimit,
      memoryLimit: this.#memoryLimit,
      pause: connections.pause,
      share: this.#share,
      throttle: this.throttle,
      resume,
      dispatch: (session, command, argv) => this.#dispatch(session, command, argv),
    });

    const { blocking } = connections;
    const machine = this.#machine = new StateMachine(ops, metadata, group.waiters, {
      node: identity.nodeId,
      incarnation: identity.incarnation,
      blocking,
      notifications: connections.notifications,
      ownMessages: answers.ownMessages,
      effects: group.effects,
      settle: (sequence) => writes.settle(sequence),
      reply: (pending, reply, durationMs) => this.#completeLogged(pending, reply, durationMs),
      expired: (durationMs) => {
        answers.metrics.expiryMs += durationMs;
        answers.onExpiry?.(durationMs);
      },
      applied: (session) => {
        writes.large.otherApplied();
        this.throttle.applied(session);
        this.#share.seen(session);
      },
      monotonicMs: () => clock.monotonicMs(),
    }, { log, logger });
    const reads = this.#reads = new Reads({
      raft,
      ops,
      clock,
      time,
      prng,
      link,
      scripting,
      metadata,
      leadership,
      schedule,
      memoryBytes,
      incarnation: identity.incarnation,
      unread: answers.unread,
      complete: (...reply) => answers.complete(...reply, "wait"),
      giveUp: (pending, reply) => {
        pending.session.onGiveUp?.();
        answers.complete(pending, reply, 0);
      },
      toLog: (pending) => this.#enqueue(pending),
      readWaiting: (...read) => blocking.read(...read),
      undo: () => machine.undo,
    });
    this.driver = new RaftDriver(
      raft,
      log,
      {
        committed: (entries) => ops.readTogether(() => this.#apply(entries)),
        send: (messages) => link.send(messages),
        readable: (id, index) => reads.confirmed(id, index),
        unreadable: (id) => reads.failed(id),
        roleChanged: (change) => this.#roleChanged(change),
        snapshotsNeeded: (peers) => snapshots?.needed(peers),
        install: (snapshot) => snapshots?.install(snapshot),
      },
      clock,
      diskSpace,
    );
    this.longReads = new LongReads({
      ops,
      catalog: metadata.search,
      resultsMax: () => this.node.searchResultsMax(),
      clock,
      submit: (session, command, argv) => this.#submit(session, command, argv),
      schedule: options.schedule,
      requestTimeoutMs,
      memoryBytes,
      threw: (error) => machine.undo.readThrew(error),
      fatal,
    });
    log.onWritten = schedule;
    this.node = options.view(this);
  }

  /** Whether this node can serve writes now, and if not, why. */
  readiness(): Readiness {
    return readinessOf(this, this.#stopping);
  }

  /** Whether the disk is full, so that writes must be rejected. */
  get isDiskFull(): boolean {
    return this.driver.diskFull || isShort(this.#options.diskState());
  }

  get metrics(): Metrics {
    return this.answers.metrics;
  }

  /** The log position of the command that was applied last, also while its reply is given. */
  get position(): LogPosition {
    return this.#machine.position;
  }

  /** Resolves to whether this node applies an entry before a request's time is up. */
  whenApplied(index: number): Promise<boolean> {
    if (index <= this.ops.applied.index) return Promise.resolve(true);
    return this.#waiters.wait(index, this.monotonicMs() + this.#options.requestTimeoutMs);
  }

  /** This node's role in the Raft group. */
  get role(): Role {
    return this.#role;
  }

  get leadership(): Leadership {
    return this.#leadership;
  }

  get identity(): Identity {
    return this.#options.log.identity as Identity;
  }

  /** Index of the log's snapshot: entries up to it are gone. */
  get snapshotIndex(): number {
    return this.#options.log.snapshot.index;
  }

  monotonicMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Unix time in milliseconds. */
  wallMs(): number {
    return this.#options.clock.wallMs();
  }

  /** Unix time in microseconds. */
  wallUs(): number {
    return this.time.wallUs();
  }

  get keyMetrics(): KeyMetrics {
    return keyMetricsOf(this.#machine, this.#reads);
  }

  /** Whether no command is in progress, except blocked ones and SHUTDOWN, which waits for this. */
  get quiet(): boolean {
    for (const session of this.sessions.values()) {
      const isStopper = session.localRunning && session.lastCommand === "shutdown";
      if (!session.idle && !isStopper && session.blocked === undefined) return false;
    }
    return true;
  }

  /** From now on new data commands are refused. */
  beginStop(): void {
    this.#stopping = true;
  }

  /**
   * Handles one request of a session. The reply goes to session.deliver, now or later. Returns
   * false if the session's commands in progress come first: try again at session.resume().
   */
  execute(session: Session, request: readonly Bytes[]): boolean {
    const command = resolve(request);
    if (command instanceof ErrorReply) return this.answers.unresolved(session, request, command);
    const prepared = command.path === "write" && command.prepare?.(request, this.node, session);
    const argv = withNodeLimits(command, prepared || request);
    return this.#admission.admit(session, command, argv);
  }

  /** As `execute`, for a command that is not in the table of commands. */
  executeInternal(session: Session, command: DataCommand, argv: readonly Bytes[]): boolean {
    return this.#admission.admit(session, command, argv);
  }

  /** Runs a data command for a local command, such as CONFIG SET. Resolves to its reply. */
  async runStep(command: DataCommand, argv: readonly Bytes[]): Promise<Reply> {
    const submit: Submit = (...request) => this.#submit(...request);
    const [reply] = await new InnerSession(submit, 0, this.answers.nowMs).run([[command, argv]]);
    return reply;
  }

  /** Sends an admitted request on its path: transaction queue, read, log or local. */
  #dispatch(session: Session, command: RunnableCommand, argv: readonly Bytes[]): boolean {
    if (session.transaction !== undefined) {
      return this.connections.transactions.take(session, command, argv);
    }
    const read = asReadOfScript(this.#options.metadata.scripting, command, argv);
    if (read !== undefined) return this.#submit(session, ...read);
    if (command.path !== "local") return this.#submit(session, asReader(command, argv), argv);
    if (command.name === "watch") return this.connections.transactions.watch(session, argv);
    return this.answers.runLocal(session, command, argv);
  }

  #submit(session: Session, command: DataCommand, argv: readonly Bytes[]): boolean {
    if (session.localRunning) return false;
    this.#share.seen(session);
    // A command that may block holds back all later ones, and would delay the replies to earlier
    // ones.
    if (command.waiting?.mayWait(argv) && !session.idle) return false;
    command = this.#reads.noops.tried(session, command, argv);
    if (command.path === "read" && session.pendingLog === 0) {
      if (session.pendingReads >= PIPELINE_DEPTH_MAX) return false;
      this.answers.begin(session, command, argv);
      const pending = this.#pending(session, command, argv);
      if (session.consistency !== "linearizable" && this.#reads.isReadableNow(session)) {
        this.#reads.runNow(pending);
        return true;
      }
      session.readBegins();
      this.#reads.add(pending);
      this.#turns.schedule();
      return true;
    }
    if (session.pendingReads > 0 && !this.#reads.logTried(session)) return false;
    if (session.isLogFull || this.#share.isTakenBy(session)) return false;
    const refusal = this.#refuseWrite(argv);
    if (refusal !== undefined) return this.answers.reject(session, command, refusal);
    this.answers.begin(session, command, argv);
    this.#enqueue(this.#pending(session, command, argv));
    return true;
  }

  /** Some data was written to state.db: commands that were held back may continue. */
  stateWritten(): void {
    if (this.#writes.hasUnsent) this.#turns.schedule();
  }

  /** Runs the periodic work; call it every few milliseconds. */
  tick(): void {
    this.#turns.guard(() => {
      const { clock, metadata } = this.#options;
      const mayTick = this.#leadership.isLeader && !this.#stopping && !this.driver.diskFull;
      const nextMs = Math.min(this.ops.nextExpiryMs(), nextForgettingMs(metadata));
      const nowMs = this.answers.nowMs = clock.monotonicMs();
      const isExpiring = this.group.expiresActively && !metadata.source.isFollowing;
      const dueMs = isExpiring ? nextMs : Infinity;
      if (this.time.tick(this.#leadership.isLeader, dueMs) && mayTick) this.#writes.proposeTick();
      const overdueMs = this.#timeouts.overdueMs(nowMs);
      this.#writes.abandonOverdue(overdueMs);
      this.#reads.abandonOverdue(overdueMs);
      // Without disk space, the entries that reads wait for would not come in time.
      const isStuck = this.driver.diskFull || this.#options.snapshots?.missingSpace !== undefined;
      if (isStuck) this.#reads.refuseUnapplied(nowMs);
      this.#waiters.tick(isStuck ? Infinity : nowMs);
      this.connections.tick(nowMs);
      this.throttle.tick();
      this.#share.tick(nowMs);
      this.#diskLimit.tick();
      this.group.tick(nowMs);
      this.#dataChanged();
      this.metrics.sample(nowMs);
      this.driver.tick(nowMs);
      if (this.#leadership.isLeader) this.#digests.announce(nowMs, this.ops.applied);
      this.answers.flush();
    });
  }

  /** A loop turn ends: sends everything that was gathered. */
  #turn(): void {
    this.answers.resetTurnClock();
    const startMs = this.monotonicMs();
    this.#turns.guard(() => {
      this.driver.poll();
      this.#reads.start();
      if (this.group.proposeOwn()) this.#writes.send();
      this.driver.advance();
      this.connections.tracking.flush();
      this.answers.flush();
    });
    this.metrics.countTurn(this.monotonicMs() - startMs);
    // The next command may come after a long stall.
    this.answers.resetTurnClock();
  }

  #pending(session: Session, command: DataCommand, argv: readonly Bytes[]): Pending {
    if (session.tracking !== undefined) {
      command = this.connections.tracking.noting(session, command);
    }
    const startMs = this.answers.turnMs();
    const times = { startMs, deadlineMs: startMs + this.#options.requestTimeoutMs };
    const pending = makePending(session, command, argv, times);
    if (command.waiting?.mayWait(argv)) this.connections.blocking.begins(pending);
    return pending;
  }

  // --- data ------------------------------------------------------------------------------------

  #refuseWrite(argv: readonly Bytes[]): ErrorReply | undefined {
    if (this.#stopping) return STOPPING;
    // A node that cannot write its log cannot apply it either, and so would never answer.
    if (this.driver.diskFull) return DISK_FULL;
    return this.#writes.refusal(argv, this.group.memoryBudget.bytes);
  }

  #enqueue(pending: Pending): void {
    pending.session.loggedBegins(pending.command.path === "read");
    if (pending.command.waiting !== undefined) pending = this.#withUser(pending);
    this.#writes.take(asLogged(pending, this.answers.unread));
    this.#turns.schedule();
  }

  /** Adds the user to a write that may block, so that all nodes can check it when it wakes. */
  #withUser(pending: Pending): Pending {
    const { session, command, argv } = pending;
    const isNamed = this.group.versions.current >= SINCE.blockedUserCheck &&
      command.path === "write" &&
      command.waiting?.mayWait(argv);
    return isNamed ? { ...pending, argv: withUser(session.user, argv) } : pending;
  }

  #apply(entries: readonly Entry[]): void {
    this.#share.applying();
    let bytes = 0;
    for (const entry of entries) {
      bytes += entry.data.length;
      this.#machine.apply(entry);
      this.#digests.applied(this.ops.applied);
      if (entry.kind === "normal") this.#writes.entryApplied();
    }
    this.#share.applied(bytes);
    if (this.time.applied(this.#leadership, this.#machine.exactTimeMs)) this.#turns.schedule();
    this.#waiters.applied(this.ops.applied.index);
    this.#reads.runConfirmed();
    this.#dataChanged();
  }

  /** The size of the data may have changed: evicts keys, or resumes writes that waited for that. */
  #dataChanged(): void {
    const { dataLimits, evictor } = this.group;
    if (dataLimits.all.length === 0 && this.#memoryLimit.heldCount === 0) return;
    evictor.checkLimits();
    this.#memoryLimit.resumeWaiting();
  }

  #completeLogged(pending: Pending, reply: Reply, durationMs: number): void {
    if (pending.isAbandoned) return;
    pending.session.loggedEnds();
    this.#share.took(pending, reply, durationMs);
    this.answers.complete(pending, reply, durationMs);
  }

  /** A session's output buffer has drained: runs the reads that waited for that. */
  resumeReads(session: Session): void {
    if (session.deferredReads.length === 0) return;
    this.#reads.addAgain(session, this.monotonicMs() + this.#options.requestTimeoutMs);
    this.#turns.schedule();
  }

  #roleChanged(change: RoleChange): void {
    const { role, term, leader } = change;
    this.#leadership = { isLeader: role === "leader", term, leader };
    this.#role = role;
    this.#writes.leaderChanged();
    this.#reads.leaderChanged();
    this.group.roleChanged(role === "leader");
    this.#options.logger.info("role changed", { role, term, leader });
    this.#turns.schedule();
  }

  // --- peers -----------------------------------------------------------------------------------

  /** Handles a Raft message from another node. */
  receive(message: Message): void {
    if (message.type === "install_snapshot" && !this.#options.snapshots?.holds(message.snapshot)) {
      return;
    }
    this.#turns.guard(() => this.driver.raft.step(message));
    this.#turns.schedule();
  }

  /** Log and state are now at a snapshot's position, as the core has asked for. */
  snapshotInstalled(index: number): void {
    this.#turns.guard(() => {
      this.#digests.applied(this.ops.applied);
      this.connections.snapshotInstalled();
      this.#writes.snapshotInstalled();
      this.#machine.snapshotInstalled();
      this.driver.snapshotInstalled(index);
      this.#waiters.applied(index);
      this.#reads.runConfirmed();
    });
    this.#turns.schedule();
  }

  /** The transfer of a snapshot to a peer has ended. With `snapshot`, the peer must install it. */
  snapshotSent(to: NodeId, snapshot: SnapshotMeta | undefined): void {
    this.#turns.guard(() => this.driver.snapshotSent(to, snapshot));
    this.#turns.schedule();
  }

  /** Handles commands of another node's clients, for this node as the leader of `term`. */
  receiveForward(from: NodeId, term: number, segment: Uint8Array): void {
    this.#writes.receive(from, term, segment);
    this.#turns.schedule();
  }

  /** Another node asks this leader for a read point. */
  receiveReadRequest(from: NodeId, id: number): void {
    this.#reads.requested(from, id);
  }

  /** The leader's answer to this node's request for a read point. */
  receiveReadPoint(id: number, index: number): void {
    this.#turns.guard(() => this.#reads.pointReceived(id, index));
    this.#turns.schedule();
  }

  /** A connection to a node is up: sends again what the last connection lost. */
  peerConnected(peer: PeerRun): void {
    this.group.peerConnected(peer);
    this.connections.pubsubPeers.connected(peer.nodeId);
    this.#turns.schedule();
    if (peer.nodeId !== this.#leadership.leader) return;
    this.#writes.outbox.resend();
    this.#reads.leaderChanged();
  }

  /** Handles a pub/sub message from another node. */
  receivePubSub(from: NodeId, words: Uint8Array): void {
    this.connections.pubsubPeers.receive(from, words);
  }

  /** The leader's digest at an applied index. If this node has another one, its data are wrong. */
  receiveDigest(from: NodeId, index: number, digest: number): void {
    if (from !== this.#leadership.leader || !this.#digests.differs(index, digest)) return;
    this.#options.fatal(new DivergenceError(index));
  }

  /** Whether this node had another digest at that index; false if it no longer knows. */
  digestDiffers(index: number, digest: number): boolean {
    return this.#digests.differs(index, digest);
  }

  /** Changes the members, on the leader. */
  changeMembership(change: MembershipChange): Proposed {
    const proposed = this.driver.raft.changeMembership(change);
    this.#turns.schedule();
    return proposed;
  }

  /** Hands leadership to a voter (0: the most advanced one). */
  transferLeader(to: NodeId): Refusal | undefined {
    const refusal = this.driver.raft.transferLeader(to);
    this.#turns.schedule();
    return refusal;
  }

  peerDisconnected(id: NodeId): void {
    this.connections.pubsubPeers.disconnected(id);
    this.group.peerDisconnected(id, this.#leadership.isLeader);
    this.driver.raft.reportUnreachable(id);
    if (id === this.#leadership.leader) this.#reads.leaderChanged();
    this.#turns.schedule();
  }
}
