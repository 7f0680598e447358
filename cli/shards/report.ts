import { sizeText } from "../../src/base/size_text.ts";
import { countSlots, type SlotRange } from "../../src/base/slots.ts";
import { endpointsOf } from "../../src/commands/discovery/endpoints.ts";
import type { Problem } from "../../src/commands/server/cluster_view.ts";
import {
  type Move,
  type ShardId,
  type ShardsStatus,
  type ShardStatus,
  wholeTenantNames,
} from "../../src/commands/shards_view.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import { rangesText, slotsText, tenantsText } from "../../src/server/features/shards/problems.ts";
import {
  memberLines,
  problemLines,
  reportOf,
  type StatusReport,
  summaryLines,
} from "../admin/status_report.ts";
import { keyCount } from "../data/tally.ts";
import { formatTable } from "../format_table.ts";
import { blockOfSlot, hashSlotsIn, isSpreadBlock, shortShardId } from "../../src/base/placement.ts";
import { allSlotsOf, type Layout, tenantsIn } from "./tenant_plan.ts";

/** The problems that RAFT.SHARD STATUS checks itself. Its results replace those of the leaders. */
const CROSS_SHARD_PROBLEM =
  /^(shards_differ|shard_(flags_differ|backup_missing|unchecked)|slots_\w+)$/;

/** The report of the asked node's shard, with all shards and the problems of all. */
export interface ShardedReport extends StatusReport, Omit<ShardsStatus, "problems"> {
  readonly problems: readonly (Problem & { readonly shard?: ShardId })[];
}

export function shardedReport(own: StatusReport, all: ShardsStatus): ShardedReport {
  const { self, shards, placement, tenants } = all;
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
  return { ...own, self, shards, placement, tenants, problems, warnings: [...byMessage.keys()] };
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
export function shardLines(status: ShardsStatus): string[] {
  const { self, shards, placement } = status;
  const hasTenants = placement !== undefined &&
    status.tenants!.some(({ block }) => block !== 0 || !isSpreadBlock(placement, block));
  const rows = shards.map((shard) => [
    shortShardId(shard.id),
    leaderText(shard),
    `${shard.members.length}`,
    `${shard.keys ?? "-"}`,
    shard.bytes === undefined ? "-" : sizeText(shard.bytes),
    `${countSlots(shard.slots)}`,
    rangesText(shard.slots),
    ...hasTenants ? [namesText(tenantNamesOn(status, allSlotsOf(shard)))] : [],
  ]);
  const columns = ["shard", "leader", "nodes", "keys", "data", "slots", "ranges"];
  const isRemoved = !shards.some(({ id }) => id === self);
  return [
    formatTable([hasTenants ? [...columns, "tenants"] : columns, ...rows]),
    ...moveLines(status),
    ...isRemoved
      ? [`the asked node's shard ${shortShardId(self)} was removed: it can be stopped`]
      : [],
  ];
}

/** The whole tenants among these slots, and then the spread ones with their numbers of slots. */
function tenantNamesOn(layout: Layout, slots: readonly SlotRange[]): string[] {
  const spread = tenantsIn(layout, slots)
    .filter(({ block }) => block !== 0 && isSpreadBlock(layout.placement, block))
    .map(({ name, block }) => `${name} (${countSlots(hashSlotsIn(slots, block))} slots)`);
  return [...wholeTenantNames(layout, slots), ...spread];
}

/** The names of tenants, for a table. */
export function namesText(names: readonly string[]): string {
  return names.length === 0 ? "-" : tenantsText(names).replace(/^\S+ /, "");
}

export function moveLines(layout: Layout): string[] {
  return layout.shards.flatMap(({ moves = [] }) => moves).map((move) =>
    `moving ${moveText(move, layout)}: ${move.phase}, ${keyCount(move.sentKeys)} sent` +
    (move.message && ` (last attempt: ${move.message})`)
  );
}

/** `100 slots (0-99) from 1a2b3c4d to 5e6f7a8b`, or `tenant shop from …`. */
export function moveText(
  { slots, source, target }: Pick<Move, "slots" | "source" | "target">,
  layout: Layout,
): string {
  return `${contentText(slots, layout)} from ${shortShardId(source)} to ${shortShardId(target)}`;
}

function contentText(slots: readonly SlotRange[], layout: Layout): string {
  const block = blockOfSlot(slots[0][0]);
  const names = tenantsIn(layout, slots).map(({ name }) => name);
  if (!isSpreadBlock(layout.placement, block)) {
    return names.length === 0 ? "slots for future tenants" : tenantsText(names);
  }
  const owner = block === 0 || names.length === 0 ? "" : ` of ${tenantsText(names)}`;
  return slotsText(hashSlotsIn(slots, block)) + owner;
}

function leaderText({ status }: ShardStatus): string {
  if (status === undefined) return "unreachable";
  const [first] = endpointsOf(status, "cluster", {});
  return first?.member.isLeader ? hostPort(first.host, first.port) : "none";
}
