// What the state machine does for data of earlier releases.

import type { DataContext } from "../../commands/data_context.ts";
import { EXPIRED_REPLIES_PER_ENTRY_MAX, PIECE_BYTES } from "../../constants.ts";
import { SINCE } from "../../state_versions.ts";

/**
 * Removes some rows from the former table of idempotency keys, once for each entry. Expired rows
 * are deleted. From `SINCE.repliesAsData` on, the others move to the stored replies.
 */
export function drainLegacyReplies(
  { ops, idempotency, version }: DataContext,
  logTimeMs: number,
): void {
  idempotency!.expire(logTimeMs, EXPIRED_REPLIES_PER_ENTRY_MAX);
  if (version < SINCE.repliesAsData) return;
  let bytes = 0;
  for (let count = 0; count < EXPIRED_REPLIES_PER_ENTRY_MAX && bytes < PIECE_BYTES; count++) {
    const row = idempotency!.takeFirst();
    if (row === undefined) return;
    ops.replies.put(row);
    bytes += row.reply.length;
  }
}
