// Puts the temporary tenant of a restore on the shards of the tenant that it replaces.

import { type SlotRange, SLOTS } from "../../src/base/slots.ts";
import type { SavedTenant } from "../../src/node/restores/saved_tenant.ts";
import { hashSlotsIn, isSpreadBlock, slotsInBlock } from "../../src/base/placement.ts";
import { Rebalancer } from "../shards/rebalancer.ts";
import { retryTransient, type ShardAdmin } from "../shards/shard_admin.ts";
import { locateTenant } from "../shards/spread.ts";
import { allSlotsOf } from "../shards/tenant_plan.ts";

export interface PlacementRequest {
  /** The tenant to replace, which may have been removed. */
  readonly name: string;
  /** An empty tenant. */
  readonly temporary: string;
  readonly saved: Pick<SavedTenant, "isSpread" | "indexes">;
  readonly warn: (line: string) => void;
}

/**
 * Gives each shard the same slots of `temporary` as it has of `name`. A removed tenant is spread if
 * it was in the backup. Throws ConnectionError or AnswerError.
 */
export async function placeTemporary(
  admin: ShardAdmin,
  { name, temporary, saved, warn }: PlacementRequest,
): Promise<void> {
  const status = await retryTransient(() => admin.status());
  const { placement, shards, tenants } = status;
  // Until all shards have upgraded from 0.9.0, all tenants have the same slots.
  if (placement === undefined) return;
  const original = tenants!.find((each) => each.name === name);
  const isSpread = original ? isSpreadBlock(placement, original.block) : saved.isSpread;
  if (isSpread && saved.indexes.length > 0) {
    return warn(`warning: tenant ${name} becomes whole again, because it had search indexes`);
  }
  if (original === undefined && !isSpread) return;
  if (isSpread) await retryTransient(() => admin.call(["RAFT.SHARD", "SPREAD", temporary]));
  const { block } = locateTenant(status, temporary);
  const rebalancer = new Rebalancer(admin, warn);
  for (const [at, shard] of shards.entries()) {
    const hashSlots = original === undefined
      ? [equalPart(at, shards.length)]
      : hashSlotsIn(allSlotsOf(shard), original.block);
    for (const range of slotsInBlock(hashSlots, block)) await rebalancer.moveTo(shard.id, range);
  }
}

function equalPart(at: number, count: number): SlotRange {
  return [Math.floor(at * SLOTS / count), Math.floor((at + 1) * SLOTS / count) - 1];
}
