// Derives the health problems of a cluster from what one node has observed. The functions here are
// pure. Each generator checks one area, and `problemsOf` joins their results.

import { sizeText } from "../../base/size_text.ts";
import { shortShardId } from "../../base/placement.ts";
import { CERTIFICATE_NOTICE_MS } from "../../sockets/certificates.ts";
import { maxOf } from "../../base/arrays.ts";
import type { ClusterStatus, MemberView, Problem } from "../../commands/server/cluster_view.ts";
import type { SlowCause } from "../../server/cluster/loop_time.ts";
import {
  isOutdated,
  PREVIOUS_RELEASE,
  STATE_VERSION_PREVIOUS,
  UPGRADE_PATHS,
} from "../../state_versions.ts";
import type { NodeHealth } from "./report.ts";
import type { LostWrites } from "../../storage/metadata/lost_writes.ts";
import type { SourceStatus } from "../../server/features/replication/source_links.ts";

/** The severity of each problem. The codes are stable: alerts and scripts depend on them. */
export const SEVERITIES = {
  no_leader: "critical",
  no_majority: "critical",
  not_a_member: "critical",
  not_joined: "critical",
  cluster_stopped: "critical",
  second_cluster: "critical",
  digest_mismatch: "critical",
  data_damaged: "critical",
  writes_lost: "critical",
  maxmemory_reached: "critical",
  database_limit_reached: "critical",
  too_few_replicas: "critical",
  cluster_disk_full: "critical",
  backup_not_running: "critical",
  backup_no_snapshot: "critical",
  backup_failing: "critical",
  backup_old: "critical",
  backup_lacks_shard: "critical",
  replicaof_stopped: "critical",
  replicaof_disconnected: "critical",
  certificate_expired: "critical",
  certificate_invalid: "critical",
  proxy_clients_unserved: "critical",
  shard_down: "critical",
  shard_detached: "critical",
  shard_not_added: "critical",
  shard_writes_lost: "critical",
  shard_backup_missing: "critical",
  slots_contested: "critical",
  slots_unowned: "critical",
  shards_differ: "warning",
  shard_flags_differ: "warning",
  shard_unchecked: "warning",
  member_down: "warning",
  member_lagging: "warning",
  member_slow: "warning",
  address_unreachable: "warning",
  two_voters: "warning",
  upgrade_incomplete: "warning",
  upgrade_held: "warning",
  upgrade_required: "warning",
  repeated_damage: "warning",
  writes_possibly_lost: "warning",
  disk_full: "warning",
  disk_stalled: "warning",
  disk_slow: "warning",
  disk_space_low: "warning",
  snapshot_blocked: "warning",
  checkpoint_blocked: "warning",
  backup_slow: "warning",
  backup_space_low: "warning",
  backup_flags_differ: "warning",
  backup_not_shared: "warning",
  replicaof_syncing: "warning",
  certificate_expiring: "warning",
  certificate_rejected: "warning",
  password_missing: "warning",
  service_stopped: "warning",
  health_unknown: "warning",
} as const satisfies Readonly<Record<string, Problem["severity"]>>;

/** A backup is old when a write is missing from it for this much longer than its interval. */
const BACKUP_DELAY_MS_MAX = 60_000;
export const TWO_VOTERS = "two voters: losing either one stops writes";

const SLOW_MEMBERS = {
  computing: {
    code: "member_slow",
    symptom: "it runs long commands",
    remedy: "Find them with SLOWLOG GET on that node. Send long reads to a read replica.",
  },
  disk: {
    code: "disk_slow",
    symptom: "it waits for its disk",
    remedy: "Check whether its volume is throttled. Give it a faster disk, or more memory.",
  },
  starved: {
    code: "member_slow",
    symptom: "it gets too little processor time",
    remedy: "Check its CPU limit, the load of its machine, and whether that machine swaps.",
  },
} as const;

/** What is known about a member beyond its `MemberView`. */
export interface MemberHealth {
  /** The member's own report; absent without a recent one. */
  readonly facts?: NodeHealth;
  /** The member is connected, but has sent nothing for some seconds. */
  readonly isSilent?: boolean;
  /** Why its event loop has been stalled for seconds. */
  readonly slowCause?: SlowCause;
  /** The member has not applied what was committed some seconds ago. */
  readonly isLagging?: boolean;
  /** An index at which its digest differs from that of the observing node. */
  readonly divergedAt?: number;
}

