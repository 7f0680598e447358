import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import type { Deadlines, Task } from "../../base/deadlines.ts";
import type { OptionalServices } from "../../base/optional_services.ts";
import type { ClusterStatus } from "../../commands/server/cluster_view.ts";
import { BACKGROUND_CHECK_MS, BALSA_VERSION } from "../../constants.ts";
import { memberIds } from "../../raft/membership.ts";
import type { NodeId } from "../../raft/types.ts";
import { hostPort } from "../../runtime/addresses.ts";
import type { ReplicaLimit } from "../../server/admission/replica_limit.ts";
import { isLoading } from "../../server/cluster/membership_requests.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { BackupHealth } from "../../server/features/monitoring/info_sources.ts";
import type { PeerMessages } from "../../server/peer_link.ts";
import { DEFAULT_TENANT } from "../../storage/databases.ts";
import type { DamageHistory } from "../../storage/repair_records.ts";
import type { Finding } from "../backups/location_check.ts";
import type { BackupWriter } from "../backups/writer.ts";
import { type HealthFacts, type MemberFacts, problemsOf } from "./problems.ts";
import {
  type CertificateFacts,
  type ConsolePorts,
  type HealthReport,
  type NodeFacts,
  parseReport,
  REPAIRS_MS,
  REPORT_AGE_MS_MAX,
  REPORT_REPEAT_MS,
} from "./report.ts";
import type { AccessFacts } from "./access.ts";

/** The name of the monitor in OptionalServices. */
const SERVICE = "health reports";
/** A member that is silent for longer counts as down. */
const SILENT_MS_MAX = 3000;
/** A member lags if it has not applied what was committed between one and two such periods ago. */
const LAG_PERIOD_MS = 5000;
/** Free space is low below this share of the volume or this size, whichever is less. */
const FREE_SHARE_MIN = 0.1;
const FREE_BYTES_MIN = 1024 ** 3;

export interface HealthMonitorOptions {
  readonly group: Pick<
    RaftGroup,
    | "dataLimits"
    | "digestDiffers"
    | "disk"
    | "diskStall"
    | "drops"
    | "memoryDurability"
    | "identity"
    | "isMemoryPath"
    | "slowDisk"
    | "leadership"
    | "loopTime"
    | "slowPeers"
    | "lostWrites"
    | "commandLimit"
    | "monotonicMs"
    | "ops"
    | "raft"
    | "replicas"
    | "reportedPath"
    | "source"
    | "wallMs"
  >;
  readonly replicaLimit: Pick<ReplicaLimit, "isUnmet" | "min">;
  readonly peers: Pick<PeerMessages, "on" | "broadcast">;
  readonly deadlines: Pick<Deadlines, "add" | "runSoon">;
  readonly services: OptionalServices;
  /** The status of the cluster, including what `complete` adds. */
  readonly status: () => ClusterStatus;
  readonly isConnected: (id: NodeId) => boolean;
  /** Undefined without --backup-to. */
  readonly backup: BackupWriter | undefined;
  /** `snapshotBytes` is the free space needed to receive a snapshot of the current data. */
  readonly disk: () => Readonly<Record<"freeBytes" | "totalBytes" | "snapshotBytes", number>>;
  readonly blockedSnapshot: () => NodeFacts["blockedSnapshot"];
  /** Called once a second. */
  readonly blockedCheckpoints: () => NonNullable<NodeFacts["blockedCheckpoints"]>;
  /** Damage that this node has, and could not repair. */
  readonly finding: () => string | undefined;
  readonly repairs: DamageHistory["repairs"];
  readonly olderPeers: () => string[];
  readonly slowPeers: () => NodeId[];
  readonly wrongAddresses: () => NodeFacts["wrongAddresses"];
  readonly certificate: () => CertificateFacts | undefined;
  readonly access?: () => AccessFacts;
  readonly consolePorts?: () => ConsolePorts | undefined;
  readonly shardProblems?: () => HealthFacts["shardProblems"];
  readonly whyNotJoined: () => string | undefined;
  readonly secondCluster?: () => Pick<NodeFacts, "whyStopped" | "secondClusters">;
  readonly isRemoved: () => boolean;
}

/**
 * Exchanges health reports with the other nodes, and gathers the input of `problemsOf`. Every node
 * sends its own observations ("facts") to all others. The leader adds its list of problems (the
 * "verdict"), which the other nodes show while it is recent.
 */
