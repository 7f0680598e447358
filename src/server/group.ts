import type { Deadlines, Task } from "../base/deadlines.ts";
import { Prng } from "../base/prng.ts";
import type { PopDelivery } from "../commands/config/pop_delivery.ts";
import type { Notifier } from "../commands/data_context.ts";
import type { ScriptSurroundings } from "../commands/scripting/surroundings.ts";
import type { DurabilityStatus } from "../commands/server/cluster_view.ts";
import { UNREACHABLE_MS } from "../base/failure_detectors.ts";
import { BACKGROUND_CHECK_MS } from "../constants.ts";
import type {
  Configuration,
  Entry,
  MembershipChange,
  NodeId,
  Proposed,
  RaftCore,
  Refusal,
  Role,
  RoleChange,
  SnapshotMeta,
} from "../raft/types.ts";
import type { ErrorReply } from "../resp/reply.ts";
import { isOutdated } from "../state_versions.ts";
import { DEFAULT_TENANT, type TenantId } from "../storage/databases.ts";
import { RollbackError } from "../storage/errors.ts";
import type { Identity } from "../storage/log/types.ts";
import { WaiterDrops } from "./features/blocked_clients/drops.ts";
import type { Waiters } from "./features/blocked_clients/waiters.ts";
import { DefaultLevels } from "./clients/levels.ts";
import type { Touches } from "./clients/touches.ts";
import { DigestHistory } from "./cluster/digest_check.ts";
import type { Leadership } from "./cluster/role.ts";
import { SlowDisk } from "./disk/slow_disk.ts";
import { SlowPeers } from "./cluster/slow_peers.ts";
import { LostWritesRecords } from "./cluster/lost_writes.ts";
import { MemoryDurability } from "./cluster/memory_durability.ts";
import { RaftDriver, type RaftEvents } from "./cluster/raft_driver.ts";
import { type Readiness, readinessOf } from "./cluster/readiness.ts";
import { StateVersions } from "./cluster/state_versions.ts";
import { DiskSpace } from "./disk/disk_space.ts";
import { DataLimits } from "./features/eviction/data_limits.ts";
import { UseReports } from "./features/eviction/use_reports.ts";
import { GroupChecks } from "./group_checks.ts";
import type { GroupClients } from "./group_clients.ts";
import {
  buildAbsence,
  buildColdWrites,
  buildDisk,
  buildMachine,
  buildMemoryDurability,
  buildReads,
  buildSources,
  buildWrites,
} from "./group_parts.ts";
import { GroupPeers } from "./group_peers.ts";
import { LeaderWork } from "./leader_work.ts";
import { type KeyMetrics, keyMetricsOf } from "./metrics/key_metrics.ts";
import type { GroupOptions } from "./options.ts";
import { isSoleVoter } from "../raft/quorum.ts";
import type { DeliveryNotices } from "./features/pops/delivery_notices.ts";
import type { HeldPops } from "./features/pops/held_pops.ts";
import { popDeliveryOf } from "./features/pops/mode.ts";
import { ConsumerPolls } from "../commands/streams/polls.ts";
import { AppliedWaiters } from "./reads/applied_waiters.ts";
import { Reads } from "./reads/reads.ts";
import { TenantReplicas } from "./features/replication/tenant_replicas.ts";
import { SourceLinks } from "./features/replication/source_links.ts";
import { ColdEntries } from "./features/cold_data/cold_entries.ts";
import type { UntimedCommand } from "./metrics/stalls.ts";
import { ApplyBatches, ApplySlices } from "./state_machine/apply_pacing.ts";
import { type LogPosition, StateMachine } from "./state_machine/state_machine.ts";
import type { TurnScheduler } from "./turn_scheduler.ts";
import { ColdExpiry } from "./features/cold_data/cold_expiry.ts";
import type { ColdWrites } from "./features/cold_data/cold_writes.ts";
import { CommandLimit } from "./writes/command_limit.ts";
import { Writes } from "./writes/writes.ts";
import { Quarantines } from "./writes/quarantines.ts";
import { DiskStall } from "./disk/disk_stall.ts";
import { memberIds } from "../raft/membership.ts";
import type { Absence } from "./clients/absence.ts";