/** The cluster as one node observes it. */
export interface HealthInput {
  /** Unix time. */
  readonly nowMs: number;
  readonly status: ClusterStatus;
  readonly members: ReadonlyMap<number, MemberHealth>;
  /** Too few voters have free space, so commands that add data are refused. */
  readonly isDiskFull: boolean;
  /** The servers that tenants follow by REPLICAOF. */
  readonly sources?: readonly SourceStatus[];
  /** Why the node is alone although it was started with --join. */
  readonly whyNotJoined?: string;
  /** Whether this node was removed. It may never get the entry that says so. */
  readonly isRemoved?: boolean;
  /** The losses that no operator has cleared. */
  readonly lostWrites?: readonly LostWrites[];
  /** The problems between this shard and the others. */
  readonly shardProblems?: readonly Problem[];
}

/** Computes the problems of a cluster, the critical ones first. An empty list means healthy. */
export function problemsOf(input: HealthInput): readonly Problem[] {
  // Members of an older release may be running well, so no remedy for lost members applies.
  if (input.status.leader === 0 && refusesOlderNodes(input)) {
    const message = "no leader: this node serves nothing beside nodes of an older release";
    return [problem("no_leader", message, UPGRADE_PATHS), ...versionProblems(input)];
  }
  const checks = [
    secondClusterProblems,
    quorumProblems,
    memberProblems,
    addressProblems,
    damageProblems,
    lostWriteProblems,
    versionProblems,
    limitProblems,
    diskProblems,
    checkpointProblems,
    backupProblems,
    backupLocationProblems,
    sourceProblems,
    certificateAndServiceProblems,
    accessProblems,
    missingReportProblems,
  ];
  const all = checks.flatMap((check) => [...check(input)]).concat(input.shardProblems ?? []);
  const withSeverity = (wanted: string) => all.filter(({ severity }) => severity === wanted);
  return [...withSeverity("critical"), ...withSeverity("warning")];
}

type Problems = Iterable<Problem>;

function problem(
  code: keyof typeof SEVERITIES,
  message: string,
  remedy: string,
  node?: number,
): Problem {
  const severity = SEVERITIES[code];
  return { code, severity, ...(node === undefined ? {} : { node }), message, remedy };
}

function isRemoved({ status, isRemoved = false }: HealthInput): boolean {
  return isRemoved || !status.members.some(({ id }) => id === status.nodeId);
}

function votersOf({ status }: HealthInput): MemberView[] {
  return status.members.filter(({ role }) => role === "voter");
}

function hasMajority(input: HealthInput): boolean {
  const voters = votersOf(input);
  return voters.filter((voter) => !isDown(voter, input)).length * 2 > voters.length;
}

function* secondClusterProblems(input: HealthInput): Problems {
  const all = recentReports(input).map(([, own]) => own);
  const why = all.find(({ whyStopped }) => whyStopped !== undefined)?.whyStopped;
  if (why !== undefined) {
    yield problem(
      "cluster_stopped",
      `this cluster has stopped serving, because ${why}`,
      "Save its data with balsa export or balsa backup. Then start its nodes with an empty " +
        "--data, to join the other cluster. To keep this cluster instead, run balsa resume.",
    );
  }
  const others = all.flatMap(({ secondClusters = [] }) => secondClusters);
  for (const [id, address] of new Map(others.map((each) => [each.clusterId, each.address]))) {
    yield problem(
      "second_cluster",
      `a second cluster, ${id} at ${address}, has stopped serving, and may have writes of its own`,
      "Run balsa status on that cluster, which has the remedy.",
    );
  }
}

function* quorumProblems(input: HealthInput): Problems {
  const { leader, nodeId } = input.status;
  const voters = votersOf(input);
  const down = voters.filter((member) => isDown(member, input));
  if (isRemoved(input)) {
    yield problem(
      "not_a_member",
      `node ${nodeId} is not a member of the cluster`,
      "If it was removed, stop it. To add it again, start it with an empty --data and --join.",
      nodeId,
    );
  } else if (!hasMajority(input)) {
    yield problem(
      "no_majority",
      `no majority: ${voters.length - down.length} of ${voters.length} voters are reachable`,
      `Start ${listOf(down)}, or repair the network. If they are lost for good, stop a ` +
        "remaining node, run balsa recover --force-new-cluster --data DIR, and start it again.",
    );
  }
  if (leader === 0) {
    yield problem(
      "no_leader",
      "no leader: writes and linearizable reads wait",
      "A majority of the voters elects one within seconds. If it does not, read their logs.",
    );
  }
  if (input.whyNotJoined !== undefined) {
    yield problem(
      "not_joined",
      `node ${nodeId} is ${input.whyNotJoined}`,
      "To join, start it with an empty --data. To keep its data, remove --join, or " +
        "empty the --data of the other nodes, which then join it.",
      nodeId,
    );
  }
  if (voters.length === 2) {
    const remedy = "Add a third voter: start a node with an empty --data and --join.";
    yield problem("two_voters", TWO_VOTERS, remedy);
  }
}

