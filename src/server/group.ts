import type { Deadlines, Task } from "../base/deadlines.ts";
import { Prng } from "../base/prng.ts";
import type { Notifier } from "../commands/data_context.ts";
import type { ScriptSurroundings } from "../commands/scripting/surroundings.ts";
import { BACKGROUND_CHECK_MS, PROMPT_CHECK_MS } from "../constants.ts";
import type {
  Configuration,
  Entry,
  MembershipChange,
  Message,
  NodeId,
  Proposed,
  RaftCore,
  Refusal,
  Role,
  RoleChange,
  SnapshotMeta,
} from "../raft/types.ts";
import type { ErrorReply } from "../resp/reply.ts";
import type { Identity } from "../storage/log/types.ts";
import { WaiterDrops } from "./blocked_clients/drops.ts";
import type { Waiters } from "./blocked_clients/waiters.ts";
import type { Touches } from "./clients/touches.ts";
import { LeaderSettings } from "./cluster/leader_settings.ts";
import { DigestHistory } from "./cluster/digest_check.ts";
import type { Leadership } from "./cluster/leadership.ts";
import { JOINED_ID_BASE } from "./cluster/membership_requests.ts";
import { RaftDriver, type RaftEvents } from "./cluster/raft_driver.ts";
import { type Readiness, readinessOf } from "./cluster/readiness.ts";
import { StateVersions } from "./cluster/state_versions.ts";
import { DiskSpace } from "./disk/disk_space.ts";
import { DISK_FULL, STOPPING } from "./errors.ts";
import { DataLimits } from "./eviction/data_limits.ts";
import { Evictor } from "./eviction/evictor.ts";
import { UseReports } from "./eviction/use_reports.ts";
import type { GroupClients } from "./group_clients.ts";
import { nextForgettingMs } from "./metadata.ts";
import { type KeyMetrics, keyMetricsOf } from "./metrics/key_metrics.ts";
import type { GroupOptions } from "./options.ts";
import type { PeerRun } from "./peer_link.ts";
import { AppliedWaiters } from "./reads/applied_waiters.ts";
import { Reads } from "./reads/reads.ts";
import { Effects } from "./replication/effects.ts";
import { Replicas } from "./replication/replicas.ts";
import { SourceLink } from "./replication/source_link.ts";
import { RequestTimeouts } from "./request_timeouts.ts";
import { type LogPosition, StateMachine } from "./state_machine/state_machine.ts";
import type { TurnScheduler } from "./turn_scheduler.ts";
import { LateKeys } from "./writes/late_keys.ts";
import { MemoryBudget } from "./writes/memory_budget.ts";
import { Writes } from "./writes/writes.ts";
import { ApplySlices } from "./state_machine/apply_slices.ts";
import { LostWritesRecords } from "./cluster/lost_writes.ts";
import { MemoryDurability } from "./cluster/memory_durability.ts";
import { DefaultLevels } from "./clients/levels.ts";
import { RollbackError } from "../storage/errors.ts";
import type { DurabilityStatus } from "../commands/server/cluster_view.ts";
import { DEFAULT_TENANT, type TenantId } from "../storage/databases.ts";
import type { ClientRequest } from "./clients/request.ts";
import type { PopDelivery } from "../commands/config/pop_delivery.ts";
import type { HeldPops } from "./pops/held_pops.ts";
import { LeaderPopDelivery, popDeliveryOf } from "./pops/mode.ts";

/** How long a request waits at an isolated node, whose leader may be about to return. */
const ISOLATED_TIMEOUT_MS = 1000;

export interface RaftGroupOptions extends GroupOptions {
  readonly identity: Identity;
  readonly scheduler: TurnScheduler;
  /** Reports each change of a key to its listeners. */
  readonly touches: Touches;
  readonly waiters: Waiters;
  readonly clients: GroupClients;
}

/**
 * This node as a member of a Raft group: it brings commands into the log, applies the log, serves
 * reads, and runs the leader's background work. It knows clients only as `GroupClients`.
 */
