import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, type Reply, TransactionReply } from "../../resp/reply.ts";
import type { WatchedKey } from "../../server/clients/watches.ts";
import type { HttpExecutor } from "./types.ts";

/**
 * Runs commands as one transaction, without ACL rules, if everything in `watched` still has its
 * version. The commands may read versions. Returns their replies, null for a conflict, or an error.
 */
export async function runIfUnchanged(
  execute: HttpExecutor["execute"],
  commands: readonly (readonly Bytes[])[],
  { db, watched }: { readonly db: number; readonly watched: readonly WatchedKey[] },
): Promise<readonly Reply[] | ErrorReply | null> {
  const transaction = [["MULTI"], ...commands, ["EXEC"]];
  const { replies } = await execute(transaction, { db, watched, readsVersions: true });
  const execReply = replies[replies.length - 1];
  if (execReply instanceof TransactionReply) return execReply.replies;
  return replies.find((reply) => reply instanceof ErrorReply) ?? null;
}
