import { assert } from "../base/assert.ts";
import { randomFraction, randomUint32 } from "../base/entropy.ts";
import type { Logger } from "../base/log.ts";
import { OptionalServices } from "../base/optional_services.ts";
import type { ClusterStatus } from "../commands/server/cluster_view.ts";
import { LOG_BYTES_HARD_MAX, RAFT_DEFAULTS } from "../constants.ts";
import { Raft } from "../raft/raft.ts";
import type { RaftOptions } from "../raft/types.ts";
import type { ServeConfig } from "../server/config.ts";
import {
  DiskGuard,
  diskReserveBytes,
  type DiskState,
  isShort,
} from "../server/cluster/disk_guard.ts";
import { Housekeeper } from "../server/housekeeper.ts";
import { logBytesOn, LogPurger } from "../server/cluster/log_purger.ts";
import { DivergenceError } from "../server/cluster/digest_check.ts";
import { LogClock } from "../server/cluster/log_clock.ts";
import type { NodeStorage } from "../server/node_storage.ts";
import { SignsOfLife } from "../server/cluster/signs_of_life.ts";
import type { ServerOptions } from "../server/options.ts";
import { Server } from "../server/server.ts";
import { describe } from "./backups/copies.ts";
import type { BackupObjects } from "./backups/objects.ts";
import type { BackupSource } from "./backups/source.ts";
import { BackupWriter } from "./backups/writer.ts";
import { HealthMonitor } from "./health/monitor.ts";
import type { CertificateFacts, ConsolePorts } from "./health/report.ts";
import { ClusterNode, type ClusterNodeOptions } from "./peers/cluster_node.ts";
import { PreferredLeader } from "./peers/preferred_leader.ts";
import type { Outside } from "./outside.ts";

/** A leader whose disk stays full this long asks a voter with free disk space to take over. */
const FULL_DISK_HANDOVER_MS = 500;
const FULL_DISK_HANDOVER_RETRY_MS = 2000;
const BACKUPS = "backups";

export interface NodeCoreOptions {
  readonly config: ServeConfig;
  readonly logger: Logger;
  readonly storage: NodeStorage;
  readonly outside: Outside;
  readonly fatal: (error: unknown) => void;
  readonly restartToJoin?: ClusterNodeOptions["restartToJoin"];
  readonly raft?: Partial<RaftOptions>;
  /** Size of the log at which purging begins. */
  readonly logBytesMax?: number;
  /** How long an unused snapshot is kept. */
  readonly snapshotIdleMs?: number;
  /** The newest version of the state machine that this node knows; by default, its release's. */
  readonly stateVersion?: number;
  /** Called regularly while the node works on its data. */
  readonly onWork?: () => void;
  /** Where the backups of `config.backup` go. */
  readonly backups?: BackupObjects;
  /** Size of the pieces into which the log splits large commands; has a default. */
  readonly pieceBytes?: number;
  /** The state of the TLS certificate; undefined without TLS. */
  readonly certificate?: () => CertificateFacts | undefined;
  /** Where the console is served; undefined without one. */
  readonly consolePorts?: () => ConsolePorts | undefined;
}

/** A node without its listeners: storage, Raft core, server, and its part in the cluster. */
export class NodeCore {
  readonly cluster: ClusterNode;
  readonly services: OptionalServices;
  /** Undefined without --backup-to. */
  readonly backup: BackupWriter | undefined;
  server: Server | undefined;
  #health: HealthMonitor | undefined;
  readonly #options: NodeCoreOptions;
  readonly #housekeeper: Housekeeper;
  readonly #guard: DiskGuard;
  /** Undefined without --prefer-leader. */
  readonly #preferred: PreferredLeader | undefined;
  /** When to ask another voter to lead, on the monotonic clock; Infinity while there is space. */
  #handOverAtMs = Infinity;
  #isLogFull = false;
  /** The state of the disk at the last tick. */
  #diskState: DiskState = "ample";
  #isStopped = false;

