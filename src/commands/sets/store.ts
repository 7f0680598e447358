// Stores the results of union, intersection and difference, for sets and sorted sets.
import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import {
  type Combination,
  combine,
  type ScoreRule,
  storedBytes,
  storedBytesMin,
} from "../../storage/collections/combine.ts";
import {
  type Changes,
  changesByComparison,
  changesByLookups,
} from "../../storage/collections/combine_changes.ts";
import { MemberBatch } from "../../storage/collections/member_batch.ts";
import type { CombinedInput } from "../../storage/collections/types.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { STORED_UNITS } from "../../storage/meters/work_meter.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { DataContext } from "../data_context.ts";

export interface Destination {
  readonly key: Bytes;
  readonly type: "set" | "zset";
  /** The name of the keyspace event. */
  readonly event: string;
}

export interface StoredCombination {
  readonly combination: Combination;
  readonly inputs: readonly CombinedInput[];
  readonly score?: ScoreRule;
  /** The input that is the destination, if there is one. */
  readonly destinationInput: CombinedInput | undefined;
  /** Whether a member that is only in the destination may get a different score. */
  readonly rescores?: boolean;
}

/** Like `storeMembers`. If a large destination is also an input, only its changes are written. */
export function storeCombination(
  context: DataContext,
  destination: Destination,
  request: StoredCombination,
): number {
  const { combination, inputs, score, destinationInput, rescores } = request;
  const mayEdit = destinationInput !== undefined && context.version >= SINCE.combinedInPlace &&
    context.find(destination.key)?.type === destination.type;
  // First try to find the changes without computing the whole result.
  const lookedUp = mayEdit && !rescores
    ? changesByLookups(destinationInput, inputs, request)
    : undefined;
  if (lookedUp !== undefined) return storeChanges(context, destination, lookedUp);
  context.checkMemoryFor(storedBytesMin(inputs, combination));
  const members = combine(inputs, combination, { score });
  const changes = mayEdit
    ? changesByComparison(destinationInput, members, context.ops.work)
    : undefined;
  if (changes) return storeChanges(context, destination, changes);
  return storeMembers(context, destination, members);
}

/** Replaces a key of any type by these members, or deletes it if there are none. Returns their number. */
export function storeMembers(
  context: DataContext,
  { key, type, event }: Destination,
  members: MemberBatch,
): number {
  context.checkMemoryFor(storedBytes(members));
  const oldType = context.find(key)?.type;
  context.replace(key, oldType !== undefined, () => {
    if (members.length > 0) context.ops.edit(context.db, key, type).assign(members);
  });
  if (members.length > 0) {
    context.notifyOverwritten(key, oldType);
    context.notify(type, event, key);
  } else if (oldType !== undefined) context.notify("generic", "del", key);
  return members.length;
}

/**
 * Writes only the changes, but behaves as a replacement of the key: it loses its expiry, fails a
 * WATCH, and sends the same events.
 */
function storeChanges(
  context: DataContext,
  { key, type, event }: Destination,
  { written, removed }: Changes,
): number {
  const { ops, db } = context;
  context.checkMemoryFor(
    written.concat(removed).reduce((sum, { name }) => sum + ITEM_BYTES + name.length, 0),
  );
  ops.work.spend(removed.length * STORED_UNITS);
  ops.setExpiry(db, key, NO_EXPIRY);
  const target = ops.edit(db, key, type);
  const { lastInsertion } = target;
  // Insertion numbers record the order in which members were added. Continue after the last one.
  const added = new MemberBatch();
  for (const { name, score } of written.toSorted((a, b) => a.insertion - b.insertion)) {
    added.addText(name, lastInsertion + added.length + 1, score);
  }
  target.assign(added);
  for (const { name } of removed) target.remove(name);
  context.notifyOverwritten(key, type);
  context.notify(type, event, key);
  return target.size;
}
