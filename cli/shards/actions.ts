import { countSlots, difference, intersection, type SlotRange } from "../../src/base/slots.ts";
import { shortShardId, slotsOfBlock } from "../../src/base/placement.ts";
import type { Fix, ShardsStatus } from "../../src/commands/shards_view.ts";
import { slotsText } from "../../src/server/features/shards/problems.ts";
import { AnswerError } from "../admin/cluster_client.ts";
import { confirm } from "./add.ts";
import { findShard } from "./find_shard.ts";
import { Rebalancer } from "./rebalancer.ts";
import { differenceLines, shardLines } from "./report.ts";
import { retryTransient, type ShardAdmin } from "./shard_admin.ts";
import { locateTenant, lossesOfSpreading, spreadTenant } from "./spread.ts";
import { allSlotsOf, tenantsIn } from "./tenant_plan.ts";

const KEEP_WHOLE =
  "With --keep-whole, the default tenant stays on one shard, and keeps all of this.";
const DRY_RUN_NOTICE = "dry run: nothing was changed";

export interface ShardOptions {
  readonly yes?: boolean;
  /** Separated by spaces. */
  readonly replace?: string;
  readonly "dry-run"?: boolean;
  readonly "keep-whole"?: boolean;
}

/** What an action of `balsa shard` gets. It returns the fields for --json. */
export interface ShardRequest {
  readonly admin: ShardAdmin;
  readonly operands: readonly string[];
  readonly options: ShardOptions;
  readonly print: (line: string) => void;
}

export async function rebalance(request: ShardRequest): Promise<object> {
  const { admin, options, print } = request;
  const isDryRun = options["dry-run"];
  const spreadsDefault = await placeDefaultTenant(request);
  const assumesSpreadDefault = spreadsDefault && isDryRun;
  const moves = await new Rebalancer(admin, print).run({ isDryRun, assumesSpreadDefault });
  const status = await retryTransient(() => admin.status());
  const movedSlots = moves.flatMap(({ slots }) => slots);
  const count = countSlots(movedSlots);
  const moved = movedText(movedSlots, status);
  if (status.shards.length === 1) print("nothing to move: balsa shard add adds a second shard");
  else if (count === 0) print("nothing to move: the shards are as even as their slots allow");
  else if (isDryRun) print(DRY_RUN_NOTICE);
  else print([moved, ...shardLines(status)].join("\n"));
  differenceLines(status).forEach((line) => print(line));
  return { dryRun: isDryRun, moves };
}

/** Spreads the default tenant, or records that it stays whole. Returns whether it is to be spread. */
async function placeDefaultTenant({ admin, options, print }: ShardRequest): Promise<boolean> {
  const status = await retryTransient(() => admin.status());
  if (status.shards.length === 1) return false;
  if (options["keep-whole"]) {
    if (!options["dry-run"]) await retryTransient(() => admin.call(["RAFT.SHARD", "KEEPWHOLE"]));
    return false;
  }
  const { home } = locateTenant(status, "default");
  if (home === undefined || status.placement?.keepsDefaultWhole) return false;
  if (options["dry-run"]) {
    const losses = await lossesOfSpreading(admin, "default");
    print(["would spread the default tenant", ...losses.map((line) => `- ${line}`)].join("\n"));
  } else await spreadTenant(admin, "default", { yes: options.yes, alternative: KEEP_WHOLE });
  return true;
}

/** `8192 slots and 2 tenants moved`. The slots are those of spread tenants. */
function movedText(slots: readonly SlotRange[], status: ShardsStatus): string {
  const spreadSlots = (status.placement?.spread ?? [0]).map(slotsOfBlock);
  const slotCount = countSlots(intersection(slots, spreadSlots));
  const { length: tenantCount } = tenantsIn(status, difference(slots, spreadSlots));
  const tenants = tenantCount === 0
    ? ""
    : ` and ${tenantCount} tenant${tenantCount === 1 ? "" : "s"}`;
  return `${slotCount} ${slotCount === 1 ? "slot" : "slots"}${tenants} moved`;
}

export async function remove(
  { admin, operands: [operand], options, print }: ShardRequest,
): Promise<object> {
  const isDryRun = options["dry-run"];
  const { self, shards } = await admin.status();
  const leaving = await findShard(shards, operand, admin.address);
  const { id, members, status } = leaving;
  if (shards.length === 1) throw new AnswerError("ERR The only shard cannot be removed");
  const isConnectedShardRemoved = !shards.some((shard) => shard.id === self);
  if (isConnectedShardRemoved) admin.leaveNode();
  // The cluster checks that a shard which is down has no slots.
  const isLostAndEmpty = !status?.leader && allSlotsOf(leaving).length === 0;
  const moves = isLostAndEmpty
    ? []
    : await new Rebalancer(admin, print).run({ leaving: id, isDryRun });
  if (isDryRun) print(`would remove shard ${shortShardId(id)}\n${DRY_RUN_NOTICE}`);
  else {
    await retryTransient(async () => {
      const isListed = (await admin.status()).shards.some((shard) => shard.id === id);
      if (isListed) await admin.call(["RAFT.SHARD", "REMOVE", id]);
    });
    await admin.awaitAgreement(id);
    const nodes = members.map(({ address }) => address).join(", ");
    print(`shard ${shortShardId(id)} is removed: its nodes can be stopped (${nodes})`);
    print(
      shards.length === 2
        ? "one shard is left: cross-slot commands work again"
        : `${shards.length - 1} shards are left`,
    );
  }
  return { id, dryRun: isDryRun, moves };
}

/** `balsa shard sync`. Never retried on another node, which might have other definitions. */
export async function sync({ admin, print }: ShardRequest): Promise<object> {
  const { self } = await admin.status();
  await admin.call(["RAFT.SHARD", "SYNC"]);
  print(
    `all shards have the users and functions of shard ${shortShardId(self)}`,
  );
  print(
    "they also have its durability, its consistency level, " +
      "and its settings for eviction and notifications",
  );
  const { problems } = await admin.status();
  const left = problems.filter(({ code }) => /^shard_(flags_differ|backup_missing)$/.test(code));
  if (left.length === 0) return { id: self };
  throw new AnswerError(
    [
      "ERR Some differences need a restart:",
      ...left.map((each) => `- ${each.message}: ${each.remedy}`),
    ].join("\n"),
  );
}

/** `balsa shard fix`. Never retried on another node, which would claim the slots for its shard. */
export async function fix(request: ShardRequest): Promise<object> {
  const { admin, print } = request;
  const { self, problems } = await admin.status();
  const name = `shard ${shortShardId(self)}`;
  const slotProblems = problems.filter(({ code }) => code.startsWith("slots_"));
  if (slotProblems.length > 0) {
    const effect = `These slots go to ${name}. Keys that it lacks are lost.`;
    await confirm(request, [...slotProblems.map(({ message }) => message), effect].join("\n"));
  }
  const result: Fix = JSON.parse(String(await admin.call(["RAFT.SHARD", "FIX"])));
  const { emptied, kept } = result;
  await admin.awaitAgreement();
  if (emptied.length > 0) print(`${name} now owns ${slotsText(emptied)}, without keys`);
  if (kept.length > 0) print(`${name} keeps ${slotsText(kept)}`);
  if (emptied.length + kept.length === 0) print(`${name} has no slots to claim`);
  return { id: self, ...result };
}

export async function list({ admin, print }: ShardRequest): Promise<object> {
  const status = await admin.status();
  print(shardLines(status).join("\n"));
  return status;
}
