/** What Redis replicas receive before version 5 of the state machine, where that differs. */

import type { Bytes } from "../../../base/bytes.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import type { Replicated } from "../../../commands/effects_view.ts";
import type { Commands, Rewrite } from "../../../commands/rewrite.ts";
import { parseAddOrTrim } from "../../../commands/streams/trim.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import { NO_EXPIRY } from "../../../storage/redis_operations.ts";

/** The commands that had no rewrite yet, besides those of JSON. */
const WITHOUT_REWRITE: ReadonlySet<string> = new Set([
  ...["bitop", "pfadd", "pfmerge", "pfdebug"],
  ...["lmovem", "blmovem", "sort"],
  ...["hexpire", "hpexpire", "hexpireat", "hpexpireat", "hpersist", "hgetdel", "hgetex", "hsetex"],
  ...["zunionstore", "zinterstore", "zdiffstore"],
  ...["geosearchstore", "georadius", "georadiusbymember"],
  ...["xsetid", "xclaim", "xautoclaim", "xdelex", "xackdel"],
]);

/** Returns the rewrite that a command had; undefined if replicas received the keys' content. */
export function legacyRewriteOf(
  { name, rewrite }: Replicated,
  argv: readonly Bytes[],
): Rewrite | undefined {
  const isInternal = argv[0].charCodeAt(0) === 0;
  if (isInternal || WITHOUT_REWRITE.has(name) || name.startsWith("json.")) return undefined;
  if (name === "restore") return rewriteRestore;
  if (name === "hincrbyfloat") return rewriteIncrement;
  if (name === "xadd" || name === "xtrim") return unlessReferences(rewrite!, name === "xadd");
  return rewrite;
}

/** RESTORE with an absolute expiry time. */
function rewriteRestore(argv: readonly Bytes[], _reply: Reply, context: DataContext): Commands {
  const [name, key, ttl, payload, ...options] = argv;
  const { expireAtMs = NO_EXPIRY } = context.ops.findWithoutUse(context.db, key) ?? {};
  if (ttl === "0" || options.some((arg) => arg.toLowerCase() === "absttl")) return [argv];
  const atMs = Math.floor(context.wallTimeOf(expireAtMs));
  return [[name, key, String(atMs), payload, ...options, "ABSTTL"]];
}

/** HINCRBYFLOAT as HSET, unless that would remove the field's expiry. */
function rewriteIncrement(
  [, key, field]: readonly Bytes[],
  reply: Reply,
  { ops, db }: DataContext,
): Commands | undefined {
  const expires = ops.collection(db, key, "hash")?.get(field)?.expireAtMs !== NO_EXPIRY;
  return expires || typeof reply !== "string" ? undefined : [["HSET", key, field, reply]];
}

/** XADD and XTRIM had no rewrite with KEEPREF, DELREF or ACKED, except for a repeated IDMP. */
function unlessReferences(rewrite: Rewrite, isAdd: boolean): Rewrite {
  return (argv, reply, context, changes) => {
    const options = parseAddOrTrim(argv, isAdd, context.version, context.isFromSource);
    const hasReferences = !(options instanceof ErrorReply) && options.references !== undefined;
    const isRepeated = isAdd && changes.isOfGroups;
    return hasReferences && !isRepeated ? undefined : rewrite(argv, reply, context, changes);
  };
}
