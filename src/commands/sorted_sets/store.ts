import type { Bytes } from "../../base/bytes.ts";
import type { ScoredMember } from "../../storage/collections/compare_scored.ts";
import type { SortedSetOperations } from "../../storage/collections/types.ts";
import { DataContext } from "../data_context.ts";
import { storeMembers } from "../sets/store.ts";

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
  return storeMembers(context, { key, type: "zset", event }, numbered);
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
