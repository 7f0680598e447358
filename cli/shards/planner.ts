import { countSlots, rangesOf, type SlotRange, SLOTS } from "../../src/base/slots.ts";
import type { ShardId } from "../../src/commands/shards_view.ts";

/**
 * The most bytes in one move. Smaller moves lose less work at a leader change, which restarts a
 * move. Larger moves need fewer scans, because each move scans all keys of its source.
 */
export const MOVE_BYTES_MAX = 256_000_000;
/** With less data than this, all slots count as empty, because it does not predict later keys. */
const DATA_BYTES_MIN = 64_000;
/**
 * Differences between shards, relative to a fair share. Moves start at `START_GAP`, and aim at
 * `TARGET_GAP`.
 */
const START_GAP = 0.05;
const TARGET_GAP = 0.01;
/** A shorter run of empty slots between used slots is not worth moving as a separate range. */
const EMPTY_RUN_MIN = 32;

export interface OwnedSlots {
  readonly id: ShardId;
  readonly slots: readonly SlotRange[];
}

export interface PlannedMove {
  readonly source: ShardId;
  readonly target: ShardId;
  readonly slots: readonly SlotRange[];
  readonly bytes: number;
}

/** A shard's slots and load during planning. */
interface ShardLoad {
  readonly id: ShardId;
  /** Descending: a shard gives away its last slots first. */
  slots: number[];
  load: number;
}

/**
 * Plans the moves that balance first the data, and then the number of slots. The algorithm is
 * greedy: it repeatedly gives slots to the smallest shard. `bytes` has the size of each slot.
 * Planning again after these moves yields no moves.
 */
export function planRebalance(shards: readonly OwnedSlots[], bytes: Float64Array): PlannedMove[] {
  const hasData = sum(bytes) >= DATA_BYTES_MIN;
  const weights = hasData ? bytes : new Float64Array(SLOTS);
  const loads = loadsOf(shards, weights);
  const fair = fairLoad(weights, loads.length);
  let gap = START_GAP;
  while (shiftData(loads, weights, { fair, gap })) gap = TARGET_GAP;
  while (spreadEmptySlots(loads, weights, hasData ? EMPTY_RUN_MIN : 1));
  return movesTo(loads, shards, bytes);
}

/** The moves that give all slots of `leaving` to the other shards, the smallest ones first. */
export function planRemoval(
  shards: readonly OwnedSlots[],
  bytes: Float64Array,
  leaving: ShardId,
): PlannedMove[] {
  const hasData = sum(bytes) >= DATA_BYTES_MIN;
  // Each slot weighs at least 1, so that empty slots are spread too.
  const weights = bytes.map((size) => hasData ? size + 1 : 1);
  const all = loadsOf(shards, weights);
  const loads = all.filter(({ id }) => id !== leaving);
  const { slots } = all.find(({ id }) => id === leaving)!;
  const fair = fairLoad(
    Float64Array.from([...loads.map(({ load }) => load), ...slots.map((slot) => weights[slot])]),
    loads.length,
  );
  let target: ShardLoad | undefined;
  for (const slot of slots) {
    // To keep ranges whole, change the target only if half of the slot would exceed its fair share.
    if (!target || target.load + weights[slot] / 2 > fair) target = sortedByLoad(loads).at(-1)!;
    target.slots.push(slot);
    target.load += weights[slot];
  }
  return movesTo(loads, shards, bytes);
}

/** The mean load, ignoring indivisible parts that exceed the mean and so fill a shard alone. */
function fairLoad(parts: Float64Array, shardCount: number): number {
  let total = sum(parts);
  for (const part of parts.toSorted().reverse()) {
    if (part <= total / shardCount) break;
    total -= part;
    shardCount--;
  }
  return total / shardCount;
}

/** Gives the smallest shard some data of a larger one. Returns false if that would not help. */
function shiftData(
  loads: readonly ShardLoad[],
  weights: Float64Array,
  { fair, gap }: { readonly fair: number; readonly gap: number },
): boolean {
  const sources = sortedByLoad(loads);
  const target = sources.pop()!;
  for (const source of sources) {
    const difference = source.load - target.load;
    if (difference <= gap * fair) break;
    // A load too small to be worth moving: well within the gap that is aimed at.
    const slack = fair * TARGET_GAP / 8;
    const toFair = Math.min(source.load - fair, fair - target.load);
    // The load to move: until one of the two has its fair share, or else until both are equal.
    let loadToMove = toFair > slack ? toFair : difference / 2;
    let slotsToMove: number[] = [];
    for (const slot of source.slots) {
      if (loadToMove <= slack) break;
      if (weights[slot] > loadToMove) continue;
      slotsToMove.push(slot);
      loadToMove -= weights[slot];
    }
    // Leave the trailing empty slots with the source.
    slotsToMove.length = slotsToMove.findLastIndex((slot) => weights[slot] > 0) + 1;
    if (slotsToMove.length === 0) {
      // All slots are larger than wanted, but the smallest may still reduce the difference.
      slotsToMove = source.slots.filter((slot) => weights[slot] > 0)
        .filter((slot) => weights[slot] < difference - gap * fair)
        .sort((a, b) => weights[a] - weights[b]).slice(0, 1);
    }
    if (slotsToMove.length === 0) continue;
    transferSlots(slotsToMove, [source, target], weights);
    return true;
  }
  return false;
}

