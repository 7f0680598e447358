import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import type { Task } from "../../base/deadlines.ts";
import { DETECTOR_SCALE } from "../../base/test_switch.ts";
import type { ClusterStatus } from "../../commands/server/cluster_view.ts";
import { BACKGROUND_CHECK_MS, BALSA_VERSION } from "../../constants.ts";
import { memberIds } from "../../raft/membership.ts";
import type { NodeId } from "../../raft/types.ts";
import { isLoopback } from "../../runtime/addresses.ts";
import { isLoading } from "../../server/cluster/membership_requests.ts";
import { diskMarginBytes } from "../../server/disk/disk_guard.ts";
import type { BackupHealth } from "../../server/features/monitoring/info_sources.ts";
import type { Loop } from "../../server/loop.ts";
import { BlockedCheckpoints } from "../../storage/blocked_checkpoints.ts";
import { DEFAULT_TENANT } from "../../storage/databases.ts";
import { DAMAGE_HISTORY, type DamageHistory } from "../../storage/repair_records.ts";
import type { Finding } from "../backups/location_check.ts";
import type { NodeCore, NodeCoreOptions } from "../core.ts";
import type { Verifier } from "../verify/verifier.ts";
import { type HealthInput, type MemberHealth, problemsOf } from "./problems.ts";
import {
  type HealthReport,
  type NodeHealth,
  parseReport,
  REPAIRS_MS,
  REPORT_AGE_MS_MAX,
  REPORT_REPEAT_MS,
} from "./report.ts";

/** The name of the monitor in OptionalServices. */
const SERVICE = "health reports";
/** A member that is silent for longer counts as down. */
const SILENT_MS_MAX = 3000 * DETECTOR_SCALE;
/** A member lags if it has not applied what was committed between one and two such periods ago. */
const LAG_PERIOD_MS = 5000;
/** Free space is low below this share of the volume or this size, whichever is less. */
const FREE_SHARE_MIN = 0.1;
const FREE_BYTES_MIN = 1024 ** 3;
/** The limit on the number of users that a report names. */
const USERS_SHOWN = 5;

export interface HealthMonitorOptions extends NodeCoreOptions {
  readonly core: NodeCore;
  readonly loop: Loop;
  readonly verifier: Verifier;
}

/**
 * Exchanges health reports with the other nodes, and gathers the input of `problemsOf`. Every node
 * sends its own observations ("facts") to all others. The leader adds its list of problems (the
 * "verdict"), which the other nodes show while it is recent.
 */
export class HealthMonitor {
  readonly #options: HealthMonitorOptions;
  readonly #checkpoints: BlockedCheckpoints;
  readonly #repairs: DamageHistory["repairs"];
  readonly #reports = new Map<
    NodeId,
    HealthReport & { readonly json: Bytes; readonly receivedMs: number }
  >();
  /**
   * For each node, an index at which its digest differed from this node's. An entry survives a
   * disconnect, because a node with wrong data disconnects to repair itself.
   */
  readonly #divergedAt = new Map<NodeId, number>();
  #diskHealth: Pick<
    NodeHealth,
    "lowSpace" | "snapshotSpace" | "blockedSnapshot" | "blockedCheckpoints"
  > = {};
  /** The commit index at the start of the current lag period, and of the one before. */
  #commits = { current: 0, previous: 0, sinceMs: -Infinity };
  readonly #reportTask: Task;
  /** A summary of the problems that `#checkDataProblems` last saw, to detect a change. */
  #dataProblems = "";
  /** A summary of the last report that was sent, and when it was sent. */
  #lastSent = { summary: "", atMs: -Infinity };

