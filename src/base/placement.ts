// Which slots hold the keys of a tenant. Each tenant has a _block_ of 16,384 slots, one for each
// hash slot. The default tenant has block 0, so its slot numbers are those that clients see. A
// _whole_ tenant's block always has one owner, its _home_. The block of a _spread_ tenant may be
// divided among the shards.

import { intersection, type SlotRange, SLOTS } from "./slots.ts";

export const BLOCKS = 16_384;
/**
 * The distance between the blocks of consecutive tenants. It is odd, so that a block repeats only
 * after all others, and near the golden ratio, so that any ranges of blocks get equal shares.
 */
const BLOCK_STEP = 10_125;

/**
 * The part of a roster that assigns the blocks. A roster of 0.9.0 has none: there is only block 0,
 * over which all tenants are spread.
 */
export interface Placement {
  /** The tenants with lower ids were spread under 0.9.0, and share block 0. */
  readonly firstTenant: number;
  /** The blocks that may be divided. A block stays listed after the removal of its tenant. */
  readonly spread: readonly number[];
  /** Whether a rebalance leaves the default tenant whole. */
  readonly keepsDefaultWhole?: boolean;
}

/** The placement of a cluster that gets its second shard. */
export const ALL_WHOLE: Placement = { firstTenant: 1, spread: [] };

export function blockOf(placement: Placement | undefined, tenant: number): number {
  if (placement === undefined || tenant < placement.firstTenant) return 0;
  return tenant % BLOCKS * BLOCK_STEP % BLOCKS;
}

export function isSpreadBlock(placement: Placement | undefined, block: number): boolean {
  return placement === undefined || placement.spread.includes(block);
}

export function slotsOfBlock(block: number): SlotRange {
  return [block * SLOTS, (block + 1) * SLOTS - 1];
}

export function blockOfSlot(slot: number): number {
  return Math.floor(slot / SLOTS);
}

/** The slots that must have an owner. */
export function allSlots(placement: Placement | undefined): SlotRange {
  return [0, (placement === undefined ? 1 : BLOCKS) * SLOTS - 1];
}

/** The part of `slots` in a block, as the hash slots that clients see. */
export function hashSlotsIn(slots: readonly SlotRange[], block: number): SlotRange[] {
  return intersection(slots, [slotsOfBlock(block)])
    .map(([first, last]) => [first % SLOTS, last % SLOTS]);
}

/** The inverse of `hashSlotsIn`. */
export function slotsInBlock(hashSlots: readonly SlotRange[], block: number): SlotRange[] {
  return hashSlots.map(([first, last]) => [block * SLOTS + first, block * SLOTS + last]);
}

/** Whether one of the ranges has only a part of a block that must stay whole. */
export function dividesWholeBlock(
  placement: Placement | undefined,
  slots: readonly SlotRange[],
): boolean {
  return slots.flatMap(([first, last]) => [first, last + 1])
    .some((edge) => edge % SLOTS !== 0 && !isSpreadBlock(placement, blockOfSlot(edge)));
}

/** A shard as messages and tables name it. */
export function shortShardId(id: string): string {
  return id.slice(0, 8);
}
