// The health problems between shards, as pure functions.
import { countSlots, difference, formatRanges, type SlotRange } from "../../../base/slots.ts";
import type { Problem } from "../../../commands/server/cluster_view.ts";
import { STATE_VERSION_PREVIOUS } from "../../../state_versions.ts";
import { hashSlotsIn, shortShardId, slotsOfBlock } from "../../../base/placement.ts";
import { type ShardId, type ShardState, slotsOf } from "../../../storage/metadata/shard_state.ts";
import type { ShardReport } from "./report.ts";
import { differingNames } from "./settings.ts";

const RANGES_SHOWN = 6;

export type ComparedReport = Pick<ShardReport, "id" | "roster" | "digests" | "settings">;

/** The slots that a shard reports as its own. */
export interface SlotHolder {
  readonly id: ShardId;
  readonly slots: readonly SlotRange[];
  readonly released?: readonly SlotRange[];
}

/** The differences between two shards. Their texts do not depend on which one compares. */
export function shardsDiffer(one: ComparedReport, other: ComparedReport): Problem[] {
  const [a, b] = one.id < other.id ? [one, other] : [other, one];
  const prefix = `shards ${shortShardId(a.id)} and ${shortShardId(b.id)} have different`;
  const differingValues = (kind: "parameters" | "flags") => {
    const ofA = a.settings[kind];
    const ofB = b.settings[kind];
    return differingNames(ofA, ofB).map((name) =>
      `${name} (${ofA[name] || '""'}, ${ofB[name] || '""'})`
    );
  };
  const hasSameUsers = a.digests.users === b.digests.users &&
    a.digests.password === b.digests.password;
  const syncableDifferences = [
    ...hasSameUsers ? [] : ["users"],
    ...a.digests.functions === b.digests.functions ? [] : ["functions"],
    ...a.roster.version === b.roster.version && !isForked(a, b) ? [] : ["tenants or shards"],
    ...differingValues("parameters"),
  ].join(" and ");
  // The defaults of flags may differ between releases.
  const isSameRelease =
    (a.settings.stateVersion === undefined) === (b.settings.stateVersion === undefined);
  const flagDifferences = isSameRelease ? differingValues("flags").join(" and ") : "";
  const problems = [...backupsDiffer(a, b), ...versionsDiffer(a, b)];
  if (syncableDifferences !== "") {
    problems.push({
      code: "shards_differ",
      severity: "warning",
      message: `${prefix} ${syncableDifferences}`,
      remedy: "run balsa shard sync -h HOST -p PORT on a shard that has the right ones",
    });
  }
  if (flagDifferences !== "") {
    problems.push({
      code: "shard_flags_differ",
      severity: "warning",
      message: `${prefix} flags for TLS, backups or disabled commands: ${flagDifferences}`,
      remedy: "restart the nodes of one of them, one at a time, with the flags of the other",
    });
  }
  return problems;
}

function versionsDiffer(a: ComparedReport, b: ComparedReport): Problem[] {
  const versionOf = ({ settings }: ComparedReport) =>
    settings.stateVersion ?? STATE_VERSION_PREVIOUS;
  const [older, newer] = versionOf(a) < versionOf(b) ? [a, b] : [b, a];
  if (versionOf(older) === versionOf(newer)) return [];
  return [{
    code: "upgrade_incomplete",
    severity: "warning",
    message: `shard ${shortShardId(newer.id)} has switched to version ${versionOf(newer)}, and ` +
      "can no longer return to the previous release",
    remedy: `finish the upgrade of shard ${shortShardId(older.id)}`,
  }];
}

/** Whether two shards have different rosters of the same version. */
export function isForked({ roster: a }: ComparedReport, { roster: b }: ComparedReport): boolean {
  return a.version === b.version && a.digest !== b.digest;
}

