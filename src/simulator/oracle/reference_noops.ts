import type { Bytes } from "../../base/bytes.ts";
import { runCollectionCommand } from "./reference_collections.ts";
import type { Version } from "./reference.ts";

/** A reply that says that there was nothing to change. */
export const NOTHING_DONE = /^(nil|:0)$/;

/** Commands that need no log entry where they change nothing. */
const MAY_BE_NOOP = /^(SET|DEL|PEXPIRE|PERSIST|LPOP|RPOP|LREM|SADD|SREM|HDEL|ZADD|ZREM)$/;

/** The keys of a write that may change nothing; undefined for all other commands. */
export function noopKeys(argv: readonly Bytes[]): readonly Bytes[] | undefined {
  if (!MAY_BE_NOOP.test(argv[0])) return undefined;
  return argv[0] === "DEL" ? argv.slice(1) : [argv[1]];
}

/**
 * The reply of such a command if its keys have these versions, provided that it changes nothing.
 */
export function noopReply(
  argv: readonly Bytes[],
  found: readonly (Version | undefined)[],
): string | undefined {
  const exists = found.some((version) => version?.value !== undefined);
  switch (argv[0]) {
    case "SET":
      return exists && argv[3] === "NX" ? "nil" : undefined;
    case "BLPOP":
      return exists ? undefined : "nil";
    case "DEL":
    case "PEXPIRE":
      return exists ? undefined : ":0";
    case "PERSIST":
      return exists && found[0]?.expireAtMs !== Infinity ? undefined : ":0";
    default:
      return runCollectionCommand(found[0]?.value, argv)?.reply;
  }
}