export class RaftGroup {
  readonly identity: Identity;
  readonly raft: RaftCore;
  readonly driver: RaftDriver;
  readonly ops: GroupOptions["ops"];
  readonly time: GroupOptions["time"];
  readonly clientPorts: GroupOptions["clientPorts"];
  /** The replicated scripts and function libraries. */
  readonly scripting: ScriptSurroundings;
  readonly writes: Writes;
  readonly reads: Reads;
  readonly versions: StateVersions;
  readonly memoryBudget: MemoryBudget;
  readonly disk: DiskSpace;
  readonly dataLimits: DataLimits;
  readonly useReports: UseReports;
  readonly levels: DefaultLevels;
  readonly memory: MemoryDurability;
  readonly lostWrites: LostWritesRecords;
  /** Called after the first entry of a term is applied. */
  onTermApplied: () => void = () => {};
  /** The `isMemoryPath` that a leader has reported; undefined if its release reports none. */
  reportedPath: (leader: NodeId) => boolean | undefined = () => undefined;
  /** The blocked commands of all nodes. */
  readonly waiters: Waiters;
  /** The popped elements of all nodes that await their delivery. */
  readonly held: HeldPops;
  readonly drops: WaiterDrops;
  /** The Redis server that the cluster follows. */
  readonly source: SourceLink;
  /** The Redis servers that follow this node. */
  readonly replicas: Replicas;
  /** Runs a data command for the node itself, as for CONFIG SET. Resolves to its reply. */
  readonly runStep: GroupClients["runStep"];
  /** DEBUG SET-ACTIVE-EXPIRE: whether the leader deletes expired keys that no client reads. */
  expiresActively = true;
  /** Set while no leader has reached this node for some seconds. Requests then time out sooner. */
  isIsolated = false;
  readonly #leaderSettings: LeaderSettings;
  readonly #popDelivery: LeaderPopDelivery;
  readonly #lateKeys: LateKeys;
  readonly #evictor: Evictor;
  readonly #options: RaftGroupOptions;
  readonly #scheduler: TurnScheduler;
  readonly #slices: ApplySlices;
  readonly #deadlines: Deadlines;
  readonly #raftTask: Task;
  readonly #digests: DigestHistory;
  readonly #timeouts: RequestTimeouts;
  readonly #machine: StateMachine;
  readonly #appliedWaiters = new AppliedWaiters();
  #leadership: Leadership;
  #configuration: Configuration;
  #role: Role = "follower";
  #stopping = false;
  #afterEntry: { readonly index: number; readonly run: () => void } | undefined;