function* memberProblems(input: HealthInput): Problems {
  // The members refuse a removed node, so they would all appear to be down.
  if (isRemoved(input)) return;
  for (const member of input.status.members) {
    const { id, isConnected } = member;
    const { facts, isLagging, divergedAt, slowCause } = input.members.get(id) ?? {};
    if (divergedAt !== undefined) {
      yield problem(
        "digest_mismatch",
        `nodes ${input.status.nodeId} and ${id} differ in their data at index ${divergedAt}`,
        "Start all voters: a node that differs from their majority repairs itself. Delete no data.",
        id,
      );
    }
    if (facts?.isDiskStalled) {
      yield problem(
        "disk_stalled",
        `the disk of ${nameOf(member)} does not respond: its clients are sent to other nodes`,
        "Check its volume. The node serves again when its disk responds.",
        id,
      );
    } else if (isDown(member, input)) {
      // A removal needs a majority. Without one, `no_majority` has the remedy.
      const ifLost = hasMajority(input) ? ` If it is lost for good, run balsa remove ${id}.` : "";
      yield problem(
        "member_down",
        `${nameOf(member)} ${isConnected ? "does not respond" : "is not connected"}`,
        `Start it, or repair the network.${ifLost}`,
        id,
      );
    } else if (slowCause !== undefined || facts?.isDiskSlow) {
      const { code, symptom, remedy } = SLOW_MEMBERS[slowCause ?? "disk"];
      yield problem(code, `${nameOf(member)} is slow: ${symptom}`, remedy, id);
    } else if (recentReports(input).some(([, { slowPeers }]) => slowPeers?.includes(id))) {
      yield problem(
        "member_lagging",
        `${nameOf(member)} cannot catch up: its link or its disk is slower than the writes`,
        "Give it a faster link or disk, or write less. On a link with packet loss, use BBR.",
        id,
      );
    } else if (isLagging || member.state === "snapshot" || member.role === "learner") {
      const symptom = member.role === "learner" ? "does not vote yet" : "lags behind the leader";
      yield problem(
        "member_lagging",
        `${nameOf(member)} ${symptom}`,
        "Wait while it catches up. If it does not, check its disk, its network and its log.",
        id,
      );
    }
  }
}

function* addressProblems(input: HealthInput): Problems {
  // A read replica needs only the leader, and may be firewalled from the other members.
  const findings = recentReports(input).filter(([{ role }]) => role !== "replica")
    .flatMap(([{ id }, own]) => own.wrongAddresses?.map((each) => ({ ...each, by: id })) ?? []);
  for (const member of input.status.members) {
    const found = findings.find(({ node }) => node === member.id);
    if (found === undefined || isDown(member, input)) continue;
    yield problem(
      "address_unreachable",
      `node ${found.by} does not reach node ${member.id} at its address ${found.address}: ` +
        found.reason,
      "Restart it with its own address in --advertise and a --host that listens there, " +
        "or open its peer port in the firewall.",
      member.id,
    );
  }
}

function* damageProblems(input: HealthInput): Problems {
  for (const [member, { damage, repairs = 0 }] of recentReports(input)) {
    if (damage !== undefined) {
      yield problem(
        "data_damaged",
        `${nameOf(member)}: ${damage}`,
        "Start all members and run balsa verify. Without a good copy, stop the node, run balsa " +
          "restore FROM --data NEW or balsa salvage --data DIR --to NEW, and start it on NEW.",
        member.id,
      );
    }
    if (repairs > 1) {
      yield problem(
        "repeated_damage",
        `${nameOf(member)} has repaired damaged data ${repairs} times within 30 days`,
        "Replace the disk.",
        member.id,
      );
    }
  }
}

