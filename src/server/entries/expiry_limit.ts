import type { DataContext } from "../../commands/data_context.ts";
import { SINCE } from "../../state_versions.ts";
import type { Batch } from "./batch.ts";

/** The most keys and fields that one entry deletes. */
export const EXPIRED_KEYS_MAX = 256;
/** An entry may delete this many keys for each millisecond since the previous entry. */
const KEYS_PER_MS = 4;
/** An entry may delete this many additional keys for each of its commands. */
const KEYS_PER_COMMAND = 2;
/**
 * Replaces KEYS_PER_MS for an entry without commands. The quota is larger, because such an entry is
 * proposed in a gap between writes.
 */
const IDLE_KEYS_PER_MS = 16;
/** If a key is overdue by this much, keys are expiring faster than the quotas delete them. */
const BACKLOG_MS = 5 * 60_000;

/**
 * Returns how many expired keys an entry may delete. The quota is proportional to the time since
 * the previous entry, so frequent entries each add little latency. `logTimeMs` is this entry's
 * time, and `ops.applied` has the previous entry's.
 */
export function expiryLimit(
  { ops, logTimeMs, version }: Pick<DataContext, "ops" | "logTimeMs" | "version">,
  { segments, defersExpiry }: Pick<Batch, "segments" | "defersExpiry">,
): number {
  if (version < SINCE.pacedExpiry) return EXPIRED_KEYS_MAX;
  const hasBacklog = logTimeMs - ops.nextExpiryMs() >= BACKLOG_MS;
  let keys = 0;
  for (const { commands } of segments) keys += KEYS_PER_COMMAND * commands.length;
  // With a backlog, delete keys as fast as writes may add them, even if that waits for the disk.
  if (defersExpiry) return hasBacklog ? Math.min(EXPIRED_KEYS_MAX, keys) : 0;
  if (hasBacklog) return EXPIRED_KEYS_MAX;
  keys += (keys === 0 ? IDLE_KEYS_PER_MS : KEYS_PER_MS) * (logTimeMs - ops.applied.logTimeMs);
  return Math.max(1, Math.min(EXPIRED_KEYS_MAX, keys));
}
