// Keeps the positions of whole tenants growing when they change their shard. The time that a tenant
// spends on one shard is a _stay_. During a stay, the tenant's position is that of the shard's log
// plus the stay's offset (docs/internals/protocol.md, H4).

import { maxOf } from "../../base/arrays.ts";
import { difference, intersection, type SlotRange, SLOTS } from "../../base/slots.ts";
import { DEFAULT_TENANT, type TenantId } from "../databases.ts";
import { allSlots, slotsOfBlock } from "../../base/placement.ts";
import { FIRST_STAY, type Move, type ShardState, slotsOf, type Stay } from "./shard_state.ts";
import type { ShardTable } from "./shards.ts";
import { positionAtTime, type Timelines } from "./timelines.ts";

/** The number of ended stays that a shard keeps for readers of the change feed that are behind. */
const ENDED_STAYS_MAX = 128;

/** The state while a log entry is applied. */
export interface StayContext {
  readonly ops: { readonly shards: ShardTable; readonly applied: { readonly index: number } };
  readonly settings: { readonly timelines: Timelines } | undefined;
  readonly wallMs: number;
}

/** A whole tenant's position after an entry of this log; undefined if it was not here by then. */
export function tenantPosition(
  { shards, timelines }: { readonly shards: ShardTable; readonly timelines: Timelines },
  tenant: TenantId,
  index: number,
): number | undefined {
  if (shards.isSpread(tenant)) return undefined;
  const stay = shards.staysOf(tenant).findLast((each) => each.index <= index + 1);
  return stay &&
    Math.min(timelines.positionOf(index) + stay.offset, stay.end?.position ?? Infinity);
}

/** On the source of a move. Returns the last position of its whole tenants, if it has any. */
export function endStays(context: StayContext, move: Move): number | undefined {
  const { state } = context.ops.shards;
  const slots = wholePart(state, move.slots);
  if (slots.length === 0) return undefined;
  const listed = openStays(state);
  const first = { ...FIRST_STAY, slots: difference(slots, listed.flatMap((stay) => stay.slots)) };
  const ending = [first, ...listed]
    .map((stay) => ({ ...stay, slots: intersection(stay.slots, slots) }))
    .filter((stay) => stay.slots.length > 0);
  const position = entryPosition(context) + maxOf(ending.map(({ offset }) => offset));
  const end = { index: context.ops.applied.index + 1, position };
  replaceOpenStays(context, slots, ending.map((stay) => ({ ...stay, end })));
  return position;
}

/** On the target of a move: continues the positions where the source has ended them. */
export function continueStays(context: StayContext, { slots, source, position }: Move): void {
  if (position === undefined) return;
  beginStay(context, wholePart(context.ops.shards.state, slots), { after: position, source });
}

/** Makes all earlier positions of a tenant invalid, because its data were replaced. */
export function restartPositions(context: StayContext, tenant: TenantId): void {
  const { shards } = context.ops;
  if (shards.state.roster.placement === undefined || !shards.isHomeOf(tenant)) return;
  restart(context, [slotsOfBlock(shards.baseOf(tenant) / SLOTS)]);
}

/**
 * Call it after each step of a sharded cluster. Makes the earlier positions invalid for the tenants
 * that this shard has got other than by a move: in a repair, or because the other shards have left.
 */
export function reviewStays(context: StayContext, before: ShardState): void {
  const { state, isSharded } = context.ops.shards;
  const { self, runs, roster: { placement } } = state;
  if (placement === undefined || before.roster.placement === undefined) return;
  if (!isSharded) {
    // Tenants that share block 0 get blocks of their own with the next shard.
    const isShared = placement.firstTenant > DEFAULT_TENANT + 1;
    restart(context, isShared ? [allSlots(placement)] : placement.spread.map(slotsOfBlock));
  }
  if (runs === before.runs) return;
  const kept = self === before.self ? slotsOf(before.runs, self) : [];
  const moved = openStays(state).filter(({ index }) => index > context.ops.applied.index);
  const known = [...kept, ...moved.flatMap(({ slots }) => slots)];
  restart(context, difference(wholePart(state, slotsOf(runs, self)), known));
}

/** Begins a stay without a predecessor, beyond the positions that any shard has given out. */
function restart(context: StayContext, slots: readonly SlotRange[]): void {
  const offsets = openStays(context.ops.shards.state).map(({ offset }) => offset);
  const after = Math.max(
    positionAtTime(context.wallMs),
    entryPosition(context) + maxOf(offsets, 0),
  );
  beginStay(context, slots, { after });
}

function beginStay(
  context: StayContext,
  slots: readonly SlotRange[],
  start: Pick<Stay, "after" | "source">,
): void {
  if (slots.length === 0) return;
  const index = context.ops.applied.index + 1;
  const offset = start.after + 1 - entryPosition(context);
  replaceOpenStays(context, slots, [{ ...start, slots, index, offset }]);
}

function replaceOpenStays(
  { ops: { shards } }: StayContext,
  slots: readonly SlotRange[],
  added: readonly Stay[],
): void {
  const all = (shards.state.stays ?? [])
    .map((stay) => stay.end ? stay : { ...stay, slots: difference(stay.slots, slots) })
    .filter((stay) => stay.slots.length > 0)
    .concat(added);
  const forgotten = new Set(all.filter(({ end }) => end).slice(0, -ENDED_STAYS_MAX));
  shards.update({ stays: all.filter((stay) => !forgotten.has(stay)) });
}

function openStays({ stays }: ShardState): Stay[] {
  return stays?.filter(({ end }) => end === undefined) ?? [];
}

/** The part of `slots` that belongs to whole tenants. */
function wholePart(
  { roster: { placement } }: ShardState,
  slots: readonly SlotRange[],
): SlotRange[] {
  return placement === undefined ? [] : difference(slots, placement.spread.map(slotsOfBlock));
}

/** The log's position of the entry that is being applied. */
function entryPosition({ ops, settings }: StayContext): number {
  return settings!.timelines.positionOf(ops.applied.index + 1);
}
