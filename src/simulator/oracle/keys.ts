import type { NodeStorage } from "../../server/node_storage.ts";
import { isExpiredAt } from "../../storage/expiry_rule.ts";
import type { KeyRecord, RedisOperations } from "../../storage/redis_operations.ts";
import { endOf, type Reference, type Version, versionAt } from "./reference.ts";
import { collectionText, sizeOf } from "./reference_collections.ts";
import { CHANCE_KEY } from "../workload/commands.ts";

/**
 * Returns a "db/key" on a node that differs from the reference, "some keys" if the counts differ,
 * and undefined if all match.
 */
export function findWrongKey(reference: Reference, { ops }: NodeStorage): string | undefined {
  const expected = reference.stateAfter(ops.applied.index);
  for (const db of [0, 1]) expected.delete(`${db}/${CHANCE_KEY}`);
  let count = 0;
  for (const db of [0, 1]) {
    for (const key of ops.keys(db)) {
      if (key === CHANCE_KEY) continue;
      const record = ops.find(db, key);
      const version = expected.get(`${db}/${key}`);
      if (!matches(record, version, ops.applied)) return `${db}/${key}`;
      if (record === undefined || version === undefined) continue;
      if (record.type !== "string" && storedText(ops, db, key, record) !== version.value) {
        return `${db}/${key}`;
      }
      count++;
    }
  }
  return count === expected.size ? undefined : "some keys";
}

/**
 * Checks only the keys that the last applied entry has changed: their types, strings, sizes and
 * expiry. So each change is checked before the next one overwrites it.
 */
export function findWrongChange(reference: Reference, { ops }: NodeStorage): string | undefined {
  const { index } = ops.applied;
  // A name is "db/key", and its database has one digit.
  for (const name of reference.takeChanged(index)) {
    const db = Number(name[0]);
    const key = name.slice(2);
    if (key === CHANCE_KEY) continue;
    const version = versionAt(reference.versions(db, key), endOf(index));
    if (!matches(ops.findWithoutUse(db, key), version, ops.applied)) return name;
  }
  return undefined;
}

/** Whether a node has a key as the reference does, except for the elements of a collection. */
function matches(
  record: KeyRecord | undefined,
  version: Version | undefined,
  applied: RedisOperations["applied"],
): boolean {
  // An expired key may still be stored.
  if (version?.value === undefined) {
    return record === undefined || isExpiredAt(applied, record.expireAtMs, applied.logTimeMs);
  }
  if (record === undefined || record.expireAtMs !== version.expireAtMs) return false;
  // In the reference, a collection is text that begins with the first letter of its type.
  return record.type === "string"
    ? record.value === version.value
    : record.type[0] === version.value[0] && record.size === sizeOf(version.value);
}

/** A collection in the form of the reference. */
function storedText(
  ops: RedisOperations,
  db: number,
  key: string,
  { type }: KeyRecord,
): string | undefined {
  switch (type) {
    case "list":
      return collectionText("l", [...ops.collection(db, key, "list")!.values(0)]);
    case "set":
      return collectionText("s", [...ops.collection(db, key, "set")!.members()]);
    case "hash": {
      const fields = [...ops.collection(db, key, "hash")!.entries()];
      return collectionText("h", fields.flatMap(([name, { value }]) => [name, value]));
    }
    case "zset": {
      const members = [...ops.collection(db, key, "zset")!.range(0, Infinity)];
      return collectionText("z", members.flatMap(({ name, score }) => [name, String(score)]));
    }
  }
  return undefined;
}
