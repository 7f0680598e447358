// OBJECT IDLETIME in a script that runs in the log. Each node knows only its own reads of a key, so
// the client's node logs its idle times of the script's declared keys together with the script.
// For any other key, no true answer is the same on all nodes, so the command fails.

import type { Bytes } from "../../base/bytes.ts";
import { err, type ErrorReply } from "../../resp/reply.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { LoggedIdleTimes } from "../pubsub/logged_counts.ts";

export const IDLE_TIME_UNKNOWN: ErrorReply = err(
  "OBJECT IDLETIME is unknown in a script that may write, unless the key is in KEYS: declare the " +
    "key, or select the keys with EVAL_RO or FCALL_RO and change them in a second call",
);

/** Returns this node's idle times of the keys. */
export function idleTimesOf(
  ops: RedisOperations,
  db: number,
  keys: readonly Bytes[],
): LoggedIdleTimes {
  const entries = keys.map((key) => {
    const version = ops.findWithoutUse(db, key)?.version ?? 0;
    return [key, [version, version === 0 ? 0 : ops.idleSeconds(db, key)]];
  });
  return { db, keys: Object.fromEntries(entries) };
}

/** Returns the idle time of an existing key in seconds; undefined if it was not logged. */
export function loggedIdleTime(
  logged: LoggedIdleTimes | undefined,
  ops: RedisOperations,
  db: number,
  key: Bytes,
): number | undefined {
  if (logged?.db !== db || !Object.hasOwn(logged.keys, key)) return undefined;
  const [version, idleS] = logged.keys[key];
  // The key may have been written after the script was sent.
  return ops.findWithoutUse(db, key)?.version === version ? idleS : 0;
}
