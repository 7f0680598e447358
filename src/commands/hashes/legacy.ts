import type { Bytes } from "../../base/bytes.ts";
import type { Reply } from "../../resp/reply.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { DataContext } from "../data_context.ts";
import type { Commands } from "../rewrite.ts";

/** HINCRBYFLOAT before version 5: HSET, unless that would remove the field's expiry. */
export function legacyRewriteIncrement(
  [, key, field]: readonly Bytes[],
  reply: Reply,
  { ops, db }: DataContext,
): Commands | undefined {
  const expires = ops.collection(db, key, "hash")?.get(field)?.expireAtMs !== NO_EXPIRY;
  return expires || typeof reply !== "string" ? undefined : [["HSET", key, field, reply]];
}
