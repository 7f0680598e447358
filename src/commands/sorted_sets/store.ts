import type { Bytes } from "../../base/bytes.ts";
import { storedBytes } from "../../storage/collections/combine.ts";
import type { ScoredMember } from "../../storage/collections/compare_scored.ts";
import type { CombinedElement, SortedSetOperations } from "../../storage/collections/types.ts";
import { DataContext } from "../data_context.ts";

/**
 * Replaces a key of any type by a sorted set of these members, or deletes it when there are none.
 * Returns the number of members. `event` is the name of the keyspace event.
 */
export function storeSortedSet(
  context: DataContext,
  key: Bytes,
  members: readonly ScoredMember[],
  event: string,
): number {
  const numbered = members.map(({ name, score }, at) => ({ name, insertion: at + 1, score }));
  return storeCombined(context, key, numbered, event);
}

/** Like `storeSortedSet`, for the result of `combine`. */
export function storeCombined(
  context: DataContext,
  key: Bytes,
  members: readonly CombinedElement[],
  event: string,
): number {
  context.willKeep(storedBytes(members));
  const before = context.find(key)?.type;
  context.ops.del(context.db, key);
  if (members.length > 0) {
    context.ops.edit(context.db, key, "zset").assign(members);
    context.notifyOverwritten(key, before);
    context.notify("zset", event, key);
  } else if (before !== undefined) context.notify("generic", "del", key);
  return members.length;
}

/** Sends the event for removed members, and "del" if the key is gone. */
export function notifyRemoved(
  context: DataContext,
  key: Bytes,
  event: string,
  zset: SortedSetOperations,
): void {
  context.notify("zset", event, key);
  if (zset.size === 0) context.notify("generic", "del", key);
}