function backupsDiffer(a: ComparedReport, b: ComparedReport): Problem[] {
  const ofA = a.settings.backup;
  const ofB = b.settings.backup;
  if (ofA === ofB) return [];
  const [nameA, nameB] = [a.id, b.id].map(shortShardId);
  const isMissing = ofA === "" || ofB === "";
  return [{
    code: "shard_backup_missing",
    severity: "critical",
    message: isMissing
      ? `shard ${ofA === "" ? nameA : nameB} has no --backup-to: ` +
        `the backup at ${ofA || ofB} lacks its keys`
      : `shard ${nameA} backs up to ${ofA}, and shard ${nameB} to ${ofB}: ` +
        "neither location can restore the cluster",
    remedy: `restart the nodes of ${isMissing ? "that shard" : "one of them"}, one at a time, ` +
      "with the backup flags of the others",
  }];
}

/** Checks that each slot has exactly one owner. Without `all`, some shards have not answered. */
export function ownershipProblems(holders: readonly SlotHolder[], all?: SlotRange): Problem[] {
  const gaps = all === undefined ? [] : unownedSlots(holders, all);
  const problems = [...contestedSlots(holders)].map(([pair, slots]): Problem => ({
    code: "slots_contested",
    severity: "critical",
    message: `shards ${pair} both own ${slotsText(slots)}`,
    remedy: "the one with the older data gives them up by itself, unless it runs an earlier " +
      "release, or has keys or indexes from before it was added: then upgrade or replace it. If " +
      "both claims are equally late, run balsa shard fix on the one that is to keep them. " +
      "The other deletes its keys of these slots",
  }));
  return gaps.length === 0 ? problems : [...problems, {
    code: "slots_unowned",
    severity: "critical",
    message: `no shard owns ${slotsText(gaps)}: a shard runs on data from before it got them`,
    remedy: "stop that shard, and start it from its latest data. Or stop it, and " +
      `${replacementRemedy("ID", " --chain abandoned")}. To continue without their keys, run ` +
      "balsa shard fix",
  }];
}

/** The steps that replace a shard with its backup. */
function replacementRemedy(id: ShardId, restoreFlags = ""): string {
  return `run balsa restore FROM --shard ${id}${restoreFlags} --data DIR, start a node on DIR ` +
    `with --future-shard, and run balsa shard add HOST:PEERPORT --replace ${id} on a live shard`;
}

/** The slots that two shards own, by the names of both. */
function contestedSlots(holders: readonly SlotHolder[]): Map<string, SlotRange[]> {
  const ranges = holders.flatMap(({ id, slots }) => slots.map((range) => ({ id, range })))
    .sort((a, b) => a.range[0] - b.range[0]);
  const contested = new Map<string, SlotRange[]>();
  let overlapping: typeof ranges = [];
  for (const next of ranges) {
    const [first, last] = next.range;
    overlapping = overlapping.filter(({ range }) => range[1] >= first);
    for (const { id, range } of overlapping) {
      const pair = [id, next.id].map(shortShardId).sort().join(" and ");
      contested.getOrInsert(pair, []).push([first, Math.min(last, range[1])]);
    }
    overlapping.push(next);
  }
  return contested;
}

export function unownedSlots(holders: readonly SlotHolder[], all: SlotRange): SlotRange[] {
  return difference([all], holders.flatMap(({ slots, released = [] }) => [...slots, ...released]));
}

/** `tenants`: the names of the whole tenants that live on the shard. */
export function shardDown(
  { runs, nodes }: ShardState,
  id: ShardId,
  tenants: readonly string[] = [],
): Problem {
  const slots = slotsOf(runs, id);
  const count = countSlots(hashSlotsIn(slots, 0));
  const members = nodes[id]?.members;
  const foreign = members?.find(({ isForeign }) => isForeign);
  const ifLost = slots.length === 0
    ? `run balsa shard remove ${shortShardId(id)}`
    : `${replacementRemedy(id)}. Without a backup, leave DIR empty`;
  const startRemedy = members?.length === 0
    ? "start it, and connect it with balsa shard add HOST:PEERPORT"
    : "start its nodes, and check that all shards reach each other's peer ports";
  return {
    code: "shard_down",
    severity: "critical",
    message: `shard ${shortShardId(id)} with ${count} slots` +
      (tenants.length > 0 ? ` and ${tenantsText(tenants)}` : "") + " has no reachable leader" +
      (foreign ? `, and another cluster listens at ${foreign.address}` : ""),
    remedy: `${startRemedy}. If it is lost for good, ${ifLost}`,
  };
}

