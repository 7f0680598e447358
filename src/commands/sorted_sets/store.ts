import type { Bytes } from "../../base/bytes.ts";
import { MemberBatch } from "../../storage/collections/member_batch.ts";
import type { ScoredMember, SortedSetOperations } from "../../storage/collections/types.ts";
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
  const batch = new MemberBatch();
  for (const { name, score } of members) {
    batch.addText(name, /* insertion */ batch.length + 1, score);
  }
  return storeMembers(context, { key, type: "zset", event }, batch);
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
