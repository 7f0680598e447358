import type { Bytes } from "../../../base/bytes.ts";
import { err, type Reply } from "../../../resp/reply.ts";
import { isInternal, tenantOf } from "../../../storage/databases.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { SCAN_PAGE } from "./copy_steps.ts";

/** RAFT.SHARD SIZES. A cursor is "0", or a database id and a position in it. */
export function slotSizes(ops: RedisOperations, cursor: Bytes): Reply {
  if (!/^\d+(:\d+)?$/.test(cursor)) return err("invalid cursor");
  const [fromDb, position = Infinity] = cursor.split(":").map(Number);
  const [db, nextDb = 0] = ops.databases().filter((db) =>
    db >= fromDb && !isInternal(db) && ops.size(db) > 0
  );
  if (db === undefined) return ["0", []];
  const before = db === fromDb ? position : Infinity;
  const { next, found } = ops.page(db, { ...SCAN_PAGE, before });
  const tenant = tenantOf(db);
  const sizes = new Map<number, readonly number[]>();
  ops.readTogether(() => {
    for (const { key } of found) {
      // The block of a whole tenant moves as a unit, so its first slot stands for all.
      const slot = ops.shards.isSpread(tenant)
        ? ops.shards.slotOf(db, key)
        : ops.shards.baseOf(tenant);
      const [, keys = 0, bytes = 0] = sizes.get(slot) ?? [];
      sizes.set(slot, [slot, keys + 1, bytes + (ops.findWithoutUse(db, key)?.dataBytes ?? 0)]);
    }
  });
  return [next === 0 ? String(nextDb) : `${db}:${next}`, [...sizes.values()].flat()];
}
