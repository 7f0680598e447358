import { sizeText } from "../../src/base/size_text.ts";
import { countSlots } from "../../src/base/slots.ts";
import { endpointsOf } from "../../src/commands/discovery/endpoints.ts";
import type { Problem } from "../../src/commands/server/cluster_view.ts";
import {
  type Move,
  type ShardId,
  type ShardsStatus,
  type ShardStatus,
  shortShardId,
} from "../../src/commands/shards_view.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import { rangesText, slotsText } from "../../src/server/features/shards/problems.ts";
import {
  memberLines,
  problemLines,
  reportOf,
  type StatusReport,
  summaryLines,
} from "../admin/status_report.ts";
import { keyCount } from "../data/tally.ts";
import { formatTable } from "../format_table.ts";

/** The problems that RAFT.SHARD STATUS checks itself. Its results replace those of the leaders. */
const CROSS_SHARD_PROBLEM =
  /^(shards_differ|shard_(flags_differ|backup_missing|unchecked)|slots_\w+)$/;

/** The report of the asked node's shard, with all shards and the problems of all. */
export interface ShardedReport extends StatusReport, Omit<ShardsStatus, "problems"> {
  readonly problems: readonly (Problem & { readonly shard?: ShardId })[];
}

export function shardedReport(own: StatusReport, all: ShardsStatus): ShardedReport {
  const { self, shards } = all;
  // Each message gets the name of the reporting shard, except "shard_down": it names the shard that
  // is down, and equal messages from several shards are merged below.
  const shardProblems = shards.flatMap(({ id, status }) =>
    ((id === self ? own : status)?.problems ?? [])
      .filter(({ code }) => !CROSS_SHARD_PROBLEM.test(code))
      .map((problem) =>
        problem.code === "shard_down"
          ? problem
          : { ...problem, shard: id, message: `shard ${shortShardId(id)}: ${problem.message}` }
      )
  );
  const byMessage = new Map([...all.problems, ...shardProblems].map((p) => [p.message, p]));
  const problems = [...byMessage.values()];
  return { ...own, self, shards, problems, warnings: [...byMessage.keys()] };
}

/** The text of `balsa status`. */
export function shardedText(report: ShardedReport, askedAt: string): string {
  const others = report.shards.filter(({ id }) => id !== report.self).flatMap(
    ({ id, status, error }) => {
      if (status === undefined) return ["", `shard ${id}: ${error}`];
      const other = reportOf([status]);
      const [headline] = summaryLines(other, /* askedAt */ "", "shard");
      return ["", headline, ...memberLines(other)];
    },
  );
  return [
    ...shardLines(report),
    "",
    ...summaryLines(report, askedAt, "shard"),
    ...memberLines(report),
    ...others,
    ...problemLines(report.problems),
  ].join("\n");
}

/** The differences between shards, for the end of a command that may leave some. */
export function differenceLines({ problems }: ShardsStatus): string[] {
  return problems.filter(({ code }) => /_differ$|_missing$/.test(code))
    .map(({ message, remedy }) => `warning: ${message}: ${remedy}`);
}

/** A table of the shards, and their running moves. */
export function shardLines({ self, shards }: ShardsStatus): string[] {
  const rows = shards.map((shard) => [
    shortShardId(shard.id),
    leaderText(shard),
    `${shard.members.length}`,
    `${shard.keys ?? "-"}`,
    shard.bytes === undefined ? "-" : sizeText(shard.bytes),
    `${countSlots(shard.slots)}`,
    rangesText(shard.slots),
  ]);
  const isRemoved = !shards.some(({ id }) => id === self);
  return [
    formatTable([["shard", "leader", "nodes", "keys", "data", "slots", "ranges"], ...rows]),
    ...moveLines(shards),
    ...isRemoved
      ? [`the asked node's shard ${shortShardId(self)} was removed: it can be stopped`]
      : [],
  ];
}

export function moveLines(shards: readonly ShardStatus[]): string[] {
  return shards.flatMap(({ moves = [] }) => moves).map((move) =>
    `moving ${moveText(move)}: ${move.phase}, ${keyCount(move.sentKeys)} sent` +
    (move.message && ` (last attempt: ${move.message})`)
  );
}

/** `100 slots (0-99) from 1a2b3c4d to 5e6f7a8b`. */
export function moveText(
  { slots, source, target }: Pick<Move, "slots" | "source" | "target">,
): string {
  return `${slotsText(slots)} from ${shortShardId(source)} to ${shortShardId(target)}`;
}

function leaderText({ status }: ShardStatus): string {
  if (status === undefined) return "unreachable";
  const [first] = endpointsOf(status, "cluster", {});
  return first?.member.isLeader ? hostPort(first.host, first.port) : "none";
}
