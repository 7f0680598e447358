import { assert } from "../base/assert.ts";
import { sleep } from "../base/clock.ts";
import { Deadlines } from "../base/deadlines.ts";
import { randomFraction, randomUint32 } from "../base/entropy.ts";
import type { Logger } from "../base/log.ts";
import { OptionalServices } from "../base/optional_services.ts";
import type { NodeView } from "../commands/local_context.ts";
import type { ClusterStatus, ClusterView } from "../commands/server/cluster_view.ts";
import { STALL_MS } from "../base/failure_detectors.ts";
import { DETECTOR_SCALE } from "../base/test_switch.ts";
import {
  BACKGROUND_CHECK_MS,
  LOG_BYTES_HARD_MAX,
  PROMPT_CHECK_MS,
  RAFT_DEFAULTS,
} from "../constants.ts";
import { Raft } from "../raft/raft.ts";
import type { RaftOptions } from "../raft/types.ts";
import { LogClock } from "../server/cluster/log_clock.ts";
import { logBytesOn, LogPurger } from "../server/cluster/log_purger.ts";
import { LoopTime, type Usage } from "../server/cluster/loop_time.ts";
import { STALLED } from "../server/cluster/slow_peers.ts";
import type { ServeConfig } from "../server/config.ts";
import { DiskGuard } from "../server/disk/disk_guard.ts";
import { Housekeeper } from "../server/housekeeper.ts";
import { Loop } from "../server/loop.ts";
import { MemoryBudget } from "../server/memory/budget.ts";
import { THREAD_BYTES } from "../server/memory/plan.ts";
import type { BackupHealth } from "../server/features/monitoring/info_sources.ts";
import type { NodeStorage } from "../server/node_storage.ts";
import type { LoopOptions } from "../server/options.ts";
import { NO_MEMORY_FOR_THREAD } from "../storage/errors.ts";
import { DAMAGE_HISTORY } from "../storage/repair_records.ts";
import { describeSnapshot } from "./backups/copies.ts";
import type { BackupObjects } from "./backups/objects.ts";
import type { BackupSource } from "./backups/source.ts";
import { BackupWriter } from "./backups/writer.ts";
import { HealthMonitor } from "./health/monitor.ts";
import type { CertificateHealth, ConsolePorts } from "./health/report.ts";
import type { Outside } from "./outside.ts";
import { ClusterNode, type ClusterNodeOptions } from "./peers/cluster_node.ts";
import { encodeNumbers } from "./peers/link.ts";
import { PreferredLeader } from "./peers/preferred_leader.ts";
import { Verifier } from "./verify/verifier.ts";

/** The name of the backup writer in OptionalServices. */
const BACKUP_SERVICE = "backups";

export interface NodeCoreOptions {
  readonly config: ServeConfig;
  readonly logger: Logger;
  readonly storage: NodeStorage;
  readonly outside: Outside;
  /** Stops the node after an error from which it cannot continue. */
  readonly fatal: (error: unknown) => void;
  readonly restartToJoin?: ClusterNodeOptions["restartToJoin"];
  readonly raft?: Partial<RaftOptions>;
  /** Size of the log at which purging begins. */
  readonly logBytesMax?: number;
  /** How long a received snapshot, or a part of one, is kept without use. */
  readonly snapshotIdleMs?: number;
  /** The newest state machine version that this node supports. Default: that of its release. */
  readonly stateVersion?: number;
  /**
   * Called regularly during long work on the data, with the length of the current event loop
   * iteration so far.
   */
  readonly onWork?: (iterationMs: number) => void;
  /**
   * Returns the CPU and disk time used so far, which show why an event loop iteration is long.
   * Without this function, computing is always reported as the cause.
   */
  readonly usage?: () => Usage;
  /** Called each time that the main loop's timer fires, with the time by which it was late. */
  readonly onWake?: (lateMs: number) => void;
  /** Where the backups of `config.backup` go. */
  readonly backups?: BackupObjects;
  /** The size of the chunks into which the log splits large commands; has a default. */
  readonly pieceBytes?: number;
  /** The state of the TLS certificate; undefined without TLS. */
  readonly certificate?: () => CertificateHealth | undefined;
  /** Where the console is served; undefined without one. */
  readonly consolePorts?: () => ConsolePorts | undefined;
}

/** What the loop needs of the node's settings and listeners. */
export interface RunOptions
  extends Pick<LoopOptions, "config" | "limits" | "observer" | "audit" | "sourceSetup"> {
  /**
   * Creates the NodeView, through which local commands see the node. Called before the loop runs.
   */
  view(loop: Loop): NodeView;
}

/**
 * A node without its listeners: storage, Raft core, main loop, and connections to the cluster. The
 * simulator runs this class, so the clock, the network and randomness come from `Outside`.
 *
 * The constructor creates the parts that a node needs to found or join a cluster. `run` creates the
 * other parts, once the node has an identity (a cluster id and a node id).
 */
