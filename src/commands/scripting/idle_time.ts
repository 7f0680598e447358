// OBJECT IDLETIME in a script that runs in the log. The nodes differ in the reads that they know, so
// the client's node logs the idle times of the script's declared keys together with the script.
// For any other key, no true answer is the same on all nodes, so the command fails.

import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { idleSecondsOf, type KeyUseElsewhere } from "../keys/use_elsewhere.ts";
import type { LoggedIdleTimes } from "../pubsub/logged_counts.ts";

export const IDLE_TIME_UNKNOWN: ErrorReply = err(
  "OBJECT IDLETIME is unknown in a script that may write, unless the key is in KEYS and all " +
    "nodes answer: declare the key, or call OBJECT outside the script",
);

/** Returns the idle times of the keys, as far as they are known. */
export function idleTimesOf(
  ops: RedisOperations,
  db: number,
  keys: readonly Bytes[],
  elsewhere: KeyUseElsewhere | undefined,
): LoggedIdleTimes {
  const entries = keys.flatMap((key) => {
    const version = ops.findWithoutUse(db, key)?.version ?? 0;
    const idleS = version === 0 ? 0 : idleSecondsOf(ops, db, key, elsewhere);
    return idleS instanceof ErrorReply ? [] : [[key, [version, idleS]]];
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