  constructor(options: HealthMonitorOptions) {
    this.#options = options;
    const { core, loop: { group }, storage, logger } = options;
    const { deadlines, services } = core;
    const { ops, log, maker, scans, rdb } = storage;
    this.#checkpoints = new BlockedCheckpoints({
      ops,
      log,
      isReadingState: () => maker.isActive || scans.threadCount > 0 || rdb.threads > 0,
      freeBytes: () => core.freeBytes,
      logger,
    });
    this.#repairs = DAMAGE_HISTORY.read(storage.disk, storage.directory.path)?.repairs ?? [];
    core.cluster.router.on("health", (from, [, json = ""]) => {
      services.run(SERVICE, () => this.#receive(from, json));
    });
    group.hasReportedMemoryPath = (leader) =>
      this.#recentReport(leader)?.facts.isMemoryPath === true;
    this.#reportTask = deadlines.add((nowMs) => {
      services.run(SERVICE, () => this.#sendReportIfDue(nowMs));
      return Infinity;
    });
    deadlines.add(() => {
      services.run(SERVICE, () => this.#checkDataProblems());
      return Infinity;
    }, BACKGROUND_CHECK_MS);
  }

  /**
   * Adds the backup, the problems and the members' own reports to a status. A node shows the
   * leader's verdict while it has a recent one, so that all nodes show the same. Otherwise the node
   * evaluates its own observations.
   */
  withHealth(bareStatus: ClusterStatus): ClusterStatus {
    const members = bareStatus.members.map((member) => {
      const isSelf = member.id === bareStatus.nodeId;
      const reported = this.#reports.get(member.id)?.facts;
      const facts = isSelf ? this.#releaseAndPorts() : reported;
      const applied = isSelf ? bareStatus.applied : reported?.applied ?? member.match ?? 0;
      const awaitsData = member.isConnected && !member.isLeader && isLoading(member.id, applied);
      return {
        ...member,
        ...awaitsData && { isLoading: true as const },
        release: facts?.release,
        consolePorts: facts?.consolePorts,
      };
    });
    const status = { ...bareStatus, members };
    const verdict = this.#leaderVerdict(status);
    const backup = this.#options.core.backup?.status;
    if (verdict !== undefined) {
      return { ...status, backup: verdict.backup ?? backup, problems: verdict.problems };
    }
    const withBackup = { ...status, backup };
    return { ...withBackup, problems: problemsOf(this.#gatherInput(withBackup)) };
  }

  /** The backup status that `withHealth` would add, without evaluating the other problems. */
  backupHealth(): BackupHealth {
    const { loop: { group, shards }, core: { backup } } = this.#options;
    const verdict = this.#leaderVerdict(group.raft.status());
    const status = verdict?.backup ?? backup?.status;
    if (status === undefined) return { status, lacksShard: false };
    const problems = verdict?.problems ?? shards.problems();
    const codes = ["shard_backup_missing", "backup_lacks_shard"];
    const lacksShard = problems.some(({ code }) => codes.includes(code)) ||
      Boolean(backup?.missingShards.length);
    return { status, lacksShard };
  }

  /** What the other voters with this node's `--backup-to` have found in their location. */
  backupFindings(): Finding[] {
    const { loop: { group }, core: { backup } } = this.#options;
    return group.raft.configuration.voters.flatMap((id) => {
      const { backupPlace, backupFinding } = this.#recentReport(id)?.facts ?? {};
      return backupPlace === backup?.place ? backupFinding ?? [] : [];
    });
  }

  /** The recent verdict of a connected leader in its term. Undefined on the leader itself. */
  #leaderVerdict(
    { leader, term }: Pick<ClusterStatus, "leader" | "term">,
  ): HealthReport["verdict"] {
    const verdict = this.#recentReport(leader)?.verdict;
    const { cluster } = this.#options.core;
    return verdict?.term === term && cluster.isConnected(leader) ? verdict : undefined;
  }

  /** Triggers a report if requests have caused or ended a problem. Cheap: it builds no status. */
  #checkDataProblems(): void {
    const { dataLimits, sources: { table } } = this.#options.loop.group;
    const exceeded = dataLimits.of(DEFAULT_TENANT).map((limit) => dataLimits.refusesWrites(limit));
    const links = Array.from(table.active, (tenant) => table.of(tenant).state.link);
    const problems = `${exceeded} ${links} ${this.#isLoading}`;
    if (problems !== this.#dataProblems) this.#options.core.deadlines.runSoon(this.#reportTask);
    this.#dataProblems = problems;
  }

  /** Sends this node's report if it has changed, or if REPORT_REPEAT_MS has passed. */
  #sendReportIfDue(nowMs: number): void {
    const { loop: { group }, core } = this.#options;
    const isDue = nowMs - this.#lastSent.atMs >= REPORT_REPEAT_MS;
    if (isDue) {
      this.#checkDisk();
      group.commandLimit.review();
    }
    if (memberIds(group.raft.configuration).length === 1) return;
    const status = core.cluster.view(group).status();
    const { term, leader, nodeId, commit, members, backup, problems = [] } = status;
    if (nowMs - this.#commits.sinceMs >= LAG_PERIOD_MS) {
      this.#commits = { current: commit, previous: this.#commits.current, sinceMs: nowMs };
    }
    const connected = members.filter(({ isConnected }) => isConnected).map(({ id }) => id);
    for (const id of this.#reports.keys()) if (!connected.includes(id)) this.#reports.delete(id);
    const facts = this.#ownHealth();
    const verdict = leader === nodeId
      ? {
        term,
        problems: [...problems],
        backup: backup && { ...backup },
        backupSample: core.backup?.sample,
      }
      : undefined;
    const summary = JSON.stringify([
      summaryOf(facts),
      connected,
      this.#isLoading,
      verdict && [term, verdict.backupSample, problems.map(({ code, node }) => [code, node])],
    ]);
    if (!isDue && summary === this.#lastSent.summary) return;
    this.#lastSent = { summary, atMs: nowMs };
    const report: HealthReport = { facts, verdict };
    core.cluster.router.broadcast(["health", utf8Encode(JSON.stringify(report))], "urgent");
  }

  get #isLoading(): boolean {
    const { identity, ops } = this.#options.loop.group;
    return isLoading(identity.nodeId, ops.applied.index);
  }

  #checkDisk(): void {
    const { core: { freeBytes, cluster }, storage: { disk, directory, ops } } = this.#options;
    const totalBytes = disk.totalBytes(directory.path);
    // The free space that is needed to receive a snapshot of the current data.
    const snapshotBytes = (disk.size(directory.statePath) ?? 0) + ops.growthBytes +
      diskMarginBytes(disk, directory.path);
    const shortfall = (neededBytes: number) =>
      freeBytes < neededBytes ? { freeBytes, neededBytes } : undefined;
    this.#diskHealth = {
      blockedCheckpoints: this.#blockedCheckpoints(),
      lowSpace: shortfall(Math.min(totalBytes * FREE_SHARE_MIN, FREE_BYTES_MIN)),
      snapshotSpace: shortfall(snapshotBytes),
      blockedSnapshot: cluster.snapshots.missingSpace,
    };
  }

  #blockedCheckpoints(): NodeHealth["blockedCheckpoints"] {
    try {
      return unlessEmpty(this.#checkpoints.check());
    } catch (error) {
      // An I/O error of the data must stop the node, not only the health reports.
      this.#options.fatal(error);
      return undefined;
    }
  }

  #receive(from: NodeId, json: Bytes): void {
    const { loop: { group }, core: { deadlines, backup } } = this.#options;
    const previous = this.#reports.get(from);
    const report = previous?.json === json ? previous : parseReport(utf8Decode(json));
    if (report === undefined) return;
    const hasChangedFacts = group.leadership.isLeader && report !== previous &&
      summaryOf(report.facts) !== (previous && summaryOf(previous.facts));
    if (hasChangedFacts) deadlines.runSoon(this.#reportTask);
    this.#reports.set(from, { ...report, json, receivedMs: group.monotonicMs() });
    const { index, ageMs = 0 } = report.verdict?.backup ?? {};
    // Ignore a backup status whose index and age are both 0, because a new leader reports that
    // before it has read the backup location.
    const isBackupIndexKnown = index !== undefined && index + ageMs > 0;
    if (report.verdict !== undefined && from === group.leadership.leader) {
      if (isBackupIndexKnown) backup?.onLeaderReport(index);
      backup?.onLeaderSample(report.verdict.term, report.verdict.backupSample);
    }
    // Other parts of the node use the reports too.
    const { applied, digest, commandMemoryBytes, isDiskStalled } = report.facts;
    group.diskStall.recordPeerIndex(from, applied);
    group.slowDisk.recordPeerIndex(from, applied, group.monotonicMs());
    if (isDiskStalled) group.waiterDrops.stalledNodes.add(from);
    else group.waiterDrops.stalledNodes.delete(from);
    if (commandMemoryBytes !== undefined) group.commandLimit.recordReport(from, commandMemoryBytes);
    if (group.digestDiffers(applied, digest)) this.#divergedAt.set(from, applied);
    else if (applied >= (this.#divergedAt.get(from) ?? Infinity)) this.#divergedAt.delete(from);
  }

  #recentReport(node: NodeId): HealthReport | undefined {
    const report = this.#reports.get(node);
    const ageMs = this.#options.loop.group.monotonicMs() - (report?.receivedMs ?? -Infinity);
    return ageMs <= REPORT_AGE_MS_MAX ? report : undefined;
  }

  #releaseAndPorts(): Pick<NodeHealth, "release" | "consolePorts"> {
    return { release: BALSA_VERSION, consolePorts: this.#options.consolePorts?.() };
  }

  /** Some of the users that work only from loopback, because they have no password. */
  #localOnlyUsers(): string[] {
    const { config: { host, otherHosts = [] }, loop: { connections } } = this.#options;
    const isLocal = isLoopback(host) && otherHosts.every((other) => isLoopback(other.host));
    return isLocal ? [] : connections.access.localOnlyUsers.slice(0, USERS_SHOWN).map(utf8Decode);
  }

  #ownHealth(): NodeHealth {
    const { loop: { group, server }, core: { cluster, services, backup } } = this.#options;
    const { memoryDurability: { durableState }, dataLimits } = group;
    const { replicaLimit } = server.admission;
    return {
      applied: durableState.index,
      digest: durableState.digest,
      isDiskStalled: group.diskStall.isStalled || undefined,
      isDiskSlow: group.slowDisk.isSlow || undefined,
      ...this.#diskHealth,
      damage: this.#options.verifier.finding,
      repairs: this.#repairs.filter(({ atMs }) => group.wallMs() - atMs < REPAIRS_MS).length,
      olderPeers: cluster.olderPeers.names,
      slowPeers: unlessEmpty(cluster.snapshots.catchUps.slowPeers),
      wrongAddresses: cluster.wrongAddresses,
      exceededLimits: dataLimits.of(DEFAULT_TENANT)
        .filter((limit) => dataLimits.refusesWrites(limit))
        .map(({ db, maxBytes }) => ({ db, maxBytes })),
      unmetReplicasMin: replicaLimit.isUnmet ? replicaLimit.min : undefined,
      ...this.#options.certificate?.(),
      localOnlyUsers: unlessEmpty(this.#localOnlyUsers()),
      whyStopped: cluster.whyStopped,
      secondClusters: unlessEmpty(cluster.watch?.secondClusters ?? []),
      ...this.#releaseAndPorts(),
      backupPlace: backup?.place,
      backupFinding: backup?.finding,
      shardsNotBackedUp: backup?.missingShards.slice(),
      commandMemoryBytes: group.commandLimit.ownBytes,
      isMemoryPath: group.leadership.isLeader && group.isMemoryPath,
      stoppedServices: [
        ...services.stopped,
        ...group.replicas.problems.map(({ tenant, problem }) => ({
          name: `Redis replicas${tenant === undefined ? "" : ` of tenant '${tenant}'`}`,
          error: utf8Decode(problem),
        })),
      ],
    };
  }

  #gatherInput(status: ClusterStatus): HealthInput {
    const { loop: { group, shards }, core: { cluster } } = this.#options;
    const { disk } = group;
    const { peers, contactMs } = group.raft.status();
    const nowMs = group.monotonicMs();
    const healthOf = (id: NodeId): MemberHealth => {
      if (id === status.nodeId) return { facts: this.#ownHealth() };
      const facts = this.#recentReport(id)?.facts;
      // Only the leader has `peers`.
      const peer = peers.find((each) => each.id === id);
      // During a long command a node sends no reports, and only its leader or its followers get its
      // keepalives.
      const heardMs = peer?.heardMs ??
        Math.max(this.#reports.get(id)?.receivedMs ?? nowMs, contactMs);
      return {
        facts,
        isSilent: group.loopTime.listenedMs(heardMs, nowMs) > SILENT_MS_MAX &&
          !group.slowPeers.isStalled(id),
        slowCause: group.slowPeers.causeOf(id),
        isLagging: (facts?.applied ?? peer?.match ?? Infinity) < this.#commits.previous,
        divergedAt: this.#divergedAt.get(id),
      };
    };
    return {
      nowMs: group.wallMs(),
      status,
      members: new Map(status.members.map(({ id }) => [id, healthOf(id)])),
      isDiskFull: !disk.acceptsData,
      sources: group.sources.statuses,
      whyNotJoined: cluster.whyNotJoined,
      isRemoved: cluster.isRemoved,
      lostWrites: group.lostWrites.all,
      shardProblems: shards.problems(),
    };
  }
}

function unlessEmpty<T>(items: T[]): T[] | undefined {
  return items.length > 0 ? items : undefined;
}

/** A node's observations without those that change with every write. */
function summaryOf(facts: NodeHealth): string {
  return JSON.stringify({ ...facts, applied: 0, digest: 0 });
}