export class NodeCore {
  readonly cluster: ClusterNode;
  readonly budget: MemoryBudget;
  readonly deadlines: Deadlines;
  readonly services: OptionalServices;
  /** Undefined without --backup-to. */
  readonly backup: BackupWriter | undefined;
  /** Called with each keepalive that is sent to other nodes during a long event loop iteration. */
  onBusy: (stalledMs: number) => void = () => {};
  #loop: Loop | undefined;
  #health: HealthMonitor | undefined;
  #verifier: Verifier | undefined;
  readonly #options: NodeCoreOptions;
  readonly #housekeeper: Housekeeper;
  readonly #diskGuard: DiskGuard;
  readonly #loopTime: LoopTime;
  #isStopped = false;

  constructor(options: NodeCoreOptions) {
    this.#options = options;
    const { config, logger, storage, outside, fatal, restartToJoin = () => {} } = options;
    const { disk, directory } = storage;
    void storage.faults.syncFailed.then(fatal);
    // A node with other members stops, so that it can be repaired from them. A node without other
    // members records the damage and keeps running.
    void storage.faults.damageFound.then((error) =>
      this.cluster.hasOthers ? fatal(error) : this.#verifier?.recordDamage(error)
    );
    const onWake = (lateMs: number) => {
      this.#loopTime.recordRunning(this.deadlines.nowMs);
      this.#loopTime.endIteration();
      this.server?.metrics.countDelay(lateMs);
      options.onWake?.(lateMs);
    };
    this.budget = new MemoryBudget(config.memory, outside.clock, outside.memory);
    this.#openAccounts();
    this.deadlines = new Deadlines({ clock: outside.clock, fatal, onWake });
    this.#loopTime = new LoopTime(this.deadlines, () => options.usage?.());
    this.#diskGuard = new DiskGuard({
      storage,
      clock: outside.clock,
      logger,
      onShrunk: () => this.group?.onFlushStep(),
      isTidy: () => this.#housekeeper.isTidy,
    });
    const logBytesMax = options.logBytesMax ?? logBytesOn(disk.totalBytes(directory.path));
    const purger = new LogPurger(storage, logger, logBytesMax);
    this.services = new OptionalServices(logger);
    const withHealth = (status: ClusterStatus) =>
      this.#health?.withHealth({ ...status, ...this.verifications }) ?? status;
    const backupHold = () => this.#backupHold();
    this.cluster = new ClusterNode({
      ...options,
      purger,
      budget: this.budget,
      deadlines: this.deadlines,
      users: () => {
        const access = this.connections?.access;
        return access?.names.map((name) => access.user(name)!);
      },
      withHealth,
      verify: () => this.#verifier!.start(),
      backupHold,
      restartToJoin,
    });
    this.backup = this.#makeBackup();
    this.#housekeeper = new Housekeeper({
      storage,
      clock: outside.clock,
      logger,
      purger,
      users: {
        status: () => this.group!.raft.status(),
        snapshotHold: () => Math.min(this.cluster.snapshots.hold(), backupHold()),
        diskState: () => this.#diskGuard.measuredState,
      },
      fatal,
      onStep: () => this.group?.onFlushStep(),
      onIdle: () => outside.onIdle?.(),
      onStillIdle: () => outside.onStillIdle?.(),
    });
  }

  /** Adds the memory that the storage uses to the budget. */
  #openAccounts(): void {
    const { storage } = this.#options;
    // Data derived from values, such as parsed documents, has the account "documents" below.
    this.budget.open("cache", {
      bytes: () => {
        const { heldBytes, derivedBytes, copiedBytes } = storage.ops.cache;
        return heldBytes - derivedBytes + copiedBytes;
      },
      shrink: (bytes) => storage.ops.cache.shrink(bytes),
    });
    this.budget.open("threads", {
      bytes: () => THREAD_BYTES * (storage.rdb.threads + storage.scans.threadCount),
      shrink: () => {
        if (storage.rdb.threads > 0) void storage.rdb.stop(NO_MEMORY_FOR_THREAD);
        storage.scans.stopDigests(NO_MEMORY_FOR_THREAD);
      },
    });
    this.budget.open("documents", {
      bytes: () => storage.ops.cache.derivedBytes,
      shrink: () => storage.ops.cache.dropDerived(),
    });
  }

  /** Starts the loop of a node that has an identity. */
  run(options: RunOptions): void {
    this.#diskGuard.tick(this.#options.outside.clock.monotonicMs());
    // The loop and the view need each other, so the loop gets the view lazily.
    const loop = this.#makeLoop(options, () => view);
    const view: NodeView = options.view(loop);
    this.#loop = loop;
    this.#verifier = new Verifier({
      ...this.#options,
      group: loop.group,
      peers: this.cluster.router,
      config: options.config,
      clock: this.#options.outside.clock,
    });
    this.#health = new HealthMonitor({
      ...this.#options,
      core: this,
      loop,
      verifier: this.#verifier,
    });
    this.cluster.attach(loop.group);
    this.#addTasks(loop);
    this.#reportLoss(loop).catch(this.#options.fatal);
    this.deadlines.start();
  }

  /** The request server. Undefined before `run` and after `stop`. */
  get server(): Loop["server"] | undefined {
    return this.#isStopped ? undefined : this.#loop?.server;
  }

  /** The Raft group. Like the other parts of the loop, it is undefined before `run`. */
  get group(): Loop["group"] | undefined {
    return this.#loop?.group;
  }

  get connections(): Loop["connections"] | undefined {
    return this.#loop?.connections;
  }

  get tenants(): Loop["tenants"] | undefined {
    return this.#loop?.tenants;
  }

  get storage(): NodeStorage {
    return this.#options.storage;
  }

  get shards(): Loop["shards"] | undefined {
    return this.#loop?.shards;
  }

  get clusterView(): ClusterView | undefined {
    return this.group && this.cluster.view(this.group);
  }

  /** The last verification, and the one in progress. */
  get verifications(): Verifier["status"] | undefined {
    return this.#verifier?.status;
  }

  /** The state of the cluster's continuous backup. Call it only while the node runs. */
  backupHealth(): BackupHealth {
    return this.#health!.backupHealth();
  }

  /** Where the backups go; undefined without them. */
  get backups(): BackupObjects | undefined {
    return this.#options.backups;
  }

  /** The free space on the disk of the data directory. */
  get freeBytes(): number {
    return this.#diskGuard.freeBytes;
  }

  /** How long the loop has worked on state.db in the background, in milliseconds. */
  get flushMs(): number {
    return this.#housekeeper.workedMs;
  }

  #addTasks({ group }: Loop): void {
    const { deadlines, services, backup } = this;
    const { config, logger, storage } = this.#options;
    const housekeeping = deadlines.add((nowMs) => this.#housekeeper.tick(nowMs), PROMPT_CHECK_MS);
    storage.ops.onFlushDue = () => deadlines.runSoon(housekeeping);
    if (config.preferLeader) {
      const preferredLeader = new PreferredLeader(logger);
      const cluster = this.cluster.view(group);
      deadlines.add((nowMs) => preferredLeader.tick(nowMs, group, cluster), BACKGROUND_CHECK_MS);
    }
    if (backup === undefined) return;
    deadlines.add((nowMs) => {
      services.run(BACKUP_SERVICE, () => backup.tick(nowMs, group.leadership));
      if (services.isStopped(BACKUP_SERVICE)) backup.stop();
      return Math.max(backup.dueMs, nowMs + PROMPT_CHECK_MS);
    }, PROMPT_CHECK_MS);
  }

  /**
   * If this node restarted because the cluster had lost entries, records that loss in the cluster's
   * state. Retries until the record is written.
   */
  async #reportLoss({ group }: Loop): Promise<void> {
    const { storage: { disk, directory }, outside } = this.#options;
    const { unreported, ...history } = DAMAGE_HISTORY.read(disk, directory.path) ?? { repairs: [] };
    if (unreported === undefined) return;
    for (;;) {
      await sleep(outside.clock, BACKGROUND_CHECK_MS);
      if (this.#isStopped) return;
      const error = await group.lostWrites.add({ node: group.identity.nodeId, ...unreported });
      if (!error) break;
    }
    DAMAGE_HISTORY.write(disk, directory.path, history);
  }

  stop(): void {
    this.#isStopped = true;
    this.shards?.stop();
    this.#verifier?.stop();
    this.deadlines.stop();
    this.backup?.stop();
    this.cluster.stop();
    this.#housekeeper.stop();
  }

  #makeBackup(): BackupWriter | undefined {
    const { config: { backup }, backups, storage, logger, outside } = this.#options;
    if (backup === undefined || backups === undefined) return undefined;
    const { clock, entropy } = outside;
    const source: BackupSource = {
      cluster: () => storage.log.identity!.clusterId,
      roster: () => {
        const { self, roster: { id, version, shards } } = storage.ops.shards.state;
        if (self !== source.cluster()) return undefined;
        return { id, version, shards: shards.map(({ id }) => id) };
      },
      findings: () => this.#health?.backupFindings() ?? [],
      onBackupMissing: (place) => this.cluster.watch?.onBackupMissing(place),
      log: storage.log,
      applied: () => this.group?.memoryDurability.durableState ?? storage.ops.applied,
      logTimeMs: () => this.group!.time.nowMs(),
      lastChangeIndex: () => storage.ops.lastChangeIndex,
      confirmedMs: () => {
        // A leader without peers begins a heartbeat round only when its main loop runs.
        this.group!.scheduleTurn();
        return this.group!.raft.status().confirmedMs;
      },
      snapshot: async () => {
        const reader = await this.cluster.snapshots.openFresh("backup");
        return { reader, copy: describeSnapshot(storage, reader, clock.wallMs()) };
      },
    };
    return new BackupWriter({ ...backup, objects: backups, source, clock, entropy, logger });
  }

  /**
   * Returns the index after which the backup still needs the log. Returns Infinity, which allows
   * any compaction, if there is no backup or the log has exceeded its hard size limit.
   */
  #backupHold(): number {
    const isTooLong = this.#options.storage.log.bytes > LOG_BYTES_HARD_MAX;
    return isTooLong ? Infinity : this.backup?.logHoldIndex() ?? Infinity;
  }

  #makeLoop(options: RunOptions, node: () => NodeView): Loop {
    const { config, logger, storage, outside, fatal } = this.#options;
    const { log, ops, metadata } = storage;
    const { clock, entropy } = outside;
    assert(log.identity !== undefined, "a node that runs has an identity");
    const raft = new Raft({
      id: log.identity.nodeId,
      configuration: log.snapshot.configuration,
      hardState: log.hardState,
      log,
      applied: ops.applied.index,
      ...RAFT_DEFAULTS,
      silenceScale: DETECTOR_SCALE,
      unappliedBytesMax: config.memory.commandBytes / 2,
      mayHaveForgotten: log.hasUnsynced,
      // No-ops carry the random number that identifies this run of the process.
      noopData: encodeNumbers(log.identity.runs[0] ?? 0),
      random: () => randomFraction(entropy),
      ...this.#options.raft,
    });
    ops.indexMax = () => raft.durableIndex;
    const { link, router, snapshots, clientPorts } = this.cluster;
    ops.work.listener = this.#makeWorkListener(raft);
    return new Loop({
      ...options,
      raft,
      log,
      ops,
      metadata,
      clock,
      loopTime: this.#loopTime,
      time: new LogClock({ ...storage, clock, logger, uptime: outside.uptime }),
      logger,
      seed: randomUint32(entropy),
      link,
      snapshots,
      node,
      peers: router,
      deliveredFile: storage.deliveredFile,
      shardLinks: this.cluster.shardLinks,
      flags: config,
      peerAddress: this.cluster.address,
      status: () => this.clusterView!.status(),
      deadlines: this.deadlines,
      clientPorts: clientPorts.byNode,
      rdb: {
        write: (request) => storage.rdb.write(/* isKept */ false, request),
        disk: storage.disk,
      },
      budget: this.budget,
      schedule: (turn, sliceMs) => outside.schedule(turn, sliceMs),
      isStopped: () => this.#isStopped,
      requestTimeoutMs: config.requestTimeoutMs,
      renamedCommands: config.renamedCommands,
      isInsecure: config.isInsecure,
      passwordAlias: config.passwordAlias,
      pieceBytes: this.#options.pieceBytes,
      commandMemoryBytes: config.commandMemoryBytes,
      stateVersion: this.#options.stateVersion,
      holdsUpgrade: config.holdUpgrade,
      fatal,
      unwritten: () => ops.unwritten,
      localDisk: this.#diskGuard,
    });
  }

  /**
   * Returns the function that runs regularly during long work on the data, and sends keepalives
   * ("signs of life"). It runs only when work makes progress, so a frozen process or a hung disk
   * sends no keepalives.
   */
  #makeWorkListener(raft: Raft): () => void {
    const { clock } = this.#options.outside;
    const { link, router } = this.cluster;
    const loopTime = this.#loopTime;
    const intervalMs = (this.#options.raft?.heartbeatMs ?? RAFT_DEFAULTS.heartbeatMs) / 2;
    let lastKeepaliveMs = -Infinity;
    return () => {
      const nowMs = clock.monotonicMs();
      const iterationMs = loopTime.recordProgress(nowMs);
      if (iterationMs >= intervalMs && nowMs - lastKeepaliveMs >= intervalMs) {
        lastKeepaliveMs = nowMs;
        // Serving many clients does not count as a stall, because the same load would follow the
        // leadership to the next node.
        const stalledMs = Math.min(iterationMs, nowMs - loopTime.servedMs);
        if (stalledMs >= STALL_MS) router.broadcast([STALLED, loopTime.cause], "immediate");
        link.send(raft.signsOfLife(), /* isAmidTurn */ true);
        this.onBusy(stalledMs);
      }
      this.group?.syncDuringLongCommand();
      this.#options.onWork?.(iterationMs);
    };
  }
}