function* lostWriteProblems({ lostWrites = [] }: HealthInput): Problems {
  for (const { node, from, to, folder } of lostWrites) {
    if (to === undefined) {
      yield problem(
        "writes_possibly_lost",
        "a majority has crashed: the last writes with memory durability may be lost, " +
          `from entry ${from} on`,
        "Repeat these writes if they matter. Then run balsa clear.",
      );
      continue;
    }
    const remedy = folder === undefined
      ? "They had memory durability, and a majority has crashed. Repeat them if they matter."
      : `Node ${node} keeps them. On its machine, run balsa salvage --data ${forShell(folder)} ` +
        "--to NEW and balsa serve --data NEW --port 0 --http-port 0, and copy the keys that you " +
        "need from the port that it prints. If that folder is missing, the node waits for free " +
        "space: stop it, and salvage its data directory.";
    yield problem(
      "writes_lost",
      `the cluster has lost the acknowledged writes of entries ${from} to ${to}`,
      `${remedy} Then run balsa clear.`,
    );
  }
}

/** The nodes and proxies that the members refuse, because their release is too old. */
function olderPeersOf(input: HealthInput): readonly string[] {
  return [...new Set(recentReports(input).flatMap(([, own]) => own.olderPeers ?? []))];
}

function refusesOlderNodes(input: HealthInput): boolean {
  return isOutdated(input.status) && olderPeersOf(input).some((name) => name.startsWith("node"));
}

function* versionProblems(input: HealthInput): Problems {
  const { members, version } = input.status;
  const remedy = isOutdated({ version })
    ? UPGRADE_PATHS
    : "Start this release on it. The data of the upgraded nodes can no longer return.";
  for (const name of olderPeersOf(input)) {
    yield problem(
      "upgrade_required",
      `${name} is refused: it runs a release before ${PREVIOUS_RELEASE}`,
      name.startsWith("a proxy") ? "Upgrade the proxy." : remedy,
    );
  }
  if (refusesOlderNodes(input)) return;
  const newest = maxOf(members.map(({ knows = 0 }) => knows));
  if (newest <= version) return;
  const oldMembers = members.filter(({ knows = 0 }) => knows <= version);
  const holdingMembers = members.filter(({ holdsUpgrade }) => holdsUpgrade);
  const downgradeHint = version === STATE_VERSION_PREVIOUS
    ? " To go back, start the previous release on each node's data directory."
    : "";
  if (holdingMembers.length > 0) {
    yield problem(
      "upgrade_held",
      `the data stay at version ${version}, because of --hold-upgrade on ${listOf(holdingMembers)}`,
      `To finish the upgrade for good, restart without that flag.${downgradeHint}`,
    );
  }
  if (oldMembers.length === 0) return;
  yield problem(
    "upgrade_incomplete",
    `the data stay at version ${version} until a newer release runs on ${listOf(oldMembers)}`,
    `Upgrade the remaining nodes, one at a time.${downgradeHint}`,
  );
}

/**
 * Reports the limits that make nodes refuse writes. Limits from flags can differ between nodes, so
 * each distinct problem is reported once, with the nodes that have it.
 */
function* limitProblems(input: HealthInput): Problems {
  const reporting = recentReports(input);
  const byMessage = new Map<string, { problem: Problem; members: MemberView[] }>();
  for (const [member, own] of reporting) {
    for (const each of limitProblemsOfNode(own)) {
      const members = [...byMessage.get(each.message)?.members ?? [], member];
      byMessage.set(each.message, { problem: each, members });
    }
  }
  for (const { problem, members } of byMessage.values()) {
    const where = members.length === reporting.length ? "" : ` on ${listOf(members)}`;
    yield { ...problem, message: problem.message + where };
  }
}

function* limitProblemsOfNode({ exceededLimits, unmetReplicasMin }: NodeHealth): Problems {
  for (const { db, maxBytes } of exceededLimits) {
    const effect = `(${sizeText(maxBytes)}) is reached: writes that add data are refused`;
    yield db === undefined
      ? problem(
        "maxmemory_reached",
        `maxmemory ${effect}`,
        "Delete keys, raise maxmemory, or set a maxmemory-policy that can evict keys.",
      )
      : problem(
        "database_limit_reached",
        `the limit of database ${db} ${effect}`,
        `Delete keys, or run CONFIG SET db ${db}:maxmemory=SIZE,policy=POLICY.`,
      );
  }
  if (unmetReplicasMin === undefined) return;
  yield problem(
    "too_few_replicas",
    `min-replicas-to-write (${unmetReplicasMin}) is not met: writes are refused`,
    "Start more nodes, or lower it with CONFIG SET min-replicas-to-write N.",
  );
}