  /** Each part is built from the parts before it, and reaches later ones through callbacks. */
  constructor(options: RaftGroupOptions) {
    const { raft, ops, metadata, clock, link, log, identity, snapshots } = this.#options = options;
    const { scheduler, touches, waiters, clients, unwritten } = options;
    const { blocking, runStep } = clients;
    this.identity = identity;
    this.raft = raft;
    this.ops = ops;
    this.time = options.time;
    this.clientPorts = options.clientPorts;
    this.scripting = metadata.scripting;
    this.waiters = waiters;
    this.runStep = runStep;
    this.lostWrites = new LostWritesRecords(metadata.settings, runStep);
    this.#scheduler = scheduler;
    this.#slices = new ApplySlices(clock, scheduler, log.lastIndex);
    this.#timeouts = new RequestTimeouts(options.requestTimeoutMs);
    this.#digests = new DigestHistory(raft, link);
    this.#digests.applied(ops.applied);
    this.#leadership = { isLeader: false, term: raft.status().term, leader: 0 };
    const schedule = () => scheduler.schedule();
    const memoryBytes = () => this.memoryBudget.bytes;
    const prng = new Prng(options.seed);
    const common = { ...options, prng, schedule, runStep, leadership: () => this.#leadership };

    const disk = this.disk = new DiskSpace({
      ...common,
      isLogFull: () => this.driver.diskFull,
      transferLeader: (to) => this.transferLeader(to),
    });
    const levels = this.levels = new DefaultLevels(options.config, metadata.tenants);
    const memory = this.memory = new MemoryDurability({
      ...common,
      driver: () => this.driver,
      lostWrites: this.lostWrites,
      proposeOwn: (argv, version) => this.writes.proposeOwn(argv, version),
      onDurable: () => options.deadlines.noteActivity(),
    });
    const writes = this.writes = new Writes({
      ...common,
      memory,
      advance: () => this.driver.advance(),
      isLogSlow: () => this.driver.isLogSlow,
      hasSpaceFor: (bytes) => disk.hasSpaceFor(bytes),
      isHeldBack: () =>
        disk.state === "crowded" || (unwritten().reserveBytes < 0 && disk.takesData),
      stillWaits: (sequence, pending) => blocking.waitsInSnapshot(sequence, pending),
      giveUp: (pending, reply) => {
        if (!pending.isAbandoned) pending.session.onGiveUp?.();
        clients.reply(pending, reply, 0);
        if (!pending.isAbandoned) clients.timedOut(pending);
      },
    });

    const versions = this.versions = new StateVersions({ ...common, writes });
    const proposing = { ...common, writes, versions };
    this.memoryBudget = new MemoryBudget({
      ...proposing,
      settings: metadata.settings,
      self: identity.nodeId,
      ownBytes: options.commandMemoryBytes,
    });
    this.#leaderSettings = new LeaderSettings({ ...proposing, settings: metadata.settings });
    this.#lateKeys = new LateKeys(proposing);
    this.#popDelivery = new LeaderPopDelivery({
      ...proposing,
      settings: metadata.settings,
      isBehind: () => ops.applied.term < this.#leadership.term,
    });
    this.drops = new WaiterDrops(proposing, waiters, metadata.held);
    this.held = metadata.held;
    this.dataLimits = new DataLimits(ops, options.config, metadata);
    this.useReports = new UseReports(common);
    this.#evictor = new Evictor({
      ...proposing,
      levels,
      isAwaited: clients.isEvictionAwaited,
      isFollowing: () => metadata.source.isFollowing,
    }, this.dataLimits);

    this.source = new SourceLink({
      ...proposing,
      table: metadata.source,
      received: clients.countSourceBytes,
      limitBytes: memoryBytes,
      databaseCount: () => metadata.settings.databaseCount,
      mustWait: () => unwritten().isMuch && disk.takesData,
    });
    this.replicas = new Replicas({ ...proposing, logTimeMs: () => this.time.nowMs() });
    const effects = new Effects(metadata.stream, this.replicas.backlog, {
      idleChanged: () => touches.update(),
      failed: (error) => this.replicas.failed(error),
    });
    touches.add(effects);

    const machine = this.#machine = new StateMachine(ops, metadata, waiters, {
      ...clients,
      node: identity.nodeId,
      incarnation: identity.incarnation,
      effects,
      tenantWrites: (tenant) => this.dataLimits.watch(tenant),
      settle: (sequence) => writes.settle(sequence),
      applied: (session) => {
        writes.large.otherApplied();
        clients.applied(session);
      },
      monotonicMs: () => clock.monotonicMs(),
    }, { ...options, log: raft });
    const reads = this.reads = new Reads({
      ...common,
      ...clients,
      scripting: metadata.scripting,
      memoryBytes,
      incarnation: identity.incarnation,
      admittedAt: identity.nodeId - JOINED_ID_BASE,
      readWaiting: (context, pending, command) => blocking.read(context, pending, command),
      undo: () => machine.undo,
    });
    const events: RaftEvents = {
      committed: (entries) => {
        ops.readTogether(() => this.#apply(entries));
        return this.#slices.isOver ? ops.applied.index : undefined;
      },
      send: (messages) => link.send(memory.asKnown(messages)),
      readable: (id, index) => reads.confirmed(id, index),
      unreadable: (id) => reads.failed(id),
      roleChanged: (change) => this.#roleChanged(change),
      snapshotsNeeded: (peers) => snapshots?.needed(peers),
      install: (snapshot) => snapshots?.install(snapshot),
      forgotten: ({ from, to, isCertain }) => {
        throw new RollbackError(isCertain ? { from, to } : undefined);
      },
    };
    this.driver = new RaftDriver(raft, log, events, clock, options.localDisk);
    log.onWritten = schedule;

    const deadlines = this.#deadlines = options.deadlines;
    this.#configuration = raft.configuration;
    deadlines.add((nowMs) => disk.tick(nowMs), PROMPT_CHECK_MS);
    deadlines.add((nowMs) => this.#checkRequests(nowMs), PROMPT_CHECK_MS);
    deadlines.add((nowMs) => this.#checkData(nowMs), PROMPT_CHECK_MS);
    deadlines.add((nowMs) => this.#exchangeReports(nowMs), BACKGROUND_CHECK_MS);
    deadlines.add((nowMs) => this.drops.check(nowMs), BACKGROUND_CHECK_MS);
    this.#raftTask = deadlines.add(() => {
      this.#tickRaft(clock.monotonicMs());
      this.driver.advance();
      memory.advanced();
      return this.driver.dueMs;
    });
  }

  /** Whether this node can serve writes now, and if not, why. */
  readiness(): Readiness {
    return readinessOf(this, this.#stopping);
  }

  /** The log position of the command that was applied last, also while its reply is given. */
  get position(): LogPosition {
    return this.#machine.position;
  }

  /** Resolves to whether this node reaches a client's position before a request's time is up. */
  whenReached(position: number): Promise<boolean> {
    if (position <= this.#appliedPosition) return Promise.resolve(true);
    this.#deadlines.noteActivity();
    return this.#appliedWaiters.wait(position, this.monotonicMs() + this.#options.requestTimeoutMs);
  }

  get #appliedPosition(): number {
    return this.#options.metadata.settings.timelines.positionOf(this.ops.applied.index);
  }

  /** The last applied entry that is on this node's disk, and on those of a majority. */
  get durableIndex(): number {
    return this.memory.durableIndex;
  }

  /** Whether the leader would now commit a `memory` write without disks, as far as this node knows. */
  get isMemoryPath(): boolean {
    const { role, leader, isMemoryPath, peers, configuration } = this.raft.status();
    if (role !== "leader") return leader !== 0 && (this.reportedPath(leader) ?? isMemoryPath);
    return isMemoryPath && this.memory.isAllowed &&
      peers.every(({ id, active }) => active || !configuration.voters.includes(id));
  }

  get durability(): DurabilityStatus {
    const level = this.levels.durabilityOf(DEFAULT_TENANT);
    const { isAvailable, isAllowed } = this.memory;
    const isInMemory = (level === "memory" || this.raft.countsUnsynced) && isAvailable &&
      isAllowed && this.isMemoryPath;
    const unsyncedMs = Math.round(this.driver.unsyncedMs);
    return { level, path: isInMemory ? "memory" : "disk", unsyncedMs };
  }

  /** This node's role in the Raft group. */
  get role(): Role {
    return this.#role;
  }

  get leadership(): Leadership {
    return this.#leadership;
  }

  /** Index of the log's snapshot: entries up to it are gone. */
  get snapshotIndex(): number {
    return this.#options.log.snapshot.index;
  }

  /** Whether this node is in what Redis calls a full synchronization. */
  get isReceivingSnapshot(): boolean {
    return this.#options.snapshots?.isReceiving === true;
  }

  monotonicMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Unix time in milliseconds. */
  wallMs(): number {
    return this.#options.clock.wallMs();
  }

  get keyMetrics(): KeyMetrics {
    return keyMetricsOf(this.#machine, this.reads);
  }

  /** The `pop-delivery` in force for a tenant. */
  popDelivery(tenant: TenantId): PopDelivery {
    return popDeliveryOf(this.#options.metadata, tenant, this.ops.applied.version);
  }

  /** Sets the receiver of the keyspace events of commands; undefined: none. */
  setNotifier(notifier: Notifier | undefined): void {
    this.#machine.notifier = this.reads.notifier = notifier;
  }

  /** Returns the reply to a read that has thrown. */
  readThrew(error: unknown): ErrorReply {
    return this.#machine.undo.readThrew(error);
  }

  /** Why a command may not go into the log now; undefined if it may. */
  refusal(request: ClientRequest): ErrorReply | undefined {
    if (this.#stopping) return STOPPING;
    // A node that cannot write its log cannot apply it either, and so would never answer.
    if (this.disk.isLogFull) return DISK_FULL;
    return this.writes.refusal(request, this.memoryBudget.bytes);
  }

  /** From now on new data commands are refused. */
  beginStop(): void {
    this.#stopping = true;
  }

  /**
   * The last step before a stop: blocks until the log has all entries that this node has received.
   * Returns the number of entries that were acknowledged from memory, and found no free space.
   */
  syncLog(): number {
    const { log } = this.#options;
    this.driver.syncAll(log.hasUnsynced);
    this.memory.markSynced();
    const { commit, persistedIndex } = this.raft.status();
    return log.hasUnsynced ? Math.max(0, commit - persistedIndex) : 0;
  }

  /** Call it repeatedly during a long command: acknowledged writes must not wait for its end. */
  working(): void {
    if (!this.#options.log.hasUnsynced || !this.driver.hasUnwritten) return;
    this.#scheduler.guard(() => this.driver.keepWriting(this.monotonicMs()));
  }

  /** Writes the data as of `durableIndex` to state.db, for a node whose later entries stay unsynced. */
  flushDurable(): void {
    if (this.ops.durable.index >= this.durableIndex) return;
    this.#scheduler.guard(() => this.#machine.undo.applyAgain());
  }

  /** Some data was written to state.db: commands that were held back may continue. */
  stateWritten(): void {
    if (this.writes.hasUnsent) this.#scheduler.schedule();
  }

  /** Requests a turn, in which the work of a direct call to `raft` is done. */
  scheduleTurn(): void {
    this.#scheduler.schedule();
  }

  #tickRaft(nowMs: number): void {
    this.time.running(nowMs);
    this.driver.tick(nowMs, this.#deadlines.wakeMs - PROMPT_CHECK_MS);
  }

  /** Ends the requests whose time is up, and retries those that wait. Returns the next deadline. */
  #checkRequests(nowMs: number): number {
    const { writes, reads, versions } = this;
    const overdueMs = this.#timeouts.overdueMs(nowMs, this.#deadlines.wakeMs);
    if (writes.isIdle && reads.isIdle && this.#appliedWaiters.isEmpty && !versions.isAwaited) {
      return Infinity;
    }
    const earlyMs = this.isIsolated
      ? Math.max(0, this.#options.requestTimeoutMs - ISOLATED_TIMEOUT_MS)
      : 0;
    writes.abandonOverdue(overdueMs + earlyMs);
    reads.abandonOverdue(overdueMs + earlyMs);
    // Without disk space, the entries that reads wait for would not come in time.
    const isStuck = this.disk.isLogFull || this.#options.snapshots?.missingSpace !== undefined;
    if (isStuck) this.reads.refuseUnapplied(nowMs);
    this.#appliedWaiters.tick(isStuck ? Infinity : nowMs);
    versions.tick(nowMs);
    return nowMs + PROMPT_CHECK_MS;
  }

  /** Starts the expiry, eviction and Redis replication that are due. Returns the next deadline. */
  #checkData(nowMs: number): number {
    const { metadata } = this.#options;
    const { isLeader } = this.#leadership;
    this.source.tick(nowMs);
    this.dataLimits.peak(nowMs);
    this.#checkDataLimits();
    const expiryMs = isLeader && this.expiresActively && !metadata.source.isFollowing
      ? Math.min(this.ops.nextExpiryMs(), nextForgettingMs(metadata))
      : Infinity;
    if (!this.time.tick(isLeader, expiryMs)) {
      const dueMs = Math.min(nowMs + expiryMs - this.time.nowMs(), this.time.dueMs);
      // Keys that expire close together share an entry.
      return Math.max(dueMs, nowMs + PROMPT_CHECK_MS);
    }
    if (isLeader && !this.#stopping && !this.disk.isLogFull) {
      this.writes.proposeTick();
      this.#scheduler.schedule();
    }
    return nowMs + PROMPT_CHECK_MS;
  }

  /** Sends what other nodes and Redis servers expect regularly. Returns the next deadline. */
  #exchangeReports(nowMs: number): number {
    this.source.tick(nowMs);
    this.replicas.tick(nowMs);
    this.useReports.send();
    this.memory.tick(nowMs);
    if (this.#leadership.isLeader) this.#digests.announce(nowMs, this.memory.durableState);
    return this.source.isInUse || this.replicas.isInUse ? nowMs + BACKGROUND_CHECK_MS : Infinity;
  }

  /** A loop turn ends: sends the reads and writes that were gathered, and applies entries. */
  endTurn(nowMs: number): void {
    if (this.#slices.isOver) this.raft.resumeApplying();
    this.#slices.beginTurn();
    this.#tickRaft(nowMs);
    this.driver.poll();
    this.reads.start();
    if (!this.#leadership.isLeader || this.#proposeOwn()) this.writes.send();
    this.driver.advance();
    this.memory.advanced();
    this.#deadlines.move(this.#raftTask, this.driver.dueMs);
    if (this.raft.configuration === this.#configuration) return;
    this.#configuration = this.raft.configuration;
    this.#deadlines.review();
  }

  /** Proposes the leader's own commands. Returns false while clients' commands must wait. */
  #proposeOwn(): boolean {
    if (!this.drops.propose() || !this.versions.propose()) return false;
    if (!this.memory.propose()) return false;
    if (!this.memoryBudget.propose() || !this.#leaderSettings.propose()) return false;
    if (!this.#popDelivery.propose()) return false;
    this.#lateKeys.propose();
    this.#evictor.propose();
    return true;
  }

  #apply(entries: readonly Entry[]): void {
    this.#deadlines.noteActivity();
    this.#options.clients.entriesBegin();
    const before = this.ops.applied;
    let bytes = 0;
    this.#slices.begin();
    for (const entry of entries) {
      bytes += entry.data.length;
      this.#machine.apply(entry);
      this.#digests.applied(this.ops.applied);
      if (entry.kind === "normal") this.writes.entryApplied();
      else if (entry.kind === "noop") this.#noopApplied(entry);
      if (entry.index === this.#afterEntry?.index) this.#afterEntry.run();
      if (this.#slices.endsAfter(entry.index)) break;
    }
    this.memory.applied(before, entries[this.ops.applied.index - entries[0].index]);
    this.#options.clients.entriesApplied(bytes);
    if (this.time.applied(this.#leadership, this.#machine.exactTimeMs)) this.#scheduler.schedule();
    this.#appliedWaiters.applied(this.#appliedPosition);
    this.reads.runConfirmed();
    this.#checkDataLimits();
  }

  #noopApplied(entry: Entry): void {
    this.memory.noopApplied(entry);
    this.onTermApplied();
    // Commands may have waited for it, to be forwarded.
    this.#scheduler.schedule();
  }

  /** The size of the data may have changed: evicts keys if it exceeds a limit. */
  #checkDataLimits(): void {
    if (this.dataLimits.watched.size > 0) this.#evictor.checkLimits();
  }

  #roleChanged(change: RoleChange): void {
    const { role, term, leader } = change;
    const isLeader = role === "leader";
    this.#leadership = { isLeader, term, leader };
    this.#role = role;
    this.writes.leaderChanged();
    this.reads.leaderChanged();
    this.drops.roleChanged(isLeader);
    this.versions.roleChanged(isLeader);
    this.memoryBudget.roleChanged(isLeader);
    this.#leaderSettings.roleChanged(isLeader);
    this.#popDelivery.roleChanged(isLeader);
    this.source.roleChanged(isLeader);
    this.replicas.roleChanged(isLeader);
    this.#lateKeys.roleChanged(isLeader);
    this.#evictor.roleChanged(isLeader);
    this.#options.logger.info("role changed", { role, term, leader });
    this.#deadlines.review();
    this.#scheduler.schedule();
  }

  // --- peers -----------------------------------------------------------------------------------

  /** Handles a Raft message from another node. */
  receive(message: Message): void {
    if (message.type === "install_snapshot" && !this.#options.snapshots?.holds(message.snapshot)) {
      return;
    }
    try {
      // Other messages do not depend on the time, and the tick at the end of the turn dates them.
      const { type } = message;
      if (type === "vote" || type === "vote_response" || type === "timeout_now") {
        this.raft.tick(this.monotonicMs());
      }
      this.memory.step(message);
    } catch (error) {
      this.#options.fatal(error);
    }
    this.#scheduler.schedule();
  }

  /** Log and state are now at a snapshot's position, as the core has asked for. */
  snapshotInstalled(index: number): void {
    this.#scheduler.guard(() => {
      this.#digests.applied(this.ops.applied);
      this.#options.clients.snapshotInstalled();
      this.writes.snapshotInstalled();
      this.#machine.snapshotInstalled();
      this.driver.snapshotInstalled(index);
      this.#appliedWaiters.applied(this.#appliedPosition);
      this.reads.runConfirmed();
    });
    this.#deadlines.review();
    this.#scheduler.schedule();
  }

  /** The transfer of a snapshot to a peer has ended. With `snapshot`, the peer must install it. */
  snapshotSent(to: NodeId, snapshot: SnapshotMeta | undefined): void {
    this.#scheduler.guard(() => this.driver.snapshotSent(to, snapshot));
    this.#scheduler.schedule();
  }

  /** Handles commands of another node's clients, for this node as the leader of `term`. */
  receiveForward(from: NodeId, term: number, segment: Uint8Array, inMemory = false): void {
    this.#deadlines.noteActivity();
    this.writes.receive(from, term, segment, inMemory);
    this.#scheduler.schedule();
  }

  /** Another node asks this leader for a read point. */
  receiveReadRequest(from: NodeId, id: number): void {
    this.#deadlines.noteActivity();
    this.reads.requested(from, id);
  }

  /** The leader's answer to this node's request for a read point. */
  receiveReadPoint(id: number, index: number, term: number): void {
    this.#scheduler.guard(() => this.reads.pointReceived(id, index, term));
    this.#scheduler.schedule();
  }

  /** A connection to a node is up: sends again what the last connection lost. */
  peerConnected(peer: PeerRun): void {
    const { nodeId, incarnation, knows } = peer;
    this.versions.connected(nodeId, knows);
    this.memory.connected(peer);
    this.disk.connected(peer);
    this.#digests.connected(nodeId);
    this.useReports.connected(peer);
    this.drops.connected(nodeId, incarnation);
    this.#scheduler.schedule();
    if (peer.nodeId !== this.#leadership.leader) return;
    this.writes.outbox.resend();
    this.reads.leaderChanged();
  }

  /** The digest of another node at an applied index. */
  receiveDigest(from: NodeId, index: number, digest: number): void {
    this.#scheduler.guard(() => this.#digests.receive(from, index, digest));
  }

  /** Calls `run` right after the entry `index`, before the next one. It replaces an earlier call. */
  afterEntry(index: number, run: () => void): void {
    this.#afterEntry = { index, run };
  }

  /** On the leader: makes the log grow by an entry, even if no client writes. */
  proposeEntry(): void {
    this.#scheduler.guard(() => this.writes.proposeTick());
    this.#scheduler.schedule();
  }

  /** Whether this node had another digest at that index; false if it no longer knows. */
  digestDiffers(index: number, digest: number): boolean {
    return this.#digests.differs(index, digest);
  }

  /** Changes the members, on the leader. */
  changeMembership(change: MembershipChange): Proposed {
    this.raft.tick(this.monotonicMs());
    const proposed = this.raft.changeMembership(change);
    this.#scheduler.schedule();
    return proposed;
  }

  /** Hands leadership to a voter (0: the most advanced one). */
  transferLeader(to: NodeId): Refusal | undefined {
    this.raft.tick(this.monotonicMs());
    const refusal = this.raft.transferLeader(to);
    this.#scheduler.schedule();
    return refusal;
  }

  peerDisconnected(id: NodeId): void {
    this.drops.disconnected(id, this.#leadership.isLeader);
    this.versions.disconnected(id);
    this.disk.disconnected(id);
    this.useReports.disconnected(id);
    this.raft.reportUnreachable(id);
    if (id === this.#leadership.leader) this.reads.leaderChanged();
    this.#scheduler.schedule();
  }
}