export interface RaftGroupOptions extends GroupOptions {
  readonly identity: Identity;
  readonly scheduler: TurnScheduler;
  /** Reports each change of a key to its listeners. */
  readonly touches: Touches;
  readonly waiters: Waiters;
  readonly notices: DeliveryNotices;
  readonly clients: GroupClients;
}

/**
 * This node as a member of a Raft group: it proposes commands, applies the log, serves reads, and
 * runs the leader's background work. It knows clients only through `GroupClients`. `group_parts.ts`
 * shows the dependencies of its parts, and `endTurn` the order in which they run.
 */
export class RaftGroup {
  readonly identity: Identity;
  readonly raft: RaftCore;
  readonly driver: RaftDriver;
  readonly ops: GroupOptions["ops"];
  readonly time: GroupOptions["time"];
  readonly loopTime: GroupOptions["loopTime"];
  readonly clientPorts: GroupOptions["clientPorts"];
  /** The replicated scripts and function libraries. */
  readonly scripting: ScriptSurroundings;
  /** Receives the messages of other nodes. */
  readonly peers: GroupPeers;
  readonly writes: Writes;
  readonly absence: Absence;
  readonly quarantines: Quarantines;
  readonly diskStall: DiskStall;
  readonly slowPeers: SlowPeers;
  readonly slowDisk: SlowDisk;
  /** Delays the logged commands of this node's clients while their data load from a slow disk. */
  readonly coldWrites: ColdWrites;
  readonly coldExpiry: ColdExpiry;
  readonly coldEntries: ColdEntries;
  readonly reads: Reads;
  readonly polls: ConsumerPolls = new ConsumerPolls(() => this.leadership.isLeader);
  readonly versions: StateVersions;
  readonly commandLimit: CommandLimit;
  readonly disk: DiskSpace;
  readonly dataLimits: DataLimits;
  readonly useReports: UseReports;
  readonly levels: DefaultLevels;
  readonly memoryDurability: MemoryDurability;
  readonly lostWrites: LostWritesRecords;
  /** Called after the first entry of a term is applied. */
  onTermApplied: () => void = () => {};
  /** Returns the `isMemoryPath` that a leader has reported. */
  hasReportedMemoryPath: (leader: NodeId) => boolean = () => this.raft.status().isMemoryPath;
  /** The blocked commands of all nodes. */
  readonly waiters: Waiters;
  /** The popped elements of all nodes that await their delivery. */
  readonly held: HeldPops;
  readonly waiterDrops: WaiterDrops;
  /** The Redis servers that tenants follow. */
  readonly sources: SourceLinks;
  /** The Redis servers that follow this node. */
  readonly replicas: TenantReplicas;
  /** Runs a data command for the node itself, as for CONFIG SET. Resolves to its reply. */
  readonly runStep: GroupClients["runStep"];
  /** DEBUG SET-ACTIVE-EXPIRE: whether the leader deletes expired keys that no client reads. */
  expiresActively = true;
  /** Set while this node has no leader, or its disk stalls. Requests then time out sooner. */
  isIsolated = false;
  /** Set from the start of a planned stop. The node serves, but is not ready, and does not lead. */
  isDraining = false;
  /** The leader and the term as of the last change of role. Only this class sets it. */
  leadership: Leadership;
  readonly #leaderWork: LeaderWork;
  readonly #options: RaftGroupOptions;
  readonly #scheduler: TurnScheduler;
  readonly #slices: ApplySlices;
  readonly #batches: ApplyBatches;
  readonly #deadlines: Deadlines;
  readonly #raftTask: Task;
  readonly #digests: DigestHistory;
  readonly #machine: StateMachine;
  readonly #appliedWaiters = new AppliedWaiters();
  /** The Raft configuration that `endTurn` last saw. A new one makes all timed work run. */
  #reviewedConfiguration: Configuration;
  #role: Role = "follower";
  #stopping = false;
  /** When `#checkAbsences` last ran. */
  #absencesCheckedMs = -Infinity;
  /** When this node last began a leadership transfer. */
  #lastTransferMs = -Infinity;
  #afterEntryHook: { readonly index: number; readonly run: () => void } | undefined;