  constructor(options: NodeCoreOptions) {
    this.#options = options;
    const { logger, storage, outside, fatal, restartToJoin = () => {} } = options;
    const { disk, directory } = storage;
    this.#preferred = options.config.preferLeader ? new PreferredLeader(logger) : undefined;
    this.#guard = new DiskGuard({
      disk,
      path: directory.path,
      reserve: storage.reserve,
      unflushedBytes: () => storage.ops.memory.dirtyBytes,
      growthBytes: () => storage.ops.growthBytes,
      loggedBytes: () => storage.log.endBytes,
      isTidy: () => this.#housekeeper.isTidy,
    });
    const logBytesMax = options.logBytesMax ?? logBytesOn(disk.totalBytes(directory.path));
    const purger = new LogPurger(storage, logger, logBytesMax);
    this.services = new OptionalServices(logger);
    const withHealth = (status: ClusterStatus) => this.#health?.complete(status) ?? status;
    const backupHold = () => this.#backupHold();
    this.cluster = new ClusterNode({
      config: options.config,
      logger,
      storage,
      purger,
      outside,
      fatal,
      snapshotIdleMs: options.snapshotIdleMs,
      stateVersion: options.stateVersion,
      withHealth,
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
        status: () => this.server!.driver.raft.status(),
        snapshotHold: () => Math.min(this.cluster.snapshotHold(), backupHold()),
        diskState: () => this.#guard.diskState,
      },
      fatal,
      onStep: () => this.server?.stateWritten(),
      onIdle: () => outside.rest?.(),
    });
  }

  /** Creates the server of a node that has an identity. `view` is called before the server runs. */
  run(view: ServerOptions["view"]): void {
    this.#guard.tick(this.#options.outside.clock.monotonicMs());
    const server = this.#makeServer(view);
    this.server = server;
    this.#health = this.#makeHealth(server);
    this.cluster.attach(server);
  }

  /** Where the backups go; undefined without them. */
  get backups(): BackupObjects | undefined {
    return this.#options.backups;
  }

  /** The free space on the disk of the data directory. */
  get freeBytes(): number {
    return this.#guard.freeBytes;
  }

  /** Runs the periodic work. Call it every TICK_MS. */
  tick(): void {
    const { server } = this;
    if (server === undefined) return;
    const { failure } = this.#options.storage.stateSync;
    if (failure !== undefined) return this.#options.fatal(failure);
    const nowMs = this.#options.outside.clock.monotonicMs();
    this.#checkFreeSpace(server, nowMs);
    server.group.clusterSpace.tick(nowMs);
    server.tick();
    this.cluster.tick(nowMs);
    this.#housekeeper.tick(nowMs);
    this.services.run(BACKUPS, () => this.backup?.tick(nowMs, server.leadership));
    if (this.services.isStopped(BACKUPS)) this.backup?.stop();
    this.#health?.tick(nowMs);
    this.#handOverWhenFull(server, nowMs);
    this.#reportWhenFull(server);
    this.#preferred?.tick(nowMs, server, this.cluster.view(server));
  }

  stop(): void {
    this.#isStopped = true;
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
      log: storage.log,
      applied: () => storage.ops.applied,
      logTimeMs: () => this.server!.time.nowMs(),
      confirmedMs: () => this.server!.driver.raft.status().confirmedMs,
      snapshot: async () => {
        const reader = await this.cluster.snapshots.fresh();
        return { reader, copy: describe(storage, reader, clock.wallMs()) };
      },
    };
    return new BackupWriter({ ...backup, objects: backups, source, clock, entropy, logger });
  }

  /** The backup needs the log after this index. Infinity: it does not hold back compaction. */
  #backupHold(): number {
    const isTooLong = this.#options.storage.log.bytes > LOG_BYTES_HARD_MAX;
    return isTooLong ? Infinity : this.backup?.hold() ?? Infinity;
  }

  #makeHealth(server: Server): HealthMonitor {
    const { storage, certificate = () => undefined, consolePorts } = this.#options;
    return new HealthMonitor({
      server,
      services: this.services,
      status: () => this.cluster.view(server).status(),
      backup: () => this.backup?.status,
      onBackupIndex: (index) => this.backup?.leaderReported(index),
      disk: () => ({
        freeBytes: this.freeBytes,
        totalBytes: storage.disk.totalBytes(storage.directory.path),
        snapshotBytes: (storage.disk.size(storage.directory.statePath) ?? 0) +
          storage.ops.growthBytes + diskReserveBytes(storage.disk, storage.directory.path),
      }),
      blockedSnapshot: () => this.cluster.snapshots.missingSpace,
      outdatedPeers: () => this.cluster.snapshots.outdatedPeers,
      certificate,
      consolePorts,
      apart: () => this.cluster.apart,
    });
  }

  #makeServer(view: ServerOptions["view"]): Server {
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
      random: () => randomFraction(entropy),
      ...this.#options.raft,
    });
    const { link, snapshots } = this.cluster;
    // A long command does not count as lag, as the peers hear from this node meanwhile.
    const onSent = (nowMs: number) => this.server?.driver.lag.running(nowMs);
    const signs = new SignsOfLife({ raft, link, clock, onSent });
    ops.work.listener = () => {
      signs.give();
      this.#options.onWork?.();
    };
    return new Server({
      raft,
      log,
      ops,
      metadata,
      clock,
      time: new LogClock({ ...storage, clock, logger, uptime: outside.uptime }),
      logger,
      seed: randomUint32(entropy),
      link,
      snapshots,
      view,
      schedule: (turn, sliceMs) =>
        outside.schedule(() => {
          // A turn that is still due when the node has stopped would find its storage closed.
          if (!this.#isStopped) turn();
        }, sliceMs),
      requestTimeoutMs: config.requestTimeoutMs,
      pieceBytes: this.#options.pieceBytes,
      commandMemoryBytes: config.commandMemoryBytes,
      stateVersion: this.#options.stateVersion,
      fatal: (error) => {
        // The other nodes then report why this one has stopped.
        if (error instanceof DivergenceError) this.#health?.sendNow();
        fatal(error);
      },
      unwritten: () => ops.unwritten,
      diskState: () => {
        // Fast writes fill a disk within a few ticks. Each request asks, so the clock is not read.
        if (this.#guard.isOutdated) this.#guard.tick(clock.monotonicMs());
        const { diskState } = this.#guard;
        return ops.diskFull && !isShort(diskState) ? "low" : diskState;
      },
      diskSpace: this.#guard,
    });
  }

  #checkFreeSpace(server: Server, nowMs: number): void {
    const { logger, storage } = this.#options;
    const before = this.#diskState;
    this.#guard.tick(nowMs);
    const { diskState, freeBytes } = this.#guard;
    this.#diskState = diskState;
    if (diskState === "crowded") storage.ops.schedule.isUrgent = true;
    else if (before === "crowded") server.stateWritten();
    if (diskState !== before) logger.debug("disk state changed", { diskState, freeBytes });
    if (isShort(diskState) === isShort(before)) return;
    if (isShort(diskState)) {
      logger.warn("disk nearly full: writes that add data are refused, deletions are accepted", {
        freeBytes,
      });
    } else logger.info("disk has free space again: all writes are accepted", { freeBytes });
  }

  #reportWhenFull({ driver }: Server): void {
    if (driver.diskFull === this.#isLogFull) return;
    this.#isLogFull = driver.diskFull;
    const { logger } = this.#options;
    if (driver.diskFull) logger.error("disk full: log.db cannot be written");
    else logger.info("log.db can be written again");
  }

  #handOverWhenFull(server: Server, nowMs: number): void {
    if (!server.leadership.isLeader || !server.isDiskFull) {
      this.#handOverAtMs = Infinity;
    } else if (this.#handOverAtMs === Infinity) {
      this.#handOverAtMs = nowMs + FULL_DISK_HANDOVER_MS;
    } else if (nowMs >= this.#handOverAtMs) {
      this.#handOverAtMs = nowMs + FULL_DISK_HANDOVER_RETRY_MS;
      const target = server.group.clusterSpace.transferTarget(nowMs);
      if (target === undefined) return;
      this.#options.logger.warn("disk full: another node is asked to lead", { node: target });
      server.transferLeader(target);
    }
  }
}