function* diskProblems(input: HealthInput): Problems {
  const remedy = "Delete keys or other files, or enlarge the volume.";
  if (input.isDiskFull) {
    const message = "too few voters have free disk space: writes that add data are refused";
    yield problem("cluster_disk_full", message, remedy);
  }
  for (const member of input.status.members) {
    const { lowSpace, snapshotSpace, blockedSnapshot } = input.members.get(member.id)?.facts ?? {};
    const describeSpace = ({ freeBytes }: { readonly freeBytes: number }) =>
      `${nameOf(member)} has ${sizeText(freeBytes)} of free disk space`;
    if (blockedSnapshot !== undefined) {
      const message = `${describeSpace(blockedSnapshot)}, and cannot catch up: it needs ` +
        `${sizeText(blockedSnapshot.neededBytes)} to receive a snapshot`;
      yield problem("snapshot_blocked", message, snapshotRemedy(input, member), member.id);
    }
    if (member.isDiskFull) {
      const message = `${nameOf(member)} has a disk that is nearly full`;
      yield problem("disk_full", message, remedy, member.id);
    } else if (lowSpace !== undefined) {
      const message = `${describeSpace(lowSpace)}, and should have ${
        sizeText(lowSpace.neededBytes)
      }`;
      yield problem("disk_space_low", message, remedy, member.id);
    } else if (snapshotSpace && !blockedSnapshot && input.status.members.length > 1) {
      const message = `${describeSpace(snapshotSpace)}, and would need ` +
        `${sizeText(snapshotSpace.neededBytes)} to receive a snapshot if it fell far behind`;
      const otherwise = "Otherwise such a node must join again with an empty data directory.";
      yield problem("disk_space_low", message, `${remedy} ${otherwise}`, member.id);
    }
  }
}

function* checkpointProblems(input: HealthInput): Problems {
  for (const [member, { blockedCheckpoints = [] }] of recentReports(input)) {
    for (const { path, walBytes } of blockedCheckpoints) {
      yield problem(
        "checkpoint_blocked",
        `another program keeps a query open on ${path} of ${nameOf(member)}, which blocks ` +
          `checkpoints: the -wal file has ${sizeText(walBytes)}, and grows with every write`,
        "End that query or close that program, such as an SQLite shell or viewer: " +
          `lsof ${forShell(path)} lists it beside the node. Never delete its WAL file.`,
        member.id,
      );
    }
  }
}

/**
 * The remedy for a node without space for a snapshot. It suggests deleting the node's data only if
 * the other voters form a majority that can readmit the node.
 */
function snapshotRemedy(input: HealthInput, blocked: MemberView): string {
  const voters = votersOf(input);
  const others = voters.filter((voter) =>
    voter.id !== blocked.id && !isDown(voter, input) && !voter.isDiskFull &&
    input.members.get(voter.id)?.facts?.blockedSnapshot === undefined
  );
  return "Delete other files there, or enlarge the volume. " +
    (others.length * 2 > voters.length
      ? "If its old data take the space: stop the node, empty its data directory, and start it " +
        "at the same address with --join. It then replaces itself as a new member."
      : "Keep its data directory: the other voters do not form a majority without it.");
}

/** The voters and shards that have the leader's `--backup-to`, but not its location. */
function* backupLocationProblems(input: HealthInput): Problems {
  const { leader, backup } = input.status;
  // These checks apply only while the leader's own backup works.
  if (backup?.failures !== 0) return;
  for (const [member, { backupPlace, backupFinding = "found" }] of recentReports(input)) {
    const { id, role } = member;
    if (id === leader || role === "replica" || backupPlace !== backup.place) continue;
    if (backupFinding === "unchecked") {
      const message = `${nameOf(member)} has not checked the backup location yet`;
      yield problem("health_unknown", message, "Ask again in a few seconds.", id);
    } else if (backupFinding !== "found") {
      yield problem(
        "backup_not_shared",
        `${nameOf(member)} ${backupFinding === "missing" ? "does not find" : "cannot read"} the ` +
          `backup at ${backupPlace}: backups stop when it becomes the leader`,
        "Mount the share on that node, or give it the endpoint and the credentials of the others.",
        id,
      );
    }
  }
  // Different flags of shards are reported already.
  if (input.shardProblems?.some(({ code }) => code === "shard_backup_missing")) return;
  for (const id of input.members.get(leader)?.facts?.shardsNotBackedUp ?? []) {
    yield problem(
      "backup_lacks_shard",
      `${backup.place} has no backup of shard ${shortShardId(id)}, and cannot restore the cluster`,
      "Mount the same share on the nodes of all shards, or give them the same endpoint.",
    );
  }
}