export class HealthMonitor {
  readonly #options: HealthMonitorOptions;
  readonly #reports = new Map<
    NodeId,
    HealthReport & { readonly json: Bytes; readonly receivedMs: number }
  >();
  /**
   * For each node, an index at which its digest differed from this node's. An entry survives a
   * disconnect, because a node with wrong data disconnects to repair itself.
   */
  readonly #divergedAt = new Map<NodeId, number>();
  #space: Pick<NodeFacts, "lowSpace" | "snapshotSpace" | "blockedSnapshot" | "blockedCheckpoints"> =
    {};
  /** The commit index at the start of the current lag period, and of the one before. */
  #commits = { current: 0, previous: 0, sinceMs: -Infinity };
  readonly #reporting: Task;
  /** A summary of the problems that `#checkData` last saw, to detect a change. */
  #dataProblems = "";
  /** A summary of the last report that was sent, and when it was sent. */
  #sent = { summary: "", atMs: -Infinity };

  constructor(options: HealthMonitorOptions) {
    this.#options = options;
    options.peers.on("health", (from, [, json = ""]) => {
      options.services.run(SERVICE, () => this.#receive(from, json));
    });
    options.group.reportedPath = (leader) => this.#recent(leader)?.facts.isMemoryPath === true;
    const { deadlines, services } = options;
    this.#reporting = deadlines.add((nowMs) => {
      services.run(SERVICE, () => this.#check(nowMs));
      return Infinity;
    });
    deadlines.add(() => {
      services.run(SERVICE, () => this.#checkData());
      return Infinity;
    }, BACKGROUND_CHECK_MS);
  }

  /**
   * Adds the backup, the problems and the members' own reports to a status. A node shows the
   * leader's verdict while it has a recent one, so that all nodes show the same. Otherwise the node
   * evaluates its own facts.
   */
  complete(bare: ClusterStatus): ClusterStatus {
    const members = bare.members.map((member) => {
      const facts = member.id === bare.nodeId ? this.#about() : this.#reports.get(member.id)?.facts;
      const applied = member.id === bare.nodeId
        ? bare.applied
        : this.#reports.get(member.id)?.facts.applied ?? member.match ?? 0;
      const lacksData = member.isConnected && !member.isLeader && isLoading(member.id, applied);
      return {
        ...member,
        ...lacksData && { isLoading: true as const },
        release: facts?.release,
        consolePorts: facts?.consolePorts,
      };
    });
    const status = { ...bare, members };
    const verdict = this.#verdict(status);
    const backup = this.#options.backup?.status;
    if (verdict !== undefined) {
      return { ...status, backup: verdict.backup ?? backup, problems: verdict.problems };
    }
    const own = { ...status, backup };
    return { ...own, problems: problemsOf(this.#facts(own)) };
  }

  /** Returns the backup status that `complete` would add, without evaluating the other problems. */
  backupHealth(): BackupHealth {
    const { group, backup, shardProblems } = this.#options;
    const verdict = this.#verdict(group.raft.status());
    const status = verdict?.backup ?? backup?.status;
    if (status === undefined) return { status, lacksShard: false };
    const problems = verdict?.problems ?? shardProblems?.() ?? [];
    const codes = ["shard_backup_missing", "backup_lacks_shard"];
    const lacksShard = problems.some(({ code }) => codes.includes(code)) ||
      Boolean(backup?.missingShards.length);
    return { status, lacksShard };
  }

  /** What the other voters with this node's `--backup-to` have found in their location. */
  backupFindings(): Finding[] {
    const { group, backup } = this.#options;
    return group.raft.configuration.voters.flatMap((id) => {
      const { backupPlace, backupFinding } = this.#recent(id)?.facts ?? {};
      return backupPlace === backup?.place ? backupFinding ?? [] : [];
    });
  }

  /** The recent verdict of a connected leader in its term. Undefined on the leader itself. */
  #verdict({ leader, term }: Pick<ClusterStatus, "leader" | "term">): HealthReport["verdict"] {
    const verdict = this.#recent(leader)?.verdict;
    return verdict?.term === term && this.#options.isConnected(leader) ? verdict : undefined;
  }

  /** Triggers a report if requests have caused or ended a problem. Cheap: it builds no status. */
  #checkData(): void {
    const { group: { dataLimits, source }, deadlines } = this.#options;
    const exceeded = dataLimits.of(DEFAULT_TENANT).map((limit) => dataLimits.refusesWrites(limit));
    const link = source.table.isFollowing && source.table.state.link;
    const problems = `${exceeded} ${link} ${this.#isLoading}`;
    if (problems !== this.#dataProblems) deadlines.runSoon(this.#reporting);
    this.#dataProblems = problems;
  }

  /** Sends this node's report if it has changed, or if REPORT_REPEAT_MS has passed. */
  #check(nowMs: number): void {
    const isDue = nowMs - this.#sent.atMs >= REPORT_REPEAT_MS;
    if (isDue) this.#checkDisk();
    if (isDue) this.#options.group.commandLimit.review();
    if (memberIds(this.#options.group.raft.configuration).length === 1) return;
    const { term, leader, nodeId, commit, members, backup, problems = [] } = this.#options.status();
    if (nowMs - this.#commits.sinceMs >= LAG_PERIOD_MS) {
      this.#commits = { current: commit, previous: this.#commits.current, sinceMs: nowMs };
    }
    const connected = members.filter(({ isConnected }) => isConnected).map(({ id }) => id);
    for (const id of this.#reports.keys()) if (!connected.includes(id)) this.#reports.delete(id);
    const facts = this.#ownFacts();
    const verdict = leader === nodeId
      ? {
        term,
        problems: [...problems],
        backup: backup && { ...backup },
        backupSample: this.#options.backup?.sample,
      }
      : undefined;
    const summary = JSON.stringify([
      summaryOf(facts),
      connected,
      this.#isLoading,
      verdict && [term, verdict.backupSample, problems.map(({ code, node }) => [code, node])],
    ]);
    if (!isDue && summary === this.#sent.summary) return;
    this.#sent = { summary, atMs: nowMs };
    const report: HealthReport = { facts, verdict };
    this.#options.peers.broadcast(["health", utf8Encode(JSON.stringify(report))], "urgent");
  }

  get #isLoading(): boolean {
    const { identity, ops } = this.#options.group;
    return isLoading(identity.nodeId, ops.applied.index);
  }

  #checkDisk(): void {
    const { freeBytes, totalBytes, snapshotBytes } = this.#options.disk();
    const below = (neededBytes: number) =>
      freeBytes < neededBytes ? { freeBytes, neededBytes } : undefined;
    const blockedCheckpoints = this.#options.blockedCheckpoints();
    this.#space = {
      blockedCheckpoints: blockedCheckpoints.length > 0 ? blockedCheckpoints : undefined,
      lowSpace: below(Math.min(totalBytes * FREE_SHARE_MIN, FREE_BYTES_MIN)),
      snapshotSpace: below(snapshotBytes),
      blockedSnapshot: this.#options.blockedSnapshot(),
    };
  }

  #receive(from: NodeId, json: Bytes): void {
    const { group } = this.#options;
    const before = this.#reports.get(from);
    const report = before?.json === json ? before : parseReport(utf8Decode(json));
    if (report === undefined) return;
    const isNews = group.leadership.isLeader && report !== before &&
      summaryOf(report.facts) !== (before && summaryOf(before.facts));
    if (isNews) this.#options.deadlines.runSoon(this.#reporting);
    this.#reports.set(from, { ...report, json, receivedMs: group.monotonicMs() });
    const { index, ageMs = 0 } = report.verdict?.backup ?? {};
    // Ignore a backup status whose index and age are both 0, because a new leader reports that
    // before it has read the backup location.
    const isKnown = index !== undefined && index + ageMs > 0;
    if (report.verdict !== undefined && from === group.leadership.leader) {
      if (isKnown) this.#options.backup?.leaderReported(index);
      this.#options.backup?.leaderSampled(report.verdict.term, report.verdict.backupSample);
    }
    const { applied, digest, commandMemoryBytes, isDiskStalled } = report.facts;
    group.diskStall.reported(from, applied);
    group.slowDisk.reported(from, applied, group.monotonicMs());
    if (isDiskStalled) group.drops.stalled.add(from);
    else group.drops.stalled.delete(from);
    if (commandMemoryBytes !== undefined) {
      group.commandLimit.reported(from, commandMemoryBytes);
    }
    if (group.digestDiffers(applied, digest)) this.#divergedAt.set(from, applied);
    else if (applied >= (this.#divergedAt.get(from) ?? Infinity)) this.#divergedAt.delete(from);
  }

  #recent(node: NodeId): HealthReport | undefined {
    const report = this.#reports.get(node);
    const ageMs = this.#options.group.monotonicMs() - (report?.receivedMs ?? -Infinity);
    return ageMs <= REPORT_AGE_MS_MAX ? report : undefined;
  }

  #about(): Pick<NodeFacts, "release" | "consolePorts"> {
    return { release: BALSA_VERSION, consolePorts: this.#options.consolePorts?.() };
  }

  #ownFacts(): NodeFacts {
    const { group, replicaLimit, services, backup, certificate } = this.#options;
    const { memoryDurability: { durableState }, dataLimits, replicas: { problem } } = group;
    const slowPeers = this.#options.slowPeers();
    return {
      applied: durableState.index,
      digest: durableState.digest,
      isDiskStalled: group.diskStall.isStalled || undefined,
      isDiskSlow: group.slowDisk.isSlow || undefined,
      ...this.#space,
      damage: this.#options.finding(),
      repairs:
        this.#options.repairs.filter(({ atMs }) => group.wallMs() - atMs < REPAIRS_MS).length,
      olderPeers: this.#options.olderPeers(),
      slowPeers: slowPeers.length > 0 ? slowPeers : undefined,
      wrongAddresses: this.#options.wrongAddresses(),
      exceededLimits: dataLimits.of(DEFAULT_TENANT).filter((limit) =>
        dataLimits.refusesWrites(limit)
      )
        .map(({ db, maxBytes }) => ({ db, maxBytes })),
      unmetReplicasMin: replicaLimit.isUnmet ? replicaLimit.min : undefined,
      ...certificate(),
      ...this.#options.access?.(),
      ...this.#options.secondCluster?.(),
      ...this.#about(),
      backupPlace: backup?.place,
      backupFinding: backup?.finding,
      shardsNotBackedUp: backup?.missingShards.slice(),
      commandMemoryBytes: group.commandLimit.ownBytes,
      isMemoryPath: group.leadership.isLeader && group.isMemoryPath,
      stoppedServices: [
        ...services.stopped,
        ...problem === "" ? [] : [{ name: "Redis replicas", error: utf8Decode(problem) }],
      ],
    };
  }

  #facts(status: ClusterStatus): HealthFacts {
    const { group, whyNotJoined } = this.#options;
    const { disk, source: { table: { isFollowing, state } } } = group;
    const { peers, contactMs } = group.raft.status();
    const nowMs = group.monotonicMs();
    const factsOf = (id: NodeId): MemberFacts => {
      if (id === status.nodeId) return { own: this.#ownFacts() };
      const own = this.#recent(id)?.facts;
      // Only the leader has `peers`.
      const peer = peers.find((each) => each.id === id);
      // During a long command a node sends no reports, and only its leader or its followers get its
      // keepalives.
      const heardMs = peer?.heardMs ??
        Math.max(this.#reports.get(id)?.receivedMs ?? nowMs, contactMs);
      return {
        own,
        isSilent: group.loopTime.listenedMs(heardMs, nowMs) > SILENT_MS_MAX &&
          !group.slowPeers.isStalled(id),
        slowCause: group.slowPeers.causeOf(id),
        isLagging: (own?.applied ?? peer?.match ?? Infinity) < this.#commits.previous,
        divergedAt: this.#divergedAt.get(id),
      };
    };
    const address = hostPort(utf8Decode(state.host), state.port);
    return {
      nowMs: group.wallMs(),
      status,
      members: new Map(status.members.map(({ id }) => [id, factsOf(id)])),
      isDiskFull: !disk.takesData,
      source: isFollowing
        ? { address, link: state.link, problem: utf8Decode(state.problem) }
        : undefined,
      whyNotJoined: whyNotJoined(),
      isRemoved: this.#options.isRemoved(),
      lostWrites: group.lostWrites.all,
      shardProblems: this.#options.shardProblems?.(),
    };
  }
}

/** The facts without those that change with every write. */
function summaryOf(facts: NodeFacts): string {
  return JSON.stringify({ ...facts, applied: 0, digest: 0 });
}