/** Gives runs of empty slots to the shards with too few slots. Returns whether there were any. */
function spreadEmptySlots(
  loads: readonly ShardLoad[],
  weights: Float64Array,
  runMin: number,
): boolean {
  const ranked = loads.toSorted((a, b) => b.slots.length - a.slots.length);
  // The slots above an even split, in which the first ranks get the remainder. It may be negative.
  const total = sum(loads.map(({ slots }) => slots.length));
  const surplus = (rank: number): number =>
    ranked[rank].slots.length - Math.ceil((total - rank) / ranked.length);
  let isChanged = false;
  for (const [from, source] of ranked.entries()) {
    for (let to = ranked.length - 1; to > from;) {
      const wanted = Math.min(surplus(from), -surplus(to));
      const run = wanted < runMin ? [] : longestEmptyRun(source, weights).slice(0, wanted);
      if (run.length < runMin) to--;
      else {
        transferSlots(run, [source, ranked[to]], weights);
        isChanged = true;
      }
    }
  }
  return isChanged;
}

function longestEmptyRun({ slots }: ShardLoad, weights: Float64Array): number[] {
  const runs = rangesFrom(slots.filter((slot) => weights[slot] === 0));
  return slotsIn(runs.sort((a, b) => countSlots([a]) - countSlots([b])).slice(-1)).reverse();
}

function transferSlots(
  slots: number[],
  [source, target]: [ShardLoad, ShardLoad],
  weights: Float64Array,
): void {
  const moved = new Set(slots);
  const load = sum(slots.map((slot) => weights[slot]));
  source.slots = source.slots.filter((slot) => !moved.has(slot));
  target.slots = target.slots.concat(slots).sort((a, b) => b - a);
  source.load -= load;
  target.load += load;
}

/** The moves from the owners `before` to those `after`. No slot moves twice. */
function movesTo(
  after: readonly ShardLoad[],
  before: readonly OwnedSlots[],
  bytes: Float64Array,
): PlannedMove[] {
  const owners = new Map(after.flatMap(({ id, slots }) => slots.map((slot) => [slot, id])));
  return before.flatMap(({ id: source, slots }) =>
    [...Map.groupBy(slotsIn(slots).reverse(), (slot) => owners.get(slot)!)]
      .filter(([target]) => target !== source)
      .flatMap(([target, moved]) =>
        splitIntoMoves(moved, bytes).map((part) => ({ source, target, ...part }))
      )
  );
}

/** Splits slots into moves of up to MOVE_BYTES_MAX. */
function splitIntoMoves(
  slots: readonly number[],
  bytes: Float64Array,
): Pick<PlannedMove, "slots" | "bytes">[] {
  let part = { slots: [] as number[], bytes: 0 };
  const parts = [part];
  for (const slot of slots) {
    const isFull = part.bytes > 0 && bytes[slot] > 0 && part.bytes + bytes[slot] > MOVE_BYTES_MAX;
    if (isFull) {
      part = { slots: [], bytes: 0 };
      parts.push(part);
    }
    part.slots.push(slot);
    part.bytes += bytes[slot];
  }
  return parts.map((each) => ({ ...each, slots: rangesFrom(each.slots) }));
}

function loadsOf(shards: readonly OwnedSlots[], weights: Float64Array): ShardLoad[] {
  return shards.map(({ id, slots: ranges }) => {
    const slots = slotsIn(ranges).reverse();
    return { id, slots, load: sum(slots.map((slot) => weights[slot])) };
  });
}

/** The largest first. */
function sortedByLoad(loads: readonly ShardLoad[]): ShardLoad[] {
  return loads.toSorted((a, b) => b.load - a.load);
}

function slotsIn(ranges: readonly SlotRange[]): number[] {
  return ranges.flatMap(([first, last]) =>
    Array.from({ length: last - first + 1 }, (_, i) => first + i)
  );
}

function rangesFrom(slots: readonly number[]): SlotRange[] {
  const mask = new Uint8Array(SLOTS);
  for (const slot of slots) mask[slot] = 1;
  return rangesOf(mask);
}

function sum(numbers: Iterable<number>): number {
  let total = 0;
  for (const number of numbers) total += number;
  return total;
}