/** `tenants`: the names of the spread tenants whose clients have recently got such errors. */
export function proxyClientsUnserved(tenants: readonly string[]): Problem[] {
  if (tenants.length === 0) return [];
  return [{
    code: "proxy_clients_unserved",
    severity: "critical",
    message: `clients of ${tenantsText(tenants.toSorted())} get MOVED or CROSSSLOT through a proxy`,
    remedy: "use Cluster mode in the clients of spread tenants, and upgrade any proxy of 0.9.0",
  }];
}

export function shardUnchecked(id: ShardId): Problem {
  return {
    code: "shard_unchecked",
    severity: "warning",
    message: `the slots and settings of shard ${shortShardId(id)} are not checked yet`,
    remedy: "ask again in a few seconds",
  };
}

export function shardDetached({ self }: ShardState): Problem {
  return {
    code: "shard_detached",
    severity: "critical",
    message: `this cluster is a copy of shard ${shortShardId(self)}, and has only its slots`,
    remedy:
      `if that shard is lost, run balsa shard add HOST:PEERPORT --replace ${self} on a live shard`,
  };
}

export const NOT_ADDED: Problem = {
  code: "shard_not_added",
  severity: "critical",
  message: "this cluster was started with --future-shard, and serves no keys until it is added",
  remedy: "run balsa shard add HOST:PEERPORT on a live shard, or restart it without that flag",
};

export const OLDER_THAN_SHARDS: Problem = {
  code: "shard_not_added",
  severity: "critical",
  message: "other shards list this cluster, but its data are from before it was added",
  remedy: "start it from its latest data directory. Otherwise it is added again as soon as it " +
    "has no search indexes and, unless it is the first shard, no keys, tenants or functions",
};

export function writesDiscarded({ self, lostWrites }: ShardState): Problem[] {
  if (!lostWrites) return [];
  const { slots, untilMs } = lostWrites;
  // A restore to `untilMs` would include the entry that discards the keys.
  const until = new Date(Math.floor(untilMs) - 1).toISOString();
  return [{
    code: "shard_writes_lost",
    severity: "critical",
    message: `this shard started from older data, and served ${slotsText(slots)} of other ` +
      `shards until ${until}, so writes that it took there are lost`,
    remedy: `to recover them from a backup, run balsa restore FROM --shard ${shortShardId(self)} ` +
      `--at ${until} --data DIR, start a node on DIR, and copy the keys that you need. Then ` +
      "run balsa shard fix",
  }];
}

/** `100 slots (0-99)`. The slots of other tenants than the default one are not listed. */
export function slotsText(slots: readonly SlotRange[]): string {
  const own = hashSlotsIn(slots, 0);
  const count = countSlots(own);
  const parts = [
    ...count === 0 ? [] : [`${count} ${count === 1 ? "slot" : "slots"} (${rangesText(own)})`],
    ...difference(slots, [slotsOfBlock(0)]).length === 0 ? [] : ["slots of tenants"],
  ];
  return parts.join(" and ") || "no slots";
}

/** `tenant shop`, or `tenants a, b and 3 more`. */
export function tenantsText(names: readonly string[]): string {
  const more = names.length > RANGES_SHOWN ? ` and ${names.length - RANGES_SHOWN} more` : "";
  return `tenant${names.length === 1 ? "" : "s"} ${names.slice(0, RANGES_SHOWN).join(", ")}${more}`;
}

export function rangesText(slots: readonly SlotRange[]): string {
  const more = slots.length > RANGES_SHOWN ? ` and ${slots.length - RANGES_SHOWN} more` : "";
  return (formatRanges(slots.slice(0, RANGES_SHOWN)) || "none") + more;
}