function* backupProblems(input: HealthInput): Problems {
  const { leader, backup } = input.status;
  // A read replica never leads, so it never writes the backup.
  const candidates = recentReports(input).filter(([{ role }]) => role !== "replica");
  const expectedPlace = input.members.get(leader)?.facts?.backupPlace ??
    recentReports(input).find(([, own]) => own.backupPlace !== undefined)?.[1].backupPlace;
  for (const [member, { backupPlace }] of candidates) {
    if (backupPlace === expectedPlace) continue;
    const name = nameOf(member);
    const remedy = "Restart it with the same backup flags as the other nodes.";
    if (member.id === leader) {
      const message = `no backup is written: the leader, ${name}, has no --backup-to`;
      yield problem("backup_not_running", message, remedy, member.id);
    } else {
      const message = backupPlace === undefined
        ? `${name} has no --backup-to: backups stop when it becomes the leader`
        : `${name} backs up to ${backupPlace} when it becomes the leader, not to ${expectedPlace}`;
      yield problem("backup_flags_differ", message, remedy, member.id);
    }
  }
  if (backup?.index === undefined) return;
  const { place, snapshotIndex, ageMs = 0, intervalMs = 0, failures = 0, error = "" } = backup;
  const reason = error === "" ? "" : `: ${error}`;
  const check = "that the leader can write to the backup location, and read its log.";
  const isOld = ageMs > intervalMs + BACKUP_DELAY_MS_MAX;
  if (backup.isSlow && !isOld) {
    const remedy = snapshotIndex === 0
      ? "Wait for the new snapshot. If the location had a backup before, check that the right " +
        "share is mounted, and that nothing else changes it."
      : "If this lasts, give the leader more processor time or bandwidth.";
    yield problem("backup_slow", `the backup to ${place} is delayed${reason}`, remedy);
  } else if (snapshotIndex === 0) {
    const message = `the backup at ${place} has no restorable snapshot yet${reason}`;
    yield problem("backup_no_snapshot", message, `Wait for the first upload, or check ${check}`);
  } else if (failures > 0) {
    yield problem("backup_failing", `the backup to ${place} is failing${reason}`, `Check ${check}`);
  }
  if (isOld) {
    const message = `the backup lacks the writes of the last ${Math.ceil(ageMs / 1000)} s`;
    yield problem("backup_old", message, `Check the bandwidth and ${check}`);
  }
  if (backup.lowSpace !== undefined) {
    const { unit, free, needed } = backup.lowSpace;
    const amount = unit === "bytes" ? sizeText : (count: number) => `${count} inodes`;
    yield problem(
      "backup_space_low",
      `the backup location ${place} has ${amount(free)} free, and should have ${amount(needed)}`,
      "Enlarge it, or restart the nodes with a shorter --backup-keep.",
    );
  }
}

function* sourceProblems({ sources = [] }: HealthInput): Problems {
  for (const source of sources) if (source.link !== "connected") yield* linkProblems(source);
}

function* linkProblems(source: SourceStatus): Problems {
  const { tenant, link } = source;
  const address = source.address + (tenant === undefined ? "" : ` to tenant '${tenant}'`);
  const reason = source.problem === "" ? "" : `: ${source.problem}`;
  if (link === "stopped") {
    yield problem(
      "replicaof_stopped",
      `replication from ${address} has stopped${reason}`,
      "Remove the cause and repeat REPLICAOF, or end replication with REPLICAOF NO ONE.",
    );
  } else if (link === "sync") {
    yield problem(
      "replicaof_syncing",
      `a full sync from ${address} is in progress: the data are incomplete`,
      "Wait until INFO replication shows master_link_status:up.",
    );
  } else {
    yield problem(
      "replicaof_disconnected",
      `replication from ${address} is disconnected${reason}`,
      "Check the source, the network and masterauth, or end replication with REPLICAOF NO ONE.",
    );
  }
}

