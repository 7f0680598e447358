// Plans moves at two levels: whole tenants among the blocks of slots, and each spread tenant among
// its own hash slots.

import { difference, intersection, type SlotRange, SLOTS } from "../../src/base/slots.ts";
import type { ShardId, ShardsStatus } from "../../src/commands/shards_view.ts";
import {
  blockOfSlot,
  BLOCKS,
  hashSlotsIn,
  slotsInBlock,
  slotsOfBlock,
} from "../../src/base/placement.ts";
import { type OwnedSlots, type PlannedMove, planRebalance, planRemoval } from "./planner.ts";

/** Each tenant counts as at least this much data, because even an empty queue causes work. */
const TENANT_BYTES_MIN = 64_000;

export type Layout = Pick<ShardsStatus, "shards" | "placement" | "tenants">;

/** The slots of all tenants that a shard owns. */
export function allSlotsOf({ allSlots, slots }: Layout["shards"][number]): readonly SlotRange[] {
  return allSlots ?? slots;
}

/** The moves that make the shards even, or that empty `leaving`. `bytes`: the size of each slot. */
export function planMoves(
  layout: Layout,
  bytes: ReadonlyMap<number, number>,
  leaving?: ShardId,
): PlannedMove[] {
  const plan = (shards: readonly OwnedSlots[], sizes: Float64Array): PlannedMove[] =>
    leaving === undefined ? planRebalance(shards, sizes) : planRemoval(shards, sizes, leaving);
  const sizesByBlock = Map.groupBy(bytes, ([slot]) => blockOfSlot(slot));
  const spreadMoves = (layout.placement?.spread ?? [0]).flatMap((block) => {
    const sizes = new Float64Array(SLOTS);
    for (const [slot, size] of sizesByBlock.get(block) ?? []) sizes[slot % SLOTS] = size;
    const shards = layout.shards.map((each) => ({
      id: each.id,
      slots: hashSlotsIn(allSlotsOf(each), block),
    }));
    return plan(shards, sizes).map((move) => ({ ...move, slots: slotsInBlock(move.slots, block) }));
  });
  if (layout.placement === undefined) return spreadMoves;
  const spreadSlots = layout.placement.spread.map(slotsOfBlock);
  const sizeOf = (block: number): number => bytes.get(block * SLOTS) ?? 0;
  const weights = new Float64Array(BLOCKS);
  for (const { block } of layout.tenants ?? []) {
    const isUnusedDefault = block === 0 && sizeOf(block) === 0;
    if (isUnusedDefault || layout.placement.spread.includes(block)) continue;
    weights[block] = sizeOf(block) + TENANT_BYTES_MIN;
  }
  const shards = layout.shards.map((each) => ({
    id: each.id,
    slots: difference(allSlotsOf(each), spreadSlots)
      .map(([first, last]): SlotRange => [blockOfSlot(first), blockOfSlot(last)]),
  }));
  const wholeMoves = plan(shards, weights).map(({ source, target, slots: blocks }) => {
    const slots = blocks.map(([first, last]): SlotRange => [first * SLOTS, (last + 1) * SLOTS - 1]);
    const sizes = tenantsIn(layout, slots).map(({ block }) => sizeOf(block));
    return { source, target, slots, bytes: sizes.reduce((sum, size) => sum + size, 0) };
  });
  return [...wholeMoves, ...spreadMoves];
}

/** The tenants that have some of these slots. */
export function tenantsIn(
  { tenants = [] }: Pick<Layout, "tenants">,
  slots: readonly SlotRange[],
): NonNullable<Layout["tenants"]> {
  return tenants.filter(({ block }) => intersection(slots, [slotsOfBlock(block)]).length > 0);
}
