import type {
  BackupStatus,
  ClusterStatus,
  MemberView,
  Problem,
} from "../../src/commands/server/cluster_view.ts";
import { formatTable } from "../format_table.ts";

/** A member, with the applied index and digest that it has reported, if it was queried. */
export interface MemberReport extends MemberView {
  readonly applied?: number;
  readonly digest?: string;
}

/** The state of the cluster, merged from the answers of several nodes. */
export interface StatusReport extends ClusterStatus {
  readonly members: readonly MemberReport[];
  readonly problems: readonly Problem[];
  /** The messages of the problems. */
  readonly warnings: readonly string[];
}

/**
 * Merges the answers of a cluster's nodes. The first answer is from the node that the user asked.
 */
export function reportOf(statuses: readonly ClusterStatus[]): StatusReport {
  const [askedStatus] = statuses;
  // Only the leader knows the progress of the other nodes. If two nodes claim to lead, the later
  // term is right.
  const leader = statuses.filter(({ nodeId, leader }) => nodeId === leader)
    .sort((a, b) => b.term - a.term)[0];
  const { members } = leader ?? askedStatus;
  const merged = members.map((member): MemberReport => {
    const own = statuses.find(({ nodeId }) => nodeId === member.id);
    const report = { ...member, isSecure: isSecure(member.id, statuses) };
    return own === undefined ? report : { ...report, applied: own.applied, digest: own.digest };
  });
  const backup = leader?.backup ?? askedStatus.backup;
  const status = { ...askedStatus, members: merged, ...(backup === undefined ? {} : { backup }) };
  const { problems } = askedStatus;
  if (problems === undefined) throw new Error("The node's release is too old: use its own balsa");
  return { ...status, problems, warnings: problems.map(({ message }) => message) };
}

/** Whether all other queried nodes that are connected to node `id` use TLS with it. */
function isSecure(id: number, statuses: readonly ClusterStatus[]): boolean {
  const links = statuses.filter(({ nodeId }) => nodeId !== id)
    .flatMap(({ members }) => members.filter((member) => member.id === id && member.isConnected));
  return links.length > 0 && links.every((member) => member.isSecure);
}

function backupLine({ place, index, snapshotIndex, snapshotTimeMs = 0 }: BackupStatus): string {
  if (index === undefined) return `backup to ${place}: its state is unknown`;
  if (snapshotIndex === 0) return `backup to ${place}: no snapshot yet`;
  const time = new Date(snapshotTimeMs).toISOString();
  return `backup to ${place}: up to index ${index}, last snapshot at ${snapshotIndex} (${time})`;
}

function linkOf({ isConnected, isSecure }: MemberReport): string {
  if (!isConnected) return "down";
  return isSecure ? "up, TLS" : "up";
}

const HEADINGS = ["node", "address", "role", "link", "log", "match", "lag", "applied", "digest"];

/** Formats the report as text. */
export function reportText(report: StatusReport, askedAt: string): string {
  return [
    ...summaryLines(report, askedAt),
    ...memberLines(report),
    ...problemLines(report.problems),
  ].join("\n");
}

/** A line about the leader, and one about the asked node. */
export function summaryLines(report: StatusReport, askedAt: string, noun = "cluster"): string[] {
  const { clusterId, nodeId, role, term, leader, commit, applied, lastIndex } = report;
  const leaderText = leader === 0 ? "no leader" : `node ${leader} leads`;
  return [
    `${noun} ${clusterId}: ${leaderText}, term ${term}`,
    `asked node ${nodeId} (${role}) at ${askedAt}: ` +
    `commit ${commit}, applied ${applied}, last ${lastIndex}, snapshot ${report.snapshotIndex}, ` +
    `version ${report.version}`,
  ];
}

/** The members, the backup and the last verification. */
export function memberLines(report: StatusReport): string[] {
  const { nodeId, role } = report;
  const rows = report.members.map((member) => [
    `${member.id}`,
    member.address,
    member.isLeader ? "leader" : member.role,
    member.id === nodeId ? "asked" : linkOf(member),
    member.state ?? "-",
    `${member.match ?? "-"}`,
    member.isLeader ? "-" : `${member.lag ?? "-"}`,
    `${member.applied ?? "-"}`,
    member.digest ?? "-",
  ]);
  const lines = ["", formatTable([HEADINGS, ...rows])];
  if (report.durability?.level === "memory" || report.durability?.path === "memory") {
    const { level, path, unsyncedMs } = report.durability;
    lines.push(
      "",
      `default durability ${level}; writes at the memory level take the ${path} path; ` +
        `oldest unsynced write ${unsyncedMs} ms`,
    );
  }
  if (report.backup !== undefined) lines.push("", backupLine(report.backup));
  if (report.verification !== undefined) {
    const { result, index, timeMs } = report.verification;
    lines.push(
      "",
      `last verification: ${result}, at index ${index} (${new Date(timeMs).toISOString()})`,
    );
  }
  if (role !== "leader" && !report.members.some(({ match }) => match !== undefined)) {
    lines.push("", "Only the leader reports log, match and lag: connect to it with -h and -p.");
  }
  return lines;
}

export function problemLines(problems: readonly Problem[]): string[] {
  const lines = [""];
  if (problems.length === 0) lines.push("no problems");
  for (const { code, severity, message, remedy } of problems) {
    lines.push(`${severity}: ${message}`, `  [${code}] ${remedy}`);
  }
  return lines;
}