function* certificateAndServiceProblems(input: HealthInput): Problems {
  for (const [member, own] of recentReports(input)) {
    const {
      certificateExpiresMs = Infinity,
      certificateNoticeMs = CERTIFICATE_NOTICE_MS,
      certificateAuthority,
      certificateDefect,
      certificateRejection,
      stoppedServices,
    } = own;
    const leftMs = certificateExpiresMs - input.nowMs;
    if (leftMs <= certificateNoticeMs) {
      const what = certificateAuthority === undefined
        ? "TLS certificate"
        : `CA ${certificateAuthority}`;
      yield problem(
        leftMs > 0 ? "certificate_expiring" : "certificate_expired",
        `the ${what} of ${nameOf(member)} ${leftMs > 0 ? "expires" : "expired"} at ` +
          new Date(certificateExpiresMs).toISOString(),
        certificateAuthority === undefined
          ? "Replace its certificate and key files. The node loads them without a restart."
          : "Replace the CA on all nodes, proxies and clients: balsa certs --help has the steps.",
        member.id,
      );
    }
    if (certificateDefect !== undefined) {
      yield problem(
        "certificate_invalid",
        `${nameOf(member)} uses an invalid TLS certificate: ${certificateDefect}`,
        "Replace its certificate and key files. The node loads them without a restart.",
        member.id,
      );
    }
    if (certificateRejection !== undefined) {
      yield problem(
        "certificate_rejected",
        `${nameOf(member)} keeps its former TLS certificate: ${certificateRejection}`,
        "Correct its certificate files before it restarts. The node loads them by itself.",
        member.id,
      );
    }
    for (const { name, error } of stoppedServices) {
      yield problem(
        "service_stopped",
        `the service "${name}" of ${nameOf(member)} stopped after an error: ${error}`,
        "Restart the node. Its log has the details.",
        member.id,
      );
    }
  }
}

function* accessProblems(input: HealthInput): Problems {
  for (const [member, { localOnlyUsers }] of recentReports(input)) {
    if (localOnlyUsers === undefined) continue;
    yield problem(
      "password_missing",
      `${nameOf(member)} listens beyond loopback, where it refuses logins without a password, ` +
        `but these users have none: ${localOnlyUsers.join(", ")}`,
      "Run ACL SETUSER NAME >PASSWORD, or turn the user off. To allow anyone in, start the " +
        "node with --insecure, and undo any CONFIG SET protected-mode yes.",
      member.id,
    );
  }
}

/** Missing reports are a problem too, so that an empty list means that everything was checked. */
function* missingReportProblems(input: HealthInput): Problems {
  const { nodeId, leader, members, backup } = input.status;
  if (leader !== nodeId) {
    yield problem(
      "health_unknown",
      `node ${nodeId} has no recent health report from a leader: there may be more problems`,
      "Ask again after a long command has ended.",
      nodeId,
    );
    return;
  }
  for (const member of members) {
    const { facts, slowCause } = input.members.get(member.id) ?? {};
    if (isDown(member, input) || facts !== undefined || slowCause !== undefined) continue;
    yield problem(
      "health_unknown",
      `${nameOf(member)} sends no health report: it may have problems`,
      "Ask again after a long command has ended. If the report is still missing, read its log.",
      member.id,
    );
  }
  if (backup !== undefined && backup.index === undefined) {
    const message = "the new leader has not checked the backup yet";
    yield problem("health_unknown", message, "Ask again in a few seconds.");
  }
}

/** The members with a recent report. */
function recentReports({ status, members }: HealthInput): (readonly [MemberView, NodeHealth])[] {
  return status.members.flatMap((member) => {
    const own = members.get(member.id)?.facts;
    return own === undefined ? [] : [[member, own] as const];
  });
}

function isDown({ id, isConnected }: MemberView, { members }: HealthInput): boolean {
  return !isConnected || members.get(id)?.isSilent === true;
}

function nameOf({ id, address }: MemberView): string {
  return `node ${id} (${address})`;
}

function listOf(members: readonly MemberView[]): string {
  return `${members.length === 1 ? "node" : "nodes"} ${members.map(({ id }) => id).join(", ")}`;
}

/** Quotes a path as one argument for a POSIX shell. */
function forShell(path: string): string {
  return /^[\w/.:@+-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`;
}
