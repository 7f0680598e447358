import type { Bytes } from "../../base/bytes.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { EXPIRE_KEYS_PER_ENTRY } from "../../constants.ts";
import type { ChangeRecorder } from "../../storage/metadata/change_recorder.ts";
import { expireHidden } from "../shards/target_steps.ts";

/**
 * Deletes a bounded number of expired keys and hash fields; later entries delete the rest. Returns
 * how many of each were deleted.
 */
export function deleteExpired(
  context: DataContext,
  recorder: ChangeRecorder,
): { readonly keys: number; readonly fields: number } {
  const { ops, logTimeMs } = context;
  // A source sends the deletion of its expired keys.
  if (context.isReplica) return { keys: 0, fields: 0 };
  let [keys, fields] = [0, 0];
  let left = EXPIRE_KEYS_PER_ENTRY;
  for (const { db, key } of ops.expired(logTimeMs, EXPIRE_KEYS_PER_ENTRY)) {
    const record = ops.find(db, key);
    if (record === undefined) {
      // It is stored, so it belongs to a slot that this shard does not own.
      expireHidden(context, db, key);
      left--;
    } else if (record.expireAtMs > logTimeMs) {
      const { seen, deleted } = deleteExpiredFields(context, db, key, left);
      fields += deleted;
      left -= seen;
    } else if (!context.isPast(record.expireAtMs)) {
      // The wall clock was set back, so the key's absolute expiry time has not come yet.
      ops.setExpiry(db, key, context.asOfNow(record.expireAtMs));
      context.effects?.replace(db, key, []);
      left--;
    } else {
      ops.del(db, key);
      context.notify("expired", "expired", key, db);
      recorder.touch("expired", db, key);
      context.countEvent(db, "expired");
      keys++;
      left--;
    }
    if (left <= 0) break;
  }
  recorder.endCommand("");
  return { keys, fields };
}

function deleteExpiredFields(
  context: DataContext,
  db: number,
  key: Bytes,
  limit: number,
): { readonly seen: number; readonly deleted: number } {
  const hash = context.ops.edit(db, key, "hash");
  const due = hash.expired(context.logTimeMs, limit);
  const names: Bytes[] = [];
  for (const name of due) {
    const { value, expireAtMs } = hash.get(name)!;
    if (!context.isPast(expireAtMs)) {
      hash.set(name, value, context.asOfNow(expireAtMs));
      continue;
    }
    hash.remove(name);
    names.push(name);
  }
  const deleted = names.length;
  context.effects?.replace(db, key, deleted === 0 ? [] : [["HDEL", key, ...names]]);
  context.notifyFields("hexpired", key, names, db);
  if (hash.size === 0) context.notify("generic", "del", key, db);
  return { seen: due.length, deleted };
}
