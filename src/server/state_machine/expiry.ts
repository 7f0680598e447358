import type { Bytes } from "../../base/bytes.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { expiredThroughMs } from "../../storage/expiry_rule.ts";
import type { ChangeRecorder } from "../../storage/metadata/change_recorder.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import { EXPIRED_KEYS_MAX } from "../entries/expiry_limit.ts";
import { expireHidden } from "../features/shards/target_steps.ts";
import { holdsReplies, tenantOf } from "../../storage/databases.ts";
import { byteLimitAt, GROUP_BYTES } from "../../storage/groups.ts";

/** The numbers of keys and of hash fields that were deleted. */
export interface ExpiredCounts {
  readonly keys: number;
  readonly fields: number;
}

/**
 * Deletes up to `limit` expired keys and hash fields, or fewer with long names; later entries
 * delete the rest. Returns how many of each were deleted.
 */
export function deleteExpired(
  context: DataContext,
  recorder: ChangeRecorder,
  limit: number,
): ExpiredCounts {
  const { ops } = context;
  const throughMs = expiredThroughMs(context.version, context.logTimeMs);
  if (limit === 0) return { keys: 0, fields: 0 };
  let keys = 0;
  let fields = 0;
  let deletionsLeft = limit;
  let fieldBytesLeft = byteLimitAt(context.version, GROUP_BYTES);
  for (const { db, key } of ops.expired(throughMs, limit)) {
    const record = ops.find(db, key);
    if (holdsReplies(db)) {
      ops.replies.delete(tenantOf(db), key);
      deletionsLeft--;
    } else if (record === undefined) {
      // The key is stored but hidden, so it belongs to a slot that this shard does not own.
      expireHidden(context, db, key);
      deletionsLeft--;
    } else if (record.expireAtMs > throughMs) {
      // The key itself is not due, so it is a hash with fields that are due.
      const { seen, deleted, bytes } = deleteExpiredFields(context, db, key, deletionsLeft);
      fields += deleted;
      deletionsLeft -= seen;
      fieldBytesLeft -= bytes;
    } else if (!context.hasExpired(record.expireAtMs)) {
      // The wall clock was set back, so the key's absolute expiry time has not come yet.
      ops.setExpiry(db, key, context.rebaseExpiry(record.expireAtMs));
      context.tenantEffects?.of(db)?.replace(db, key, []);
      deletionsLeft--;
    } else {
      deleteExpiredKey(context, recorder, db, key);
      keys++;
      deletionsLeft--;
    }
    if (deletionsLeft <= 0 || fieldBytesLeft <= 0) break;
  }
  recorder.endCommand("");
  return { keys, fields };
}

/**
 * Deletes the expired data among the keys of a write that is about to run, ahead of their turn. As
 * in Redis, subscribers then get the event of the expiry before those of the write.
 */
export function deleteExpiredBeforeWrite(
  context: DataContext,
  recorder: ChangeRecorder,
  names: readonly Bytes[],
): ExpiredCounts {
  const { ops, db, logTimeMs } = context;
  let keys = 0;
  let fields = 0;
  let fieldsLeft = EXPIRED_KEYS_MAX;
  for (const key of names) {
    const record = ops.findWithoutUse(db, key);
    if (record === undefined) continue;
    if (context.hasExpired(record.expireAtMs)) {
      deleteExpiredKey(context, recorder, db, key);
      context.tenantEffects?.of(db)?.replace(db, key, [["DEL", key]]);
      keys++;
    } else if (fieldsLeft > 0 && (record.nextExpiryMs ?? NO_EXPIRY) < logTimeMs) {
      // Commands ignore the expired fields that remain.
      const { seen, deleted } = deleteExpiredFields(context, db, key, fieldsLeft);
      fields += deleted;
      fieldsLeft -= seen;
    }
  }
  return { keys, fields };
}

function deleteExpiredKey(
  context: DataContext,
  recorder: ChangeRecorder,
  db: number,
  key: Bytes,
): void {
  context.ops.del(db, key);
  context.notify("expired", "expired", key, db);
  recorder.touch("expired", db, key);
  context.countEvent(db, "expired");
}

/**
 * Deletes up to `limit` expired fields of a hash. A field whose absolute expiry has not come yet,
 * because the wall clock was set back, is rescheduled instead. `seen` counts both kinds, and
 * `bytes` is the total length of their names.
 */
function deleteExpiredFields(
  context: DataContext,
  db: number,
  key: Bytes,
  limit: number,
): { readonly seen: number; readonly deleted: number; readonly bytes: number } {
  const hash = context.ops.edit(db, key, "hash");
  const due = hash.expired(expiredThroughMs(context.version, context.logTimeMs), limit);
  const names: Bytes[] = [];
  for (const name of due) {
    const { value, expireAtMs } = hash.get(name)!;
    if (!context.hasExpired(expireAtMs)) {
      hash.set(name, value, context.rebaseExpiry(expireAtMs));
      continue;
    }
    hash.remove(name);
    names.push(name);
  }
  const deleted = names.length;
  context.tenantEffects?.of(db)?.replace(db, key, deleted === 0 ? [] : [["HDEL", key, ...names]]);
  context.notifyFields("hexpired", key, names, db);
  if (hash.size === 0) context.notify("generic", "del", key, db);
  return { seen: due.length, deleted, bytes: due.reduce((sum, name) => sum + name.length, 0) };
}