  constructor(options: RaftGroupOptions) {
    this.#options = options;
    const { raft, ops, metadata, config, clock, time, link, log, identity } = options;
    const { scheduler, deadlines, waiters, loopTime } = options;
    this.identity = identity;
    this.raft = raft;
    this.ops = ops;
    this.time = time;
    this.loopTime = loopTime;
    this.clientPorts = options.clientPorts;
    this.scripting = metadata.scripting;
    this.waiters = waiters;
    this.held = metadata.held;
    this.runStep = options.clients.runStep;
    this.#scheduler = scheduler;
    this.#deadlines = deadlines;
    this.#reviewedConfiguration = raft.configuration;
    this.leadership = { isLeader: false, term: raft.status().term, leader: 0 };
    this.#slices = new ApplySlices(clock, scheduler, log.lastIndex);
    const digests = this.#digests = new DigestHistory(raft, link);
    digests.recordOwn(ops.applied);
    const schedule = () => scheduler.schedule();
    this.#batches = new ApplyBatches({
      clock,
      schedule,
      isAwaited: () => this.#isEntryAwaited,
      hasBacklog: () => this.ops.applied.index < this.raft.durableIndex,
    });
    const prng = new Prng(options.seed);

    // Each part is built from the parts before it.
    this.driver = new RaftDriver(raft, log, this.#raftEvents(), clock, loopTime, options.localDisk);
    this.lostWrites = new LostWritesRecords(metadata.settings, this.runStep);
    this.disk = buildDisk(this, options);
    this.levels = new DefaultLevels(config, metadata);
    this.memoryDurability = buildMemoryDurability(this, options);
    this.absence = buildAbsence(this, options);
    loopTime.onPause = (fromMs, nowMs) => {
      this.absence.recordPause(fromMs, nowMs);
      if (this.mayBeDropped) options.clients.pops.onPause(nowMs);
    };
    this.quarantines = new Quarantines(
      options.peers,
      () => this.absence.recordReportedAbsence(clock.monotonicMs()),
    );
    this.diskStall = new DiskStall(this, options);
    const monotonicMs = () => clock.monotonicMs();
    const self = identity.nodeId;
    this.slowPeers = new SlowPeers({ raft, peers: options.peers, loopTime, self, monotonicMs });
    this.slowDisk = new SlowDisk(this, options.logger);
    const writes = this.writes = buildWrites(this, options, prng);
    this.coldWrites = buildColdWrites(this, options);
    this.coldExpiry = new ColdExpiry(ops);
    this.coldEntries = new ColdEntries(ops, identity.nodeId, schedule);
    this.versions = new StateVersions({ ...options, writes });
    const ownBytes = options.commandMemoryBytes;
    const { settings, held } = metadata;
    this.commandLimit = new CommandLimit({ raft, config, settings, self, ownBytes });
    this.waiterDrops = new WaiterDrops({ ...options, writes, schedule }, waiters, held);
    this.dataLimits = new DataLimits(ops, config, metadata);
    this.useReports = new UseReports({ ops, link });
    const leaderWork = this.#leaderWork = new LeaderWork(this, options, prng);
    this.sources = buildSources(this, options);
    const logTimeMs = () => time.nowMs();
    this.replicas = new TenantReplicas({ ...options, runStep: this.runStep, logTimeMs });
    this.#machine = buildMachine(this, options);
    this.reads = buildReads(this, options, prng, this.#machine);
    this.peers = new GroupPeers(this, digests, options);
    log.onWritten = schedule;

    const appliedWaiters = this.#appliedWaiters;
    new GroupChecks({ ...options, group: this, leaderWork, digests, appliedWaiters }).start();
    this.#raftTask = deadlines.add(() => {
      this.#tickRaft(clock.monotonicMs());
      this.driver.advance();
      this.memoryDurability.onRaftAdvanced();
      return this.driver.dueMs;
    });
  }

  #raftEvents(): RaftEvents {
    const { ops, link, snapshots } = this.#options;
    return {
      committed: (entries) => {
        ops.readTogether(() => {
          if (!this.coldEntries.pauseIfCold(entries, 0)) this.#apply(entries);
        });
        const isPaused = this.#slices.isOver || this.coldEntries.isPaused || this.#batches.isPaused;
        return isPaused ? ops.applied.index : undefined;
      },
      send: (messages) => link.send(messages),
      readable: (id, index) => this.reads.onIndexConfirmed(id, index),
      unreadable: (id) => this.reads.onIndexFailed(id),
      roleChanged: (change) => this.#roleChanged(change),
      snapshotsNeeded: (peers) => snapshots?.needed(peers),
      install: (snapshot) => snapshots?.install(snapshot),
      forgotten: ({ from, to, isCertain }) => {
        throw new RollbackError(isCertain ? { from, to } : undefined);
      },
    };
  }

  /** Whether this node can serve writes now, and if not, why. */
  readiness(): Readiness {
    const { hasPendingSettings } = this.#leaderWork;
    return readinessOf(this, { isStopping: this.#stopping || this.isDraining, hasPendingSettings });
  }

  get untimedCommand(): UntimedCommand | undefined {
    return this.#machine.untimedCommand;
  }

  /** The log position of the command applied last. Also valid while its reply is delivered. */
  get position(): LogPosition {
    return this.#machine.position;
  }

  /** Resolves to whether this node reaches a client's position within the request timeout. */
  whenReached(position: number): Promise<boolean> {
    if (position <= this.#appliedPosition) return Promise.resolve(true);
    this.#deadlines.noteActivity();
    return this.#appliedWaiters.wait(position, this.monotonicMs() + this.#options.requestTimeoutMs);
  }

  /** A client-visible position that covers everything that this node's clients may have seen. */
  get seenPosition(): number {
    const index = Math.max(this.position.index, this.ops.applied.index);
    return this.#options.metadata.settings.timelines.positionOf(index);
  }

  get #appliedPosition(): number {
    return this.#options.metadata.settings.timelines.positionOf(this.ops.applied.index);
  }

  /** The last applied entry that is on this node's disk, and on those of a majority. */
  get durableIndex(): number {
    return this.memoryDurability.durableIndex;
  }

  /** Whether the leader would now commit a `memory` write without disks, as far as this node knows. */
  get isMemoryPath(): boolean {
    const { role, leader, isMemoryPath, peers, configuration } = this.raft.status();
    if (role !== "leader") return leader !== 0 && this.hasReportedMemoryPath(leader);
    return isMemoryPath && this.memoryDurability.isAllowed &&
      peers.every(({ id, active }) => active || !configuration.voters.includes(id));
  }

  get durability(): DurabilityStatus {
    const level = this.levels.durabilityOf(DEFAULT_TENANT);
    const isInMemory = (level === "memory" || this.raft.countsUnsynced) &&
      this.memoryDurability.isAllowed && this.isMemoryPath;
    const unsyncedMs = Math.round(this.driver.unsyncedMs);
    return { level, path: isInMemory ? "memory" : "disk", unsyncedMs };
  }

  /** Whether the cluster has another member, or another shard. */
  get hasOtherNodes(): boolean {
    return memberIds(this.raft.configuration).length > 1 || this.ops.shards.isSharded;
  }

  /** Whether another node can lead, and so drop this node's blocked commands and held elements. */
  get mayBeDropped(): boolean {
    return !isSoleVoter(this.raft.configuration, this.identity.nodeId);
  }

  /** This node's role in the Raft group. */
  get role(): Role {
    return this.#role;
  }

  /** The index of the log's snapshot. Entries up to it have been compacted. */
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

  /** The time that this node has spent on choosing keys to evict, in milliseconds. */
  get evictionMs(): number {
    return this.#leaderWork.evictionMs;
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
  replyForReadError(error: unknown): ErrorReply {
    return this.#machine.undo.replyForReadError(error);
  }

  /** Whether the replay at startup is waiting for data from the disk. */
  get isReplaying(): boolean {
    return this.coldEntries.isPaused && this.ops.applied.index < this.#slices.replayedIndex;
  }

  get isStopping(): boolean {
    return this.#stopping;
  }

  /** From now on new data commands are refused. */
  beginStop(): void {
    this.#stopping = true;
  }

  /**
   * The last step before a stop: blocks until all received entries are synced. Returns the number
   * of entries that were acknowledged from memory, but could not be written for lack of space.
   */
  syncLog(): number {
    const { log } = this.#options;
    this.driver.syncAll(log.hasUnsynced);
    this.memoryDurability.markSynced();
    const { commit, persistedIndex } = this.raft.status();
    return log.hasUnsynced ? Math.max(0, commit - persistedIndex) : 0;
  }

  /**
   * Call repeatedly during a long command, so that acknowledged writes are still synced on time.
   */
  syncDuringLongCommand(): void {
    if (!this.#options.log.hasUnsynced || !this.driver.hasUnwritten) return;
    this.#scheduler.guard(() => this.driver.keepWriting(this.monotonicMs()));
  }

  /**
   * Flushes state.db up to `durableIndex`, by replaying the log. For a node whose later entries
   * stay unsynced, and so must not be flushed.
   */
  flushDurable(): void {
    if (this.ops.durable.index >= this.durableIndex) return;
    this.#scheduler.guard(() => this.#machine.undo.applyAgain());
  }

  /** Call after a flush step, because commands that waited for the flush may now continue. */
  onFlushStep(): void {
    if (this.writes.hasUnsent) this.#scheduler.schedule();
  }

  /** Requests a turn, to process the effects of a direct call to `raft`. */
  scheduleTurn(): void {
    this.#scheduler.schedule();
  }

  #tickRaft(nowMs: number): void {
    this.time.recordRunning(nowMs);
    this.loopTime.recordRunning(nowMs);
    this.driver.tick(nowMs);
    this.#checkAbsences(nowMs);
  }

  /**
   * Detects an _absence_ (a pause or partition, see clients/absence.ts) of this node and, on the
   * leader, of the other nodes.
   */
  #checkAbsences(nowMs: number): void {
    if (nowMs - this.#absencesCheckedMs < BACKGROUND_CHECK_MS && !this.absence.isAway) return;
    this.#absencesCheckedMs = nowMs;
    const status = this.raft.status();
    const hasUsableLeader = this.ops.applied.term === status.term && !this.diskStall.isStalled;
    const leaderHeardMs = hasUsableLeader ? status.contactMs : -Infinity;
    const contactMs = status.role === "leader" ? nowMs : leaderHeardMs;
    this.absence.check(nowMs, contactMs, status.baseTimeoutMs);
    this.quarantines.quarantineSilent(nowMs, status, this.loopTime);
  }

  /**
   * Does the group's work at the end of a turn (an iteration of the event loop), in this order:
   * 1. Resumes applying entries, if that was paused.
   * 2. Runs Raft's timers, and collects the result of a finished log write.
   * 3. Continues the reads and writes whose data have been loaded from the disk.
   * 4. Requests one read index for the gathered reads.
   * 5. Sends the gathered writes, after a leader's own commands.
   * 6. Processes the Raft core's output, which applies committed entries and produces replies.
   */
  endTurn(nowMs: number): void {
    if (this.coldEntries.tryResume() || this.#slices.isOver) this.raft.resumeApplying();
    if (this.#batches.resumeIfDue()) this.raft.resumeApplying();
    this.#slices.beginTurn();
    this.#tickRaft(nowMs);
    this.driver.poll();
    this.reads.runLoaded();
    this.coldWrites.sendLoaded();
    this.reads.start();
    const maySend = !this.leadership.isLeader || this.#leaderWork.propose();
    if (maySend && !this.absence.isAway) this.writes.send();
    this.driver.advance();
    this.memoryDurability.onRaftAdvanced();
    this.#deadlines.reschedule(this.#raftTask, this.driver.dueMs);
    if (this.raft.configuration === this.#reviewedConfiguration) return;
    this.#reviewedConfiguration = this.raft.configuration;
    this.#deadlines.runAllSoon();
  }

  /**
   * Applies committed entries, and then continues the work that waited for them. Stops early if an
   * entry must wait for the disk, or if the time slice is over. Applies at least one entry.
   */
  #apply(entries: readonly Entry[]): void {
    this.#deadlines.noteActivity();
    this.#options.clients.beforeEntries();
    const appliedBefore = this.ops.applied;
    let bytes = 0;
    this.#slices.begin();
    for (let at = 0; at < entries.length; at++) {
      if (at > 0 && this.coldEntries.pauseIfCold(entries, at)) break;
      const entry = entries[at];
      bytes += entry.data.length;
      this.#machine.apply(entry);
      this.#digests.recordOwn(this.ops.applied);
      if (entry.kind === "normal") this.writes.onEntryApplied();
      else if (entry.kind === "noop") this.#noopApplied();
      if (entry.index === this.#afterEntryHook?.index) this.#afterEntryHook.run();
      if (this.#slices.endsAfter(entry.index)) break;
    }
    const lastApplied = entries[this.ops.applied.index - entries[0].index];
    this.memoryDurability.onApplied(appliedBefore, lastApplied);
    this.#options.clients.entriesApplied(bytes);
    if (this.time.onApplied(this.leadership, this.#machine.exactTimeMs)) this.#scheduler.schedule();
    this.#appliedWaiters.onApplied(this.#appliedPosition);
    this.reads.runConfirmed();
    this.#leaderWork.checkDataLimits();
    // Unsent commands, and a leader's own, may have waited for these entries.
    if (this.writes.hasUnsent || isOutdated(appliedBefore)) this.#scheduler.schedule();
    this.#batches.onApplied(this.ops.applied.index - appliedBefore.index, bytes);
  }

  /**
   * Whether anything may be waiting for the next entry, so that applying it must not be batched.
   * Read replicas and other shards may depend on a follower too.
   */
  get #isEntryAwaited(): boolean {
    const { clients, metadata, ops } = this.#options;
    return this.#role !== "follower" || ops.applied.term !== this.leadership.term ||
      this.raft.configuration.learners.length > 0 || ops.shards.isSharded || this.isDraining ||
      ops.applied.index <= this.#slices.replayedIndex || !this.#appliedWaiters.isEmpty ||
      metadata.changes.hasReaders || clients.arePresent();
  }

  #noopApplied(): void {
    this.onTermApplied();
    // Commands may have waited for an entry of this term before they can be forwarded.
    this.#scheduler.schedule();
  }

  #roleChanged(change: RoleChange): void {
    const { role, term, leader } = change;
    const isLeader = role === "leader";
    const nowMs = this.monotonicMs();
    if (this.leadership.isLeader && !isLeader) this.#leadershipLost(nowMs);
    this.leadership = { isLeader, term, leader };
    this.#role = role;
    this.writes.leaderChanged();
    this.reads.leaderChanged();
    this.#leaderWork.roleChanged(isLeader);
    this.sources.roleChanged(isLeader);
    this.replicas.roleChanged(isLeader);
    this.#options.logger.info("role changed", { role, term, leader });
    this.#deadlines.runAllSoon();
    this.#scheduler.schedule();
  }

  /**
   * Treats an unplanned loss of leadership as an absence, because the other nodes may have
   * continued without this one. A leadership transfer does not count.
   */
  #leadershipLost(nowMs: number): void {
    if (nowMs - this.#lastTransferMs <= UNREACHABLE_MS) return;
    const { workedMs: progressAtMs, stall } = this.loopTime;
    const hasJustStalled = nowMs - Math.min(progressAtMs, stall.toMs) < UNREACHABLE_MS;
    // After a stall, the accept queue may have writes that their clients have repeated elsewhere.
    if (hasJustStalled) this.absence.recordPause(nowMs - UNREACHABLE_MS, nowMs);
    else this.absence.recordReportedAbsence(nowMs);
  }

  /** Call when the snapshot that the Raft core requested has replaced the log and the state. */
  snapshotInstalled(index: number): void {
    this.#scheduler.guard(() => {
      this.#digests.recordOwn(this.ops.applied);
      const { timelines } = this.#options.metadata.settings;
      this.#options.clients.snapshotInstalled(timelines.positionOf(this.position.index));
      this.writes.onSnapshotInstalled();
      this.#machine.onSnapshotInstalled();
      this.driver.snapshotInstalled(index);
      this.#appliedWaiters.onApplied(this.#appliedPosition);
      this.reads.runConfirmed();
    });
    this.#deadlines.runAllSoon();
    this.#scheduler.schedule();
  }

  /** The transfer of a snapshot to a peer has ended. With `snapshot`, the peer must install it. */
  snapshotSent(to: NodeId, snapshot: SnapshotMeta | undefined): void {
    this.#scheduler.guard(() => this.driver.snapshotSent(to, snapshot));
    this.#scheduler.schedule();
  }

  /** Calls `run` right after the entry `index`, before the next one. It replaces an earlier call. */
  afterEntry(index: number, run: () => void): void {
    this.#afterEntryHook = { index, run };
  }

  /** On the leader: makes the log grow by an entry, even if no client writes. */
  proposeEntry(): void {
    this.#scheduler.guard(() => this.writes.proposeTick());
    this.#scheduler.schedule();
  }

  /** Whether this node had a different digest at `index`; false if that is no longer known. */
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
    if (refusal === undefined) this.#lastTransferMs = this.monotonicMs();
    this.#scheduler.schedule();
    return refusal;
  }
}
