import type { Bytes } from "../../../base/bytes.ts";
import { type DataCommand, READ_ONLY } from "../../../commands/command.ts";
import { SINCE } from "../../../state_versions.ts";
import { tenantOf } from "../../../storage/databases.ts";

/**
 * `EVICT_NAME, database, key, version, …`: deletes the keys that still have this version. No client
 * can send it.
 */
export const EVICT_NAME = "\0evict";

/** The command EVICT_NAME in the state machine. */
export const EVICT: DataCommand = {
  name: "evict",
  arity: -4,
  path: "write",
  // The command runs in the default tenant, but its keys may belong to any tenant.
  refusedOnReplica: false,
  run(context, argv: readonly Bytes[]) {
    const { ops, sources } = context;
    if (context.isReplica && context.version < SINCE.tenantReplication) return READ_ONLY;
    let count = 0;
    for (let at = 1; at < argv.length; at += 3) {
      const db = Number(argv[at]);
      const key = argv[at + 1];
      const version = Number(argv[at + 2]);
      if (ops.shards.pausedMove !== undefined || sources?.isFollowing(tenantOf(db))) continue;
      if (ops.findWithoutUse(db, key)?.version !== version) continue;
      ops.del(db, key);
      context.notify("evicted", "evicted", key, db);
      context.countEvent(db, "evicted");
      count++;
    }
    context.countEvicted(count);
    return count;
  },
};
